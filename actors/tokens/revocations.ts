/**
 * The revocations known to a node, in memory and in its store. They are shared by its actors: `gossip` exchanges them
 * with other validators, and `mat` adds to them and checks tokens against them.
 */

import { fromHex, toHex } from '../../protocol/bytes.ts';
import type { Revocation } from '../../protocol/messages.ts';
import { oldestRetainedEpoch, Revocations } from '../../protocol/tokens/mats.ts';
import { memo } from '../../runtime/world/memory.ts';
import type { Store } from '../../storage/store.ts';
import type { NodeActorWorld } from '../world.ts';

type RevocationWorld = Pick<NodeActorWorld, 'store' | 'config'>;

/** Each entry `revocations.<epoch>.<leaf>` holds 16-byte token IDs. */
const prefix = 'revocations.';
const idBytes = 16;
/**
 * Number of IDs per leaf. This is a compromise: each revocation rewrites its whole leaf, but expired leaves are deleted
 * one at a time.
 */
const idsPerLeaf = 256;

/** The revocations of one epoch, in order of arrival. */
interface EpochRevocations {
  readonly ids: string[];
  /** Number of IDs that are on disk. */
  written: number;
}

const revocationKey = (epoch: number, leaf: number): string => `${prefix}${epoch}.${leaf}`;

export class StoredRevocations {
  readonly known: Revocations;
  readonly #tolerance: number;
  readonly #store: Store;
  readonly #byEpoch = new Map<number, EpochRevocations>();

  constructor({ store, config }: RevocationWorld) {
    this.#store = store;
    this.#tolerance = config.parameters.epochTolerance;
    for (const key of store.keys(prefix)) this.#load(key, store.get(key));
    const entries = [...this.#byEpoch].sort(([a], [b]) => a - b);
    // If a token was revoked for two epochs, the later one applies.
    this.known = new Revocations(
      this.#tolerance,
      entries.flatMap(([epoch, { ids }]) => ids.map((id) => [id, epoch] as const)),
    );
  }

  /** Adds revocations and returns the new ones. Call `save` before sending them. */
  merge(revocations: readonly Revocation[], epoch: number): readonly Revocation[] {
    const newRevocations = this.known.merge(revocations, epoch);
    for (const { matId, epoch: of } of newRevocations) this.#forEpoch(of).ids.push(toHex(matId));
    return newRevocations;
  }

  /**
   * Writes everything that is not on disk yet, including what a failed attempt left behind.
   * @throws StoreError
   */
  save(): void {
    const leaves: Record<string, Uint8Array> = {};
    for (const [epoch, { ids, written }] of this.#byEpoch) {
      for (
        let leaf = Math.floor(written / idsPerLeaf);
        written < ids.length && leaf * idsPerLeaf < ids.length;
        leaf++
      ) {
        leaves[revocationKey(epoch, leaf)] = fromHex(ids.slice(leaf * idsPerLeaf, (leaf + 1) * idsPerLeaf).join(''));
      }
    }
    if (Object.keys(leaves).length === 0) return;
    this.#store.putAll(leaves);
    for (const page of this.#byEpoch.values()) page.written = page.ids.length;
  }

  /** Deletes revocations of tokens that have expired. */
  prune(epoch: number): void {
    this.known.forget(epoch);
    const first = oldestRetainedEpoch(epoch, this.#tolerance);
    for (const of of this.#byEpoch.keys()) {
      if (of >= first) continue;
      for (const key of this.#store.keys(`${prefix}${of}.`)) this.#store.delete(key);
      this.#byEpoch.delete(of);
    }
  }

  #forEpoch(epoch: number): EpochRevocations {
    const known = this.#byEpoch.get(epoch) ?? { ids: [], written: 0 };
    this.#byEpoch.set(epoch, known);
    return known;
  }

  #load(key: string, leaf: unknown): void {
    // A corrupt leaf is skipped, and gossip restores its entries.
    if (!(leaf instanceof Uint8Array)) return;
    const [epoch = 0, index = 0] = key.slice(prefix.length).split('.').map(Number);
    const page = this.#forEpoch(epoch);
    // The store sorts keys as text, so leaf 10 is loaded before leaf 2. Leaves loaded out of order are rewritten by the
    // next `save`.
    const isInPlace = page.written === index * idsPerLeaf && page.written === page.ids.length;
    for (let at = 0; at + idBytes <= leaf.length; at += idBytes) page.ids.push(toHex(leaf.subarray(at, at + idBytes)));
    if (isInPlace) page.written = page.ids.length;
  }
}

export const revocations = memo('revocations', (world: RevocationWorld) => new StoredRevocations(world));
