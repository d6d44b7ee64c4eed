/** What the simulation needs of a kind of storage. */
import { restoreItems } from '../../../../runtime/durable/admin/restoreRecords.ts';
import type { StoredItem } from '../../../../storage/actorStorage.ts';
import type { Fault } from '../simulation/faults.ts';
import type { Program, Surroundings } from '../simulation/service.ts';
import type { TableOptions } from './table.ts';

export interface Operation {
  /** Whether the operation leaves the cursor valid, may make it useless, or must start a pass. */
  readonly pass: 'never' | 'allowed' | 'required';
  readonly run: (backup: readonly StoredItem[]) => unknown;
}

export interface Storage extends Pick<TableOptions, 'mayReadStale' | 'mayRepeat' | 'mayHaveLostDeletion'> {
  readonly processNames: readonly string[];
  /** Whether a scan copies the recent changes at its start, so that it may deliver all those states after a pause. */
  readonly readsInBulk: boolean;
  readonly faults: Readonly<Record<string, Fault>>;
  /** What an operator can do while no process is running. */
  readonly operations: Readonly<Record<string, Operation>>;
  /** Gives a new process its access to a local store. */
  attach(): Pick<Program, 'store' | 'onEnd'>;
  readItems(): AsyncIterable<StoredItem>;
  /** Copies the store's files, to which an operation can return. */
  copyFiles(): void;
  close(): void;
}

/** Makes the target equal to the backup. */
export const restore = (
  backup: readonly StoredItem[],
  { clock, random }: Surroundings,
  target: Pick<Parameters<typeof restoreItems>[1], 'location' | 'store' | 'broker'>,
): Promise<number> => {
  async function* items(): AsyncGenerator<StoredItem> {
    yield* backup;
  }
  return restoreItems(items, { ...target, clock, random, replaces: true, deletesExtra: true });
};
