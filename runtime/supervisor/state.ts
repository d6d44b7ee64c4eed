/** What a supervisor knows: its rules, its children and its recent restarts. Only the rules (`decide.ts`) change it. */
import type {
  ChildRules,
  ChildState,
  ExitReason,
  IfStartFails,
  SupervisorAction,
  SupervisorPhase,
  SupervisorRules,
} from './model.ts';

export interface SupervisorState {
  rules: SupervisorRules;
  phase: SupervisorPhase;
  children: ChildStates;
  /** When it restarted a child, oldest first; those before the period are dropped. */
  restartTimes: number[];
  /** Why the supervisor ends; set when it begins to stop. */
  exit: ExitReason | undefined;
}

/** The state before `start`: every child should start, and the first that cannot ends the supervisor. */
export const initialState = (rules: SupervisorRules): SupervisorState => {
  const children = new ChildStates();
  for (const child of rules.children) children.add(newChild(child, 'give up'));
  return { rules, phase: 'starting', children, restartTimes: [], exit: undefined };
};

/** A copy to try something out on. */
export const copyOfState = (state: SupervisorState): SupervisorState => {
  const children = new ChildStates();
  for (const child of state.children) children.put(child);
  return { ...state, children, restartTimes: [...state.restartTimes] };
};

export const newChild = (rules: ChildRules, ifStartFails: IfStartFails, wanted = true): ChildState => ({
  rules,
  status: 'down',
  incarnation: 0,
  restarts: 0,
  wanted,
  recycle: false,
  failures: 0,
  upSinceMs: undefined,
  lastExit: undefined,
  isolation: rules.isolation,
  resume: false,
  ignored: false,
  ifStartFails,
  place: 0,
});

/**
 * Sets the state of a child that is down or about to be. If it is down for good, it is also removed when it is
 * temporary or dynamic (OTP `do_not_save_child_specs_for_temporary_children`).
 */
export const layDown = (state: SupervisorState, child: ChildState): readonly SupervisorAction[] => {
  const isForgottenWhenDown = child.rules.restart === 'temporary' || state.rules.strategy === 'dynamic';
  if (isForgottenWhenDown && child.status === 'down' && !child.wanted && state.phase !== 'stopping')
    return forget(state, child);
  state.children.put(child);
  return [];
};

export const forget = ({ children }: SupervisorState, child: ChildState): readonly SupervisorAction[] => {
  children.remove(child);
  return [{ type: 'forget', id: child.rules.id }];
};

/** How many of the restarts are older than the period. */
export const restartsBefore = ({ rules, restartTimes }: SupervisorState, nowMs: number): number => {
  const first = restartTimes.findIndex((atMs) => atMs >= nowMs - rules.periodMs);
  return first < 0 ? restartTimes.length : first;
};

/** The other children that restart with a child. */
export const groupOf = ({ children, rules }: SupervisorState, { place }: ChildState): readonly ChildState[] => {
  switch (rules.strategy) {
    case 'one_for_one':
    case 'dynamic':
      return [];
    case 'one_for_all':
      return [...children].filter((child) => child.place !== place);
    case 'rest_for_one':
      return [...children].filter((child) => child.place > place);
  }
};

/** Ends the wait for a backoff. */
export const withoutBackoff = (child: ChildState): ChildState =>
  child.status === 'waiting' ? { ...child, status: 'down' } : child;

// ── The children ────────────────────────────────────────────────────────────

type Test = (child: ChildState) => boolean;

/** Has an incarnation: starting, up or stopping. */
export const isRunning: Test = ({ status }) => status === 'up' || status === 'starting' || status === 'stopping';

const isLeaving: Test = ({ status, wanted, recycle }) =>
  (status === 'up' || status === 'starting') && (recycle || !wanted);
const isArriving: Test = ({ status, wanted, ifStartFails }) =>
  wanted && status === 'down' && ifStartFails !== 'give up';
const isFounder: Test = ({ status, wanted, ifStartFails }) => wanted && status === 'down' && ifStartFails === 'give up';
const isFounding: Test = ({ status, ifStartFails }) => status === 'starting' && ifStartFails === 'give up';

/**
 * All children in start order, and those of them that something must happen to. So a decision about one child takes the
 * same time with ten siblings as with ten thousand.
 */
export class ChildStates {
  /** A new child comes last, and its place is never used again. */
  readonly #byId = new Map<string, ChildState>();
  #nextPlace = 0;
  /** Running children that must stop. */
  readonly leaving = new InOrder(isLeaving);
  /** Children that are down and should run. */
  readonly arriving = new InOrder(isArriving);
  /** The same for children whose first start ends the supervisor if it fails: they start one after the other. */
  readonly founders = new InOrder(isFounder);
  /** Children that wait for their backoff. */
  readonly waiting = new InOrder(({ status }) => status === 'waiting');
  /** How many are being started, how many of them for the first time, how many are being stopped, and how many run. */
  readonly counts = { starting: 0, founding: 0, stopping: 0, running: 0 };

  get size(): number {
    return this.#byId.size;
  }

  get(id: string): ChildState | undefined {
    return this.#byId.get(id);
  }

  /** In start order. */
  [Symbol.iterator](): Iterator<ChildState> {
    return this.#byId.values();
  }

  /** Whether exactly those children run that should. */
  get isSettled(): boolean {
    const { leaving, arriving, founders, waiting, counts } = this;
    return leaving.size + arriving.size + founders.size + waiting.size + counts.starting + counts.stopping === 0;
  }

  /** Adds a child at the end. */
  add(child: ChildState): void {
    this.put({ ...child, place: this.#nextPlace });
  }

  /** Replaces the state of a child. */
  put(child: ChildState): void {
    this.#count(this.#byId.get(child.rules.id), -1);
    this.#count(child, 1);
    this.#byId.set(child.rules.id, child);
    this.#nextPlace = Math.max(this.#nextPlace, child.place + 1);
    for (const some of [this.leaving, this.arriving, this.founders, this.waiting]) some.put(child);
  }

  remove(child: ChildState): void {
    this.#count(this.#byId.get(child.rules.id), -1);
    this.#byId.delete(child.rules.id);
    for (const some of [this.leaving, this.arriving, this.founders, this.waiting]) some.remove(child);
  }

  #count(child: ChildState | undefined, by: 1 | -1): void {
    if (child === undefined) return;
    if (child.status === 'starting') this.counts.starting += by;
    if (isFounding(child)) this.counts.founding += by;
    if (child.status === 'stopping') this.counts.stopping += by;
    if (isRunning(child)) this.counts.running += by;
  }
}

/** The children that pass a test, in start order. One that comes or leaves at an end moves no other. */
class InOrder {
  readonly #belongs: Test;
  #children: ChildState[] = [];
  /** Those before this index have left. */
  #from = 0;

  constructor(belongs: Test) {
    this.#belongs = belongs;
  }

  get size(): number {
    return this.#children.length - this.#from;
  }

  get first(): ChildState | undefined {
    return this.#children[this.#from];
  }

  get last(): ChildState | undefined {
    return this.size === 0 ? undefined : this.#children.at(-1);
  }

  all(): readonly ChildState[] {
    return this.#children.slice(this.#from);
  }

  put(child: ChildState): void {
    if (!this.#belongs(child)) {
      this.remove(child);
      return;
    }
    const index = this.#indexOf(child);
    if (this.#children[index]?.place === child.place) this.#children[index] = child;
    else this.#children.splice(index, 0, child);
  }

  remove(child: ChildState): void {
    if (this.size === 0) return;
    const index = this.#indexOf(child);
    if (this.#children[index]?.place !== child.place) return;
    if (index > this.#from) {
      this.#children.splice(index, 1);
      return;
    }
    this.#from++;
    if (2 * this.#from < this.#children.length) return;
    this.#children = this.#children.slice(this.#from);
    this.#from = 0;
  }

  /** Where the child is, or would have to be. Most come at an end. */
  #indexOf({ place }: ChildState): number {
    let [from, to] = [this.#from, this.#children.length];
    if ((this.last?.place ?? -1) < place) return to;
    if ((this.first?.place ?? -1) >= place) return from;
    while (from < to) {
      const middle = (from + to) >> 1;
      if ((this.#children[middle]?.place ?? 0) < place) from = middle + 1;
      else to = middle;
    }
    return from;
  }
}
