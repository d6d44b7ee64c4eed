/**
 * Verifies and stores the numbered validator sets of a blockchain, which say whose votes make a block final. The
 * validators may change with any block, and each change is proved by the previous set. In a recovery, an administrator
 * authorises other voters to replace a set that has lost its quorum.
 */
import { equalBytes } from '../../protocol/crypto.ts';
import { type BlockHeader, blockHash } from '../../protocol/ledger/block.ts';
import {
  decodeSetChanges,
  encodeSetChanges,
  findSetChangeFault,
  type LedgerValidator,
  type ProvenHeader,
  type SetChange,
  type SetLookup,
  ValidatorSet,
} from '../../protocol/ledger/certificate.ts';
import {
  RecoveryError,
  type RecoveryTrust,
  type RecoveryVoters,
  verifyRecovery,
} from '../../protocol/ledger/recovery.ts';
import type { Store } from '../../storage/store.ts';

/** Maximum number of set changes in one reply. With 1,000 validators, each takes up to 170 KB. */
const setChangesPerReplyMax = 3;
const proofCacheMax = 16;

/** The verified validator sets of a chain, persisted in the store. */
export class KnownSets {
  readonly #store: Store;
  readonly #prefix: string;
  readonly #trust: RecoveryTrust | undefined;
  readonly #sets: ValidatorSet[];
  readonly #changes: SetChange[] = [];
  /** Checks whether a verified authorisation may certify a block at this height. A cluster's ledger replaces it. */
  isAuthorisedAt: (voters: RecoveryVoters, height: number) => boolean = () => true;
  readonly #proofCache: { readonly bytes: Uint8Array; readonly proven: ProvenHeader }[] = [];

  /**
   * @param firstValidators the trusted set that signs block 1, or undefined for a chain with its own signatures
   * @param trust the key that recoveries must trace back to; without it, no recovery is accepted
   */
  constructor(
    store: Store,
    firstValidators: readonly LedgerValidator[] | undefined,
    prefix = 'ledger',
    trust?: RecoveryTrust,
  ) {
    this.#trust = trust;
    this.#store = store;
    this.#prefix = prefix;
    this.#sets = firstValidators === undefined ? [] : [new ValidatorSet(0, firstValidators)];
    if (firstValidators === undefined) return;
    for (let change = this.#read(1); change !== undefined; change = this.#read(this.#sets.length)) this.#append(change);
  }

  /**
   * Replaces the initial validator set. Call it only while there are no blocks. If the set changes, all later sets are
   * dropped, because they were verified against the wrong initial set. They can pass that verification if the two
   * initial sets have a quorum in common.
   */
  begin(firstValidators: readonly LedgerValidator[]): void {
    const set = new ValidatorSet(0, firstValidators);
    if (this.#sets[0] !== undefined && equalBytes(this.#sets[0].hash, set.hash)) return;
    for (const { number } of this.#sets.splice(0)) this.#store.delete(this.#storeKey(number));
    this.#changes.length = 0;
    this.#sets.push(set);
  }

  /** Whether the newest set has only one validator. */
  get isSole(): boolean {
    return this.#sets.at(-1)?.validators.length === 1;
  }

  get newest(): ValidatorSet {
    return this.#sets.at(-1) as ValidatorSet;
  }

  /**
   * Returns the set that signs the block after `lastHeader`, or undefined until it has been learned. It is not always
   * the newest one, because a set is stored before the block that introduces it.
   */
  following(lastHeader: BlockHeader | undefined): ValidatorSet | undefined {
    if (lastHeader === undefined) return this.#sets[0];
    return this.#sets
      .slice(lastHeader.set, lastHeader.set + 2)
      .find(({ hash }) => equalBytes(hash, lastHeader.nextSet));
  }

  readonly lookup: SetLookup = (number) => this.#sets[number];

  /** Verifies a recovery authorisation and returns the replacement voters, or undefined if it is invalid. */
  readonly recoveryVoters = (recovery: Uint8Array, set: ValidatorSet, height: number): RecoveryVoters | undefined => {
    if (this.#trust === undefined) return undefined;
    try {
      const voters = verifyRecovery(recovery, set, this.#trust);
      return height > voters.afterHeight && this.isAuthorisedAt(voters, height) ? voters : undefined;
    } catch (error) {
      if (error instanceof RecoveryError) return undefined;
      throw error;
    }
  };

  /** Returns the cached result if this encoded proof has already been verified. */
  proved(bytes: Uint8Array): ProvenHeader | undefined {
    return this.#proofCache.find((entry) => equalBytes(entry.bytes, bytes))?.proven;
  }

  /** Caches a verified proof, because most peers send the same one. */
  noteProved(bytes: Uint8Array, proven: ProvenHeader): void {
    this.#proofCache.push({ bytes, proven });
    if (this.#proofCache.length > proofCacheMax) this.#proofCache.shift();
  }

  /** Encodes the set changes that follow a set number, as many as fit in a reply. */
  after(number: number): Uint8Array {
    return encodeSetChanges(this.#changes.slice(number, number + setChangesPerReplyMax));
  }

  /**
   * Verifies and stores a set change. Returns the reason if it is invalid, or undefined if it is valid or already
   * known.
   */
  learn(chain: string, change: SetChange): string | undefined {
    if (change.set.number < this.#sets.length) return undefined;
    const fault = findSetChangeFault(chain, change, this.lookup, this.recoveryVoters);
    if (fault !== undefined) return fault;
    this.#store.put(this.#storeKey(change.set.number), encodeSetChanges([change]));
    this.#append(change);
    return undefined;
  }

  /**
   * Returns the known change that a valid change contradicts, if any. Each set has exactly one last block, so two
   * different ones prove that the chain has forked.
   */
  findConflict(chain: string, change: SetChange): SetChange | undefined {
    const known = this.#changes[change.set.number - 1];
    if (known === undefined || equalBytes(blockHash(known.proven.header), blockHash(change.proven.header)))
      return undefined;
    return findSetChangeFault(chain, change, this.lookup, this.recoveryVoters) === undefined ? known : undefined;
  }

  #append(change: SetChange): void {
    this.#changes.push(change);
    this.#sets.push(change.set);
  }

  #read(number: number): SetChange | undefined {
    const bytes = this.#store.get(this.#storeKey(number));
    return bytes instanceof Uint8Array ? decodeSetChanges(bytes)[0] : undefined;
  }

  #storeKey(number: number): string {
    return `${this.#prefix}.set.${number}`;
  }
}
