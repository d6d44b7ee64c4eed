/** Builds the shell commands that merge commits made concurrently to the same git branch. */
import { join } from 'node:path';
import { shellQuote } from '../../cluster/commandText.ts';
import type { ReftableConflict } from '../replica/git/reftables.ts';
import type { BranchConflict } from '../replica/git/repositories.ts';

/**
 * Returns a merge command that works in any shell. The command commits the working tree first, because the tree already
 * holds both users' files and git does not merge over uncommitted changes. If there is nothing to commit, the command
 * continues.
 */
export const mergeCommand = (folder: string, { others: losers, repository }: BranchConflict): string => {
  const isBare = /\.git$/.test(repository);
  const names = losers.map(({ name }) => shellQuote(isBare ? `origin/${name}` : name));
  const merges = names.map((name) => `git merge --no-edit ${name}`);
  // A bare repository has no working tree, so the merge runs in a clone.
  if (isBare) return ['git fetch', ...merges].join('; ');
  return [
    `cd ${shellQuote(join(folder, repository))}`,
    'git add -A',
    "git commit -m 'Commit synced files'",
    ...merges,
  ].join('; ');
};

/**
 * Returns a POSIX shell command that fetches each losing side's branches as `conflict-<region>-<time>/…` from a
 * temporary copy of the repository. The command then deletes the losing `tables.list` copy, which resolves the
 * conflict. Returns undefined if no such copy remains.
 */
export const reftableRecoveryCommand = (folder: string, { directory, others: losers }: ReftableConflict): string | undefined => {
  if (losers.length === 0) return undefined;
  const steps = losers.flatMap(({ name }) => {
    const prefix = name.slice(name.indexOf('conflict-'));
    const listPath = shellQuote(`reftable/${name}`);
    return [
      `cp ${listPath} "$copy/reftable/tables.list"`,
      `git fetch "$copy" ${shellQuote(`refs/heads/*:refs/heads/${prefix}/*`)}`,
      `rm ${listPath}`,
    ];
  });
  const setupSteps = [`cd ${shellQuote(join(folder, directory))}`, 'copy=$(mktemp -d)', 'cp -R . "$copy"'];
  return `(${[...setupSteps, ...steps, 'rm -rf "$copy"'].join(' && ')})`;
};
