/** Checks that the repository follows the text rules, and that each rule detects a violation. */
import { expect, it } from 'vitest';
import { readRepository } from '../support/repository.ts';
import { violationsOf } from './text.ts';

it('no file in the repository violates a text rule', () => {
  // This folder is excluded because its fixtures violate the rules on purpose.
  const sources = readRepository().filter(({ path }) => !path.startsWith('test/conventions/'));
  expect(sources.length).toBeGreaterThan(500);
  expect(sources.flatMap(violationsOf)).toEqual([]);
});

it.each([
  ['bus/a.ts', '// radio behaviour: research/radio.md'],
  ['docs/a.md', 'see [a program](../examples/none.mjs)'],
  ['bus/a.ts', '// terms fence stale leaders (decision 5)'],
  ['bus/a.ts', '// a mailbox is bounded (ADR 011)'],
  ['bus/a.ts', '/** Beacons (000 §3.1.1). */'],
  ['bus/a.ts', '/** Subjects (3-interface §1). */'],
  ['bus/a.ts', '// @ts-expect-error it works'],
  ['bus/a.ts', 'const date = new Date();'],
  ['runtime/core/a.ts', "type A = import('../system/a.ts').A;"],
  ['runtime/core/a.ts', "type A = typeof import('../system/a.ts');"],
  ['bus/a.ts', '// TODO later'],
])('reports a violation in %s: %s', (path, line) => {
  expect(violationsOf({ path, text: `\n${line}\n` })).toEqual([expect.stringMatching(`^${path}:2: `)]);
});

it('allows references to repository files and public sources', () => {
  const text = '// docs/wire.md, ../protocol/a.ts, RFC 8032 §5.1, https://example.com/docs/none.md, NATS ADR-32';
  expect(violationsOf({ path: 'bus/a.ts', text })).toEqual([]);
});
