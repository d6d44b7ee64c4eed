/** A poison message from an outbox is quarantined, even if other events reach its receiver first after every restart. */
import { expect, test } from 'vitest';
import { assign, setup } from 'xstate';
import { action, defineActor, keyed, singleton } from '../../../../index.ts';
import { crashesMax } from '../../../../runtime/durable/activation/quarantine.ts';
import { createDeployment } from '../../../support/durable/deployment.ts';

test.each(['keyed actor', 'singleton'])('a %s stops dying after three crashes', async (kind) => {
  const { clock, launch } = createDeployment('a local store');
  const receiver = defineActor({
    name: 'receiver',
    durable: { version: 1 },
    machine: setup({ actions: { die: action() } }).createMachine({
      context: { count: 0 },
      on: { harmless: { actions: assign({ count: ({ context }) => context.count + 1 }) }, poison: { actions: 'die' } },
    }),
    effects: () => ({ die: () => process.kill() }),
  });
  const sender = defineActor({
    name: 'sender',
    durable: { version: 1 },
    machine: setup({ actions: { pass: action() } }).createMachine({ on: { go: { actions: 'pass' } } }),
    effects: (world) => ({
      pass: () => {
        const ref = kind === 'singleton' ? world.actor(receiver) : world.actor(receiver, 'a');
        for (const type of ['harmless', 'poison']) void ref.send({ type });
      },
    }),
  });
  let process: ReturnType<typeof launch>;
  let deathCount = 0;
  do {
    process = launch([kind === 'singleton' ? singleton(receiver) : keyed(receiver), keyed(sender)]);
    void process.starting.then((system) => {
      void (kind === 'singleton' ? system.actor(receiver) : system.actor(receiver, 'a')).send({ type: 'harmless' });
      if (deathCount === 0) void system.actor(sender, 'a').send({ type: 'go' });
    });
    await clock.advance(2_000);
  } while (process.isDead() && ++deathCount <= crashesMax);
  expect(deathCount).toBe(crashesMax);
  expect(process.logged('event_given_up').map(({ fields }) => fields?.event)).toEqual(['poison']);
});
