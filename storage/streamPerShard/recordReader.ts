/**
 * Reads the records (actor states) of the layout with one stream per shard. It reads directly from the broker, so it
 * also works while no process owns them. After the first scan, it reads only what has changed. A record is addressed by
 * its token, which is the actor's encoded key.
 *
 * A compaction removes tombstones, so a scan can miss a deletion. If the stream has fewer subjects than the reader has
 * seen, the reader lists the subjects to find the deleted records.
 */
import type { Clock } from '../../timing/clock.ts';
import type { RecordSource, RecordVisitor } from '../actorStorage.ts';
import { type Broker, BrokerError, type StoredMessage, type Stream, undefinedIfMissing } from '../broker.ts';
import {
  type ActorAddress,
  readDueMs,
  readRecord,
  recordPrefix,
  recordSubject,
  shardNumbersOf,
  shardOf,
  shardStream,
  shardSubject,
} from '../distributed/layout.ts';
import { currentState, currentView } from '../distributed/provenRead.ts';
import { readAll, visitLastPerSubject } from '../distributed/readAll.ts';
import { RecordWatchers } from '../distributed/recordWatchers.ts';
import { copyHeader } from '../distributed/space/secureErasure.ts';
import type { Watermarks } from '../distributed/watermarks.ts';
import { StringSet } from '../offHeap/stringSet.ts';
import type { FailureReporter } from '../retry.ts';
import { forEachRow, type Turns, withoutPauses } from '../turns.ts';

/** A long timeout, because the replies to a scan's requests may be queued behind many scanned messages. */
const scanTimeoutMs = 10_000;
/** Each read of a shard needs a consumer, and has a batch of messages in flight. */
const concurrentReadsMax = 3;

interface ScannedShard {
  readonly number: number;
  readonly stream: Stream;
  readonly subjects: StringSet;
  lastSeq: number;
  /** Changes when an operator accepts a loss of the stream's data, after which the scan starts again. */
  generation: number;
}

export class RecordReader implements RecordSource {
  readonly #broker: Broker;
  readonly #address: ActorAddress;
  readonly #clock: Clock;
  readonly #createReader: () => RecordReader;
  readonly #watchers: RecordWatchers;
  readonly #watermarks: Watermarks;
  #shards: readonly ScannedShard[] | undefined;
  /** The last read of each queue. A shard's number selects its queue. */
  readonly #lastReads: Promise<unknown>[] = [];

  constructor(broker: Broker, address: ActorAddress, clock: Clock, reporter: FailureReporter, watermarks: Watermarks) {
    this.#watermarks = watermarks;
    this.#broker = broker;
    this.#createReader = () => new RecordReader(broker, address, clock, reporter, watermarks);
    this.#address = address;
    this.#clock = clock;
    this.#watchers = new RecordWatchers({
      broker,
      clock,
      reporter,
      read: async (token, seenSeq, needsProof) => {
        const message = await this.#read(token, seenSeq, needsProof);
        return message && { data: message.data, version: message.seq };
      },
      subscribe: (token, onWrite) => {
        const writes = broker.subscribe(recordSubject(address, token), (write) => {
          // Tombstones and the copies that a compaction writes are not new versions.
          if (write.data.length > 0 && write.header(copyHeader) === undefined) onWrite(write.data);
        });
        return () => writes.unsubscribe();
      },
    });
  }

  async get(token: string): Promise<Uint8Array | undefined> {
    return (await this.#read(token))?.data;
  }

  watch(token: string, onChange: (data: Uint8Array) => void): () => void {
    return this.#watchers.watch(token, onChange);
  }

  /** Visits all records, without affecting what the next `scan` visits. */
  scanOnce(visitor: RecordVisitor, turns: Turns): Promise<void> {
    const reader = this.#createReader();
    return reader.scan(visitor, turns).finally(() => reader.close());
  }

  /** Visits all records on the first call, and afterwards those that have changed since the previous call. */
  async scan(visitor: RecordVisitor, turns = withoutPauses): Promise<void> {
    this.#shards ??= shardNumbersOf(this.#address).map((number) => ({
      number,
      stream: this.#broker.stream(shardStream(this.#address, number), scanTimeoutMs),
      subjects: new StringSet(),
      lastSeq: 0,
      generation: 0,
    }));
    await this.#watermarks.refresh();
    // Wait for all shards even after a failure, so that the caller's next scan cannot overlap with this scan.
    const results = await Promise.allSettled(this.#shards.map((shard) => this.#scanShard(shard, visitor, turns)));
    for (const result of results) if (result.status === 'rejected') throw result.reason;
  }

  close(): void {
    this.#watchers.close();
  }

  /**
   * Reads a record. The check for lost data takes two more reads, so it runs only if the stream is missing or seems to
   * have been rolled back.
   * @param seenSeq the record's sequence number at an earlier read; a lower one suggests a rollback
   * @param needsProof whether the read must rule out a stale reply
   */
  async #read(token: string, seenSeq = 0, needsProof = true): Promise<StoredMessage | undefined> {
    const name = shardStream(this.#address, shardOf(token, this.#address));
    const stream = this.#broker.stream(name);
    const read = async () =>
      readRecord(needsProof ? await currentView(stream, this.#clock) : stream, this.#address, token);
    if (this.#watermarks.knownDataLoss(name) === undefined) {
      const result = await read().then((message) => ({ message }), undefinedIfMissing);
      if (result !== undefined && (result.message?.seq ?? seenSeq) >= seenSeq) return result.message;
    }
    return (await this.#watermarks.verify(name)) === undefined ? undefined : read();
  }

  async #scanShard(shard: ScannedShard, visitor: RecordVisitor, turns: Turns): Promise<void> {
    const { number, stream, subjects } = shard;
    const name = shardStream(this.#address, number);
    const expectedSeq = this.#watermarks.acknowledgedSeq(name);
    const generation = this.#watermarks.generationOf(name);
    const view = await currentView(stream, this.#clock).catch(undefinedIfMissing);
    const { lastSeq = 0, subjectCount = 0 } = (await view?.state().catch(undefinedIfMissing)) ?? {};
    if (lastSeq < expectedSeq) {
      await this.#watermarks.verify(name);
      throw new BrokerError('unavailable', `the stream ${name} changed while it was read`);
    }
    // Scan from the start if the stream was recreated or rolled back, because its sequence numbers are then reused.
    if (lastSeq < shard.lastSeq || generation !== shard.generation) shard.lastSeq = 0;
    shard.generation = generation;
    const prefix = recordPrefix(this.#address, number);
    const visit = (message: StoredMessage): void => {
      const { subject, data } = message;
      subjects.add(subject);
      if (!subject.startsWith(prefix)) return;
      if (data.length === 0) visitor.remove(subject.slice(prefix.length));
      else visitor.set(subject.slice(prefix.length), data, readDueMs(message));
    };
    const options = { clock: this.#clock, from: shard.lastSeq + 1, lastSeq, turns };
    const read = Promise.resolve(this.#lastReads[number % concurrentReadsMax]).then(() =>
      readAll(stream, options, visit),
    );
    // This shard's scan receives the error, which must not block the next read in the queue.
    this.#lastReads[number % concurrentReadsMax] = read.catch(() => undefined);
    const reachedSeq = await read;
    const listSubjects = () => currentState(stream, this.#clock, `${shardSubject(this.#address, number)}.>`);
    // The scan ended early, possibly on a stale replica, so read each subject from a replica that is known to be
    // current.
    if (view !== undefined && reachedSeq < view.readIndex)
      await visitLastPerSubject(view, Object.keys((await listSubjects()).subjects), reachedSeq, visit);
    shard.lastSeq = lastSeq;
    if (subjects.size <= subjectCount) return;
    const current = await listSubjects().catch(undefinedIfMissing);
    const lastRow = subjects.size - 1;
    // A removal moves the last row, so the rows are visited backwards.
    await forEachRow(turns, subjects.size, (offset) => {
      const subject = subjects.at(lastRow - offset);
      if (Object.hasOwn(current?.subjects ?? {}, subject)) return;
      subjects.deleteRow(lastRow - offset);
      if (subject.startsWith(prefix)) visitor.remove(subject.slice(prefix.length));
    });
  }
}
