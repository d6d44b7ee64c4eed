/** Tests which files `isochron replace` and `isochron move` change in the directory of a stopped cluster. */
// @module-tag slow

import { X509Certificate } from 'node:crypto';
import { cpSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import fc from 'fast-check';
import { beforeEach, describe, expect, it } from 'vitest';
import { run as init } from '../../../../cli/commands/cluster/init.ts';
import { run as membership } from '../../../../cli/commands/membership/membership.ts';
import { moveServer, replaceNode } from '../../../../cli/commands/membership/replace.ts';
import type { Context } from '../../../../cli/context.ts';
import { clusterPaths } from '../../../../cluster/files/clusterFiles.ts';
import { nodePaths } from '../../../../cluster/files/nodeFiles.ts';
import { loadCluster } from '../../../../cluster/files/readCluster.ts';
import { decodeAdminBundle } from '../../../../protocol/membership/sign.ts';
import { argumentsOf, commandContext } from '../../../support/commandContext.ts';
import { startClosingServer } from '../../../support/servers/closingServer.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';

const hosts = ['v1.example.com', 'v2.example.com', 'v3.example.com'];
let dir: string;

/** Runs a command in that directory and returns its output. */
const run = async <Args>(command: (context: Context, args: Args) => Promise<unknown>, args: Args): Promise<string> => {
  // The command first tries to reach the cluster, and must not look for it at the example addresses.
  const nats = `tls://${await startClosingServer()}`;
  const { context, terminal, release } = commandContext({ globals: { dir, nats, yes: true } });
  await command(context, args);
  await release();
  return terminal.text();
};

beforeEach(async () => {
  dir = join(temporaryDirectory(), 'site');
  const nats = hosts.map((host) => `tls://${host}:4222`).join(',');
  const { context, release } = commandContext({ globals: { nats } });
  await init(context, argumentsOf('init', { dir, validators: 3, websocket: true }));
  await release();
});

const memberOf = async (name: string) => {
  const { snapshot } = await loadCluster(dir);
  const member = snapshot.members.find((one) => one.name === name);
  if (member === undefined) throw new Error(`no member ${name}`);
  return { ...member, revoked: snapshot.revoked ?? [] };
};

const certificateOf = (name: string) =>
  new X509Certificate(readFileSync(nodePaths(clusterPaths(dir).node(name)).tls('certFile')));

it("no command gives a validator another validator's address", async () => {
  const server = 'tls://v2.example.com:4222';
  const addition = { action: 'add', operand: 'validator-4', role: 'validator', server } as const;
  const clash = /validator-2 and validator-\d would have the same address/;
  await expect.soft(run(membership, argumentsOf('membership', addition))).rejects.toThrow(clash);
  await expect.soft(run(replaceNode, argumentsOf('replace', { node: 'validator-1', server }))).rejects.toThrow(clash);
  await expect
    .soft(run(moveServer, argumentsOf('move', { node: 'validator-1', address: server })))
    .rejects.toThrow(clash);
  expect.soft((await loadCluster(dir)).snapshot.seq).toBe(1);
  const { context, release } = commandContext({ globals: { nats: `${server},${server}` } });
  await expect(init(context, argumentsOf('init', { dir: `${dir}-2` })).finally(release)).rejects.toThrow(clash);
});

it("replacing a validator says to wipe the old machine's disk", async () => {
  expect(await run(replaceNode, argumentsOf('replace', { node: 'validator-1' }))).toContain('wipe any disk');
});

describe('move', () => {
  it('removes the old address from all files and issues a certificate for the new one', async () => {
    const printed = await run(moveServer, argumentsOf('move', { node: 'validator-1', address: 'v9.example.com' }));
    expect(printed.replaceAll('\n', ' ')).toMatch(
      /copy server\.json, ca\.pem, cert\.pem and cert\.key from .*restart it there: .*isochron node validator-1/,
    );
    const files = readdirSync(dir, { recursive: true, withFileTypes: true }).filter((one) => one.isFile());
    const old = files.filter(({ name, parentPath }) =>
      // The first server's generated file is rewritten when that server starts.
      name === 'nats.conf' ? false : readFileSync(join(parentPath, name), 'latin1').includes('v1.example.com'),
    );
    expect(old.map(({ name }) => name)).toEqual([]);
    const { adminBundle } = clusterPaths(dir);
    const { bootstrap } = decodeAdminBundle(readFileSync(adminBundle, 'utf8').trim());
    expect(bootstrap.slice(0, 3)).toEqual([
      'tls://v9.example.com:4222',
      'wss://v9.example.com:5222',
      'tls://v2.example.com:4222',
    ]);
    expect(certificateOf('validator-1').checkHost('v9.example.com')).toBe('v9.example.com');
    expect((await memberOf('validator-1')).addresses).toContain('/dns4/v9.example.com/tcp/4222');
  });

  it('signs nothing when it is repeated', async () => {
    const move = () => run(moveServer, argumentsOf('move', { node: 'validator-1', address: 'v9.example.com' }));
    await move();
    expect(await move()).toContain('copy server.json');
    expect((await loadCluster(dir)).snapshot.seq).toBe(2);
  });

  it('explains that a device has no address, and rejects invalid addresses', async () => {
    await expect(run(moveServer, argumentsOf('move', { node: 'device-1', address: 'v9.example.com' }))).rejects.toThrow(
      'has no nats-server',
    );
    await expect(
      run(moveServer, argumentsOf('move', { node: 'validator-1', address: 'nats://v9.example.com:4222' })),
    ).rejects.toThrow('expected');
    await expect(run(moveServer, argumentsOf('move', { node: 'validator-1', address: 'v9 example' }))).rejects.toThrow(
      'expected an address',
    );
  });
});

describe('replace', () => {
  it('keeps the current address, whichever changes a restored directory has missed', { timeout: 120_000 }, async () => {
    const backup = join(temporaryDirectory(), 'backup');
    cpSync(dir, backup, { recursive: true, filter: (path) => !path.endsWith('membership.json') });
    const change = fc.record({
      node: fc.constantFrom('validator-1', 'validator-3'),
      isMove: fc.boolean(),
      revoke: fc.boolean(),
    });
    for (const [index, { node, isMove, revoke }] of fc.sample(change, 6).entries()) {
      const address = `new${index}.example.com`;
      if (isMove) await run(moveServer, argumentsOf('move', { node, address }));
      else await run(replaceNode, argumentsOf('replace', { node, revoke, server: address }));
      cpSync(backup, dir, { recursive: true, filter: (path) => !/\.(nk|key|share|pem)$/.test(path) });
      await run(replaceNode, argumentsOf('replace', { node }));
      expect(certificateOf(node).checkHost(address)).toBe(address);
    }
  });

  it('recreates a lost directory with the same MAC and server, and with new keys that end the old ones', async () => {
    const before = await memberOf('validator-3');
    rmSync(clusterPaths(dir).node('validator-3'), { recursive: true });
    await run(replaceNode, argumentsOf('replace', { node: 'validator-3' }));
    const after = await memberOf('validator-3');
    const revoked = [before.peerId, before.natsKey];
    expect(after).toMatchObject({ mac: before.mac, addresses: before.addresses, revoked, rank: 4 });
    expect(after.peerId).not.toBe(before.peerId);
    expect(certificateOf('validator-3').checkHost('v3.example.com')).toBe('v3.example.com');
  });

  it.each(['validator-2', 'device-1'])(
    'gives %s new keys every time, and revokes the old ones unless told not to',
    async (node) => {
      // The servers' certificates follow the CA in this file, and a replacement always changes one of them.
      const readCa = () => new X509Certificate(readFileSync(clusterPaths(dir).authority)).fingerprint256;
      for (const flags of [{}, { noRevoke: true }, { revoke: true }, { noRevoke: true }, {}]) {
        const [before, ca] = [await memberOf(node), readCa()];
        await run(replaceNode, argumentsOf('replace', { node, ...flags }));
        const after = await memberOf(node);
        for (const key of ['peerId', 'natsKey', 'kexKey'] as const) expect(after[key]).not.toEqual(before[key]);
        expect(after.revoked).toEqual([...before.revoked, ...(flags.noRevoke ? [] : [before.peerId, before.natsKey])]);
        expect(readCa() !== ca).toBe(after.role === 'validator' && !flags.noRevoke);
      }
      const contradiction = argumentsOf('replace', { node, revoke: true, noRevoke: true });
      await expect(run(replaceNode, contradiction)).rejects.toThrow('only one of');
    },
  );

  it('can change the server address at the same time', async () => {
    await run(replaceNode, argumentsOf('replace', { node: 'validator-2', server: 'tls://v8.example.com:4333' }));
    expect((await memberOf('validator-2')).addresses).toContain('/dns4/v8.example.com/tcp/4333');
    expect(readFileSync(clusterPaths(dir).config, 'utf8')).not.toContain('v2.example.com');
  });
});
