/**
 * Keeps JetStream available while validators join and leave. JetStream needs a quorum of its servers and still counts
 * those that have left, so the servers of removed validators are removed as Raft peers. It also needs as many servers
 * as its streams have replicas. If fewer validators remain, the first one runs spare servers in addition to its own.
 *
 * The server of a validator that joins later only routes messages. With JetStream it would count towards the quorum
 * even after its validator had left, until a node that still knew its name removed it. Trade-off: if an original
 * validator is replaced by one with a different name, JetStream needs a spare server, which uses memory and disk space.
 */
import { dirname, join } from 'node:path';
import { createConnector, type ServerLogin } from '../../../bus/nats/credentials.ts';
import { type ServerConfig, serverName } from '../../../bus/nats/serverConfig.ts';
import { isAtLeast } from '../../../bus/nats/versions.ts';
import type { HealthCheck } from '../../../protocol/health.ts';
import { highestAssignedRank } from '../../../protocol/membership/successor.ts';
import type { Log } from '../../../runtime/world/world.ts';
import type { LostStreams } from '../../../storage/jetstream/lostStreams.ts';
import { moveReplicas } from '../../../storage/jetstream/moveReplicas.ts';
import { findPeers, type Peers, peerIdOf, removePeer } from '../../../storage/jetstream/peers.ts';
import type { Clock } from '../../../timing/clock.ts';
import { Timeout } from '../../../timing/timeout.ts';
import {
  lostDataCheck,
  missingValidatorCheck,
  pairWithoutQuorumCheck,
  replacementCheck,
} from '../../checks/jetStream.ts';
import { messageOf } from '../../errors.ts';
import { deriveSystemAccountKey, initialValidatorNames } from '../../files/servers/serverFile.ts';
import { ExtraServers, type OwnedServer } from './extraServers.ts';
import {
  createRejoinStore,
  hasJetStream,
  hasLeftJetStream,
  initialServerCount,
  isPair,
  type KnownServer,
  listPossibleServers,
  type Members,
  planPeerChanges,
  replicasMax,
} from './jetStreamPlan.ts';
import { restoreQuorum, withoutStaleLeader } from './jetStreamQuorum.ts';
import { isJetStreamPeer } from './jetStreamStore.ts';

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

type Plan = ReturnType<typeof planPeerChanges>;
type Connection = Parameters<typeof findPeers>[0];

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
  /** Called when this validator's server must restart with the settings that `withCurrentServerName` now returns. */
  readonly onRenamed: (validator: string) => void;
}

export class JetStreamServers {
  readonly #options: JetStreamServersOptions;
  readonly #cluster: string;
  readonly #initialServerCount: number;
  /**
   * Whether the cluster was created with two servers. If one is lost, the other restores the quorum with a stand-in: a
   * temporary, empty server that votes under the lost one's name.
   */
  readonly #isPair: boolean;
  readonly #extraServers: ExtraServers;
  /** The open connections, by the seed that they logged in with. */
  readonly #connections = new Map<string, Connection>();
  #lostStreams: LostStreams | undefined;
  #check: HealthCheck | undefined;
  #snapshot: Members;
  #peers: Peers | undefined;
  /** The peers when there last was a leader. */
  #lastPeerIds: ReadonlySet<string> | undefined;
  readonly #nextStep: Timeout;
  #pendingStep: Promise<void> | undefined;
  #leaderlessSinceMs: number | undefined;
  /** When the current change of peers began, or was last reported as slow. */
  #pendingSinceMs: number | undefined;
  /** The names of the departing servers whose removal has not been logged yet. */
  readonly #unloggedRemovals = new Set<string>();
  /** The number of attempts to move replicas since a peer was last removed. */
  #attempt = 0;
  /** Whether all replicas have been moved off the servers that have left. */
  #areReplicasMoved = false;
  #isClosed = false;
  #lastFailureReason = '';

  private constructor(options: JetStreamServersOptions, config: ServerConfig) {
    this.#options = options;
    this.#extraServers = new ExtraServers({ ...options, ownServers: () => this.#ownServers });
    this.#nextStep = new Timeout(options.clock);
    this.#snapshot = options.snapshot;
    this.#cluster = config.cluster;
    this.#initialServerCount = initialServerCount(config);
    this.#isPair = isPair(config);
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

  /** Reports an unfinished replacement, or a problem that needs an operator. */
  checks(): readonly HealthCheck[] {
    return this.#check === undefined ? [] : [this.#check];
  }

  updateMembership(snapshot: Members): void {
    this.#snapshot = snapshot;
    this.#extraServers.reload();
    if (this.#pendingStep === undefined) this.#scheduleStep(0);
  }

  async stop(): Promise<void> {
    this.#isClosed = true;
    this.#extraServers.close();
    this.#nextStep.cancel();
    await this.#disconnect();
    await this.#pendingStep;
    await this.#extraServers.stop();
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
    // The validator's own server may be down, and the stand-in must not be left alone with an empty replacement.
    await this.#extraServers.removeStandIn();
    // The next step reconnects, because these connections may lead to a server that is no longer a JetStream peer.
    await this.#disconnect();
    return waitingIntervalMs;
  }

  async #disconnect(): Promise<void> {
    await Promise.all([...this.#connections.values()].map((connection) => connection.close()));
    this.#connections.clear();
    this.#lostStreams = undefined;
  }

  /**
   * Takes one step towards the desired set of servers, and returns the delay until the next step, in ms. In order, the
   * steps restore the quorum, add missing servers, and remove departing ones. `peers.ids` is undefined without a
   * quorum.
   */
  async #reconcile(snapshot: Members): Promise<number> {
    await this.#extraServers.startKnownSpares();
    const previousPeers = this.#peers;
    const systemConnection = await this.#connectionFor(deriveSystemAccountKey(this.#options.hostSeed).seed);
    const reportedPeers = await findPeers(systemConnection);
    const peers = this.#isPair ? withoutStaleLeader(reportedPeers) : reportedPeers;
    this.#peers = peers;
    const knownServers = listPossibleServers(snapshot, this.#cluster, this.#initialServerCount);
    const plan = planPeerChanges(snapshot, knownServers, peers, this.#initialServerCount);
    const hostServer = this.#ownServers.find(({ config }) => config.routes?.server === plan.firstValidator);
    if (peers.ids !== undefined) this.#leaderlessSinceMs = undefined;
    const isLeaderless = peers.ids === undefined && this.#isLeaderless();
    if (isLeaderless && hostServer !== undefined && plan.areValidatorsResponding)
      await this.#startRemovedServers(hostServer, plan.unresponsiveServers);
    const quorumContext = { plan, knownServers, peers, isLeaderless, extraServers: this.#extraServers };
    for (const server of this.#ownServers) await restoreQuorum(server, quorumContext, this.#options.onRenamed);
    if (peers.ids === undefined) {
      if (isLeaderless) this.#check = this.#isPair ? pairWithoutQuorumCheck(plan, peers, this.#cluster) : undefined;
      return busyIntervalMs;
    }
    this.#trackChange(plan, peers.ids);
    this.#refreshForNewPeers(peers.ids, systemConnection.info?.version ?? '');
    if (this.#renameRejectedServer(plan, peers, previousPeers)) return waitingIntervalMs;
    if (hostServer !== undefined && plan.nextSpare !== undefined) {
      await this.#extraServers.start(hostServer, plan.nextSpare.server, plan.nextSpare.store);
      return busyIntervalMs;
    }
    if (this.#extraServers.standIn !== undefined) return this.#retireStandIn(peers, previousPeers);
    if (!plan.hasEnoughPeers) return waitingIntervalMs;
    if (!(await this.#discardLostStreams(plan, peers, hostServer !== undefined))) return waitingIntervalMs;
    if (!this.#areReplicasMoved || [...peers.ids].some((id) => plan.leavingServers.has(id)))
      return this.#removeLeavingPeer(plan.leavingServers, peers, previousPeers);
    this.#finishChange(plan);
    await this.#extraServers.remove((name) => !plan.spares.has(name));
    for (const { config } of this.#ownServers) {
      const { server = '' } = config.routes ?? {};
      if (snapshot === this.#snapshot && !plan.validators.has(server)) this.#options.onRemoved?.(server);
    }
    this.#check = hostServer && (await this.#checkLostData(hostServer));
    return this.#check === undefined ? idleIntervalMs : waitingIntervalMs;
  }

  /**
   * After a reload, nats-server 2.9 does not pass its subscription for JetStream replies to routes that are opened
   * later, so requests to a new peer time out. Another reload repairs that.
   */
  #refreshForNewPeers(peerIds: ReadonlySet<string>, version: string): void {
    const knownIds = this.#lastPeerIds ?? (this.#extraServers.standIn === undefined ? peerIds : new Set());
    this.#lastPeerIds = peerIds;
    if (!this.#isPair || isAtLeast(version, '2.10.0') || [...peerIds].every((id) => knownIds.has(id))) return;
    for (const { config, refresh } of this.#ownServers) if (!hasLeftJetStream(config)) refresh();
  }

  /** Stops the stand-in once two real servers have been peers for two steps, so that the new one has the log. */
  async #retireStandIn(peers: Peers, previousPeers: Peers | undefined): Promise<number> {
    const { standIn = '' } = this.#extraServers;
    const realPeers = [...peers.answering].filter(
      (name) =>
        name !== serverName(this.#cluster, standIn) &&
        !peers.disabled.has(name) &&
        [peers, previousPeers].every((list) => list?.ids?.has(peerIdOf(name))),
    );
    if (realPeers.length >= 2) await this.#extraServers.removeStandIn();
    return busyIntervalMs;
  }

  /**
   * Deletes the streams whose only replica was on the former disk of a replaced validator. A validator that was only
   * removed may still have its disk, so its streams are left for an operator to decide.
   * @param isResponsible whether this process deletes them. A second process could delete their successors.
   * @returns whether unresponsive peers can be removed without losing a stream
   */
  async #discardLostStreams(plan: Plan, peers: Peers, isResponsible: boolean): Promise<boolean> {
    const workingIds = new Set([...peers.answering].filter((name) => !peers.disabled.has(name)).map(peerIdOf));
    const absentServers = [...(peers.ids ?? [])]
      .filter((id) => !workingIds.has(id))
      .map((id) => plan.leavingServers.get(id));
    if (absentServers.every((server) => server === undefined)) return true;
    const lostStreams = await this.#openLostStreams();
    const names = await lostStreams.findOffline(peers);
    if (names.length === 0) return true;
    // The streams may be on a server that is staying, and is only down.
    if (!isResponsible || absentServers.includes(undefined)) return false;
    const removedServer = absentServers.find((server) => server && !plan.validators.has(server.validator));
    this.#check = removedServer
      ? missingValidatorCheck(removedServer.validator, `cannot serve ${names.length} streams`)
      : replacementCheck(absentServers[0]?.validator ?? '');
    if (removedServer !== undefined) return false;
    await lostStreams.discard(names, (stream) => this.#options.log.error('jetstream_stream_lost', { stream }));
    return false;
  }

  async #checkLostData({ directory }: OwnedServer): Promise<HealthCheck | undefined> {
    if (highestAssignedRank(this.#snapshot) <= this.#initialServerCount) return undefined;
    const streams = await (await this.#openLostStreams()).findUnresolved();
    return streams.length === 0 ? undefined : lostDataCheck(streams.length, directory);
  }

  /** Loads the code on first use, because most clusters never lose a server. */
  async #openLostStreams(): Promise<LostStreams> {
    const { storeSeed, clock } = this.#options;
    const { LostStreams } = await import('../../../storage/jetstream/lostStreams.ts');
    this.#lostStreams ??= new LostStreams(await this.#connectionFor(storeSeed), this.#cluster, clock);
    return this.#lostStreams;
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
   * Restores the JetStream quorum after too many validators were removed. It runs the removed validators' servers on
   * this machine, with their old data if available, until they can be removed as Raft peers. The caller first waits for
   * all remaining validators, so that a server with the newest data wins the election.
   */
  async #startRemovedServers(hostServer: OwnedServer, removedServers: readonly KnownServer[]): Promise<void> {
    for (const { server, store, validator } of removedServers) {
      const oldStore = join(dirname(hostServer.directory), validator, store);
      if (isJetStreamPeer(oldStore)) await this.#extraServers.start(hostServer, server, oldStore);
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
