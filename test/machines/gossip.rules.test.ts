/** Tests when a validator's revocation list counts as confirmed. */
import { describe, expect, test } from 'vitest';
import { gossipMachine } from '../../machines/gossip.ts';
import { drive } from '../support/runtime/machine.ts';

describe.each(['digest.heard', 'known.heard'] as const)('%s', (type) => {
  const afterComparison = (agrees: boolean) => {
    const machine = drive(gossipMachine, { silenceMs: 750, patienceMs: 1_000 });
    machine.send({ type: 'epoch.began', epoch: 1, hasSlept: false });
    machine.send({ type, from: 'validator-1', epoch: 1, agrees });
    return machine;
  };

  test.each([true, false])('confirms the list if the digests agree (%s), and otherwise sends it', (agrees) => {
    const machine = afterComparison(agrees);
    expect(machine.hasTag('confirmed')).toBe(agrees);
    expect(machine.effects().includes('sendRevocations')).toBe(!agrees);
  });

  test.each([true, false])('extends a confirmation only if the digests agree (%s)', async (agrees) => {
    const machine = afterComparison(true);
    await machine.clock.advance(999);
    expect([machine.hasTag('heard'), machine.hasTag('confirmed')]).toEqual([false, true]);
    machine.send({ type, from: 'validator-1', epoch: 1, agrees });
    await machine.clock.advance(1);
    expect([machine.hasTag('heard'), machine.hasTag('confirmed')]).toEqual([true, agrees]);
  });

  test.each([true, false])('still counts in the next epoch unless the machine was suspended (%s)', (hasSlept) => {
    const machine = afterComparison(true);
    machine.send({ type: 'epoch.began', epoch: 2, hasSlept });
    expect(machine.hasTag('confirmed')).toBe(!hasSlept);
  });
});
