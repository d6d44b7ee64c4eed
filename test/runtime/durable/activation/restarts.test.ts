/** The backoff between the restarts of a keyed actor or singleton. */
import { expect, test } from 'vitest';
import { createVirtualWorld } from '../../../../index.ts';
import { Restarts } from '../../../../runtime/durable/activation/restarts.ts';

test('the delay doubles with each crash, until the machine handles an event or runs for long enough', async () => {
  const { clock, world } = createVirtualWorld();
  const restarts = new Restarts();
  const backoff = { minMs: 100, maxMs: 500, jitter: 0, resetAfterMs: 10_000 };
  const crash = () =>
    restarts.onCrashed({ name: 'order', world }, 'order/1', { type: 'killed', signal: 'SIGKILL' }, backoff);
  expect([crash(), crash(), crash(), crash()]).toEqual([100, 200, 400, 500]);
  restarts.reset();
  expect(crash()).toBe(100);
  await clock.advance(100 + 10_000);
  expect(crash()).toBe(200);
  await clock.advance(200 + 10_001);
  expect(crash()).toBe(100);
});
