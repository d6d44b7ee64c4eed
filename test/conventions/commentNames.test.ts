import { expect, test } from 'vitest';
import { readRepository } from '../support/repository.ts';
import { findStaleCitations } from './commentNames.ts';

test('comments cite only identifiers and source files that exist', () => {
  // This folder is excluded because its fixtures would make any name exist.
  const sources = readRepository().filter(({ path }) => !/^test\/conventions\/.*\.test\.ts$/.test(path));
  expect(findStaleCitations(sources)).toEqual([]);
});

const queue = { path: 'bus/queue.ts', text: '/** Größe of oldName. */ export const queue = { flush() {} };' };

test.each(['oldName', '#oldName', 'queue.oldName', 'oldName()', 'bus/old.ts'])('a stale %s is reported', (name) => {
  const script = { path: 'bus/a.ts', text: `// See \`${name}\`.` };
  const component = { path: 'ui/A.svelte', text: `<!-- See \`${name}\`. -->` };
  expect(findStaleCitations([queue, script, component])).toEqual([`bus/a.ts: ${name}`, `ui/A.svelte: ${name}`]);
});

test('existing names, commands and text in strings are accepted', () => {
  const text = "// `queue.flush()`, `./queue.ts`, `npm run check`\nconst text = '// `bus/old.ts`';";
  expect(findStaleCitations([queue, { path: 'bus/a.ts', text }])).toEqual([]);
});
