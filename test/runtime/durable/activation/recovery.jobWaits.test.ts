/** A wait for a job runs none of the application's code, so only the transition for its result can be a poison message. */
// @module-tag slow

import { describe, expect, test } from 'vitest';
import { setup } from 'xstate';
import { defineActor, defineJob, fromJob, jobs, keyed, singleton, task } from '../../../../index.ts';
import { createDeployment, storageKinds, takeoverMs } from '../../../support/durable/deployment.ts';
import type { Untyped } from '../../../support/durable/randomMachines.ts';

const roles = storageKinds.flatMap((kind) => [[kind, 'keyed actor'] as const, [kind, 'singleton'] as const]);

describe.each(roles)('on %s, a %s', (kind, role) => {
  /** Starts an order that waits for a job in a paused lane, beside a task. `killer` names the code that kills its process. */
  const startOrder = async (killer?: 'result' | 'task') => {
    const { clock, launch, settle } = createDeployment(kind);
    const ship = defineJob({ name: 'ship', run: async () => {} });
    const killIf = (code: string) => () => killer === code && process.kill();
    const machine = setup({ actors: { ship: fromJob(ship, { lane: () => 'acme' }), poll: task() } }).createMachine({
      type: 'parallel',
      states: {
        shipment: {
          initial: 'new',
          states: {
            new: { on: { place: 'shipping' } },
            shipping: {
              invoke: { src: 'ship', onDone: { target: 'shipped', actions: killIf('result') }, onError: 'refunded' },
            },
            shipped: {},
            refunded: {},
          },
        },
        polling: {
          initial: 'off',
          states: { off: { on: { poll: 'on' } }, on: { invoke: { src: 'poll', onError: 'off' } } },
        },
      },
    } as Untyped);
    const effects = ({ clock }: Untyped) => ({ poll: () => new Promise(() => clock.after(500, killIf('task'))) });
    const order: Untyped = defineActor({
      name: 'order',
      durable: { version: 1 },
      restore: { idempotent: ['poll'] },
      machine,
      effects,
    } as Untyped);
    const children = () => [
      jobs(ship, { keepMs: 3_600_000, isolation: 'inline' }),
      role === 'singleton' ? singleton(order) : keyed(order),
    ];
    let process = launch(children());
    let system = await settle(process.starting);
    const ref = (): Untyped => (role === 'singleton' ? system.actor(order) : system.actor(order, 'a'));
    const restart = async (runMs: number): Promise<void> => {
      process.kill();
      process = launch(children());
      system = await settle(process.starting);
      await clock.advance(runMs);
    };
    await settle(system.pool(ship).lane('acme').pause());
    await settle(ref().send({ type: 'place' }));
    await clock.advance(1_000);
    return {
      clock,
      restart,
      send: (type: string) => settle(ref().send({ type })),
      resume: () =>
        void system
          .pool(ship)
          .lane('acme')
          .resume()
          .catch(() => {}),
      /** Restarts each process that dies, and returns the number of deaths. */
      survive: async (): Promise<number> => {
        let deathCount = 0;
        for (await clock.advance(takeoverMs); process.isDead() && deathCount < 12; deathCount++)
          await restart(2 * takeoverMs);
        return deathCount;
      },
      read: async () => ({
        state: (await settle<Untyped>(ref().snapshot())).value.shipment,
        letters: (await settle<Untyped>(system.deadLettersOf(order).list())).letters.map(
          ({ event, reason }: Untyped) => [event.type, reason],
        ),
      }),
    };
  };

  test('still waits for its job after a crash loop', async () => {
    const { clock, restart, resume, read } = await startOrder();
    for (let count = 0; count < 6; count++) await restart(kind === 'a broker' ? 4_000 : 1_000);
    await clock.advance(takeoverMs);
    resume();
    await clock.advance(takeoverMs);
    expect(await read()).toEqual({ state: 'shipped', letters: [] });
  });

  test('still waits for its job after a task beside it has been quarantined', async () => {
    const { clock, send, survive, resume, read } = await startOrder('task');
    await send('poll');
    expect(await survive()).toBe(3);
    resume();
    await clock.advance(takeoverMs);
    expect(await read()).toEqual({ state: 'shipped', letters: [['invoke.poll', 'deadly']] });
  });

  test('is quarantined if the result of its job kills the process', async () => {
    const { survive, resume, read } = await startOrder('result');
    resume();
    expect(await survive()).toBe(3);
    expect(await read()).toEqual({ state: 'refunded', letters: [['invoke.ship', 'deadly']] });
  });
});
