/** Handles git branches so that no commit is lost when two users commit to the same branch concurrently. */
import { utf8 } from '../../../protocol/bytes.ts';
import type { ChangeEvent } from '../../messages/change.ts';
import { hashOf, pieceBytes } from '../../messages/content.ts';
import { isGitBranch, parentOf, pathProblem, repositoryOf } from '../../messages/paths.ts';
import { losingVersions } from '../../messages/versions.ts';
import type { FolderContext } from '../context.ts';
import { type TargetFile, tryRead } from '../disk.ts';
import { createParentDirectories } from '../history/retention.ts';
import type { FileRecord } from '../records.ts';
import type { Replica } from '../replica.ts';

export interface BranchConflict {
  /**
   * The repository's working directory, which is empty for the folder root. For a submodule it is the git directory.
   */
  readonly repository: string;
  readonly branch: string;
  /**
   * The losing commits as git revisions: the name of the conflict branch, or the commit hash if that branch was
   * deleted.
   */
  readonly others: readonly { readonly region: string; readonly name: string }[];
}

const headsPrefix = 'refs/heads/';
const branchNameFromPath = (path: string): string => path.slice(path.indexOf(headsPrefix) + headsPrefix.length);

/** Describes a branch conflict. Returns undefined if the path is not a branch. */
export const describeBranchConflict = (
  replica: Replica,
  { path, versions }: FileRecord,
): BranchConflict | undefined => {
  if (!isGitBranch(path)) return undefined;
  const repository = path.slice(0, path.indexOf(`/${headsPrefix}`));
  const revisionName = (version: ChangeEvent): string =>
    replica.hasConflictCopy(version)
      ? branchNameFromPath(replica.conflictCopyPathOf(version))
      : new TextDecoder().decode(version.file.data).trim();
  const losers = losingVersions(versions).filter(({ file }) => file.kind === 'file');
  return {
    repository: /(?:^|\/)\.git$/.test(repository) ? parentOf(repository) : repository,
    branch: branchNameFromPath(path),
    others: losers.map((loser) => ({ region: loser.region, name: revisionName(loser) })),
  };
};

// ── Packed refs

/** Returns the git directories whose `packed-refs` may cover these paths. A submodule has its own. */
export const packedRefsDirs = (paths: Iterable<string>): ReadonlySet<string> =>
  new Set(
    [...paths].flatMap((path) => {
      const [, submodule] = /^(.*?\.git\/modules\/.+?)\/(?:packed-refs$|refs\/heads\/)/.exec(path) ?? [];
      return [repositoryOf(path), submodule].filter((directory) => directory !== undefined);
    }),
  );

const packedBranchPattern = /^([0-9a-f]{40,64}) (refs\/heads\/.+)$/gm;
const stagedRefFileName = 'branch';

/**
 * Whether the local git has written `packed-refs` since the last scan. Otherwise the file may come from another
 * replica.
 */
const wasPackedLocally = (record: FileRecord | undefined, packedRefs: Uint8Array): boolean => {
  const hashes = [record?.disk?.hash, ...(record?.versions ?? []).map(({ file }) => file.hash)];
  return !hashes.includes(hashOf(packedRefs));
};

/**
 * Whether a loose ref is missing because the local git pruned it after packing, possibly after the last scan. Git
 * prunes only refs whose value is in `packed-refs`. A missing ref with another value means that the repository is being
 * deleted.
 */
const wasPrunedLocally = (branch: FileRecord | undefined, refContent: Uint8Array): boolean =>
  branch?.disk?.hash === hashOf(refContent) && branch.versions[0].file.kind !== 'deleted';

/**
 * Writes a loose ref. Returns false on failure, because a full disk or a case collision (`Fix` and `fix` on macOS) must
 * not block the rest of the folder.
 */
const writeLooseRef = async (
  context: Pick<FolderContext, 'disk' | 'replica'>,
  targetFile: TargetFile,
  refContent: Uint8Array,
  isPackedRefsUnchanged: () => boolean,
): Promise<boolean> => {
  const { disk } = context;
  try {
    await disk.stage(stagedRefFileName, 0, refContent);
    return (
      isPackedRefsUnchanged() &&
      createParentDirectories(context, targetFile.path) &&
      disk.install(targetFile, stagedRefFileName, undefined) !== undefined
    );
  } catch {
    // The branch is still in `packed-refs`, so the repository remains valid without the loose ref.
    return false;
  } finally {
    disk.dropStaged(stagedRefFileName);
  }
};

/**
 * Recreates a loose ref for each packed branch and returns their paths. `git gc` moves branches into a single
 * `packed-refs` file, and a conflict in that file would lose one side's commits. To git, the loose refs are equivalent.
 *
 * Only branches packed locally are unpacked. While a repository is being downloaded or moved away, `packed-refs` can
 * exist without the loose refs.
 */
export const unpackBranches = async (
  context: Pick<FolderContext, 'disk' | 'replica'>,
  repository: string,
): Promise<readonly string[]> => {
  const { disk } = context;
  const { records } = context.replica;
  const packedRefsPath = `${repository}/packed-refs`;
  const packedRefsEntry = disk.stat(packedRefsPath);
  if (packedRefsEntry?.kind !== 'file' || packedRefsEntry.size > pieceBytes || disk.isReadOnly) return [];
  const bytes = tryRead(() => disk.read(packedRefsPath, 0, packedRefsEntry.size)) ?? new Uint8Array();
  const isPackedLocally = wasPackedLocally(records.file(packedRefsPath), bytes);
  // Stop if `packed-refs` changes, because a branch may have been deleted. A ref that git has just written is never
  // overwritten.
  const isPackedRefsUnchanged = (): boolean => disk.stat(packedRefsPath)?.stamp === packedRefsEntry.stamp;
  const unpackedPaths: string[] = [];
  for (const [, commit, name] of new TextDecoder().decode(bytes).matchAll(packedBranchPattern)) {
    const path = `${repository}/${name}`;
    const refContent = utf8(`${commit}\n`);
    if (pathProblem(path) !== undefined || disk.isIgnored(path, false) || !disk.isDeleted(path)) continue;
    if (!isPackedLocally && !wasPrunedLocally(records.file(path), refContent)) continue;
    const targetFile = { ...packedRefsEntry, path, isExecutable: false, stamp: undefined };
    if (await writeLooseRef(context, targetFile, refContent, isPackedRefsUnchanged)) unpackedPaths.push(path);
    else if (!isPackedRefsUnchanged()) break;
  }
  return unpackedPaths;
};
