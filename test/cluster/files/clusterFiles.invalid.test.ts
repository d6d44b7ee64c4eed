/**
 * Tests that each invalid cluster file is rejected in one line that names the file, the field and what was expected.
 */
import { copyFileSync, cpSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, describe, expect, it } from 'vitest';
import { run as config } from '../../../cli/commands/cluster/config.ts';
import { run as node } from '../../../cli/commands/cluster/node.ts';
import { replaceNode } from '../../../cli/commands/membership/replace.ts';
import { directoryChecks } from '../../../cli/doctor/directory.ts';
import { FileError } from '../../../cluster/errors.ts';
import { clusterPaths, readMembership } from '../../../cluster/files/clusterFiles.ts';
import { nodePaths, readNodeFiles } from '../../../cluster/files/nodeFiles.ts';
import { loadCluster } from '../../../cluster/files/readCluster.ts';
import { openMembership } from '../../../cluster/membership/members.ts';
import { createClock } from '../../../index.ts';
import { sharedCluster, writeCluster } from '../../support/cluster/clusterFiles.ts';
import { argumentsOf, commandContext } from '../../support/commandContext.ts';
import { reservePort } from '../../support/servers/ports.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

/** Returns the message of the FileError that `work` throws. By default, `work` reads the whole cluster. */
const fileErrorOf = async (work: () => unknown = () => loadCluster(dir)): Promise<string> => {
  try {
    await work();
  } catch (error) {
    if (error instanceof FileError) return error.message;
    throw error;
  }
  throw new Error('not refused');
};

const made = sharedCluster();
/** A different cluster with the same name. */
const other = sharedCluster({ seed: 8 });
const madeField = sharedCluster({ preset: 'field' });

let root: string;
let dir: string;
const nodeErrorOf = (node: string): Promise<string> => fileErrorOf(() => readNodeFiles(join(dir, 'nodes', node)));
beforeEach(() => {
  root = temporaryDirectory();
  dir = join(root, 'lab');
  cpSync(made, dir, { recursive: true });
});

describe('an invalid file', () => {
  const jsonOf = (file: string) => JSON.parse(readFileSync(file, 'utf8')) as Record<string, unknown>;
  const editJson = (file: string, changes: Record<string, unknown>): void =>
    writeFileSync(file, JSON.stringify({ ...jsonOf(file), ...changes }));

  const url =
    /isochron\.json: nats\.url: expected nats:\/\/host:port or tls:\/\/host:port, with a port from 1 to 65535$/;

  it.each<[string, Record<string, unknown>, RegExp]>([
    ['an unknown field', { colour: 'red' }, /isochron\.json: colour: unknown field$/],
    ['a missing field', { cluster: undefined }, /isochron\.json: cluster: expected \[a-z0-9-\]\{1,32\}$/],
    ['a bad name', { cluster: 'Lab 1' }, /isochron\.json: cluster: expected \[a-z0-9-\]\{1,32\}$/],
    ['an unknown preset', { preset: 'moon' }, /isochron\.json: preset: expected "lab" or "field"$/],
    ['a bad key', { systemKey: 'SU1' }, /isochron\.json: systemKey: expected a public user nkey/],
    ['an HTTP URL', { nats: { url: 'http://x' } }, url],
    ['a port out of range', { nats: { url: 'nats://127.0.0.1:99999' } }, url],
    ['a URL with two colons', { nats: { url: 'nats://a:b:c' } }, url],
    ['the port 0', { nats: { url: 'nats://a:0' } }, url],
    ['a URL without a host', { nats: { url: 'nats://:4222' } }, url],
    ['an invalid host', { nats: { url: 'nats://[x]:1' } }, url],
    ['a URL with a space', { nats: { url: 'nats://a b' } }, url],
    [
      'a bad port',
      { nats: { url: 'nats://127.0.0.1:4222', websocketPort: 70_000 } },
      /isochron\.json: nats\.websocketPort: expected a port/,
    ],
    ['a health port out of range', { health: { port: 65_536 } }, /json: health\.port: expected a port, 0 to 65535$/],
    ['an unknown parameter', { parameters: { speed: 1 } }, /isochron\.json: speed: unknown parameter$/],
    [
      'a parameter of another type',
      { parameters: { gossipFanout: 'x' } },
      /isochron\.json: gossipFanout: expected 1 to 32, got "x"$/,
    ],
    [
      'contradictory parameters',
      { parameters: { beaconIntervalMs: 4_000 } },
      /isochron\.json: beaconIntervalMs: must be below/,
    ],
  ])('is reported with the offending field: %s', async (_, changes, line) => {
    editJson(clusterPaths(dir).config, changes);
    expect(await fileErrorOf()).toMatch(line);
  });

  it.each<[string, string, RegExp]>([
    ['no JSON', '{"cluster":', /isochron\.json: expected JSON \(/],
    ['an empty file', '', /isochron\.json: expected JSON \(/],
    ['an array', '[]', /isochron\.json: expected object, got array$/],
    ['no text', '\u00ff\ufffe', /isochron\.json: expected JSON/],
  ])('is reported whatever it contains: %s', async (_, content, line) => {
    writeFileSync(clusterPaths(dir).config, content);
    expect(await fileErrorOf()).toMatch(line);
  });

  it('is reported when it is missing or is a directory', async () => {
    const { config } = clusterPaths(dir);
    rmSync(config);
    expect(await fileErrorOf()).toMatch(/found no isochron.json; create one with/);
    mkdirSync(config);
    expect(await fileErrorOf()).toBe(`${config}: expected a file, found a directory`);
    expect(await fileErrorOf(() => loadCluster(join(root, 'nowhere')))).toMatch(
      /nowhere: expected a directory, found none/,
    );
  });

  it('is explained when node and cluster directories are confused', async () => {
    expect(await fileErrorOf(() => node(commandContext().context, argumentsOf('node', { dir })))).toMatch(
      /choose one in .*\/nodes\//,
    );
    expect(await fileErrorOf(() => loadCluster(clusterPaths(dir).node('validator-1')))).toMatch(
      /found a single node directory; .* admin workstation$/,
    );
  });

  it('is rejected when it exceeds the size limit', async () => {
    const { config } = clusterPaths(dir);
    writeFileSync(config, ' '.repeat(5 * 1_048_576));
    expect(await fileErrorOf()).toMatch(/expected at most \d+ bytes/);
  });

  it.each(['nats.nk', 'member.nk', 'kex.key', 'mat.share'])(
    'is rejected without quoting its content when %s is damaged',
    async (name) => {
      const file = join(dir, 'nodes', 'validator-1', name);
      const content = readFileSync(file);
      content[content.length >> 1] = (content[content.length >> 1] ?? 0) ^ 1;
      writeFileSync(file, content);
      const line = await fileErrorOf();
      expect(line).toContain(file);
      expect(line).not.toContain(content.toString('latin1').trim().slice(0, 20));
    },
  );

  it.each(['nats.nk', 'member.nk', 'kex.key'])('is rejected when %s belongs to another node', async (name) => {
    const file = join(dir, 'nodes', 'validator-1', name);
    copyFileSync(join(dir, 'nodes', 'validator-2', name), file);
    expect(await nodeErrorOf('validator-1')).toMatch(/expected the key of this node/);
  });

  it.each(['member.nk', 'nats.nk', 'kex.key'])(
    'is rejected with a command that repairs it when %s is missing',
    { tags: ['slow'] },
    async (name) => {
      // `replace` looks for running nodes, so the cluster needs a port on which nothing listens.
      dir = join(root, 'site');
      const nats = { url: `nats://127.0.0.1:${await reservePort()}`, websocketPort: await reservePort() };
      await writeCluster(dir, { nats });
      const nodeDir = join(dir, 'nodes', 'device-1');
      rmSync(join(nodeDir, name));
      expect(await nodeErrorOf('device-1')).toContain(`replace device-1 --dir ${dir}`);
      const { context, release } = commandContext({ globals: { dir, yes: true } });
      await replaceNode(context, argumentsOf('replace', { node: 'device-1' })).finally(release);
      expect((await readNodeFiles(nodeDir)).member.name).toBe('device-1');
    },
  );

  it('is rejected when the key share belongs to another cluster', async () => {
    copyFileSync(join(other, 'nodes', 'validator-1', 'mat.share'), join(dir, 'nodes', 'validator-1', 'mat.share'));
    expect(await nodeErrorOf('validator-1')).toMatch(/mat\.share: group key: expected the key in the membership/);
  });

  it('is rejected when the membership was modified or belongs to another cluster', async () => {
    const { membership } = clusterPaths(dir);
    const payload = Buffer.from(String(jsonOf(membership).payload), 'base64').toString();
    editJson(membership, { payload: Buffer.from(payload.replace('device-1', 'device-7')).toString('base64') });
    expect(await fileErrorOf()).toMatch(/membership\.json: signatures: no signature is valid/);
    copyFileSync(clusterPaths(other).membership, membership);
    expect(await fileErrorOf()).toMatch(/membership\.json: admin_proof: not signed by the system key/);
  });

  it('is rejected when it contradicts the signed membership', async () => {
    const { config } = nodePaths(join(dir, 'nodes', 'device-1'));
    editJson(config, { role: 'validator' });
    expect(await nodeErrorOf('device-1')).toMatch(/device-1\.role: expected validator/);
    editJson(clusterPaths(dir).config, { parameters: { epochDurationMs: 6_000 } });
    editJson(config, { role: 'device' });
    expect(await fileErrorOf()).toMatch(/epochDurationMs: expected 5000, as set in the membership/);
  });

  it('with a changed epoch duration gets the same error from up, doctor, config and membership changes', async () => {
    editJson(clusterPaths(dir).config, { parameters: { epochDurationMs: 6_000 } });
    const line = `${clusterPaths(dir).config}: epochDurationMs: expected 5000, as set in the membership (delta_t_ms), got 6000`;
    expect(await fileErrorOf()).toBe(line);
    expect(await fileErrorOf(() => openMembership(commandContext({ globals: { dir } }).context))).toBe(line);
    expect(
      await fileErrorOf(() => config(commandContext({ globals: { dir } }).context, argumentsOf('config', {}))),
    ).toBe(line);
    const checks = await directoryChecks(dir, undefined, createClock());
    expect(checks.find(({ status }) => status === 'fail')?.detail).toBe(line);
  });

  it('is checked for expiry only when a time is given', () => {
    const config = { cluster: 'lab', systemKey: String(jsonOf(clusterPaths(dir).config).systemKey) };
    const { membership } = clusterPaths(dir);
    const tenYearsMs = 10 * 365 * 24 * 3_600_000;
    expect(readMembership(membership, config).snapshot.seq).toBe(1);
    expect(() => readMembership(membership, config, createClock().now() + tenYearsMs)).toThrow(
      /admin_proof\.valid_to: has passed/,
    );
  });
});

describe('a node with the field preset', () => {
  let field: string;
  beforeEach(() => {
    field = join(root, 'field');
    cpSync(madeField, field, { recursive: true });
  });

  it.each(['system.nk', 'admin.nk', 'keys/system.nk'])('rejects a directory that contains %s', async (name) => {
    const node = join(field, 'nodes', 'validator-1');
    mkdirSync(join(node, 'keys'), { recursive: true });
    copyFileSync(join(field, 'keys', name.includes('admin') ? 'admin.nk' : 'system.nk'), join(node, name));
    expect(await fileErrorOf(() => readNodeFiles(node))).toMatch(/must not contain a system or admin key/);
  });

  it('accepts the directory that init created', async () => {
    expect((await readNodeFiles(join(field, 'nodes', 'validator-1'))).parameters.epochDurationMs).toBe(30_000);
  });

  it('differs from a lab node, which may be stored next to the system key', async () => {
    const node = join(dir, 'nodes', 'validator-1');
    copyFileSync(join(dir, 'keys', 'system.nk'), join(node, 'system.nk'));
    await expect(readNodeFiles(node)).resolves.toBeDefined();
  });
});
