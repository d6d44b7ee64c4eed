/** A membership change stays in the cluster directory unless the nodes reject it. */
import { join } from 'node:path';
import { expect, test } from 'vitest';
import type { OperatorConnection } from '../../../cluster/connect.ts';
import { readClusterFiles, readClusterMembership } from '../../../cluster/files/clusterFiles.ts';
import { readAdministrator } from '../../../cluster/files/nextMembership.ts';
import { replaceMembership } from '../../../cluster/membership/members.ts';
import { IsochronError } from '../../../protocol/errors.ts';
import { sharedCluster } from '../../support/cluster/clusterFiles.ts';
import { statusOf } from '../../support/cluster/membership.ts';
import { signFields } from '../../support/cluster/signing.ts';
import { commandContext } from '../../support/commandContext.ts';
import { treeOf } from '../../support/trees.ts';

const dir = sharedCluster({ validators: 2, devices: 0 });

/** Signs a change that also adds a file, and pushes it to nodes that reply with `ask`. */
const prepare = (ask?: (node: string, verb: string) => Promise<unknown>) => {
  const { context } = commandContext({ globals: { dir } });
  const files = readClusterFiles(dir);
  const connection = ask && ({ bus: { ask } } as unknown as OperatorConnection);
  const currentMembership = readClusterMembership(files);
  const membership = { files, currentMembership, stored: currentMembership.snapshot, connection, time: undefined };
  const admin = readAdministrator(join(dir, 'keys/admin.nk'));
  const next = signFields({ ...membership, admin, nowMs: context.clock.now() }, {});
  const added = { file: join(dir, 'nodes/device-1/nats.nk'), content: 'key', mode: 0o600 };
  return { next, apply: () => replaceMembership(context, membership, { ...next, drafts: [...next.drafts, added] }) };
};
const replace = (ask: () => Promise<unknown>) => prepare(ask).apply();

test("a rejected change is undone, and fails with the nodes' error code", async () => {
  const before = treeOf(dir);
  const rejection = new IsochronError('MEMBERSHIP_STALE', 409, 'stale');
  await expect(replace(() => Promise.reject(rejection))).rejects.toMatchObject({ code: 'MEMBERSHIP_STALE' });
  expect(treeOf(dir)).toEqual(before);
});

test('a change is kept for nodes that are down', async () => {
  await replace(() => Promise.reject(new IsochronError('NO_RESPONDERS', 503, 'down')));
  expect(readClusterMembership(readClusterFiles(dir)).snapshot.seq).toBe(2);
});

test('of two changes to a stopped cluster that have the same base, the second fails', async () => {
  const [first, second] = [prepare(), prepare()];
  const outcomes = await Promise.allSettled([first.apply(), second.apply()]);
  expect(outcomes).toMatchObject([{ status: 'fulfilled' }, { reason: { code: 'MEMBERSHIP_FORKED' } }]);
  expect(readClusterMembership(readClusterFiles(dir)).snapshot.hash).toEqual(first.next.snapshot.hash);
});

test('a change is not pushed if a validator has received another one in the meantime', async () => {
  const before = treeOf(dir);
  const other = prepare().next.snapshot;
  const change = prepare(async () => statusOf(other));
  await expect(change.apply()).rejects.toMatchObject({ code: 'MEMBERSHIP_FORKED' });
  expect(treeOf(dir)).toEqual(before);
});

test.each(['loses', 'wins'])('a change that only one validator accepts, and that then %s', async (outcome) => {
  const before = treeOf(dir);
  const other = prepare().next.snapshot;
  let held = readClusterMembership(readClusterFiles(dir)).snapshot;
  const change = prepare(async (node, verb) => {
    if (verb === 'membership.status') return statusOf(held);
    // The request to `operator` only probes the permissions.
    if (verb !== 'membership.push' || node === 'operator') throw new IsochronError('UNKNOWN_VERB', 404, verb);
    held = outcome === 'wins' ? change.next.snapshot : other;
    if (node === 'validator-1') throw new IsochronError('MEMBERSHIP_FORKED', 400, 'it has another change');
    return { taken: true, seq: held.seq, knows: [] };
  });
  if (outcome === 'wins') expect((await change.apply()).nodes).toMatchObject([{ error: null }, { error: null }]);
  else {
    await expect(change.apply()).rejects.toThrow('this change was not applied');
    expect(treeOf(dir)).toEqual(before);
  }
});
