/** Tests in virtual time that an idle thread and its monitor sleep, and that stalls and hangs are still noticed. */
import { expect, test } from 'vitest';
import type { Clock, Log } from '../../../index.ts';
import { createVirtualClock } from '../../../runtime/clock/virtualClock.ts';
import { ActivityBoard } from '../../../runtime/watchdog/activityBoard.ts';
import { monitorBoard } from '../../../runtime/watchdog/boardMonitor.ts';
import { Heartbeat } from '../../../runtime/watchdog/heartbeat.ts';

/** Starts a thread and its monitor, and lets them become idle. */
const idleThread = (phaseMs = 0) => {
  const time = createVirtualClock();
  const board = new ActivityBoard();
  const seen = { wakeUps: 0, lines: [] as object[], hungAtMs: [] as number[] };
  let overdueTimers: (() => void)[] | undefined;
  const clockOf = (canBlock: boolean): Clock => ({
    now: () => time.now(),
    elapsed: () => time.elapsed(),
    soon: (run) => time.soon(run),
    cancel: (timer) => time.cancel(timer),
    after: (delayMs, run) =>
      time.after(delayMs, () => {
        seen.wakeUps++;
        if (canBlock && overdueTimers !== undefined) overdueTimers.push(run);
        else run();
      }),
  });
  const log = { warn: (_action: string, fields: object) => seen.lines.push(fields) } as unknown as Log;
  new Heartbeat(board, { clock: clockOf(true), log });
  const options = { clock: clockOf(false), hungAfterMs: 10_000, onHung: () => void seen.hungAtMs.push(time.elapsed()) };
  monitorBoard(new ActivityBoard(board.shared), options, new AbortController().signal);
  time.advanceSync(5_000 + phaseMs);
  seen.wakeUps = 0;
  const block = (ms: number, actor?: string): void => {
    const timers: (() => void)[] = [];
    overdueTimers = timers;
    if (actor !== undefined) board.beginDispatch(board.intern(actor), board.intern('on'));
    time.advanceSync(ms);
    if (actor !== undefined) board.endDispatch();
    overdueTimers = undefined;
    for (const run of timers) run();
  };
  return { time, seen, block };
};

const phasesMs = [0, 150, 750, 990, 1_450, 1_990];

test('an idle thread and its monitor together wake up less than once per second', () => {
  const { time, seen, block } = idleThread();
  for (let second = 0; second < 60; second++) {
    block(0, 'presence');
    time.advanceSync(1_000);
  }
  expect(seen.wakeUps).toBeLessThan(60);
  expect([seen.lines, seen.hungAtMs]).toEqual([[], []]);
});

test.each(phasesMs)('a short stall of an idle thread is attributed to its actor (phase %i)', (phaseMs) => {
  const { time, seen, block } = idleThread(phaseMs);
  block(250, 'hasher');
  time.advanceSync(2_000);
  expect(seen.lines).toMatchObject([{ actor: 'hasher', lateMs: 250 }]);
});

test('a thread with much work also notices a short stall outside any dispatch', () => {
  const { time, seen, block } = idleThread();
  for (let count = 0; count < 500; count++) block(0, 'worker');
  time.advanceSync(1_050);
  block(350);
  expect(seen.lines).toMatchObject([{ reason: 'unknown' }]);
});

test.each(phasesMs.flatMap((phaseMs) => [undefined, 'spinner'].map((actor) => ({ phaseMs, actor }))))(
  'an idle thread is hung after its timeout, and never before: %o',
  ({ phaseMs, actor }) => {
    const { time, seen, block } = idleThread(phaseMs);
    block(9_900, actor);
    time.advanceSync(5_000);
    expect(seen.hungAtMs).toEqual([]);
    block(14_400, actor);
    expect(seen.hungAtMs).toHaveLength(1);
  },
);
