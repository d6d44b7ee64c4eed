/**
 * A durable test actor that has every feature that must survive a restart: nested states with history, a delay for each
 * restore policy, an idempotent task, a non-idempotent task and an activity.
 */
import { assign, setup } from 'xstate';
import {
  type ActorDefinition,
  type ActorWorld,
  type AnyDefinition,
  activity,
  defineActor,
  task,
} from '../../../index.ts';
import { anyDefinition } from '../../../runtime/core/definition/define.ts';
import type { Store } from '../../../storage/store.ts';
import { runInstance, type TestWorld } from '../runtime/runtime.ts';

/** The type is deliberately loose, so that tests can put invalid values into the context. */
type Parcel = string | number | object;

type Event =
  | { type: 'take'; parcel: Parcel }
  | { type: 'look' | 'send' | 'pay' | 'rest' | 'wake' | 'wait' | 'walk' | 'finish' | 'fail' }
  | { type: 'nothing' };

const courierMachine = setup({
  types: {
    context: {} as { parcels: readonly Parcel[]; last: string | undefined; notes: readonly string[] },
    events: {} as Event,
  },
  actions: {
    take: assign({ parcels: ({ context }, parcel: Parcel) => [...context.parcels, parcel] }),
    note: assign({ notes: ({ context }, text: string) => [...context.notes, text], last: (_, text: string) => text }),
    explode: () => {
      throw new Error('boom');
    },
  },
  actors: {
    look: task<string, { readonly parcels: number }>(),
    pay: task<string>(),
    walk: activity(),
  },
  delays: { appointment: 1_000, patience: 1_000, warmUp: 1_000 },
}).createMachine({
  id: 'courier',
  context: () => ({ parcels: [], last: undefined, notes: [] }),
  initial: 'awake',
  on: {
    take: { actions: { type: 'take', params: ({ event }) => event.parcel } },
    rest: '.resting',
    finish: '.gone',
    fail: { actions: 'explode' },
  },
  states: {
    awake: {
      initial: 'idle',
      states: {
        idle: { on: { look: 'looking', pay: 'paying', send: 'sending', wait: 'waiting', walk: 'walking' } },
        looking: {
          invoke: {
            id: 'look',
            src: 'look',
            input: ({ context }) => ({ parcels: context.parcels.length }),
            onDone: { target: 'idle', actions: { type: 'note', params: ({ event }) => event.output } },
          },
        },
        paying: {
          invoke: {
            id: 'payment',
            src: 'pay',
            onDone: 'idle',
            onError: {
              target: 'unsure',
              actions: {
                type: 'note',
                params: ({ event }) => `${(event.error as Error).name}: ${(event.error as Error).message}`,
              },
            },
          },
        },
        unsure: { on: { look: 'looking' } },
        sending: { on: { look: 'looking' } },
        walking: { invoke: { id: 'walk', src: 'walk' } },
        waiting: {
          type: 'parallel',
          on: { wait: { target: 'waiting', reenter: true } },
          states: {
            appointment: {
              initial: 'on',
              states: { on: { after: { appointment: 'over' } }, over: { tags: 'appointment' } },
            },
            patience: { initial: 'on', states: { on: { after: { patience: 'over' } }, over: { tags: 'patience' } } },
            warmUp: { initial: 'on', states: { on: { after: { warmUp: 'over' } }, over: { tags: 'warmUp' } } },
          },
        },
        last: { type: 'history' },
      },
    },
    resting: { on: { wake: 'awake.last' } },
    gone: { type: 'final' },
  },
});

export interface Run {
  readonly effect: 'look' | 'pay' | 'walk';
  readonly input: unknown;
  readonly resolve: (output: string) => void;
}

type Definition = ActorDefinition<typeof courierMachine>;
export type CourierDurable = NonNullable<Definition['durable']>;

export const courierDurable: CourierDurable = { version: 1 };
export type CourierRestore = NonNullable<Definition['restore']>;

const restore: CourierRestore = {
  delays: { appointment: 'deadline', patience: 'remaining', warmUp: 'restart' },
  idempotent: ['look'],
};

/** Defines the actor. Each started effect is recorded in `runs`, and completes when the test resolves it. */
export const courier = (runs: Run[] = [], durable: CourierDurable = courierDurable): AnyDefinition => {
  const started = (effect: Run['effect'], input?: unknown) =>
    new Promise<string>((resolve) => void runs.push({ effect, input, resolve }));
  return anyDefinition(
    defineActor({
      name: 'courier',
      machine: courierMachine,
      input: () => undefined,
      effects: (_world: ActorWorld) => ({
        look: (input) => started('look', input),
        pay: () => started('pay'),
        walk: () => void started('walk'),
      }),
      durable,
      restore,
    }),
  );
};

/** Starts a new incarnation in the given World. */
export const startIncarnation = (world: TestWorld, definition: AnyDefinition) => {
  const run = runInstance(world, definition);
  run.instance.start();
  const send = (...types: string[]) => {
    for (const type of types) run.instance.deliver({ type });
  };
  return {
    ...run,
    send,
    state: () => run.instance.view().state,
    tags: () => [...run.instance.look().tags],
    context: () => run.instance.look().context as { parcels: unknown[]; notes: string[]; last?: string },
  };
};

/** Returns a copy of the World that uses the given store. */
export const onStore = (world: TestWorld, store: Store): TestWorld => ({ ...world, world: { ...world.world, store } });
