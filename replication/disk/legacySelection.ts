/**
 * Reads the block from `# --only` to `# end of --only` in `.isochron/ignore`. Releases up to 0.9 stored a replica's
 * selection only there, and 0.10 keeps a copy there. After a rollback, 0.10 recreates its copy from the selection file.
 */
import { join } from 'node:path';
import { FileError } from '../../cluster/errors.ts';
import { readableFile, writeFileAtomic } from '../../cluster/files/write.ts';
import { splitLines } from '../../protocol/text.ts';
import { ignoreFile, isWithin } from '../messages/paths.ts';
import { localIgnoreFile, readIgnoreFile } from './ignore.ts';
import { readSelection, type Selection, writeSelection } from './selectionFile.ts';

/** Separates the block from the user's rules. The user may have moved the block, or added rules inside it. */
const parseBlock = (text: string) => {
  const lines = splitLines(text);
  const start = lines.findIndex((line) => line.startsWith('# --only '));
  const end = lines.indexOf('# end of --only', start);
  if (start < 0 || end < 0) return undefined;
  const block = lines.slice(start + 1, end);
  const paths = block
    .filter((line) => line.startsWith('!/') && !line.endsWith('/') && line !== `!/${ignoreFile}`)
    .map((line) => line.slice('!/'.length).replace(/\\(.)/gs, '$1'));
  const isGenerated = (line: string): boolean =>
    line === '/*' || line.startsWith('!/') || (line.endsWith('/*') && block.includes(`!${line.slice(0, -1)}`));
  const addedRules = block.filter((line) => !isGenerated(line));
  return { paths, userRules: lines.toSpliced(start, end - start + 1, ...addedRules).join('\n') };
};

/** Returns undefined if the ignore file is unreadable, which stops the sync anyway. */
const readBlock = (root: string) => {
  const text = readIgnoreFile(join(root, localIgnoreFile));
  return typeof text === 'string' ? parseBlock(text) : undefined;
};

/** Returns the paths that both lists select. The block has a `?` in place of each line break. */
const commonPaths = (savedPaths: readonly string[], blockPaths: readonly string[]): readonly string[] =>
  savedPaths.flatMap((saved) =>
    blockPaths.some((path) => isWithin(saved.replace(/[\r\n]/g, '?'), path))
      ? [saved]
      : blockPaths.filter((path) => isWithin(path, saved)),
  );

/** Returns the selection as it will be after the import. If the two copies differ, 0.10 synced only what is in both. */
export const readSelectionWithBlock = (root: string): Selection | FileError => {
  const saved = readSelection(root);
  const block = readBlock(root);
  if (block === undefined || saved instanceof FileError) return saved;
  return saved === undefined ? block.paths : commonPaths(saved, block.paths);
};

export const removeSelectionBlock = (root: string): void => {
  const block = readBlock(root);
  if (block !== undefined) writeFileAtomic(readableFile(join(root, localIgnoreFile), block.userRules));
};

/** Moves the block into the selection file. If that file is damaged, it is left to the scan, which reports it. */
export const importSelectionBlock = (root: string): void => {
  const selection = readSelectionWithBlock(root);
  if (selection instanceof FileError || readBlock(root) === undefined) return;
  writeSelection(root, selection);
  removeSelectionBlock(root);
};
