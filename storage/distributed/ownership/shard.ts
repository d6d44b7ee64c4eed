/**
 * Implements `Partition` for one shard that this process has claimed. A claim is a compare-and-set write of the owner's
 * id, which fences all earlier owners. Repeating that write confirms the ownership. Reads and commits of records are
 * delegated to `LogShard`. A record is one actor's state, addressed by its token (its encoded key).
 */
import { LeaseLostError } from '../../../bus/errors.ts';
import { delay } from '../../../timing/waiting.ts';
import {
  crashWindowMs,
  type HungDispatch,
  type Liveness,
  type Partition,
  type RecordChange,
  type StoredRecord,
} from '../../actorStorage.ts';
import { type Broker, isBrokerFailure, type Subscription } from '../../broker.ts';
import type { CommitLog } from '../../commitLog/commitLog.ts';
import type { LogShard } from '../../commitLog/logShard.ts';
import { allDueTimes } from '../../dueTimes.ts';
import { type FailureReporter, retry } from '../../retry.ts';
import { expandPageChanges } from '../../tokens.ts';
import type { AckReceiver } from '../acks.ts';
import { type ActorAddress, requestSubject, slotsPerShard } from '../layout.ts';
import { getBallast } from '../space/ballast.ts';
import { StorageLostError } from '../watermarks.ts';
import { type Challenges, subscribeToChallenges } from './challenges.ts';
import { heartbeatMs } from './combinedHeartbeats.ts';
import { silenceMaxMs } from './heartbeats.ts';
import { ReadLease } from './readLease.ts';
import type { ServerClock } from './serverClock.ts';

/** The time that the server gets to report that a subject has no subscriber. */
const noRespondersTimeoutMs = 500;
/** The server's clock is measured again at this interval, because it may jump when the server synchronises its time. */
const clockMeasureIntervalMs = 300_000;

export interface ClaimOptions extends Liveness {
  readonly broker: Broker;
  readonly address: ActorAddress;
  readonly number: number;
  /** A unique id, which differs even between two claims by the same process. */
  readonly claimId: string;
  readonly clock: ServerClock;
  readonly acks: AckReceiver;
  readonly challenges: Challenges;
  readonly commitLog: CommitLog;
  readonly reporter: FailureReporter;
  /** Returns false while a peer may have taken the shard unnoticed. */
  readonly isConfirmed: () => boolean;
  /** Whether a process has announced its own end. */
  readonly hasStopped: (processId: string) => boolean;
  /** Whether the heartbeats allow taking the shard from an owner that has not released it. */
  readonly mayTakeFrom: (ownerId: string, isConnected: boolean) => boolean;
  /** Whether writes may still be sent or retried. */
  readonly mayWrite: () => boolean;
  /** Called when the shard has to be claimed again. */
  readonly onLost: () => void;
  readonly onVersionRequired: (version: number) => void;
  /** Whether an operator has ever chosen to continue without lost data. */
  readonly hasAcceptedLoss: () => boolean;
}

export class Shard implements Partition {
  /** Another process may own the shard next. */
  readonly isShared = true;
  readonly hasDueIndex = true;
  /** A scan that finds nothing reads no message, and it also repairs an index that has turned out to be damaged. */
  readonly hasUnreadDueTimes = true;
  /** Whether the rarely changing parts of a record (pages) may be stored separately. */
  readonly hasPages = true;
  readonly hashSlotCount: number;
  readonly number: number;
  readonly processId: string;
  readonly clock: ServerClock;
  /** The fencing token for outbox events. `of` names the shard, and `number` increases with each owner. */
  readonly fence: { readonly of: string; number: number; readonly renew: (above: number) => Promise<void> };
  /** The event that hung the previous owner, if its watchdog has reported one. */
  hungDispatch: HungDispatch | undefined;
  /** The monotonic time at which a read last showed that the shard was ours. It extends no read lease. */
  #unfencedMs = Number.NEGATIVE_INFINITY;
  /** The monotonic time at which the server's clock should be measured again. */
  measureClockAtMs: number;
  readonly #options: ClaimOptions;
  readonly #store: LogShard;
  readonly #readLease: ReadLease;
  /** When this process took over from an owner that had not released the shard. */
  #crashSeenMs = Number.NEGATIVE_INFINITY;
  /**
   * The owner id that each ownership check writes. It is cleared on release, so that a delayed check cannot reclaim the
   * shard.
   */
  #owner: string;
  #isPreviousOwnerConnected = false;
  #challengeSubscription: Subscription | undefined;
  #isReplyingToChallenge = false;

  private constructor(claim: ClaimOptions, store: LogShard) {
    const { number, clock, processId } = claim;
    this.number = number;
    this.hashSlotCount = slotsPerShard(claim.address);
    this.processId = processId;
    this.clock = clock;
    this.measureClockAtMs = clock.elapsed() + clockMeasureIntervalMs;
    this.fence = { of: store.fenceName, number: 0, renew: (above) => this.#renewFence(above) };
    this.#owner = processId;
    this.#options = claim;
    this.#store = store;
    this.#readLease = new ReadLease(clock, () => this.#confirmRoutinely());
  }

  /**
   * Fences every earlier owner, including its writes that are still in flight.
   * @throws LeaseLostError if another process writes at the same moment, or the owner may still be alive
   * @throws StorageLostError if the stream was deleted or rolled back
   */
  static async claim(claim: ClaimOptions): Promise<Shard> {
    const { broker, address, commitLog, number, claimId, clock, acks, processId, mayWrite, onLost } = claim;
    const store = await commitLog.openShard({
      number,
      claimId,
      clock,
      mayWrite,
      onLost,
      sharedAcks: { acks, processId },
    });
    const shard = new Shard(claim, store);
    await shard.#awaitPreviousOwner();
    claim.challenges.end(number);
    // Reply from the start, or two processes that load slowly would keep taking the shard from each other.
    shard.#challengeSubscription = subscribeToChallenges(broker, address, number, (seq) => shard.#onChallenge(seq));
    try {
      shard.fence.number = await shard.#claimAndMeasureClock();
      await store.load();
    } catch (error) {
      shard.abandon();
      throw error;
    }
    return shard;
  }

  /**
   * Gives an owner that has not released the shard time to prove that it is alive (`challenges.ts`).
   * @throws LeaseLostError if the shard may not be claimed yet
   */
  async #awaitPreviousOwner(): Promise<void> {
    const { address, challenges, number, hasStopped, mayTakeFrom, mayWrite, reporter } = this.#options;
    const { owner } = this.#store.previousClaim;
    const mayBeAlive = owner !== '' && owner !== this.processId && !hasStopped(owner);
    const isSilent = owner !== '' && this.hasDied(owner);
    // A live owner is a valid outcome of the attempt, which ends any failure that an earlier one has reported.
    if (mayBeAlive && challenges.send(number, this.#store, isSilent)) reporter.succeeded('claim');
    if (isSilent) await this.#inspectCrash(owner);
    const isConnected = !isSilent || this.#isPreviousOwnerConnected;
    const remainingMs = (): number => (mayBeAlive ? challenges.remainingMs(number, isConnected) : 0);
    // Waiting for a short remainder is faster than the attempt that follows the next heartbeat.
    if (remainingMs() > 0 && remainingMs() <= heartbeatMs) await delay(this.clock, Math.ceil(remainingMs()) + 1);
    if (remainingMs() > 0 || !mayTakeFrom(owner, this.#isPreviousOwnerConnected) || !mayWrite())
      throw new LeaseLostError(address.name);
    // The owner's heartbeats may have timed out during the wait.
    if (!isSilent && owner !== '' && this.hasDied(owner)) await this.#inspectCrash(owner);
  }

  /** Finds out whether the silent previous owner is still connected, and which event hung it, if any. */
  async #inspectCrash(previousOwner: string): Promise<void> {
    const { broker, address, number } = this.#options;
    // The server closes the connection of a dead process, so a timeout means that the process is paused or cut off.
    const isConnected = broker.request(requestSubject(address, number), new Uint8Array(), noRespondersTimeoutMs).then(
      () => true,
      (error: unknown) => isBrokerFailure(error, 'timeout'),
    );
    const hangReport = Buffer.from((await this.#store.readHangReport()) ?? []).toString();
    const [processId, token = '', eventId = ''] = hangReport.split(' ');
    if (processId === previousOwner) this.hungDispatch = { token, eventId };
    this.#isPreviousOwnerConnected = await isConnected;
    this.#crashSeenMs = this.clock.elapsed();
  }

  /** Proves with a write that this process is alive, unless it has written since the position that the peer has read. */
  #onChallenge(seq: number): void {
    const { writer, previousClaim } = this.#store;
    const isClaimed = writer.lastSeq !== previousClaim.seq;
    if (!isClaimed || seq < writer.lastSeq || this.#isReplyingToChallenge || this.#owner === '') return;
    this.#isReplyingToChallenge = true;
    this.#reportIfFails(
      this.confirm().finally(() => {
        this.#isReplyingToChallenge = false;
      }),
    );
  }

  hasDied(processId: string): boolean {
    return this.#options.hasDied(processId);
  }

  get isHeld(): boolean {
    return !this.#store.writer.hasEnded && this.#options.isConfirmed();
  }

  /** Whether this process has recently taken the shard from an owner that died. */
  get followsCrash(): boolean {
    return this.clock.elapsed() < this.#crashSeenMs + crashWindowMs;
  }

  get mayPreviousOwnerBeRunning(): boolean {
    return this.#isPreviousOwnerConnected && this.clock.elapsed() < this.#crashSeenMs + silenceMaxMs;
  }

  get hasAcceptedLoss(): boolean {
    return this.#options.hasAcceptedLoss();
  }

  /** Reports that a record needs a later version of the actor's code, so that a process with it takes over. */
  requireVersion(version: number): void {
    this.#options.onVersionRequired(version);
  }

  /**
   * Proves with a replicated write that this process still owns the shard, and returns the write's sequence number.
   * @throws LeaseLostError if it does not
   */
  confirm(): Promise<number> {
    return this.#trackWrite(getBallast(this.#options).writeUsingReserve(() => this.#writeClaim()));
  }

  /** The monotonic time at which a write or a read last showed that this process owned the shard. */
  get checkedMs(): number {
    return Math.max(this.#readLease.confirmedMs, this.#unfencedMs);
  }

  /** Checks the ownership of an idle shard, with a read if possible. @throws LeaseLostError */
  async probe(): Promise<void> {
    // If the read fails, the write finds and reports the cause.
    const unfencedMs = await this.#store.writer.findUnfencedTime().catch(() => undefined);
    if (unfencedMs === undefined) await this.#confirmRoutinely();
    else {
      this.#unfencedMs = unfencedMs;
      this.#options.reporter.succeeded('write');
    }
  }

  /**
   * Like `confirm`, for routine checks, which must not use up the space that is kept for deletions. Resolves with false
   * if a full store allowed only a read. A successor cannot see that read, so it extends no read lease.
   */
  async #confirmRoutinely(): Promise<boolean> {
    const { reserve, writer } = this.#store;
    try {
      await this.#trackWrite(reserve.admit(0, () => this.#writeClaim()));
      return true;
    } catch (error) {
      if (!isBrokerFailure(error, 'full')) throw error;
    }
    const sentMs = this.clock.elapsed();
    await writer.checkNotFenced().catch((error: unknown) => this.#rethrow(error));
    this.#unfencedMs = sentMs;
    return false;
  }

  #writeClaim(): Promise<number> {
    return this.#store.setOwner(this.#owner, this.#readLease.isWanted);
  }

  /**
   * Confirms the claim after an outage, in which the server may have lost data.
   * @throws LeaseLostError, StorageLostError
   */
  async revalidate(): Promise<void> {
    const options = {
      clock: this.clock,
      isWanted: () => !this.#store.writer.hasEnded && this.#options.mayWrite(),
      isTransient: (error: unknown) => isBrokerFailure(error, 'timeout', 'unavailable'),
    };
    await retry(() => this.#store.verifyWatermark(), options);
    await this.confirm();
    await retry(() => this.#store.verify(), options);
  }

  /** Confirms the ownership before a read from memory. Returns undefined if the read lease makes that unnecessary. */
  confirmed(): Promise<void> | undefined {
    return this.#readLease.admitRead();
  }

  /** Withdraws a read lease that is no longer used, because it would delay a restart after a crash. */
  endUnusedReadLease(): void {
    if (this.#readLease.endIfUnused()) this.#reportIfFails(this.#confirmRoutinely());
  }

  /** Checks the claim and measures the server's clock again, with reads if possible. */
  async measureClock(): Promise<void> {
    this.measureClockAtMs = this.clock.elapsed() + clockMeasureIntervalMs;
    // If the read fails, the write finds and reports the cause.
    if (await this.clock.measureByRead(this.#store.stream).catch(() => false)) return this.probe();
    await this.#store.reserve.admit(0, () => this.#claimAndMeasureClock());
  }

  #claimAndMeasureClock(): Promise<number> {
    return this.clock.measure(this.#store.stream, () => this.confirm());
  }

  /**
   * Raises the fencing token beyond one that a receiver has seen, which is needed if a power cut reset sequence
   * numbers.
   */
  async #renewFence(above: number): Promise<void> {
    try {
      this.fence.number = Math.max(await this.confirm(), above + 1);
    } catch (error) {
      this.#options.reporter.failed('claim', error);
    }
  }

  /** Stops writing, because another process may own the shard. */
  abandon(): void {
    this.#challengeSubscription?.unsubscribe();
    this.#store.end();
  }

  /** Clears the claim, so that the next owner does not suspect a crash. */
  async release(): Promise<void> {
    await this.#store.finish();
    this.#owner = '';
    await this.confirm();
  }

  async get(token: string): Promise<StoredRecord | undefined> {
    try {
      return await this.#store.get(token);
    } catch (error) {
      if (isBrokerFailure(error, 'missing') || error instanceof StorageLostError || this.#store.writer.hasEnded)
        this.#options.onLost();
      throw error;
    }
  }

  /** Returns one promise per change. In a full store, only deletions may use the reserved space (the ballast). */
  commit(changes: readonly RecordChange[]): readonly Promise<void>[] {
    return changes.map((change) => {
      const { data, erases } = change;
      const commit = () => this.#options.commitLog.commitPause.run(() => this.#store.commit(change));
      const bytes = expandPageChanges(change).reduce((sum, row) => sum + (row.data?.length ?? 0), 0);
      const isDeletion = data === undefined || erases;
      return this.#trackWrite(
        isDeletion ? getBallast(this.#options).writeUsingReserve(commit) : this.#store.reserve.admit(bytes, commit),
      );
    });
  }

  /** Resolves when deleted records have been erased from the server's disk, or are certain to be erased later. */
  erased(): Promise<void> {
    return this.#store.erased();
  }

  /** Returns when each actor must next be activated, by token. */
  dueTimes(range = allDueTimes): Promise<ReadonlyMap<string, number>> {
    return this.#store.dueTimes(range);
  }

  findDueBatchEnd(afterMs: number, untilMs: number): number | undefined {
    return this.#store.findDueBatchEnd(afterMs, untilMs);
  }

  /** Whether this process's retention period has been applied to all finished actors in the shard. */
  get isRetentionApplied(): boolean {
    return this.#store.isRetentionApplied;
  }

  markRetentionApplied(): void {
    this.#reportIfFails(this.#store.markRetentionApplied());
  }

  /** Whether all actors follow this process's schedules and migration. */
  get isDeploymentApplied(): boolean {
    return this.#store.isDeploymentApplied;
  }

  /** When an earlier owner began to apply those schedules and that migration, if it did not finish. */
  get resumedRolloutMs(): number | undefined {
    return this.#store.resumedRolloutMs;
  }

  markDeploymentApplied(): void {
    this.#reportIfFails(this.#store.markDeploymentApplied());
  }

  #reportIfFails(write: Promise<unknown>): void {
    write.catch((error: unknown) => {
      if (!(error instanceof LeaseLostError)) this.#options.reporter.failed('write', error);
    });
  }

  /**
   * Awaits a write that has just started. Success confirms the ownership, and a fenced writer reports the shard as
   * lost.
   */
  async #trackWrite<T>(write: Promise<T>): Promise<T> {
    const sentMs = this.clock.elapsed();
    try {
      const result = await write;
      this.#readLease.confirmedMs = Math.max(this.#readLease.confirmedMs, sentMs);
      return result;
    } catch (error) {
      return this.#rethrow(error);
    }
  }

  #rethrow(error: unknown): never {
    if (this.#store.writer.hasEnded) this.#options.onLost();
    throw error;
  }
}
