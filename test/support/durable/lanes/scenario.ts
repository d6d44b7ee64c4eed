/** Generates scenarios for lanes: commands and faults that overlap, on a few lanes that use the same job ids. */
import fc from 'fast-check';
import type { LaneLimits } from '../../../../index.ts';
import { weighted } from '../lives/scenario.ts';

/** One name is a prefix of another, and one needs escaping. */
export const laneNames = ['a', 'ab', 'é.c'] as const;
export type LaneName = (typeof laneNames)[number];
export type Outcome = 'ok' | 'error' | 'retryAfter' | 'nonRetryable';

export interface JobPlan {
  readonly priority: number;
  readonly delayMs: number;
  readonly workMs: number;
  /** How the first attempts end. Later ones succeed. */
  readonly outcomes: readonly Outcome[];
}

export interface Submission extends JobPlan {
  /** The last three are calls of a keyed actor. A drain must start the job for which a `task` is waiting. */
  readonly type: 'submit' | 'run' | 'action' | 'fromJob' | 'task';
  readonly lane: LaneName | null;
  /** The first job follows the plan. The others have only its `workMs`. */
  readonly count: number;
}

export type Action =
  | Submission
  /** `age` counts back from the newest job. `replace` forgets the job, and then submits a new one with its id. */
  | { readonly type: 'cancel' | 'forget' | 'replace'; readonly age: number }
  | { readonly type: 'pause' | 'resume' | 'cancelAll' | 'resendAll' | 'status'; readonly lane: LaneName }
  | { readonly type: 'setLimits'; readonly lane: LaneName; readonly limits: LaneLimits }
  | { readonly type: 'slow' | 'failing' | 'lostReplies'; readonly forMs: number }
  | { readonly type: 'kill' | 'stop'; readonly downMs: number }
  /** The pool has no owner for this long, while a process that only submits jobs keeps running. */
  | { readonly type: 'vacate'; readonly downMs: number }
  /** These stop all processes first. On SQLite, `reshard` is only a restart. */
  | { readonly type: 'restore' | 'reshard'; readonly shards: number };

export type Step = Action & {
  /** Selects the process. */
  readonly via: number;
  /** The next step begins after this time, whether or not this one has ended. */
  readonly thenMs: number;
  /** Whether `thenMs` counts from the next start or end of an attempt, so that a step hits the commits around it. */
  readonly awaitsAttempt: boolean;
};

export interface Scenario {
  readonly lanes: LaneLimits & { readonly ordered?: boolean };
  readonly workers: number;
  /** How long a commit takes on SQLite, or a message at most on the broker. */
  readonly latencyMs: number;
  /** Whether the memory budget evicts every actor as soon as it can. */
  readonly evicts: boolean;
  readonly steps: readonly Step[];
}

const { constantFrom: oneOf, record } = fc;
const rateLimit = (intervalMs: number) => ({ max: 2, perMs: 2 * intervalMs });
const lane = oneOf('a', 'a', 'a', 'ab', 'ab', 'é.c');

const commandsFor = (isOrdered: boolean): fc.Arbitrary<Action> => {
  const plan = {
    lane: weighted<LaneName | null>([7, lane], [1, oneOf(null)]),
    priority: isOrdered ? oneOf(0) : oneOf(0, 0, 5, 9),
    delayMs: oneOf(0),
    workMs: oneOf(15, 15, 40, 40, 150, 600),
    outcomes: oneOf<Outcome[]>(
      ...[[], [], [], []],
      ['error'],
      ['retryAfter'],
      ['nonRetryable'],
      ['error', 'nonRetryable'],
      ['error', 'retryAfter', 'error'],
    ),
  };
  const delayMs = oneOf(0, 0, 0, 100, 700);
  const limits: LaneLimits[] = [{}, { rateLimit: rateLimit(30) }, { rateLimit: rateLimit(200) }];
  if (!isOrdered) limits.push({ concurrency: 1 }, { concurrency: 3 }, { concurrency: 2, rateLimit: rateLimit(30) });
  return weighted<Action>(
    [8, record({ ...plan, type: oneOf('submit', 'submit', 'submit', 'action'), delayMs, count: oneOf(1, 1, 2, 3, 7) })],
    [3, record({ ...plan, type: oneOf('run', 'task'), count: oneOf(1) })],
    [1, record({ ...plan, type: oneOf('fromJob'), count: oneOf(2) })],
    [3, record({ type: oneOf('cancel', 'cancel', 'forget', 'replace'), age: fc.nat(7) })],
    [7, record({ type: oneOf('pause', 'pause', 'resume', 'resume', 'resume', 'cancelAll', 'resendAll'), lane })],
    [2, record({ type: oneOf('setLimits'), lane, limits: oneOf(...limits) })],
    [4, record({ type: oneOf('status'), lane })],
  );
};

const restart = weighted<Action>(
  [10, record({ type: oneOf('kill', 'stop'), downMs: oneOf(0, 300) })],
  [2, record({ type: oneOf('restore', 'reshard'), shards: oneOf(2, 4) })],
  // This outlasts the timeout of a delivery.
  [1, record({ type: oneOf('vacate'), downMs: oneOf(25_000) })],
);
const storageFault = record({ type: oneOf('slow', 'failing', 'failing', 'lostReplies'), forMs: oneOf(10, 100, 1_200) });
const timing = record({
  via: fc.nat(1),
  thenMs: oneOf(0, 0, 0, 1, 3, 10, 30, 100, 100, 300),
  awaitsAttempt: oneOf(true, false, false, false),
});

const scenarioWith = (...lanes: Scenario['lanes'][]): fc.Arbitrary<Scenario> => {
  const command = commandsFor(lanes[0]?.ordered === true);
  const stepsOf = (action: fc.Arbitrary<Action>): fc.Arbitrary<Step[]> =>
    fc.array(
      fc.tuple(action, timing).map((parts) => Object.assign({}, ...parts)),
      { minLength: 15, maxLength: 30 },
    );
  return record({
    lanes: oneOf(...lanes),
    workers: oneOf(1, 2, 4, 4),
    latencyMs: oneOf(0, 5),
    evicts: oneOf(false, false, false, true),
    // A fault excuses delays and repetitions for a while, so some scenarios have none, or only restarts.
    steps: fc.oneof(
      stepsOf(command),
      stepsOf(weighted([10, command], [1, restart])),
      stepsOf(weighted<Action>([14, command], [1, restart], [2, storageFault])),
    ),
  });
};

const scenario = weighted(
  [2, scenarioWith({ ordered: true }, { ordered: true, rateLimit: rateLimit(50) })],
  [3, scenarioWith({}, { concurrency: 1 }, { concurrency: 2 }, { concurrency: 2, rateLimit: rateLimit(50) })],
);

export const scenarioOf = (seed: number): Scenario =>
  fc.sample(scenario, { seed, numRuns: 1, unbiased: true })[0] as Scenario;
