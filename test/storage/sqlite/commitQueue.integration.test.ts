/** Power cuts and failing flushes lose nothing that was acknowledged or read. test/long/ runs further seeds. */
// @module-tag slow
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { DiskModel, type TraceRecord } from '../../support/durable/powerCuts/diskModel.ts';
import { simulatePowerCuts } from '../../support/durable/powerCuts/simulate.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const readPaths = [
  'peek',
  'query',
  'history',
  'letters',
  'outbox',
  'job',
  'forget',
  'subscribe order',
  'subscribe till',
];
const callPaths = ['send', 'ask', 'snapshot'].flatMap((call) =>
  ['order', 'cart', 'till'].map((name) => `${call} ${name}`),
);

test.each([1, 2])('a power cut loses nothing that was known (seed %i)', { tags: ['cc', 'procfs'] }, async (seed) => {
  const { losses, paths, backgroundFlushCount, failedFlushCount } = await simulatePowerCuts(seed);
  expect(losses).toEqual([]);
  expect([...paths]).toEqual(expect.arrayContaining([...readPaths, ...callPaths, 'backup']));
  expect(backgroundFlushCount).toBeGreaterThan(0);
  expect(failedFlushCount).toBeGreaterThan(0);
});

/** Begins a large commit on a disk that seems slow, and exits at once. In a worker, that ends only the thread. */
const exitDuringCommit = `(async () => {
  const { openApplicationStore } = await import(process.env.STORE_MODULE);
  let elapsedMs = 0;
  const clock = { elapsed: () => (elapsedMs += 50), immediate: setImmediate };
  const store = openApplicationStore(process.env.STORE_FILE, { clock });
  for (let i = 0; i < 9; i++) await store.commitQueue.add(() => store.put('small', i));
  store.commitQueue.add(() => { for (let i = 0; i < 12; i++) store.put('large' + i, new Uint8Array(900000)); });
  setImmediate(() => process.exit(0));
})()`;

test.each([
  ['process', exitDuringCommit],
  ['thread', "new worker_threads.Worker(process.argv[1], { eval: true }).on('exit', () => setTimeout(() => {}, 500))"],
])('a %s that exits during a commit does not make libsql abort', (_, script) => {
  const STORE_MODULE = new URL('../../../dist/storage/sqlite/store.js', import.meta.url).href;
  const env = { ...process.env, STORE_MODULE, STORE_FILE: join(temporaryDirectory(), 'app.db') };
  const result = spawnSync(process.execPath, ['-e', script, exitDuringCommit], { env, encoding: 'utf8' });
  expect(result).toMatchObject({ status: 0, stderr: '' });
});

test('in the disk model, a flush that ends late does not undo a later one', () => {
  const disk = new DiskModel();
  const apply = (kind: TraceRecord['kind'], number: number, text = '') =>
    disk.apply({ kind, file: 'log', number, data: Buffer.from(text) });
  apply('write', 0, 'old');
  apply('flushing', 1);
  apply('write', 0, 'new');
  apply('flushing', 2);
  apply('flushed', 2);
  apply('flushed', 1);
  const folder = temporaryDirectory();
  disk.cutPower(folder, () => false);
  expect(readFileSync(join(folder, 'log'), 'utf8')).toBe('new');
});
