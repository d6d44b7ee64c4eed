/** Tests in virtual time how hung and busy event loops are told apart, and how the cause is identified. */
import { PassThrough } from 'node:stream';
import { describe, expect, test } from 'vitest';
import type { Clock, Log } from '../../../index.ts';
import { createVirtualClock } from '../../../runtime/clock/virtualClock.ts';
import { ActivityBoard, HangDetector } from '../../../runtime/watchdog/activityBoard.ts';
import { type Hang, LivenessMonitor, monitorWatchdogPipe } from '../../../runtime/watchdog/liveness.ts';
import { SlowDispatchMonitor } from '../../../runtime/watchdog/slowDispatchMonitor.ts';

describe('an event loop', () => {
  /** Runs a check every 200 ms. `beats` gives the heartbeat counter at each check. */
  const verdicts = (beats: readonly number[], checkMs = 200, excused = false): boolean[] => {
    const detector = new HangDetector(1_000, 0, 0);
    return beats.map((beat, index) => detector.check(beat, excused, (index + 1) * checkMs));
  };

  test('with regular heartbeats is not hung', () => {
    expect(verdicts([1, 2, 3, 4, 5, 6, 7, 8])).not.toContain(true);
  });
  test('that is blocked for the whole timeout is hung', () => {
    expect(verdicts([1, 1, 1, 1, 1, 1])).toEqual([false, false, false, false, false, true]);
  });
  test('that is repeatedly late is only busy', () => {
    expect(verdicts([1, 1, 1, 1, 2, 2, 2, 2, 3, 3, 3, 3])).not.toContain(true);
  });
  test('that is waiting for a blocking call is not hung', () => {
    expect(verdicts([1, 1, 1, 1, 1, 1, 1, 1], 200, true)).not.toContain(true);
  });
  test('is not hung after the machine was suspended', () => {
    expect(verdicts([0, 1], 3_600_000)).toEqual([false, false]);
  });
});

describe('the activity board', () => {
  test('shows the current activity, and the activity when the loop was late', () => {
    const board = new ActivityBoard();
    const reader = new ActivityBoard(board.shared);
    expect(reader.activity()).toBeUndefined();
    board.beginDispatch(board.intern('node-1/a'), board.intern('idle'));
    board.setCurrentEvent('go');
    expect(reader.activity()).toEqual({ actor: 'node-1/a', state: 'idle', event: 'go' });
    reader.recordBlocker();
    board.beginDispatch(board.intern('node-1/b'), board.intern('busy.ä'));
    expect(reader.activity()).toEqual({ actor: 'node-1/b', state: 'busy.ä', event: '' });
    board.endDispatch();
    expect(reader.activity()?.actor).toBe('node-1/a');
    board.endDispatch();
    expect(reader.activity()).toBeUndefined();
    expect(board.takeBlocker()).toEqual({ actor: 'node-1/a', state: 'idle', event: 'go' });
    expect(board.takeBlocker()).toBeUndefined();
  });

  test('still shows that something is running when its string table is full', () => {
    const board = new ActivityBoard();
    for (let index = 0; index < 20_000; index++) board.intern(`actor ${index}`);
    expect(board.intern('one more')).toBe(0);
    board.beginDispatch(0, 0);
    expect(board.activity()).toEqual({ actor: '', state: '', event: '' });
    expect(board.intern('actor 7')).toBe(8);
  });
});

test('the innermost blocking dispatch is logged at most once in ten seconds', () => {
  let nowMs = 0;
  const lines: unknown[] = [];
  const holders = new SlowDispatchMonitor(
    { elapsed: () => nowMs } as Clock,
    {
      warn: (action: string, { actor, event, lateMs }: never) => lines.push([action, actor, event, lateMs]),
    } as unknown as Log,
  );
  const hold = (ms: number): void => {
    const outer = holders.begins();
    const inner = holders.begins();
    nowMs += ms;
    holders.ends(inner, 'a/one', 'idle', { type: 'hash' });
    nowMs += 40;
    holders.ends(outer, 'a', '', undefined);
  };
  hold(150);
  hold(700);
  hold(800);
  nowMs += 10_000;
  hold(900);
  expect(lines).toEqual([
    ['loop_busy', 'a/one', 'hash', 700],
    ['loop_busy', 'a/one', 'hash', 900],
  ]);
});

/** Creates a clock that can skip time without firing timers. */
const lateClock = () => {
  const line = createVirtualClock();
  let sleptMs = 0;
  const clock: Clock = {
    now: () => line.now() + sleptMs,
    elapsed: () => line.elapsed() + sleptMs,
    after: (delayMs, run) => line.after(delayMs, run),
    cancel: (timer) => line.cancel(timer),
    soon: (run) => line.soon(run),
  };
  const sleep = (ms: number): void => {
    sleptMs += ms;
  };
  return { line, clock, sleep };
};

const watch = (hungAfterMs?: number) => {
  const silences: number[] = [];
  const { line, clock, sleep } = lateClock();
  const life = new LivenessMonitor({ clock, hungAfterMs }, (silentMs) => silences.push(silentMs));
  return { line, life, silences, sleep };
};

describe('a monitored process', () => {
  test('is not reported before its first heartbeat', () => {
    const { line, silences } = watch();
    line.advanceSync(60_000);
    expect(silences).toEqual([]);
    expect(line.pending()).toBe(0);
  });

  test('is reported once after 10 s without a heartbeat', () => {
    const { line, life, silences } = watch();
    life.heartbeat();
    line.advanceSync(5_500);
    life.heartbeat();
    line.advanceSync(10_000);
    expect(silences).toEqual([]);
    line.advanceSync(1_000);
    expect(silences).toEqual([10_000]);
    line.advanceSync(60_000);
    expect(silences).toHaveLength(1);
    expect(line.pending()).toBe(0);
  });

  test('is not reported while its heartbeats arrive within the timeout', () => {
    const { line, life, silences } = watch(1_000);
    for (let round = 0; round < 20; round++) {
      life.heartbeat();
      line.advanceSync(900);
    }
    expect(silences).toEqual([]);
  });

  test('is not reported after the monitor has stopped', () => {
    const { line, life, silences } = watch();
    life.heartbeat();
    life.stop();
    life.heartbeat();
    line.advanceSync(60_000);
    expect(silences).toEqual([]);
    expect(line.pending()).toBe(0);
  });

  test('gets the full timeout again after the monitoring process was suspended', () => {
    const { line, life, silences, sleep } = watch();
    life.heartbeat();
    line.advanceSync(9_000);
    sleep(3_600_000);
    line.advanceSync(9_900);
    expect(silences).toEqual([]);
    line.advanceSync(2_000);
    expect(silences).toHaveLength(1);
  });

  test('is not reported by a monitor whose own loop is repeatedly late', () => {
    const { line, life, silences, sleep } = watch();
    life.heartbeat();
    for (let round = 0; round < 20; round++) {
      sleep(2_500);
      line.advanceSync(2_000);
    }
    expect(silences).toEqual([]);
  });
});

describe('the watchdog pipe', () => {
  const line = (fields: object): string => `${JSON.stringify({ action: 'loop_hung', ...fields })}\n`;
  const held = { actor: 'node-1/a', state: 'idle', event: 'go' };

  const read = () => {
    const clock = createVirtualClock();
    const pipe = new PassThrough();
    const hangs: Hang[] = [];
    const stop = monitorWatchdogPipe(pipe, { clock, hungAfterMs: 1_000 }, (hang) => hangs.push(hang));
    const write = async (text: string): Promise<void> => {
      pipe.write(text);
      await clock.settle();
    };
    return { clock, pipe, hangs, stop, write };
  };

  test('carries heartbeats, and their absence is reported as silence', async () => {
    const { clock, hangs, write } = read();
    await write('\n');
    await clock.advance(900);
    await write('\n');
    await clock.advance(900);
    expect(hangs).toEqual([]);
    await clock.advance(400);
    expect(hangs).toEqual([{ by: 'silence', activity: undefined, heldMs: 1_000 }]);
  });

  test('carries one hang report, even if it arrives in pieces', async () => {
    const { clock, hangs, write } = read();
    const text = line({ ...held, heldMs: 1_234 });
    await write(`\n${text.slice(0, 20)}`);
    await write(text.slice(20));
    expect(hangs).toEqual([{ by: 'loop', activity: held, heldMs: 1_234 }]);
    await clock.advance(60_000);
    expect(hangs).toHaveLength(1);
  });

  test('reports no activity if the loop was not blocked by an actor', async () => {
    const { hangs, write } = read();
    await write(line({ actor: '', state: '', event: '', heldMs: 5 }));
    expect(hangs).toEqual([{ by: 'loop', activity: undefined, heldMs: 5 }]);
  });

  test.each(['{', 'null', '7', '[]', '{"action":"other"}', 'x'.repeat(100_000)])(
    'ignores the unrelated line %.20s',
    async (text) => {
      const { hangs, write } = read();
      await write(`${text}\n`);
      await write(line({ ...held, heldMs: 5 }));
      expect(hangs).toHaveLength(1);
    },
  );

  test('tolerates a pipe error', async () => {
    const { clock, pipe, hangs, stop } = read();
    pipe.destroy(new Error('EPIPE'));
    await clock.settle();
    stop();
    expect(hangs).toEqual([]);
  });
});
