/** Dead letters are resent in batches, through the library and through the RPC method of the CLI and the web UI. */
// @module-tag slow
import { join } from 'node:path';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { type AnyEventObject, createMachine } from 'xstate';
import { askVerb } from '../../../bus/askVerb.ts';
import { type ChildDefinition, defineActor, defineJob, jobs, keyed, singleton } from '../../../index.ts';
import { type ResendRequest, resendLetters } from '../../../protocol/supervisor/letterBatches.ts';
import { type EventOutcome, failed, handled } from '../../../runtime/core/messaging/envelope.ts';
import { KeyedRouter } from '../../../runtime/durable/keyed/router.ts';
import { openApplicationStore } from '../../../storage/sqlite/store.ts';
import { Transactions } from '../../../storage/sqlite/transactions.ts';
import { createDeployment, type StorageKind, storageKinds } from '../../support/durable/deployment.ts';
import { wasHandled } from '../../support/durable/sends.ts';
import { connectOperator } from '../../support/runtime/operator.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const numbers = Array.from({ length: 70 }, (_, number) => number);

const createApplication = () => {
  const state = { isBroken: true, stillFailing: -1, seen: [] as number[] };
  const work = (number: number): void => {
    if (state.isBroken || number === state.stillFailing) throw new Error('a bug');
    state.seen.push(number);
  };
  const book = ({ event }: { event: AnyEventObject }): void => work(event.number);
  const machine = createMachine({ on: { book: { actions: book } } });
  const order = defineActor({ name: 'order', machine, durable: { version: 1 } });
  return { state, order, hook: defineJob({ name: 'hook', run: work }) };
};

const layouts = ['many keys', 'one key', 'a low capacity', 'a singleton', 'a lane', 'ordered lanes'] as const;

/** Starts an application in which every number has become a dead letter, and repairs it. */
const openWithLetters = async (kind: StorageKind, layout: (typeof layouts)[number], hasFile = false) => {
  const { clock, settle, start } = createDeployment(kind);
  const { state, order, hook } = createApplication();
  const isPool = layout === 'a lane' || layout === 'ordered lanes';
  const lanes = layout === 'ordered lanes' ? { lanes: { ordered: true } } : {};
  const createChild = (): ChildDefinition => {
    if (isPool) return jobs(hook, { workers: 32, isolation: 'inline', keepMs: 3_600_000, ...lanes });
    return layout === 'a singleton'
      ? singleton(order)
      : keyed(order, layout === 'a low capacity' ? { capacity: 3 } : {});
  };
  const store = hasFile ? openApplicationStore(join(temporaryDirectory(), 'store.db'), { clock }) : undefined;
  const { system, hub, stop } = await start([createChild()], { store });
  onTestFinished(() => stop().finally(() => store?.close()));
  for (const number of numbers) {
    const key = layout === 'many keys' ? `key-${number}` : 'a';
    const lane = layout === 'ordered lanes' ? `lane-${number % 2}` : 'lane';
    const event = { type: 'book', number };
    if (isPool)
      await settle(
        system
          .pool(hook)
          .lane(lane)
          .submit(number, { id: `job-${number}` }),
      );
    else if (layout === 'a singleton') await settle(wasHandled(system.actor(order).send(event)));
    else await settle(system.actor(order, key).request(event));
  }
  await clock.advance(10_000);
  const queue = isPool ? system.deadLettersOf(hook) : system.deadLettersOf(order);
  expect((await settle(queue.list())).total).toBe(numbers.length);
  state.isBroken = false;
  const bus = connectOperator(hub, clock);
  const ask = (request: ResendRequest) =>
    askVerb(bus, 'one', 'actor.resend', { id: isPool ? 'one/hook' : 'one/order', ...request }, { timeoutMs: 30_000 });
  const resendAsOperator = async (send = ask) => {
    const results = [];
    const listed = (await queue.list()).letters.map(({ number }) => number);
    for await (const result of resendLetters(listed, send, () => clock.elapsed())) results.push(result);
    return results;
  };
  const resendAll = {
    library: async () => (await queue.resendAll()).handled,
    operator: async () => (await resendAsOperator()).filter(({ outcome }) => outcome === 'handled').length,
  };
  return { clock, settle, state, queue, ask, resendAsOperator, resendAll };
};

describe.each(['library', 'operator'] as const)('resending through the %s', (way) => {
  test.each(['many keys', 'one key', 'a singleton', 'a lane'] as const)('shares commits, with %s', async (layout) => {
    const { settle, resendAll, queue } = await openWithLetters('a local store', layout, true);
    const commits = vi.spyOn(Transactions.prototype, 'writeTogether');
    onTestFinished(() => commits.mockRestore());
    expect(await settle(resendAll[way]())).toBe(numbers.length);
    expect(commits.mock.calls.length).toBeGreaterThan(0);
    expect(commits.mock.calls.length).toBeLessThan(numbers.length / 2);
    expect((await settle(queue.list())).total).toBe(0);
  });

  describe.each(storageKinds)('on %s', (kind) => {
    test.each(['one key', 'a low capacity', 'a singleton'] as const)(
      'keeps the order past a letter that fails again, with %s',
      async (layout) => {
        const { settle, resendAll, queue, state } = await openWithLetters(kind, layout);
        state.stillFailing = 40;
        expect(await settle(resendAll[way]())).toBe(numbers.length - 1);
        expect(state.seen).toEqual(numbers.filter((number) => number !== 40));
        expect((await settle(queue.list())).letters).toMatchObject([{ event: { number: 40 } }]);
      },
    );

    test('keeps the order of each ordered lane', async () => {
      const { clock, settle, resendAll, state } = await openWithLetters(kind, 'ordered lanes');
      expect(await settle(resendAll[way]())).toBe(numbers.length);
      await clock.advance(10_000);
      for (const isInLane of [0, 1].map((lane) => (number: number) => number % 2 === lane))
        expect(state.seen.filter(isInLane)).toEqual(numbers.filter(isInLane));
    });
  });
});

test.each(storageKinds)('concurrent calls of resendAll handle and count each letter once, on %s', async (kind) => {
  const { settle, resendAll, state } = await openWithLetters(kind, 'one key');
  const [first, second] = await settle(Promise.all([resendAll.library(), resendAll.library()]));
  expect([first + second, state.seen]).toEqual([numbers.length, numbers]);
});

test('an operator resends every letter in order to an application that ignores `following`', async () => {
  const { settle, resendAsOperator, ask, state } = await openWithLetters('a local store', 'one key');
  const results = await settle(resendAsOperator(({ letter }) => ask({ letter })));
  expect([results.map(({ number }) => number - 1), state.seen]).toEqual([numbers, numbers]);
});

test('a batch ends before a letter that has been removed', async () => {
  const { settle, queue, ask, state } = await openWithLetters('a local store', 'one key');
  await settle(queue.remove(3));
  expect(await settle(ask({ letter: 1, following: [2, 3, 4] }))).toMatchObject({ following: [{ outcome: 'handled' }] });
  await expect(settle(ask({ letter: 3, following: [4] }))).rejects.toMatchObject({ code: 'NOT_FOUND' });
  expect(state.seen).toEqual([0, 1]);
});

test('no job of an ordered lane is resent after one whose outcome is unknown', async () => {
  const { settle, queue } = await openWithLetters('a local store', 'ordered lanes');
  const send = vi.spyOn(KeyedRouter.prototype, 'send').mockResolvedValue(failed('away'));
  onTestFinished(() => send.mockRestore());
  expect(await settle(queue.resendAll({ lane: 'lane-0' }))).toEqual({ handled: 0, left: numbers.length / 2 });
  expect(send).toHaveBeenCalledTimes(1);
});

test("another lane's answer does not let a job overtake one whose outcome is unknown", async () => {
  const { settle, queue } = await openWithLetters('a local store', 'ordered lanes');
  const isInFirstLane = (key: string): boolean => key.startsWith('~lane-0~');
  const send = vi
    .spyOn(KeyedRouter.prototype, 'send')
    .mockImplementation(async (_token, key) => (isInFirstLane(key) ? failed('away') : handled));
  onTestFinished(() => send.mockRestore());
  expect((await settle(queue.resendAll())).handled).toBeGreaterThan(0);
  expect(send.mock.calls.filter(([, key]) => isInFirstLane(key))).toHaveLength(1);
});

test("a resent letter does not overtake an unanswered one in its actor's queue", async () => {
  const { clock, settle } = createDeployment();
  const router = new KeyedRouter(
    'one',
    clock,
    async ({ sender }) => {
      if (sender === '!first') throw new Error('the owner is unreachable');
      return { outcomes: [handled] };
    },
    () => {},
  );
  const send = (request: string): Promise<EventOutcome> =>
    router.send('a', 'a', { type: 'book' }, { request, resent: {} });
  const first = send('!first');
  await clock.advance(1);
  expect(await settle(Promise.all([first, send('!second')]))).toEqual([failed('away'), failed('away')]);
  expect(await settle(send('!second'))).toEqual(handled);
});
