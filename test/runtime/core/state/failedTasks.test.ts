/** Failed tasks are retried as configured, and their dead letters repair the actor. */
import { describe, expect, test } from 'vitest';
import { type AnyEventObject, type AnyStateMachine, createMachine, raise, setup } from 'xstate';
import { z } from 'zod';
import { type ActorWorld, type RestoreOptions, task } from '../../../../index.ts';
import { type Kind, kinds, restartable } from '../../../support/durable/restarts.ts';

const accepts = z.looseObject({ type: z.enum(['start', 'cancel', 'xstate.error.actor.0.bill.paying']) });

const billing = async (kind: Kind, { isNested = false, restore = {} as RestoreOptions } = {}) => {
  const provider = { isDown: true, hasBug: false };
  const calls: { input: unknown; key: string; atMs: number }[] = [];
  const book = (): void => {
    if (provider.hasBug) throw new Error('a bug');
  };
  const input = ({ event }: { event: AnyEventObject }) => event.amount ?? event.input;
  const charging = (src: string) => ({ invoke: { src, input, onDone: { target: 'paid', actions: book } } });
  const payment = setup({ actors: { charge: task() } }).createMachine({
    initial: 'charging',
    states: { charging: charging('charge'), paid: { type: 'final' } },
  } as never);
  const machineOf = (name: string): AnyStateMachine =>
    setup({ actors: (isNested ? { payment } : { charge: task() }) as never }).createMachine({
      id: 'bill',
      initial: 'new',
      on: { cancel: '.new' },
      states: { new: { on: { start: name } }, [name]: charging(isNested ? 'payment' : 'charge'), paid: {} },
    } as never) as unknown as AnyStateMachine;
  const effects = (world: ActorWorld) => ({
    charge: async (amount: unknown) => {
      calls.push({ input: amount, key: kind === 'keyed' ? await world.idempotencyKey() : '', atMs: world.clock.now() });
      if (provider.isDown) throw new Error('unavailable');
    },
  });
  const options = { effects, accepts, restore };
  const it = await restartable(kind, machineOf('charging'), options);
  const renamed = { ...options, durable: { version: 1, renamed: { charging: 'paying' } } };
  return {
    ...it,
    provider,
    calls,
    start: async () => {
      await it.send({ type: 'start', amount: 5 });
      await it.run.clock.advance(300_000);
    },
    rename: () => it.restart({ machine: machineOf('paying'), changes: renamed }),
    resendAll: () => it.settled(it.system().deadLettersOf(it.definition()).resendAll()),
  };
};

describe.each([false, true])('a task (in a child machine: %s)', (isNested) => {
  test.each(kinds)('of a %s actor runs again with its input and key, even after a rename', async (kind) => {
    const it = await billing(kind, { isNested });
    await it.start();
    await it.rename();
    it.provider.isDown = false;
    if (kind === 'durable') await it.send('xstate.error.actor.0.bill.paying');
    else expect(await it.resendAll()).toEqual({ handled: 1, left: 0 });
    expect(it.calls).toMatchObject(Array(2).fill({ input: 5, key: it.calls[0]?.key }));
    expect((await it.view()).value).toBe('paid');
  });

  test('is not repeated when only the handling of its result has failed', async () => {
    const it = await billing('keyed', { isNested });
    Object.assign(it.provider, { isDown: false, hasBug: true });
    await it.start();
    expect(await it.resendAll()).toEqual({ handled: 0, left: 1 });
    it.provider.hasBug = false;
    await it.rename();
    expect(await it.resendAll()).toEqual({ handled: 1, left: 0 });
    expect([it.calls.length, (await it.view()).value]).toEqual([1, 'paid']);
  });
});

test.each(kinds)('a %s actor follows `attempts` and `backoff`', async (kind) => {
  const it = await billing(kind, {
    restore: { idempotent: true, attempts: 4, backoff: { minMs: 40_000, maxMs: 100_000 } },
  });
  await it.start();
  expect(it.calls.map(({ atMs }) => Math.round((atMs - it.calls[0]!.atMs) / 1_000))).toEqual([0, 40, 120, 220]);
  expect(await it.deadLetters()).toHaveLength(1);
});

test('a resend during the outage leaves a new dead letter, which is refused once the state is left', async () => {
  const it = await billing('keyed');
  await it.start();
  expect((await it.resendAll()).handled).toBe(1);
  await it.send('cancel');
  expect([await it.resendAll(), it.calls.length]).toEqual([{ handled: 0, left: 1 }, 2]);
});

test('`accepts` keeps a sender from running the failed task of a plain actor again', async () => {
  const it = await billing('durable');
  await it.start();
  await it.send('xstate.error.actor.0.bill.charging');
  expect(it.calls).toHaveLength(1);
});

test('`accepts` rejects a task result from outside, even when it is resent', async () => {
  const it = await billing('keyed');
  await it.start();
  expect(await it.send('xstate.done.actor.0.bill.charging')).toBe(false);
  const letters = it.system().deadLettersOf(it.definition());
  const forged = (await letters.list()).letters.at(-1)!;
  expect(await it.settled(letters.resend(forged.number))).toEqual({ outcome: 'failed', reason: 'invalid' });
});

test.each([
  ['a timer', (due: object) => ({ after: { 5: due } })],
  ['a delayed event', (due: object) => ({ entry: raise({ type: 'due' }, { delay: 5 }), on: { due } })],
])('the dead letter of %s reaches its child machine despite `accepts`', async (_, stateWith) => {
  let fired = 0;
  const actions = (): void => {
    if (++fired <= 8) throw new Error('a bug');
  };
  const child = createMachine({ id: 'child', ...stateWith({ actions }) } as never);
  const it = await restartable('keyed', createMachine({ invoke: { src: child }, on: { start: {} } }), { accepts });
  await it.send('start');
  await it.run.clock.advance(300_000);
  expect(await it.settled(it.system().deadLettersOf(it.definition()).resendAll())).toEqual({ handled: 1, left: 0 });
  expect(fired).toBe(9);
});

test('`accepts` does not reject a scheduled event', async () => {
  let ticks = 0;
  const machine = createMachine({ on: { tick: { actions: () => ticks++ } } });
  const it = await restartable('durable', machine, { accepts, every: { tick: '* * * * *' } });
  await it.run.clock.advance(60_000);
  expect(ticks).toBe(1);
});
