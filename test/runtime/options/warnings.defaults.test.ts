/** Released defaults that can surprise: each warns once, and only an application that depends on it. */
// @module-tag slow
import { expect, test } from 'vitest';
import { createMachine, setup } from 'xstate';
import { action, defineActor, httpHandler, type KeyedOptions, keyed } from '../../../index.ts';
import { createDeployment } from '../../support/durable/deployment.ts';
import { captureWarnings } from '../../support/runtime/warnings.ts';

/** Each test uses new names, because a warning is emitted only once for each name. */
const define = (name: string, context: object = {}) =>
  defineActor({
    name,
    machine: createMachine({ context, initial: 'open', states: { open: { on: { close: 'closed' } }, closed: {} } }),
    durable: { version: 1 },
  });

test.each<[name: string, context: object, options: KeyedOptions, warningCount: number]>([
  ['exposed', { margin: 5 }, {}, 1],
  ['projected', { margin: 5 }, { project: (view) => view }, 0],
  ['empty', {}, {}, 0],
])('a missing projection is reported when a remote caller reads data: %s', async (name, context, options, count) => {
  const warnings = captureWarnings();
  const { settle, start } = createDeployment('a local store');
  const definition = define(name, context);
  const { system } = await start([keyed(definition, options)]);
  const handler = httpHandler(system, { [name]: definition }, { authorize: () => true });
  await settle(system.actor(definition, 'a').send({ type: 'close' }));
  expect(warnings).toEqual([]);
  for (const _ of ['first', 'second'])
    expect((await settle(handler(new Request(`http://app/${name}/a`)))).status).toBe(200);
  expect(warnings).toEqual(Array(count).fill(expect.stringContaining(`Remote callers of '${name}' see its whole`)));
});

test.each([
  ['unknown', 'reopen', 1],
  ['known', 'close', 0],
])(
  'an outbox event that the receiver ignores becomes a dead letter, with a warning if its type is unknown: %s',
  async (name, type, count) => {
    const warnings = captureWarnings();
    const { clock, settle, start } = createDeployment('a local store');
    const receiver = define(name);
    const sender = defineActor({
      name: 'sender',
      machine: setup({ actions: { pass: action() } }).createMachine({ on: { go: { actions: 'pass' } } }),
      effects: (world) => ({ pass: () => void world.actor(receiver, 'a').send({ type }) }),
      durable: { version: 1 },
    });
    const { system } = await start([keyed(receiver), keyed(sender)]);
    for (const _ of ['first', 'second']) await settle(system.actor(sender, 'a').send({ type: 'go' }));
    await clock.advance(1_000);
    // The receiver handles the first `close`, and ignores only the second.
    expect((await settle(system.deadLettersOf(receiver).list())).letters).toHaveLength(1 + count);
    expect(warnings).toEqual(Array(count).fill(expect.stringContaining(`An outbox event for '${name}' became a dead`)));
  },
);

test.each<[name: string, events: number, blockedMs: number, options: KeyedOptions, warningCount: number]>([
  ['overloaded', 1_500, 11_000, {}, 1],
  ['bounded', 1_500, 11_000, { capacity: 2_000 }, 0],
  ['quick', 1_500, 0, {}, 0],
  ['quiet', 10, 11_000, {}, 0],
])('a long wait is reported if a default queue has a backlog: %s', async (name, events, blockedMs, options, count) => {
  const warnings = captureWarnings();
  const { settle, start } = createDeployment('a local store');
  const definition = define(name);
  const { system, clock } = await start([keyed(definition, options)]);
  const ref = system.actor(definition, 'a');
  const sent = Array.from({ length: events }, () => ref.send({ type: 'close' }));
  clock.stall(blockedMs);
  await settle(Promise.all(sent));
  expect(warnings).toEqual(Array(count).fill(expect.stringContaining(`An event for '${name}' waited more than 10 s`)));
});
