/**
 * Removes the bytes of deleted actors from the server's disk, for one log stream and its record stream. The server
 * deletes a file only when all of its messages are gone (`distributed/space/secureErasure.ts`), and the files also hold
 * other actors' messages. An erasure therefore checkpoints all logs in the old files, which moves their changes to the
 * record stream, and then copies all records to new files.
 *
 * A marker is a stored message which says that a shard needs an erasure. Filler is padding that makes the server start
 * a new file.
 *
 * Trade-off: each erasure writes 18 MB, plus half of the namespace's records.
 */
import { LeaseLostError } from '../../bus/errors.ts';
import { toHex } from '../../protocol/bytes.ts';
import { BrokerError, isBrokerFailure, type StoredMessage, type Stream } from '../broker.ts';
import type { ActorAddress } from '../distributed/layout.ts';
import type { LayoutContext } from '../distributed/layoutContext.ts';
import { challengeMs } from '../distributed/ownership/challenges.ts';
import {
  type ErasedStream,
  Eraser,
  erasureMarkerBytes,
  fillerMessageBytes,
  findUnfinishedFiller,
  ignoreStoreFullError,
  visitMessagesInOldFiles,
  withCopyHeaders,
  writeFiller,
} from '../distributed/space/secureErasure.ts';
import { concurrentCompactionReads, dropTombstones, isObsoleteTombstone } from '../distributed/space/tombstones.ts';
import { retry } from '../retry.ts';
import { CompactionPolicy } from './compactionPolicy.ts';
import { hasReliableShardCount } from './logEntry.ts';
import type { ShardErasure } from './logShard.ts';
import { readNewestEntry } from './logTail.ts';
import { checkpointUnowned } from './maintenanceClaim.ts';
import { checkpointSubject, describeLogStream, describeRecordStream, shardNames } from './names.ts';
import { LayoutRegistry } from './registry.ts';

const checkpointTimeoutMs = 5_000;
/**
 * How long one step is retried. A run takes thousands of requests and starts from the beginning after a failure, so on
 * overloaded servers it would never finish if a single timeout ended it.
 */
const stepTimeoutMs = 120_000;
const concurrentCopies = 8;
/**
 * Returns the interval between erasure runs: ten times the last run's duration, but between 10 seconds and 10 minutes.
 */
const intervalMs = (durationMs: number): number => Math.min(600_000, Math.max(10_000, 10 * durationMs));
/** A stopping process lets a running erasure continue for this long, and then leaves it to the shard's next owner. */
const closeGraceMs = 5_000;

/** Erases the deleted records of one pair of streams. */
export class StreamPairEraser implements ShardErasure {
  readonly compaction: CompactionPolicy;
  readonly #context: LayoutContext;
  readonly #pairNumber: number;
  readonly #logs: Stream;
  readonly #records: Stream;
  readonly #eraser: Eraser;
  /** The shards that await the next erasure run, each with the random id in its stored marker. */
  readonly #pendingMarkers = new Map<number, string>();
  /** Whether the last run was a successful compaction. A long pause after one would only let tombstones pile up. */
  #wasRunAmortised = false;
  #abortAtMs = Number.POSITIVE_INFINITY;

  constructor(context: LayoutContext, pair: number) {
    const { broker, address, clock, reporter } = context;
    this.#context = context;
    this.#pairNumber = pair;
    this.#logs = broker.stream(describeLogStream(address, pair).config.name);
    this.#records = broker.stream(describeRecordStream(address, pair).config.name);
    this.#eraser = new Eraser({
      clock,
      reporter,
      intervalMs: (durationMs) => intervalMs(this.#wasRunAmortised ? 0 : durationMs),
      erase: () => this.#erase(),
    });
    this.compaction = new CompactionPolicy(context, pair, () => this.#eraser.schedule());
  }

  /**
   * Runs a deletion and schedules its erasure. A marker is stored first, so that the next owner finishes the erasure if
   * this process dies after the deletion.
   */
  async eraseAfter(shard: number, deletion: () => Promise<unknown>): Promise<void> {
    const data = this.#context.random.bytes(erasureMarkerBytes);
    await this.#records.append({ subject: this.#markerSubject(shard), data }).catch(ignoreStoreFullError);
    await deletion();
    this.#schedule(shard, data);
  }

  /** Finishes an erasure or a compaction that an earlier owner left unfinished. */
  resume(shard: number): void {
    this.compaction.scheduleCheck();
    void this.#eraser
      .findMarker(() => this.#records.last(this.#markerSubject(shard)))
      .then((marker) => marker && this.#schedule(shard, marker.data));
  }

  /** Waits briefly for a running erasure. */
  erased(): Promise<void> {
    return this.#eraser.erased();
  }

  close(): Promise<void> {
    this.#abortAtMs = this.#context.clock.elapsed() + closeGraceMs;
    this.compaction.close();
    return this.#eraser.close();
  }

  #markerSubject(shard: number): string {
    return shardNames(this.#context.address, shard).erasure;
  }

  #schedule(shard: number, marker: Uint8Array): void {
    this.#pendingMarkers.set(shard, toHex(marker));
    this.#eraser.schedule();
  }

  #retryStep<T>(step: () => Promise<T>): Promise<T> {
    const { clock } = this.#context;
    return retry(step, {
      clock,
      withinMs: stepTimeoutMs,
      isWanted: () => clock.elapsed() < this.#abortAtMs,
      isTransient: (error) => isBrokerFailure(error, 'timeout', 'unavailable'),
    });
  }

  /** Every request of an erasure can be repeated. Large filler is left out, because `writeFiller` shrinks it first. */
  #withRetries(stream: Stream): ErasedStream {
    return {
      append: (message, condition) =>
        condition === undefined && message.data.length > fillerMessageBytes.nearLimit
          ? stream.append(message)
          : this.#retryStep(() => stream.append(message, condition)),
      get: (seq) => this.#retryStep(() => stream.get(seq)),
      last: (subject) => this.#retryStep(() => stream.last(subject)),
      next: async (after, filter) => {
        this.#throwIfAborted();
        return this.#retryStep(() => stream.next(after, filter));
      },
      purge: (filter, upTo) => this.#retryStep(() => stream.purge(filter, upTo)),
      remove: (seq) => this.#retryStep(() => stream.remove(seq)),
      state: (filter) => this.#retryStep(() => stream.state(filter)),
    };
  }

  async #erase(): Promise<void> {
    const records = this.#withRetries(this.#records);
    const markersAtStart = [...this.#pendingMarkers];
    const isErasure = markersAtStart.length > 0;
    this.#wasRunAmortised = false;
    // The logs come first, because their checkpoints remove the deleted records from the record stream.
    if (isErasure) await this.#compactLogStream();
    if (isErasure) await this.#retryStep(() => this.#records.discardFailedBatches());
    await this.compaction.run(() => this.#compactRecordStream(isErasure), isErasure);
    this.#wasRunAmortised = !isErasure;
    for (const [shard, id] of markersAtStart) {
      const marker = await records.last(this.#markerSubject(shard));
      // Remove the erasure marker only if it is unchanged. A newer marker belongs to a deletion that this run may not
      // cover.
      if (marker !== undefined && toHex(marker.data) === id) await records.remove(marker.seq);
      if (this.#pendingMarkers.get(shard) === id) this.#pendingMarkers.delete(shard);
    }
  }

  #throwIfAborted(): void {
    if (this.#context.clock.elapsed() > this.#abortAtMs)
      throw new BrokerError('unavailable', 'the process stopped during the erasure');
  }

  /** Starts a new file, and empties the older ones by checkpointing every log that has an entry in them. */
  async #compactLogStream(): Promise<void> {
    const { address } = this.#context;
    const logs = this.#withRetries(this.#logs);
    const subject = `${describeLogStream(address, this.#pairNumber).root}.filler`;
    let previousSeq = 0;
    const filler = await writeFiller(this.#context, logs, subject, async (message) => {
      const seq = await logs.append(message);
      // Remove each filler message explicitly, because nats-server 2.9 keeps counting purged messages against the
      // account.
      if (previousSeq > 0) await logs.remove(previousSeq);
      previousSeq = seq;
      return seq;
    });
    await visitMessagesInOldFiles(logs, filler, async (message) => {
      // Remove any padding that a failed erasure left behind. Every other message is a log entry, and needs a
      // checkpoint.
      await (message.subject === subject ? logs.remove(message.seq) : this.#checkpointLog(message));
    });
    await logs.remove(filler.endSeq);
  }

  /** Starts a new file, copies the live messages to it, and drops the tombstones that remain in the older files. */
  async #compactRecordStream(isErasure: boolean): Promise<void> {
    const { address } = this.#context;
    const records = this.#withRetries(this.#records);
    const subject = shardNames(address, this.#pairNumber).filler;
    // An erasure needs a filler of its own, because the erased record may follow an earlier one.
    const unfinishedFiller = isErasure ? undefined : await findUnfinishedFiller(records, subject);
    const filler =
      unfinishedFiller ?? (await writeFiller(this.#context, records, subject, (message) => records.append(message)));
    const copyToNewFile = async (message: StoredMessage): Promise<void> => {
      this.#throwIfAborted();
      if (isObsoleteTombstone(message, filler)) return;
      // This is the record's only copy, so it must not be written with `replaceAll`.
      await records.append(withCopyHeaders(message), { lastSubjectSeq: message.seq }).catch((error: unknown) => {
        // A conflict means that a checkpoint has replaced the message, so it no longer needs to be copied.
        if (!isBrokerFailure(error, 'conflict')) throw error;
      });
    };
    await visitMessagesInOldFiles(records, filler, copyToNewFile, {
      reads: concurrentCompactionReads,
      visits: concurrentCopies,
    });
    await dropTombstones(records, filler);
  }

  /** Has the log that holds this entry checkpointed: by its owner, or by this process if it has none. */
  async #checkpointLog({ subject, seq }: StoredMessage): Promise<void> {
    const { broker, address, clock } = this.#context;
    this.#throwIfAborted();
    const [name = '', shard] = subject.split('.').slice(-2);
    const logAddress = { cluster: address.cluster, name };
    const attempt = async (): Promise<void> => {
      await broker
        .request(checkpointSubject(logAddress, Number(shard)), new Uint8Array(), checkpointTimeoutMs)
        .catch((error: unknown) => {
          if (!isBrokerFailure(error, 'unavailable')) throw error;
          return this.#checkpointUnownedShard(logAddress, Number(shard));
        });
      if ((await this.#logs.get(seq)) !== undefined)
        throw new BrokerError('unavailable', `the commit log ${subject} was not checkpointed`);
    };
    await retry(attempt, { clock, withinMs: stepTimeoutMs, isWanted: () => clock.elapsed() < this.#abortAtMs });
  }

  async #checkpointUnownedShard(address: ActorAddress, number: number): Promise<void> {
    const { broker, clock } = this.#context;
    const newestEntry = await readNewestEntry(this.#logs, shardNames(address, number).log);
    // Use the shard count in the log if possible, because it differs from the registry's count once resharding has
    // retired the log.
    const storedShardCount = hasReliableShardCount(newestEntry)
      ? newestEntry.shardCount
      : await new LayoutRegistry(broker, address, clock).storedShardCount();
    const context = { ...this.#context, address: { ...address, storedShardCount } };
    const options = { number, timeoutMs: checkpointTimeoutMs + challengeMs, challengesOwner: true };
    await checkpointUnowned(context, options).catch((error: unknown) => {
      // The owner is alive, and the caller checks whether it has checkpointed the log.
      if (!(error instanceof LeaseLostError)) throw error;
    });
  }
}
