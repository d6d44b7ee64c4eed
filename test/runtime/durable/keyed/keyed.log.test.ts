/** Conditions that an operator should know of are logged, and only when they occur. */
// @module-tag slow
import { expect, test } from 'vitest';
import { createMachine, setup } from 'xstate';
import { action, defineActor, type KeyedOptions, keyed } from '../../../../index.ts';
import { createDeployment } from '../../../support/durable/deployment.ts';

const define = (name: string) =>
  defineActor({
    name,
    machine: createMachine({ initial: 'open', states: { open: { on: { close: 'closed' } }, closed: {} } }),
    durable: { version: 1 },
  });

test.each([
  ['unknown', 'reopen', 1],
  ['known', 'close', 0],
])(
  'an outbox event that the receiver ignores becomes a dead letter, which is logged if its type is unknown: %s',
  async (name, type, count) => {
    const { clock, settle, start } = createDeployment('a local store');
    const receiver = define(name);
    const sender = defineActor({
      name: 'sender',
      machine: setup({ actions: { pass: action() } }).createMachine({ on: { go: { actions: 'pass' } } }),
      effects: (world) => ({ pass: () => void world.actor(receiver, 'a').send({ type }) }),
      durable: { version: 1 },
    });
    const { system, logged } = await start([keyed(receiver), keyed(sender)]);
    for (const _ of ['first', 'second']) await settle(system.actor(sender, 'a').send({ type: 'go' }));
    await clock.advance(1_000);
    // The receiver handles the first `close`, and ignores only the second.
    expect((await settle(system.deadLettersOf(receiver).list())).letters).toHaveLength(1 + count);
    expect(logged('outbox_event_ignored')).toMatchObject(Array(2 * count).fill({ fields: { event: type } }));
  },
);

test.each<[name: string, events: number, blockedMs: number, options: KeyedOptions, lineCount: number]>([
  ['overloaded', 1_500, 11_000, {}, 1],
  ['bounded', 1_500, 11_000, { capacity: 2_000 }, 0],
  ['quick', 1_500, 0, {}, 0],
  ['quiet', 10, 11_000, {}, 0],
])('a long wait is reported if a default queue has a backlog: %s', async (name, events, blockedMs, options, count) => {
  const { settle, start } = createDeployment('a local store');
  const definition = define(name);
  const { system, clock, logged } = await start([keyed(definition, options)]);
  const ref = system.actor(definition, 'a');
  const sent = Array.from({ length: events }, () => ref.send({ type: 'close' }));
  clock.stall(blockedMs);
  await settle(Promise.all(sent));
  expect(logged('long_queue')).toHaveLength(count);
});
