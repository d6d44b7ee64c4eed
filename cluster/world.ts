/**
 * Turns the files of a node directory into the services that the node's actors use: the SQLite store, the NATS
 * connection (the bus), JetStream, UDP, the log, the metrics and the node's keys. Together they form the `World`, the
 * environment that is injected into every actor.
 */
import { existsSync, statSync } from 'node:fs';
import { hostname } from 'node:os';
import { resolve } from 'node:path';
import { clockFact } from '../actors/facts.ts';
import { nodeMetrics } from '../actors/metricsTable.ts';
import { knownTime, readStoredTime } from '../actors/time/epochRecord.ts';
import {
  createNodeIdentity,
  type HardwareConfig,
  type NodeConfig,
  type NodeIdentity,
  type NodeStart,
  type NodeWorld,
} from '../actors/world.ts';
import type { BusCore, BusOptions } from '../bus/core.ts';
import { splitServerUrls } from '../bus/nats/servers.ts';
import { connectNats, type NatsBus, type NatsOptions } from '../bus/nats/transport.ts';
import { readNetworkInterfaces } from '../bus/networkInterfaces.ts';
import { tracedBus } from '../bus/traced.ts';
import { type DatagramTransport, invalidUdpAddressMessage, openUdp, parseUdpAddress } from '../bus/udp.ts';
import { toHex } from '../protocol/bytes.ts';
import { errorText, IsochronError } from '../protocol/errors.ts';
import { keepAliveIntervalMs } from '../protocol/intervals.ts';
import { type Snapshot, validatorNamesOf } from '../protocol/membership/types.ts';
import { readShareHeader } from '../protocol/tokens/groupKey.ts';
import { type VerbRequest, verbs } from '../protocol/verbs.ts';
import { logBusStatus } from '../runtime/observability/log/busStatus.ts';
import { createLog } from '../runtime/observability/log/log.ts';
import { type BurstLog, createBurstLog } from '../runtime/observability/log/logBurst.ts';
import { RecentLines } from '../runtime/observability/log/recentLines.ts';
import { createMetrics } from '../runtime/observability/metrics/metrics.ts';
import { openTracing, withUntracedTimers } from '../runtime/observability/trace.ts';
import type { System } from '../runtime/system/system.ts';
import { version } from '../runtime/version.ts';
import type { Log, Random } from '../runtime/world/world.ts';
import { StoreError } from '../storage/errors.ts';
import { type JetStreamSettings, quorumChangesTo, SharedJetStream } from '../storage/jetstream/connection.ts';
import { openBackups, removeUnfinishedBackups } from '../storage/sqlite/backups.ts';
import { openStore } from '../storage/sqlite/store.ts';
import { NodeTables } from '../storage/sqlite/tables.ts';
import type { Store } from '../storage/store.ts';
import type { Clock } from '../timing/clock.ts';
import { sleepUnlessAborted } from '../timing/waiting.ts';
import { UsageError } from './errors.ts';
import { tlsOption } from './files/clusterFiles.ts';
import { type NodeFiles, nodePaths } from './files/nodeFiles.ts';
import { readBytes } from './files/read.ts';
import { configuredServerNames, readServerFile } from './files/servers/serverFile.ts';
import { storageServers } from './files/servers/storageServers.ts';
import { readLogLevel } from './logs/logLevel.ts';
import { StorageHealth } from './storageHealth.ts';

/** Messages rejected for the same reason within this window count as one burst, which produces only two log lines. */
const logThrottleWindowMs = 5_000;

type Env = Readonly<Record<string, string | undefined>>;

interface OpenedNode {
  readonly world: NodeWorld;
  /** Sends a request to this node's own actors without going through the server (`BusCore.askOwnNode`). */
  readonly askOwnNode: BusCore['askOwnNode'];
  /** The storage faults of the node's durable actors, for its health check. */
  readonly storageHealth: StorageHealth;
  /** Moves the bus to the first of the given servers that responds. */
  readonly reconnect: NatsBus['reconnect'];
  /** Makes the bus check the servers' certificates against the time of these actors, instead of the stored time. */
  readonly followClusterTime: (system: Pick<System, 'facts' | 'memory'>) => void;
  readonly wasCongestedSince: NatsBus['wasCongestedSince'];
  /** Calls the listener with the server's `host:port` whenever JetStream can commit again after losing its quorum. */
  readonly onQuorumRegained: (listener: (server: string) => void) => void;
  /** Makes the JetStream connection use the servers and the replica count of this membership. */
  readonly followMembership: (membership: Pick<Snapshot, 'members'>) => void;
  /** Drains the bus, then closes the store and the log. */
  close(): Promise<void>;
}

interface NodeWorldOptions {
  readonly files: NodeFiles;
  /**
   * Returns the comma-separated server URLs. It is called only once the store lock rules out a second instance of this
   * node, so it may start the node's own server.
   */
  readonly nats: () => Promise<string>;
  readonly clock: Clock;
  readonly random: Random;
  readonly env: Env;
  /** Ends the wait for the store lock. */
  readonly signal: AbortSignal;
  /** The value of `--udp`, such as `192.168.1.255:4210`, which overrides the file. */
  readonly udp?: string | undefined;
}

/**
 * Opens everything that a node needs. If the server is unreachable, the bus keeps retrying.
 * @throws StoreError (another process holds the store, or the disk is full), UsageError, AirUnavailableError,
 * BusOptionError, TlsRequiredError
 */
export const openNodeWorld = async (options: NodeWorldOptions): Promise<OpenedNode> => {
  const { files, random, env } = options;
  const level = readLogLevel(env);
  const tracing = await openTracing(version);
  const clock = withUntracedTimers(options.clock, tracing);
  const paths = nodePaths(files.dir);
  const recentLines = new RecentLines(clock.now());
  const log = createLog({ node: files.config.name, clock, level, onLine: (line) => recentLines.add(line) });
  const rejectionLog = createBurstLog(log, clock, logThrottleWindowMs);
  const udpTransport = await openUdpTransport(options.udp ?? files.config.udp, {
    files,
    clock,
    log,
    rejectionLog,
  });
  const store = await openNodeStore(options, log);
  const serverUrls = await options.nats();
  const tables = new NodeTables(paths.tables, clock, log);
  const metrics = createMetrics(nodeMetrics);
  let currentTime = () => readStoredTime(store, files.snapshot.genesisMs);
  const natsBus = await connectNats({
    ...buildBusOptions(files, { clock, random, metrics, rejectionLog }),
    ...linkOptions(files, log, clock),
    servers: serverUrls,
    knownTime: () => currentTime(),
  });
  const bus = tracedBus(natsBus, tracing);
  const quorumListeners: ((server: string) => void)[] = [];
  const jetStream = createJetStream(files, serverUrls, clock, (hasQuorum, server) => {
    quorumChangesTo(log)(hasQuorum, server);
    if (hasQuorum) for (const listener of quorumListeners) listener(server);
  });
  const storageHealth = new StorageHealth(clock, () =>
    log.warn('server_left', { server: jetStream?.leaveServer(), reason: 'other nodes keep taking over its actors' }),
  );
  logBusStatus(bus, log);
  bus.answer('log.read', ({ payload }) => recentLines.from((payload as VerbRequest<'log.read'>).from));
  removeUnfinishedBackups(paths.backups);
  const world: NodeWorld = {
    clock,
    random,
    bus,
    // `air` is the World's name for the UDP transport, which carries the leader's time broadcasts (beacons).
    air: udpTransport,
    store,
    jetStream,
    storageHealth,
    log,
    metrics,
    tracing,
    openTables: tables.open,
    backups: openBackups(paths.backups, clock),
    identity: buildNodeIdentity(files),
    config: { ...buildNodeConfig(files, clock, env), start: identifyThisProcess(files, random) },
    deriveKeys: files.deriveKeys,
  };
  const close = async (): Promise<void> => {
    jetStream?.close();
    // The store must be closed even if the server is unreachable and the drain fails.
    await bus.drain().catch(() => undefined);
    await udpTransport?.close();
    rejectionLog.end();
    tables.close();
    store.close();
    log.close();
  };
  return {
    world,
    askOwnNode: (...request) => natsBus.askOwnNode(...request),
    storageHealth,
    reconnect: (servers) => natsBus.reconnect(servers),
    followClusterTime: ({ facts, memory }) => {
      currentTime = () => knownTime({ ...world, facts, memory });
      facts.hear(clockFact, () => natsBus.recheckCertificate());
    },
    wasCongestedSince: (sinceMs) => natsBus.wasCongestedSince(sinceMs),
    onQuorumRegained: (listener) => quorumListeners.push(listener),
    followMembership: followStorageServers(files, serverUrls, jetStream),
    close,
  };
};

const linkOptions = (files: NodeFiles, log: Log, clock: Clock) => ({
  seed: files.natsSeed,
  whenAway: 'wait' as const,
  ...meteredLinkOptions(files),
  onClockBehind: (validFrom: Date) => logClockBehind(log, clock, validFrom),
  ...tlsOption(files.dir, files.config.nats.tls),
});

/** Only a device's link may be metered. A validator must notice a dead server, and return, as soon as possible. */
const meteredLinkOptions = ({ config, parameters }: NodeFiles): Pick<NatsOptions, 'keepAliveMs' | 'whenRefused'> =>
  config.role === 'device' ? { keepAliveMs: keepAliveIntervalMs(parameters), whenRefused: 'backOff' } : {};

/** How long to wait for the store lock. `status` and `doctor` hold it while they inspect a node that is not running. */
const storeLockTimeoutMs = 5_000;
const storeLockRetryMs = 50;

/** Opens the store. If a damaged one was moved away, a new one is created and the node resyncs from the others. */
const openNodeStore = async ({ clock, files, signal }: NodeWorldOptions, log: Log): Promise<Store> => {
  const { serviceToken, store: file } = nodePaths(files.dir);
  // The local HTTP API's bearer token is created on the node's first run. If it exists alone, the store was lost.
  const isStoreLost = !existsSync(file) && existsSync(serviceToken);
  const endMs = clock.elapsed() + storeLockTimeoutMs;
  for (let attempt = 1; ; attempt++) {
    try {
      const store = openStore(file, {
        onDamage: (key, reason) => log.error('store_entry_damaged', { key, reason }),
        onFailure: (operation, error) => log.warn('storage_failed', { unit: file, operation, error: errorText(error) }),
      });
      if (isStoreLost) log.warn('store_begun_anew', { file });
      return store;
    } catch (error) {
      const isLocked = error instanceof StoreError && error.code === 'STORE_LOCKED';
      if (!isLocked || signal.aborted || clock.elapsed() >= endMs) throw error;
      if (attempt === 1) log.info('waiting_for_store_lock', { file, timeoutMs: storeLockTimeoutMs });
    }
    await sleepUnlessAborted(clock, storeLockRetryMs, signal);
  }
};

/** Returns undefined for a device, because only validators have access to JetStream. */
const createJetStream = (
  { config, dir, memberSeed }: NodeFiles,
  serverUrls: string,
  clock: Clock,
  onQuorumChange: JetStreamSettings['onQuorumChange'],
) => {
  if (config.role !== 'validator') return undefined;
  const servers = splitServerUrls(serverUrls);
  const login = { servers, node: config.name, seed: memberSeed, ...tlsOption(dir, config.nats.tls) };
  return new SharedJetStream({ ...login, replicas: 1, onQuorumChange }, clock);
};

/** Applies the node's membership to its JetStream connection, and returns a function that applies a later one. */
const followStorageServers = (
  files: NodeFiles,
  serverUrls: string,
  jetStream: SharedJetStream | undefined,
): OpenedNode['followMembership'] => {
  if (jetStream === undefined) return () => undefined;
  const configuredNames = configuredServerNames(files);
  let currentMembership: Pick<Snapshot, 'members'> = files.snapshot;
  jetStream.beforeOpen = async (broker, address, definition) => {
    const { expectsActors, recordTotalLoss } = await import('./totalLoss.ts');
    await recordTotalLoss({ address, broker, clock: jetStream.clock }, definition, () =>
      expectsActors(files, currentMembership, configuredNames),
    );
  };
  const follow: OpenedNode['followMembership'] = (membership) => {
    currentMembership = membership;
    if (files.config.nats.servers === undefined) return;
    const { replicas, urls } = storageServers(membership, configuredNames, splitServerUrls(serverUrls));
    jetStream.followCluster(urls, replicas);
  };
  follow(files.snapshot);
  return follow;
};

interface UdpContext {
  readonly files: NodeFiles;
  readonly clock: Clock;
  readonly log: Log;
  readonly rejectionLog: BurstLog;
}

/**
 * Returns undefined if the node has no UDP address.
 * @throws UsageError, AirUnavailableError
 */
const openUdpTransport = async (
  addressText: string | undefined,
  { files, clock, log, rejectionLog }: UdpContext,
): Promise<DatagramTransport | undefined> => {
  if (addressText === undefined) return undefined;
  const address = parseUdpAddress(addressText);
  if (address === undefined) throw new UsageError(`--udp: ${invalidUdpAddressMessage}, got '${addressText}'`);
  const isValidator = files.config.role === 'validator';
  return openUdp({
    ...address,
    leads: isValidator,
    clock,
    onLost: ({ message }) => rejectionLog.warn('datagram_lost', { reason: message }),
    onNetworks: (addresses) => {
      if (addresses.length > 0) log.info('air_open', { address: addressText, at: addresses.join(' ') });
      else
        log.warn('air_away', {
          address: addressText,
          reason: 'this machine is not on a network with that address yet',
        });
    },
  });
};

// ── Logging ──

/**
 * Warns that the system clock is behind. This does not affect cluster time, but it does affect log timestamps and other
 * software that checks certificates.
 */
const logClockBehind = (log: Log, clock: Clock, validFrom: Date): void =>
  log.warn('clock_behind', {
    now: new Date(clock.now()).toISOString(),
    certificateFrom: validFrom.toISOString(),
    advice: "set this machine's clock, which dates its log lines",
  });

// ── Parts shared with the in-memory cluster ──

/** Collects the settings that the node's actors read. */
export const buildNodeConfig = (files: NodeFiles, clock: Clock, env: Env): NodeConfig => ({
  hardware: resolveHardwareConfig(files, env),
  parameters: files.parameters,
  startedAtMs: clock.elapsed(),
  genesisMs: files.snapshot.genesisMs,
  systemKey: files.config.systemKey,
  membership: files.envelope,
});

const startIdBytes = 8;
const locationCharsMax = 120;

/**
 * Gives this run of the node a random ID (`number`) and a readable location (`place`). A cloned disk has the same keys
 * but not the same ID, so two machines that run as one node can be told apart.
 */
const identifyThisProcess = ({ dir }: NodeFiles, random: Random): NodeStart => {
  const addresses = Object.values(readNetworkInterfaces()).flatMap((interfaceAddresses = []) =>
    interfaceAddresses.filter(({ internal }) => !internal),
  );
  const address = addresses.find(({ family }) => family === 'IPv4') ?? addresses[0];
  return {
    number: toHex(random.bytes(startIdBytes)),
    place: [hostname(), address?.address, `process ${process.pid}`]
      .filter(Boolean)
      .join(' ')
      .slice(0, locationCharsMax),
    server: readServerFile(dir)?.url,
  };
};

/** Returns the node's radio configuration. `ISOCHRON_HARDWARE` overrides the file. */
const resolveHardwareConfig = ({ config, dir }: NodeFiles, env: Env): HardwareConfig | undefined => {
  if (env.ISOCHRON_HARDWARE) return { source: env.ISOCHRON_HARDWARE };
  if (config.hardware === undefined) return undefined;
  const { sink, source } = config.hardware;
  // A name with a scheme, such as `tcp:`, and `-` for a standard stream are not paths.
  const resolveIfPath = (name: string): string => (/^([a-z_]+:|-(\?|$))/.test(name) ? name : resolve(dir, name));
  return { ...config.hardware, source: resolveIfPath(source), sink: sink && resolveIfPath(sink) };
};

/** Returns the bus options that are common to NATS and the in-memory bus. */
export const buildBusOptions = (
  { config: { cluster, name: node, role }, snapshot }: NodeFiles,
  { rejectionLog, ...services }: Pick<NodeWorld, 'clock' | 'random' | 'metrics'> & { readonly rejectionLog: BurstLog },
): BusOptions & Pick<NatsOptions, 'verbs'> => ({
  cluster,
  node,
  role,
  verbs,
  ...services,
  validators: validatorNamesOf(snapshot).filter((name) => name !== node),
  service: { version, description: `Isochron ${role} ${node}` },
  onRefused: ({ reason, subject, error }) =>
    rejectionLog.warn('bus_refused', { reason, subject, error: error instanceof Error ? error.message : undefined }),
});

/** Builds the node's identity from its signing key (`memberSeed`) and its X25519 key-exchange key (`kexSecret`). */
export const buildNodeIdentity = (files: NodeFiles): NodeIdentity => {
  const { config, member, memberSeed, kexSecret } = files;
  const { cluster, name, role } = config;
  const { mac, rank } = member;
  return {
    ...createNodeIdentity({ name, cluster, role, mac, rank, memberSeed, kexSecret }),
    groupShare: createKeyShareGetter(files),
  };
};

// ── The token key share ──

/**
 * Returns a getter for this validator's share of the threshold key that signs admission tokens. It rereads the file
 * when it changes, so a new share needs no restart. On a device, which has no share, it returns undefined.
 */
const createKeyShareGetter = ({ dir, groupShare }: NodeFiles): NodeIdentity['groupShare'] => {
  const file = nodePaths(dir).matShare;
  const readModifiedMs = (): number => statSync(file, { throwIfNoEntry: false })?.mtimeMs ?? 0;
  let share = groupShare;
  let lastModifiedMs = readModifiedMs();
  return () => {
    if (share === undefined || readModifiedMs() === lastModifiedMs) return share;
    lastModifiedMs = readModifiedMs();
    try {
      const newShare = readBytes(file);
      readShareHeader(newShare);
      share = newShare;
    } catch (error) {
      if (!(error instanceof IsochronError)) throw error;
      // The file is damaged, but the share in memory still works. `doctor` and the next start report the file.
    }
    return share;
  };
};
