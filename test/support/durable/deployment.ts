/** Runs processes with durable actors in virtual time, on one local store or on an in-memory broker. */

import { type ChildDefinition, createSystem, createVirtualWorld, defineSupervisor } from '../../../index.ts';
import { createVirtualClock, type NodeClock } from '../../../runtime/clock/virtualClock.ts';
import { createSeededRandom } from '../../../runtime/world/random.ts';
import type { Tracing } from '../../../runtime/world/world.ts';
import { createMemoryStore, type StoreImage } from '../../../storage/memory/store.ts';
import type { Store } from '../../../storage/store.ts';
import { MemoryBroker } from '../broker/broker.ts';
import { MemoryBrokerServer } from '../broker/brokerServer.ts';
// The runtime loads these lazily, which takes real time while `settle` uses up virtual time.
import '../../../storage/distributed/actorStorage.ts';
import '../../../storage/distributed/namespaces.ts';
import '../../../storage/distributed/singleton/singletonStore.ts';
import { type Line, recordingLog } from '../runtime/runtime.ts';

export const storageKinds = ['a local store', 'a broker'] as const;
export type StorageKind = (typeof storageKinds)[number];

export interface ProcessOptions {
  readonly name?: string;
  readonly tree?: string;
  readonly namespace?: string;
  readonly clockErrorMs?: number;
  readonly tracing?: Tracing | undefined;
  /** Replaces the store in memory, for a test that needs the index of a SQLite file. */
  readonly store?: Store | undefined;
  /** Replaces the memory budget of keyed actors. */
  readonly residentBytesMax?: number | undefined;
  /** Receives the log instead of `logged`, for a long run. */
  readonly onLog?: (line: Line) => void;
}

/** After this time, another process has taken over from one that was killed. */
export const takeoverMs = 6_000;
const settleMaxMs = 120_000;

export const createDeployment = (kind: StorageKind = 'a broker') => {
  const clock = createVirtualClock({ startMs: 1_000_000_000 });
  const server = new MemoryBrokerServer(clock, createSeededRandom(1));
  let image: StoreImage = new Map();
  let seed = 1;

  /** Advances virtual time until the promise has settled. */
  const settle = async <T>(result: T | Promise<T>): Promise<T> => {
    let isSettled = false;
    const done = (): void => {
      isSettled = true;
    };
    Promise.resolve(result).then(done, done);
    await clock.advance(0);
    for (let ms = 0; !isSettled && ms < settleMaxMs; ms += 10) await clock.advance(10);
    if (!isSettled) throw new Error(`nothing happened within ${settleMaxMs} ms of virtual time`);
    return result;
  };

  /**
   * Creates a process without waiting for its tree. On a local store, it continues from the last one that has ended.
   */
  const launch = (children: readonly ChildDefinition[], options: ProcessOptions = {}) => {
    const { name = 'one', tree: treeName = 'app', namespace, clockErrorMs = 0, tracing, onLog } = options;
    const lines: Line[] = [];
    const { world, hub } = createVirtualWorld({
      name,
      clock,
      seed: ++seed,
      log: recordingLog(onLog ? { push: onLog } : lines),
    });
    const ownClock = world.clock as NodeClock;
    ownClock.step(clockErrorMs);
    const store = createMemoryStore(kind === 'a broker' ? {} : { image });
    const broker = new MemoryBroker(server, ownClock);
    const starting = createSystem({
      tree: defineSupervisor({ name: treeName, strategy: 'one_for_one', children }),
      world: {
        ...world,
        store: options.store ?? store,
        tracing,
        residentBytesMax: options.residentBytesMax,
        ...(kind === 'a broker' && { broker }),
      },
      ...(namespace !== undefined && { namespace }),
      attributeErrors: false,
    });
    let isDead = false;
    const kill = (): void => {
      if (!isDead) image = store.image();
      isDead = true;
      broker.close();
      ownClock.halt();
    };
    return {
      starting,
      broker,
      store,
      hub,
      metrics: world.metrics,
      clock: ownClock,
      kill,
      isDead: () => isDead,
      logged: (action: string) => lines.filter((line) => line.action === action),
      stop: async (): Promise<void> => {
        await settle(starting.then((system) => system.stop()));
        kill();
      },
    };
  };

  const start = async (children: readonly ChildDefinition[], options?: ProcessOptions) => {
    const process = launch(children, options);
    return { ...process, system: await settle(process.starting) };
  };

  /** Returns a connection that belongs to no process. */
  const connect = (): MemoryBroker => new MemoryBroker(server, clock.clockOf());

  return { clock, server, settle, launch, start, connect };
};
