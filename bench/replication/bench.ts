/**
 * `bench -- replication` compares small changes between two replicas with PouchDB, measures a queue of a million
 * changes, and compares file sync with Syncthing. `--part <name>` runs one part, and `--quick` runs one round with a
 * reduced load.
 */
import { defineBench } from '../report.ts';
import { changes } from './changes.ts';
import { folders } from './folders.ts';
import { queue } from './queue.ts';

/** `queue` comes first, because it measures the memory of the whole process. */
export const replicationBench = defineBench('replication', { queue, changes, folders }, (isQuick, logProgress) => ({
  rounds: isQuick ? 1 : 3,
  loadFraction: isQuick ? 0.1 : 1,
  logProgress,
}));
