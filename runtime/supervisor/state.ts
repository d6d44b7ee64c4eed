/**
 * A supervisor's state: its rules, its children and its recent restarts. Only decide.ts and commands.ts change it. In a
 * child's state, `wanted` means that it should be running, and `recycle` that it must stop and start again.
 */

import type { ExitReason } from '../core/child/exitReason.ts';
import type {
  ChildRules,
  ChildState,
  StartFailurePolicy,
  SupervisorAction,
  SupervisorPhase,
  SupervisorRules,
} from './model.ts';

export interface SupervisorState {
  rules: SupervisorRules;
  phase: SupervisorPhase;
  children: ChildStates;
  /** The times of recent restarts, oldest first. Times outside the period are dropped. */
  restartTimes: number[];
  /** The supervisor's exit reason, set when it begins to stop. */
  exit: ExitReason | undefined;
}

/** Returns the state before `start`: every child should start. By default, a failed start terminates the supervisor. */
export const initialState = (rules: SupervisorRules): SupervisorState => {
  const children = new ChildStates();
  for (const child of rules.children) children.add(newChild(child, rules.retriesFirstStart ? 'restart' : 'give up'));
  return { rules, phase: 'starting', children, restartTimes: [], exit: undefined };
};

/** Copies the state for a dry run. */
export const cloneState = (state: SupervisorState): SupervisorState => {
  const children = new ChildStates();
  for (const child of state.children) children.put(child);
  return { ...state, children, restartTimes: [...state.restartTimes] };
};

export const newChild = (rules: ChildRules, ifStartFails: StartFailurePolicy): ChildState => ({
  rules,
  status: 'down',
  incarnation: 0,
  restarts: 0,
  wanted: true,
  recycle: false,
  failures: 0,
  upSinceMs: undefined,
  lastExit: undefined,
  isolation: rules.isolation,
  resume: false,
  ignored: false,
  ifStartFails,
  position: 0,
});

/**
 * Updates a child that is down or stopping. A temporary or dynamic child that will not restart is removed instead (OTP
 * `do_not_save_child_specs_for_temporary_children`).
 */
export const markDown = (state: SupervisorState, child: ChildState): readonly SupervisorAction[] => {
  const isRemovedWhenDown = child.rules.restart === 'temporary' || state.rules.strategy === 'dynamic';
  if (isRemovedWhenDown && child.status === 'down' && !child.wanted && state.phase !== 'stopping')
    return removeChild(state, child);
  state.children.put(child);
  return [];
};

export const removeChild = ({ children }: SupervisorState, child: ChildState): readonly SupervisorAction[] => {
  children.remove(child);
  return [{ type: 'forget', id: child.rules.id }];
};

/** Returns how many of the recorded restarts are older than the period. */
export const countExpiredRestarts = ({ rules, restartTimes }: SupervisorState, nowMs: number): number => {
  const firstRecentIndex = restartTimes.findIndex((atMs) => atMs >= nowMs - rules.periodMs);
  return firstRecentIndex < 0 ? restartTimes.length : firstRecentIndex;
};

/** Returns the number of restarts that the supervisor can still perform before it escalates. */
export const remainingRestartsOf = (state: SupervisorState, nowMs: number): number =>
  Math.max(0, state.rules.intensity - state.restartTimes.length + countExpiredRestarts(state, nowMs));

/** Returns the other children that restart together with a child. */
export const restartGroupOf = (
  { children, rules }: SupervisorState,
  { position }: ChildState,
): readonly ChildState[] => {
  switch (rules.strategy) {
    case 'one_for_one':
    case 'dynamic':
      return [];
    case 'one_for_all':
      return [...children].filter((child) => child.position !== position);
    case 'rest_for_one':
      return [...children].filter((child) => child.position > position);
  }
};

/** Ends a child's backoff. */
export const withoutBackoff = (child: ChildState): ChildState =>
  child.status === 'waiting' ? { ...child, status: 'down' } : child;

// ── The children ────────────────────────────────────────────────────────────

type ChildPredicate = (child: ChildState) => boolean;

/** Whether the child is starting, up or stopping. */
export const isRunning: ChildPredicate = ({ status }) =>
  status === 'up' || status === 'starting' || status === 'stopping';

const needsStop: ChildPredicate = ({ status, wanted, recycle }) =>
  (status === 'up' || status === 'starting') && (recycle || !wanted);
const needsStart: ChildPredicate = ({ status, wanted, ifStartFails }) =>
  wanted && status === 'down' && ifStartFails !== 'give up';
/** Whether a static child is waiting for its first start. Only such a child has `ifStartFails: 'give up'`. */
const needsFirstStart: ChildPredicate = ({ status, wanted, ifStartFails }) =>
  wanted && status === 'down' && ifStartFails === 'give up';
const isInFirstStart: ChildPredicate = ({ status, ifStartFails }) =>
  status === 'starting' && ifStartFails === 'give up';

/**
 * All children in start order, with indexes of those that need action. The indexes make the cost of a decision about
 * one child independent of the number of its siblings.
 */
export class ChildStates {
  /** The map's insertion order is the start order, because new children are always appended. */
  readonly #byId = new Map<string, ChildState>();
  #nextPosition = 0;
  /** Running children that must stop. */
  readonly toStop = new ChildIndex(needsStop);
  /** Children that are down and should run. */
  readonly toStart = new ChildIndex(needsStart);
  /** Static children that await their first start. They start sequentially, and a failure terminates the supervisor. */
  readonly toStartFirst = new ChildIndex(needsFirstStart);
  /** Children that are in backoff. */
  readonly waiting = new ChildIndex(({ status }) => status === 'waiting');
  /** The number of children that are starting, starting for the first time, stopping and running. */
  readonly counts = { starting: 0, startingFirst: 0, stopping: 0, running: 0 };

  get size(): number {
    return this.#byId.size;
  }

  get(id: string): ChildState | undefined {
    return this.#byId.get(id);
  }

  /** Iterates in start order. */
  [Symbol.iterator](): Iterator<ChildState> {
    return this.#byId.values();
  }

  /** Whether the actual state matches the desired state. */
  get isSettled(): boolean {
    const { toStop, toStart, toStartFirst, waiting, counts } = this;
    return toStop.size + toStart.size + toStartFirst.size + waiting.size + counts.starting + counts.stopping === 0;
  }

  /** Adds a child at the end. */
  add(child: ChildState): void {
    this.put({ ...child, position: this.#nextPosition });
  }

  /** Replaces the state of a child. */
  put(child: ChildState): void {
    this.#updateCounts(this.#byId.get(child.rules.id), -1);
    this.#updateCounts(child, 1);
    this.#byId.set(child.rules.id, child);
    this.#nextPosition = Math.max(this.#nextPosition, child.position + 1);
    for (const index of [this.toStop, this.toStart, this.toStartFirst, this.waiting]) index.put(child);
  }

  remove(child: ChildState): void {
    this.#updateCounts(this.#byId.get(child.rules.id), -1);
    this.#byId.delete(child.rules.id);
    for (const index of [this.toStop, this.toStart, this.toStartFirst, this.waiting]) index.remove(child);
  }

  #updateCounts(child: ChildState | undefined, delta: 1 | -1): void {
    if (child === undefined) return;
    if (child.status === 'starting') this.counts.starting += delta;
    if (isInFirstStart(child)) this.counts.startingFirst += delta;
    if (child.status === 'stopping') this.counts.stopping += delta;
    if (isRunning(child)) this.counts.running += delta;
  }
}

/**
 * An index of the children that satisfy a predicate, in start order. Adding at the end and removing at either end are
 * O(1).
 */
class ChildIndex {
  readonly #predicate: ChildPredicate;
  #children: ChildState[] = [];
  /** The entries before this index have been removed. */
  #startIndex = 0;

  constructor(predicate: ChildPredicate) {
    this.#predicate = predicate;
  }

  get size(): number {
    return this.#children.length - this.#startIndex;
  }

  get first(): ChildState | undefined {
    return this.#children[this.#startIndex];
  }

  get last(): ChildState | undefined {
    return this.size === 0 ? undefined : this.#children.at(-1);
  }

  all(): readonly ChildState[] {
    return this.#children.slice(this.#startIndex);
  }

  put(child: ChildState): void {
    if (!this.#predicate(child)) {
      this.remove(child);
      return;
    }
    const index = this.#indexOf(child);
    if (this.#children[index]?.position === child.position) this.#children[index] = child;
    else this.#children.splice(index, 0, child);
  }

  remove(child: ChildState): void {
    if (this.size === 0) return;
    const index = this.#indexOf(child);
    if (this.#children[index]?.position !== child.position) return;
    if (index > this.#startIndex) {
      this.#children.splice(index, 1);
      return;
    }
    // Removing the first entry only advances the start index. The array is compacted once half of it is unused.
    this.#startIndex++;
    if (2 * this.#startIndex < this.#children.length) return;
    this.#children = this.#children.slice(this.#startIndex);
    this.#startIndex = 0;
  }

  /**
   * Returns the child's index or insertion point, by binary search. The ends are checked first, because they are the
   * common case.
   */
  #indexOf({ position }: ChildState): number {
    let low = this.#startIndex;
    let high = this.#children.length;
    if ((this.last?.position ?? -1) < position) return high;
    if ((this.first?.position ?? -1) >= position) return low;
    while (low < high) {
      const middle = (low + high) >> 1;
      if ((this.#children[middle]?.position ?? 0) < position) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}
