/** Tests the logger of an application that has not configured one, and the event table behind it. */
import { expect, it } from 'vitest';
import { createVirtualClock } from '../../../../runtime/clock/virtualClock.ts';
import { createDefaultLog } from '../../../../runtime/observability/log/defaultLog.ts';
import { logEventSections } from '../../../../runtime/observability/log/events/index.ts';
import { createBurstLog } from '../../../../runtime/observability/log/logBurst.ts';
import { type LogEvent, placeholderPattern } from '../../../../runtime/world/logEvent.ts';
import type { Log, UncheckedLog } from '../../../../runtime/world/world.ts';

const events = Object.values(logEventSections).flatMap((section) => Object.entries<LogEvent>(section));

const collect = () => {
  const clock = createVirtualClock();
  const lines: string[] = [];
  return { clock, lines, log: createDefaultLog(clock, (line) => lines.push(line)) as unknown as UncheckedLog };
};

it('no event is declared twice', () => {
  expect(new Set(events.map(([name]) => name)).size).toBe(events.length);
});

it('every warning and error is printed as its sentence, unless it is marked as quiet', () => {
  const warnings = events.filter(([, { levels }]) => levels.includes('warn') || levels.includes('error'));
  const { lines, log } = collect();
  for (const [name, { sentence }] of warnings) {
    const fields = [...sentence.matchAll(placeholderPattern)].map(([, names = '']) => [names.split('|')[0], 'X']);
    log.warn(name, Object.fromEntries(fields));
  }
  const printedEvents = warnings.filter(([, { quiet }]) => quiet === undefined);
  expect(lines).toEqual(printedEvents.map(([, { sentence }]) => sentence.replace(/<.*?>/g, 'X').replace(/[[\]]/g, '')));
});

it('the summary of a burst of any event is printed as the sentence of the latest event', () => {
  for (const [name, { sentence, quiet }] of events) {
    if (quiet !== undefined) continue;
    const { clock, lines, log } = collect();
    const burst = createBurstLog(log as unknown as Log, clock, 1_000);
    for (const value of ['A', 'B', 'X']) {
      const fields = [...sentence.matchAll(placeholderPattern)].map(([, names = '']) => [names.split('|')[0], value]);
      (burst as unknown as UncheckedLog).warn(name, { ...Object.fromEntries(fields), reason: 'X' });
      clock.advanceSync(10);
    }
    burst.end();
    const text = sentence.replace(/<.*?>/g, 'X').replace(/[[\]]/g, '');
    expect(lines.slice(1)).toEqual([`${text} (the latest of 2 similar events within 20 ms)`]);
  }
});

it('an optional part is omitted, and a field value is never read as a placeholder', () => {
  const { lines, log } = collect();
  log.warn('event_unsendable', { unit: '[<error>]', error: '$&' });
  expect(lines).toEqual(['an event could not be sent to [<error>]: $&']);
});

it.each(['payment_declined', 'constructor', 'conflict'])(
  "an application's own %s is printed with its fields",
  (name) => {
    const { lines, log } = collect();
    log.info(name, { order: 6 });
    log.error(name, { order: 7, password: 'hunter2' });
    expect(lines).toEqual([`${name} {"order":7,"password":"[redacted]"}`]);
  },
);

it('a line that every retry logs is repeated only after ten minutes', () => {
  const { clock, lines, log } = collect();
  for (let minute = 0; minute < 11; minute++) {
    log.warn('file_not_written', { path: 'a', reason: 'read-only' });
    clock.advanceSync(60_000);
  }
  expect(lines).toHaveLength(2);
});

it('a command can replace the advice about suppressed lines', () => {
  const lines: string[] = [];
  const log = createDefaultLog(createVirtualClock(), (line) => lines.push(line), 'see the status');
  for (let index = 0; index < 21; index++) log.warn('file_refused', { path: String(index), reason: 'unreadable' });
  expect(lines.at(-1)).toBe('further failures are suppressed; see the status');
});

it('a flood of one event does not hide another', () => {
  const { lines, log } = collect();
  for (let index = 0; index < 50; index++) log.warn('conflict', { path: String(index), winner: 'eu' });
  log.warn('watch_failed', { error: 'ENOSPC' });
  expect(lines.slice(20)).toEqual([expect.stringContaining('suppressed'), expect.stringContaining('ENOSPC')]);
});

const exitOf = (message: string, line = 1) => ({
  unit: 'shop/poller',
  reason: message,
  next: 'restart',
  stack: `TypeError: ${message}\n    at poll (rates.mjs:${line}:1)`,
});

it('each distinct stack is printed once, without secrets or control characters', () => {
  const { lines, log } = collect();
  for (const line of [1, 1, 2]) log.warn('unit_exited', exitOf('a', line));
  log.warn('unit_exited', { ...exitOf('b'), stack: 'Error: \u001b[2J password=hunter2' });
  const summary = 'shop/poller failed: a (next: restart)';
  expect(lines.slice(0, -2)).toEqual([
    ...[summary, '  TypeError: a', '      at poll (rates.mjs:1:1)'],
    summary,
    ...[summary, '  TypeError: a', '      at poll (rates.mjs:2:1)'],
  ]);
  expect(lines.at(-1)).toContain('password=[redacted]');
  expect(lines.at(-1)).not.toContain('\u001b');
});

it('a crash loop formats no suppressed stack, and does not hide a new error', () => {
  const { lines, log } = collect();
  let reads = 0;
  const get = () => `Error: a ${++reads && ''}`;
  for (let i = 0; i < 100; i++) log.warn('unit_exited', Object.defineProperty(exitOf('a'), 'stack', { get }));
  expect(reads).toBe(20);
  for (let i = 0; i < 100; i++) log.warn('unit_exited', exitOf(`new ${i}`));
  expect(lines.filter((line) => line.startsWith('  TypeError: new'))).toHaveLength(20);
});
