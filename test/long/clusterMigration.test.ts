/** Follows the upgrade of an application that release 0.10 has run on a cluster of nats-server 2.9. */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { jetstreamManager } from '@nats-io/jetstream';
import { expect, onTestFinished, test, vi } from 'vitest';
import { connectJetStream } from '../../storage/jetstream/connection.ts';
import { createCli, mainFile } from '../support/cli.ts';
import { buildRelease } from '../support/release.ts';
import { oldNatsServer } from '../support/runner/prerequisites.ts';
import { startRouted } from '../support/servers/jetStreamServer.ts';

const program = fileURLToPath(new URL('../support/durable/migratedProgram.mjs', import.meta.url));
const programTimeoutMs = 120_000;
const migrateCommand = "isochron migrate <server> --namespace 'bank'";

const expected = {
  sums: [1],
  deleted: null,
  once: 1,
  credits: 1,
  audit: 1,
  steps: 40,
  letters: ['failing fail'],
  finished: 'run by the write mode',
  delayed: 'run by the read mode',
};

test('a store with one stream per shard migrates completely', {
  tags: ['git-history', 'nats-2-9', 'nats-2-10'],
}, async () => {
  const cli = createCli();
  const release = buildRelease('8c5221d4d');
  vi.stubEnv('NATS_SERVER_BIN', oldNatsServer);
  const servers = await startRouted(join(cli.root, 'servers')).finally(() => vi.unstubAllEnvs());
  onTestFinished(async () => void (await Promise.all(servers.map((server) => server.down()))));
  const urls = servers.map(({ url }) => url).join();
  const url = servers[0]?.url ?? '';
  const run = (main: string, mode: 'write' | 'read'): Promise<{ code: unknown; stdout: string; stderr: string }> =>
    new Promise((resolve) => {
      const args = [program, join(main, '../../..'), urls, mode];
      execFile(process.execPath, args, { timeout: programTimeoutMs }, (error, stdout, stderr) =>
        resolve({ code: error ? (error.code ?? error.signal) : 0, stdout, stderr }),
      );
    });
  /** Returns the last sequence number of each stream, once every stream has a leader and current replicas. */
  const readStreams = () =>
    vi.waitFor(
      async () => {
        const connection = await connectJetStream({ servers: urls, node: 'test' });
        try {
          const { streams } = await jetstreamManager(connection);
          const lastSeqs: Record<string, number> = {};
          for await (const name of streams.names()) {
            const { cluster, state } = await streams.info(name);
            expect(cluster).toMatchObject({
              leader: expect.any(String),
              replicas: [{ current: true }, { current: true }],
            });
            lastSeqs[name] = state.last_seq;
          }
          return lastSeqs;
        } finally {
          await connection.close();
        }
      },
      { timeout: programTimeoutMs, interval: 1_000 },
    );
  const expectRefusals = async (): Promise<void> => {
    const before = await readStreams();
    const refusal = { code: expect.toSatisfy(Boolean), stderr: expect.stringContaining(migrateCommand) };
    expect(await run(mainFile, 'read')).toMatchObject(refusal);
    expect(await cli.run('backup', 'actors.backup', '--from', url)).toMatchObject(refusal);
    expect(await readStreams()).toEqual(before);
  };

  await readStreams();
  const written = await run(release, 'write');
  expect(written.code, written.stderr).toBe(0);
  expect(await readStreams()).toHaveProperty(['isochron-local-keyed-bank=account-31']);
  await expectRefusals();
  expect((await cli.run('migrate', url)).stderr).toContain('need nats-server 2.10 or later');

  // Each server restarts with the current binary.
  for (const server of servers) {
    await server.down();
    await server.up();
    await readStreams();
  }
  await expectRefusals();

  const migration = await cli.run('migrate', url, '--namespace', 'bank', '--json');
  expect(migration.code, migration.stderr).toBe(0);
  expect(JSON.parse(migration.stdout).migrated).toMatchObject([
    { actor: 'bank=account', deadLetters: 1 },
    { actor: 'bank=payee', records: 0 },
    { actor: 'bank=report', records: 2 },
  ]);
  expect(Object.keys(await readStreams()).filter((name) => /-(keyed|past)-/.test(name))).toEqual([]);

  // The previous release can still run the result.
  for (const main of [mainFile, release, mainFile]) {
    const { code, stdout, stderr } = await run(main, 'read');
    expect(code, stderr).toBe(0);
    expect(JSON.parse(stdout)).toEqual(expected);
  }
});
