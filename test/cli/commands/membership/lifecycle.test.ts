/** Tests which keys and which threshold a stopped cluster has after members have come and gone. */
// @module-tag slow
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { run as init } from '../../../../cli/commands/cluster/init.ts';
import { run as membership } from '../../../../cli/commands/membership/membership.ts';
import { redeal } from '../../../../cli/commands/membership/redeal.ts';
import { loadAdministrator } from '../../../../cli/commands/membership/signing.ts';
import { readClusterFiles, readClusterMembership } from '../../../../cluster/files/clusterFiles.ts';
import { findUnrevokedMembers } from '../../../../cluster/files/formerMembers.ts';
import { openMembership, replaceMembership } from '../../../../cluster/membership/members.ts';
import { currentThreshold } from '../../../../protocol/membership/secretsPlan.ts';
import { getMemberByName, loginKeysOf, withoutMember } from '../../../../protocol/membership/successor.ts';
import { encodeNkeyPublic } from '../../../../protocol/nkeys.ts';
import { signFields } from '../../../support/cluster/signing.ts';
import { argumentsOf, commandContext } from '../../../support/commandContext.ts';
import { startClosingServer } from '../../../support/servers/closingServer.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';

const remoteUrls = [1, 2, 3].map((number) => `tls://v${number}.example.com:4222`).join();

const createSite = async (values: Parameters<typeof argumentsOf<'init'>>[1], urls?: string) => {
  const dir = join(temporaryDirectory(), 'site');
  const creation = commandContext({ globals: { ...(urls && { nats: urls }) } });
  await init(creation.context, argumentsOf('init', { dir, ...values })).finally(creation.release);
  // The commands first try to reach the cluster, and must not look for it at its own addresses.
  const nats = `tls://${await startClosingServer()}`;
  const { context, release } = commandContext({ globals: { dir, nats, yes: true } });
  onTestFinished(release);
  const snapshot = () => readClusterMembership(readClusterFiles(dir)).snapshot;
  return {
    dir,
    context,
    snapshot,
    keysOf: (name: string) => loginKeysOf(getMemberByName(snapshot(), name)),
    revoked: () => snapshot().revoked ?? [],
    threshold: () => currentThreshold(snapshot(), undefined),
    change: (values: Parameters<typeof argumentsOf<'membership'>>[1]) =>
      membership(context, argumentsOf('membership', values)),
  };
};

test.each([
  ['device-1', 'device'],
  ['validator-2', 'validator'],
] as const)('on one machine, %s is revoked by every removal, and returns with new keys', async (operand, role) => {
  const { change, keysOf, revoked } = await createSite({ validators: 3 });
  const formerKeys: string[] = [];
  for (const _ of [1, 2]) {
    formerKeys.push(...keysOf(operand));
    await change({ action: 'remove', operand });
    expect(revoked()).toEqual(formerKeys);
    await change({ action: 'add', operand, role });
    expect(formerKeys).not.toContain(keysOf(operand)[0]);
  }
});

test('a remote validator is revoked only when the route secret is replaced, even if its name is in use again', async () => {
  const { change, context, keysOf, revoked, snapshot } = await createSite({ validators: 3 }, remoteUrls);
  const [keys, ca] = [keysOf('validator-3'), snapshot().settings?.ca];
  await change({ action: 'remove', operand: 'validator-3' });
  await change({ action: 'add', operand: 'validator-3', role: 'validator', server: 'tls://v9.example.com:4222' });
  expect([revoked(), snapshot().settings?.ca]).toEqual([[], ca]);
  const groupKey = encodeNkeyPublic(snapshot().groupKey);
  await redeal(context, argumentsOf('mat', { action: 'redeal' }));
  expect(revoked()).toEqual([...keys, groupKey]);
  expect(snapshot().settings?.ca).not.toBe(ca);
});

test('a member that an earlier release has removed is found, and revoked when its name is reused', async () => {
  const { change, context, dir, keysOf, revoked, snapshot } = await createSite({});
  const keys = keysOf('device-1');
  const opened = await openMembership(context);
  const admin = loadAdministrator(context, {}, opened);
  await replaceMembership(
    context,
    opened,
    signFields({ ...opened, admin, nowMs: Date.now() }, withoutMember(snapshot(), 'device-1')),
  );
  expect(findUnrevokedMembers(dir, snapshot())).toEqual([{ name: 'device-1', keys }]);
  await change({ action: 'add', operand: 'device-1', role: 'device' });
  expect([revoked(), findUnrevokedMembers(dir, snapshot())]).toEqual([keys, []]);
});

test('revoking a former member keeps the earlier revocations', async () => {
  const { change, context, keysOf, revoked, snapshot } = await createSite({ devices: 1 });
  const formerKeys: string[] = [];
  for (const _ of [1, 2]) {
    formerKeys.push(...keysOf('device-1'));
    const opened = await openMembership(context);
    const admin = loadAdministrator(context, {}, opened);
    await replaceMembership(
      context,
      opened,
      signFields({ ...opened, admin, nowMs: Date.now() }, withoutMember(snapshot(), 'device-1')),
    );
    await change({ action: 'add', operand: 'device-1', role: 'device' });
    expect(revoked()).toEqual(formerKeys);
  }
});

test.each([
  ['the default threshold becomes a majority', {}, {}, [2, 3]],
  ['a threshold of 1 from init is kept', { matThreshold: 1 }, {}, [1, 1]],
  ['a threshold of 1 from add is kept', {}, { threshold: 1 }, [1, 1]],
  ['a later threshold overrides that from init', { matThreshold: 1 }, { threshold: 2 }, [2, 3]],
])('when a pair grows, %s', async (_, initValues, addValues, expected) => {
  const { change, threshold } = await createSite(initValues);
  await change({ action: 'add', operand: 'validator-3', role: 'validator', ...addValues });
  const thresholdOfThree = threshold();
  await change({ action: 'add', operand: 'validator-4', role: 'validator' });
  expect([thresholdOfThree, threshold()]).toEqual(expected);
});
