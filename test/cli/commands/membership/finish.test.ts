/** A command that was told to wait must not succeed without having observed its effect. */
import { expect, test } from 'vitest';
import { finishChange } from '../../../../cli/commands/membership/finish.ts';
import { firstSnapshot } from '../../../support/cluster/testNode.ts';
import { commandContext } from '../../../support/commandContext.ts';

test.each([true, false])('with a validator of 0.7, a change fails only if it should wait: %s', async (waits) => {
  const membership = { files: { dir: 'site' }, currentMembership: { snapshot: firstSnapshot } };
  const followUp = { plan: { draining: [], needsLedgerRecovery: false }, waits };
  const result = { nodes: [{ node: 'validator-1', error: null, ignores: ['storage'] }] };
  const outcome = await finishChange(commandContext().context, membership as never, followUp as never, result as never);
  expect(outcome.hasFailed).toBe(waits);
});
