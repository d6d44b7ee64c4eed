/** A worker that may be waiting at a breakpoint is not killed. */
// @module-tag slow
import { execFile } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { root } from '../../support/repository.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const program = `
import { isMainThread } from 'node:worker_threads';
import { createSystem, defineJob, defineSupervisor, jobs } from ${JSON.stringify(join(root, 'dist/index.js'))};

const run = () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 3_500);
export const pause = defineJob({ name: 'pause', module: import.meta.url, retries: 0, run });
if (isMainThread && process.send === undefined) {
  const kinds = ['thread', 'process'];
  const children = kinds.map((isolation) => jobs(pause, { name: isolation, isolation, workers: 1, hungAfterMs: 2_500 }));
  const system = await createSystem({ tree: defineSupervisor({ name: 'app', strategy: 'one_for_one', children }) });
  const results = await Promise.allSettled(kinds.map((name) => system.pool(pause, name).run(null)));
  console.log(...results.map(({ status }) => status));
  await system.stop();
}`;

test('a blocked thread or process outlasts hungAfterMs while its inspector is open', async () => {
  const file = join(temporaryDirectory(), 'app.mjs');
  writeFileSync(file, program);
  const env = { ...process.env, NODE_OPTIONS: '--inspect=127.0.0.1:0' };
  const { stdout, stderr } = await promisify(execFile)(process.execPath, [file], { env });
  expect(stdout, stderr).toBe('fulfilled fulfilled\n');
});
