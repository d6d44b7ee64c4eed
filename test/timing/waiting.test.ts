
import { describe, expect, it } from 'vitest';
import { createVirtualClock } from '../../runtime/clock/virtualClock.ts';
import type { Clock } from '../../timing/clock.ts';
import { DeadlineError, deadline, delay, every, pollUntil } from '../../timing/waiting.ts';

const never = new AbortController().signal;

/** Copies a clock's methods into a plain object, so that some can be overridden. */
const portOf = (clock: Clock): Clock => ({
  now: () => clock.now(),
  elapsed: () => clock.elapsed(),
  after: (delayMs, run) => clock.after(delayMs, run),
  cancel: (timer) => clock.cancel(timer),
  soon: (run) => clock.soon(run),
});

describe('every', () => {
  it('ticks at exact multiples of the interval from the start, without drift', async () => {
    const clock = createVirtualClock();
    await clock.advance(3);
    const ticks: number[] = [];
    every(clock, 10, () => ticks.push(clock.elapsed()), never);
    await clock.advance(45);
    expect(ticks).toEqual([13, 23, 33, 43]);
  });

  it('skips missed ticks instead of firing a burst, and keeps its schedule', () => {
    // Simulate a blocked event loop by making the clock run ahead of its timers.
    const line = createVirtualClock();
    let busyMs = 0;
    const clock = { ...portOf(line), elapsed: () => line.elapsed() + busyMs };
    const ticks: [number, number][] = [];
    const run = (tick: number) => {
      ticks.push([tick, clock.elapsed()]);
      if (tick === 2) busyMs += 35;
    };
    every(clock, 10, run, never);
    line.advanceSync(60);
    expect(ticks).toEqual([
      [1, 10],
      [2, 20],
      [6, 60],
      [7, 70],
      [8, 80],
      [9, 90],
    ]);
  });

  it('stops when its signal aborts, and leaves no timer', async () => {
    const clock = createVirtualClock();
    const controller = new AbortController();
    let ticks = 0;
    every(clock, 10, () => ticks++, controller.signal);
    await clock.advance(25);
    controller.abort();
    expect(clock.pending()).toBe(0);
    await clock.advance(100);
    expect(ticks).toBe(2);
    every(clock, 10, () => ticks++, controller.signal);
    expect(clock.pending()).toBe(0);
  });

  it('can be stopped by its own tick', () => {
    const clock = createVirtualClock();
    const controller = new AbortController();
    every(clock, 10, () => controller.abort(), controller.signal);
    clock.advanceSync(50);
    expect(clock.pending()).toBe(0);
  });

  it('survives a tick that throws', () => {
    const thrown: unknown[] = [];
    const clock = createVirtualClock({ onThrow: (error) => thrown.push(error) });
    const failure = new Error('tick');
    every(
      clock,
      10,
      () => {
        throw failure;
      },
      never,
    );
    clock.advanceSync(30);
    expect(thrown).toEqual([failure, failure, failure]);
  });

  it('does not run a tick twice when intervals are not exact in binary', () => {
    const clock = createVirtualClock();
    const ticks: number[] = [];
    every(clock, 0.1, (tick) => ticks.push(tick), never);
    clock.advanceSync(1_000);
    expect(ticks.slice(0, 9_999)).toEqual(Array.from({ length: 9_999 }, (_, i) => i + 1));
  });

  it.each([0, -1, Number.NaN, Number.POSITIVE_INFINITY])('rejects the interval %s', (intervalMs) => {
    expect(() => every(createVirtualClock(), intervalMs, () => {}, never)).toThrow(RangeError);
  });
});

describe('delay', () => {
  it('resolves after exactly the delay', async () => {
    const clock = createVirtualClock();
    let at = -1;
    const waited = delay(clock, 30).then(() => {
      at = clock.elapsed();
    });
    await clock.advance(100);
    await waited;
    expect(at).toBe(30);
  });

  it('rejects with the abort reason and leaves no timer', async () => {
    const clock = createVirtualClock();
    const controller = new AbortController();
    const waiting = delay(clock, 30, controller.signal);
    controller.abort(new Error('stopped'));
    await expect(waiting).rejects.toThrow('stopped');
    await expect(delay(clock, 30, controller.signal)).rejects.toThrow('stopped');
    expect(clock.pending()).toBe(0);
  });

  it('rejects an invalid delay', async () => {
    await expect(delay(createVirtualClock(), Number.NaN)).rejects.toThrow(RangeError);
  });
});

describe('deadline', () => {
  it('passes on the result or error and leaves no timer', async () => {
    const clock = createVirtualClock();
    await expect(deadline(clock, 50, async () => 'done')).resolves.toBe('done');
    const failing = deadline(clock, 50, () => {
      throw new Error('broken');
    });
    await expect(failing).rejects.toThrow('broken');
    expect(clock.pending()).toBe(0);
  });

  it('aborts the work and rejects on timeout', async () => {
    const clock = createVirtualClock();
    let told: unknown;
    const work = deadline(
      clock,
      50,
      (signal) => new Promise(() => signal.addEventListener('abort', () => (told = signal.reason))),
      {
        what: 'state transfer',
      },
    );
    const failed = expect(work).rejects.toThrow('state transfer did not finish within 50 ms');
    await clock.advance(50);
    await failed;
    expect(told).toBeInstanceOf(DeadlineError);
    expect(told).toMatchObject({ code: 'DEADLINE_EXCEEDED', details: { limitMs: 50 } });
  });

  it("rejects when the caller's signal aborts", async () => {
    const clock = createVirtualClock();
    const controller = new AbortController();
    const work = deadline(clock, 50, () => new Promise(() => {}), { signal: controller.signal });
    controller.abort(new Error('stopped'));
    await expect(work).rejects.toThrow('stopped');
    await expect(deadline(clock, 50, async () => 1, { signal: controller.signal })).rejects.toThrow('stopped');
    expect(clock.pending()).toBe(0);
  });
});

describe('pollUntil', () => {
  const options = { intervalMs: 10, timeoutMs: 25 };

  it('resolves with the first result, even if it is zero', async () => {
    const clock = createVirtualClock();
    const results = [undefined, false, 0, 1];
    const polling = pollUntil(clock, () => results.shift(), options);
    await clock.advance(100);
    expect(await polling).toBe(0);
  });

  it('checks once more after the timeout, and then resolves with undefined', async () => {
    const clock = createVirtualClock();
    const checkTimes: number[] = [];
    const polling = pollUntil(clock, () => void checkTimes.push(clock.elapsed()), options);
    await clock.advance(100);
    expect(await polling).toBeUndefined();
    expect(checkTimes).toEqual([0, 10, 20, 30]);
  });

  it('rejects when its signal aborts', async () => {
    const signal = AbortSignal.abort(new Error('cancelled'));
    await expect(pollUntil(createVirtualClock(), () => false, { ...options, signal })).rejects.toThrow('cancelled');
  });
});
