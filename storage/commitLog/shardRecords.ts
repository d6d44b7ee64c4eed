/**
 * Reads and checkpoints the records of a shard that this process owns. A record's current version is in the tail (the
 * log entries since the last checkpoint), or else in the record stream. A checkpoint copies the tail to the record
 * stream in batches called rounds. In a full store, it borrows reserved space from `distributed/space/ballast.ts`.
 *
 * A record is one actor's state, addressed by its token (its encoded key). Its due time is when the actor must next be
 * activated. To *save* a change is to checkpoint it, so a log entry's `savedIndex` names the last checkpointed entry.
 */

import type { Clock } from '../../timing/clock.ts';
import { coalesced } from '../../timing/promises.ts';
import type { StoredRecord } from '../actorStorage.ts';
import type { Stream } from '../broker.ts';
import { type BrokerError, isBrokerFailure } from '../broker.ts';
import { StaleRecordGuard } from '../distributed/deposedLeader.ts';
import { slotsPerShard } from '../distributed/layout.ts';
import type { LayoutContext } from '../distributed/layoutContext.ts';
import { outdatedError } from '../distributed/provenRead.ts';
import { type ClockSkewCorrector, indexHeader } from '../distributed/recordTime.ts';
import { getBallast } from '../distributed/space/ballast.ts';
import { streamFullError } from '../distributed/space/spaceReserve.ts';
import type { Watermarks } from '../distributed/watermarks.ts';
import { correctDueMs, type DueRange } from '../dueTimes.ts';
import { type CheckpointRound, nextRound, type RecordChange } from './checkpointRound.ts';
import { DueIndex } from './dueIndex.ts';
import { type LogEntry, type StoredEntry, tombstonesSince } from './logEntry.ts';
import type { LoggedChange } from './logTail.ts';
import { type LogTail, messageOverheadBytes } from './logTail.ts';
import type { LogWriter } from './logWriter.ts';
import type { ShardNames } from './names.ts';
import { readCheckpointed } from './readCheckpointed.ts';
import type { RecordVersion } from './recordStream.ts';
import { freesSpace, RecordStream } from './recordStream.ts';
import { TokenFilter } from './tokenFilter.ts';

const checkpointBatchSizePerSlot = 64;
/**
 * The size limit of a checkpoint batch in a full store, where the batch must fit into the emergency reserve (ballast).
 */
const lowSpaceBatchBytes = 16_000;

interface ShardRecordsOptions {
  readonly names: ShardNames;
  readonly log: LogWriter;
  readonly tail: LogTail;
  readonly clock: Clock;
  readonly time: ClockSkewCorrector;
  readonly isStopped: () => boolean;
  /** Called with the sequence number of the message that ends a checkpoint. */
  readonly onSaved: (seq: number) => void;
  /** Called with the number of tombstones that were written, once the log counts them. */
  readonly onTombstones: (count: number) => void;
  readonly purgeLog: () => Promise<void>;
}

/**
 * Returns a number that changes whenever an operator resets the shard's log or record stream after it has lost data.
 */
export const shardGeneration = (watermarks: Watermarks, { logSource, checkpointSource }: ShardNames): number =>
  watermarks.generationOf(logSource) + watermarks.generationOf(checkpointSource);

export class ShardRecords {
  readonly stream: Stream;
  readonly staleReadGuard: StaleRecordGuard;
  /** A Bloom filter of the shard's tokens, which avoids most reads of records that do not exist. */
  readonly tokens: TokenFilter;
  readonly dueIndex: DueIndex;
  readonly #context: LayoutContext;
  readonly #options: ShardRecordsOptions;
  readonly #records: RecordStream;
  /** The error of a checkpoint that found the store full. Until a checkpoint succeeds, later ones use small rounds. */
  #storeFullError: BrokerError | undefined;

  constructor(context: LayoutContext, options: ShardRecordsOptions) {
    const { broker, address, watermarks } = context;
    const { names, log, tail, time } = options;
    const stream = broker.stream(names.records.name);
    const verify = coalesced(() => this.verify());
    this.#context = context;
    this.#options = options;
    this.stream = stream;
    this.staleReadGuard = new StaleRecordGuard(stream, context, verify);
    this.tokens = new TokenFilter({ stream, names, tail, context, verify });
    this.#records = new RecordStream(stream, slotsPerShard(address), (subject, knownSeq) =>
      readCheckpointed(context, names, subject, () => this.staleReadGuard.read(subject, knownSeq)),
    );
    this.dueIndex = new DueIndex({
      records: this.#records,
      subjectPrefix: names.duePagePrefix,
      clock: options.clock,
      time,
      maxPayload: broker.maxPayload,
      generation: shardGeneration(watermarks, names),
      stamp: log.newestEntry.dueIndex,
    });
  }

  /**
   * Checks that the record stream still has the last checkpoint. A power cut may roll back that stream and leave the
   * log intact, because the server flushes them independently.
   */
  async verify(): Promise<void> {
    const { watermarks } = this.#context;
    const { checkpointMarker, checkpointSource } = this.#options.names;
    const expectedSeq = watermarks.acknowledgedSeq(checkpointSource);
    if (expectedSeq === 0 || ((await this.stream.last(checkpointMarker))?.seq ?? 0) >= expectedSeq) return;
    await watermarks.verify(checkpointSource);
    throw outdatedError();
  }

  async get(token: string): Promise<StoredRecord | undefined> {
    const { names, tail, time } = this.#options;
    const change = tail.changes.get(token);
    if (change !== undefined) return change.data && { data: change.data, aheadMs: this.#writerClockAheadMs(change) };
    if (!this.tokens.mayContain(token)) {
      this.#records.cacheAsAbsent(names.record(token));
      return undefined;
    }
    const message = await this.#records.get(names.record(token));
    if (message === undefined) this.tokens.noteMiss();
    return message && { data: message.data, aheadMs: time.writerClockAheadMs(message) };
  }

  /** Returns the indexed due times, updated with the changes in the log. Returns undefined if the index is invalid. */
  dueTimes(range: DueRange): Promise<ReadonlyMap<string, number> | undefined> {
    const { tail } = this.#options;
    return this.dueIndex.scan(range, () =>
      Array.from(tail.changes, ([token, change]) => [token, this.#correctedDueMs(change)]),
    );
  }

  /**
   * Returns the tombstone count stored in the log, plus `added`. The stored count is ignored if a compaction has run
   * since.
   */
  async countTombstones(added: number): Promise<NonNullable<LogEntry['tombstones']>> {
    const { names, log } = this.#options;
    const compactionSeq = (await this.stream.last(names.filler))?.seq ?? 0;
    return { compactionSeq, count: added + tombstonesSince(compactionSeq, log.newestEntry) };
  }

  /** Checkpoints the log up to an entry. Calls must not overlap. */
  async saveUpTo(target: StoredEntry): Promise<void> {
    const { log, tail, isStopped } = this.#options;
    const fullError = this.#storeFullError;
    // A complete checkpoint works on a copy, because a record that changes again before its round would be skipped.
    const tailCopy = target === log.newestEntry ? [...tail.changes] : undefined;
    const saveNextRound = (): Promise<void> => {
      const unsavedChanges =
        tailCopy?.filter(([, { entry }]) => entry.index > log.newestEntry.savedIndex) ?? tail.changes;
      return this.#saveRound(this.#nextRound(unsavedChanges, target));
    };
    try {
      await this.dueIndex.load();
      do await (fullError ? this.#saveInFullStore(target, fullError) : saveNextRound());
      while (log.newestEntry.savedIndex < target.index && !isStopped());
      this.#storeFullError = undefined;
    } catch (error) {
      if (isBrokerFailure(error, 'full')) this.#storeFullError = error;
      throw error;
    }
  }

  #nextRound(changes: Iterable<RecordChange>, target: StoredEntry, bytesMax?: number): CheckpointRound {
    return nextRound(changes, target, checkpointBatchSizePerSlot * slotsPerShard(this.#context.address), bytesMax);
  }

  /**
   * Runs one checkpoint round in a full store. It first removes deleted records and superseded entries, which needs no
   * copying. Records are copied only if they fit, because even a failed attempt appends to the log.
   */
  async #saveInFullStore(target: StoredEntry, fullError: BrokerError): Promise<void> {
    const { names, log, tail } = this.#options;
    const ballast = getBallast(this.#context);
    await this.#records.removeDeleted(
      new Map(Array.from(tail.changes, ([token, change]) => [names.record(token), change])),
    );
    const emptyRound = this.#nextRound(tail.changes, target, 0);
    if (emptyRound.upTo.index > log.newestEntry.savedIndex)
      return ballast.writeUsingReserve(() => this.#saveRound(emptyRound));
    const round = this.#nextRound(tail.changes, target, lowSpaceBatchBytes);
    const save = async (): Promise<void> => {
      const { bytes, maxBytes = Number.POSITIVE_INFINITY } = await this.stream.state();
      if (bytes + round.bytes + messageOverheadBytes > maxBytes) throw streamFullError(names.records.name);
      await this.#saveRound(round);
    };
    const hasOnlyDeletions = round.changes.every(([, change]) => freesSpace(change));
    await (hasOnlyDeletions ? ballast.writeUsingReserve(save) : ballast.runWithHalfReserve(fullError, save));
  }

  /** Writes a round's records to the record stream, notes that in the log, and purges the entries that it covers. */
  async #saveRound({ changes, upTo }: CheckpointRound): Promise<void> {
    const { names, log, isStopped, onSaved, onTombstones, purgeLog } = this.#options;
    const dueChanges = changes.map(([token, change]) => [token, () => this.#correctedDueMs(change)] as const);
    const indexUpdate = await this.dueIndex.update(dueChanges, /* hasSpace */ this.#storeFullError === undefined);
    const versions = [...changes.map(([token, change]) => this.#toVersion(token, change)), ...indexUpdate.pages];
    const deletionCount = versions.filter(({ data }) => data === undefined).length;
    const tombstones = deletionCount > 0 && (await this.countTombstones(deletionCount));
    if (versions.length > 0) {
      await this.verify();
      // An empty update of the log confirms that this process still owns the shard.
      await this.#records.save(versions, () => log.update());
      // Check for a rollback again, because the marker message that ends the round would make the stream look complete.
      await this.verify();
      const savedSeq = await this.stream.append({ subject: names.checkpointMarker, data: new Uint8Array() });
      onSaved(savedSeq);
      await this.staleReadGuard.awaitStepDown(savedSeq, log, () => !isStopped());
      // If the shard was stopped, the wait above may have ended early, so do not trim the log. The next owner repeats
      // the checkpoint.
      if (isStopped()) return;
    }
    await log.update({
      savedIndex: upTo.index,
      savedSeq: upTo.seq,
      dueIndex: indexUpdate.getStamp(),
      ...(tombstones && { tombstones }),
    });
    indexUpdate.onSaved?.();
    onTombstones(deletionCount);
    await purgeLog();
  }

  /** Converts a logged change to the message that the record stream stores. */
  #toVersion(token: string, change: LoggedChange): RecordVersion {
    const { names, time } = this.#options;
    return {
      subject: names.record(token),
      data: change.data,
      isLogged: true,
      headers: () => ({
        [indexHeader]: String(change.entry.index),
        ...(change.dueMs !== undefined && time.checkpointHeaders(change.dueMs, this.#writerClockAheadMs(change))),
      }),
    };
  }

  /** Converts a change's due time to this process's clock. */
  #correctedDueMs(change: LoggedChange): number | undefined {
    return change.dueMs && correctDueMs(change.dueMs, this.#writerClockAheadMs(change));
  }

  #writerClockAheadMs({ dueMs, entry }: LoggedChange): number {
    return dueMs === undefined ? 0 : this.#options.time.writerClockAheadMs(entry.timestamp);
  }
}
