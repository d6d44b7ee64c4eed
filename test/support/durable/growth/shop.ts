/** The application whose costs the growth property measures: one metered process in virtual time. */

import { assign, enqueueActions, setup } from 'xstate';
import {
  type ActorSystem,
  type AnyDefinition,
  action,
  createSystem,
  createVirtualWorld,
  defineActor,
  defineJob,
  delay,
  jobs,
  keyed,
  singleton,
  task,
} from '../../../../index.ts';
import type { NodeClock } from '../../../../runtime/clock/virtualClock.ts';
import { openApplicationStore } from '../../../../storage/sqlite/store.ts';
import type { StorageKind } from '../deployment.ts';
import { memoryNetwork } from '../memoryBroker.ts';
import { wasHandled } from '../sends.ts';
import { Meter } from './meter.ts';
// The runtime loads these lazily, which takes real time.
import '../deployment.ts';
import '../../../../runtime/durable/admin/pendingSenders.ts';

export const dayMs = 86_400_000;
export const keepMs = 10_000;

const receipt = defineJob({
  name: 'receipt',
  run: (input: { fails?: boolean }) => (input.fails ? Promise.reject(new Error('the printer is down')) : 'printed'),
});

interface Hooks {
  readonly onHandled: (type: string) => void;
  readonly now: () => number;
}

const defineOrder = (name: string, { onHandled, now }: Hooks, reader?: AnyDefinition) =>
  defineActor({
    name,
    durable: { version: 1 },
    restore: { delays: { '*': 'deadline' }, idempotent: true, concurrency: 20 },
    machine: setup({
      actors: { mail: task() },
      actions: { print: action<string>(), tell: action<readonly string[]>() },
    }).createMachine({
      context: { count: 0, note: '' },
      initial: 'open',
      on: {
        add: {
          actions: assign(({ context, event }) => {
            onHandled('add');
            return { count: context.count + 1, note: event.note ?? context.note };
          }),
        },
        remind: {
          actions: enqueueActions(({ enqueue, event }) => {
            for (let index = 0; index < (event.count ?? 1); index++)
              enqueue.raise({ type: 'ring' }, { id: `reminder-${index}`, delay: event.delayMs ?? event.atMs - now() });
          }),
        },
        ring: { actions: () => onHandled('ring') },
        fail: {
          actions: () => {
            throw new Error('a bug');
          },
        },
        print: { actions: { type: 'print', params: ({ event }) => event.id } },
        tell: { actions: { type: 'tell', params: ({ event }) => event.keys } },
        snooze: '.snoozing',
        flag: '.flagged',
        close: '.closed',
      },
      states: {
        open: {},
        snoozing: { after: { [dayMs]: 'mailing' } },
        mailing: { invoke: { src: 'mail', onDone: 'open' } },
        flagged: {},
        closed: { type: 'final' },
      },
    }),
    effects: (world) => ({
      mail: () => delay(world.clock, 200).then(() => onHandled('ring')),
      print: (id) => void world.pool(receipt).submit({}, { id }),
      tell: (keys) => {
        if (reader !== undefined) for (const key of keys) void world.actor(reader, key).send({ type: 'add' });
      },
    }),
  });

export const openShop = async (storage: StorageKind, seed: number, residentBytesMax: number) => {
  const { clock, server, connect, settled } = memoryNetwork(seed);
  server.shardCount = 2;
  await clock.advanceTo(1_800_000_000_000);
  const { world } = createVirtualWorld({ clock, seed });
  const meter = new Meter(world.clock as NodeClock);
  const store = openApplicationStore(':memory:');
  const counts = { add: 0, ring: 0, residentMax: 0 };
  const metric = (name: string): number =>
    world.metrics.read().reduce((sum, sample) => sum + (sample.name === name ? sample.value : 0), 0);
  // Reading the metrics would also count the dead letters, at a cost that the meter would see.
  const countResidents = (): number =>
    shop.system.tree().children.reduce((sum, { state }) => sum + Number(/^(\d+) awake/.exec(state ?? '')?.[1] ?? 0), 0);
  const onHandled = (type: string): void => {
    meter.work();
    counts[type as 'add' | 'ring']++;
    if (type === 'ring' && counts.ring % 50 === 0)
      counts.residentMax = Math.max(counts.residentMax, metric('actors_resident'));
  };
  const hooks = { onHandled, now: meter.clock.now };
  const order = defineOrder('order', hooks);
  const invoice = defineOrder('invoice', hooks, order);
  const agenda = defineOrder('agenda', hooks, order);
  const broker = storage === 'a broker' ? meter.wrapBroker(connect(world.clock as NodeClock)) : undefined;
  const children = [
    keyed(order, { keepMs, historyMs: 30 * dayMs }),
    keyed(invoice),
    singleton(agenda),
    jobs(receipt, { keepMs, isolation: 'inline' }),
  ];
  const meteredWorld = { ...world, clock: meter.clock, store: meter.wrapStore(store), broker, residentBytesMax };
  const settle = <T>(work: T | Promise<T>): Promise<T> => settled(Promise.resolve(work), 300_000);
  const start = (): Promise<ActorSystem> =>
    settle(createSystem({ children, world: meteredWorld, attributeErrors: false, namespace: 'shop' }));
  const shop = {
    ...{ storage, clock, meter, counts, metric, countResidents, settle, order, invoice, agenda, receipt },
    system: await start(),
    /** Sends an event to many actors, 64 at a time. */
    sendToAll: async (
      definition: typeof order,
      keys: readonly string[],
      event: { type: string; [field: string]: unknown },
    ) => {
      const queue = keys.values();
      const sendNext = async (): Promise<void> => {
        for (const key of queue)
          if (!(await wasHandled(shop.system.actor(definition, key).send(event))) && event.type !== 'fail')
            throw new Error(`${key} has refused ${event.type}`);
      };
      await settle(Promise.all(Array.from({ length: 64 }, sendNext)));
    },
    restart: async (downMs = 0, beforeStart = (): void => {}) => {
      await settle(shop.system.stop());
      await clock.advance(downMs);
      beforeStart();
      shop.system = await start();
    },
    close: async () => {
      await settle(shop.system.stop());
      store.close();
    },
  };
  return shop;
};

export type Shop = Awaited<ReturnType<typeof openShop>>;

export const keysOf = (prefix: string, count: number): readonly string[] =>
  Array.from({ length: count }, (_, index) => `${prefix}-${index}`);
