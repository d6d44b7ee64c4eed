/** The keep-alive sends nothing while data is arriving, and replaces a silent connection. */
import { expect, test } from 'vitest';
import { keepAlive } from '../../../bus/nats/keepAlive.ts';
import { createVirtualClock } from '../../../runtime/clock/virtualClock.ts';

test('a connection is pinged after one silent interval, and replaced after three', async () => {
  const clock = createVirtualClock();
  const actions: string[] = [];
  const connection = {
    receivedBytes: () => Math.min(clock.elapsed(), 30_000),
    ping: () => actions.push(`ping at ${clock.elapsed()}`),
    reconnect: () => actions.push(`reconnect at ${clock.elapsed()}`),
  };
  keepAlive(clock, 3_000, connection, new AbortController().signal);
  await clock.advance(40_000);
  expect(actions).toEqual(['ping at 33000', 'reconnect at 39000']);
});
