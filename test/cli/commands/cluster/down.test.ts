/** Tests `down` and `status` on clusters that are ambiguous, or hidden as they are from another container. */
// @module-tag slow
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { ClusterRecords } from '../../../../cluster/clusterRecords.ts';
import { clusterPaths } from '../../../../cluster/files/clusterFiles.ts';
import { nodePaths } from '../../../../cluster/files/nodeFiles.ts';
import { openStore } from '../../../../storage/sqlite/store.ts';
import { createCli } from '../../../support/cli.ts';
import { writeCluster } from '../../../support/cluster/clusterFiles.ts';

/** Returns a port of this test that drops every connection. */
const deadPort = async (): Promise<number> => {
  const server = createServer((socket) => socket.destroy()).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  return (server.address() as AddressInfo).port;
};

test.each([
  { words: ['down', '--timeout', '1ms'], stoppedCode: 0 },
  { words: ['status'], stoppedCode: 3 },
])('$words.0 reports a stop only if no node holds its store', async ({ stoppedCode, words }) => {
  const cli = createCli();
  const dir = join(cli.root, 'lab');
  await writeCluster(dir, { nats: { url: `nats://127.0.0.1:${await deadPort()}`, websocketPort: await deadPort() } });
  const store = openStore(nodePaths(clusterPaths(dir).node('validator-1')).store);
  onTestFinished(() => store.close());
  const { code, stderr, stdout } = await cli.call(...words, '--dir', dir, '--json');
  expect([code, stdout + stderr]).toEqual([1, expect.stringContaining('PROCESS_NOT_VISIBLE')]);
  store.close();
  expect(await cli.call(...words, '--dir', dir)).toMatchObject({ code: stoppedCode });
});

test('down does not choose between clusters that are still starting', async () => {
  const cli = createCli();
  const records = new ClusterRecords({ XDG_STATE_HOME: join(cli.root, 'state') });
  for (const name of ['a', 'b']) {
    const child = spawn(process.execPath, ['-e', 'process.stdin.resume()']);
    onTestFinished(() => void child.kill());
    await once(child, 'spawn');
    const record = { dir: join(cli.root, name), nats: null, console: null, health: null, pid: Number(child.pid) };
    records.claim({ ...record, temporary: false });
    onTestFinished(() => records.release(record.dir, record.pid));
  }
  expect(await cli.call('down')).toMatchObject({ code: 2, stderr: expect.stringContaining('2 clusters are running') });
});
