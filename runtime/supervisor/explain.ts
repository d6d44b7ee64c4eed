/** Predicts a supervisor's reaction to a child's exit by running the rules on a copy of its state. */

import type { ExitReason } from '../core/child/exitReason.ts';
import { applyInput } from './decide.ts';
import type { ChildState } from './model.ts';
import { cloneState, isRunning, remainingRestartsOf, type SupervisorState } from './state.ts';

/** How one supervisor would react to a child's exit. Children are identified by name. */
export interface ExitPrediction {
  /** The children that would restart, in start order. This includes the failed child unless it would stay down. */
  readonly restarts: readonly string[];
  /** The children that would stop, permanently or for a restart, in stop order. */
  readonly stops: readonly string[];
  /** The reason with which the supervisor would exit and escalate, or undefined if it would keep running. */
  readonly exit: ExitReason | undefined;
  /** The number of restarts left within the restart intensity. */
  readonly remainingRestarts: number;
}

/** Applies an exit to a copy of the state. `nowMs` is monotonic time. Returns undefined if there is no such child. */
export const explainExit = (
  state: SupervisorState,
  name: string,
  nowMs: number,
  reason: ExitReason,
): ExitPrediction | undefined => {
  const child = state.children.get(name);
  if (child === undefined) return undefined;
  const copy = cloneState(state);
  const { incarnation } = child;
  applyInput(copy, { type: 'child.exited', id: name, incarnation, reason }, { nowMs, fraction: 0 });
  // Child states are immutable, so the affected children are those whose state object was replaced.
  const affectedChildren = [...copy.children].filter(
    (candidate) => candidate !== state.children.get(candidate.rules.id),
  );
  const toNames = (children: readonly ChildState[]) => children.map(({ rules }) => rules.id);
  return {
    restarts: toNames(affectedChildren.filter(({ wanted }) => wanted)),
    stops: toNames(affectedChildren.filter(isRunning)).reverse(),
    exit: state.phase === 'stopping' ? undefined : copy.exit,
    remainingRestarts: remainingRestartsOf(state, nowMs),
  };
};
