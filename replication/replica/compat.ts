/**
 * Reads the replica database (`.isochron/replication.sqlite`) of releases up to 0.10, whose records lack the readers of
 * a file, and which up to 0.4 has open conflicts in disposable git files.
 */

import { isDeepStrictEqual } from 'node:util';
import { isSafeToDiscard } from '../messages/gitFiles.ts';
import { isNarrower } from '../messages/readers.ts';
import { desiredFileOf, losingVersions } from '../messages/versions.ts';
import type { FolderContext, LocalContext } from './context.ts';
import type { DiskEntry } from './disk.ts';
import { noLimit, paginate } from './pagination.ts';
import { type FileRecord, recordedReaders } from './records.ts';
import type { Replica } from './replica.ts';
import type { Yielder } from './yielder.ts';

/**
 * Closes the conflicts that versions before 0.5 left open in git's caches and logs. Losing a version of those files is
 * harmless (messages/gitFiles.ts), so users should not be asked to review them.
 */
export const closeDisposableGitConflicts = async (replica: Replica): Promise<void> => {
  const isDisposableConflict = ({ conflict, versions }: FileRecord): boolean =>
    conflict === 'decided' && losingVersions(versions).every(({ file }) => isSafeToDiscard(file, versions[0].file));
  const records = replica.records.conflicts(noLimit).filter(isDisposableConflict);
  if (records.length === 0) return;
  await replica.tables.write(() => {
    for (const record of records) replica.resolveWithWinner(record, record.versions[0]);
  });
};

/** Metadata key for the paths whose narrower readers are still to be sent. It is absent until they have been listed. */
const unsentReadersKey = 'unsentReaders';

/**
 * Finds the entries that release 0.10 sent as public although they are not. A copy that is narrow only because of this
 * replica's umask is recorded, but not sent.
 */
export const recordReadersOnce = async ({ disk, replica }: LocalContext, yielder: Yielder): Promise<void> => {
  const { records, region, tables } = replica;
  if (records.metadata(unsentReadersKey) !== undefined) return;
  const entries = new Map<string, DiskEntry>();
  for (const page of paginate((after, limit) => records.diskRecordsBelow('', after, limit)))
    for (const diskRecord of page) {
      await yielder.yieldIfDue();
      const entry = disk.stat(diskRecord.path);
      const isUnchanged =
        entry?.kind === diskRecord.kind && (entry.kind === 'folder' || entry.stamp === diskRecord.stamp);
      if (isUnchanged && isNarrower(entry.readers, recordedReaders(diskRecord))) entries.set(diskRecord.path, entry);
    }
  await tables.write(() => {
    const unsentPaths: string[] = [];
    for (const [path, { isRestricted, readers, stamp }] of entries) {
      const record = records.file(path);
      if (record?.disk === undefined) continue;
      records.put({ ...record, disk: { ...record.disk, readers, stamp } });
      if (isRestricted || Object.hasOwn(record.disk.clock, region)) unsentPaths.push(path);
    }
    records.setMetadata(unsentReadersKey, unsentPaths);
  });
};

/** Runs once the replica has caught up, because a change that is concurrent with a deletion brings the file back. */
export const sendRestrictedReaders = async (replica: Replica): Promise<void> => {
  const { records, tables } = replica;
  const paths = (records.metadata(unsentReadersKey) ?? []) as readonly string[];
  if (paths.length === 0) return;
  await tables.write(() => {
    const listedRecords = paths.flatMap((path) => records.file(path) ?? []);
    const isWritten = ({ conflict, writeState }: FileRecord): boolean =>
      writeState === 'done' && conflict !== 'undecided';
    for (const record of listedRecords.filter(isWritten)) {
      const readers = recordedReaders(record.disk);
      if (readers !== 'everybody' && isNarrower(readers, desiredFileOf(record.versions).readers))
        replica.restrictReaders(record, readers);
    }
    const waitingPaths = listedRecords.filter((record) => !isWritten(record)).map(({ path }) => path);
    records.setMetadata(unsentReadersKey, waitingPaths);
  });
};

/** Metadata key for the replicas that still run release 0.10. */
const outdatedPeersKey = 'outdatedPeers';

/**
 * Sends this replica's group-readable entries again once a peer has left release 0.10, which recorded them as private.
 * The next edit on that peer would otherwise make them private everywhere.
 */
export const resendGroupReaders = async ({ peers, replica }: FolderContext): Promise<void> => {
  const { records, region, tables } = replica;
  const outdatedPeers = [...peers].flatMap(([name, { knowsGroups }]) => (knowsGroups ? [] : [name])).sort();
  const earlierPeers = (records.metadata(outdatedPeersKey) ?? []) as readonly string[];
  if (isDeepStrictEqual(outdatedPeers, earlierPeers)) return;
  await tables.write(() => {
    records.setMetadata(outdatedPeersKey, outdatedPeers);
    if (earlierPeers.every((name) => outdatedPeers.includes(name))) return;
    for (const { path, readers } of records.diskRecordsBelow('', '', noLimit)) {
      const record = readers === 'group' ? records.file(path) : undefined;
      if (record?.writeState !== 'done' || record.conflict !== 'none' || record.versions[0].region !== region) continue;
      if (desiredFileOf(record.versions).readers === 'group') replica.restrictReaders(record, 'group');
    }
  });
};
