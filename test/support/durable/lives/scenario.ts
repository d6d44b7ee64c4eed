/** Generates scenarios: calls and faults that overlap, on so few keys that each one is used for several lives. */
import fc from 'fast-check';

export const keys = ['a', 'b'] as const;
export const actorNames = [...keys, 'singleton'] as const;
export const jobIds = ['x', 'y'] as const;
export type ActorName = (typeof actorNames)[number];
export type JobId = (typeof jobIds)[number];

export type JobCall =
  | { readonly type: 'submit'; readonly id: JobId; readonly input: number; readonly delayMs: number }
  | { readonly type: 'cancel'; readonly id: JobId };

export type AccountEvent =
  | { readonly type: 'add'; readonly amount: number; readonly note?: string }
  /** Submits and cancels jobs through the outbox. With `fails`, the handler throws afterwards. */
  | { readonly type: 'order'; readonly calls: readonly JobCall[]; readonly fails: boolean }
  /** Moves the daily bill to this many seconds after the scenario's start, or suspends it. */
  | { readonly type: 'plan'; readonly second: number | null }
  | { readonly type: 'arm' | 'close' };

export type Fault =
  | { readonly type: 'slow' | 'failing'; readonly forMs: number }
  | { readonly type: 'kill' | 'restart'; readonly child: string };

export type Action =
  | { readonly type: 'send'; readonly to: ActorName; readonly event: AccountEvent }
  | { readonly type: 'request'; readonly to: ActorName; readonly event: AccountEvent; readonly hasId: boolean }
  | { readonly type: 'burst'; readonly to: ActorName; readonly count: number; readonly noteBytes: number }
  | { readonly type: 'forget' | 'snapshot' | 'subscribe'; readonly to: ActorName }
  | JobCall
  | { readonly type: 'forgetJob' | 'statusOf'; readonly id: JobId }
  | Fault;

/** The next step begins after `thenMs`, whether or not this one has ended. With `observes`, all states are read then. */
export type Step = Action & { readonly thenMs: number; readonly observes?: boolean };

export interface Settings {
  readonly idleMs: number;
  /** Whether the memory budget evicts every actor as soon as it can. */
  readonly evicts: boolean;
  /** How long a commit takes on SQLite, or a message at most on the broker. */
  readonly latencyMs: number;
}

export interface Scenario extends Settings {
  readonly steps: readonly Step[];
}

const { constantFrom: oneOf, record } = fc;
export const weighted = <T>(...choices: (readonly [number, fc.Arbitrary<T>])[]): fc.Arbitrary<T> =>
  fc.oneof(...choices.map(([weight, arbitrary]) => ({ weight, arbitrary })));

const key = oneOf('a', 'a', 'a', 'b');
const actor = oneOf('a', 'a', 'a', 'b', 'singleton', 'singleton');
const id = oneOf('x', 'x', 'y');
// The longest delay is beyond the due times that a process holds in memory.
const delayMs = weighted<number>([60, oneOf(0, 0, 2_000, 9_000)], [1, oneOf(400_000)]);
const jobCall = weighted<JobCall>(
  [2, record({ type: oneOf('submit'), id, input: oneOf(1, 1, 1, 2, -1), delayMs })],
  [1, record({ type: oneOf('cancel'), id })],
);
const add = record({ type: oneOf('add'), amount: fc.integer({ min: 1, max: 4 }) });
const event = weighted<AccountEvent>(
  [3, add],
  [2, record({ type: oneOf('arm') })],
  [4, record({ type: oneOf('plan'), second: oneOf(null, 3, 6, 10, 15, 25, 40) })],
  [2, record({ type: oneOf('order'), calls: fc.array(jobCall, { maxLength: 3 }), fails: oneOf(false, false, true) })],
);
// The longer bursts fill a history segment. With notes, they add 300 kB of history in one commit.
const burst = weighted<Action>(
  [3, record({ type: oneOf('burst'), to: actor, count: oneOf(4, 4, 25), noteBytes: oneOf(0) })],
  [1, record({ type: oneOf('burst'), to: key, count: oneOf(25), noteBytes: oneOf(12_000) })],
);
const call = weighted<Action>(
  [10, record({ type: oneOf('send'), to: actor, event })],
  [2, record({ type: oneOf('send'), to: key, event: record({ type: oneOf('close') }) })],
  [2, record({ type: oneOf('request'), to: key, event, hasId: oneOf(false) })],
  [2, record({ type: oneOf('request'), to: key, event: add, hasId: oneOf(true) })],
  [1, burst],
  [2, record({ type: oneOf('forget'), to: key })],
  [2, record({ type: oneOf('snapshot', 'subscribe'), to: actor })],
  [4, jobCall],
  [2, record({ type: oneOf('forgetJob', 'forgetJob', 'statusOf'), id })],
);
export const faultOf = (...children: string[]) =>
  weighted<Fault>(
    [2, record({ type: oneOf('slow', 'failing'), forMs: oneOf(30, 700, 3_000) })],
    [1, record({ type: oneOf('kill', 'restart'), child: oneOf(...children) })],
  );
const fault = faultOf('account', 'account', 'till', 'mail');

const pause = record({
  thenMs: oneOf(0, 0, 0, 0, 1, 10, 400, 1_000, 2_000, 3_000),
  observes: oneOf(true, false, false, false),
});
const stepsOf = (action: fc.Arbitrary<Action>): fc.Arbitrary<Step[]> =>
  fc.array(
    fc.tuple(action, pause).map((parts) => Object.assign({}, ...parts)),
    { minLength: 15, maxLength: 35 },
  );

export const settings = { idleMs: oneOf(100, 30_000), evicts: oneOf(false, false, true), latencyMs: oneOf(0, 5) };

const scenario = record({
  ...settings,
  // A fault excuses lateness for a while, so some scenarios have none.
  steps: weighted([1, stepsOf(call)], [2, stepsOf(weighted([6, call], [1, fault]))]),
});

export const scenarioOf = (seed: number): Scenario =>
  fc.sample(scenario, { seed, numRuns: 1, unbiased: true })[0] as Scenario;

export const longestDelayMs = (steps: readonly Step[]): number => {
  const calls = steps.flatMap<Action>((step) => ('event' in step && 'calls' in step.event ? step.event.calls : step));
  return Math.max(0, ...calls.map((one) => ('delayMs' in one ? one.delayMs : 0)));
};

/** Removes steps for as long as the scenario still fails. A removed step's pause may pass to the step before it. */
export const shrink = async <T extends { readonly steps: readonly Pick<Step, 'thenMs'>[] }>(
  failing: T,
  fails: (scenario: T) => Promise<boolean>,
): Promise<T> => {
  for (let index = failing.steps.length - 1; index >= 0; index--) {
    const [previous, removed] = [failing.steps[index - 1], failing.steps[index] as Step];
    const shorter = failing.steps.toSpliced(index, 1);
    const merged = previous && shorter.with(index - 1, { ...previous, thenMs: previous.thenMs + removed.thenMs });
    if (await fails({ ...failing, steps: shorter })) failing = { ...failing, steps: shorter };
    else if (merged && (await fails({ ...failing, steps: merged }))) failing = { ...failing, steps: merged };
  }
  return failing;
};
