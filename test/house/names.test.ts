/** One word, one meaning: no two files of the product export the same name, so a search for a name finds one thing. */
import { expect, it } from 'vitest';
import { isProduct, readRepository, type Source } from '../support/repository.ts';

const declaration = /^export (?:abstract |async |declare )*(?:class|const|function\*?|interface|let|type) (\w+)/gm;

const isTwin = (path: string, name: string): boolean =>
  // The same functions as protocol/crypto.ts, for browsers.
  path === 'protocol/cryptoReference.ts' ||
  // `isochron/wire` offers functions of protocol/wire.ts with simpler arguments.
  path === 'client/wire.ts' ||
  // Every command begins there.
  (name === 'run' && /^(?:cli|replication)\/commands\//.test(path)) ||
  // `isochron` and `isochron/simulation` both publish this name, so neither can change.
  (name === 'RunOptions' && path === 'simulation/run.ts');

const namesakes = (sources: readonly Source[]): string[] => {
  const paths = new Map<string, Set<string>>();
  for (const { path, text } of sources.filter(isProduct))
    for (const [, name = ''] of text.matchAll(declaration))
      if (!isTwin(path, name)) paths.set(name, (paths.get(name) ?? new Set<string>()).add(path));
  return [...paths].flatMap(([name, found]) => (found.size > 1 ? `${name}: ${[...found].join(', ')}` : []));
};

it('no two files of the product export the same name', () => {
  const sources = readRepository();
  expect(sources.filter(isProduct).length).toBeGreaterThan(500);
  expect(namesakes(sources)).toEqual([]);
});

it.each([
  ['Link', 'export interface Link {}', 'export type Link = string;'],
  ['Records', 'export class Records {}', 'export abstract class Records {}'],
  ['run', 'export const run = 1;', 'export async function* run() {}'],
])('%s in two files is found', (name, one, other) => {
  const sources = [
    { path: 'bus/a.ts', text: `\n${one}\n` },
    { path: 'runtime/b.ts', text: `\n${other}\n` },
  ];
  expect(namesakes(sources)).toEqual([`${name}: bus/a.ts, runtime/b.ts`]);
});

it('a name may be passed on, be private to another file, or be used by a test', () => {
  const sources = [
    { path: 'bus/a.ts', text: 'export type Link = string;' },
    { path: 'index.ts', text: "export type { Link } from './bus/a.ts';" },
    { path: 'runtime/b.ts', text: 'type Link = number;' },
    { path: 'test/c.ts', text: 'export type Link = number;' },
  ];
  expect(namesakes(sources)).toEqual([]);
});
