/** The disk neither follows links out of the folder nor replaces a file that has changed since it was scanned. */

import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { utf8 } from '../../../protocol/bytes.ts';
import { NodeDisk } from '../../../replication/disk/nodeDisk.ts';
import { fileOf } from '../../support/replication/changes.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const openDisk = () => {
  const root = temporaryDirectory();
  mkdirSync(join(root, '.isochron'));
  return { root, disk: new NodeDisk(root, { sync: async () => {} }) };
};

test.each(['a.txt', 'nested/a.txt'])('%s behind a symbolic link is not part of the folder', (path) => {
  const { root, disk } = openDisk();
  const outside = temporaryDirectory();
  mkdirSync(join(outside, 'nested'));
  writeFileSync(join(outside, path), 'private');
  symlinkSync(outside, join(root, 'link'));
  expect(disk.stat('link')?.kind).toBe('link');
  expect(disk.stat(`link/${path}`)).toBeUndefined();
});

test.each(['created', 'edited'])(
  'a file that was %s after the scan is not replaced, changed or removed',
  async (action) => {
    const { root, disk } = openDisk();
    const file = join(root, 'a.txt');
    if (action === 'edited') writeFileSync(file, 'scanned');
    const remote = { ...fileOf('remote'), stamp: disk.stat('a.txt')?.stamp };
    writeFileSync(file, 'local edit');
    await disk.stage(remote.hash, 0, utf8('remote'));
    await disk.flushStaged(remote.hash);
    expect(disk.install(remote, remote.hash, undefined)).toBeUndefined();
    expect(disk.updateMetadata(remote)).toBeUndefined();
    expect(disk.makeLink(remote, 'target')).toBeUndefined();
    expect(disk.remove('a.txt', remote.stamp ?? '', undefined)).toBe(false);
    expect(readFileSync(file, 'utf8')).toBe('local edit');
  },
);
