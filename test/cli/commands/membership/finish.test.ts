/** A command that was told to wait must not succeed without having observed its effect. */

import { join } from 'node:path';
import { expect, test } from 'vitest';
import { awaitStep } from '../../../../cli/commands/membership/apply.ts';
import { finishChange } from '../../../../cli/commands/membership/finish.ts';
import { readClusterFiles, readClusterMembership } from '../../../../cluster/files/clusterFiles.ts';
import { readAdministrator } from '../../../../cluster/files/nextMembership.ts';
import { isConfirmedByNodes } from '../../../../cluster/membership/members.ts';
import { IsochronError } from '../../../../protocol/errors.ts';
import { createVirtualClock } from '../../../../runtime/clock/virtualClock.ts';
import { sharedCluster } from '../../../support/cluster/clusterFiles.ts';
import { statusOf } from '../../../support/cluster/membership.ts';
import { signFields } from '../../../support/cluster/signing.ts';
import { commandContext } from '../../../support/commandContext.ts';

const dir = sharedCluster({ validators: 2, devices: 0 });

/** Prepares a command whose validators reply only to the methods in `replies`. */
const prepareCommand = (replies: Record<string, object> = {}) => {
  const { context, messages } = commandContext({ globals: { dir } });
  const clock = createVirtualClock();
  const files = readClusterFiles(dir);
  const ask = async (_: string, verb: string) =>
    replies[verb] ?? Promise.reject(new IsochronError('NO_RESPONDERS', 503, 'down'));
  const membership = { files, currentMembership: readClusterMembership(files), connection: { bus: { ask }, clock } };
  return { clock, context: { ...context, clock }, membership, messages };
};

test('a server without a responding validator does not confirm a membership', async () => {
  const status = statusOf(readClusterMembership(readClusterFiles(dir)).snapshot);
  expect(await isConfirmedByNodes(prepareCommand().membership as never)).toBe(false);
  expect(await isConfirmedByNodes(prepareCommand({ 'membership.status': status }).membership as never)).toBe(true);
});

test('a validator that accepts a change and then falls silent does not count as reloaded', async () => {
  const { clock, context, membership, messages } = prepareCommand();
  const result = { nodes: [{ node: 'validator-1', error: null }] };
  await Promise.all([finishChange(context, membership as never, {}, result as never), clock.advance(20_000)]);
  expect(messages.join('')).toContain('validator-1 accepted the change, but did not confirm');
});

test.each([
  [['validator-1', 'validator-2'], true],
  [['validator-1'], false],
])('a command waits only for validators that were running when it began: %j', async (runningValidators, waits) => {
  const { clock, context, membership, messages } = prepareCommand();
  const followUp = { admin: {}, plan: { secrets: { draining: [], formerHolders: [] }, needsLedgerRecovery: true } };
  const outcome = finishChange(
    context,
    membership as never,
    followUp as never,
    { nodes: [], runningValidators } as never,
  );
  await clock.advance(70_000);
  expect((await outcome).lines.join()).toContain('membership apply');
  expect(messages.join('').includes('waiting')).toBe(waits);
});

test('waiting ends when another administrator has changed the validators', async () => {
  const replies: Record<string, object> = {};
  const { clock, context, membership } = prepareCommand(replies);
  const admin = readAdministrator(join(dir, 'keys/admin.nk'));
  const members = membership.currentMembership.snapshot.members.slice(0, 1);
  const { envelope, snapshot } = signFields({ ...membership, admin, nowMs: Date.now() }, { members });
  const step = awaitStep(context, membership as never, {
    timeoutMs: 60_000,
    validators: ['validator-2'],
    isAwaited: () => true,
  });
  await clock.advance(30_000);
  replies['membership.status'] = statusOf(snapshot);
  replies['membership.get'] = { envelope, seq: snapshot.seq };
  await clock.advance(40_000);
  expect(await step).toMatchObject({ type: 'repair' });
});
