/**
 * Creates the World (the environment injected into actors: clock, randomness, bus, store, log and metrics) for
 * applications that use the runtime without a cluster, in real or virtual time.
 */

import type { Bus } from '../../bus/bus.ts';
import { BusOptionError } from '../../bus/errors.ts';
import { MemoryHub } from '../../bus/memory.ts';
import type { ServerLogin } from '../../bus/nats/credentials.ts';
import type { NatsOptions } from '../../bus/nats/transport.ts';
import { tracedBus } from '../../bus/traced.ts';
import { errorText } from '../../protocol/errors.ts';
import { generateKexKey, generateNkey } from '../../protocol/identity/identity.ts';
import { libraryMethods } from '../../protocol/libraryMethods.ts';
import { loadCbor } from '../../protocol/loadCbor.cjs';
import type { JetStreamAccess, JetStreamOptions, StreamOptions } from '../../storage/jetstream/connection.ts';
import { createMemoryStore, type MemoryStore } from '../../storage/memory/store.ts';
import { checkStoreIsRestored } from '../../storage/restoreMarker.ts';
import type { Store } from '../../storage/store.ts';
import type { Clock } from '../../timing/clock.ts';
import { createClock } from '../clock/clock.ts';
import { createVirtualClock, type NodeClock, type VirtualClock } from '../clock/virtualClock.ts';
import { logBusStatus } from '../observability/log/busStatus.ts';
import { createDefaultLog } from '../observability/log/defaultLog.ts';
import { silentLog } from '../observability/log/log.ts';
import { createMetrics } from '../observability/metrics/metrics.ts';
import { openTracing, withUntracedTimers } from '../observability/trace.ts';
import { checkOptions } from '../options/check.ts';
import { optionTable } from '../options/table.ts';
import { version } from '../version.ts';
import { createIdentity } from '../world/identity.ts';
import { acceptInspectors, isInspectionRequested, warnNotInspectable } from '../world/inspection.ts';
import { toNodeName } from '../world/nodeName.ts';
import { createRandom, createSeededRandom } from '../world/random.ts';
import type { Identity, Log, Metrics, Random, Tracing, World } from '../world/world.ts';

/** The parts of a World that the caller supplies. */
interface WorldParts {
  /** The node's name: 1 to 32 lower-case letters, digits or dashes. */
  readonly name: string;
  /** The cluster name. Default: `local`. */
  readonly cluster?: string;
  readonly clock: Clock;
  readonly random: Random;
  readonly bus: Bus;
  readonly store: Store;
  readonly log?: Log;
  readonly metrics?: Metrics;
  readonly jetStream?: JetStreamAccess;
  readonly tracing?: Tracing | undefined;
  /** Default: a new identity drawn from `random`, so a seeded generator always gives the same one. */
  readonly identity?: Identity;
}

export const createWorld = ({ name, cluster = 'local', ...parts }: WorldParts): World => {
  const bytes = (length: number): Uint8Array => parts.random.bytes(length);
  // These bytes are unused. Drawing them keeps each seed's random sequence, so that seeded tests keep their results.
  bytes(6);
  const keys = { memberSeed: generateNkey(bytes).seed, kexSecret: generateKexKey(bytes).secret };
  const identity = createIdentity({ name, cluster, ...keys });
  return { identity, log: silentLog, metrics: createMetrics(), ...parts };
};

/** Options for the World that `createSystem` opens. */
export interface LibraryWorldOptions {
  /**
   * This node's name, which is the first part of every id: 1 to 32 lower-case letters, digits or dashes. A Kubernetes
   * pod name that is longer or has dots is shortened to a unique name of that form. Default: `local`.
   */
  readonly name?: string;
  /**
   * The path of a SQLite file for the state of durable actors, or `':memory:'` to keep that state in memory. It is
   * required for durable children, except those that `nats` stores.
   */
  readonly store?: string;
  /** Connects the bus to a NATS server. Default: an in-memory bus with only this node. */
  readonly nats?: Omit<ServerLogin, 'onClockBehind'> & Pick<NatsOptions, 'whenAway'> & StreamOptions;
  /**
   * Lets the CLI and the web UI reach an application without `nats`, through a Unix socket that only your own user can
   * open. Default: whether `ISOCHRON_INSPECT` is set.
   */
  readonly inspect?: boolean;
  /** The logger. Default: a logger that writes warnings and errors to standard error. */
  readonly log?: Log;
  /** The metrics registry, for example one that `serveHealth` exposes. Default: a new registry. */
  readonly metrics?: Metrics;
}

export interface WorldHandle {
  readonly world: World;
  close(): void | Promise<void>;
}

/**
 * Opens a World that runs in real time.
 * @throws the store's or the bus's error if either cannot be opened
 */
export const openWorld = async (options: LibraryWorldOptions): Promise<WorldHandle> => {
  const { name: requestedName = 'local', store, nats, log, metrics = createMetrics() } = options;
  const name = toNodeName(requestedName);
  if (nats !== undefined && nats?.servers === undefined)
    throw new BusOptionError('nats.servers', "the server URLs, as in nats: { servers: 'nats://127.0.0.1:4222' }");
  const tracing = await openTracing(version);
  const clock = withUntracedTimers(createClock(), tracing);
  const random = createRandom();
  const busOptions = { cluster: 'local', node: name, clock, random, metrics, verbs: libraryMethods };
  const effectiveLog = log ?? createDefaultLog(clock);
  // If the decoder failed to load later, for example without a free file descriptor, stored data would seem unreadable.
  if (store !== undefined || nats !== undefined) loadCbor();
  // SQLite and NATS are loaded only if the application uses them.
  const jetStream = nats && (await createJetStream({ ...nats, node: name }, clock, effectiveLog));
  const openedStore =
    store === undefined || store === ':memory:'
      ? createMemoryStore()
      : (await import('../../storage/sqlite/store.ts')).openApplicationStore(store, {
          onDamage: (key, reason) => effectiveLog.error('store_entry_damaged', { key, reason }),
          onMigrationPostponed: ({ message }) =>
            effectiveLog.warn('storage_failed', { unit: name, operation: 'migrate', error: message }),
          clock,
          onFailure: (operation, error) =>
            effectiveLog.warn('storage_failed', { unit: name, operation, error: errorText(error) }),
        });
  checkStoreIsRestored(openedStore, store ?? ':memory:');
  const hub = new MemoryHub({ clock });
  const connect = async (): Promise<Bus> =>
    nats === undefined
      ? hub.connect(busOptions)
      : (await import('../../bus/nats/transport.ts')).connectNats({ ...busOptions, ...nats });
  const bus = tracedBus(await closeOnFailure(openedStore, connect), tracing);
  if (nats !== undefined) logBusStatus(bus, effectiveLog);
  const { inspect = isInspectionRequested(process.env) } = options;
  if (inspect === true && nats !== undefined) warnNotInspectable('it uses NATS, so pass --nats to the command instead');
  const stopInspection = inspect === true && nats === undefined ? await acceptInspectors(hub, name, random) : undefined;
  const parts = { name, clock, random, bus, store: openedStore, metrics, tracing, ...(jetStream && { jetStream }) };
  const close = async (): Promise<void> => {
    try {
      await bus.drain();
    } finally {
      stopInspection?.();
      jetStream?.close();
      openedStore.close();
    }
  };
  return { world: createWorld({ ...parts, log: effectiveLog }), close };
};

/**
 * Creates the JetStream client, which connects on first use.
 * @throws BusOptionError
 */
const createJetStream = async (options: JetStreamOptions & StreamOptions, clock: Clock, log: Log) => {
  const { quorumChangesTo, SharedJetStream, createWarningHandlers } = await import(
    '../../storage/jetstream/connection.ts'
  );
  const onQuorumChange = quorumChangesTo(log);
  return new SharedJetStream({ ...options, onQuorumChange, ...createWarningHandlers(log) }, clock);
};

/** Closes the store if the bus cannot connect, so that its file does not stay locked. */
const closeOnFailure = async <T>(store: Store, connect: () => Promise<T>): Promise<T> => {
  try {
    return await connect();
  } catch (error) {
    store.close();
    throw error;
  }
};

// ── Virtual time ───────────────────────────────────────────────────────────────

/** Options of `createVirtualWorld`. */

export interface VirtualWorldOptions {
  /** The node's name. Default: `node-1`. */
  readonly name?: string;
  /** The seed for all randomness. Default: 1. */
  readonly seed?: number;
  /** The initial wall-clock time, in Unix milliseconds. Default: 0. */
  readonly startMs?: number;
  /** The logger. Default: nothing is logged. */
  readonly log?: Log;
  /** To connect several virtual nodes, pass the same `clock` and `hub` to each. */
  readonly clock?: VirtualClock;
  /** The in-memory message server to connect to. Default: a new one. */
  readonly hub?: MemoryHub;
}

export interface VirtualWorld {
  /** The World to pass to `createSystem`. */
  readonly world: World;
  /** The virtual clock. Advance time with `await clock.advance(1_000)`. */
  readonly clock: VirtualClock;
  /** The in-memory message server that this World's bus is connected to. */
  readonly hub: MemoryHub;
  /** The in-memory store in which this World's durable actors are saved. */
  readonly store: MemoryStore;
  /** Returns the number of pending timers, which is zero once the system has stopped. */
  pending(): number;
}

/**
 * Creates a World for deterministic tests, with a virtual clock, seeded randomness, and an in-memory bus and store.
 * Pass its `world` to `createSystem`. Tests never wait for real time, and the same seed reproduces a run exactly.
 */
export const createVirtualWorld = (options: VirtualWorldOptions = {}): VirtualWorld => {
  checkOptions('createVirtualWorld', options, optionTable.createVirtualWorld);
  const { name: requestedName = 'node-1', seed = 1, startMs = 0, log } = options;
  const name = toNodeName(requestedName);
  const clock = options.clock ?? createVirtualClock({ startMs });
  const hub = options.hub ?? new MemoryHub({ clock });
  const nodeClock: NodeClock = clock.clockOf();
  const random = createSeededRandom(seed);
  const store = createMemoryStore();
  const bus = hub.connect({ cluster: 'local', node: name, clock: nodeClock, random });
  const parts = { name, clock: nodeClock, random, bus, store, ...(log === undefined ? {} : { log }) };
  return { world: createWorld(parts), clock, hub, store, pending: () => nodeClock.pending() };
};
