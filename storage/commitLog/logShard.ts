/**
 * One shard in the commit-log layout. A commit is durable once it is in the shard's log. In the background, checkpoints
 * copy the logged records to the record stream and trim the log, so a new owner replays only a short tail.
 *
 * The tail is the entries that are not checkpointed yet. A claim is the write with which a process takes over the
 * shard. Hints are fields of the newest entry that save the next owner a scan (`logEntry.ts`). A watermark is the
 * highest sequence number that the server has acknowledged, so a stream that ends before it has lost data.
 *
 * A record is one actor's state, addressed by its token (its encoded key). A deployment is a set of schedules and a
 * state migration, and a rollout applies a new deployment to all actors. In a log entry, `savedIndex` and `savedSeq`
 * locate the last entry that has been checkpointed.
 */

import { utf8 } from '../../protocol/bytes.ts';
import type { Clock } from '../../timing/clock.ts';
import { coalesced } from '../../timing/promises.ts';
import type { RecordChange, StoredRecord } from '../actorStorage.ts';
import { BrokerError, isBrokerFailure, type Stream, type Subscription } from '../broker.ts';
import { claimSubject, shardCountOf, slotsPerShard } from '../distributed/layout.ts';
import type { LayoutContext } from '../distributed/layoutContext.ts';
import { outdatedError } from '../distributed/provenRead.ts';
import { ClockSkewCorrector } from '../distributed/recordTime.ts';
import type { Relay } from '../distributed/relay.ts';
import { getBallast } from '../distributed/space/ballast.ts';
import type { SpaceReserve } from '../distributed/space/spaceReserve.ts';
import { StorageLostError } from '../distributed/watermarks.ts';
import { FencedWriter, type FencedWriterOptions } from '../distributed/writer.ts';
import type { DueRange } from '../dueTimes.ts';
import { appliedMarker, findResumedRollout, isApplied, markerForClaim, noSignature } from '../rollout.ts';
import { Checkpointer, type CheckpointScope } from './checkpointer.ts';
import type { CompactionPolicy } from './compactionPolicy.ts';
import { markLegacyDeletions } from './legacyDeletions.ts';
import { type LogEntry, type StoredEntry, sealedLogMarker } from './logEntry.ts';
import { LogTail, readNewestEntry } from './logTail.ts';
import { LogWriter, type LogWriterOptions } from './logWriter.ts';
import { checkpointSubject, type ShardNames, shardNames, streamPairNumber } from './names.ts';
import { raiseCheckpointWatermark } from './readCheckpointed.ts';
import { checkShardCount, LayoutRegistry } from './registry.ts';
import { ShardRecords, shardGeneration } from './shardRecords.ts';
import type { StreamPair } from './streamPair.ts';
import { createStreams, seedRecordStream } from './streams.ts';

/**
 * Minimum delay from a change to its checkpoint while the log is short. Each shard waits between one and two times this
 * delay, so that the checkpoints of all shards do not hold up events at the same moment.
 */
const checkpointDelayMs = 5_000;
/**
 * A shard logs empty entries to confirm its ownership. They are purged in batches of this many entries, depending
 * on whether the stream has a size limit.
 */
const purgeBatchSizes = { unlimited: 64, limited: 4 };

/** The secure erasure and compaction of the shard's streams. */
export interface ShardErasure {
  readonly compaction: CompactionPolicy;
  /** Runs a deletion, and schedules the removal of the deleted bytes from the server's disk. */
  eraseAfter(shard: number, deletion: () => Promise<unknown>): Promise<void>;
  /** Waits briefly for a running erasure. */
  erased(): Promise<void>;
}

/** Follows the log of a shard for as long as this process owns it. */
export interface LogObserver {
  appended(entry: StoredEntry): void;
  ended(): void;
}

/** What the store says about a shard's owner. */
export interface StoredClaim {
  /** The owner's process id. It is empty after a graceful release. */
  readonly owner: string;
  /** The shard's position: the sequence number on which the next write's compare-and-set depends. */
  readonly seq: number;
  /** Whether the owner may be serving reads without further writes. */
  readonly mayHoldReadLease: boolean;
}

export interface OpenShardOptions extends Pick<FencedWriterOptions, 'mayWrite' | 'sharedAcks'> {
  /** The shard's number. */
  readonly number: number;
  /** A unique id, which differs even between two claims by the same process. */
  readonly claimId: string;
  /** The shard's clock, which follows the leader of its log stream. */
  readonly clock: Clock;
  /** Called when the shard has to be claimed again. */
  readonly onLost: () => void;
}

interface LogShardOptions extends OpenShardOptions {
  readonly pair: StreamPair;
  /** How long this owner retains finished actors. */
  readonly keepMs: number;
  /**
   * A signature of this owner's schedules and state migration. It is omitted if the shard is opened for maintenance.
   */
  readonly deployment?: string | undefined;
  /** `erasure` and `onLoaded` are omitted if the shard is opened only to checkpoint its log. */
  readonly erasure?: ShardErasure;
  readonly onLoaded?: () => LogObserver | undefined;
}

type OwnerHints = Pick<LogEntry, 'dueIndex' | 'keepMs'>;

const emptyShardHints: OwnerHints = { dueIndex: { generation: 0, pageCount: 0, versionSum: 0 }, keepMs: 0 };

/**
 * Returns the metadata for a new owner's first log entry. `keepMs` is an upper bound on the retention of finished
 * actors, so it is raised to the new owner's retention period.
 */
const hintsForClaim = (
  { dueIndex, keepMs = Number.POSITIVE_INFINITY }: OwnerHints,
  ownRetentionMs: number,
): OwnerHints => {
  const longestRetentionMs = Math.max(keepMs, ownRetentionMs);
  return { dueIndex, keepMs: Number.isFinite(longestRetentionMs) ? longestRetentionMs : undefined };
};

const noDeploymentFields = { deployment: undefined, rollout: undefined };

/**
 * Returns the fields of a claim that tell which deployment (schedules and state migration) the actors follow.
 * Maintenance may add actors that follow none, but it must not change when a rollout started.
 */
const deploymentFieldsForClaim = (newestEntry: LogEntry, signature: string | undefined, isEmpty: boolean) => {
  if (signature === undefined) return { deployment: undefined, rollout: newestEntry.rollout };
  return isEmpty ? { ...noDeploymentFields, ...appliedMarker(signature) } : {};
};

/** The stored data of one shard, for the duration of one claim (one period of ownership). */
export class LogShard implements Relay {
  /** When an earlier owner began to apply this deployment, if it did not finish. */
  resumedRolloutMs: number | undefined;
  /** The log stream. */
  readonly stream: Stream;
  readonly writer: FencedWriter;
  /** Refuses ordinary writes while `stream` still has space for deletions and claims. */
  readonly reserve: SpaceReserve;
  /** The name in this shard's fencing tokens. Only tokens with the same name can be compared. */
  readonly fenceName: string;
  readonly relaySubject: string;
  /** The claim that was stored when the shard was opened. */
  readonly previousClaim: StoredClaim;
  readonly #context: LayoutContext;
  readonly #options: LogShardOptions;
  readonly #names: ShardNames;
  readonly #tail: LogTail;
  readonly #log: LogWriter;
  readonly #records: ShardRecords;
  readonly #checkpointer: Checkpointer;
  #checkpointRequests: Subscription | undefined;
  #observer: LogObserver | undefined;
  #isLoaded = false;
  #isSizeLimited = false;
  /** The first shard of an empty record stream seeds it, once the checks for lost data and the claim have succeeded. */
  #seedsRecordStream = false;
  #purgedIndex: number;

  private constructor(context: LayoutContext, options: LogShardOptions, newestEntry: StoredEntry) {
    const { broker, address, reporter, watermarks } = context;
    const { number, claimId, clock, pair, erasure } = options;
    const names = shardNames(address, number);
    const stream = broker.stream(names.logs.name);
    const subject = names.log;
    const time = new ClockSkewCorrector(clock, claimId);
    this.stream = stream;
    this.writer = new FencedWriter(
      { ...options, stream, subject, reporter, id: claimId, name: address.name },
      newestEntry.seq,
    );
    this.reserve = pair.reserve;
    this.fenceName = `${address.name}.log-${number}`;
    this.relaySubject = names.relay;
    this.previousClaim = { owner: newestEntry.owner, seq: newestEntry.seq, mayHoldReadLease: !newestEntry.noLease };
    this.#context = context;
    this.#options = options;
    this.#names = names;
    this.#tail = new LogTail(stream, subject);
    const writerOptions: LogWriterOptions = {
      writer: this.writer,
      subject,
      clock,
      time,
      maxPayload: broker.maxPayload,
      limiter: pair.limiter,
      hashSlotCount: slotsPerShard(address),
      onAppended: (entry) => this.#onAppended(entry),
      lastCheckpoint: () => [
        watermarks.generationOf(names.checkpointSource),
        watermarks.acknowledgedSeq(names.checkpointSource),
      ],
    };
    this.#log = new LogWriter(writerOptions, newestEntry, this.#tail);
    this.#records = new ShardRecords(context, {
      names,
      clock,
      time,
      log: this.#log,
      tail: this.#tail,
      isStopped: () => this.#isStopped,
      onSaved: (seq) => this.#raiseCheckpointWatermarks(seq),
      onTombstones: (count) => erasure?.compaction.noteTombstones(count),
      purgeLog: () => this.#purge(),
    });
    this.#checkpointer = new Checkpointer({
      clock,
      log: this.#log,
      delayMs: checkpointDelayMs * (1 + number / shardCountOf(address)),
      save: (scope) => this.#saveCheckpoint(scope),
      onFailure: (error) => this.#onCheckpointFailed(error),
    });
    this.#purgedIndex = newestEntry.savedIndex - (newestEntry.savedIndex % purgeBatchSizes.unlimited);
  }

  /**
   * Checks the shard's streams for lost data, creates missing ones, and reads the log's newest entry. The caller then
   * claims the shard with `setOwner`.
   * @throws StorageLostError
   */
  static async open(context: LayoutContext, options: LogShardOptions): Promise<LogShard> {
    const { broker, address, watermarks } = context;
    const names = shardNames(address, options.number);
    await watermarks.refresh();
    const sources = [names.logs.name, names.records.name, names.checkpointSource, names.logSource];
    const [logStreamSeq, recordStreamSeq, checkpointSeq] = await Promise.all(
      sources.map((source) => watermarks.verifyWithoutRefresh(source)),
    );
    // Leave out a stream that exists. An operator may be about to delete and restore it, and it must not be recreated.
    const missingStreams = [
      ...(logStreamSeq === undefined ? [names.logs] : []),
      ...(recordStreamSeq === undefined ? [names.records] : []),
    ];
    if (missingStreams.length > 0) {
      const loss = await createStreams(context, missingStreams);
      if (loss !== undefined) throw loss;
    }
    // If the first log stream was recreated, restore its guard subjects (`registry.ts`).
    if (logStreamSeq === undefined && streamPairNumber(options.number) === 0)
      await new LayoutRegistry(broker, address, context.clock).restoreGuards();
    const expectedSeq = watermarks.acknowledgedSeq(names.logSource);
    const newestEntry = await readNewestEntry(broker.stream(names.logs.name), names.log);
    // The log is shorter than expected, so check for lost data again. It may have been rolled back since the check
    // above.
    if (newestEntry.seq < expectedSeq) {
      await watermarks.verify(names.logSource);
      throw new BrokerError('unavailable', 'the server returned an outdated commit log');
    }
    checkShardCount(address, newestEntry);
    const isEmpty =
      newestEntry.changedIndex === 0 && checkpointSeq === undefined && shardGeneration(watermarks, names) === 0;
    const hints = hintsForClaim(isEmpty ? emptyShardHints : newestEntry, options.keepMs);
    const usesTombstones = await markLegacyDeletions(context, names, newestEntry);
    const shardCount = address.storedShardCount;
    const deploymentFields = deploymentFieldsForClaim(newestEntry, options.deployment, isEmpty);
    const entryForClaim = { ...newestEntry, ...hints, ...deploymentFields, usesTombstones, shardCount };
    const shard = new LogShard(context, options, entryForClaim);
    // Raise the watermarks to the stored positions, because the previous owner may have died before saving them.
    if (newestEntry.changedIndex > 0) shard.#raiseLogWatermarks(newestEntry.seq);
    shard.#raiseCheckpointWatermarks(checkpointSeq ?? 0);
    // The newest entry may come from a stale read. Using its checkpoint is safe anyway, because the compare-and-set
    // that claims the shard would then fail.
    await raiseCheckpointWatermark(context, names, newestEntry);
    if (watermarks.acknowledgedSeq(names.checkpointSource) > (checkpointSeq ?? 0)) await shard.verify();
    shard.#seedsRecordStream = !recordStreamSeq && options.number === streamPairNumber(options.number);
    return shard;
  }

  /** Returns what a watchdog last stored about a hung handler, before it killed the shard's owner. */
  async readHangReport(): Promise<Uint8Array | undefined> {
    return (await this.#records.stream.last(this.#names.hung))?.data;
  }

  /** Appends an entry with the owner's id, and returns its sequence number. The first call fences earlier owners. */
  setOwner(owner: string, mayHoldReadLease: boolean): Promise<number> {
    return this.#log.update({ owner, noLease: mayHoldReadLease ? undefined : true }).catch(async (error: unknown) => {
      // Purge obsolete entries, such as ownership probes, to free space for the next attempt.
      if (isBrokerFailure(error, 'full')) await this.#purge();
      throw error;
    });
  }

  /** Reads the tail and starts checkpointing. It runs after the claim, and before any read or commit. */
  async load(): Promise<void> {
    const { broker, address, reporter } = this.#context;
    const { number } = this.#options;
    const { newestEntry } = this.#log;
    // Announce the claim, because a previous owner that is still alive does not subscribe to the log and would not
    // notice.
    broker.publish(claimSubject(address, number), utf8(newestEntry.owner));
    await Promise.all([this.#tail.load(newestEntry), this.#applyStreamSizeLimit()]);
    if (this.#isSizeLimited) await this.#purge();
    if (this.#seedsRecordStream) await seedRecordStream(broker, this.#names);
    await this.#startRollout();
    this.#isLoaded = true;
    for (const damage of this.#tail.decodeErrors) reporter.failed('replay', damage);
    this.#checkpointRequests = broker.subscribe(checkpointSubject(address, number), (request) => {
      // Respond even after a failure: the requester reads the log to learn the outcome, and the error is already
      // reported.
      const respond = (): void => request.respond();
      this.checkpoint().then(respond, respond);
    });
    this.#checkpointer.schedule();
    this.#observer = this.#options.onLoaded?.();
    this.#reportFill(this.#log.fill);
  }

  /**
   * Records when this owner began to apply its deployment to the actors. This needs a write of its own, because only
   * the claim has measured the server's clock.
   */
  async #startRollout(): Promise<void> {
    const { deployment: signature, clock } = this.#options;
    if (signature === undefined || this.isDeploymentApplied) return;
    this.resumedRolloutMs = findResumedRollout(this.#log.newestEntry, signature)?.startedMs;
    if (this.resumedRolloutMs !== undefined) return;
    const fields = { ...noDeploymentFields, ...markerForClaim(this.#log.newestEntry, signature, clock.now()) };
    await getBallast(this.#context).writeUsingReserve(() => this.#log.update(fields));
  }

  /** Throws if the record stream has lost the last checkpoint. */
  verify(): Promise<void> {
    return this.#records.verify();
  }

  /** Throws if the log has lost acknowledged commits. */
  verifyWatermark(): Promise<unknown> {
    return this.#context.watermarks.verify(this.#names.logSource);
  }

  get(token: string): Promise<StoredRecord | undefined> {
    return this.#records.get(token);
  }

  async commit(change: RecordChange): Promise<void> {
    const { erasure, number } = this.#options;
    if (change.erases && erasure) await erasure.eraseAfter(number, () => this.#log.commit(change));
    else await this.#log.commit(change);
  }

  async erased(): Promise<void> {
    await this.#options.erasure?.erased();
  }

  /** Returns when each actor must next be activated, by token. An invalid index of those times is rebuilt first. */
  async dueTimes(range: DueRange): Promise<ReadonlyMap<string, number>> {
    let dueTimes = await this.#records.dueTimes(range);
    for (; dueTimes === undefined; dueTimes = await this.#records.dueTimes(range)) await this.#rebuildHints();
    return dueTimes;
  }

  findDueBatchEnd(afterMs: number, untilMs: number): number | undefined {
    return this.#records.dueIndex.findBatchEnd(afterMs, untilMs);
  }

  /** Rebuilds the index of activation times and the tombstone count from a scan of all records. */
  readonly #rebuildHints = coalesced(async (): Promise<void> => {
    if (await this.#records.dueIndex.load()) return;
    const { pair, number } = this.#options;
    const expectedSeq = this.#context.watermarks.acknowledgedSeq(this.#names.checkpointSource);
    const { shard: scanOfShard, reachedSeq } = await pair.scanRecords();
    await this.verify();
    if (reachedSeq < expectedSeq) throw outdatedError();
    const scan = scanOfShard(number);
    const tombstones = { ...(await this.#records.countTombstones(0)), count: scan.tombstoneCount };
    // The rebuild moves tokens between pages, so mark the stored index as invalid first, in case the rebuild is
    // interrupted.
    await getBallast(this.#context).writeUsingReserve(() => this.#log.update({ dueIndex: undefined, tombstones }));
    this.#records.dueIndex.rebuild(scan);
    this.#options.erasure?.compaction.noteTombstones(tombstones.count);
    if (!this.#isStopped) void this.#checkpointer.run('all');
  });

  /** Whether no finished actor is retained for longer than this owner's `keepMs`. */
  get isRetentionApplied(): boolean {
    return (this.#log.newestEntry.keepMs ?? Number.POSITIVE_INFINITY) <= this.#options.keepMs;
  }

  get isDeploymentApplied(): boolean {
    return isApplied(this.#log.newestEntry, this.#options.deployment ?? noSignature);
  }

  async markDeploymentApplied(): Promise<void> {
    const { deployment = noSignature } = this.#options;
    if (!this.isDeploymentApplied) await this.#log.update({ ...noDeploymentFields, ...appliedMarker(deployment) });
  }

  async markRetentionApplied(): Promise<void> {
    if (!this.isRetentionApplied) await this.#log.update({ keepMs: this.#options.keepMs });
  }

  /**
   * Stops checkpointing before a handover. The next owner checkpoints the remaining entries, so the handover need not
   * wait.
   */
  async finish(): Promise<void> {
    this.#checkpointer.stop();
    this.#checkpointRequests?.unsubscribe();
  }

  /** Stops all writing at once, because another process may own the shard. */
  end(): void {
    void this.finish();
    this.#log.end();
    this.#reportFill(0);
    this.#observer?.ended();
    this.#observer = undefined;
  }

  /** Moves everything that is logged now to the record stream, and purges it from the log. */
  checkpoint(): Promise<void> {
    return this.#records.staleReadGuard.runUrgently(() => this.#checkpointer.run('all'));
  }

  /** Takes a checkpointed log out of use, so that no process with the current shard count can claim it. */
  async seal(): Promise<void> {
    this.#raiseLogWatermarks(await this.#log.update({ shardCount: sealedLogMarker, dueIndex: undefined }));
  }

  get #isStopped(): boolean {
    return this.#checkpointer.state === 'stopped';
  }

  async #saveCheckpoint(scope: CheckpointScope): Promise<void> {
    await this.#records.saveUpTo(scope === 'all' ? this.#log.newestEntry : this.#tail.middle);
    if (this.#isSizeLimited) await this.#applyStreamSizeLimit();
    this.#context.reporter.succeeded('checkpoint');
  }

  async #applyStreamSizeLimit(): Promise<void> {
    const state = await this.stream.state();
    this.#isSizeLimited = state.maxBytes !== undefined;
    this.#log.applySizeLimit(state);
  }

  #onCheckpointFailed(error: unknown): void {
    if (this.writer.hasEnded || isBrokerFailure(error, 'missing') || error instanceof StorageLostError)
      this.#options.onLost();
    else if (!this.#isStopped) this.#context.reporter.failed('checkpoint', error);
    this.#log.rejectBlockedCommits(error);
  }

  /** Purges the checkpointed entries. Even a former owner may do so, because no later owner reads those entries. */
  #purge(): Promise<void> {
    const { savedIndex, savedSeq } = this.#log.newestEntry;
    this.#purgedIndex = savedIndex;
    return this.stream.purge(this.#names.log, savedSeq);
  }

  /** Adds one of this owner's entries to the tail, and starts a purge or a checkpoint if one is due. */
  #onAppended(entry: StoredEntry): void {
    const { reporter } = this.#context;
    if (!this.#isLoaded) return;
    this.#tail.add(entry);
    for (const [token] of entry.changes) this.#records.tokens.add(token);
    if (entry.changes.length > 0) this.#raiseLogWatermarks(entry.seq);
    const purgeBatchSize = this.#isSizeLimited ? purgeBatchSizes.limited : purgeBatchSizes.unlimited;
    if (this.#checkpointer.state !== 'running' && entry.savedIndex >= this.#purgedIndex + purgeBatchSize)
      this.#purge().then(
        () => reporter.succeeded('checkpoint'),
        (error: unknown) => this.#isStopped || reporter.failed('checkpoint', error),
      );
    this.#checkpointer.schedule();
    this.#observer?.appended(entry);
    this.#reportFill(this.#log.fill);
  }

  /** A shard that is opened for maintenance has no observer, and may belong to another definition than the reporter. */
  #reportFill(fill: number): void {
    if (this.#observer !== undefined) this.#context.reporter.logFillChanged?.(this.#options.number, fill);
  }

  #raiseLogWatermarks(seq: number): void {
    if (this.writer.hasEnded) return;
    for (const source of [this.#names.logSource, this.#names.logs.name]) this.#context.watermarks.raise(source, seq);
  }

  #raiseCheckpointWatermarks(seq: number): void {
    if (this.writer.hasEnded) return;
    for (const source of [this.#names.checkpointSource, this.#names.records.name])
      this.#context.watermarks.raise(source, seq);
  }
}
