/** When an event may leave the outbox, and what must wait behind it. */
import { expect, test, vi } from 'vitest';
import { IsochronError } from '../../../../index.ts';
import { type ActorRouter, nullRouter } from '../../../../runtime/core/messaging/recipient.ts';
import { Outbox } from '../../../../runtime/durable/activation/outbox.ts';
import { getTimeSlices } from '../../../../runtime/durable/activation/timeSlices.ts';
import { WaitMonitor } from '../../../../runtime/durable/activation/waitMonitor.ts';
import { testWorld } from '../../../support/runtime/runtime.ts';

const setUp = (overrides: Partial<ActorRouter> = {}) => {
  const { clock, world } = testWorld();
  const sent: string[] = [];
  const router: ActorRouter = {
    ...nullRouter,
    lastingPlace: (id) => id,
    bring: async (_, events) => {
      sent.push(...events.map(({ event }) => event.type));
      return events.map(() => true);
    },
    send: (_, { type }) => {
      sent.push(`${type} directly`);
      return true;
    },
    request: async (_, { type }) => {
      sent.push(type);
      return { outcome: 'failed', reason: 'crashed' };
    },
    ...overrides,
  };
  const waits = new WaitMonitor(world, 'node/order', 'order');
  const hooks = { maySend: () => true, onChange: () => {}, checkSpace: () => {}, timeSlices: getTimeSlices(clock) };
  const outbox = new Outbox({ ...world, ...hooks, router, waits, fence: undefined }, undefined);
  const commit = async (meanwhile = () => {}): Promise<void> => {
    outbox.acceptDispatch();
    outbox.beginCommit();
    meanwhile();
    outbox.onCommitted();
    await clock.advance(0);
  };
  const action = outbox.createRouter(() => '');
  void action.send('a', { type: 'first' });
  return { clock, outbox, sent, commit, action, task: outbox.createRouter(() => undefined) };
};

test('an event that is added during a commit waits for the next one', async () => {
  const { outbox, sent, commit, action } = setUp();
  await commit(() => {
    void action.send('a', { type: 'second' });
    outbox.acceptDispatch();
  });
  expect(sent).toEqual(['first']);
  await commit();
  expect(sent).toEqual(['first', 'second']);
});

test("a task's events and requests wait only for earlier events to the same receiver", async () => {
  const { clock, sent, commit, task } = setUp();
  for (const to of ['a', 'b']) {
    void task.send(to, { type: `event to ${to}` });
    void task.request?.(to, { type: `request to ${to}` });
  }
  await clock.advance(0);
  expect(sent.splice(0)).toEqual(['event to b directly', 'request to b']);
  await commit();
  expect(sent).toEqual(['first', 'event to a', 'request to a']);
});

test.each([
  ['with', 'a'],
  ['without', 'b'],
])("a task's unawaited events and requests keep their order, %s an earlier event in the outbox", async (_, to) => {
  const { sent, commit, task } = setUp();
  const types = ['send 1', 'request 2', 'send 3', 'request 4', 'request 5', 'send 6'];
  const calls = types.map((type) => (type.startsWith('send') ? task.send(to, { type }) : task.request?.(to, { type })));
  await commit();
  await Promise.all(calls);
  expect(sent.filter((type) => type !== 'first').map((type) => type.replace(' directly', ''))).toEqual(types);
  expect(task.send(to, { type: 'later' })).toBe(true);
});

test('an event that waits behind a request is not sent once the outbox has closed', async () => {
  const { outbox, sent, commit, task } = setUp({ bring: () => new Promise(() => {}) });
  const calls = [task.request?.('a', { type: 'request' }), task.send('a', { type: 'event' })];
  await commit();
  outbox.close();
  expect([await Promise.all(calls), sent]).toEqual([[{ outcome: 'failed', reason: 'stopped' }, false], []]);
});

test('a closed outbox sends nothing, and leaves its events to the next owner', async () => {
  const { outbox, sent, commit, task } = setUp();
  await commit(() => outbox.close());
  expect(await task.request?.('b', { type: 'request' })).toEqual({ outcome: 'failed', reason: 'stopped' });
  expect([sent, outbox.isEmpty]).toEqual([[], false]);
});

test.each(['NOT_FOUND', 'UNAVAILABLE'])('an event stays in the outbox after ten minutes of %s', async (code) => {
  const { clock, outbox, sent, commit } = setUp({
    bring: () => Promise.reject(new IsochronError(code, 500, 'failed')),
  });
  await commit();
  await clock.advance(600_000);
  expect([outbox.isEmpty, sent]).toEqual([false, []]);
});

test('each receiver gets only its own events, and an event is settled once its delivery is committed', async () => {
  const bring = vi.fn<NonNullable<ActorRouter['bring']>>(async (to) => [to === 'a' || undefined]);
  const { action, commit } = setUp({ bring });
  void action.send('b', { type: 'second' });
  for (const isSettled of [false, true]) {
    await commit();
    expect(bring.mock.calls.map(([to, events]) => [to, ...events.map(({ origin }) => origin)])).toMatchObject([
      ['a', { number: 1, isSettled }],
      ['b', { number: 2, isSettled: false }],
    ]);
  }
});
