import { setImmediate } from 'node:timers/promises';
import { expect, it, onTestFinished, vi } from 'vitest';
import { Yielder } from '../../../replication/replica/yielder.ts';
import { createVirtualClock } from '../../../runtime/clock/virtualClock.ts';

it('a whole batch of files can yield at once without a warning from Node.js', async () => {
  const onWarning = vi.fn();
  process.on('warning', onWarning);
  onTestFinished(() => void process.off('warning', onWarning));
  const clock = createVirtualClock({ startMs: 0 });
  const yielder = new Yielder(clock, new AbortController().signal, 0);
  await Promise.all([...Array.from({ length: 100 }, () => yielder.yieldIfDue()), clock.advance(1)]);
  await setImmediate();
  expect(onWarning).not.toHaveBeenCalled();
});
