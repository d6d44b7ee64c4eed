/** Which sequences of responses give a certain result. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { connect } from '../../../client/remote/index.ts';

const ours = (status: number, code: string) => Response.json({ error: { code, message: '', details: {} } }, { status });
const foreign = (status: number, headers = {}) => new Response('<h1>Error</h1>', { status, headers });
const failed = (reason: string) => Response.json({ outcome: 'failed', reason }, { status: 500 });

/** The server gives these responses first, and then handles the event. */
const send = (responses: Response[]) => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'Date'], now: 0 });
  onTestFinished(() => void vi.useRealTimers());
  const ids: unknown[] = [];
  const app = connect('/actors', {
    fetch: async (_url, { headers }) => {
      ids.push(headers['idempotency-key']);
      return responses.shift() ?? Response.json({ outcome: 'handled' });
    },
  });
  return {
    ids,
    result: app
      .actor('counter', 'a')
      .request({ type: 'add' })
      .catch(() => ({ outcome: 'rejected' })),
  };
};

test.each([
  ["a proxy's 500", 'handled', [foreign(500)]],
  ["a proxy's 404", 'handled', [foreign(404)]],
  ["a proxy's 200", 'handled', [Response.json({ outcome: 'ok' })]],
  ["a proxy's JSON error", 'handled', [Response.json({ error: { code: 'INTERNAL', message: '' } }, { status: 500 })]],
  ['overload', 'handled', [ours(503, 'OVERLOADED')]],
  ['a crash', 'failed', [foreign(502), failed('crashed')]],
  ["the handler's 404", 'rejected', [ours(404, 'NOT_FOUND')]],
  ['a failure of authorize', 'rejected', [ours(500, 'INTERNAL')]],
  ["a middleware's 401", 'rejected', [foreign(401)]],
  ['a rejection after shed attempts', 'rejected', [foreign(429), ours(503, 'OVERLOADED'), ours(403, 'FORBIDDEN')]],
  ['a reused id after a lost response', 'rejected', [foreign(502), ours(422, 'REQUEST_ID_REUSED')]],
  ['a rejection after a lost response', 'unknown', [foreign(502), ours(403, 'FORBIDDEN')]],
  ['a 401 after a timeout', 'unknown', [Response.json({ outcome: 'unknown' }), foreign(401)]],
  ['an unreadable state after a lost response', 'unknown', [foreign(502), failed('unreadable')]],
])('%s ends as %s', async (_, outcome, responses) => {
  const { result, ids } = send(responses);
  await vi.advanceTimersByTimeAsync(1_000);
  expect(await result).toMatchObject(outcome === 'unknown' ? { outcome, id: ids[0] } : { outcome });
  expect(new Set(ids).size).toBe(1);
});

test.each([
  ['10', 'handled'],
  [new Date(10_000).toUTCString(), 'handled'],
  ['99999999999', 'unknown'],
])('Retry-After: %s delays the next attempt', async (delay, outcome) => {
  const { result, ids } = send([foreign(429, { 'retry-after': delay })]);
  await vi.advanceTimersByTimeAsync(10_000);
  expect(ids).toHaveLength(1);
  await vi.advanceTimersByTimeAsync(20_000);
  expect(await result).toMatchObject({ outcome });
});

test('an unknown option is refused with the nearest one', async () => {
  const fetch = async () => Response.json({ outcome: 'handled' });
  expect(() => connect('/actors', { fetcher: fetch } as object)).toThrow(/fetcher.* fetch$/);
  const counter = connect('/actors', { fetch }).actor('counter', 'a');
  await expect(counter.request({ type: 'add' }, { idempotency_key: 'x' } as object)).rejects.toThrow(
    /idempotency_key.* id$/,
  );
});
