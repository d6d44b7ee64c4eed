/** Checks where the content of old versions is, so that listings and previews promise only what can be restored. */
import type { Clock } from '../../../timing/clock.ts';
import { settlesWithin } from '../../../timing/waiting.ts';
import type { FileMetadata } from '../../messages/change.ts';
import { decodePieceList, pieceBytes } from '../../messages/content.ts';
import type { Coordinator } from '../../server/coordinator.ts';
import { findMovedCopy, locateContent } from './oldContent.ts';
import type { RestoreContext } from './restoreContext.ts';

/**
 * `notFound` content is neither on this machine nor on the server, although another replica may have it. `unchecked`
 * content is not on this machine, and the server could not be asked.
 */
export type ContentLocation = 'here' | 'server' | 'notFound' | 'unchecked';

const lookupConcurrency = 16;

const isHere = ({ disk, replica }: RestoreContext, file: FileMetadata): boolean => {
  if (file.kind !== 'file') return true;
  const { archivedName, currentPath, data } = locateContent(replica, file);
  if (data !== undefined) return true;
  if (archivedName !== undefined && disk.archive.stat(archivedName)?.size === file.size) return true;
  if (currentPath === undefined) {
    const movedPath = findMovedCopy({ disk, replica }, file);
    return movedPath !== undefined && disk.stat(movedPath)?.modifiedMs === file.modifiedMs;
  }
  return disk.stat(currentPath)?.stamp === replica.records.file(currentPath)?.disk?.stamp;
};

/** The piece list proves nothing on its own, because it is stored first if a file goes directly to its peers. */
const isOnServer = async (
  coordinator: Coordinator,
  { hash, size }: FileMetadata,
  hasBlob: (hash: string) => Promise<boolean>,
): Promise<boolean> => {
  if (size <= pieceBytes) return hasBlob(hash);
  const pieceList = await coordinator.loadBlob(hash);
  if (pieceList === undefined) return false;
  for (const pieces = [...decodePieceList(pieceList)]; pieces.length > 0; )
    if ((await Promise.all(pieces.splice(-lookupConcurrency).map(hasBlob))).includes(false)) return false;
  return true;
};

/**
 * Returns the location of each file's content, in the order of `files`.
 * @param limit the time after which the remaining files are left unchecked
 */
export const findContentLocations = async (
  context: RestoreContext,
  files: readonly FileMetadata[],
  limit?: { readonly clock: Clock; readonly timeoutMs: number },
): Promise<readonly ContentLocation[]> => {
  const { coordinator } = context;
  const locations = files.map((file): ContentLocation => (isHere(context, file) ? 'here' : 'unchecked'));
  const remaining = [...files.entries()].filter(([index]) => locations[index] === 'unchecked').reverse();
  if (coordinator === undefined || remaining.length === 0) return locations;
  // The versions of a large file share most of their pieces.
  const revisions = new Map<string, Promise<number | undefined>>();
  const hasBlob = async (hash: string): Promise<boolean> => {
    if (!revisions.has(hash)) revisions.set(hash, coordinator.blobRevision(hash));
    return (await revisions.get(hash)) !== undefined;
  };
  const lookUpRemaining = async (): Promise<void> => {
    for (let next = remaining.pop(); next !== undefined; next = remaining.pop()) {
      const [index, file] = next;
      locations[index] = (await isOnServer(coordinator, file, hasBlob)) ? 'server' : 'notFound';
    }
  };
  // Each worker stops at its first failure, so an unreachable server leaves the files unchecked after one timeout.
  const lookups = Promise.allSettled(Array.from({ length: lookupConcurrency }, lookUpRemaining));
  await (limit === undefined ? lookups : settlesWithin(limit.clock, limit.timeoutMs, lookups));
  remaining.length = 0;
  return [...locations];
};

/** A file that a restore would write. */
export interface PlannedWrite {
  readonly file: FileMetadata;
  readonly path: string;
  readonly isNew: boolean;
}

/** Sorts planned writes into the lists of a `RestorePreview`. */
export const previewWrites = async (context: RestoreContext, writes: readonly PlannedWrite[]) => {
  const locations = await findContentLocations(
    context,
    writes.map(({ file }) => file),
  );
  const paths: Record<'missing' | 'changed' | 'notFound' | 'unchecked', string[]> = {
    missing: [],
    changed: [],
    notFound: [],
    unchecked: [],
  };
  for (const [index, { isNew, path }] of writes.entries()) {
    const location = locations[index];
    if (location === 'notFound' || location === 'unchecked') paths[location].push(path);
    else paths[isNew ? 'missing' : 'changed'].push(path);
  }
  return { ...paths, elsewhere: locations.filter((location) => location === 'server').length };
};
