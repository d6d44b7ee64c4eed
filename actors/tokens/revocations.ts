/**
 * The revocations of admission tokens (`mat`) that a node knows, in memory and in its store. Its actors share them:
 * `gossip` adds to them and exchanges them with other validators, and `mat` checks tokens against them.
 */

import { fromHex, toHex } from '../../protocol/bytes.ts';
import type { Revocation } from '../../protocol/messages.ts';
import { oldestRetainedEpoch, Revocations } from '../../protocol/tokens/mats.ts';
import { memo } from '../../runtime/world/memory.ts';
import type { Store } from '../../storage/store.ts';
import type { NodeActorWorld } from '../world.ts';

type RevocationWorld = Pick<NodeActorWorld, 'store' | 'config'>;

/** Each entry `revocations.<epoch>.<chunk>` holds 16-byte token IDs. */
const storePrefix = 'revocations.';
const idBytes = 16;
/**
 * Number of IDs per chunk. This is a compromise: each revocation rewrites its whole chunk, but expired chunks are
 * deleted one at a time.
 */
const idsPerChunk = 256;

/** The revocations of one epoch, in order of arrival. */
interface EpochRevocations {
  readonly ids: string[];
  /** Number of IDs that are on disk. */
  storedCount: number;
}

const revocationKey = (epoch: number, chunk: number): string => `${storePrefix}${epoch}.${chunk}`;

export class StoredRevocations {
  /** The revocations in memory, including any that are not stored yet. */
  readonly inMemory: Revocations;
  /** Checks whether the ledger has a revocation. A node that runs a ledger replaces it. */
  isRecorded: (id: string) => boolean = () => true;
  readonly #epochTolerance: number;
  readonly #store: Store;
  readonly #revocationsByEpoch = new Map<number, EpochRevocations>();

  constructor({ store, config }: RevocationWorld) {
    this.#store = store;
    this.#epochTolerance = config.parameters.epochTolerance;
    // The store sorts keys as text, which would put chunk 10 before chunk 2.
    for (const key of store.keys(storePrefix).toSorted((a, b) => a.length - b.length)) this.#load(key, store.get(key));
    const entries = [...this.#revocationsByEpoch].sort(([a], [b]) => a - b);
    // If a token was revoked for two epochs, the later one applies.
    this.inMemory = new Revocations(
      this.#epochTolerance,
      entries.flatMap(([epoch, { ids }]) => ids.map((id) => [id, epoch] as const)),
    );
  }

  /** Adds revocations and returns the new ones. Call `save` before sending them. */
  merge(revocations: readonly Revocation[], epoch: number): readonly Revocation[] {
    const newRevocations = this.inMemory.merge(revocations, epoch);
    for (const { matId, epoch: tokenEpoch } of newRevocations) this.#forEpoch(tokenEpoch).ids.push(toHex(matId));
    return newRevocations;
  }

  /**
   * Writes everything that is not on disk yet, including what a failed attempt left behind.
   * @throws StoreError
   */
  save(): void {
    const chunks: Record<string, Uint8Array> = {};
    for (const [epoch, { ids, storedCount }] of this.#revocationsByEpoch) {
      if (storedCount === ids.length) continue;
      for (let chunk = Math.floor(storedCount / idsPerChunk); chunk * idsPerChunk < ids.length; chunk++) {
        chunks[revocationKey(epoch, chunk)] = fromHex(
          ids.slice(chunk * idsPerChunk, (chunk + 1) * idsPerChunk).join(''),
        );
      }
    }
    if (Object.keys(chunks).length === 0) return;
    this.#store.putAll(chunks);
    for (const epochEntries of this.#revocationsByEpoch.values()) epochEntries.storedCount = epochEntries.ids.length;
  }

  /**
   * Deletes revocations of tokens that have expired. A revocation that the ledger has not recorded is renewed instead,
   * so that gossip still takes it to the next leader after a backlog or an outage of any length.
   * @throws StoreError
   */
  prune(epoch: number): void {
    const unrecordedIds = this.inMemory.expiringIds(epoch).filter((id) => !this.isRecorded(id));
    this.merge(
      unrecordedIds.map((id) => ({ matId: fromHex(id), epoch })),
      epoch,
    );
    this.inMemory.forget(epoch);
    if (unrecordedIds.length > 0) this.save();
    const oldestEpoch = oldestRetainedEpoch(epoch, this.#epochTolerance);
    for (const tokenEpoch of this.#revocationsByEpoch.keys()) {
      if (tokenEpoch >= oldestEpoch) continue;
      for (const key of this.#store.keys(`${storePrefix}${tokenEpoch}.`)) this.#store.delete(key);
      this.#revocationsByEpoch.delete(tokenEpoch);
    }
  }

  #forEpoch(epoch: number): EpochRevocations {
    const epochEntries = this.#revocationsByEpoch.get(epoch) ?? { ids: [], storedCount: 0 };
    this.#revocationsByEpoch.set(epoch, epochEntries);
    return epochEntries;
  }

  #load(key: string, chunk: unknown): void {
    // A corrupt chunk is skipped, and gossip restores its entries.
    if (!(chunk instanceof Uint8Array)) return;
    const [epoch = 0, index = 0] = key.slice(storePrefix.length).split('.').map(Number);
    const epochEntries = this.#forEpoch(epoch);
    // The chunks after a corrupt one are rewritten by the next `save`.
    const isLoadedInOrder =
      epochEntries.storedCount === index * idsPerChunk && epochEntries.storedCount === epochEntries.ids.length;
    for (let offset = 0; offset + idBytes <= chunk.length; offset += idBytes)
      epochEntries.ids.push(toHex(chunk.subarray(offset, offset + idBytes)));
    if (isLoadedInOrder) epochEntries.storedCount = epochEntries.ids.length;
  }
}

export const revocations = memo('revocations', (world: RevocationWorld) => new StoredRevocations(world));
