/** End-to-end tests of `isochron replicate serve`. */
// @module-tag slow
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { jetstreamManager } from '@nats-io/jetstream';
import { headers, type NatsConnection } from 'nats';
import { expect, onTestFinished, test } from 'vitest';
import { createClock } from '../../../index.ts';
import { FolderHost } from '../../../replication/host/folderHost.ts';
import { createHostDirectory, readHostFile } from '../../../replication/host/hostFile.ts';
import { callReplica } from '../../../replication/process/controlApi.ts';
import { createJetStreamAccess, createShareCoordinator } from '../../../replication/process/credentials.ts';
import { readReplicaConfig } from '../../../replication/process/regionFile.ts';
import { createRandom } from '../../../runtime/world/random.ts';
import { createSharedCli, linesOf, type RunningCommand } from '../../support/cli.ts';
import { forMs } from '../../support/faults/lift.ts';
import { relayTo } from '../../support/faults/relay.ts';
import { reportFreeBlocks } from '../../support/replication/freeSpace.ts';
import { reservePort } from '../../support/servers/ports.ts';
import { treeOf } from '../../support/trees.ts';
import { until } from '../../support/until.ts';

const cli = createSharedCli();
const pathOf = (name: string): string => join(cli.root, name);

const serve = async (
  name: string,
  ...options: readonly string[]
): Promise<{ server: RunningCommand; line: string }> => {
  // A new server would choose one of the default ports, which other test files probe at the same time.
  createHostDirectory(pathOf(name), { port: await reservePort() }, createRandom());
  const args = ['replicate', 'serve', pathOf(name), '--address', '127.0.0.1', '--json', ...options];
  const server = cli.start(args);
  return { server, line: String((await server.line('line')).line) };
};
const joinAs = (name: string, line: string): RunningCommand =>
  cli.start(['replicate', 'join', pathOf(name), '--region', name, line]);
const arrives = (...path: readonly string[]): Promise<string> =>
  until(path.join('/'), () =>
    existsSync(pathOf(join(...path))) ? readFileSync(pathOf(join(...path)), 'utf8') : undefined,
  );

/** Opens a raw NATS connection with a folder's credentials. */
const rawConnectionOf = async (folder: string): Promise<NatsConnection> => {
  const globals = { dir: undefined, nats: undefined, yes: false };
  const connection = await createJetStreamAccess(
    { cwd: '/', env: {}, globals },
    readReplicaConfig(pathOf(folder)),
  ).open();
  onTestFinished(() => connection.close());
  return connection;
};

test('several folders join with one invitation, a reader cannot write, and a removed member receives nothing more', async () => {
  const first = await serve('server', '--share', 'work', '--encrypt');
  joinAs('anna', first.line);
  const ben = joinAs('ben', first.line);
  await until('anna', () => existsSync(pathOf('anna')) || undefined);
  writeFileSync(pathOf('anna/letter'), 'hello');
  expect(await arrives('ben', 'letter')).toBe('hello');

  const [invitation] = linesOf(await cli.call('replicate', 'invite', pathOf('anna'), '--read-only', '--json'));
  joinAs('rita', String(invitation?.line));
  expect(await arrives('rita', 'letter')).toBe('hello');
  writeFileSync(pathOf('rita/letter'), 'not hers');

  // Clients reconnect to the restarted server on the same port.
  first.server.signal('SIGTERM');
  await first.server.ended;
  cli.start(['replicate', 'serve', pathOf('server'), '--share', 'work']);
  writeFileSync(pathOf('ben/report'), 'written meanwhile');
  expect(await arrives('anna', 'report')).toBe('written meanwhile');

  const [removed] = linesOf(
    await cli.call('replicate', 'remove', pathOf('anna'), '--region', 'ben', '--yes', '--json'),
  );
  expect(removed).toMatchObject({ region: 'ben', ended: ['login', 'key'] });
  writeFileSync(pathOf('ben/late'), '');
  writeFileSync(pathOf('anna/secret'), 'not for ben');
  expect(await arrives('rita', 'secret')).toBe('not for ben');
  expect(treeOf(pathOf('anna'))).toEqual({ letter: 'hello', report: 'written meanwhile', secret: 'not for ben' });
  expect(Object.keys(treeOf(pathOf('ben')))).toEqual(['late', 'letter', 'report']);
  ben.signal('SIGTERM');
  expect((await ben.ended).stderr).toContain('removed');
  // Use the control API, as the web UI does.
  const { people } = await callReplica(pathOf('anna'), { ask: 'people' }, { clock: createClock() });
  expect(people).toMatchObject([
    { region: 'anna', may: 'write', isSelf: true },
    { region: 'rita', may: 'read' },
  ]);

  // A removed member can be invited again.
  const { line } = await callReplica(pathOf('anna'), { ask: 'invite' }, { clock: createClock() });
  const benAgain = cli.start(['replicate', 'join', pathOf('ben'), line]);
  expect(await arrives('ben', 'secret')).toBe('not for ben');
  expect(await arrives('anna', 'late')).toBe('');

  const [rotation] = linesOf(await cli.call('replicate', 'rotate-key', pathOf('anna'), '--json'));
  expect(rotation).toEqual({ recipients: expect.arrayContaining(['anna', 'ben', 'rita']), notes: [] });
  writeFileSync(pathOf('anna/rotated'), 'new key');
  for (const name of ['ben', 'rita']) expect(await arrives(name, 'rotated')).toBe('new key');
  benAgain.signal('SIGTERM');
  expect((await benAgain.ended).stderr).not.toMatch(/lost data|may know/);
});

test('a folder does not join if the server passes off an encrypted group as unencrypted', async () => {
  const { server, line } = await serve('downgraded', '--encrypt');
  server.signal('SIGTERM');
  await server.ended;
  const dir = pathOf('downgraded');
  const stored = readHostFile(dir);
  expect(JSON.stringify(stored.shares)).not.toMatch(/shareKey|secret/);
  const file = { ...stored, shares: { files: { ...stored.shares.files!, isEncrypted: false } } };
  const host = await FolderHost.start({
    dir,
    file,
    clock: createClock(),
    addresses: () => [],
    report: () => undefined,
  });
  onTestFinished(() => host.stop());
  expect((await joinAs('wary', line).ended).stderr).toContain('its server supplied no key');
  expect(existsSync(pathOf('wary/.isochron/region.json'))).toBe(false);
});

test('a read-only member cannot modify the server with any NATS client', async () => {
  const { line } = await serve('strict');
  joinAs('owner', line);
  await until('its folder', () => existsSync(pathOf('owner/.isochron')) || undefined);
  writeFileSync(pathOf('owner/file'), 'x'.repeat(9_000));
  const [invitation] = linesOf(
    await until('an invitation', async () => {
      const ended = await cli.call('replicate', 'invite', pathOf('owner'), '--read-only', '--json');
      return ended.code === 0 ? ended : undefined;
    }),
  );
  const reader = joinAs('reader', String(invitation?.line));
  await arrives('reader', 'file');
  reader.signal('SIGTERM');
  await reader.ended;

  const [owner, client] = [await rawConnectionOf('owner'), await rawConnectionOf('reader')];
  const manager = await jetstreamManager(owner);
  const names = ['', 'KV_', 'OBJ_'].map((kind) => `${kind}replication-files`);
  const stored = async () => {
    const infos = await Promise.all(names.map((name) => manager.streams.info(name, { subjects_filter: '>' })));
    // Compare only the subjects, because the owner keeps publishing its state.
    return infos.map(({ state }) => Object.keys(state.subjects ?? {}).sort());
  };
  const before = await stored();
  const refused = async (subject: string, text = ''): Promise<void> => {
    await expect(client.request(subject, text, { timeout: 2_000 }), subject).rejects.toThrow();
  };
  for (const subject of ['replication.files.reader', 'replication.files.owner', '$O.replication-files.C.x'])
    await refused(subject);
  for (const key of ['strategy', 'region.owner', 'state.owner', 'region.reader'])
    await refused(`$KV.replication-files.${key}`);
  for (const name of names)
    for (const verb of ['DELETE', 'PURGE', 'UPDATE', 'MSG.DELETE'])
      await refused(`$JS.API.STREAM.${verb}.${name}`, '{"seq":1}');
  const rollup = headers();
  rollup.set('Nats-Rollup', 'all');
  const answer = await client.request('$KV.replication-files.state.reader', '{}', { headers: rollup, timeout: 2_000 });
  expect(answer.string()).toContain('rollup not permitted');
  // Without separate accounts, nats-server would publish stored data to these reply subjects.
  for (const reply of ['replication.files.owner', '$KV.replication-files.strategy', '$O.replication-files.C.x'])
    client.publish(`$JS.API.DIRECT.GET.${names[1]}`, '{"last_by_subj":"$KV.replication-files.state.reader"}', {
      reply,
    });
  await client.flush();
  const asked = { ask: 'remove', region: 'owner' };
  expect((await client.request('isochron.host', JSON.stringify(asked))).string()).toContain('has read-only access');
  expect(await stored()).toEqual(before);
});

test('a folder can join while the server reloads for another member', async () => {
  const { line } = await serve('crowded');
  const relay = await relayTo(readHostFile(pathOf('crowded')).port);
  onTestFinished(() => relay.close());
  const joinOnce = (name: string, ...more: readonly string[]) =>
    cli.run('replicate', 'join', pathOf(name), '--region', name, '--once', ...more, line);
  const lift = relay.hold();
  const slow = joinOnce('slow', '--nats', `tls://127.0.0.1:${relay.port}`);
  await until('it connects', () => existsSync(pathOf('slow/.isochron')) || undefined);
  const quick = joinOnce('quick');
  const people = (): object => readHostFile(pathOf('crowded')).shares.files?.people ?? {};
  await until('the other one has asked', () => 'quick' in people() || undefined);
  // The server reloads a quarter of a second later.
  await forMs(1_500, lift);
  expect((await slow).stderr).toContain("as replica 'slow' in the sync group 'files'");
  expect((await quick).stderr).toContain("as replica 'quick' in the sync group 'files'");
  expect(people()).toMatchObject({ quick: {}, slow: {} });
});

/** Starts an in-process host that checks its disk ten times a second. */
const hostOf = async (name: string, roomMb: number) => {
  const { server, line } = await serve(name);
  server.signal('SIGTERM');
  await server.ended;
  const reports: string[] = [];
  const dir = pathOf(name);
  const file = { ...readHostFile(dir), roomMb };
  const host = await FolderHost.start({
    dir,
    file,
    clock: createClock(),
    capacityCheckIntervalMs: 100,
    addresses: () => [`127.0.0.1:${file.port}`],
    report: (text) => void reports.push(text),
  });
  onTestFinished(() => host.stop());
  return { host, line, reports };
};

test('every kind of request outlasts a reload of the server', async () => {
  const { host, line } = await hostOf('reloading', 100);
  await cli.call('replicate', 'join', pathOf('patient'), '--region', 'patient', '--once', line);
  const globals = { dir: undefined, nats: undefined, yes: false };
  const caller = { cwd: '/', env: {}, globals, clock: createClock(), random: createRandom() };
  const coordinator = createShareCoordinator(caller, readReplicaConfig(pathOf('patient')));
  onTestFinished(() => coordinator.close());
  await coordinator.open();
  const calls = [
    () => coordinator.open(),
    () => coordinator.state(),
    () => coordinator.publish('patient', 'id', new Uint8Array(1)),
    () => coordinator.storeBlob('ab'.repeat(32), new Uint8Array(10)),
    () => coordinator.setEntry('note', 'text'),
  ];
  // JetStream pauses for only a moment, so each call is repeated throughout several reloads.
  let isReloading = true;
  const failures: string[] = [];
  const repeat = async (call: () => Promise<unknown>): Promise<void> => {
    while (isReloading) await call().catch((error: Error) => failures.push(`${error.message}: ${error.cause}`));
  };
  const repeating = Promise.all(calls.map(repeat));
  for (let count = 0; count < 6; count++) {
    const name = `other-${count}`;
    host.reconfigure({ ...host.file, shares: { ...host.file.shares, [name]: { people: {}, invitations: [] } } });
    await until('the reload', () => readFileSync(join(host.dir, 'nats.conf'), 'utf8').includes(name) || undefined);
  }
  isReloading = false;
  await repeating;
  expect([...new Set(failures)]).toEqual([]);
});

const statusOf = (name: string) => callReplica(pathOf(name), { ask: 'status' }, { clock: createClock() });

test('a read-only folder serves a file that the server lacks, to writers and to other readers', async () => {
  const { line } = await hostOf('tiny', 10);
  const author = joinAs('author', line);
  const inviteReader = (): Promise<string> =>
    until('an invitation', async () => {
      const ended = await cli.call('replicate', 'invite', pathOf('author'), '--read-only', '--json');
      return ended.code === 0 ? String(linesOf(ended)[0]?.line) : undefined;
    });
  const keeper = joinAs('keeper', await inviteReader());
  const later = await inviteReader();
  await until(
    'its first round',
    async () =>
      (existsSync(pathOf('keeper/.isochron/socket')) && (await statusOf('keeper')).others.length > 0) || undefined,
  );
  // A change makes the author read the states of the others.
  writeFileSync(pathOf('author/note'), 'note');
  await arrives('keeper', 'note');
  await until('the reader', async () => ((await statusOf('author')).others.length > 0 ? true : undefined));
  writeFileSync(pathOf('author/film'), Buffer.from(createRandom().bytes(18_000_000)).toString('hex'));
  const content = await arrives('keeper', 'film');
  for (const one of [author, keeper]) one.signal('SIGTERM');
  await Promise.all([author.ended, keeper.ended]);

  for (const [name, invitation] of [
    ['viewer', later],
    ['newcomer', line],
  ] as const) {
    const joined = joinAs(name, invitation);
    await until('its folder', () => existsSync(pathOf(`${name}/.isochron/socket`)) || undefined);
    await until('the missing content', async () => ((await statusOf(name)).refused > 0 ? true : undefined));
    const serving = cli.start(['replicate', pathOf('keeper')]);
    expect((await arrives(name, 'film')) === content).toBe(true);
    for (const one of [joined, serving]) one.signal('SIGTERM');
    await Promise.all([joined.ended, serving.ended]);
  }
});

test('replicas report a full server disk and resume when it has space again', async () => {
  const { line, reports } = await hostOf('filled', 100);
  joinAs('sender', line);
  joinAs('recipient', line);
  await until('its folder', () => existsSync(pathOf('sender/.isochron')) || undefined);
  writeFileSync(pathOf('sender/first'), 'first');
  await arrives('recipient', 'first');
  const setFree = reportFreeBlocks();
  // Space runs low first, which lowers the limit of the server, and then runs out.
  setFree(1_000);
  await until('the warning', () => (reports.at(-1)?.includes('can store only') ? true : undefined));
  setFree(0);
  await until('the cause at the server', () => (reports.at(-1)?.includes('is full') ? true : undefined));
  writeFileSync(pathOf('sender/photo'), 'x'.repeat(3_000_000));
  await until('the cause in the folder', async () =>
    (await statusOf('sender')).failures.join().includes("the server's disk is full") ? true : undefined,
  );
  setFree(undefined);
  expect(await arrives('recipient', 'photo')).toHaveLength(3_000_000);
  expect(reports.at(-1)).toContain('the server has free space again');
});

test('a server at its storage limit reports it, and resumes when the limit is raised', async () => {
  const { host, line, reports } = await hostOf('small', 4);
  const [from, to] = [joinAs('from', line), joinAs('to', line)];
  let stderrText = '';
  from.child.stderr?.on('data', (text) => {
    stderrText += String(text);
  });
  await until('both', () => (existsSync(pathOf('from')) && existsSync(pathOf('to'))) || undefined);
  for (let i = 0; i < 3; i++) writeFileSync(pathOf(`from/${i}`), createRandom().bytes(2_000_000));
  await until('the message', () => (stderrText.includes('isochron replicate serve --room') ? true : undefined));
  await until('the same at the server', () =>
    reports.at(-1)?.includes('free some space on the disk') ? true : undefined,
  );
  host.reconfigure({ ...host.file, roomMb: 100 });
  await until('all files', () => (Object.keys(treeOf(pathOf('to'))).length === 3 ? true : undefined));
  await until('good news', () => (reports.at(-1)?.includes('the server has free space again') ? true : undefined));
  to.signal('SIGTERM');
  rmSync(pathOf('to/.isochron'), { recursive: true, force: true });
});

test('a service prints no invitation, and leaves the one from its installation valid', async () => {
  const { server, line } = await serve('service');
  server.signal('SIGTERM');
  await server.ended;
  const service = cli.start(['replicate', 'serve', pathOf('service')], { ISOCHRON_SERVICE: '1' });
  let log = '';
  service.child.stderr?.on('data', (text) => {
    log += text;
  });
  await until('the service to start', () => log.includes('replicate invite') || undefined);
  expect((await cli.call('replicate', 'join', pathOf('invited'), line, '--once')).code).toBe(0);
  service.signal('SIGTERM');
  const { stdout, stderr } = await service.ended;
  expect(stdout + stderr).not.toMatch(/isochron\d/);
});

test('a join with a used invitation leaves no directory behind', async () => {
  const { line } = await serve('single-use');
  await cli.call('replicate', 'join', pathOf('inviter'), '--region', 'inviter', line, '--once');
  const [invitation] = linesOf(await cli.call('replicate', 'invite', pathOf('inviter'), '--json'));
  const joinOnce = (name: string) =>
    cli.run('replicate', 'join', pathOf(name), '--region', name, String(invitation?.line), '--once');
  const guest = await joinOnce('guest');
  expect(guest.code, guest.stderr).toBe(0);
  expect((await joinOnce('latecomer')).code).not.toBe(0);
  expect(existsSync(pathOf('latecomer'))).toBe(false);
});
