/** Tests the explanations for files that are almost captures. */
import { expect, test } from 'vitest';
import { describeUnsupportedFile } from '../../../hardware/csi/firstBytes.ts';

test('an Intel 5300 log with little-endian lengths is named', () => {
  const csiBytes = 72;
  const record = Buffer.alloc(23 + csiBytes);
  record.writeUInt16LE(record.length - 2);
  record[2] = 0xbb;
  // One receiver and one transmitter.
  record.set([1, 1], 11);
  record.writeUInt16LE(csiBytes, 19);
  expect(describeUnsupportedFile(record)).toContain('little-endian record lengths');
});

test('a table of complex values is said to lack other columns only if it does', () => {
  const values = Array.from({ length: 64 }, () => '(3-4j)').join();
  expect(describeUnsupportedFile(Buffer.from(`mac,time\n02005e100001,1.5,${values}\n`))).toContain(
    'exported by another tool',
  );
  expect(describeUnsupportedFile(Buffer.from(`${values}\n`))).toContain('without the other columns');
});

test('samples that begin like a byte order mark are not taken for text', () => {
  const tone = Int16Array.from({ length: 512 }, (_, i) => (i === 0 ? -257 : 5_000 + 1_000 * Math.sin(i)));
  expect(describeUnsupportedFile(Buffer.from(tone.buffer))).toBeUndefined();
});
