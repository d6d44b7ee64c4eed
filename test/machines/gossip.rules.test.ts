/** Tests when a validator's revocation list counts as confirmed. */
import { describe, expect, test } from 'vitest';
import { gossipMachine } from '../../machines/gossip.ts';
import { drive } from '../support/runtime/machine.ts';

describe.each(['digest.received', 'digestReply.received'] as const)('%s', (type) => {
  const afterComparison = (isMatch: boolean) => {
    const machine = drive(gossipMachine, { peerTimeoutMs: 750, confirmationTimeoutMs: 1_000 });
    machine.send({ type: 'epoch.began', epoch: 1, wasSuspended: false });
    machine.send({ type, from: 'validator-1', epoch: 1, isMatch });
    return machine;
  };

  test.each([true, false])('confirms the list if the digests agree (%s), and otherwise sends it', (isMatch) => {
    const machine = afterComparison(isMatch);
    expect(machine.hasTag('confirmed')).toBe(isMatch);
    expect(machine.effects().includes('sendRevocations')).toBe(!isMatch);
  });

  test.each([true, false])('extends a confirmation only if the digests agree (%s)', async (isMatch) => {
    const machine = afterComparison(true);
    await machine.clock.advance(999);
    expect([machine.hasTag('heard'), machine.hasTag('confirmed')]).toEqual([false, true]);
    machine.send({ type, from: 'validator-1', epoch: 1, isMatch });
    await machine.clock.advance(1);
    expect([machine.hasTag('heard'), machine.hasTag('confirmed')]).toEqual([true, isMatch]);
  });

  test.each([true, false])('still counts in the next epoch unless the machine was suspended (%s)', (wasSuspended) => {
    const machine = afterComparison(true);
    machine.send({ type: 'epoch.began', epoch: 2, wasSuspended });
    expect(machine.hasTag('confirmed')).toBe(!wasSuspended);
  });
});
