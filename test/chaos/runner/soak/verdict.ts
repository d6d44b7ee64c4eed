/** Judges a soak test by its measurements and by its nodes' logs. */
import { median } from '../../../../bench/report.ts';
import type { LogLine } from '../machine.ts';

export interface Reading {
  readonly name: string;
  readonly value: number;
  /** How much the value may rise in addition to the tolerated fraction. */
  readonly slack: number;
}

export interface Trend {
  readonly name: string;
  /** The median of each quarter of the run. A mean would take one round with a compaction for growth. */
  readonly quarters: readonly number[];
  readonly isGrowing: boolean;
}

export const quarterCount = 4;
const toleratedGrowth = 0.2;

/**
 * Compares the last quarter with the second. The first contains the warm-up, and in a run of two hours, the two
 * quarters are in the same phase of the hourly tasks.
 */
export const findTrends = (rounds: readonly (readonly Reading[])[]): readonly Trend[] => {
  const startOf = (quarter: number): number => Math.round((quarter * rounds.length) / quarterCount);
  return (rounds.at(-1) ?? []).map(({ name, slack }) => {
    const values = rounds.map((readings) => readings.find((reading) => reading.name === name)?.value ?? 0);
    const quarters = Array.from({ length: quarterCount }, (_, quarter) =>
      median(values.slice(startOf(quarter), startOf(quarter + 1))),
    );
    const [, second = 0, , last = 0] = quarters;
    return { name, quarters, isGrowing: last > second * (1 + toleratedGrowth) + slack };
  });
};

const countEach = <T>(values: readonly T[]): ReadonlyMap<T, number> => {
  const counts = new Map<T, number>();
  for (const value of values) counts.set(value, (counts.get(value) ?? 0) + 1);
  return counts;
};

export const loggedValues = (lines: readonly LogLine[], action: string, field: string): readonly unknown[] =>
  lines.filter((line) => line.action === action).map((line) => line[field]);

const checkExactlyOnce = (
  noun: string,
  expected: readonly unknown[],
  actual: readonly unknown[],
): readonly string[] => {
  if (expected.length === 0) return [`no ${noun} ran`];
  const counts = countEach(actual);
  return expected.flatMap((id) => (counts.get(id) === 1 ? [] : `${noun} ${id} ran ${counts.get(id) ?? 0} times`));
};

/** Lists the logged errors, each job and scheduled event that did not run exactly once, and what the feed missed. */
export const checkLogs = (lines: readonly LogLine[], dueOrders: readonly unknown[]): readonly string[] => {
  const errors = lines.filter(({ level }) => level === 'error' || level === 'fatal');
  const minutes = loggedValues(lines, 'report_written', 'minute').map(Number);
  const followedOrders = new Set(loggedValues(lines, 'order_followed', 'order'));
  const firstMinute = Math.min(...minutes);
  const dueMinutes = Array.from({ length: Math.max(...minutes) - firstMinute + 1 }, (_, index) => firstMinute + index);
  return [
    ...[...countEach(errors.map(({ action }) => action))].map(
      ([action, count]) => `errors logged as ${action}: ${count}`,
    ),
    ...loggedValues(lines, 'order_refused', 'order').map((order) => `order ${order} was refused`),
    ...checkExactlyOnce('job', dueOrders, loggedValues(lines, 'order_shipped', 'order')),
    ...dueOrders.flatMap((order) => (followedOrders.has(order) ? [] : `the change feed missed order ${order}`)),
    ...checkExactlyOnce('report', dueMinutes, minutes),
  ];
};
