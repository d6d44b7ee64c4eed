/** What a running machine does in its chart: active states, the transitions it just took, and those it would take. */
import type { ChartLink } from './plan.ts';
import { type Statechart, StateFamily, type Transition, within } from './statechart.ts';

/** Paths of the active states of a state value, such as `{following: {hearing: 'listening'}}`; the machine's is first. */
export const activePaths = (value: unknown): readonly string[] => ['', ...pathsIn(value, '')];

const pathsIn = (value: unknown, prefix: string): readonly string[] => {
  if (typeof value === 'string') return [`${prefix}${value}`];
  if (typeof value !== 'object' || value === null) return [];
  return Object.entries(value).flatMap(([key, inner]) => [`${prefix}${key}`, ...pathsIn(inner, `${prefix}${key}.`)]);
};

/** Whether a path is that of `outer`, or of a state in it. */
export const isInside = (path: string, outer: string): boolean =>
  outer === '' || path === outer || path.startsWith(`${outer}.`);

/** Whether transitions on `descriptor` take the event: `*` means every event, `a.*` means `a` and all that begin with `a.`. */
export const matches = (descriptor: string, event: string): boolean =>
  descriptor === event ||
  (event !== '' && descriptor === '*') ||
  (descriptor.endsWith('.*') && `${event}.`.startsWith(descriptor.slice(0, -1)));

/**
 * What can happen in the state with this value, inner states first, as XState looks for it: the first transition whose
 * guard holds is taken. A state hides what the states around it do on the same event, unless all its branches have guards.
 */
export const transitionsOf = (chart: Statechart, value: unknown): readonly Transition[] => {
  const active = new Set(activePaths(value));
  const family = new StateFamily(chart);
  const states = family.states.filter(({ path }) => active.has(path)).toReversed();
  const hides = (path: string, event: string): boolean =>
    states.some(
      (inner) =>
        family.isInside(inner.path, path) &&
        inner.transitions.some((one) => one.guard === undefined && matches(one.event, event)),
    );
  return states.flatMap(({ path, transitions }) => transitions.filter(({ event }) => !hides(path, event)));
};

/** A transition that a machine has taken, as it reports it. */
export interface ReportedTransition {
  readonly from: string;
  readonly to: readonly string[];
  readonly event?: string;
  /** Which of several that its state lists for the event; those of earlier versions do not tell. */
  readonly branch?: number | undefined;
}

/** The transition in the chart; undefined when it could be one of several. */
export const transitionOf = (chart: Statechart, taken: ReportedTransition): Transition | undefined => {
  const listed = within(chart.root).find(({ path }) => path === taken.from)?.transitions ?? [];
  const same = listed.filter(({ event, kind }) => event === taken.event && kind !== 'history');
  const fitting = taken.branch === undefined ? same.filter(({ to }) => String(to) === String(taken.to)) : same;
  return fitting.length === 1 ? fitting[0] : fitting.find(({ branch }) => branch === taken.branch);
};

/** Whether a line shows one of the transitions taken; those that are told as text have none. */
export const isTaken = ({ from, to }: Pick<ChartLink, 'from' | 'to'>, taken: readonly ReportedTransition[]): boolean =>
  taken.some((one) => one.from === from && one.to.includes(to));
