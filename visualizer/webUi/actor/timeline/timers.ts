/** Derives an actor's running timers from its recorded steps. */

import { activePaths, type ReportedTransition } from '../../../chart/activity.ts';
import { flattenStates, type State, type Statechart, type StateTree, treeOf } from '../../../chart/statechart.ts';
import type { Step } from './history.ts';

export interface RunningTimer {
  readonly key: string;
  /** The path of the state that owns the timer. */
  readonly path: string;
  /** The delay as it is displayed, such as `1 s` or `holdDown`. */
  readonly name: string;
  readonly elapsedMs: number;
  /** Whether the state was entered before the first known step. If so, `elapsedMs` is a lower bound. */
  readonly isElapsedLowerBound: boolean;
  /** The duration. It is undefined for a named delay, which the actor computes. */
  readonly totalMs: number | undefined;
  /** When the timer fires, in Unix ms on the actor's clock. It is undefined if the start or the duration is unknown. */
  readonly dueMs: number | undefined;
  readonly remainingMs: number | undefined;
  /** The remaining fraction, from 1 down to 0. */
  readonly remainingFraction: number | undefined;
}

/**
 * Returns the timers running at `nowMs`, which is a time on the actor's clock.
 * @param deadlines the stored deadlines of a durable actor, by event type
 */
export const runningTimers = (
  chart: Statechart,
  steps: readonly Step[],
  index: number,
  nowMs: number,
  deadlines?: ReadonlyMap<string, number>,
): readonly RunningTimer[] => {
  const step = steps[index];
  if (step === undefined || step.snapshot.status !== 'active') return [];
  const active = new Set(activePaths(step.snapshot.value));
  return flattenStates(chart.root)
    .filter(({ path }) => active.has(path))
    .flatMap((state) =>
      delaysOf(state).map((delay) =>
        describeTimer(chart, steps, index, nowMs, state, { ...delay, storedDueMs: deadlines?.get(delay.event) }),
      ),
    );
};

interface Delay {
  readonly event: string;
  readonly text: string;
  readonly storedDueMs?: number | undefined;
}

/** Returns a state's delays without duplicates, because branches with different guards share one timer. */
const delaysOf = ({ transitions }: State): readonly Delay[] => [
  ...new Map(
    transitions.filter(({ kind }) => kind === 'after').map(({ event, text }) => [event, { event, text }]),
  ).values(),
];

const describeTimer = (
  chart: Statechart,
  steps: readonly Step[],
  index: number,
  nowMs: number,
  { path }: State,
  { event, text, storedDueMs }: Delay,
): RunningTimer => {
  const entryIndex = lastEntryIndex(chart, steps, index, path);
  const startMs = steps[entryIndex]?.atMs ?? nowMs;
  const elapsedMs = Math.max(0, nowMs - startMs);
  const isElapsedLowerBound = !entersState(chart, steps, entryIndex, path);
  const totalMs = /^xstate\.after\.\d+\./.test(event) ? Number(event.split('.')[2]) : undefined;
  const dueMs = storedDueMs ?? (totalMs === undefined || isElapsedLowerBound ? undefined : startMs + totalMs);
  const remainingMs = dueMs === undefined ? undefined : Math.max(0, dueMs - Math.max(nowMs, startMs));
  const remainingFraction = remainingMs === undefined || !totalMs ? undefined : Math.min(1, remainingMs / totalMs);
  return {
    key: `${path} ${event}`,
    path,
    name: text,
    elapsedMs,
    isElapsedLowerBound,
    totalMs,
    dueMs,
    remainingMs,
    remainingFraction,
  };
};

/** Returns the index of the step that last entered a state, or 0 if that was before the history began. */
const lastEntryIndex = (chart: Statechart, steps: readonly Step[], index: number, path: string): number => {
  let entryIndex = index;
  while (entryIndex > 0 && !entersState(chart, steps, entryIndex, path)) entryIndex -= 1;
  return entryIndex;
};

const entersState = (chart: Statechart, steps: readonly Step[], index: number, path: string): boolean => {
  const before = steps[index - 1];
  const step = steps[index];
  if (before === undefined || step === undefined) return false;
  if (step.taken?.some((taken) => reenters(chart, taken, path)) === true) return true;
  return before.snapshot.value !== step.snapshot.value && !activePaths(before.snapshot.value).includes(path);
};

/** Whether a transition exits and re-enters the active state at `path`, following XState's rules. */
export const reenters = (chart: Statechart, taken: ReportedTransition, path: string): boolean => {
  const { from, to, event } = taken;
  if (to.length === 0 || path === '') return false;
  const source = flattenStates(chart.root).find((state) => state.path === from);
  const isExternal = source?.transitions.some(
    (transition) =>
      transition.reenter &&
      transition.event === event &&
      transition.to.length === to.length &&
      transition.to.every((path) => to.includes(path)),
  );
  const tree = treeOf(chart);
  const staysInside = isExternal !== true && to.every((target) => tree.isWithin(target, from));
  return tree.isInside(path, staysInside ? from : commonAncestor(tree, from, to));
};

/** Returns the least common ancestor of a source state and its targets. */
const commonAncestor = (tree: StateTree, from: string, to: readonly string[]): string => {
  const parent = tree.parentOf(from)?.path ?? '';
  return parent === '' || to.every((path) => tree.isInside(path, parent)) ? parent : commonAncestor(tree, parent, to);
};
