/** Tests adding and removing members of a running cluster without restarting the others. */
// @module-tag slow

import { cpSync, existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, expect, test } from 'vitest';
import { askVerb } from '../../../bus/askVerb.ts';
import { checkedSigningTime } from '../../../cli/commands/membership/signing.ts';
import { readAdministrator } from '../../../cluster/files/nextMembership.ts';
import { openMembership, replaceMembership } from '../../../cluster/membership/members.ts';
import { createClock } from '../../../index.ts';
import { type Cli, connectAsOperator, createCli, pidsOf, unitOf } from '../../support/cli.ts';
import { signFields } from '../../support/cluster/signing.ts';
import { commandContext, initCluster } from '../../support/commandContext.ts';
import { wrongClock } from '../../support/faults/clocks.ts';
import { requireNatsServer } from '../../support/servers/natsServer.ts';
import { until } from '../../support/until.ts';

const nodes = ['validator-1', 'validator-2', 'device-1'];

let cli: Cli;
beforeEach(() => {
  requireNatsServer();
  cli = createCli();
});

/** Uses a directory, because a temporary cluster also runs simulated radios and folder sync. */
const startCluster = async (): Promise<{ dir: string; nats: string }> => {
  const dir = join(cli.root, 'lab');
  await initCluster(dir);
  const { nats } = await cli.start(['up', dir, '--json']).line('ready');
  return { dir, nats: String(nats) };
};

/** Returns validator-2's server, because the first server is removed together with validator-1. */
const stayingServer = (dir: string): string =>
  JSON.parse(readFileSync(join(dir, 'isochron.json'), 'utf8')).nats.servers[1];

test('members can be added, joined, removed and revoked while the cluster is running', async () => {
  const { dir, nats } = await startCluster();
  const membership = async (...args: readonly string[]) => {
    const { code, stdout, stderr } = await cli.call('--dir', dir, '--json', '--yes', 'membership', ...args);
    return { code, stderr, result: JSON.parse(stdout || 'null') };
  };
  const operator = await connectAsOperator(dir, stayingServer(dir));
  const healthy = (...names: readonly string[]) =>
    until(`${names} to be healthy`, async () => {
      const asked = names.map((name) => askVerb(operator, name, 'membership.status', {}).catch(() => undefined));
      const all = await Promise.all(asked);
      return all.every((one) => one?.state === 'healthy' && one.online === names.length) || undefined;
    });
  const before = await pidsOf(operator);

  // `host` starts a new node whose directory is in the cluster directory.
  expect((await membership('add', 'device-2', '--role', 'device')).code).toBe(0);
  await healthy(...nodes, 'device-2');

  const { systemKey, cluster } = JSON.parse(readFileSync(join(dir, 'isochron.json'), 'utf8'));
  const joinerDir = join(cli.root, 'elsewhere');
  const options = ['--name', 'device-9', '--system-pubkey', systemKey, '--cluster', cluster, '--nats', nats];
  const joined = await cli.call('join', joinerDir, '--json', ...options);
  const { request } = JSON.parse(joined.stdout);
  const node = cli.start(['node', joinerDir]);
  expect((await membership('add', request)).code).toBe(0);
  await healthy(...nodes, 'device-2', 'device-9');
  expect((await membership('add', request)).stderr).toContain('device-9 is already a member');

  expect((await membership('revoke', 'device-9')).code).toBe(0);
  const gone = 'members: snapshot 4 does not list this node with these keys';
  await until('the reason in its log', () => node.lines().some(({ reason }) => reason === gone) || undefined);
  await until('its end on the bus', () => node.lines().some(({ action }) => action === 'bus_away') || undefined);
  expect((await membership('add', request)).stderr).toContain('was revoked; generate new keys');

  await cli.call('--dir', dir, 'stop', 'device-2', '--yes');
  const isGone = () =>
    askVerb(operator, 'device-2', 'membership.status', {}).then(
      () => undefined,
      () => true,
    );
  await until('the end of device-2', isGone);
  const removed = await cli.call('--dir', dir, '--yes', 'membership', 'remove', 'device-2');
  expect(removed.stdout).toBe('2 of 2 nodes have the new membership.\nThe validators pass it on to 1 device.\n');
  await healthy(...nodes);
  // The servers re-establish their routes shortly after a user is removed.
  await until('the command to say so', async () => (await membership('status')).code === 0 || undefined);

  // A removed validator still has its token key share, so the others get new shares and use them immediately.
  const { pid: leaving } = await unitOf(operator, 'validator-1');
  // Its server leaves too.
  const { pid: leavingServer } = await unitOf(operator, 'nats-server');
  expect(before).toEqual(expect.arrayContaining([leaving, leavingServer]));
  const { stderr } = await membership('remove', 'validator-1');
  expect(stderr).toContain('~ the key that signs admission tokens');
  await until('a token of the new key', async () => {
    const { code } = await cli.call('--dir', dir, '--json', 'mat', 'grant', '9f3c51d07a2be84466d1c0aa');
    return code === 0 || undefined;
  });
  await until('the end of its process', async () => !(await pidsOf(operator)).includes(leaving ?? 0) || undefined);
  const staying = before.filter((pid) => pid !== leaving && pid !== leavingServer);
  expect(await pidsOf(operator)).toEqual(expect.arrayContaining(staying));
  expect(readFileSync(join(dir, 'logs', 'nats-server.ndjson'), 'utf8')).not.toContain('panic:');
  await operator.drain();
});

test('rejected changes leave no files behind, and a replaced operator key no longer works', async () => {
  const { dir, nats } = await startCluster();
  const run = (...args: readonly string[]) => cli.call('--dir', dir, '--yes', ...args);
  const env = { XDG_STATE_HOME: join(cli.root, 'state') };
  const { context, release } = commandContext({ globals: { dir, nats, yes: true } });
  const hour = 3_600_000;
  const off = (hours: number) => ({ ...context, env, clock: wrongClock(createClock(), hours * hour) });
  // Databases, logs and the ledger's height change on their own.
  const filesNow = () =>
    readdirSync(dir, { recursive: true, encoding: 'utf8' }).filter((name) => !/sqlite|log|jetstream|ledger/.test(name));
  const membershipNow = () => readFileSync(join(dir, 'membership.json'), 'utf8');

  const before = [membershipNow(), filesNow()];
  await expect(async () => checkedSigningTime(off(8), await openMembership(off(8)))).rejects.toMatchObject({
    code: 'CLOCK_OFF',
  });
  const membership = await openMembership(off(0));
  const admin = readAdministrator(join(dir, 'keys/admin.nk'));
  const future = signFields({ ...membership, admin, nowMs: Date.now() + 8 * hour }, {});
  const extra = { file: join(dir, 'nodes/device-8/nats.nk'), content: 'key', mode: 0o600 };
  const refused = replaceMembership(off(0), membership, { ...future, drafts: [...future.drafts, extra] });
  await expect(refused).rejects.toThrow('the nodes rejected this change');
  expect([membershipNow(), filesNow()]).toEqual(before);

  // Version 0.1 left such a rejected change in the directory.
  writeFileSync(join(dir, 'membership.json'), JSON.stringify(future.envelope));
  expect((await run('membership', 'renew')).stdout).toBe(
    '2 of 2 nodes have the new membership.\nThe validators pass it on to 1 device.\n',
  );
  expect((await run('membership', 'remove', 'validator-1')).code).toBe(0);
  for (const action of ['remove', 'revoke'])
    expect((await run('membership', action, 'validator-2')).stderr).toContain('validator-2 is the last validator');

  const operator = await connectAsOperator(dir, stayingServer(dir));
  const former = readFileSync(join(dir, 'keys/operator.nk'), 'utf8');
  // A lost key is replaced like the others.
  rmSync(join(dir, 'keys/viewer.nk'));
  expect((await run('membership', 'new-logins')).code).toBe(0);
  expect(existsSync(join(dir, 'keys/viewer.nk'))).toBe(true);
  await until('the end of the open connection', () => operator.status().type !== 'connected' || undefined);
  // The nodes also reconnect.
  await until('all nodes', async () => (await run('membership', 'status')).code === 0 || undefined);
  writeFileSync(join(dir, 'keys/operator.nk'), former);
  expect((await run('status')).stderr).toContain('does not accept');
  expect((await run('status', '--creds', 'other.nk')).stderr).toContain('--creds is ignored');
  expect((await run('membership', 'apply')).stdout).toContain('operator key is missing or has been replaced');
  await release();
});

test('an outdated directory reaches the cluster although its first server has gone', async () => {
  const { dir } = await startCluster();
  const copy = join(cli.root, 'copy');
  cpSync(dir, copy, { recursive: true, filter: (path) => !/sqlite|\/logs|jetstream|\.sock/.test(path) });
  for (const change of [['remove', 'validator-1'], ['new-logins']])
    expect((await cli.call('--dir', dir, '--yes', 'membership', ...change)).code).toBe(0);
  const { stdout } = await cli.call('--dir', copy, '--yes', '--json', 'membership', 'renew');
  expect(JSON.parse(stdout)).toMatchObject({ running: true, seq: 4 });
});
