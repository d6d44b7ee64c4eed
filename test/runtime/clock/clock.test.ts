/** Tests the real clock. */
import { AsyncLocalStorage } from 'node:async_hooks';
import { describe, expect, it, vi } from 'vitest';
import { createClock, delay } from '../../../index.ts';
import { createSuspendMeter } from '../../../runtime/clock/clock.ts';
import { createVirtualClock } from '../../../runtime/clock/virtualClock.ts';
import { atEndOfTurn } from '../../../timing/waiting.ts';

/** Intercepts uncaught exceptions while `work` runs, so that they do not reach the test runner. */
const whileCatching = async (caught: (error: Error) => void, work: () => Promise<void>): Promise<void> => {
  const listeners = process.listeners('uncaughtException');
  process.removeAllListeners('uncaughtException');
  process.on('uncaughtException', caught);
  try {
    await work();
  } finally {
    process.off('uncaughtException', caught);
    for (const listener of listeners) process.on('uncaughtException', listener);
  }
};

describe('the sleep meter', () => {
  const machine = () => {
    const time = { wall: 1_000_000, monotonic: 500, up: 90_000 };
    const slept = createSuspendMeter({
      wall: () => time.wall,
      monotonic: () => time.monotonic,
      uptime: () => time.up,
    });
    const pass = (ms: number) => {
      time.wall += ms;
      time.monotonic += ms;
      time.up += ms;
    };
    return { time, slept, pass };
  };

  it.each([0, 1])('reports no suspension if the uptime becomes unavailable after %i readings', (readings) => {
    let wall = 0;
    let remaining = readings;
    const uptime = () => (remaining-- > 0 ? 1_000 : undefined);
    const slept = createSuspendMeter({ wall: () => wall, monotonic: () => 0, uptime });
    wall += 60_000;
    expect(slept()).toBe(0);
  });

  it('counts each suspension once, however often it is read', () => {
    const { time, slept, pass } = machine();
    pass(10_000);
    expect(slept()).toBe(0);
    time.wall += 3_600_000;
    time.up += 3_600_000;
    expect([slept(), slept()]).toEqual([3_600_000, 3_600_000]);
    pass(5_000);
    time.wall += 60_000;
    time.up += 60_000;
    expect(slept()).toBe(3_660_000);
  });

  it('does not mistake a wall clock step for a suspension', () => {
    const { time, slept, pass } = machine();
    time.wall += 86_400_000;
    expect(slept()).toBe(0);
    pass(1_000);
    time.wall -= 90_000_000;
    expect(slept()).toBe(0);
    time.wall += 30_000;
    time.up += 30_000;
    expect(slept()).toBe(30_000);
  });
});

describe('the real clock', () => {
  it('follows the wall clock within a millisecond, with sub-millisecond precision', () => {
    const clock = createClock();
    const fractions = new Set<number>();
    let outside = 0;
    for (let i = 0; i < 20_000; i++) {
      const before = Date.now();
      const now = clock.now();
      if (now < before || now >= Date.now() + 1) outside++;
      fractions.add(now % 1);
    }
    expect(outside).toBe(0);
    expect(fractions.size).toBeGreaterThan(10);
  });

  it('runs the callbacks for the end of a turn before any of their microtasks', async () => {
    const clock = createClock();
    const order: string[] = [];
    const note = (name: string) => () => {
      order.push(name);
      queueMicrotask(() => order.push(`after ${name}`));
    };
    for (const name of ['a', 'b']) atEndOfTurn(clock, note(name));
    await new Promise((resolve) => setImmediate(resolve));
    expect(order).toEqual(['a', 'b', 'after a', 'after b']);
  });

  it('follows wall clock steps immediately', () => {
    const real = Date.now;
    try {
      let stepMs = 0;
      Date.now = () => real() + stepMs;
      const clock = createClock();
      clock.now();
      for (stepMs of [-3_600_000, 0, 86_400_000, 5, 0]) {
        const before = Date.now();
        const now = clock.now();
        expect(now).toBeGreaterThanOrEqual(before);
        expect(now).toBeLessThan(Date.now() + 1);
      }
    } finally {
      Date.now = real;
    }
  });

  it('never goes backwards unless the wall clock does', () => {
    const clock = createClock();
    let last = clock.now();
    let lastElapsed = clock.elapsed();
    let backwards = 0;
    for (let i = 0; i < 50_000; i++) {
      const [now, elapsed] = [clock.now(), clock.elapsed()];
      if (now < last || elapsed < lastElapsed) backwards++;
      [last, lastElapsed] = [now, elapsed];
    }
    expect(backwards).toBe(0);
  });

  it('never fires a timer early', async () => {
    const clock = createClock();
    const measureLateness = (delayMs: number) => {
      const dueMs = clock.elapsed() + delayMs;
      return new Promise<number>((resolve) => clock.after(delayMs, () => resolve(clock.elapsed() - dueMs)));
    };
    const lateness = await Promise.all([20, 0, 3.9, 7.2, 1.5, 12].map(measureLateness));
    expect(Math.min(...lateness)).toBeGreaterThanOrEqual(0);
  });

  it.each([
    { earlyTimer: 'kept', order: ['early', 'second', 'third'] },
    { earlyTimer: 'cancelled', order: ['second', 'third'] },
  ])('keeps the order of timers with the same delay when an early one is $earlyTimer', async ({ order }) => {
    const clock = createClock();
    for (let round = 0; round < 2; round++) {
      const fired: string[] = [];
      const now = vi.spyOn(performance, 'now');
      // These timers of Node surround the first timer, so that only that one reads a time before its deadline.
      setTimeout(() => now.mockReturnValue(earlyMs), 2);
      const earlyMs = performance.now() + 1.5;
      const early = clock.after(2, () => fired.push('early'));
      setTimeout(() => {
        now.mockRestore();
        if (!order.includes('early')) clock.cancel(early);
      }, 2);
      await new Promise((resolve) => {
        clock.after(2, () => fired.push('second'));
        clock.after(2, () => resolve(fired.push('third')));
      });
      expect(fired).toEqual(order);
    }
  });

  it('runs `soon` callbacks in order, after the current code and before any timer', async () => {
    const clock = createClock();
    const seen: string[] = [];
    await new Promise<void>((resolve) => {
      clock.after(0, () => {
        seen.push('timer');
        resolve();
      });
      clock.soon(() => {
        seen.push('first');
        clock.soon(() => seen.push('third'));
      });
      clock.soon(() => seen.push('second'));
      seen.push('now');
    });
    expect(seen).toEqual(['now', 'first', 'second', 'third', 'timer']);
  });

  it('does not run a cancelled timer, and ignores repeated or late cancellation', async () => {
    const clock = createClock();
    const cancelled = clock.after(0, () => expect.unreachable());
    clock.cancel(cancelled);
    clock.cancel(cancelled);
    await new Promise<void>((resolve) => {
      const timer = clock.after(1, () => {
        clock.cancel(timer);
        resolve();
      });
    });
  });

  it("refuses another clock's timer", () => {
    const timer = createVirtualClock().after(1, () => {});
    expect(() => createClock().cancel(timer)).toThrow(TypeError);
  });

  it.each([Number.NaN, Number.POSITIVE_INFINITY, -1, '5', undefined])('rejects the delay %s', (delayMs) => {
    const clock = createClock();
    expect(() => clock.after(delayMs as number, () => {})).toThrow(RangeError);
  });

  it.each([2 ** 31 - 1, 2 ** 31, 2 ** 32 + 5, 1e15])('does not overflow for a delay of %d ms', async (delayMs) => {
    const clock = createClock();
    const timer = clock.after(delayMs, () => expect.unreachable());
    await delay(clock, 5);
    clock.cancel(timer);
  });

  it("preserves the caller's async context in timers and `soon` callbacks", async () => {
    const clock = createClock();
    const owner = new AsyncLocalStorage<string>();
    const seen: unknown[] = [];
    await new Promise<void>((resolve) => {
      owner.run('election', () => {
        clock.soon(() => seen.push(owner.getStore()));
        clock.after(1, () => {
          seen.push(owner.getStore());
          clock.after(0, () => {
            seen.push(owner.getStore());
            resolve();
          });
        });
      });
    });
    expect(seen).toEqual(['election', 'election', 'election']);
  });

  it("reports a callback's error as an uncaught exception in its owner's context, and runs the other callbacks", async () => {
    const clock = createClock();
    const owner = new AsyncLocalStorage<string>();
    const seen: string[] = [];
    await whileCatching(
      (error) => seen.push(`${error.message} of ${owner.getStore()}`),
      async () => {
        const failing = (message: string) => () => {
          throw new Error(message);
        };
        owner.run('a', () => clock.after(1, failing('timer')));
        owner.run('b', () => clock.soon(failing('soon')));
        owner.run('c', () => clock.soon(() => seen.push('the next runs')));
        await delay(clock, 10);
      },
    );
    // On a busy machine the timer may come first.
    expect(seen.filter((one) => one !== 'timer of a')).toEqual(['soon of b', 'the next runs']);
    expect(seen).toContain('timer of a');
  });
});
