/** Loads the conflict strategy that the `--strategy` option specifies. */
import { existsSync } from 'node:fs';
import { basename, resolve } from 'node:path';
import { FileError } from '../../cluster/errors.ts';
import { readText } from '../../cluster/files/read.ts';
import { importFile } from '../../cluster/machineFile.ts';
import { utf8 } from '../../protocol/bytes.ts';
import { hashOf } from '../messages/content.ts';
import type { ConflictStrategy, CustomStrategy } from '../replica/context.ts';

const strategyHashChars = 8;

/**
 * Parses a strategy: `lww`, `fork` or the path of a module.
 * @throws FileError
 */
export const loadConflictStrategy = async (text: string, cwd: string): Promise<ConflictStrategy> => {
  const keyword = text.toLowerCase();
  if (keyword === 'lww' || keyword === 'fork') return keyword;
  const file = resolve(cwd, text);
  if (!existsSync(file))
    throw new FileError(file, '', 'no such file; the strategy must be lww, fork, or a module that exports choose');
  const { choose }: Partial<CustomStrategy> = await importFile(file);
  if (typeof choose !== 'function') throw new FileError(file, '', 'does not export a `choose` function');
  // The name includes a content hash, so that all replicas must use the same version of the module.
  return { name: `${basename(file)} (${hashOf(utf8(readText(file))).slice(0, strategyHashChars)})`, choose };
};
