/**
 * The application with bugs. One machine runs both as keyed actors and as a singleton, and journals each item of work
 * that takes effect. An item travels one *route* through the machine, and its bug strikes at one *site* on that route.
 */
import { type AnyEventObject, assign, type MachineContext, raise, setup } from 'xstate';
import { type AnyDefinition, action, defineActor, delay, keyed, singleton, task } from '../../../../../index.ts';

/** The sites at which each route can fail. `entry` is the handler of the event that brings the item. */
export const sitesByRoute = {
  direct: ['entry'],
  delayedEvent: ['entry', 'effect', 'effect'],
  afterTimer: ['entry', 'effect', 'effect'],
  schedule: ['entry', 'effect', 'effect'],
  task: ['entry', 'task', 'effect'],
  restartedTask: ['entry'],
  /** Only the state `open` handles this event, and the machine reaches that state at the very end. */
  early: ['entry'],
} as const;
export type Route = keyof typeof sitesByRoute;
export const bugs = ['throw', 'unstorable', 'oversized', 'kill'] as const;

export interface Item {
  readonly id: string;
  readonly bug?: (typeof bugs)[number];
  readonly site?: 'entry' | 'task' | 'effect';
  /** When a scheduled item is due. */
  readonly at?: string;
}

/** The process that runs the application. */
export interface Host {
  readonly hasBugs: boolean;
  die(item: Item): void;
  /** Receives the idempotency key with which an action or a task calls the outside world on behalf of an item. */
  onCall(kind: 'action' | 'task' | 'restartedTask', key: string, item: Item): void;
}

interface Args {
  readonly context: { journal: string[]; scheduled: Item[]; working: Item; armed: Item; rendering: Item };
  readonly event: { readonly item: Item; readonly atMs: number };
}

/** The actions are shared between transitions, so XState cannot infer their types. */
const update = (change: (args: Args) => object) => assign(change as never) as never;

const taskMs = 200;
const timerMs = 700;
const oversizedText = 'x'.repeat(1_100_000);

const defineWorkflow = (name: string, host: Host) => {
  /** Returns the context fields that the item's bug adds. */
  const strike = (item: Item, site: Item['site']): object => {
    if (!host.hasBugs || item.site !== site) return {};
    if (item.bug === 'kill') host.die(item);
    if (item.bug === 'throw' || site === 'task') throw new Error(`a bug in ${item.id}`);
    return { junk: item.bug === 'oversized' ? oversizedText : () => {} };
  };
  const enter = update(({ event }) => strike(event.item, 'entry'));
  const book = (itemsOf: (args: Args) => readonly Item[]) =>
    update((args) => {
      const items = itemsOf(args);
      const journal = [...args.context.journal, ...items.map(({ id }) => id)];
      return Object.assign({ journal }, ...items.map((item) => strike(item, 'effect')));
    });
  const bookEvent = book(({ event }) => [event.item]);
  const call = { type: 'call', params: ({ event }: Args) => event.item } as never;
  const remember = (field: string) => update(({ event }) => ({ [field]: event.item }));
  return defineActor({
    name,
    durable: { version: 1, unreadable: 'refuse' },
    restore: { idempotent: ['work', 'render'], delays: { '*': 'deadline' } },
    defers: ['task', 'afterTimer'],
    every: { due: ({ context }) => context.scheduled.map(({ at }: Item) => at) },
    machine: setup({
      types: { context: {} as MachineContext },
      actors: { work: task<void, Item>(), render: task<void, Item>() },
      actions: { call: action<Item>() },
    }).createMachine({
      context: { journal: [], scheduled: [], working: null, armed: null, rendering: null, junk: null },
      type: 'parallel',
      on: {
        direct: { actions: [call, enter, bookEvent] },
        delayedEvent: {
          actions: [enter, raise(({ event }) => ({ type: 'ring', item: event.item }), { delay: timerMs })],
        },
        ring: { actions: [call, bookEvent] },
        schedule: {
          actions: [enter, update(({ context, event }) => ({ scheduled: [...context.scheduled, event.item] }))],
        },
        due: {
          actions: book(({ context, event }) =>
            context.scheduled.filter(({ at }) => Date.parse(at ?? '') === event.atMs),
          ),
        },
      },
      states: {
        worker: {
          initial: 'idle',
          states: {
            idle: { on: { task: { target: 'working', actions: [enter, remember('working')] } } },
            working: {
              invoke: {
                src: 'work',
                input: ({ context }) => context.working,
                onDone: { target: 'idle', actions: book(({ context }) => [context.working]) },
              },
            },
          },
        },
        alarm: {
          initial: 'idle',
          states: {
            idle: { on: { afterTimer: { target: 'armed', actions: [call, enter, remember('armed')] } } },
            armed: { after: { [timerMs]: { target: 'idle', actions: book(({ context }) => [context.armed]) } } },
          },
        },
        renderer: {
          initial: 'idle',
          on: { restartedTask: { target: '.rendering', actions: [enter, remember('rendering'), bookEvent] } },
          states: {
            idle: {},
            rendering: { invoke: { src: 'render', input: ({ context }) => context.rendering, onDone: 'idle' } },
          },
        },
        gate: {
          initial: 'closed',
          states: { closed: { on: { open: 'open' } }, open: { on: { early: { actions: [enter, bookEvent] } } } },
        },
      },
    }),
    effects: (world) => ({
      call: (item: Item) => world.idempotencyKey().then((key) => host.onCall('action', key, item)),
      work: async (item: Item) => {
        host.onCall('task', await world.idempotencyKey(), item);
        await delay(world.clock, taskMs);
        strike(item, 'task');
      },
      render: async (item: Item) => {
        host.onCall('restartedTask', await world.idempotencyKey(), item);
        await delay(world.clock, taskMs);
      },
    }),
  }) as AnyDefinition;
};

export const singletonName = 'desk';
const keyedName = 'flow';

/** Passes events on through its outbox. */
export const courier = defineActor({
  name: 'courier',
  durable: { version: 1 },
  machine: setup({ actions: { pass: action<never>() } }).createMachine({
    on: { pass: { actions: { type: 'pass', params: ({ event }) => event as never } } },
  }),
  effects: (world) => ({
    pass: ({ to, events }: { to: string; events: AnyEventObject[] }) => {
      const receiver = to === singletonName ? world.actor(to) : world.actor({ name: keyedName } as AnyDefinition, to);
      for (const event of events) void receiver.send(event);
    },
  }),
});

export const defineApplication = (host: Host, idleMs: number) => {
  const desk = defineWorkflow(singletonName, host);
  const flow = defineWorkflow(keyedName, host);
  return { desk, flow, children: [singleton(desk), keyed(flow, { idleMs }), keyed(courier, { idleMs })] };
};
