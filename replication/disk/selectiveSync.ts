/** Implements `--only`, which syncs selected subfolders, as a generated block in this replica's ignore file. */
import { join, resolve } from 'node:path';
import { UsageError } from '../../cluster/errors.ts';
import { readableFile, writeFileAtomic } from '../../cluster/files/write.ts';
import { ignoreFile, isWithin, parentOf, pathProblem } from '../messages/paths.ts';
import { toReplicatedPath } from '../process/regionFile.ts';
import { localIgnoreFile, readIgnoreFile } from './ignore.ts';

const selectiveSyncHeader = '# --only ';
const selectiveSyncFooter = '# end of --only\n';

/** Escapes a path for use as a pattern. Line breaks become `?`, because a pattern must fit on one line. */
const escapePattern = (path: string): string => path.replace(/[\\*?[]| $/g, '\\$&').replace(/[\r\n]/g, '?');

/**
 * Restricts this replica to the given subfolders, preserving the other lines of its ignore file.
 * @throws UsageError
 */
export const restrictToSubfolders = (root: string, subfolders: readonly string[]): void => {
  const paths = subfolders.map((subfolder) => toReplicatedPath(root, resolve(root, subfolder)));
  const includesRoot = paths.includes('');
  for (const path of includesRoot ? [] : paths) {
    const problem = pathProblem(path);
    if (problem !== undefined)
      throw new UsageError(`--only ${path}: expected a folder in ${root}; the path ${problem}`);
  }
  const file = join(root, localIgnoreFile);
  const text = readIgnoreFile(file);
  if (typeof text !== 'string') throw text;
  const [beforeBlockEnd = '', afterBlockEnd] = text.split(selectiveSyncFooter);
  const userRules = afterBlockEnd ?? beforeBlockEnd;
  writeFileAtomic(readableFile(file, `${includesRoot ? '' : formatSelectiveSyncRules(paths)}${userRules}`));
};

const formatSelectiveSyncRules = (paths: readonly string[]): string => {
  const topLevelPaths = [...new Set(paths)].filter(
    (path, _, uniquePaths) => !uniquePaths.some((ancestor) => ancestor !== path && isWithin(path, ancestor)),
  );
  const ancestorsOf = (path: string): readonly string[] => {
    const parent = parentOf(path);
    return parent === '' ? [] : [...ancestorsOf(parent), parent];
  };
  const ancestors = [...new Set(topLevelPaths.flatMap(ancestorsOf))].sort().map(escapePattern);
  const lines = [
    `${selectiveSyncHeader}${topLevelPaths.map(escapePattern).join(', ')}`,
    '/*',
    `!/${ignoreFile}`,
    ...ancestors.flatMap((folder) => [`!/${folder}/`, `/${folder}/*`]),
    ...topLevelPaths.map((path) => `!/${escapePattern(path)}`),
  ];
  return `${lines.join('\n')}\n${selectiveSyncFooter}`;
};

/** Returns the subfolders selected by `--only` as text, or undefined if everything is synced. */
export const selectedSubfolders = (root: string): string | undefined => {
  const [firstLine = ''] = String(readIgnoreFile(join(root, localIgnoreFile))).split('\n');
  return firstLine.startsWith(selectiveSyncHeader) ? firstLine.slice(selectiveSyncHeader.length) : undefined;
};
