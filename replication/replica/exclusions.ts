/**
 * Tracks the paths that are excluded from syncing but not deleted: ignored files, and files masked by a mount or
 * symlink.
 */

import type { Mask, Yielder } from './disk.ts';
import { paginate } from './records.ts';
import type { FolderContext } from './site.ts';

/** The key under which masked paths are reported in `Site.failures`. */
const maskedFailureKey = 'disk_away';
/**
 * Metadata keys for the disks mounted inside the folder. The first holds their paths, for older releases, and the
 * second holds their IDs.
 */
const diskPathsKey = 'disks';
const disksKey = 'knownDisks';
/** Metadata key for the number of deletions awaiting confirmation. */
export const heldDeletionsKey = 'doubted';

/**
 * Refreshes the ignore rules and masks. Returns whether they have changed since the last scan.
 * @throws ReplicationError `FOLDER_AWAY`
 */
export const refreshRules = async (context: FolderContext, yielder: Yielder): Promise<boolean> => {
  const { disk, replica } = context;
  const { records, tables } = replica;
  if (context.rules < 0) {
    const paths = (records.value(diskPathsKey) ?? []) as readonly string[];
    disk.setKnownDisks(Object.entries((records.value(disksKey) ?? {}) as Readonly<Record<string, string>>));
    for (const path of paths) if (!disk.disks.has(path)) disk.setKnownDisks([...disk.disks, [path, '']]);
    context.deletionGuard.heldCount = (records.value(heldDeletionsKey) ?? 0) as number;
  }
  disk.check();
  if (context.rules === disk.rules) return false;
  await updateIgnoredFlags(context, yielder);
  await tables.write(() => records.releaseHeldBack());
  context.rules = disk.rules;
  return true;
};

/**
 * Updates each file's ignored flag. A file that was deleted while ignored is downloaded again once it is no longer
 * ignored.
 */
const updateIgnoredFlags = async ({ disk, replica }: FolderContext, yielder: Yielder): Promise<void> => {
  const { records } = replica;
  for (const page of paginate((after, limit) => records.disksBelow('', after, limit))) {
    const missingPaths: string[] = [];
    const changed = { true: [] as string[], false: [] as string[] };
    for (const { isIgnored: wasIgnored = false, kind, path } of page) {
      await yielder.step();
      if (disk.isMasked(path)) continue;
      const isIgnored = disk.isIgnored(path, kind === 'folder');
      if ((isIgnored || wasIgnored) && disk.isGone(path)) missingPaths.push(path);
      else if (isIgnored !== wasIgnored) changed[`${isIgnored}`].push(path);
    }
    if (missingPaths.length > 0) await replica.markMissing(missingPaths);
    for (const isIgnored of [true, false])
      if (changed[`${isIgnored}`].length > 0) await replica.noteIgnored(changed[`${isIgnored}`], isIgnored);
  }
};

/** Number of files sampled to decide whether a newly mounted disk holds the directory's files. */
const sampleFilesMax = 200;

/**
 * Accepts a newly mounted disk if it holds most of the files known at that path, or if none are known. The user may
 * have moved them to a larger disk, and any missing files are downloaded again. Any other disk is treated as a mask.
 */
export const acceptMatchingDisks = async ({ disk, replica }: FolderContext, yielder: Yielder): Promise<void> => {
  const { records, tables } = replica;
  const isOnDisk = ({ path, size }: { readonly path: string; readonly size: number }): boolean =>
    disk.stat(path)?.size === size;
  for (const { by, path } of disk.masks) {
    const known = records.disksBelow(path, '', sampleFilesMax).filter(({ kind }) => kind === 'file');
    if (by !== 'other disk' || known.filter(isOnDisk).length < known.length / 2) continue;
    const missingPaths: string[] = [];
    for (const page of paginate((after, limit) => records.onDiskBelow(path, after, limit)))
      for (const one of page) {
        await yielder.step();
        if (disk.isGone(one.path)) missingPaths.push(one.path);
      }
    await replica.markMissing(missingPaths);
    disk.acceptDisk(path);
  }
  const disks = Object.fromEntries(disk.disks);
  if (JSON.stringify(records.value(disksKey) ?? {}) === JSON.stringify(disks)) return;
  await tables.write(() => {
    records.setValue(diskPathsKey, Object.keys(disks));
    records.setValue(disksKey, disks);
  });
};

const maskTexts: Readonly<Record<Mask['by'], string>> = {
  'disk away': 'the disk that was mounted there is missing',
  'other disk': 'another disk is mounted there and hides its files',
  link: 'it was replaced by a link that points outside the folder',
};

/** Reports the masked paths to the user, with a suggested fix. */
export const reportMasks = ({ disk, failures }: FolderContext): void => {
  const texts = disk.masks.map(({ by, path }) => `${path}: ${maskTexts[by]}`);
  if (texts.length === 0) failures.delete(maskedFailureKey);
  else
    failures.set(
      maskedFailureKey,
      `${texts.join('; ')}, so nothing in it is synced. If its files are permanently gone, run: isochron replicate allow-deletions`,
    );
};
