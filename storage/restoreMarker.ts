/**
 * A restore stores a marker before it changes anything, and removes it when it has finished. In between, the store
 * holds a mixture of two points in time, so nothing may start from it or back it up.
 */

import { IsochronError } from '../protocol/errors.ts';
import * as z from '../protocol/lazyZod.ts';
import type { Store } from './store.ts';

export const restoreMarkerSchema = z.object({
  /** A hash of the backup's content. */
  backupId: z.string(),
  /** The namespaces that are being restored. */
  namespaces: z.array(z.string()),
  replaces: z.boolean(),
  /** For a repair, the streams and subjects of each definition that had lost data. */
  lostSources: z.record(z.string(), z.array(z.string())).optional(),
  /** The shard counts that the restore sets. */
  shardCounts: z.record(z.string(), z.number()),
});
export type RestoreMarker = z.infer<typeof restoreMarkerSchema>;

export class RestoreUnfinishedError extends IsochronError {
  constructor(place: string, advice = 'Run the same `isochron restore` command again') {
    super('RESTORE_UNFINISHED', 409, `a restore of ${place} has not finished. ${advice}`, { details: { place } });
  }
}

/** The key of the marker in a local store, whose value is JSON text. */
export const restoreMarkerKey = 'holder.restore';

/** @throws RestoreUnfinishedError, after closing the store */
export const checkStoreIsRestored = (store: Pick<Store, 'keys' | 'close'>, file: string): void => {
  if (!store.keys(restoreMarkerKey).includes(restoreMarkerKey)) return;
  store.close();
  throw new RestoreUnfinishedError(file);
};
