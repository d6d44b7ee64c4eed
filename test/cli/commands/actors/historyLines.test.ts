/** Tests the history that `isochron inspect` prints. */
import { expect, test } from 'vitest';
import { historyLines } from '../../../../cli/commands/actors/historyLines.ts';
import type { HistoryStep } from '../../../../protocol/supervisor/verbs.ts';
import { FlightRecorder } from '../../../../runtime/inspect/flightRecorder.ts';

const print = (steps: readonly HistoryStep[], isKeyed = false): readonly string[] =>
  historyLines(steps, isKeyed, (_, text) => text).map((line) => line.replace(/^[\d: -]+/, ''));

test('an incident stays visible after many routine steps', () => {
  const recorder = new FlightRecorder();
  const record = (type: string | undefined, state: string) => recorder.add({ atMs: 0, type, state, value: state });
  record(undefined, 'idle');
  record('overheat', 'hot');
  recorder.addExit(0, { type: 'error', code: 'CRASH', message: 'seized', at: { state: 'hot', event: 'tick' } });
  record(undefined, 'idle');
  for (let lap = 0; lap < 30; lap += 1) {
    record('tick', 'busy');
    record('xstate.after.500.pump.busy', 'idle');
  }
  expect(print(recorder.history())).toEqual([
    'started → idle',
    'overheat → hot',
    'tick → failed: error(CRASH): seized',
    'started → idle',
    '… 10 steps no longer recorded',
    'tick → busy',
    'after 500 ms → idle  ×24',
    'tick → busy  ×23',
    'tick → busy',
    'after 500 ms → idle',
  ]);
});

test("a keyed actor's events are repeats only if their payloads are equal", () => {
  const steps = Array.from({ length: 30 }, (_, i): HistoryStep => {
    const event = i < 25 ? { type: 'add', item: i } : { type: 'ping' };
    const taken = [{ from: 'open', to: [], event: event.type }];
    return { type: '@xstate.snapshot', number: i + 1, atMs: 0, event, taken, snapshot: { value: 'open' } };
  });
  const lines = print(steps, true);
  expect(lines[0]).toBe('… 6 earlier steps; see --json');
  expect(lines.slice(-2)).toEqual(['add {"item":24} → open', 'ping → open  ×5']);
});

test('an event that took no transition differs from one that kept the state', () => {
  const step = { type: '@xstate.snapshot', atMs: 0, event: { type: 'pay' }, snapshot: { value: 'open' } } as const;
  const taken = [{ from: 'open', to: [], event: 'pay' }];
  const steps = [taken, taken, []].map((transitions, i) => ({ ...step, number: i + 1, taken: transitions }));
  expect(print(steps, true).slice(-2)).toEqual([
    expect.stringContaining('pay → open'),
    'pay → no transition, still open',
  ]);
});
