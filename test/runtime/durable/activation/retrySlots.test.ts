import { expect, test } from 'vitest';
import { delay } from '../../../../index.ts';
import { createVirtualClock } from '../../../../runtime/clock/virtualClock.ts';
import { eventTimeoutMs, retryRequest } from '../../../../runtime/durable/activation/retryBudget.ts';
import { RetrySlots } from '../../../../runtime/durable/activation/retrySlots.ts';

const readCount = 200;
const roundTripMs = 100;

/** Starts many reads from an owner that is down. */
const startReads = () => {
  const clock = createVirtualClock({ startMs: 0 });
  const slots = new RetrySlots();
  const owner = { isUp: false };
  const outcomes: string[] = [];
  const read = async (): Promise<string> => {
    await delay(clock, roundTripMs);
    if (!owner.isUp) throw new Error('no owner');
    return 'state';
  };
  for (let index = 0; index < readCount; index++)
    retryRequest(clock, read, () => true, slots).then(
      (state) => outcomes.push(state),
      (error: Error) => outcomes.push(error.message),
    );
  return { clock, owner, outcomes };
};

test('waiting reads finish within a few round trips once the owner is back', async () => {
  const { clock, owner, outcomes } = startReads();
  await clock.advance(5_000);
  owner.isUp = true;
  await clock.advance(12 * roundTripMs);
  expect(outcomes).toEqual(Array(readCount).fill('state'));
});

test('waiting for a slot does not extend the timeout of a read', async () => {
  const { clock, outcomes } = startReads();
  await clock.advance(eventTimeoutMs - 1);
  expect(outcomes).toEqual([]);
  await clock.advance(1_000);
  expect(outcomes).toEqual(Array(readCount).fill('no owner'));
});
