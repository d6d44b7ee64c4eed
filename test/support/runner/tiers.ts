/**
 * Divides the tests between `npm test` (Vitest mode `quick`) and `npm run test:full` (mode `full`). The tag `slow`
 * alone decides, so every test is in exactly one tier. Other modes run both tiers.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

export const slowTag = { name: 'slow', description: 'Runs in `npm run test:full` instead of `npm test`.' };

const tagFilters: Readonly<Record<string, string[]>> = { quick: ['!slow'], full: ['slow'] };

export const isInTier = (mode: string, tags: readonly string[]): boolean =>
  !(mode in tagFilters) || tags.includes(slowTag.name) === (mode === 'full');

/** Vitest loads a file even if its filter rejects every test, and some files start servers while they load. */
const mayHaveTestsInTier = (mode: string, source: string): boolean => {
  const isSlowFile = /(\/\/|\*)\s*@module-tag slow\b/.test(source);
  return mode === 'quick' ? !isSlowFile : isSlowFile || source.includes("'slow'");
};

/** Returns the project options that select the tier's tests among those in `root`/test. */
export const tierOptions = (mode: string, root: string): { exclude: string[]; tagsFilter?: string[] } => {
  const tagsFilter = tagFilters[mode];
  if (tagsFilter === undefined) return { exclude: [] };
  const exclude = readdirSync(join(root, 'test'), { recursive: true, encoding: 'utf8' })
    .filter((path) => path.endsWith('.test.ts'))
    .map((path) => join('test', path))
    .filter((path) => !mayHaveTestsInTier(mode, readFileSync(join(root, path), 'utf8')));
  return { exclude, tagsFilter };
};
