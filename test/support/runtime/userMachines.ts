/**
 * Two realistic machines for crash injection: a download with retries, and a session with parallel states. Each uses
 * every kind of resource that an actor can hold, and has a crash point at every transition, entry and exit.
 */
import { type AnyEventObject, type AnyStateMachine, assign, createMachine, setup } from 'xstate';
import {
  type ActorWorld,
  type AnyDefinition,
  action,
  activity,
  defineActor,
  every,
  fact,
  hears,
  task,
} from '../../../index.ts';
import { anyDefinition } from '../../../runtime/core/definition/define.ts';
import type { TestWorld } from './runtime.ts';

const attempts = 2;

const download = setup({
  types: { context: {} as { failed: number }, events: {} as { type: 'begin' | 'cancel' } },
  actions: {
    tell: action<{ readonly text: string }>(),
    countFailed: assign({ failed: ({ context }) => context.failed + 1 }),
    startAnew: assign({ failed: 0 }),
  },
  actors: { fetch: task<string, { readonly url: string }>(), write: task<void>(), watchDisk: activity() },
  guards: { isTired: ({ context }) => context.failed >= attempts },
  delays: { backoff: ({ context }) => 100 * 2 ** context.failed, patience: 60_000 },
}).createMachine({
  id: 'download',
  context: () => ({ failed: 0 }),
  initial: 'idle',
  states: {
    idle: { entry: 'startAnew', on: { begin: 'busy' } },
    busy: {
      initial: 'fetching',
      invoke: { src: 'watchDisk' },
      after: { patience: 'failed' },
      on: { cancel: { target: 'idle', actions: { type: 'tell', params: { text: 'cancelled' } } } },
      onDone: 'saved',
      states: {
        fetching: {
          invoke: {
            id: 'fetch',
            src: 'fetch',
            input: { url: 'a' },
            onDone: 'writing',
            onError: { target: 'waiting', actions: 'countFailed' },
          },
        },
        waiting: { always: { guard: 'isTired', target: '#download.failed' }, after: { backoff: 'fetching' } },
        writing: { invoke: { id: 'write', src: 'write', onDone: 'written', onError: '#download.failed' } },
        written: { type: 'final' },
      },
    },
    failed: { entry: [{ type: 'tell', params: { text: 'failed' } }, 'startAnew'], on: { begin: 'busy' } },
    saved: { type: 'final' },
  },
});

const session = setup({
  types: { context: {} as { peer: string }, events: {} as { type: 'lost' | 'found' | 'mute' | 'unmute' | 'leave' } },
  actions: { announce: action() },
  actors: { listen: activity(), dial: task<string>() },
  delays: { silence: 2_000 },
}).createMachine({
  id: 'session',
  context: () => ({ peer: '' }),
  type: 'parallel',
  on: { leave: '.line.gone' },
  states: {
    line: {
      initial: 'dialing',
      states: {
        dialing: {
          invoke: { id: 'dial', src: 'dial', onDone: { target: 'up', actions: 'announce' }, onError: 'down' },
        },
        up: { invoke: { src: 'listen' }, exit: 'announce', on: { lost: 'down' } },
        down: { after: { silence: 'dialing' }, on: { found: 'dialing' } },
        gone: { type: 'final' },
      },
    },
    voice: {
      initial: 'on',
      states: { on: { on: { mute: 'muted' } }, muted: { invoke: { src: 'listen' }, on: { unmute: 'on' } } },
    },
  },
});

// ── Crash points ────────────────────────────────────────────────────────────

type Config = Readonly<Record<string, unknown>>;
type Configs = Readonly<Record<string, Config>>;

const toArray = (value: unknown): readonly unknown[] => {
  if (value === undefined) return [];
  return Array.isArray(value) ? value : [value];
};

/**
 * Returns a copy of a machine in which every transition, entry and exit calls the `crashPoint` action with its own ID.
 */
const withCrashPoints = (machine: AnyStateMachine): { machine: AnyStateMachine; points: string[] } => {
  const points: string[] = [];
  const point = (id: string) => {
    points.push(id);
    return { type: 'crashPoint', params: { id } };
  };
  const transitions = (value: unknown, id: string) =>
    toArray(value).map((item, index) => {
      const config = (typeof item === 'string' ? { target: item } : item) as Config;
      return { ...config, actions: [...toArray(config.actions), point(`${id}[${index}]`)] };
    });
  const instrumentTransitions = (value: unknown, id: string) =>
    Object.fromEntries(
      Object.entries((value ?? {}) as Config).map(([key, item]) => [key, transitions(item, `${id} ${key}`)]),
    );
  /** Returns whether a state can be exited. The root can be exited only if the machine has a final state. */
  const canExit = ({ states }: Config, path: string): boolean =>
    path !== machine.id || Object.values((states ?? {}) as Configs).some(({ type }) => type === 'final');
  const state = (config: Config, path: string): Config => ({
    ...config,
    entry: [...toArray(config.entry), point(`${path} entry`)],
    ...(canExit(config, path) ? { exit: [...toArray(config.exit), point(`${path} exit`)] } : {}),
    on: instrumentTransitions(config.on, path),
    after: instrumentTransitions(config.after, `${path} after`),
    always: transitions(config.always, `${path} always`),
    ...(config.onDone === undefined ? {} : { onDone: transitions(config.onDone, `${path} done`) }),
    invoke: toArray(config.invoke).map((item) => {
      const invoke = item as Config;
      const instrumentHandler = (field: 'onDone' | 'onError') =>
        invoke[field] === undefined ? {} : { [field]: transitions(invoke[field], `${path} ${invoke.src} ${field}`) };
      return { ...invoke, ...instrumentHandler('onDone'), ...instrumentHandler('onError') };
    }),
    states: Object.fromEntries(
      Object.entries((config.states ?? {}) as Configs).map(([name, inner]) => [name, state(inner, `${path}.${name}`)]),
    ),
  });
  const config = state(machine.config as Config, String(machine.id));
  const { actions, ...parts } = machine.implementations as { readonly actions: object };
  const crashPoint = action<{ readonly id: string }>();
  return {
    machine: createMachine(config as never, { ...parts, actions: { ...actions, crashPoint } } as never),
    points,
  };
};

// ── Running them ────────────────────────────────────────────────────────────

/** The hook through which a test injects crashes. */
export interface Injection {
  /** Called whenever a crash point is reached. */
  reached: (id: string) => void;
}

/** The running tasks, by effect name. */
type Running = Map<string, { resolve: (value: string) => void; reject: (error: Error) => void }>;

export interface UserMachine {
  readonly name: string;
  /** The instrumented machine, used for graph traversal. */
  readonly machine: AnyStateMachine;
  readonly points: readonly string[];
  /** Every event that the machine handles, including those of its delays and tasks. */
  readonly events: readonly AnyEventObject[];
  readonly definition: (injection: Injection, running: Running) => AnyDefinition;
}

const peerFact = fact<string>('session.peer');
const lineFact = fact<string>('session.line');

const createEffects = (machine: AnyStateMachine, injection: Injection, running: Running) => (world: ActorWorld) => {
  const work = (name: string) => (_input: unknown, signal: AbortSignal) =>
    new Promise<string>((resolve, reject) => {
      running.set(name, { resolve, reject });
      signal.addEventListener('abort', () => reject(new Error('aborted')), { once: true });
    });
  const runActivity = (_input: unknown, signal: AbortSignal) => every(world.clock, 50, () => {}, signal);
  const implementations: Readonly<Record<string, unknown>> = {
    crashPoint: ({ id }: { readonly id: string }) => injection.reached(id),
    ...Object.fromEntries(['fetch', 'write', 'dial'].map((name) => [name, work(name)])),
    ...Object.fromEntries(['watchDisk', 'listen'].map((name) => [name, runActivity])),
    ...Object.fromEntries(['tell', 'announce'].map((name) => [name, () => {}])),
  };
  const { actions, actors } = machine.implementations as { readonly actions: object; readonly actors: object };
  const effectNames = [...Object.keys(actions), ...Object.keys(actors)].filter(
    (name) => implementations[name] !== undefined,
  );
  return Object.fromEntries(effectNames.map((name) => [name, implementations[name]]));
};

const userMachine = (name: string, plain: AnyStateMachine, events: readonly AnyEventObject[]): UserMachine => {
  const { machine, points } = withCrashPoints(plain);
  return {
    name,
    machine,
    points,
    events,
    definition: (injection, running) =>
      anyDefinition(
        defineActor<AnyStateMachine>({
          name,
          machine,
          input: () => undefined,
          effects: createEffects(machine, injection, running) as never,
          answers: () => ({ 'election.get': () => ({}) }) as never,
          hears: () => [hears(peerFact, () => undefined)],
          states: (state) => [state(lineFact, ({ value }) => JSON.stringify(value))],
        }),
      ),
  };
};

export const userMachines: readonly UserMachine[] = [
  userMachine('download', download, [
    { type: 'begin' },
    { type: 'cancel' },
    { type: 'xstate.done.actor.fetch', output: 'x' },
    { type: 'xstate.error.actor.fetch', error: new Error('no') },
    { type: 'xstate.done.actor.write' },
    { type: 'xstate.error.actor.write', error: new Error('no') },
    { type: 'xstate.after.backoff.download.busy.waiting' },
    { type: 'xstate.after.patience.download.busy' },
  ]),
  userMachine('session', session, [
    { type: 'lost' },
    { type: 'found' },
    { type: 'mute' },
    { type: 'unmute' },
    { type: 'leave' },
    { type: 'xstate.done.actor.dial', output: 'x' },
    { type: 'xstate.error.actor.dial', error: new Error('no') },
    { type: 'xstate.after.silence.session.line.down' },
  ]),
];

/** The duration of each delay in milliseconds. For `backoff`, this is the maximum. */
const delays: Readonly<Record<string, number>> = {
  backoff: 400,
  patience: 60_000,
  silence: 2_000,
};

/** Triggers an event of the graph by finishing its task, advancing the clock, or delivering it. */
export const triggerEvent = async (
  event: AnyEventObject,
  { clock }: TestWorld,
  running: Running,
  deliver: (event: AnyEventObject) => void,
): Promise<void> => {
  const [, kind, name = '', id = ''] = event.type.split('.');
  if (!event.type.startsWith('xstate.')) deliver(event);
  else if (kind === 'done') running.get(id)?.resolve('x');
  else if (kind === 'error') running.get(id)?.reject(new Error('no'));
  else await clock.advance(delays[name] ?? 0);
  await clock.settle();
};
