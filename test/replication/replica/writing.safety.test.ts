/** Remote changes neither escape through a symbolic link nor delete a file before its replacement has arrived. */

import { readdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test, vi } from 'vitest';
import { type FileMetadata, toWire } from '../../../replication/messages/change.ts';
import type { FolderContext } from '../../../replication/replica/context.ts';
import { applyPendingWrites } from '../../../replication/replica/writing.ts';
import { changeOf, fileOf } from '../../support/replication/changes.ts';
import { createMember, createMemoryServer } from '../../support/replication/members.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const setUp = () => {
  const folder = temporaryDirectory();
  const { site, world } = createMember('eu', createMemoryServer(), folder);
  /** Receives and writes a file that another replica has detected at the given time. */
  const apply = async (file: FileMetadata, detectedMs = 1): Promise<void> => {
    const changes = [toWire(changeOf('us', detectedMs, file, { us: detectedMs }))];
    await site.replica.receive([{ region: 'us', changes, storedMs: detectedMs }], { stream: 's', sequence: 1 });
    await applyPendingWrites(world, site as FolderContext, 1_000, new AbortController().signal);
  };
  return { folder, apply, site };
};

test.each(['link/a.txt', 'link/nested/a.txt'])('%s is not written through a symbolic link', async (path) => {
  const { folder, apply } = setUp();
  const outside = temporaryDirectory();
  symlinkSync(outside, join(folder, 'link'));
  await apply(fileOf('remote', path));
  expect(readdirSync(outside)).toEqual([]);
});

test('a deletion spares a local edit that has not been scanned yet', async () => {
  const { folder, apply } = setUp();
  await apply(fileOf('remote'));
  writeFileSync(join(folder, 'a.txt'), 'local edit');
  await apply(fileOf(undefined), 2);
  expect(readdirSync(folder)).toContain('a.txt');
});

test.each([
  ['b.txt', 2, true],
  ['b.txt', 60_000, true],
  ['b.txt', 120_000, false],
  ['a.txt.conflict-us', 120_000, true],
])('while the content of %s is missing, a deletion from %i ms later waits: %s', async (path, laterMs, waits) => {
  const { folder, apply } = setUp();
  await apply(fileOf('old'));
  const { data: _data, ...missing } = fileOf('x'.repeat(5_000), path);
  await apply(missing);
  await apply(fileOf(undefined), laterMs);
  expect(readdirSync(folder).includes('a.txt')).toBe(waits);
});

test('a file is recorded as written only after its directory has been flushed', async () => {
  const { apply, site } = setUp();
  const { records, tables } = site.replica;
  const statesDuringFlush: unknown[] = [];
  vi.spyOn(site.disk!, 'flush').mockImplementation(async () => {
    // The second transaction follows any that the writer has started without waiting for the flush.
    for (let count = 0; count < 2; count++) await tables.write(() => undefined);
    statesDuringFlush.push(records.file('a.txt')?.writeState);
  });
  await apply(fileOf('remote'));
  expect([...statesDuringFlush, records.file('a.txt')?.writeState]).toEqual(['due', 'done']);
});

test('a local deletion also replaces an identical concurrent version with another mtime', async () => {
  const { apply, site } = setUp();
  const { replica } = site;
  const duplicate = toWire(changeOf('asia', 1, { ...fileOf('same'), modifiedMs: 5 }));
  await replica.receive([{ region: 'asia', changes: [duplicate], storedMs: 1 }], { stream: 's', sequence: 1 });
  await apply(fileOf('same'), 2);
  await replica.recordLocalChanges([{ file: fileOf(undefined), stamp: '' }]);
  expect(replica.records.file('a.txt')?.versions).toMatchObject([{ type: 'DELETE' }]);
});
