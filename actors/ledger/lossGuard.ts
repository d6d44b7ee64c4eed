/**
 * Keeps a validator that has the only copy of the ledger from silently writing a second history. If its ledger cannot
 * be rebuilt, or ends before a block that it has committed, it does not vote until an operator accepts the loss. Until
 * then nothing is deleted, so restoring the store or its bulk file also ends the stop.
 */
import type { Store } from '../../storage/store.ts';
import type { NodeActorWorld } from '../world.ts';
import { LedgerLostError } from './errors.ts';
import { dropLedger, isDroppedWithLedger } from './sync/context.ts';

/** The height of the last committed block, kept outside the store so that it reveals a lost or rolled-back store. */
export interface HeightRecord {
  /** Returns 0 if no block has been committed. */
  read(): number;
  write(height: number): void;
}

type GuardWorld = Pick<NodeActorWorld, 'store' | 'log'>;

export class LossGuard {
  /** The store for the ledger. It hides the entries of a damaged ledger, so that the ledger's actors can start. */
  readonly store: Store;
  readonly #world: GuardWorld;
  readonly #record: HeightRecord | undefined;
  #recordedHeight: number;
  #damage: string | undefined;

  /** @param damage why the stored ledger is unusable, if it is */
  constructor(world: GuardWorld, record: HeightRecord | undefined, damage?: string) {
    this.#world = world;
    this.#record = record;
    this.#recordedHeight = record?.read() ?? 0;
    this.#damage = damage;
    this.store = damage === undefined ? world.store : this.#hideLedger(world.store);
  }

  #hideLedger(store: Store): Store {
    const isVisible = (key: string): boolean => this.#damage === undefined || !isDroppedWithLedger(key);
    return {
      get: (key) => (isVisible(key) ? store.get(key) : undefined),
      keys: (prefix) => store.keys(prefix).filter(isVisible),
      put: (key, value) => store.put(key, value),
      putAll: (entries) => store.putAll(entries),
      delete: (key) => store.delete(key),
      close: () => store.close(),
      ...(store.bulk && { bulk: store.bulk }),
    };
  }

  /** Records the height of the last committed block. Call it after the blocks up to that height are on disk. */
  noteCommitted(height: number): void {
    if (height <= this.#recordedHeight) return;
    this.#record?.write(height);
    this.#recordedHeight = height;
  }

  /**
   * Returns the error that stops the ledger, if blocks are lost.
   * @param height the highest block that the validator has or is locked on
   * @param isOnlyValidator whether there is no other validator to fetch missing blocks from
   */
  findLoss(height: number, isOnlyValidator: boolean): LedgerLostError | undefined {
    if (this.#damage !== undefined) return new LedgerLostError(this.#damage);
    if (!isOnlyValidator || height >= this.#recordedHeight) return undefined;
    return new LedgerLostError(`block ${this.#recordedHeight} was committed, but the store has ${height} blocks`);
  }

  /**
   * Continues after the block at this height, and deletes a damaged ledger.
   * @throws StoreError, or the error of the record
   */
  accept(height: number): void {
    if (this.#damage !== undefined) dropLedger(this.#world, this.#damage);
    this.#damage = undefined;
    this.#record?.write(height);
    this.#recordedHeight = height;
    this.#world.log.warn('ledger_loss_accepted', { height });
  }
}
