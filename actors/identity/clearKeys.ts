/**
 * Reads and removes the device keys that versions up to 0.7 stored in the clear. The entries `keys.<slot>.<shard>` hold
 * the records of one epoch per slot, or null. The entry `keySeeds` lists the seed of each epoch.
 */
import { z } from 'zod';
import type { Store } from '../../storage/store.ts';
import { epochOfShard, type StoredKeys } from './epochKeys.ts';

const shardPrefix = 'keys.';
const seedsEntry = 'keySeeds';
/** This entry exists once the database has been rewritten without the keys that an earlier version deleted from it. */
export const purgedMarker = 'clearKeys.purged';

const bytesSchema = (length: number) =>
  z.custom<Uint8Array>((value) => value instanceof Uint8Array && value.length === length);
const seedsSchema = z.array(
  z.object({
    epoch: z.int(),
    counter: z.int(),
    inputs: z.object({ nonce: bytesSchema(16), planDigest: bytesSchema(32) }).nullable(),
  }),
);

export const clearEntryNames = (store: Store): readonly string[] => [
  ...store.keys(shardPrefix),
  ...store.keys(seedsEntry),
];

/** Returns the stored keys, and the names of the entries that are corrupt. */
export const readClearKeys = (store: Store) => {
  const keys: StoredKeys[] = [];
  const damagedEntries: string[] = [];
  for (const name of store.keys(shardPrefix)) {
    const shard = store.get(name);
    const epoch = epochOfShard(shard);
    if (epoch !== undefined) keys.push({ epoch, index: Number(name.split('.')[2] ?? 0), shard: shard as Uint8Array });
    else if (shard !== null) damagedEntries.push(name);
  }
  const { data: seeds } = seedsSchema.safeParse(store.get(seedsEntry) ?? []);
  if (seeds === undefined) damagedEntries.push(seedsEntry);
  // These seeds keep their formula until they expire, because devices may already have the keys.
  for (const seed of seeds ?? [])
    keys.push({ epoch: seed.epoch, seed: { ...seed, inputs: seed.inputs && { ...seed.inputs, isShared: true } } });
  return { keys, damagedEntries };
};

/**
 * Rewrites the database once, because its free pages and its log still hold the deleted entries.
 * @throws StoreError
 */
export const purgeClearKeys = (store: Store): void => {
  if (store.purgeDeleted === undefined || store.get(purgedMarker) !== undefined) return;
  store.purgeDeleted();
  store.put(purgedMarker, true);
};
