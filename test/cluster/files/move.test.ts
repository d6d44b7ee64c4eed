/** A move that must not overwrite anything. */
import { symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { moveIfAbsent } from '../../../cluster/files/move.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { treeOf } from '../../support/trees.ts';

test('a file replaces neither another file nor a dangling link', () => {
  const dir = temporaryDirectory();
  writeFileSync(join(dir, 'source'), 'new');
  writeFileSync(join(dir, 'file'), 'old');
  symlinkSync('missing', join(dir, 'link'));
  const moved = ['file', 'link', 'free'].map((name) => moveIfAbsent(join(dir, 'source'), join(dir, name)));
  expect(moved).toEqual([false, false, true]);
  expect(treeOf(dir)).toEqual({ file: 'old', link: '-> missing', free: 'new' });
});
