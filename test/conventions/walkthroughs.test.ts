/** Checks that the walkthroughs in ARCHITECTURE.md still match the code. */
import { existsSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { root } from '../support/repository.ts';

const read = (path: string): string => readFileSync(join(root, path), 'utf8');

const page = read('ARCHITECTURE.md');
const walkthroughs = page
  .split('\n### ')
  .slice(1)
  .map((text) => ({ title: text.slice(0, text.indexOf('\n')), text }));

const filesIn = (text: string): readonly string[] => [
  ...new Set([...text.matchAll(/`([\w/]+\.ts)`/g)].map(([, path = '']) => path)),
];

const importsOf = (path: string): readonly string[] =>
  [...read(path).matchAll(/'(\.\.?\/[\w./]+\.ts)'/g)].map(([, target = '']) => join(dirname(path), target));

const areLinked = (one: string, other: string): boolean =>
  importsOf(one).includes(other) || importsOf(other).includes(one);

it('ARCHITECTURE.md names only source files that exist', () => {
  expect(filesIn(page).filter((path) => !existsSync(join(root, path)))).toEqual([]);
});

it('the keyed walkthrough covers lost acknowledgements, takeover, failed work and replicas', () => {
  const keyed = walkthroughs.find(({ title }) => title.startsWith('A keyed event'));
  expect(keyed?.text.match(/(?<=^#### ).+/gm)).toEqual([
    'Lost acknowledgements',
    'Takeover',
    'Failed work',
    'Replicas',
  ]);
});

describe.each(walkthroughs)('$title', ({ text }) => {
  it('each file in the steps imports another of them, or is imported by one', () => {
    const steps = text.match(/^\d+\. .+/gm) ?? [];
    const files = filesIn(steps.join('\n'));
    expect(files.length).toBeGreaterThan(5);
    expect(files.filter((path) => !files.some((other) => areLinked(path, other)))).toEqual([]);
  });
});
