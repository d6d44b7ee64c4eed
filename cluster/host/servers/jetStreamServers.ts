/**
 * The reconciliation loop that makes storage follow the membership. Every process that runs a nats-server observes
 * JetStream, lets its own servers join (`jetStreamQuorum.ts`) and reports the placement. Only the owner of the working
 * server with the lowest rank changes peers and replicas (`jetStreamPlan.ts`).
 */
import { serverName } from '../../../bus/nats/serverConfig.ts';
import type { HealthCheck } from '../../../protocol/health.ts';
import { validatorSetId } from '../../../protocol/membership/servers.ts';
import { peerIdOf } from '../../../storage/jetstream/peers.ts';
import { Timeout } from '../../../timing/timeout.ts';
import { lostDataCheck, pendingStorageCheck, stalledChangeCheck, storageCheck } from '../../checks/jetStream.ts';
import { DebouncedFault } from '../../checks/monitor.ts';
import { describePlacement } from '../../checks/placement.ts';
import { messageOf } from '../../errors.ts';
import { ExtraServers, type OwnedServer } from './extraServers.ts';
import { JetStreamAdmin, type JetStreamAdminOptions } from './jetStreamAdmin.ts';
import { nextPlacementStep, type PlacementStep, trackCaughtUpReplicas } from './jetStreamPlan.ts';
import { nextQuorumStep } from './jetStreamQuorum.ts';
import { admit, hasRaftLog, listsPeer, withdrawAdmission } from './jetStreamStore.ts';
import { buildRoster, type Observation } from './roster.ts';
import { createStoreForRank, currentStore, type Members, withRank, withServerIdentity } from './serverIdentity.ts';

/**
 * Reconciliation intervals in ms: during a change, while waiting for a server, and when idle. Idle checks are needed
 * because a removed server may reappear, and a stream may be created with too few replicas.
 */
const busyIntervalMs = 500;
const waitingIntervalMs = 2_000;
const idleIntervalMs = 20_000;
/** Reading the health checks starts a new observation if the last one is older than this. */
const observationAgeMaxMs = 5_000;
/** An election, a server's restart and a renewal of the routes all take less time than this. */
const graceMs = 10_000;
/** A warning is logged each time that a change of peers has been pending for this many ms. */
const slowChangeMs = 120_000;

export interface JetStreamServersOptions extends JetStreamAdminOptions {
  /** Returns the servers that this process currently runs. */
  readonly ownServers: () => readonly OwnedServer[];
  readonly configuredNames: readonly string[];
  readonly snapshot: Members;
  /** Under `up`, the directory with the node directories, including those of removed validators. */
  readonly nodesDirectory?: string;
  /** Called, possibly more than once, when JetStream no longer needs this validator's server. */
  readonly onRemoved?: (validator: string) => void;
  /** Called when this validator's server must restart with the settings that `withServerIdentity` now returns. */
  readonly onRenamed: (validator: string) => void;
}

const validatorOf = ({ config }: OwnedServer): string => config.routes?.server ?? '';

export class JetStreamServers {
  readonly #options: JetStreamServersOptions;
  readonly #admin: JetStreamAdmin;
  readonly #extraServers: ExtraServers;
  readonly #nextStep: Timeout;
  readonly #leaderless: DebouncedFault;
  readonly #unsettled: DebouncedFault;
  /** The names of the departing servers whose removal has not been logged yet. */
  readonly #unloggedRemovals = new Set<string>();
  #check: HealthCheck | undefined = pendingStorageCheck;
  #snapshot: Members;
  #observation: Observation | undefined;
  #observedAtMs = 0;
  /** The peers when there last was a leader. */
  #lastPeerIds: ReadonlySet<string> | undefined;
  #absentSinceMsById = new Map<string, number>();
  #pendingStep: Promise<void> | undefined;
  /** When the current change of peers began, or was last reported as slow. */
  #pendingSinceMs: number | undefined;
  #isClosed = false;
  #lastFailureReason = '';

  private constructor(options: JetStreamServersOptions) {
    this.#options = options;
    this.#snapshot = options.snapshot;
    this.#admin = new JetStreamAdmin(options, () => this.#preferredServers().map(({ url }) => url));
    this.#extraServers = new ExtraServers(options);
    this.#nextStep = new Timeout(options.clock);
    this.#leaderless = new DebouncedFault(options.clock, graceMs);
    this.#unsettled = new DebouncedFault(options.clock, graceMs);
    this.#scheduleStep(0);
  }

  /** Starts the loop. Returns undefined for a server that all nodes share, which has no peers. */
  static start(options: JetStreamServersOptions): JetStreamServers | undefined {
    const isClustered = options.ownServers().some(({ config }) => config.routes !== undefined);
    return isClustered ? new JetStreamServers(options) : undefined;
  }

  /** Reports the placement, and any unfinished change or problem. There is no report while it cannot be observed. */
  checks(): readonly HealthCheck[] {
    const isOld = this.#options.clock.elapsed() - this.#observedAtMs > observationAgeMaxMs;
    if (isOld && this.#pendingStep === undefined) this.#scheduleStep(0);
    return this.#check === undefined ? [] : [this.#check];
  }

  /** Whether all servers ran 2.15 or later when they were last observed. */
  get areServersCurrent(): boolean {
    return this.#observation?.peers.canEvacuate === true;
  }

  updateMembership(snapshot: Members): void {
    if (validatorSetId(snapshot) !== validatorSetId(this.#snapshot)) this.#check = pendingStorageCheck;
    this.#snapshot = snapshot;
    this.#extraServers.reload();
    if (this.#pendingStep === undefined) this.#scheduleStep(0);
  }

  async stop(): Promise<void> {
    this.#isClosed = true;
    this.#extraServers.close();
    this.#nextStep.cancel();
    await this.#admin.close();
    await this.#pendingStep;
    await this.#extraServers.stop();
  }

  #isMember(server: OwnedServer): boolean {
    return this.#snapshot.members.some(({ name }) => name === validatorOf(server));
  }

  /** Returns this process's servers, without those that are about to stop if there are others. */
  #preferredServers(): readonly OwnedServer[] {
    const servers = this.#options.ownServers();
    const memberServers = servers.filter((server) => this.#isMember(server));
    return memberServers.length > 0 ? memberServers : servers;
  }

  #scheduleStep(afterMs: number): void {
    if (this.#isClosed) return;
    this.#nextStep.start(afterMs, () => {
      const snapshot = this.#snapshot;
      this.#pendingStep = this.#reconcile(snapshot)
        .catch((error: unknown) => this.#onObservationFailed(error))
        .then((nextMs) => {
          this.#pendingStep = undefined;
          this.#observedAtMs = this.#options.clock.elapsed();
          this.#scheduleStep(snapshot === this.#snapshot ? nextMs : 0);
        });
    });
  }

  /** The next step reconnects, because the connections may lead to a server that is no longer a JetStream peer. */
  async #onFailure(error: unknown): Promise<void> {
    const reason = messageOf(error);
    if (!this.#isClosed && reason !== this.#lastFailureReason)
      this.#options.log.warn('jetstream_servers_unknown', { reason });
    this.#lastFailureReason = reason;
    await this.#admin.disconnect();
  }

  async #onObservationFailed(error: unknown): Promise<number> {
    this.#check = undefined;
    this.#leaderless.observe(false);
    this.#absentSinceMsById.clear();
    // The validator's own server may be down, and the stand-in must not be left alone with an empty replacement.
    await this.#extraServers.removeStandIn();
    await this.#onFailure(error);
    return waitingIntervalMs;
  }

  /** Observes JetStream, takes one step, and returns the delay until the next step, in ms. */
  async #reconcile(snapshot: Members): Promise<number> {
    await this.#extraServers.startKnownSpares();
    const observation = await this.#observe(snapshot);
    if (snapshot !== this.#snapshot || (await this.#startRemovedServers(observation))) return busyIntervalMs;
    for (const server of this.#options.ownServers()) await this.#joinOwnServer(server, observation);
    await this.#extraServers.setRoutePartner(this.#findLoneServer(observation));
    if (observation.hasLeader) await this.#followPeers(observation);
    const step = nextPlacementStep(observation);
    this.#unsettled.observe(step.type !== 'done' && step.type !== 'waitForValidators');
    const check = await this.#performIfResponsible(step, observation);
    const [ownServer] = this.#options.ownServers();
    const placement = ownServer && describePlacement(observation, snapshot, step, ownServer.url);
    if (snapshot === this.#snapshot) this.#check = { ...check, placement };
    if (this.#unsettled.isPresent) return busyIntervalMs;
    const isComplete = check.status === undefined && observation.members.every(({ state }) => state === 'working');
    return isComplete ? idleIntervalMs : waitingIntervalMs;
  }

  async #observe(membership: Members): Promise<Observation> {
    const roster = buildRoster({ ...this.#options, membership }, await this.#admin.findPeers());
    const nowMs = this.#options.clock.elapsed();
    const absentServers = [
      ...roster.members.filter(({ state }) => state === 'absent'),
      ...roster.leaving.filter(({ isWorking }) => !isWorking),
    ];
    const absences = absentServers.map(({ id }) => [id, this.#absentSinceMsById.get(id) ?? nowMs] as const);
    this.#absentSinceMsById = new Map(absences);
    this.#leaderless.observe(!roster.hasLeader);
    this.#observation = {
      ...roster,
      previousPeers: this.#observation?.peers,
      caughtUpIds: this.#observation && trackCaughtUpReplicas(this.#observation),
      isLeaderless: this.#leaderless.isConfirmed,
      downIds: new Set(absences.flatMap(([id, sinceMs]) => (nowMs - sinceMs >= graceMs ? id : []))),
    };
    return this.#observation;
  }

  /** Returns this process's server if it has to run JetStream without any other member. */
  #findLoneServer({ members, peers }: Observation): OwnedServer | undefined {
    const [member, ...others] = members.filter(({ isPeer, state }) => isPeer || state !== 'absent');
    if (!peers.canEvacuate || others.length > 0) return undefined;
    const server = this.#options.ownServers().find((own) => validatorOf(own) === member?.validator);
    return server && hasRaftLog(currentStore(server.config)) ? server : undefined;
  }

  /** Returns the health check that describes the step. */
  async #performIfResponsible(step: PlacementStep, observation: Observation): Promise<HealthCheck> {
    const { members } = observation;
    const responsibleMember = members.find(({ state }) => state === 'working');
    const server = this.#options.ownServers().find((own) => validatorOf(own) === responsibleMember?.validator);
    // Once a change has been reported, it stays a warning until it is complete.
    const isConfirmed = this.#unsettled.isConfirmed || this.#check?.reason !== undefined;
    const checkFor = (dueStep: PlacementStep): HealthCheck => storageCheck(dueStep, observation, isConfirmed);
    if (server === undefined || this.#extraServers.standIn !== undefined) return checkFor(step);
    try {
      const mayHaveLostData = step.type === 'done' && members.some(({ formerNames }) => formerNames.length > 0);
      const lostCount = mayHaveLostData ? await this.#admin.countLostStreams() : 0;
      if (lostCount > 0) return lostDataCheck(lostCount, server.directory);
      return checkFor(await this.#admin.perform(step, observation));
    } catch (error) {
      await this.#onFailure(error);
      return isConfirmed ? stalledChangeCheck(messageOf(error)) : pendingStorageCheck;
    }
  }

  async #joinOwnServer(server: OwnedServer, observation: Observation): Promise<void> {
    const { cluster, onRenamed } = this.#options;
    const { members } = observation;
    const own = members.find(({ validator }) => validator === validatorOf(server));
    if (own === undefined || own.state === 'absent') return;
    const config = withServerIdentity(server.config, this.#snapshot);
    const name = serverName(cluster, withRank(own.validator, config.routes?.life));
    // A server that has just learned of its removal needs a new name. A newer name belongs to another machine.
    if (name !== own.name) return own.formerNames.includes(name) ? undefined : onRenamed(own.validator);
    const store = currentStore(config);
    const hasLog = hasRaftLog(store);
    const formerNames = hasLog && observation.isLeaderless ? members.flatMap((member) => member.formerNames) : [];
    // nats-server 2.9 still lists removed peers, so the latest name of another validator is chosen.
    const replacedPeer = formerNames.findLast(
      (formerName) => !own.formerNames.includes(formerName) && listsPeer(store, peerIdOf(formerName)),
    );
    const step = nextQuorumStep(observation, own, {
      isWaiting: config.isJetStreamDisabled === true,
      hasSuffix: config.routes?.life !== undefined,
      hasLog,
      replacedPeer,
      standIn: this.#extraServers.standIn && serverName(cluster, this.#extraServers.standIn),
    });
    if (step === undefined) return;
    if (step === 'stopStandIn') return this.#extraServers.removeStandIn();
    if (step === 'startStandIn') {
      const standIn = replacedPeer ?? own.formerNames.at(-1) ?? `${own.name}-stand-in`;
      return this.#extraServers.startStandIn(server, standIn.slice(serverName(cluster, '').length));
    }
    if (step === 'rename') createStoreForRank(config, own.rank);
    else if (step === 'admit') admit(store);
    else withdrawAdmission(store);
    onRenamed(own.validator);
  }

  /**
   * Under `up`, runs the servers of validators that were removed while it was stopped, until they have handed over
   * their data. Returns whether it has started one.
   */
  async #startRemovedServers({ isLeaderless, peers }: Observation): Promise<boolean> {
    const { cluster, nodesDirectory } = this.#options;
    const [host] = this.#preferredServers();
    if (nodesDirectory === undefined || host === undefined) return false;
    return this.#extraServers.startRemovedServers(host, nodesDirectory, this.#snapshot, (server) => {
      const name = serverName(cluster, server);
      // Without a leader, older servers do not list their peers.
      const mayBePeer = peers.listedIds.has(peerIdOf(name)) || (isLeaderless && !peers.canEvacuate);
      return mayBePeer && !peers.answering.has(name);
    });
  }

  /** Logs the changes of the peers, and stops the servers that JetStream no longer needs. */
  async #followPeers(observation: Observation): Promise<void> {
    const { cluster, log, onRemoved, ownServers } = this.#options;
    const { leaving, members, peers } = observation;
    const newMembers = members.filter(({ id, isPeer }) => isPeer && this.#lastPeerIds?.has(id) === false);
    this.#lastPeerIds = peers.listedIds;
    const addedMembers = newMembers.filter(({ formerNames }) => formerNames.length > 0);
    for (const { name } of addedMembers) log.info('jetstream_server_added', { server: name });
    this.#logRemovals(observation);
    if (leaving.length > 0) return;
    const isUnneeded = (server: string): boolean => !peers.listedIds.has(peerIdOf(serverName(cluster, server)));
    await this.#extraServers.removeSpares(isUnneeded);
    for (const server of ownServers())
      if (!this.#isMember(server) && isUnneeded(withRank(validatorOf(server), server.config.routes?.life)))
        onRemoved?.(validatorOf(server));
  }

  /** Logs removals only when all departing peers are gone, because a validator may also have run spare servers. */
  #logRemovals({ leaving, peers }: Observation): void {
    const { clock, log } = this.#options;
    if (leaving.length === 0) {
      for (const server of this.#unloggedRemovals)
        if (!peers.listedIds.has(peerIdOf(server))) log.info('jetstream_server_removed', { server });
      this.#unloggedRemovals.clear();
      this.#pendingSinceMs = undefined;
      return;
    }
    const names = leaving.map(({ name }) => name);
    for (const name of names) this.#unloggedRemovals.add(name);
    this.#pendingSinceMs ??= clock.elapsed();
    if (clock.elapsed() - this.#pendingSinceMs < slowChangeMs) return;
    this.#pendingSinceMs = undefined;
    const reason = this.#check?.reason ?? 'stream replicas are still moving';
    log.warn('jetstream_change_slow', { reason, leaving: names.join(' ') });
  }
}
