/** A process counts its recent crashes across restarts, and nothing else. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import fc from 'fast-check';
import { expect, test, vi } from 'vitest';
import { CrashRecord } from '../../../cluster/host/crashRecord.ts';
import { createMetrics, createVirtualWorld } from '../../../index.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const minuteMs = 60_000;

/** Each process has its own clock, so a process that a test abandons has crashed. */
const start = (dir: string, startMs: number) => {
  const { clock, world } = createVirtualWorld({ startMs });
  const metrics = createMetrics();
  const warn = vi.fn();
  const record = new CrashRecord(dir, { clock, metrics, log: { ...world.log, warn } });
  return { clock, record, warn, count: () => metrics.read().find(({ name }) => name === 'process_crashes')?.value };
};

test('a warning is shown exactly while more than three crashes are less than 30 minutes old', async () => {
  const run = fc.record({ minutes: fc.constantFrom(0, 1, 2, 3, 7, 30), end: fc.constantFrom('kill', 'kill', 'stop') });
  let warningCount = 0;
  const property = fc.asyncProperty(fc.array(run, { minLength: 8, maxLength: 12 }), async (runs) => {
    const dir = temporaryDirectory();
    const crashesMs: number[] = [];
    let nowMs = Date.UTC(2026, 0);
    for (const { minutes, end } of runs) {
      const { clock, record, count, warn } = start(dir, nowMs);
      await clock.advance(minutes * minuteMs);
      nowMs = clock.now();
      const expected = crashesMs.filter((atMs) => nowMs - atMs < 30 * minuteMs).length;
      const check = { name: 'restarts', ready: true, warning: expect.stringContaining(`${expected} times`) };
      expect([count(), record.checks('it')]).toEqual([expected, expected > 3 ? [check] : []]);
      warningCount += record.checks('it').length;
      if (end === 'stop') record.onStopRequested();
      else crashesMs.push(nowMs);
      expect(warn).not.toHaveBeenCalled();
    }
  });
  await fc.assert(property, { numRuns: 12 });
  expect(warningCount).toBeGreaterThan(0);
});

test.each([
  [2, 5],
  [600, 1],
])('a board that always boots in 1970 and loses power every %i minutes counts %i crashes', async (minutes, count) => {
  const dir = temporaryDirectory();
  for (let boot = 0; boot < 5; boot++) await start(dir, 20_000 + boot).clock.advance(minutes * minuteMs);
  expect(start(dir, 19_000).count()).toBe(count);
});

test('crashes from a clock that was years ahead are discarded', () => {
  const dir = temporaryDirectory();
  for (let run = 0; run < 5; run++) start(dir, Date.UTC(2026, 0));
  expect(start(dir, 0).count()).toBe(1);
});

test('a record that is damaged or cannot be written is reported, and the process starts', () => {
  const dir = temporaryDirectory();
  writeFileSync(join(dir, 'crashes.json'), '{"isRun');
  for (const path of [dir, join(dir, 'missing')])
    expect(start(path, 0).warn).toHaveBeenCalledExactlyOnceWith('crash_record_failed', expect.anything());
  expect(start(dir, 0).count()).toBe(1);
});
