/**
 * Type tests for actor definitions. Nothing here runs: `npm run check` fails if a line marked as an error compiles, or
 * if any other line does not.
 *
 * TypeScript cannot detect a missing action or an extra effect, topic or verb. Those are rejected at run time.
 */
import { setup } from 'xstate';
import type { AnswersOf } from '../../actors/answers.ts';
import { askVerb } from '../../bus/askVerb.ts';
import { type ActorWorld, defineActor, hears, refuse } from '../../runtime/core/definition/define.ts';
import { action, activity, task } from '../../runtime/core/definition/placeholder.ts';
import { fact } from '../../runtime/core/messaging/facts.ts';

const machine = setup({
  types: {
    input: {} as { readonly limit: number },
    context: {} as { readonly count: number },
    events: {} as { type: 'count'; by: number } | { type: 'reset' },
    tags: {} as 'low' | 'high',
  },
  actions: { write: action<{ readonly text: string }>() },
  actors: {
    fetch: task<number, { readonly url: string }>(),
    tick: activity<{ readonly everyMs: number }>(),
    last: activity(),
  },
}).createMachine({ context: { count: 0 } });

const level = fact<number>('test.level');
const input = () => ({ limit: 1 });
const complete = {
  write: ({ text }: { readonly text: string }) => void text,
  fetch: async ({ url }: { readonly url: string }) => url.length,
  tick: () => {},
  last: () => {},
};

// ── Valid code compiles, with all types inferred ────────────────────────────

export const right = defineActor({
  name: 'right',
  machine,
  input,
  effects: ({ bus, clock }) => ({
    write: ({ text }) => bus.say('beacon.beacon', text.toUpperCase()),
    fetch: async ({ url }, signal) => (signal.aborted ? 0 : url.length),
    tick: ({ everyMs }, _signal, send) => void clock.after(everyMs, () => send({ type: 'count', by: 1 })),
    last: (_input, _signal, send) => send({ type: 'reset' }),
  }),
  receives: () => ({
    'beacon.beacon': (_message, { context, hasTag }) =>
      hasTag('low') && context.count > 0 ? refuse('late') : { type: 'count', by: 1 },
  }),
  hears: () => [hears(level, (value) => (value > 1 ? { type: 'count', by: value } : undefined))],
  states: (state) => [state(level, ({ context }) => context.count)],
  answers: () => ({ 'health.get': ({ context }, { from }, { stateMs }) => ({ count: context.count, from, stateMs }) }),
  operable: ['reset'],
});

const bare = setup({ types: { events: {} as { type: 'go' } } }).createMachine({});
export const nothingNeeded = defineActor({ name: 'bare', machine: bare });

// ── Input ───────────────────────────────────────────────────────────────────

// @ts-expect-error the machine needs an input
export const noInput = defineActor({ name: 'a', machine, effects: () => complete });
// @ts-expect-error the machine has tasks and activities
export const noEffects = defineActor({ name: 'a', machine, input });

// @ts-expect-error the machine's input has a limit
export const wrongInput = defineActor({ name: 'a', machine, input: () => ({}), effects: () => complete });

// ── Effects ─────────────────────────────────────────────────────────────────

export const missingTask = defineActor({
  name: 'a',
  machine,
  input,
  // @ts-expect-error fetch is missing
  effects: () => ({ tick: () => {}, last: () => {} }),
});

export const missingActivity = defineActor({
  name: 'a',
  machine,
  input,
  // @ts-expect-error last is missing
  effects: () => ({ fetch: async () => 1, tick: () => {} }),
});

export const wrongOutput = defineActor({
  name: 'a',
  machine,
  input,
  // @ts-expect-error fetch returns a number
  effects: () => ({ ...complete, fetch: async () => 'text' }),
});

export const wrongParams = defineActor({
  name: 'a',
  machine,
  input,
  // @ts-expect-error write takes a string parameter
  effects: () => ({ ...complete, write: ({ bytes }: { readonly bytes: Uint8Array }) => void bytes }),
});

export const wrongSend = defineActor({
  name: 'a',
  machine,
  input,
  effects: () => ({
    ...complete,
    // @ts-expect-error the machine has no such event
    last: (_input: undefined, _signal: AbortSignal, send) => send({ type: 'count' }),
  }),
});

// ── The bus: actors send freely, but declare subscriptions───────────────────

export const listening = defineActor({
  name: 'a',
  machine,
  input,
  effects: ({ bus, facts }) => {
    // @ts-expect-error this subscription would never be cleaned up
    bus.hear('beacon.beacon', () => {});
    // @ts-expect-error this subscription would never be cleaned up either
    facts.hear(level, () => {});
    // @ts-expect-error facts are published through `states`
    facts.state(level, 1);
    return complete;
  },
});

export const unknownTopic = defineActor({
  name: 'a',
  machine,
  input,
  effects: () => complete,
  // @ts-expect-error no such topic
  receives: () => ({ 'beacon.nothing': () => undefined }),
});

export const wrongReceived = defineActor({
  name: 'a',
  machine,
  input,
  effects: () => complete,
  // @ts-expect-error the machine has no such event
  receives: () => ({ 'beacon.beacon': () => ({ type: 'counted' }) as const }),
});

export const unknownVerb = defineActor({
  name: 'a',
  machine,
  input,
  effects: () => complete,
  // @ts-expect-error no such verb
  answers: () => ({ 'epoch.nothing': () => ({}) }),
});

type Answers = AnswersOf<typeof machine>;

export const typedAnswers = defineActor({
  name: 'a',
  machine,
  input,
  effects: () => complete,
  answers: (): Answers => ({ 'epoch.valid': ({ context }, { payload }) => ({ valid: payload.epoch > context.count }) }),
});

// @ts-expect-error the reply field is named `valid`
export const wrongReply = (): Answers => ({ 'epoch.valid': () => ({ isValid: true }) });
// @ts-expect-error the request has an epoch, and no term
export const wrongRequest = (): Answers => ({ 'epoch.valid': (_, { payload }) => ({ valid: payload.term > 0 }) });

export const rightQuestion = async ({ bus }: ActorWorld): Promise<boolean> =>
  (await askVerb(bus, 'validator-1', 'epoch.valid', { epoch: 17 })).valid;
// @ts-expect-error the request takes an epoch, not a term
export const wrongQuestion = ({ bus }: ActorWorld) => askVerb(bus, 'validator-1', 'epoch.valid', { term: 17 });

// ── Facts ───────────────────────────────────────────────────────────────────

export const wrongHeard = defineActor({
  name: 'a',
  machine,
  input,
  effects: () => complete,
  // @ts-expect-error the machine has no such event
  hears: () => [hears(level, () => ({ type: 'counted' }) as const)],
});

export const wrongStated = defineActor({
  name: 'a',
  machine,
  input,
  effects: () => complete,
  // @ts-expect-error the level is a number
  states: (state) => [state(level, ({ context }) => String(context.count))],
});

export const wrongSnapshot = defineActor({
  name: 'a',
  machine,
  input,
  effects: () => complete,
  // @ts-expect-error there is no such field in its context
  states: (state) => [state(level, ({ context }) => context.level)],
});

// ── Operators ───────────────────────────────────────────────────────────────

export const wrongOperable = defineActor({
  name: 'a',
  machine,
  input,
  effects: () => complete,
  // @ts-expect-error the machine has no such event
  operable: ['restart'],
});

// The effects of child machines are typed like those of the root machine.
const parent = setup({ actors: { child: machine } }).createMachine({});
defineActor({ name: 'parent', machine: parent, effects: () => ({ fetch: async ({ url }) => url.length }) });
// @ts-expect-error the child's task must return a number
defineActor({ name: 'parent', machine: parent, effects: () => ({ fetch: async ({ url }) => url }) });
