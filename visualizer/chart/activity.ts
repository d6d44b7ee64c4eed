/**
 * Maps a running machine onto its statechart: the active states, the transitions taken and the transitions available.
 */

import { activeKeyPaths } from '../../protocol/supervisor/withoutSchemas.ts';
import type { ChartLink } from './plan.ts';
import { flattenStates, type Statechart, StateTree, type Transition } from './statechart.ts';

/** Returns the paths of all active states in a state value, starting with the root's empty path. */
export const activePaths = (value: unknown): readonly string[] => [
  '',
  ...activeKeyPaths(value).map((keys) => keys.join('.')),
];

/** Whether an event descriptor matches an event type. `*` matches everything, and `a.*` matches `a` and `a.b`. */
export const matchesEvent = (descriptor: string, event: string): boolean =>
  descriptor === event ||
  (event !== '' && descriptor === '*') ||
  (descriptor.endsWith('.*') && `${event}.`.startsWith(descriptor.slice(0, -1)));

/**
 * Returns the transitions available in a state value, innermost state first, which is the order in which XState tries
 * them. An unguarded transition shadows the transitions of its ancestors for the same event.
 */
export const availableTransitions = (chart: Statechart, value: unknown): readonly Transition[] => {
  const active = new Set(activePaths(value));
  const tree = new StateTree(chart);
  const states = tree.states.filter(({ path }) => active.has(path)).toReversed();
  const isShadowed = (path: string, event: string): boolean =>
    states.some(
      (substate) =>
        tree.isInside(substate.path, path) &&
        substate.transitions.some(
          (transition) => transition.guard === undefined && matchesEvent(transition.event, event),
        ),
    );
  return states.flatMap(({ path, transitions }) => transitions.filter(({ event }) => !isShadowed(path, event)));
};

/** A transition that a running machine reports having taken. `from` and `to` are state paths. */
export interface ReportedTransition {
  readonly from: string;
  readonly to: readonly string[];
  readonly event?: string;
  /** The index among the state's transitions for this event. */
  readonly branch?: number | undefined;
}

/** Finds a reported transition in the statechart. Returns undefined if the report is ambiguous. */
export const findTransition = (chart: Statechart, taken: ReportedTransition): Transition | undefined => {
  const transitions = flattenStates(chart.root).find(({ path }) => path === taken.from)?.transitions ?? [];
  const transitionsForEvent = transitions.filter(({ event, kind }) => event === taken.event && kind !== 'history');
  const candidates =
    taken.branch === undefined
      ? transitionsForEvent.filter(({ to }) => String(to) === String(taken.to))
      : transitionsForEvent;
  return candidates.length === 1 ? candidates[0] : candidates.find(({ branch }) => branch === taken.branch);
};

/** Whether an edge represents one of the transitions taken. */
export const isTaken = (
  { transitions }: Pick<ChartLink, 'transitions'>,
  taken: readonly ReportedTransition[],
): boolean =>
  definedTransitions(transitions).some(({ from, to }) =>
    taken.some((report) => report.from === from && to.every((path) => report.to.includes(path))),
  );

/** Returns the transitions as the machine defines them, even if they are drawn to or from a collapsed state. */
export const definedTransitions = (transitions: readonly Transition[]): readonly Transition[] =>
  transitions.flatMap((transition) => transition.standsFor ?? transition);
