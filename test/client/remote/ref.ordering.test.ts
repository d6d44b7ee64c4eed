/** Requests on one reference reach the server in order, even if some are retried, rejected or time out. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { type ConnectOptions, connect } from '../../../client/remote/index.ts';

/** The server responds with the given statuses first, and then handles every event. */
const setUp = (...statuses: number[]) => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  onTestFinished(() => void vi.useRealTimers());
  const events: string[] = [];
  const ids: unknown[] = [];
  const fetch: ConnectOptions['fetch'] = async (_url, { body, headers }) => {
    events.push(JSON.parse(String(body)).type);
    ids.push(headers['idempotency-key']);
    const status = statuses.shift();
    return status === undefined ? Response.json({ outcome: 'handled' }) : new Response(null, { status });
  };
  return { ref: connect('/actors', { fetch }).actor('counter', 'a'), events, ids };
};

test('a later event waits for the retry of an earlier one, which reuses its idempotency key', async () => {
  const { ref, events, ids } = setUp(503);
  const results = Promise.all([ref.send({ type: 'first' }), ref.send({ type: 'second' })]);
  await vi.advanceTimersByTimeAsync(200);
  expect(await results).toEqual([true, true]);
  expect(events).toEqual(['first', 'first', 'second']);
  expect(ids.map((id) => id === ids[0])).toEqual([true, true, false]);
});

test('a rejected event does not affect the next one', async () => {
  const { ref } = setUp(403);
  const results = await Promise.allSettled([ref.send({ type: 'first' }), ref.send({ type: 'second' })]);
  expect(results).toMatchObject([{ reason: { status: 403 } }, { value: true }]);
});

test('an event that times out in the queue is never sent, and the next one still waits', async () => {
  const { ref, events } = setUp(503);
  const results = Promise.all([
    ref.send({ type: 'first' }),
    ref.request({ type: 'expired' }, { withinMs: 10 }),
    ref.send({ type: 'third' }),
  ]);
  await vi.advanceTimersByTimeAsync(200);
  expect(await results).toEqual([true, { outcome: 'unknown', id: expect.any(String) }, true]);
  expect(events).toEqual(['first', 'first', 'third']);
});
