/**
 * Keeps JetStream available while validators join and leave. JetStream needs a quorum of its servers and still counts
 * those that have left, so the servers of removed validators are removed as Raft peers. It also needs as many servers
 * as its streams have replicas. If fewer validators remain, the first one runs spare servers in addition to its own.
 *
 * The server of a validator that joins later only routes messages. With JetStream it would count towards the quorum
 * even after its validator had left, until a node that still knew its name removed it. Trade-off: if an original
 * validator is replaced by one with a different name, JetStream needs a spare server, which uses memory and disk space.
 */
import { existsSync, mkdirSync, readdirSync, rmSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { createConnector, type ServerLogin } from '../../../bus/nats/credentials.ts';
import { type ServerConfig, serverName } from '../../../bus/nats/serverConfig.ts';
import type { Log } from '../../../runtime/world/world.ts';
import { findPeers, moveReplicas, type Peers, removePeer } from '../../../storage/jetstream/peers.ts';
import type { Clock } from '../../../timing/clock.ts';
import { Timeout } from '../../../timing/timeout.ts';
import { messageOf } from '../../errors.ts';
import { hostAndPort } from '../../files/servers/addresses.ts';
import { deriveSystemAccountKey, initialValidatorNames } from '../../files/servers/serverFile.ts';
import {
  createRejoinStore,
  hasJetStream,
  initialServerCount,
  isJetStreamPeer,
  type KnownServer,
  listPossibleServers,
  type Members,
  planPeerChanges,
  replicasMax,
  spareStoreDir,
} from './jetStreamPlan.ts';
import { type ManagedServer, startNatsServer } from './natsServer.ts';
import { findEphemeralPort } from './ports.ts';

/**
 * Reconciliation intervals in ms: after a change, while waiting for a server, and when idle. Idle checks are needed
 * because a removed server may reappear.
 */
const busyIntervalMs = 1_000;
const waitingIntervalMs = 5_000;
const idleIntervalMs = 60_000;
/** JetStream is assumed to have lost its quorum after this many ms without a leader. An election takes less time. */
const leaderlessTimeoutMs = 10_000;
/** A warning is logged each time that a change of peers has been pending for this many ms. */
const slowChangeMs = 120_000;

/**
 * Returns the configuration of a spare server. The spare opens all routes itself, because other machines may be unable
 * to reach its ports.
 */
const spareConfig = (
  { config: { websocketPort: _, routes, ...sharedConfig }, url }: OwnedServer,
  server: string,
  port: number,
  storeDirectory: string,
): ServerConfig | undefined => {
  if (routes === undefined) return undefined;
  const { host } = hostAndPort(url);
  const hostRoute = `${host}:${routes.port}`;
  return {
    ...sharedConfig,
    users: [],
    port: -1,
    storeDirectory,
    routes: {
      server,
      secret: routes.secret,
      port,
      advertise: `${host}:${port}`,
      others: [hostRoute, ...routes.others],
      later: routes.later ?? [],
    },
  };
};

type Plan = ReturnType<typeof planPeerChanges>;
type Connection = Parameters<typeof findPeers>[0];

export interface OwnedServer {
  /** The directory that contains `nats.conf`. */
  readonly directory: string;
  readonly url: string;
  readonly config: ServerConfig;
}

export interface JetStreamServersOptions {
  /** Returns the servers that this process currently runs. */
  readonly ownServers: () => readonly OwnedServer[];
  readonly tls: ServerLogin['tls'];
  /** The seed from which `deriveSystemAccountKey` derives the credentials for the system account. */
  readonly hostSeed: string;
  /** The seed of the credentials for the JetStream account. */
  readonly storeSeed: string;
  readonly snapshot: Members;
  readonly clock: Clock;
  readonly log: Log;
  /** Called, possibly more than once, when JetStream no longer needs this validator's server. */
  readonly onRemoved?: (validator: string) => void;
  /** Called when this validator's server must restart under the name that `withCurrentServerName` now returns. */
  readonly onRenamed: (validator: string) => void;
}

export class JetStreamServers {
  readonly #options: JetStreamServersOptions;
  readonly #cluster: string;
  readonly #initialServerCount: number;
  /** The running spare and replacement servers, by name. */
  readonly #extraServers = new Map<string, ManagedServer & { readonly buildConfig: () => ServerConfig | undefined }>();
  readonly #connections = new Map<string, Connection>();
  #snapshot: Members;
  #peers: Peers | undefined;
  readonly #nextStep: Timeout;
  #pendingStep: Promise<void> | undefined;
  #leaderlessSinceMs: number | undefined;
  #pendingSinceMs: number | undefined;
  /** The names of the departing servers whose removal has not been logged yet. */
  readonly #unloggedRemovals = new Set<string>();
  #attempt = 0;
  /** Whether all replicas have been moved off the servers that have left. */
  #areReplicasMoved = false;
  #isClosed = false;
  #lastFailureReason = '';

  private constructor(options: JetStreamServersOptions, config: ServerConfig) {
    this.#options = options;
    this.#nextStep = new Timeout(options.clock);
    this.#snapshot = options.snapshot;
    this.#cluster = config.cluster;
    this.#initialServerCount = initialServerCount(config);
    // The previous process may have stopped between a removal and its log entry, which operators wait for.
    for (const validator of initialValidatorNames(this.#initialServerCount))
      if (this.#snapshot.members.every(({ name }) => name !== validator))
        this.#unloggedRemovals.add(serverName(this.#cluster, validator));
    this.#scheduleStep(0);
  }

  /** Starts managing the JetStream peers. Returns undefined for a cluster with a single server, which has no peers. */
  static start(options: JetStreamServersOptions): JetStreamServers | undefined {
    const config = options
      .ownServers()
      .find((server) => hasJetStream(server.config) && initialServerCount(server.config) > 1)?.config;
    return config && new JetStreamServers(options, config);
  }

  get #ownServers(): readonly OwnedServer[] {
    return this.#options.ownServers().filter(({ config }) => hasJetStream(config));
  }

  updateMembership(snapshot: Members): void {
    this.#snapshot = snapshot;
    for (const { buildConfig, reload } of this.#extraServers.values()) {
      const config = buildConfig();
      if (config !== undefined) reload(config);
    }
    if (this.#pendingStep === undefined) this.#scheduleStep(0);
  }

  async stop(): Promise<void> {
    this.#isClosed = true;
    this.#nextStep.cancel();
    await this.#disconnect();
    await this.#pendingStep;
    await Promise.all([...this.#extraServers.values()].map((server) => server.stop()));
  }

  #scheduleStep(afterMs: number): void {
    if (this.#isClosed) return;
    this.#nextStep.start(afterMs, () => {
      const snapshot = this.#snapshot;
      this.#pendingStep = this.#reconcile(snapshot)
        .catch((error: unknown) => this.#onStepFailed(error))
        .then((nextMs) => {
          this.#pendingStep = undefined;
          this.#scheduleStep(snapshot === this.#snapshot ? nextMs : 0);
        });
    });
  }

  async #onStepFailed(error: unknown): Promise<number> {
    const reason = messageOf(error);
    if (!this.#isClosed && reason !== this.#lastFailureReason)
      this.#options.log.warn('jetstream_servers_unknown', { reason });
    this.#lastFailureReason = reason;
    // The next step reconnects, because these connections may lead to a server that is no longer a JetStream peer.
    await this.#disconnect();
    return waitingIntervalMs;
  }

  async #disconnect(): Promise<void> {
    await Promise.all([...this.#connections.values()].map((connection) => connection.close()));
    this.#connections.clear();
  }

  /** Takes one step towards the desired set of servers. Returns the delay until the next step, in ms. */
  async #reconcile(snapshot: Members): Promise<number> {
    await this.#startKnownSpares();
    const previousPeers = this.#peers;
    const peers = await findPeers(await this.#connectionFor(deriveSystemAccountKey(this.#options.hostSeed).seed));
    this.#peers = peers;
    const knownServers = listPossibleServers(snapshot, this.#cluster, this.#initialServerCount);
    const plan = planPeerChanges(snapshot, knownServers, peers, this.#initialServerCount);
    const hostServer = this.#ownServers.find(({ config }) => config.routes?.server === plan.firstValidator);
    if (peers.ids === undefined) {
      const needsReplacements = this.#isLeaderless() && plan.areValidatorsResponding;
      if (hostServer !== undefined && needsReplacements)
        await this.#startReplacementServers(hostServer, plan.unresponsiveServers);
      return busyIntervalMs;
    }
    this.#leaderlessSinceMs = undefined;
    this.#trackChange(plan, peers.ids);
    if (this.#renameRejectedServer(plan, peers, previousPeers)) return waitingIntervalMs;
    if (hostServer !== undefined && plan.nextSpare !== undefined) {
      await this.#startExtraServer(hostServer, plan.nextSpare.server, plan.nextSpare.store);
      return busyIntervalMs;
    }
    if (!plan.hasEnoughPeers) return waitingIntervalMs;
    if (!this.#areReplicasMoved || [...peers.ids].some((id) => plan.leavingServers.has(id)))
      return this.#removeLeavingPeer(plan.leavingServers, peers, previousPeers);
    this.#finishChange(plan);
    await this.#stopExtraServers(plan.spares);
    for (const { config } of this.#ownServers) {
      const { server = '' } = config.routes ?? {};
      if (snapshot === this.#snapshot && !plan.validators.has(server)) this.#options.onRemoved?.(server);
    }
    return idleIntervalMs;
  }

  /** Logs removals only when all departing peers are gone, because a validator may also have run spare servers. */
  #finishChange({ leavingServers }: Plan): void {
    for (const { name } of leavingServers.values())
      if (this.#unloggedRemovals.has(name)) this.#options.log.info('jetstream_server_removed', { server: name });
    this.#unloggedRemovals.clear();
    this.#pendingSinceMs = undefined;
  }

  /** Records the departing peers, and warns about a change that takes unusually long. */
  #trackChange({ leavingServers, hasEnoughPeers }: Plan, peerIds: ReadonlySet<string>): void {
    const { clock, log } = this.#options;
    const leavingNames = [...peerIds].flatMap((id) => leavingServers.get(id)?.name ?? []);
    for (const name of leavingNames) this.#unloggedRemovals.add(name);
    this.#pendingSinceMs ??= clock.elapsed();
    if (clock.elapsed() - this.#pendingSinceMs < slowChangeMs) return;
    this.#pendingSinceMs = undefined;
    log.warn('jetstream_change_slow', {
      reason: hasEnoughPeers ? 'stream replicas are still moving' : 'too few servers have joined JetStream',
      leaving: leavingNames.join(' '),
    });
  }

  /**
   * Gives a new name to a server that rejoined before it learned of its removal. It then starts with an empty store, so
   * the removal must be confirmed, either by the server itself or by two consecutive peer lists.
   * @returns whether one of this process's servers needs a new name
   */
  #renameRejectedServer(
    { rejectedServers, isServerJoining }: Plan,
    peers: Peers,
    previousPeers: Peers | undefined,
  ): boolean {
    for (const { id, store, validator, rank } of rejectedServers) {
      const server = this.#ownServers.find(({ config }) => config.routes?.server === validator);
      if (server?.config.storeDirectory === undefined) continue;
      const hasSeenRemoval = !isJetStreamPeer(join(server.directory, store));
      // This peer has turned JetStream off for another reason, such as a full disk.
      if (!hasSeenRemoval && peers.ids?.has(id)) continue;
      // Empty servers join one at a time, because they could otherwise elect each other.
      if (!isServerJoining && (hasSeenRemoval || previousPeers?.ids?.has(id) === false)) {
        createRejoinStore(server.config.storeDirectory, rank);
        this.#options.onRenamed(validator);
      }
      return true;
    }
    return false;
  }

  /** Removes one peer at a time, after its replicas have moved. */
  async #removeLeavingPeer(
    leavingServers: ReadonlyMap<string, KnownServer>,
    peers: Peers,
    previousPeers: Peers | undefined,
  ): Promise<number> {
    if (previousPeers === undefined) return busyIntervalMs;
    const { hostSeed, storeSeed } = this.#options;
    const replicas = Math.min(replicasMax, this.#initialServerCount);
    const neededIds = await moveReplicas(
      await this.#connectionFor(storeSeed),
      leavingServers,
      peers,
      previousPeers,
      replicas,
      this.#attempt++,
    );
    const removableId = [...(peers.ids ?? [])].find((id) => leavingServers.has(id) && !neededIds.has(id));
    this.#areReplicasMoved = removableId === undefined && neededIds.size === 0;
    if (removableId !== undefined) {
      this.#attempt = 0;
      const systemConnection = await this.#connectionFor(deriveSystemAccountKey(hostSeed).seed);
      await removePeer(systemConnection, removableId, peers);
    }
    return busyIntervalMs;
  }

  #isLeaderless(): boolean {
    const nowMs = this.#options.clock.elapsed();
    this.#leaderlessSinceMs ??= nowMs;
    return nowMs - this.#leaderlessSinceMs >= leaderlessTimeoutMs;
  }

  /**
   * Starts the spare servers that are already JetStream peers. New ones start one at a time and only while there is a
   * quorum, because empty servers could elect each other and overwrite the state of the others.
   */
  async #startKnownSpares(): Promise<void> {
    for (const server of this.#ownServers) {
      const directory = join(server.directory, 'spare');
      for (const name of existsSync(directory) ? readdirSync(directory) : [])
        if (isJetStreamPeer(resolve(server.directory, spareStoreDir(name))))
          await this.#startExtraServer(server, name, spareStoreDir(name));
    }
  }

  /**
   * Restores the JetStream quorum after too many validators were removed. It runs the removed validators' servers on
   * this machine, with their old data if available, until they can be removed as Raft peers. The caller first waits for
   * all remaining validators, so that a server with the newest data wins the election.
   */
  async #startReplacementServers(hostServer: OwnedServer, removedServers: readonly KnownServer[]): Promise<void> {
    for (const { server, store, validator } of removedServers) {
      const oldStore = join(dirname(hostServer.directory), validator, store);
      if (isJetStreamPeer(oldStore)) await this.#startExtraServer(hostServer, server, oldStore);
    }
  }

  /**
   * Starts a spare or replacement server next to a validator's own server.
   * @param store the store directory, relative to that validator's directory
   */
  async #startExtraServer({ directory: hostDirectory }: OwnedServer, name: string, store: string): Promise<void> {
    if (this.#extraServers.has(name) || this.#isClosed) return;
    const directory = join(hostDirectory, 'spare', name);
    mkdirSync(directory, { recursive: true });
    const routePort = await findEphemeralPort();
    const buildConfig = (): ServerConfig | undefined => {
      const hostServer = this.#ownServers.find((server) => server.directory === hostDirectory);
      return hostServer && spareConfig(hostServer, name, routePort, resolve(hostDirectory, store));
    };
    const config = buildConfig();
    if (config === undefined) return;
    const server = await startNatsServer({ directory, clock: this.#options.clock, config });
    this.#extraServers.set(name, { ...server, buildConfig });
    void server.exited.then(() => this.#extraServers.delete(name));
    this.#options.log.info('jetstream_server_added', { server: serverName(this.#cluster, name) });
  }

  /** Stops and deletes the extra servers that are no longer JetStream peers. */
  async #stopExtraServers(spares: ReadonlySet<string>): Promise<void> {
    for (const [name, server] of this.#extraServers) {
      if (spares.has(name)) continue;
      await server.stop();
      rmSync(dirname(server.configFile), { recursive: true, force: true });
    }
  }

  async #connectionFor(seed: string): Promise<Connection> {
    const existingConnection = this.#connections.get(seed);
    if (existingConnection?.isClosed() === false) return existingConnection;
    const { tls } = this.#options;
    const ownServers = this.#ownServers;
    const members = new Set(this.#snapshot.members.map(({ name }) => name));
    const retainedServers = ownServers.filter(({ config }) => members.has(config.routes?.server ?? ''));
    const servers = (retainedServers.length > 0 ? retainedServers : ownServers).map(({ url }) => url);
    const credentials = { servers, seed, node: 'host', echo: false, ...(tls && { tls }) };
    const connection = await createConnector(credentials, () => busyIntervalMs)();
    this.#connections.set(seed, connection);
    if (this.#isClosed) await connection.close();
    return connection;
  }
}
