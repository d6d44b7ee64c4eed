/** `system.keys` finds the actors whose task or timer is no longer retried. */
// @module-tag slow
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { createMachine, fromPromise } from 'xstate';
import { defineActor, keyed } from '../../../../../index.ts';
import { createVirtualClock } from '../../../../../runtime/clock/virtualClock.ts';
import type { StoredDeadLetter } from '../../../../../runtime/core/messaging/deadLetterQueue.ts';
import { InternalLetters } from '../../../../../runtime/durable/keyed/queries/internalLetters.ts';
import { createDeployment, type StorageKind, storageKinds } from '../../../../support/durable/deployment.ts';

const setUp = async (kind: StorageKind) => {
  const bug = { isPresent: true };
  const run = (): void => {
    if (bug.isPresent) throw new Error('a bug');
  };
  const task = fromPromise(async () => run());
  const child = createMachine({ invoke: { src: task } });
  const machine = createMachine({
    initial: 'idle',
    on: { crash: { actions: run } },
    states: {
      idle: { on: { task: 'task', nested: 'nested', timer: 'timer', handled: 'handled', touch: {} } },
      task: { invoke: { src: task, onDone: 'idle' } },
      nested: { invoke: { src: child } },
      timer: { after: { 10: { target: 'idle', actions: run } } },
      handled: { invoke: { src: task, onError: { actions: () => {} } } },
    },
  });
  const order = defineActor({ name: 'order', machine, durable: { version: 1 } });
  const deployment = createDeployment(kind);
  const { settle, clock } = deployment;
  const process = await deployment.start([keyed(order)]);
  const send = (key: string, type = key) => settle(process.system.actor(order, key).send({ type }));
  const find = async (query: object = { abandoned: true }, { system } = process) =>
    (await settle(system.keys(order, query))).actors.map(({ key }) => key);
  await send('crash', 'touch');
  for (const key of ['task', 'nested', 'timer', 'handled', 'touch', 'crash']) await send(key);
  return { ...deployment, process, order, bug, find, abandonTimer: () => clock.advance(180_000) };
};

describe.each(storageKinds)('on %s', (kind) => {
  it('lists abandoned tasks and timers, but no retry, handled error or failed event', async () => {
    const { process, order, find, abandonTimer, settle, start } = await setUp(kind);
    expect(await find()).not.toContain('timer');
    await abandonTimer();
    expect(await find()).toEqual(['nested', 'task', 'timer']);
    expect(await find({ abandoned: false })).toEqual(['crash', 'handled', 'touch']);
    expect(await find({ abandoned: true, state: 'timer' })).toEqual(['timer']);
    const { actors } = await settle(process.system.keys(order, { after: 'nested' }));
    expect(actors.map(({ status, abandoned }) => [status, abandoned])).toEqual([
      ['active', true],
      ['active', true],
      ['active', undefined],
    ]);
    await process.stop();
    expect(await find({ abandoned: true }, await start([keyed(order)]))).toEqual(['nested', 'task', 'timer']);
  });

  it('stops listing an actor once its dead letter is resent', async () => {
    const { process, order, bug, find, abandonTimer, settle, clock } = await setUp(kind);
    await abandonTimer();
    expect(await find()).toHaveLength(3);
    bug.isPresent = false;
    await settle(process.system.deadLettersOf(order).resendAll());
    await clock.advance(1_000);
    expect(await find()).toEqual([]);
  });

  it('still lists a failed task whose dead letter was discarded', async () => {
    const { process, order, find, abandonTimer, settle } = await setUp(kind);
    await abandonTimer();
    const queue = process.system.deadLettersOf(order);
    for (const { number } of (await settle(queue.list())).letters) await settle(queue.remove(number));
    expect(await find()).toEqual(['nested', 'task']);
    await settle(process.system.forget(order, 'task'));
    expect(await find()).toEqual(['nested']);
  });
});

it('the tracked keys match the queue after any additions, removals and renumberings', async () => {
  const operation = fc.oneof(
    { arbitrary: fc.record({ add: fc.constantFrom('a', 'b', 'c', 'd'), isInternal: fc.boolean() }), weight: 5 },
    { arbitrary: fc.record({ remove: fc.nat() }), weight: 3 },
    { arbitrary: fc.constant('recreate' as const), weight: 1 },
  );
  const property = fc.asyncProperty(fc.array(fc.array(operation)), async (rounds) => {
    let letters: StoredDeadLetter[] = [];
    let [number, atMs] = [0, 0];
    const tracker = new InternalLetters({
      clock: createVirtualClock(),
      letters: {
        list: async (_, { after = 0 } = {}) => ({
          total: letters.length,
          letters: letters.filter((letter) => letter.number > after).slice(0, 2),
        }),
        find: async (wanted) => letters.find((letter) => letter.number === wanted),
      },
    });
    for (const operations of rounds) {
      for (const step of operations) {
        if (step === 'recreate') [letters, number] = [[], 0];
        else if ('remove' in step) letters.splice(step.remove % (letters.length || 1), 1);
        else {
          const { add: key, isInternal } = step;
          letters.push({ number: ++number, atMs: ++atMs, key, isInternal, event: { type: 'a' }, reason: 'crashed' });
        }
      }
      expect(await tracker.readKeys()).toEqual(
        new Set(letters.flatMap(({ key, isInternal }) => (isInternal ? key : []))),
      );
    }
  });
  await fc.assert(property);
});

it('reading many dead letters lets the event loop run', async () => {
  const letter = { atMs: 0, key: 'a', event: { type: 'a' }, reason: 'crashed' } as const;
  const letters = Array.from({ length: 250 }, (_, index) => ({ ...letter, number: index + 1 }));
  let turns = 0;
  const immediate = (run: () => void): void => {
    turns++;
    run();
  };
  await new InternalLetters({
    clock: { after: createVirtualClock().after, immediate },
    letters: {
      list: async (_, { after = 0, limit = 0 } = {}) => ({ total: 250, letters: letters.slice(after, after + limit) }),
      find: async () => undefined,
    },
  }).readKeys();
  expect(turns).toBe(2);
});
