/** Opens and migrates namespaces that versions 0.3 to 0.5 have written. They are built from this repository's history. */
import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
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
  /** @param main the CLI that reads the data. This version refuses the layout with one stream per shard. */
  const backup = async (main = mainFile): Promise<readonly string[]> => {
    const file = join(cli.root, 'actors.backup');
    await promisify(execFile)(process.execPath, [main, 'backup', file, '--from', server.url]);
    // A migration changes the shard count, and with it the trailer that counts the items.
    const isActorData = (line: string): boolean => line.startsWith('{"kind":') && !line.startsWith('{"kind":"shards"');
    return readFileSync(file, 'utf8').split('\n').slice(1).filter(isActorData).sort();
  };
  return { cli, server, connection, streams, run, backup };
};

test('a namespace of 0.5 works, and survives a killed change of its shard count', async () => {
  const { cli, server, connection, run, backup } = await setUp();
  const old = buildRelease('8415c66b');
  expect(await run(old)).toContain('sums 1\n');
  expect(await run(mainFile)).toContain('sums 2\n');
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
  expect(await run(mainFile)).toContain('sums 3\n');
});

// Version 0.3 has neither histories nor stored dead letters.
test.each([
  { commit: '9d92149d', kinds: ['record', 'past', 'letter'], records: counters + 2 },
  { commit: 'd92f3cd', kinds: ['record'], records: counters },
])('a namespace of $commit survives a killed migration', async ({ commit, kinds, records }) => {
  const { cli, server, connection, streams, run, backup } = await setUp();
  const old = buildRelease(commit);
  expect(await run(old)).toContain('sums 1\n');
  expect(await run(mainFile)).toContain('run: isochron migrate <server>\n');
  const before = await backup(buildRelease('8c5221d4d'));
  for (const kind of kinds) expect(before.join()).toContain(`"kind":"${kind}"`);

  const copies = connection.subscribe('iso.v1.local.store.*.counter.*.of.*', { max: counters / 2 });
  const migration = cli.start(['migrate', server.url]);
  for await (const _ of copies);
  migration.signal('SIGKILL');
  await migration.ended;
  expect(await run(mainFile)).toContain('Run `isochron migrate` again');

  const { stdout } = await cli.run('migrate', server.url, '--json');
  expect(JSON.parse(stdout)).toMatchObject({ migrated: [{ actor: 'counter', records }] });
  expect(await backup()).toEqual(before);
  expect(await streams.names().next()).not.toContainEqual(expect.stringMatching(/-(keyed|past)-/));
  expect(await run(mainFile)).toContain('sums 2\n');
  expect((await cli.run('migrate', server.url)).stdout).toBe('There is nothing to migrate.\n');
});
