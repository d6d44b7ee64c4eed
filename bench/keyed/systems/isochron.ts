/**
 * Isochron with its default options. On SQLite, the actors run in the caller's process. On NATS, they run in host
 * processes (isochronHost.ts), and the server syncs every write.
 */
import { type ChildProcess, fork } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { join } from 'node:path';
import { jetstreamManager } from '@nats-io/jetstream';
import { defineActor } from '../../../runtime/core/definition/define.ts';
import { keyed } from '../../../runtime/durable/keyed/keyed.ts';
import { defineJob } from '../../../runtime/jobs/defineJob.ts';
import { jobs } from '../../../runtime/jobs/jobs.ts';
import { defineSupervisor } from '../../../runtime/supervisor/defineSupervisor.ts';
import type { ChildDefinition } from '../../../runtime/supervisor/tree.ts';
import type { ActorSystem } from '../../../runtime/system/actorSystem.ts';
import { createSystem } from '../../../runtime/system/createSystem.ts';
import { connectJetStream } from '../../../storage/jetstream/connection.ts';
import { BenchError } from '../../report.ts';
import { type CartClient, cartMachine } from '../cart.ts';
import type { StorageLocation } from '../plan.ts';
import { kill, modulePath, monitorChild, startNats } from '../testbed.ts';
import { jobConcurrency, jobRetentionMs, type OpenQueue } from '../workloads.ts';

export type Storage = 'SQLite' | 'NATS';

export const defineCart = (name: string) => defineActor({ name, machine: cartMachine, durable: { version: 1 } });
export const cart = defineCart('cart');
/** A cart that is passivated after half a second without events. */
export const passivatingCart = defineCart('sleepy');
const passivationDelayMs = 500;

export const startSystem = (location: StorageLocation, children: readonly ChildDefinition[]): Promise<ActorSystem> =>
  createSystem({
    namespace: '',
    ...location,
    tree: defineSupervisor({ name: 'shop', strategy: 'one_for_one', children }),
  });

export const startShop = (
  location: StorageLocation,
  { runsHere, capacity }: { readonly runsHere: boolean; readonly capacity?: number | undefined },
): Promise<ActorSystem> =>
  startSystem(location, [
    keyed(cart, { runsHere, ...(capacity && { capacity }) }),
    keyed(passivatingCart, { runsHere, idleMs: passivationDelayMs }),
  ]);

export const prepareStorage = async (directory: string, storage: Storage): Promise<StorageLocation> =>
  storage === 'SQLite'
    ? { store: join(directory, 'shop.db') }
    : { name: 'caller', nats: { servers: (await startNats(directory, { fsync: true })).url } };

export interface Usage {
  /** The live JavaScript heap and buffers. */
  readonly heapMb: number;
  readonly rssMb: number;
  readonly activeActors: number;
}

/** Measures this process after a garbage collection. */
export const measureUsage = (system: ActorSystem): Usage => {
  globalThis.gc?.();
  const { heapUsed, external, rss } = process.memoryUsage();
  // For keyed actors, the `state` text in the supervision tree starts with the number of active instances.
  const activeActors = system.tree().children.reduce((sum, { state }) => sum + Number.parseInt(String(state), 10), 0);
  return { heapMb: (heapUsed + external) / 1e6, rssMb: rss / 1e6, activeActors };
};

const nextUsage = async (host: ChildProcess): Promise<Usage> => ((await once(host, 'message')) as [Usage])[0];

export const openShop = async (directory: string, storage: Storage, capacity?: number) => {
  const location = await prepareStorage(directory, storage);
  const servers = 'nats' in location ? location.nats.servers : '';
  const hosts: ChildProcess[] = [];
  const startHost = (): Promise<unknown> => {
    const args = [servers, `host-${hosts.length}`];
    const host = monitorChild('an actor host', fork(modulePath('systems/isochronHost'), args, { silent: true }));
    hosts.push(host);
    return once(host, 'message');
  };
  if (storage === 'NATS') await startHost();
  const system = await startShop(location, { runsHere: storage === 'SQLite', capacity });
  return {
    system,
    /** Starts or gracefully stops hosts until `count` are running. This requires NATS. */
    resize: async (count: number): Promise<void> => {
      while (hosts.length < count) await startHost();
      for (const host of hosts.splice(count)) {
        host.send('stop');
        await once(host, 'exit');
      }
    },
    /** Kills the last host, and starts it again without waiting for it. This requires NATS. */
    restart: async (): Promise<void> => {
      await kill(hosts.pop()!);
      void startHost();
    },
    /** Measures each process that runs actors. */
    usage: async (): Promise<readonly Usage[]> => {
      for (const host of hosts) host.send('usage');
      return storage === 'SQLite' ? [measureUsage(system)] : Promise.all(hosts.map(nextUsage));
    },
  };
};

export const createCartClient = (system: ActorSystem, definition = cart): CartClient => ({
  send: async (key, event) => {
    if (!(await system.actor(definition, key).send(event))) throw new BenchError(`${key} did not handle an event`);
  },
  read: async (key) => (await system.peek(definition, key))?.context,
});

/** Sends each event as a request with an idempotency key. */
export const createIdempotentCartClient = (system: ActorSystem): CartClient => ({
  ...createCartClient(system),
  send: async (key, event) => {
    const { outcome } = await system.actor(cart, key).request(event, { id: randomUUID() });
    if (outcome !== 'handled') throw new BenchError(`a request to ${key} had the outcome ${outcome}`);
  },
});

/** The jobs run inline in the caller's process, as they do with BullMQ. */
export const openJobQueue =
  (location: StorageLocation, keepMs: number): OpenQueue =>
  async (work) => {
    const job = defineJob({ name: 'echo', run: work });
    const children = [jobs(job, { isolation: 'inline', workers: jobConcurrency, keepMs })];
    const pool = (await startSystem(location, children)).pool(job);
    return (id, input) => pool.run(input, { id });
  };

export const isochronQueue =
  (directory: string, storage: Storage): OpenQueue =>
  async (work) =>
    openJobQueue(await prepareStorage(directory, storage), jobRetentionMs)(work);

/** Returns the number of JetStream streams after each of `kinds` actor definitions has stored an event. */
export const countStreams = async (directory: string, kinds: number): Promise<number> => {
  const { url: servers } = await startNats(directory, { fsync: false });
  const definitions = Array.from({ length: kinds }, (_, i) => defineCart(`cart-${i}`));
  const children = definitions.map((definition) => keyed(definition));
  const system = await startSystem({ name: 'host', nats: { servers } }, children);
  for (const definition of definitions) await createCartClient(system, definition).send('first', { type: 'add' });
  const manager = await jetstreamManager(await connectJetStream({ servers, node: 'counter' }));
  return (await manager.getAccountInfo()).streams;
};
