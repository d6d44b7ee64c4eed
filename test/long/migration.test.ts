/** Opens and migrates namespaces that versions 0.3 to 0.5 have written. They are built from this repository's history. */
import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { jetstreamManager } from '@nats-io/jetstream';
import { expect, onTestFinished, test } from 'vitest';
import { connectJetStream } from '../../storage/jetstream/connection.ts';
import { createCli, mainFile } from '../support/cli.ts';
import { buildRelease } from '../support/release.ts';
import { startJetStream } from '../support/servers/jetStreamServer.ts';

const program = fileURLToPath(new URL('../support/durable/releasedProgram.mjs', import.meta.url));
const counters = 600;

const setUp = async () => {
  const cli = createCli();
  const server = await startJetStream(join(cli.root, 'server'));
  const connection = await connectJetStream({ servers: server.url, node: 'test' });
  onTestFinished(() => connection.close().then(() => server.down()));
  const { streams } = await jetstreamManager(connection);
  const run = (main: string): Promise<string> =>
    new Promise((resolve) => {
      const args = [program, join(main, '../../..'), server.url, String(counters)];
      execFile(process.execPath, args, (_error, stdout, stderr) => resolve(stdout + stderr));
    });
  const backup = async (): Promise<readonly string[]> => {
    const file = join(cli.root, 'actors.backup');
    expect(await cli.run('backup', file, '--from', server.url)).toMatchObject({ code: 0 });
    // A migration changes the shard count, and with it the trailer that counts the items.
    const isActorData = (line: string): boolean => line.startsWith('{"kind":') && !line.startsWith('{"kind":"shards"');
    return readFileSync(file, 'utf8').split('\n').slice(1).filter(isActorData).sort();
  };
  return { cli, server, connection, streams, run, backup };
};

test('a namespace of 0.5 works in both versions, until a killed change of its shard count', async () => {
  const { cli, server, connection, run, backup } = await setUp();
  const old = buildRelease('8415c66b');
  expect(await run(old)).toContain('sums 1\n');
  expect(await run(mainFile)).toContain('sums 2\n');
  expect(await run(old)).toContain('sums 3\n');
  const before = await backup();

  const registrations = connection.subscribe('$KV.isochron-local-actors.layout.=', { max: 1 });
  const migration = cli.start(['migrate', server.url, '--shards', '4']);
  for await (const _ of registrations);
  migration.signal('SIGKILL');
  await migration.ended;
  expect(await run(mainFile)).toContain('Run `isochron migrate` again');

  const { stdout } = await cli.run('migrate', server.url, '--json');
  expect(JSON.parse(stdout)).toEqual({ migrated: [], resharded: [{ actor: 'counter', shards: 4 }] });
  expect(await backup()).toEqual(before);
  expect(await run(old)).toContain('a later version');
  expect(await run(mainFile)).toContain('sums 4\n');
});

test.each(['9d92149d', 'd92f3cd'])('a namespace of %s survives a killed migration', async (commit) => {
  const { cli, server, connection, streams, run, backup } = await setUp();
  const old = buildRelease(commit);
  expect(await run(old)).toContain('sums 1\n');
  expect(await run(mainFile)).toContain('sums 2\n');
  expect(await run(old)).toContain('sums 3\n');
  const before = await backup();
  for (const kind of ['record', 'past', 'letter']) expect(before.join()).toContain(`"kind":"${kind}"`);

  const copies = connection.subscribe('iso.v1.local.store.*.counter.*.of.*', { max: counters / 2 });
  const migration = cli.start(['migrate', server.url]);
  for await (const _ of copies);
  migration.signal('SIGKILL');
  await migration.ended;
  // The old streams still exist, but they accept no claim, so no shard has an owner.
  expect(await run(old)).toContain('no responders');
  expect(await run(mainFile)).toContain('Run `isochron migrate` again');
  expect(await backup()).toEqual(before);

  const { stdout } = await cli.run('migrate', server.url, '--json');
  expect(JSON.parse(stdout)).toMatchObject({ migrated: [{ actor: 'counter', records: counters + 2 }] });
  expect(await backup()).toEqual(before);
  expect(await run(old)).toContain('subjects overlap');
  expect(await streams.names().next()).toHaveLength(7);
  expect(await run(mainFile)).toContain('sums 4\n');
  expect((await cli.run('migrate', server.url)).stdout).toBe('There is nothing to migrate.\n');
});
