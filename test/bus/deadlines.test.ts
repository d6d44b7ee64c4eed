/** Request timeouts share timers under load, and leave none behind in an idle process. */
import { expect, test, vi } from 'vitest';
import { Deadlines } from '../../bus/deadlines.ts';
import { createVirtualClock } from '../../runtime/clock/virtualClock.ts';

const createRequest = (expire = () => {}) => ({ timeoutMs: 2_000, deadline: 0, expire: vi.fn(expire) });

test('an answered request leaves no timer to wake an idle process', () => {
  const clock = createVirtualClock();
  const deadlines = new Deadlines(clock);
  const request = createRequest();
  deadlines.add(request);
  deadlines.remove(request);
  expect(clock.pending()).toBe(0);
});

test('requests that follow each other quickly share a timer', () => {
  const clock = createVirtualClock();
  const startTimer = vi.spyOn(clock, 'after');
  const deadlines = new Deadlines(clock);
  for (let count = 0; count < 100; count++) {
    const request = createRequest();
    deadlines.add(request);
    deadlines.remove(request);
  }
  expect(startTimer).toHaveBeenCalledTimes(2);
});

test('a request that is sent while another one expires can still be answered', () => {
  const clock = createVirtualClock();
  const deadlines = new Deadlines(clock);
  const [cancelled, answered, unanswered] = [createRequest(), createRequest(), createRequest()];
  deadlines.add(
    createRequest(() => {
      deadlines.remove(cancelled);
      deadlines.add(answered);
      deadlines.add(unanswered);
    }),
  );
  deadlines.add(cancelled);
  clock.advanceSync(2_000);
  deadlines.remove(answered);
  clock.advanceSync(2_000);
  expect([cancelled, answered, unanswered].map(({ expire }) => expire.mock.calls.length)).toEqual([0, 0, 1]);
});
