/**
 * Classifies conflicts inside git repositories. Only the files listed here may lose a conflict silently. For any other
 * file, including those in repository layouts unknown to this release, both versions are kept and the conflict is
 * reported.
 */
import type { FileMetadata } from './change.ts';
import { isGitBranch, repositoryOf } from './paths.ts';

/**
 * Caches, logs and scratch files. They are safe to lose, because git recreates them or their references also exist
 * elsewhere.
 */
const scratchPatterns = [
  /index|sharedindex\.\w+|gc\.log|gitk\.cache|info\/refs|hooks\/[^/]+\.sample/,
  /[A-Z_]+_(?:HEAD|EDITMSG|MSG|MODE|RR)|AUTO_MERGE/,
  // The log of `refs/stash` is excluded, because older stashes exist only there.
  /logs\/(?!refs\/stash).+|refs\/remotes\/.+/,
  // Objects are content-addressed, so two versions can differ only in their compression.
  /objects\/(?!info\/(?:http-)?alternates).+/,
];

/** Builds a pattern that matches these names in a repository, its submodules or its worktrees. */
const repositoryFilePattern = (names: string): RegExp =>
  new RegExp(String.raw`\.git/(?:modules/(?:(?!/refs/).)+/)?(?:worktrees/[^/]+/)?(?:${names})$`);

const scratchFilePattern = repositoryFilePattern(scratchPatterns.map(({ source }) => source).join('|'));
const headFilePattern = repositoryFilePattern('HEAD');
const packedRefsFilePattern = repositoryFilePattern('packed-refs');
/**
 * Matches `packed-refs` lines that are safe to lose: comments, remote-tracking branches, and local branches, which also
 * have loose ref files (repositories.ts).
 */
const disposablePackedRefPattern = /^#|^\w+ refs\/(?:heads|remotes)\//;

/** Returns the non-empty lines of an inlined file, or undefined if its content is not inlined. */
export const inlinedContentLines = ({ data }: FileMetadata): readonly string[] | undefined =>
  data &&
  new TextDecoder()
    .decode(data)
    .split('\n')
    .filter((line) => line !== '');

/** Whether the path is a repository file other than a branch. Git rewrites these files in the background. */
export const isGitInternal = (path: string): boolean => repositoryOf(path) !== undefined && !isGitBranch(path);

/** Whether this version of a git-internal file can be replaced by `winner` without losing user data. */
export const isSafeToDiscard = (file: FileMetadata, winner: FileMetadata): boolean => {
  const { kind, path, size } = file;
  if (!isGitInternal(path)) return false;
  if (kind !== 'file' || size === 0 || scratchFilePattern.test(path)) return true;
  const lines = inlinedContentLines(file);
  if (lines === undefined) return false;
  // A HEAD that names a branch is disposable. A detached HEAD is not, because it may be the only reference to its
  // commit.
  if (headFilePattern.test(path)) return lines[0]?.startsWith('ref: ') === true;
  const winnerLines = new Set(inlinedContentLines(winner));
  return (
    packedRefsFilePattern.test(path) &&
    lines.every((line) => disposablePackedRefPattern.test(line) || winnerLines.has(line))
  );
};

/** Path suffix of the file that lists a reftable repository's current tables. */
export const tablesListSuffix = '/reftable/tables.list';
