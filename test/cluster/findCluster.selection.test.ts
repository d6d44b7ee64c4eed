/** Tests how a command finds its cluster. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { userInfo } from 'node:os';
import { basename, join } from 'node:path';
import { beforeEach, describe, expect, it } from 'vitest';
import { type ClusterRecord, ClusterRecords, stateDirectory } from '../../cluster/clusterRecords.ts';
import { ClusterUnavailableError, FileError, UsageError } from '../../cluster/errors.ts';
import { findCluster } from '../../cluster/findCluster.ts';
import { encodeNkeyPublic } from '../../protocol/nkeys.ts';
import { temporaryDirectory } from '../support/temporary.ts';

let root: string;
let env: Record<string, string>;
let records: ClusterRecords;

beforeEach(() => {
  root = temporaryDirectory();
  env = { XDG_STATE_HOME: join(root, 'state') };
  records = new ClusterRecords(env, () => 'found');
});

const recordOf = (dir: string, more: Partial<ClusterRecord> = {}): ClusterRecord => ({
  dir,
  nats: 'nats://127.0.0.1:4222',
  console: null,
  health: null,
  pid: process.pid,
  temporary: false,
  ...more,
});

/** Creates a minimal cluster directory. */
const clusterDir = (name: string, url = 'nats://127.0.0.1:4999', servers?: readonly string[]): string => {
  const dir = join(root, name);
  mkdirSync(join(dir, 'keys'), { recursive: true });
  const systemKey = encodeNkeyPublic(new Uint8Array(32).fill(1));
  const config = { cluster: basename(name), preset: 'lab', systemKey, nats: { url, servers } };
  writeFileSync(join(dir, 'isochron.json'), JSON.stringify(config));
  return dir;
};

/** Calls `findCluster`. No real `up` runs in these tests, so every recorded process counts as running. */
const find = (globals: { dir?: string; nats?: string } = {}, cwd = root, more: Record<string, string> = {}) =>
  findCluster(
    { cwd, env: { ...env, ...more }, globals: { dir: globals.dir, nats: globals.nats, yes: false } },
    records,
  );

describe('the state directory', () => {
  it.each([
    ['XDG_STATE_HOME', { XDG_STATE_HOME: '/state' }, '/state/isochron/clusters'],
    ['the home folder', { HOME: '/people/x' }, '/people/x/.local/state/isochron/clusters'],
    ['the home of the user, when HOME is empty', { HOME: '' }, `${userInfo().homedir}/.local/state/isochron/clusters`],
    [
      'the home folder, when XDG_STATE_HOME is relative',
      { XDG_STATE_HOME: 'here', HOME: '/people/x' },
      '/people/x/.local/state/isochron/clusters',
    ],
  ])('is stored below %s', (_, given, expected) => {
    expect(stateDirectory(given)).toBe(expected);
  });
});

describe('the selected cluster', () => {
  const [ofRecord, ofFile, other] = ['nats://127.0.0.1:4222', 'nats://127.0.0.1:4999', 'nats://10.0.0.1:4222'];
  const local = 'nats://localhost:4222/';

  interface Invocation {
    readonly dir?: string;
    readonly nats?: string;
    /** The working directory. */
    readonly cwd?: string;
    readonly env?: Record<string, string>;
    /** Whether `up` is running the cluster in `a`. The cluster in `b` is never running. */
    readonly isUp?: boolean;
  }
  it.each<[string, Invocation, dir: string, nats: string]>([
    ['the --dir cluster, using the server from its record', { dir: 'a', isUp: true }, 'a', ofRecord],
    ['the --dir cluster, using its configured server when it is not running', { dir: 'a' }, 'a', ofFile],
    ['the --dir cluster, using the --nats server', { dir: 'a', nats: other, isUp: true }, 'a', other],
    ['the --nats cluster, however loopback is spelled', { nats: local, isUp: true }, 'a', local],
    [
      'the cluster that matches one of several --nats URLs',
      { nats: `${other}, ${local}`, isUp: true },
      'a',
      `${other}, ${local}`,
    ],
    ['the cluster that contains the working directory', { cwd: 'a/nodes/validator-1' }, 'a', ofFile],
    ['the only running cluster', { isUp: true }, 'a', ofRecord],
    [
      'taken from the environment rather than the working directory',
      { cwd: 'a', env: { ISOCHRON_DIR: '../b' } },
      'b',
      ofFile,
    ],
    ['taken from --dir rather than the environment', { dir: 'a', env: { ISOCHRON_DIR: 'b' } }, 'a', ofFile],
    ['not affected by an unrelated NATS_URL', { env: { NATS_URL: other }, isUp: true }, 'a', ofRecord],
    [
      'the working directory, using NATS_URL when it is not running',
      { cwd: 'a', env: { NATS_URL: other } },
      'a',
      other,
    ],
  ])('is %s', (_, { cwd = '.', env: more, isUp = false, ...globals }, dir, nats) => {
    const [a] = [clusterDir('a'), clusterDir('b')];
    mkdirSync(join(a, 'nodes', 'validator-1'), { recursive: true });
    if (isUp) records.claim(recordOf(a));
    const found = find(globals, join(root, cwd), more);
    expect([found.dir, found.nats, found.record?.pid]).toEqual([join(root, dir), nats, isUp ? process.pid : undefined]);
  });

  it('is ambiguous when several are running, and the error lists them', () => {
    for (const name of ['a', 'b']) records.claim(recordOf(clusterDir(name)));
    expect(() => find()).toThrow(/2 clusters.*a, .*b/);
  });

  it.each([{ dir: 'lab' }, { nats: ofRecord }])('is ambiguous when several running clusters match %j', (globals) => {
    records.claim(recordOf(clusterDir('unrelated', other), { nats: other }));
    const first = clusterDir('x/lab');
    records.claim(recordOf(first));
    expect(find(globals).dir).toBe(first);
    records.claim(recordOf(clusterDir('y/lab')));
    expect(() => find(globals)).toThrow(/2 clusters.*x\/lab, .*y\/lab$/);
  });

  it('is the running cluster that has the --nats server, even if that is not its first server', () => {
    const dir = clusterDir('a', ofRecord, [ofRecord, other]);
    records.claim(recordOf(dir));
    expect(find({ nats: other })).toMatchObject({ dir, nats: other });
  });

  it('is missing when no cluster is running', () => {
    expect(() => find()).toThrow(ClusterUnavailableError);
  });

  it('is missing when --nats names an unknown server and there are no local keys', () => {
    expect(() => find({ nats: 'nats://127.0.0.1:1' })).toThrow(UsageError);
  });

  it('is missing when the --dir directory does not exist', () => {
    expect(() => find({ dir: 'nowhere' })).toThrow(FileError);
  });
});
