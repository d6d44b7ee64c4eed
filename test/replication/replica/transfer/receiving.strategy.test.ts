/** Tests custom conflict strategies. */
import { chmodSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { loadConflictStrategy } from '../../../../replication/process/conflictStrategy.ts';
import { resolvingPair } from '../../../support/replication/members.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';
import { treeOf } from '../../../support/trees.ts';

/** Resolves a conflict with a module, and returns the winner followed by the conflict copies. */
const decidedBy = async (source: string) => {
  const folder = temporaryDirectory();
  writeFileSync(join(folder, 'own.mjs'), source);
  const { here, there, exchangeAll } = resolvingPair(await loadConflictStrategy('own.mjs', folder));
  writeFileSync(join(here, 'a'), 'longer, and older');
  writeFileSync(join(there, 'a'), 'short');
  await exchangeAll();
  expect(treeOf(there)).toEqual(treeOf(here));
  const { a, ...beside } = treeOf(here);
  return [a, ...Object.values(beside)];
};

it.each([
  ['chooses the winner', 'versions.sort((a, b) => b.size - a.size)[0]', ['longer, and older', 'short']],
  ['falls back to the latest change if it fails', 'versions.none.size', ['short', 'longer, and older']],
  ['falls back to the latest change if it chooses none', '({ ...versions[1] })', ['short', 'longer, and older']],
])('a module %s', async (_does, choice, expected) => {
  expect(await decidedBy(`export const choose = (path, versions) => ${choice};`)).toEqual(expected);
});

it('a module also decides between an edit and a metadata change, as in older releases, and the edit is kept', {
  tags: 'slow',
}, async () => {
  const { here, there, exchangeAll } = resolvingPair({
    name: 'largest',
    choose: (_path, versions) => versions.toSorted((a, b) => b.size - a.size)[0],
  });
  writeFileSync(join(here, 'a'), 'longer, and older');
  await exchangeAll();
  writeFileSync(join(there, 'a'), 'short');
  chmodSync(join(here, 'a'), 0o755);
  await exchangeAll();
  expect(Object.values(treeOf(here)).sort()).toEqual(['short', 'x longer, and older']);
  expect(treeOf(there)).toEqual(treeOf(here));
});

it('an invalid strategy is rejected with the reason', async () => {
  const folder = temporaryDirectory();
  writeFileSync(join(folder, 'empty.mjs'), '');
  writeFileSync(join(folder, 'wrong.mjs'), 'export const choose = ;');
  expect(await loadConflictStrategy('LWW', folder)).toBe('lww');
  await expect(loadConflictStrategy('last', folder)).rejects.toThrow(
    'no such file; the strategy must be lww, fork, or a module',
  );
  await expect(loadConflictStrategy('empty.mjs', folder)).rejects.toThrow('does not export a `choose` function');
  await expect(loadConflictStrategy('wrong.mjs', folder)).rejects.toThrow('Unexpected token');
});
