/** Generates scenarios that reach every limit of an actor. */
import fc from 'fast-check';
import { type Fault, faultOf, type Settings, settings, weighted } from '../scenario.ts';

export type Target = 'a' | 'b' | 'c' | 'singleton';

export interface EventPlan {
  readonly type:
    | ('start' | 'hold' | 'release' | 'close' | 'credit')
    | ('add' | 'grow' | 'book' | 'later' | 'invoke' | 'spawn' | 'forward');
  readonly paddingBytes?: number;
  /** Whether the event's guard accepts it. */
  readonly isFree?: boolean;
}

export type Action =
  /** With `id` and `until`, the events are requests with that option. */
  | { readonly type: 'send' | 'id' | 'until'; readonly to: Target; readonly event: EventPlan; readonly count: number }
  /** Repeats the oldest requests with an id that their actors must still remember. */
  | { readonly type: 'retry' }
  | { readonly type: 'forget' | 'resend'; readonly to: Target }
  | Fault;

export type Step = Action & { readonly thenMs: number };

export interface Scenario extends Settings {
  readonly steps: readonly Step[];
}

const { constantFrom: oneOf, record } = fc;
const key = oneOf<Target>('a', 'a', 'a', 'b');
const actor = oneOf<Target>('a', 'a', 'a', 'b', 'singleton', 'singleton');
const count = oneOf(1, 1, 1, 3, 7);
// Two of the largest paddings exceed a record, and two of the next size exceed its space for waiting dead letters.
const paddingBytes = oneOf(0, 0, 550_000);
const plain = (...types: EventPlan['type'][]) => record({ type: oneOf(...types) });
const add = record({ type: oneOf('add'), paddingBytes: oneOf(0, 0, 200, 70_000) });
const event = weighted<EventPlan>(
  [3, plain('start')],
  [3, plain('hold', 'release')],
  [2, plain('credit')],
  [2, add],
  [4, record({ type: oneOf('book', 'later', 'later'), isFree: oneOf(true, true, false) })],
  [1, record({ type: oneOf('forward'), paddingBytes: oneOf(0, 0, 60_000) })],
);
const largeEvent = record({ type: oneOf('grow', 'invoke', 'spawn'), paddingBytes });
const once = oneOf(1);
const call = weighted<Action>(
  [12, record({ type: oneOf('send'), to: actor, event, count })],
  [5, record({ type: oneOf('send'), to: actor, event: largeEvent, count: once })],
  [2, record({ type: oneOf('send'), to: key, event: plain('close'), count: once })],
  [1, record({ type: oneOf('send'), to: oneOf('c'), event: plain('start'), count: once })],
  [3, record({ type: oneOf('id'), to: key, event: add, count })],
  [1, record({ type: oneOf('until'), to: key, event: add, count: once })],
  [2, record({ type: oneOf('retry') })],
  [1, record({ type: oneOf('forget'), to: key })],
  [2, record({ type: oneOf('resend'), to: actor })],
);
const thenMs = oneOf(0, 0, 0, 1, 10, 400, 1_000, 3_000);
const stepsOf = (action: fc.Arbitrary<Action>): fc.Arbitrary<Step[]> =>
  fc.array(
    fc.tuple(action, thenMs).map(([one, thenMs]) => ({ ...one, thenMs })),
    { minLength: 20, maxLength: 40 },
  );
const scenario = record({
  ...settings,
  steps: weighted([1, stepsOf(call)], [1, stepsOf(weighted([8, call], [1, faultOf('account', 'account', 'till')]))]),
});

/** Most events need a running actor. */
const firstSteps = (['a', 'singleton'] as const).map(
  (to): Step => ({ type: 'send', to, event: { type: 'start' }, count: 1, thenMs: 0 }),
);

export const scenarioOf = (seed: number): Scenario => {
  const { steps, ...rest } = fc.sample(scenario, { seed, numRuns: 1, unbiased: true })[0] as Scenario;
  return { ...rest, steps: [...firstSteps, ...steps] };
};
