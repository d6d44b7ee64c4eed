/** `system.keys` finds the actors whose task or timer is no longer retried. */
// @module-tag slow

import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { createMachine, fromPromise } from 'xstate';
import { defineActor, keyed } from '../../../../../index.ts';
import type { StoredDeadLetter } from '../../../../../runtime/core/messaging/deadLetterQueue.ts';
import { LetterIndex } from '../../../../../runtime/durable/keyed/queries/letterIndex.ts';
import { withoutPauses } from '../../../../../storage/turns.ts';
import { createDeployment, type StorageKind, storageKinds } from '../../../../support/durable/deployment.ts';
import { wasHandled } from '../../../../support/durable/sends.ts';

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
  const order = defineActor({ name: 'order', machine, durable: { version: 1 }, restore: { idempotent: [] } });
  const deployment = createDeployment(kind);
  const { settle, clock } = deployment;
  const process = await deployment.start([keyed(order)]);
  const send = (key: string, type = key) => settle(wasHandled(process.system.actor(order, key).send({ type })));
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

/** A queue whose letters a test changes directly. It counts the letters that it hands out. */
const createQueue = () => {
  const queue = {
    letters: [] as StoredDeadLetter[],
    lastNumber: 0,
    nowMs: 0,
    readCount: 0,
    add(key: string, isInternal: boolean): void {
      const numbers = { number: ++queue.lastNumber, atMs: ++queue.nowMs };
      queue.letters.push({ ...numbers, key, isInternal, event: { type: 'a' }, reason: 'crashed' });
    },
    read(isWanted: (number: number) => boolean): StoredDeadLetter | undefined {
      queue.readCount++;
      return queue.letters.find(({ number }) => isWanted(number));
    },
    extent: async () => ({ lastNumber: queue.lastNumber, count: queue.letters.length }),
    next: async (after: number) => queue.read((number) => number > after),
    find: async (wanted: number) => queue.read((number) => number === wanted),
  };
  return queue;
};

it('the tracked keys match the queue after any additions, removals and renumberings', async () => {
  const key = fc.constantFrom('a', 'b', 'c', 'd');
  const operation = fc.oneof(
    { arbitrary: fc.record({ add: key, isInternal: fc.boolean() }), weight: 5 },
    { arbitrary: fc.record({ remove: fc.nat() }), weight: 3 },
    { arbitrary: fc.constant('recreate' as const), weight: 1 },
  );
  const round = fc.record({ operations: fc.array(operation), listedKeys: fc.array(key) });
  const property = fc.asyncProperty(fc.array(round), async (rounds) => {
    const queue = createQueue();
    const tracker = new LetterIndex(queue, withoutPauses, ({ key, isInternal }) => (isInternal ? key : undefined));
    const lister = new LetterIndex(queue, withoutPauses, (letter) => letter.key);
    for (const { operations, listedKeys } of rounds) {
      for (const step of operations) {
        if (step === 'recreate') Object.assign(queue, { letters: [], lastNumber: 0 });
        else if ('remove' in step) queue.letters.splice(step.remove % (queue.letters.length || 1), 1);
        else queue.add(step.add, step.isInternal);
      }
      await tracker.update();
      await tracker.confirm(listedKeys);
      expect(listedKeys.filter((listed) => tracker.has(listed))).toEqual(
        listedKeys.filter((listed) => queue.letters.some((letter) => letter.isInternal && letter.key === listed)),
      );
      expect(await Promise.all(listedKeys.map((listed) => lister.numbersOf(listed)))).toEqual(
        listedKeys.map((listed) => queue.letters.filter((letter) => letter.key === listed).map(({ number }) => number)),
      );
    }
  });
  await fc.assert(property, { numRuns: 1_000 });
});

it('dead letters are read once and in turns, and a removal costs only the lookups for the listed actors', async () => {
  const queue = createQueue();
  for (let count = 0; count < 250; count++) queue.add(`key${count}`, true);
  let turnCount = 0;
  const tracker = new LetterIndex(queue, { enter: () => void turnCount++ }, ({ key }) => key);
  await tracker.update();
  expect([queue.readCount, turnCount]).toEqual([250, 250]);
  queue.readCount = 0;
  queue.letters = queue.letters.slice(1, -1);
  await tracker.update();
  await tracker.confirm(['key0', 'key1']);
  expect(['key0', 'key1', 'key249'].filter((key) => tracker.has(key))).toEqual(['key1']);
  expect(queue.readCount).toBeLessThan(10);
});
