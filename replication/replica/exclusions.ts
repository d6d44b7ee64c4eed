/**
 * Tracks the paths that are excluded from syncing but not deleted: ignored files, and files hidden by a mask, which is
 * a mount, a missing disk or a symlink.
 */

import type { LocalContext } from './context.ts';
import type { Mask } from './disk.ts';
import { heldDeletionsKey } from './massDeletion.ts';
import { paginate } from './pagination.ts';
import type { Yielder } from './yielder.ts';

/** The key in `ReplicaContext.failures` for paths that are hidden by a mount, a missing disk or a symlink. */
const hiddenPathsFailureKey = 'disk_away';
/**
 * Metadata keys for the disks mounted inside the folder. The first holds only their paths, as version 0.3 expects, and
 * the second holds their IDs by path.
 */
const diskPathsKey = 'disks';
const diskIdsKey = 'knownDisks';

/**
 * Refreshes the ignore rules and masks. Returns whether they have changed since the last scan.
 * @throws ReplicationError `FOLDER_AWAY`
 */
export const refreshRules = async (context: LocalContext, yielder: Yielder): Promise<boolean> => {
  const { disk, replica } = context;
  const { records, tables } = replica;
  // Before the first scan, load the state that the previous run stored.
  if (context.scannedRulesRevision < 0) {
    const paths = (records.metadata(diskPathsKey) ?? []) as readonly string[];
    disk.setKnownDisks(Object.entries((records.metadata(diskIdsKey) ?? {}) as Readonly<Record<string, string>>));
    for (const path of paths) if (!disk.knownDisks.has(path)) disk.setKnownDisks([...disk.knownDisks, [path, '']]);
    context.deletionGuard.heldCount = (records.metadata(heldDeletionsKey) ?? 0) as number;
  }
  disk.refresh();
  if (context.scannedRulesRevision === disk.rulesRevision) return false;
  await updateIgnoredFlags(context, yielder);
  await tables.write(() => records.releaseHeldBack());
  context.scannedRulesRevision = disk.rulesRevision;
  return true;
};

/**
 * Updates each file's ignored flag. A file that was deleted while ignored is downloaded again once it is no longer
 * ignored.
 */
const updateIgnoredFlags = async ({ disk, replica }: LocalContext, yielder: Yielder): Promise<void> => {
  const { records } = replica;
  for (const page of paginate((after, limit) => records.diskRecordsBelow('', after, limit))) {
    const missingPaths: string[] = [];
    const newlyIgnored: string[] = [];
    const noLongerIgnored: string[] = [];
    for (const { isIgnored: wasIgnored = false, kind, path } of page) {
      await yielder.yieldIfDue();
      if (disk.isMasked(path)) continue;
      const isIgnored = disk.isIgnored(path, kind === 'folder');
      if ((isIgnored || wasIgnored) && disk.isDeleted(path)) missingPaths.push(path);
      else if (isIgnored && !wasIgnored) newlyIgnored.push(path);
      else if (wasIgnored && !isIgnored) noLongerIgnored.push(path);
    }
    if (missingPaths.length > 0) await replica.markMissing(missingPaths);
    if (newlyIgnored.length > 0) await replica.setIgnored(newlyIgnored, true);
    if (noLongerIgnored.length > 0) await replica.setIgnored(noLongerIgnored, false);
  }
};

/** Number of files sampled to decide whether a newly mounted disk holds the directory's files. */
const sampleFilesMax = 200;

/**
 * Accepts a newly mounted disk as part of the folder if it holds at least half of the files known below its mount
 * point, because the user has probably moved them to a larger disk. The missing files are downloaded again. Any other
 * disk stays excluded from syncing.
 */
export const acceptMatchingDisks = async ({ disk, replica }: LocalContext, yielder: Yielder): Promise<void> => {
  const { records, tables } = replica;
  const isOnDisk = ({ path, size }: { readonly path: string; readonly size: number }): boolean =>
    disk.stat(path)?.size === size;
  for (const { cause, path } of disk.masks) {
    const sampleFiles = records.diskRecordsBelow(path, '', sampleFilesMax).filter(({ kind }) => kind === 'file');
    if (cause !== 'otherDisk' || sampleFiles.filter(isOnDisk).length < sampleFiles.length / 2) continue;
    const missingPaths: string[] = [];
    for (const page of paginate((after, limit) => records.diskPathsBelow(path, after, limit)))
      for (const record of page) {
        await yielder.yieldIfDue();
        if (disk.isDeleted(record.path)) missingPaths.push(record.path);
      }
    await replica.markMissing(missingPaths);
    disk.acceptDisk(path);
  }
  const disks = Object.fromEntries(disk.knownDisks);
  if (JSON.stringify(records.metadata(diskIdsKey) ?? {}) === JSON.stringify(disks)) return;
  await tables.write(() => {
    records.setMetadata(diskPathsKey, Object.keys(disks));
    records.setMetadata(diskIdsKey, disks);
  });
};

const hiddenPathReasons: Readonly<Record<Mask['cause'], string>> = {
  unmounted: 'the disk that was mounted there is missing',
  otherDisk: 'another disk is mounted there and hides its files',
  link: 'it was replaced by a link that points outside the folder',
};

/** Reports the paths that are hidden by a mount, a missing disk or a symlink, with a suggested fix. */
export const reportHiddenPaths = ({ disk, failures }: LocalContext): void => {
  const descriptions = disk.masks.map(({ cause, path }) => `${path}: ${hiddenPathReasons[cause]}`);
  if (descriptions.length === 0) failures.delete(hiddenPathsFailureKey);
  else
    failures.set(
      hiddenPathsFailureKey,
      `${descriptions.join('; ')}, so nothing in it is synced. If its files are permanently gone, run: isochron replicate allow-deletions`,
    );
};
