/** What a sender retries, and with which batch number and fencing token. */
import { expect, test } from 'vitest';
import { AskTimeoutError, LeaseLostError } from '../../../../bus/errors.ts';
import { createVirtualClock } from '../../../../runtime/clock/virtualClock.ts';
import { failed, handled } from '../../../../runtime/core/messaging/envelope.ts';
import { StaleFenceError } from '../../../../runtime/durable/activation/deduplication.ts';
import { KeyedRouter } from '../../../../runtime/durable/keyed/router.ts';
import type { BatchRequest } from '../../../../runtime/durable/keyed/rpc.ts';

const event = { type: 'pay' };

/** The receiver fails with the given errors, and then accepts everything. */
const setUp = (...errors: Error[]) => {
  const clock = createVirtualClock({ startMs: 0 });
  const batches: BatchRequest[] = [];
  const deliver = async (batch: BatchRequest) => {
    batches.push(batch);
    if (errors.length > 0) throw errors.shift();
    return { outcomes: [handled] };
  };
  const router = new KeyedRouter('sender', clock, deliver, () => {});
  const send = async (options = {}) =>
    (await Promise.all([router.send('a', 'a', event, options), clock.advance(300_000)]))[0];
  return { batches, send };
};

const outboxEvent = (from = 'outbox') => {
  const fence = {
    of: 'shard',
    number: 1,
    renew: async (above: number) => {
      fence.number = above + 1;
    },
  };
  return { event, origin: { from, number: 1, isSettled: false }, mayLeave: true, fence };
};

test('a retry keeps its number, and is marked as repeated only after a timeout', async () => {
  const { batches, send } = setUp(new LeaseLostError('order'), new AskTimeoutError('order', 'keyed', 1));
  expect([await send(), await send()]).toEqual([handled, handled]);
  expect(batches.map(({ number }) => number)).toEqual([1, 1, 1, 2]);
  expect(batches.map(({ isRepeated }) => isRepeated === true)).toEqual([false, false, true, false]);
});

test('a sender that still owns its actor renews a stale token', async () => {
  const { batches, send } = setUp(new StaleFenceError({ shard: 7 }));
  expect(await send({ stored: outboxEvent() })).toBe(handled);
  expect(batches.map(({ fences }) => fences)).toEqual([{ shard: 1 }, { shard: 8 }]);
});

test('a sender that has lost its actor does not retry', async () => {
  const { batches, send } = setUp(new LeaseLostError('order'));
  const stored = outboxEvent();
  const outcome = send({ stored });
  stored.mayLeave = false;
  expect([await outcome, batches.length]).toEqual([failed('away'), 1]);
});

test('a receiver may forget an event only after its sender has committed the delivery', async () => {
  const { batches, send } = setUp();
  const stored = outboxEvent();
  await send({ stored });
  await send({ stored: outboxEvent('second') });
  stored.origin.isSettled = true;
  await send({ stored: outboxEvent('third') });
  expect(batches.map(({ settled }) => settled)).toEqual([[], [], [{ from: 'outbox', number: 1 }]]);
});
