/** Tests the control API with a running and a stopped replica. */
import { mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { request } from 'node:http';
import { connect } from 'node:net';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { createProgramHub } from '../../../cluster/webUi/programs.ts';
import { serveWebUi } from '../../../cluster/webUi/server.ts';
import { createClock } from '../../../index.ts';
import { callReplica, serveControlApi } from '../../../replication/process/controlApi.ts';
import { databasePathIn, ensureReplicaConfig } from '../../../replication/process/regionFile.ts';
import { createFolderApiBackend } from '../../../replication/process/webBackend.ts';
import { openReplica } from '../../../replication/replica/replica.ts';
import { createSeededRandom } from '../../../runtime/world/random.ts';
import { NodeTables } from '../../../storage/sqlite/tables.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const clock = createClock();

/** Opens a replica's database and serves the control API, as a running process does. */
const startControlApi = (folder: string) => {
  ensureReplicaConfig(folder, { region: 'eu', share: 'files' }, createSeededRandom(1));
  const tables = new NodeTables(databasePathIn(folder), clock);
  const replica = openReplica('eu', tables.open, clock);
  const ended = new AbortController();
  const stop = (): void => {
    ended.abort();
    tables.close();
  };
  onTestFinished(stop);
  const site = { replica, share: 'files', peers: new Map(), failures: new Map() };
  const answering = serveControlApi(folder, site, { clock, onChanged: () => undefined, signal: ended.signal });
  return { answering, stop };
};

const stateIn = (folder: string) =>
  callReplica(folder, { ask: 'status' }, { clock }).then(({ isRunning }) => isRunning);
const longName = 'a'.repeat(150);

it.each(['short', longName])(
  'requests are served by the running replica, or from its database when it is stopped: folder %s',
  async (name) => {
    const folder = join(temporaryDirectory(), name);
    mkdirSync(folder);
    // A stale socket, as a killed process leaves it.
    mkdirSync(join(folder, '.isochron'));
    writeFileSync(join(folder, '.isochron', 'socket'), '');
    const { answering, stop } = startControlApi(folder);
    await answering;
    expect(await Promise.all(Array.from({ length: 20 }, () => stateIn(folder)))).not.toContain(false);
    if (name !== longName) expect(statSync(join(folder, '.isochron', 'socket')).mode & 0o777).toBe(0o600);
    stop();
    expect(await stateIn(folder)).toBe(false);
  },
);

it('an offline read request does not modify the folder or need its lock', async () => {
  const folder = temporaryDirectory();
  ensureReplicaConfig(folder, { region: 'eu', share: 'files' }, createSeededRandom(1));
  // Another process holds the database but is not listening yet. The files are as after a kill.
  const tables = new NodeTables(databasePathIn(folder), clock);
  onTestFinished(() => tables.close());
  await openReplica('eu', tables.open, clock).requeueOwnVersions();
  const own = join(folder, '.isochron');
  const seen = () => readdirSync(own).map((name) => [name, readFileSync(join(own, name), 'hex')]);
  const before = seen();
  expect(before.flat()).toContain('replication.sqlite-wal');
  expect(await stateIn(folder)).toBe(false);
  expect(seen()).toEqual(before);
});

it('an invalid request gets an error, and the next request still works', async () => {
  const folder = temporaryDirectory();
  await startControlApi(folder).answering;
  const socket = connect(join(folder, '.isochron', 'socket'));
  socket.write('{"ask": "everything"}\n');
  let reply = '';
  for await (const part of socket.setEncoding('utf8')) reply += part;
  expect(JSON.parse(reply)).toMatchObject({ error: { message: expect.stringContaining('ask') } });
  expect(await stateIn(folder)).toBe(true);
});

it.each(['viewer', 'operator'] as const)(
  'the web backend requires the token, and only operators can make changes: %s',
  async (role) => {
    const folder = temporaryDirectory();
    await startControlApi(folder).answering;
    const folders = createFolderApiBackend({ folders: [folder], role, clock });
    const about = { clock, cluster: undefined, programs: createProgramHub({ clock }), folders, port: 0 };
    const { close, url } = await serveWebUi(about);
    onTestFinished(close);
    const statusOf = (
      question: object,
      headers: Readonly<Record<string, string>> = {},
      at = 0,
      base = url,
    ): Promise<number> =>
      new Promise((done, fail) => {
        const asked = request(`${base}/folders`, { method: 'POST', headers }, (response) => {
          response.resume();
          done(response.statusCode ?? 0);
        });
        asked.on('error', fail).end(JSON.stringify({ folder: at, question }));
      });
    expect(await statusOf({ ask: 'status' })).toBe(200);
    expect(await statusOf({ ask: 'resolve', path: 'a' })).toBe(role === 'operator' ? 404 : 403);
    for (const ask of ['restore', 'preview'])
      expect(await statusOf({ ask, path: 'a', atMs: 1, to: temporaryDirectory() })).toBe(403);
    const { origin } = new URL(url);
    for (const base of [origin, `${origin}/${'0'.repeat(32)}`])
      expect(await statusOf({ ask: 'status' }, {}, 0, base)).toBe(403);
    expect(await statusOf({ ask: 'status' }, { host: 'proxy.example', origin: 'https://proxy.example' })).toBe(200);
    expect(await statusOf({ ask: 'status' }, {}, 1)).toBe(404);
    expect(await statusOf({ ask: 'everything' })).toBe(400);
  },
);
