/** A membership change that has reached no node is never reported as being in effect. */
// @module-tag slow
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, expect, test } from 'vitest';
import { run as membership } from '../../../cli/commands/membership/membership.ts';
import { redeal } from '../../../cli/commands/membership/redeal.ts';
import { replaceNode } from '../../../cli/commands/membership/replace.ts';
import type { Context } from '../../../cli/context.ts';
import type { OperatorConnection } from '../../../cluster/connect.ts';
import { clusterPaths, readClusterFiles, readClusterMembership } from '../../../cluster/files/clusterFiles.ts';
import { nodePaths } from '../../../cluster/files/nodeFiles.ts';
import { recheckDelivery } from '../../../cluster/membership/members.ts';
import { findUndeliveredMembership, isUndelivered } from '../../../cluster/membership/undelivered.ts';
import { IsochronError } from '../../../protocol/errors.ts';
import { snapshotSummaryOf } from '../../../protocol/membership/successor.ts';
import type { Snapshot } from '../../../protocol/membership/types.ts';
import { argumentsOf, commandContext, initCluster } from '../../support/commandContext.ts';
import { startClosingServer } from '../../support/servers/closingServer.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

type Command = (context: Context) => Promise<unknown>;
let dir: string;

beforeEach(async () => {
  dir = join(temporaryDirectory(), 'site');
  await initCluster(dir, { nats: 'tls://v1.example.com:4222,tls://v2.example.com:4222' });
});

const runOffline = async (command: Command) => {
  // The command first tries to reach the cluster, and must not look for it at the example addresses.
  const nats = `tls://${await startClosingServer()}`;
  const { context, messages, terminal, release } = commandContext({ globals: { dir, nats, yes: true } });
  const code = await command(context).finally(release);
  return { code, text: terminal.text(), messages: messages.join('').replaceAll(/\s+/g, ' ') };
};

const change =
  (values: Parameters<typeof argumentsOf<'membership'>>[1]): Command =>
  (context) =>
    membership(context, argumentsOf('membership', values));
const revoke = change({ action: 'revoke', operand: 'device-1' });
const storedSnapshot = (): Snapshot => readClusterMembership(readClusterFiles(dir)).snapshot;

test.each<[string, number, Command]>([
  ['membership revoke', 1, revoke],
  ['membership remove', 1, change({ action: 'remove', operand: 'device-1' })],
  ['membership new-logins', 1, change({ action: 'new-logins' })],
  ['membership hand-over', 1, change({ action: 'hand-over' })],
  ['membership push', 1, (context) => change({ action: 'push', operand: clusterPaths(dir).membership })(context)],
  [
    'replace --revoke',
    1,
    (context) => replaceNode(context, argumentsOf('replace', { node: 'validator-2', revoke: true })),
  ],
  ['replace of a device', 1, (context) => replaceNode(context, argumentsOf('replace', { node: 'device-1' }))],
  ['replace of a validator', 1, (context) => replaceNode(context, argumentsOf('replace', { node: 'validator-2' }))],
  [
    'replace --accept-loss',
    0,
    (context) => replaceNode(context, argumentsOf('replace', { node: 'validator-2', acceptLoss: true })),
  ],
  ['mat redeal --revoke', 1, (context) => redeal(context, argumentsOf('mat', { revoke: true }))],
  ['mat redeal', 0, (context) => redeal(context, argumentsOf('mat', {}))],
  ['membership add', 0, change({ action: 'add', operand: 'device-2', role: 'device' })],
])(
  '%s on an unreachable site exits %i, and names the command that delivers the change',
  async (_, expected, command) => {
    const { code, messages, text } = await runOffline(command);
    expect(code).toBe(expected);
    expect(messages).toMatch(/not in effect .*membership push/);
    expect(text).not.toMatch(/will load|no longer valid/);
  },
);

test('a repeated revocation does not claim that the member is locked out', async () => {
  await runOffline(revoke);
  await expect(runOffline(revoke)).rejects.toThrow(/may not have reached the validators.*membership push/);
});

test('a revocation fails even if a validator has once run from the cluster directory', async () => {
  writeFileSync(nodePaths(clusterPaths(dir).node('validator-1')).store, '');
  expect(await runOffline(revoke)).toMatchObject({ code: 1, messages: expect.stringContaining('push') });
});

test('a change counts as delivered only if a remaining node confirms it', async () => {
  const before = storedSnapshot();
  await runOffline(revoke);
  const isUndeliveredWith = (node: string, error: IsochronError | null) =>
    isUndelivered(readClusterFiles(dir), before, storedSnapshot(), [{ node, taken: error === null, error }]);
  expect(isUndeliveredWith('validator-1', null)).toBe(false);
  expect(isUndeliveredWith('device-1', null)).toBe(true);
  expect(isUndeliveredWith('validator-1', new IsochronError('NO_RESPONDERS', 503, 'down'))).toBe(true);
});

/** Each validator holds the membership at its index, or is down. */
const connectionTo = (...held: readonly Snapshot[]) => {
  const ask = async (node: string) => {
    const snapshot = held[['validator-1', 'validator-2'].indexOf(node)];
    if (snapshot === undefined) throw new IsochronError('NO_RESPONDERS', 503, 'down');
    const summary = { ...snapshotSummaryOf(snapshot), expiresAt: null, adminUntil: '' };
    return { state: 'healthy', reason: null, online: 2, members: 2, absent: [], snapshot: summary };
  };
  return { bus: { ask }, dir } as unknown as OperatorConnection;
};

test('a change whose confirmation was lost counts as delivered once a validator reports that membership', async () => {
  const files = readClusterFiles(dir);
  const currentMembership = readClusterMembership(files);
  await runOffline(revoke);
  const recheckWith = async (...held: readonly Snapshot[]) => {
    const connection = connectionTo(...held);
    const nodes = [{ node: 'validator-1', taken: false, error: { code: 'ASK_TIMEOUT', message: 'no reply' } }];
    const result = { connection, nodes, hasHost: false, needsManualServerReload: false, isUndelivered: true };
    return (await recheckDelivery({ currentMembership, files }, storedSnapshot(), result)).isUndelivered;
  };
  expect(await recheckWith()).toBe(true);
  expect(await recheckWith(currentMembership.snapshot)).toBe(true);
  expect(await recheckWith(storedSnapshot())).toBe(false);
});

test('the directory is reported as ahead only if no validator that replies has its membership', async () => {
  const findWith = (...held: readonly Snapshot[]) => findUndeliveredMembership(connectionTo(...held));
  const before = storedSnapshot();
  await runOffline(revoke);
  const after = storedSnapshot();
  const newer = { ...after, hash: new Uint8Array(32), issuedAtNs: after.issuedAtNs + 1n };
  expect((await findWith(before))?.fix.command).toEqual(['membership', 'apply']);
  expect(await findWith(before, after)).toBeUndefined();
  expect(await findWith(before, newer)).toBeUndefined();
  expect(await findWith()).toBeUndefined();
});
