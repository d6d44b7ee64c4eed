/** Tests the copy of a file whose size changes while it is being read. */
import { readFileSync, statSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { copyUntilEof } from '../../storage/copyUntilEof.ts';
import { mapFsArguments } from '../support/faults/macDisk.mjs';
import { temporaryDirectory } from '../support/temporary.ts';

const initialBytes = 2_500_000;
const readsMax = 10;

test.each([0, 1_500_000, initialBytes, 4_000_000])('the copy ends if the source is resized to %i bytes', (bytes) => {
  const dir = temporaryDirectory();
  const [source, copy] = [join(dir, 'source'), join(dir, 'copy')];
  const content = Buffer.alloc(initialBytes, 'abcdefg');
  writeFileSync(source, content, { mode: 0o600 });
  let readCount = 0;
  const restore = mapFsArguments({
    read: (args: unknown[]) => {
      if (++readCount > readsMax) throw new Error('the copy does not end');
      truncateSync(source, bytes);
      return args;
    },
  });
  try {
    copyUntilEof(source, copy);
  } finally {
    restore();
  }
  expect(readFileSync(copy).equals(content.subarray(0, bytes))).toBe(true);
  expect(statSync(copy).mode & 0o777).toBe(0o600);
});
