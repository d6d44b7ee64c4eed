/**
 * Spreads the actors of one definition (a named kind of actor) over the processes that run it. Each actor's token (its
 * encoded key) hashes to a shard, and heartbeats decide which process should own each shard. This class claims and
 * releases this process's shards, and forwards requests to the owners of the others. An owner that is alive keeps its
 * shards until it releases them, whatever the heartbeats say (`challenges.ts`).
 *
 * Ownership is in doubt when the server stops echoing heartbeats, or when a replicated write does not complete, as
 * happens on the minority side of a network partition. The shards are then paused: running tasks continue, but nothing
 * new starts and nothing is served from memory. Each shard resumes once a write has confirmed it. It is lost if a peer
 * has claimed it, or after `silenceMaxMs`.
 *
 * A shard whose stream has lost data stays unclaimed, and the process that should own it refuses its requests.
 */

import type { BusRandom } from '../../../bus/bus.ts';
import { AskTimeoutError, LeaseLostError, PayloadTooLargeError } from '../../../bus/errors.ts';
import { randomId } from '../../../protocol/bytes.ts';
import { IsochronError } from '../../../protocol/errors.ts';
import type { Clock } from '../../../timing/clock.ts';
import { settlesWithin } from '../../../timing/waiting.ts';
import type {
  JoinOptions,
  PartitionOwner,
  Placement,
  RecordSource,
  ScanMarker,
  StorageObserver,
  WatchdogReportSettings,
} from '../../actorStorage.ts';
import { type Broker, type IncomingMessage, isBrokerFailure, type Subscription } from '../../broker.ts';
import { type CommitLog, openCommitLog } from '../../commitLog/commitLog.ts';
import { LayoutRegistry } from '../../commitLog/registry.ts';
import { source } from '../../jetstream/standIn.embedded.ts';
import { AckReceiver } from '../acks.ts';
import { type ActorAddress, baseSubject, requestSubject, shardCountOf, shardOf } from '../layout.ts';
import { StorageLostError, Watermarks } from '../watermarks.ts';
import { Challenges } from './challenges.ts';
import { Heartbeats, silenceMaxMs } from './heartbeats.ts';
import { ServerClock } from './serverClock.ts';
import { Shard } from './shard.ts';
import { UnreachableOwners } from './unreachableOwners.ts';

export interface ShardsOptions extends JoinOptions {
  readonly broker: Broker;
  readonly address: ActorAddress;
  readonly clock: Clock;
  readonly random: Pick<BusRandom, 'bytes'>;
  readonly observer: StorageObserver;
  /** The retention of history segments, or undefined if this process leaves their expiry to others. */
  readonly historyMs?: number | undefined;
}

const requestTimeoutMs = 2_000;
/** At this interval, a process probes its least recently checked shard, to see that it still owns it. */
const probeIntervalMs = 2_000;
const probeTimeoutMs = 2_000;
/** Servers whose clocks differ by more than this are reported. */
const clockDifferenceMaxMs = 5_000;

/** During a rolling deployment, processes may outnumber shards for this long without a warning. */
const tooFewShardsGraceMs = 10_000;

/** While an owner stays unreachable, the warning is repeated at this interval. */
const unreachableOwnerWarningIntervalMs = 60_000;

interface OwnedShard {
  readonly shard: Shard;
  readonly requests: Subscription;
  /** A `paused` shard is `confirming` while a write checks that this process still owns it. */
  phase: 'active' | 'paused' | 'confirming' | 'releasing';
  /** When the shard was last paused. */
  pausedMs: number;
  /** The results of `#drain` and `#finishRelease`, so that each runs only once. */
  drained?: Promise<void> | undefined;
  released?: Promise<void>;
}

export class Shards implements Placement {
  readonly processId: string;
  readonly records: RecordSource;
  readonly #commitLog: CommitLog;
  readonly #options: ShardsOptions;
  readonly #acks: AckReceiver;
  readonly #heartbeats: Heartbeats;
  readonly #challenges: Challenges;
  readonly #unreachableOwners: UnreachableOwners;
  readonly #watermarks: Watermarks;
  readonly #unsubscribeReconnect: (() => void) | undefined;
  /** The subscriptions that refuse the requests for shards with lost data. */
  readonly #lostShardSubscriptions = new Map<number, Subscription>();
  readonly #claimSubscription: Subscription | undefined;
  readonly #ownedShards = new Map<number, OwnedShard>();
  /** When each of the claims in progress began. */
  readonly #claimStartTimes = new Map<number, number>();
  #hasReportedClocks = false;
  #unreachableOwnerWarningAtMs = 0;
  #probeAtMs = 0;
  /** When to warn that processes outnumber shards. It is undefined while they do not. */
  #warnAtMs: number | undefined;
  #isProbing = false;
  #mayHaveMissedResharding = false;
  #isCheckingForResharding = false;
  #isClosed = false;

  private constructor(options: ShardsOptions, watermarks: Watermarks, commitLog: CommitLog) {
    const { broker, address, clock, random, version } = options;
    const processId = randomId(random);
    this.processId = processId;
    this.records = commitLog.records;
    this.#commitLog = commitLog;
    this.#watermarks = watermarks;
    this.#options = options;
    this.#acks = new AckReceiver(broker, baseSubject(address), processId, clock);
    this.#challenges = new Challenges(options);
    this.#unreachableOwners = new UnreachableOwners({
      address,
      clock,
      openShard: (number) =>
        commitLog.openShard({ number, claimId: processId, clock, mayWrite: () => false, onLost() {} }),
      isSilent: (ownerId) => !this.#isClosed && this.hasDied(ownerId),
      onUnreachable: () => this.#onOwnerUnreachable(),
    });
    this.#heartbeats = new Heartbeats({
      broker,
      address,
      processId,
      version,
      clock,
      onChange: () => this.#rebalance(),
    });
    if (!options.ownsPartitions) return;
    this.#claimSubscription = broker.subscribe(`${baseSubject(address)}.*.claim`, (claim) => this.#onPeerClaim(claim));
    this.#heartbeats.join();
    // Pause and rejoin after a reconnect, because this process may have missed heartbeats and claims on the previous
    // server.
    this.#unsubscribeReconnect = broker.onReconnect(() => {
      this.#pauseAll();
      this.#heartbeats.rejoin();
    });
  }

  /** Creates the streams. If the process is to own shards (`ownsPartitions`), it also starts sending heartbeats. */
  static async join(options: ShardsOptions): Promise<Shards> {
    const { broker, address, clock, random, observer } = options;
    const watermarks = new Watermarks({ broker, address, clock, reporter: observer });
    const commitLog = openCommitLog({ broker, address, random, watermarks, clock, reporter: observer }, options);
    await commitLog.createStreams().catch(async (error: unknown) => {
      await commitLog.close();
      throw error;
    });
    return new Shards(options, watermarks, commitLog);
  }

  /** The settings with which a watchdog thread sends heartbeats while this process's event loop is blocked. */
  get standIn(): WatchdogReportSettings | undefined {
    const { broker, address, version } = this.#options;
    const { credentials } = broker;
    const { hungSubjects } = this.#commitLog;
    const settings = { ...address, processId: this.processId, version, hungSubjects };
    return credentials && { kind: 'shared', clientSource: source, credentials, ...settings };
  }

  /** Whether all actors in the owned shards follow this process's schedules and migration. */
  get deployment(): ScanMarker {
    const shards = Array.from(this.#ownedShards.values(), ({ shard }) => shard);
    return {
      isApplied: shards.every(({ isDeploymentApplied }) => isDeploymentApplied),
      markApplied: () => {
        for (const shard of shards) shard.markDeploymentApplied();
      },
    };
  }

  /** Whether this process's retention period has been applied to the finished actors in the owned shards. */
  get retention(): ScanMarker {
    const shards = Array.from(this.#ownedShards.values(), ({ shard }) => shard);
    return {
      isApplied: shards.every(({ isRetentionApplied }) => isRetentionApplied),
      markApplied: () => {
        for (const shard of shards) shard.markRetentionApplied();
      },
    };
  }

  hasDied(processId: string): boolean {
    return this.#heartbeats.hasDied(processId);
  }

  /** Returns an actor's shard, if this process owns it and may serve it now. */
  owned(token: string): Shard | undefined {
    const ownedShard = this.#ownedShards.get(shardOf(token, this.#options.address));
    return ownedShard?.phase === 'active' && this.#heartbeats.isValid ? ownedShard.shard : undefined;
  }

  /** Returns the number of an actor's shard as text. Outside this folder, a shard is called a partition. */
  partitionOf(token: string): string {
    return String(shardOf(token, this.#options.address));
  }

  /** Sends a request to the owner of an actor's shard. An empty response, which asks for a retry, is an error. */
  async forward(token: string, request: Uint8Array): Promise<Uint8Array> {
    const { broker, address, ownsPartitions } = this.#options;
    const number = shardOf(token, address);
    const subject = requestSubject(address, number);
    if (request.length > broker.maxPayload) throw new PayloadTooLargeError(subject, request.length, broker.maxPayload);
    const response = await broker.request(subject, request, requestTimeoutMs).catch((error: unknown) => {
      const isTimeout = isBrokerFailure(error, 'timeout');
      // A process without heartbeats cannot tell a slow owner from an unreachable one.
      if (broker.mayBeClustered && !this.#isClosed && (ownsPartitions || !isTimeout))
        this.#unreachableOwners.noteFailure(number);
      throw isTimeout ? this.#timeoutError : error;
    });
    this.#unreachableOwners.noteResponse(number);
    if (response.length === 0) throw new LeaseLostError(address.name);
    return response;
  }

  /** Waits until the server acknowledges the write that the owner has made for a forwarded request. */
  async committed(writeName: string): Promise<void> {
    // Whatever the cause, the owner has already run the event, so the sender must treat the outcome as unknown.
    await this.#acks.waitForAck(writeName, requestTimeoutMs).catch(() => Promise.reject(this.#timeoutError));
  }

  get #timeoutError(): Error {
    return new AskTimeoutError(this.#options.address.name, 'keyed', requestTimeoutMs);
  }

  get hasSuccessor(): boolean {
    return this.#heartbeats.processCount > 1;
  }

  /** Hands each shard to a peer once its running tasks have finished. This process can still forward requests. */
  async handOver({ adoptsOrphans = false } = {}): Promise<void> {
    this.#heartbeats.retire(adoptsOrphans);
    await Promise.all([...this.#ownedShards.values()].map((ownedShard) => this.#drain(ownedShard)));
  }

  /** Releases all shards without waiting for their tasks, and tells the peers that this process has stopped. */
  async close(): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#unsubscribeReconnect?.();
    this.#stopRejectingRequests(() => true);
    await this.#commitLog.close();
    await Promise.all([...this.#ownedShards.values()].map((ownedShard) => this.#release(ownedShard)));
    this.#heartbeats.leave(/* isGraceful */ true);
    this.#claimSubscription?.unsubscribe();
    this.#challenges.close();
    this.#acks.close();
    await this.#watermarks.close();
  }

  /** Stops as if the process had died: no shard is released, and the peers notice only the missing heartbeats. */
  kill(): void {
    this.#isClosed = true;
    this.#heartbeats.leave(/* isGraceful */ false);
    this.#claimSubscription?.unsubscribe();
    this.#challenges.close();
    void this.#commitLog.close();
    this.#acks.close();
    this.#watermarks.stop();
    this.#unsubscribeReconnect?.();
    this.#stopRejectingRequests(() => true);
    for (const ownedShard of this.#ownedShards.values()) this.#dropLostShard(ownedShard);
  }

  /** Claims, resumes, hands over or pauses shards according to the heartbeats. */
  #rebalance(): void {
    if (!this.#heartbeats.isValid) {
      this.#pauseAll();
      return;
    }
    const assignedShards = this.#heartbeats.assignedShards();
    this.#stopRejectingRequests((number) => !assignedShards.has(number));
    for (const [number, ownedShard] of this.#ownedShards) {
      if (ownedShard.phase === 'paused') void this.#revalidateAndResume(ownedShard);
      else if (ownedShard.phase === 'active' && !assignedShards.has(number)) void this.#drain(ownedShard);
      if (ownedShard.phase === 'active') ownedShard.shard.endUnusedReadLease();
    }
    if (this.#isClosed) return;
    void this.#probe();
    this.#warnIfTooFewShards();
    // A standby makes no claim that would reveal a new shard count.
    if (this.#mayHaveMissedResharding && assignedShards.size === 0) void this.#checkForResharding();
    if (this.#heartbeats.mayClaim) this.#claimShards(assignedShards);
  }

  /** The attempt to claim a suspect's shard begins early, so that its challenge ends when its heartbeats time out. */
  #claimShards(assignedShards: ReadonlySet<number>): void {
    const heartbeats = this.#heartbeats;
    const numbers = new Set([...assignedShards, ...heartbeats.shardsWithoutSuspects()]);
    this.#challenges.retain(numbers);
    for (const number of numbers)
      if (!this.#ownedShards.has(number) && !heartbeats.isHeldByPeer(number))
        void this.#claim(number, { isEarly: !assignedShards.has(number) });
  }

  #onOwnerUnreachable(): void {
    const { broker, clock, observer } = this.#options;
    broker.peerUnreachable();
    if (clock.elapsed() < this.#unreachableOwnerWarningAtMs) return;
    this.#unreachableOwnerWarningAtMs = clock.elapsed() + unreachableOwnerWarningIntervalMs;
    observer.ownerUnreachable?.();
  }

  /**
   * Reports a resharding that this process has missed, because peers keep assigning it shards that it cannot claim. An
   * unfinished resharding fails the check, which the next heartbeat repeats: the storage could not be reopened yet.
   */
  async #checkForResharding(): Promise<void> {
    if (this.#isCheckingForResharding) return;
    const { broker, address, clock, onResharded, observer } = this.#options;
    this.#isCheckingForResharding = true;
    this.#mayHaveMissedResharding = false;
    try {
      const reshardedError = await new LayoutRegistry(broker, address, clock).detectResharding();
      if (reshardedError !== undefined && !this.#isClosed) onResharded?.(reshardedError);
    } catch (error) {
      this.#mayHaveMissedResharding = true;
      if (!this.#isClosed) observer.failed('claim', error);
    } finally {
      this.#isCheckingForResharding = false;
    }
  }

  /** Warns once if processes have outnumbered shards for `tooFewShardsGraceMs`, because the surplus ones are idle. */
  #warnIfTooFewShards(): void {
    const { address, clock, observer } = this.#options;
    const { processCount } = this.#heartbeats;
    if (processCount <= shardCountOf(address)) this.#warnAtMs = undefined;
    else if (this.#warnAtMs === undefined) this.#warnAtMs = clock.elapsed() + tooFewShardsGraceMs;
    else if (clock.elapsed() >= this.#warnAtMs) {
      this.#warnAtMs = Number.POSITIVE_INFINITY;
      observer.tooFewShards?.(shardCountOf(address), processCount);
    }
  }

  /**
   * Checks the ownership of a shard after a peer has tried to claim it, for example because this process seemed dead.
   * Subscribers also see claims that the stream rejects, so only a write can tell who owns the shard.
   */
  #onPeerClaim({ subject, data }: IncomingMessage): void {
    const ownedShard = this.#ownedShards.get(Number(subject.split('.').at(-2)));
    if (ownedShard?.phase !== 'active' || Buffer.from(data).toString() === this.processId) return;
    // A `LeaseLostError` needs no handling here, because the shard has already reported it through `onLost`.
    ownedShard.shard.confirm().catch((error: unknown) => {
      if (!(error instanceof LeaseLostError)) this.#options.observer.failed('claim', error);
    });
  }

  /**
   * Probes the least recently checked shard, and pauses all shards if it is fenced or the probe times out.
   * Heartbeats are not enough, because a server without a quorum still echoes them, and a peer's claim of an idle shard
   * can go unnoticed.
   */
  async #probe(): Promise<void> {
    const { clock, observer } = this.#options;
    const shards = [...this.#ownedShards.values()].filter(({ phase }) => phase === 'active').map(({ shard }) => shard);
    const nowMs = clock.elapsed();
    const unmeasuredShard = shards.find(({ measureClockAtMs }) => nowMs >= measureClockAtMs);
    const [stalestShard] = shards.sort((a, b) => a.checkedMs - b.checkedMs);
    if (this.#isProbing || stalestShard === undefined) return;
    if (unmeasuredShard === undefined && nowMs < Math.max(this.#probeAtMs, stalestShard.checkedMs + probeIntervalMs))
      return;
    this.#compareClocks(shards);
    this.#isProbing = true;
    this.#probeAtMs = nowMs + probeIntervalMs;
    let isFenced = false;
    const probeStalest = async (): Promise<void> => {
      await stalestShard.probe();
      // A read describes an earlier moment than a write does, so the next probe is due sooner.
      this.#probeAtMs = Math.min(nowMs, stalestShard.checkedMs) + probeIntervalMs;
    };
    const probe = (unmeasuredShard?.measureClock() ?? probeStalest()).catch((error: unknown) => {
      isFenced = error instanceof LeaseLostError;
      if (!isFenced) observer.failed('write', error);
    });
    if (!(await settlesWithin(clock, probeTimeoutMs, probe)) || isFenced) this.#pauseAll();
    this.#isProbing = false;
  }

  /** Warns once if the shards' leaders disagree about the time, because a timer moves when its stream changes leader. */
  #compareClocks(shards: readonly Shard[]): void {
    const times = shards.map(({ clock }) => clock.now());
    const differenceMs = Math.round(Math.max(...times) - Math.min(...times));
    if (this.#hasReportedClocks || differenceMs <= clockDifferenceMaxMs) return;
    this.#hasReportedClocks = true;
    this.#options.observer.clocksDiffer?.(differenceMs);
  }

  /** Pauses the active shards. After a long silence of the server, it drops all shards instead. */
  #pauseAll(): void {
    const { clock, listener } = this.#options;
    const { isCutOff, isValid } = this.#heartbeats;
    this.#mayHaveMissedResharding = true;
    for (const ownedShard of this.#ownedShards.values()) {
      if (isCutOff || (ownedShard.phase === 'releasing' && !isValid)) this.#dropLostShard(ownedShard);
      else if (ownedShard.phase === 'active') {
        ownedShard.phase = 'paused';
        ownedShard.pausedMs = clock.elapsed();
        this.#reportOwnership('paused', ownedShard);
        listener.paused(ownedShard.shard);
      }
    }
  }

  async #revalidateAndResume(ownedShard: OwnedShard): Promise<void> {
    const { shard } = ownedShard;
    ownedShard.phase = 'confirming';
    try {
      await shard.revalidate();
    } catch (error) {
      if (!(error instanceof LeaseLostError)) this.#options.observer.failed('claim', error);
      this.#dropLostShard(ownedShard);
    }
    if (this.#ownedShards.get(shard.number) !== ownedShard) return;
    ownedShard.phase = this.#heartbeats.isValid ? 'active' : 'paused';
    if (ownedShard.phase !== 'active') return;
    // Measure the server's clock again, because the connection may have moved to another server.
    shard.measureClockAtMs = this.#options.clock.elapsed();
    this.#reportOwnership('resumed', ownedShard);
    this.#options.listener.resumed(shard);
    // Start a due handover now, because a slow handler could pause the shard again before the next heartbeat.
    if (!this.#heartbeats.assignedShards().has(shard.number)) void this.#drain(ownedShard);
  }

  /** Claims a shard and starts serving its requests. After a failure, the next heartbeat triggers another attempt. */
  async #claim(number: number, { isEarly }: { readonly isEarly: boolean }): Promise<void> {
    if (this.#claimStartTimes.has(number)) return;
    const { broker, address, clock, random, observer, listener, version } = this.#options;
    this.#claimStartTimes.set(number, clock.elapsed());
    let ownedShard: OwnedShard | undefined;
    try {
      if (this.#challenges.repeatIfPending(number, (ownerId) => this.#heartbeats.mayRelease(ownerId, number))) return;
      const shard = await Shard.claim({
        broker,
        address,
        number,
        processId: this.processId,
        claimId: randomId(random),
        // Each shard has its own clock, because different servers may lead their streams.
        clock: new ServerClock(clock),
        acks: this.#acks,
        challenges: this.#challenges,
        commitLog: this.#commitLog,
        reporter: observer,
        hasDied: (processId) => this.hasDied(processId),
        hasStopped: (processId) => this.#heartbeats.hasStopped(processId),
        mayTakeFrom: (ownerId, isConnected) => this.#heartbeats.mayTakeOverFrom(ownerId, isConnected),
        isConfirmed: () =>
          this.#heartbeats.isValid && (ownedShard?.phase === 'active' || ownedShard?.phase === 'releasing'),
        mayWrite: () => this.#mayWrite(number, ownedShard),
        onLost: () => ownedShard && this.#dropLostShard(ownedShard),
        hasAcceptedLoss: () => this.#watermarks.hasBeenReset,
        onVersionRequired: (required) => this.#heartbeats.announceRequiredVersion(number, required),
      });
      observer.succeeded('claim');
      this.#stopRejectingRequests((refusedShard) => refusedShard === number);
      if (this.#isClosed || !this.#heartbeats.isValid) {
        shard.abandon();
        return;
      }
      const owner: PartitionOwner = {
        processId: this.processId,
        // A shard that is being released still answers the requests that were sent to it.
        owned: (token) => (shardOf(token, address) === number ? shard : this.owned(token)),
      };
      // There is no queue group: during a handover two processes may be subscribed, and a paused one must not be the
      // only receiver of a request.
      const requests = broker.subscribe(requestSubject(address, number), (request) => {
        if (shard.isHeld) listener.requested(owner, request.data, (response) => request.respond(response));
      });
      ownedShard = { shard, requests, phase: 'active', pausedMs: 0 };
      this.#ownedShards.set(number, ownedShard);
      this.#heartbeats.recordRequiredVersion(number, version);
      this.#reportOwnership('acquired', ownedShard);
      listener.acquired(shard);
      if (this.#heartbeats.isRetiring) void this.#drain(ownedShard);
    } catch (error) {
      // An early attempt only prepares the real one, which reports any error that persists.
      if (isEarly) return;
      if (error instanceof StorageLostError) this.#rejectRequests(number, error);
      // Waiting for the previous owner, or losing the race against its last write, is a normal part of a handover.
      else if (!(error instanceof LeaseLostError) && !this.#isClosed) observer.failed('claim', error);
      if (error instanceof IsochronError && error.code === 'STORAGE_LAYOUT') void this.#checkForResharding();
    } finally {
      this.#claimStartTimes.delete(number);
    }
  }

  /** Answers the requests for a shard that has lost data with an error, so that their senders stop retrying. */
  #rejectRequests(number: number, { message }: StorageLostError): void {
    const { broker, address, listener } = this.#options;
    if (this.#isClosed || this.#lostShardSubscriptions.has(number)) return;
    const refuse = (request: IncomingMessage): void => request.respond(listener.encodeRefusal?.(message));
    this.#lostShardSubscriptions.set(number, broker.subscribe(requestSubject(address, number), refuse));
  }

  #stopRejectingRequests(shouldStop: (number: number) => boolean): void {
    for (const [number, subscription] of this.#lostShardSubscriptions) {
      if (!shouldStop(number)) continue;
      subscription.unsubscribe();
      this.#lostShardSubscriptions.delete(number);
    }
  }

  /** Whether a shard's writes may still be sent or retried. `ownedShard` is undefined during the claim. */
  #mayWrite(number: number, ownedShard: OwnedShard | undefined): boolean {
    const { isValid, isCutOff } = this.#heartbeats;
    const isWithinSilenceLimit = (sinceMs = 0): boolean => this.#options.clock.elapsed() < sinceMs + silenceMaxMs;
    // Retry a claim only while the shard is assigned here, or a claim delayed by a partition would displace the
    // rightful owner.
    const isAssigned = (): boolean => this.#heartbeats.mayClaim && this.#heartbeats.assignedShards().has(number);
    if (ownedShard === undefined)
      return isValid && !this.#isClosed && isWithinSilenceLimit(this.#claimStartTimes.get(number)) && isAssigned();
    // A process that is handing the shard over does not wait for an unreachable server.
    if (ownedShard.phase === 'releasing') return isValid;
    return !isCutOff && (ownedShard.phase === 'active' || isWithinSilenceLimit(ownedShard.pausedMs));
  }

  /** Releases a shard once its running tasks have finished, and keeps peers from claiming it until then. */
  #drain(ownedShard: OwnedShard): Promise<void> {
    const { shard } = ownedShard;
    const isWanted = (): boolean => this.#heartbeats.isRetiring || !this.#heartbeats.assignedShards().has(shard.number);
    const drain = async (): Promise<void> => {
      this.#heartbeats.setHeld(shard.number, true);
      const mayRelease = await this.#options.listener.finishTasks?.(shard, { name: String(shard.number), isWanted });
      if (this.#ownedShards.get(shard.number) !== ownedShard) return;
      if (mayRelease !== false) return this.#release(ownedShard);
      if (isWanted()) return drain();
      this.#heartbeats.setHeld(shard.number, false);
      ownedShard.drained = undefined;
    };
    ownedShard.drained ??= drain();
    return ownedShard.drained;
  }

  /** Starts or awaits a shard's release. A shard whose ownership is in doubt is dropped instead. */
  async #release(ownedShard: OwnedShard): Promise<void> {
    if (ownedShard.phase === 'paused' || ownedShard.phase === 'confirming') return this.#dropLostShard(ownedShard);
    ownedShard.phase = 'releasing';
    ownedShard.released ??= this.#finishRelease(ownedShard);
    await ownedShard.released;
  }

  /** Answers the last requests, waits for the last commits, and then clears the stored claim. */
  async #finishRelease(ownedShard: OwnedShard): Promise<void> {
    const { shard, requests } = ownedShard;
    const { clock, listener, observer } = this.#options;
    // Requests in flight are still answered, because their senders would otherwise wait for the timeout.
    await settlesWithin(clock, requestTimeoutMs, requests.drain());
    await listener.releasing(shard);
    await shard.release().catch((error: unknown) => {
      if (!(error instanceof LeaseLostError)) observer.failed('write', error);
    });
    if (this.#ownedShards.get(shard.number) !== ownedShard) return;
    this.#ownedShards.delete(shard.number);
    this.#heartbeats.setHeld(shard.number, false);
    shard.abandon();
    this.#reportOwnership('released', ownedShard);
  }

  #dropLostShard(ownedShard: OwnedShard): void {
    const { shard, requests, phase } = ownedShard;
    if (this.#ownedShards.get(shard.number) !== ownedShard) return;
    this.#ownedShards.delete(shard.number);
    this.#heartbeats.setHeld(shard.number, false);
    requests.unsubscribe();
    shard.abandon();
    this.#reportOwnership(phase === 'releasing' || this.#isClosed ? 'released' : 'lost', ownedShard);
    this.#options.listener.lost(shard);
  }

  #reportOwnership(change: Parameters<StorageObserver['ownershipChanged']>[0], { shard }: OwnedShard): void {
    this.#options.observer.ownershipChanged(change, String(shard.number));
  }
}
