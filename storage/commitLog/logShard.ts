/**
 * One shard in the commit-log layout. A commit is durable once it is in the shard's log. In the background, checkpoints
 * copy the logged records to the record stream and trim the log, so a new owner replays only a short tail.
 */

import { utf8 } from '../../protocol/bytes.ts';
import { coalesced } from '../../timing/promises.ts';
import type { RecordChange, StoredRecord } from '../actorStorage.ts';
import { BrokerError, isBrokerFailure, type Stream, type Subscription } from '../broker.ts';
import { ballastOf } from '../distributed/ballast.ts';
import { UnprovenRecords } from '../distributed/deposedLeader.ts';
import { claimSubject, shardCount } from '../distributed/layout.ts';
import { outdatedError } from '../distributed/provenRead.ts';
import { RecordTime } from '../distributed/recordTime.ts';
import type { LayoutContext, ShardStoreOptions } from '../distributed/shardStore.ts';
import { streamFullError } from '../distributed/spaceReserve.ts';
import { StorageLostError } from '../distributed/watermarks.ts';
import { FencedWriter } from '../distributed/writer.ts';
import { nextRound, type Round } from './checkpointRound.ts';
import type { StoredEntry } from './logEntry.ts';
import { type LoggedChange, LogTail, messageBytes, readHead } from './logTail.ts';
import { LogWriter } from './logWriter.ts';
import { checkpointSubject, indexHeader, pairOf, type ShardNames, shardNames } from './names.ts';
import { adoptCheckpoint, readCheckpointed } from './readCheckpointed.ts';
import { RecordStream, type RecordVersion } from './recordStream.ts';
import { LayoutRegistry } from './registry.ts';
import { createStreams } from './streams.ts';

/**
 * A checkpoint starts between once and twice this long after a change, or when the tail has reached a quarter of its
 * limit. The shards are staggered, because events and timers would queue up behind the writes of all of them.
 */
const checkpointDelayMs = 5_000;
const checkpointShare = 1 / 4;
const retryMs = 500;
/** The size of a round in a full store, which has to fit into the space that the ballast lends. */
const smallRoundBytes = 16_000;
/** An idle shard still logs its ownership probes, which are purged in batches of this size. */
const purgeEntries = { unlimited: 64, limited: 4 };

interface LogShardOptions extends ShardStoreOptions {
  /** Called with the number of deletions that a checkpoint has saved. */
  readonly onDeleted?: (count: number) => void;
}

export class LogShard {
  readonly stream: Stream;
  readonly writer: FencedWriter;
  readonly fenceName: string;
  readonly previousOwner: string;
  readonly #context: LayoutContext;
  readonly #options: LogShardOptions;
  readonly #names: ShardNames;
  readonly #time: RecordTime;
  readonly #tail: LogTail;
  readonly #log: LogWriter;
  readonly #recordStream: Stream;
  readonly #unproven: UnprovenRecords;
  readonly #records: RecordStream;
  #requests: Subscription | undefined;
  #isLoaded = false;
  #isFinished = false;
  #checkpoints: Promise<void> = Promise.resolve();
  #isCheckpointing = false;
  #timer: object | undefined;
  #isBackingOff = false;
  #isSizeLimited = false;
  /** It is set from the time that a checkpoint finds the store full until one succeeds. */
  #refusal: BrokerError | undefined;
  #purgedIndex: number;

  private constructor(context: LayoutContext, options: LogShardOptions, head: StoredEntry) {
    const { broker, address, clock, reporter, watermarks } = context;
    const { number, claimId } = options;
    const names = shardNames(address, number);
    const [stream, subject] = [broker.stream(names.logs.name), names.log];
    const time = new RecordTime(clock, claimId);
    const writer = new FencedWriter(
      { ...options, stream, subject, clock, reporter, id: claimId, name: address.name },
      head.seq,
    );
    const onAppended = (entry: StoredEntry): void => this.#appended(entry);
    this.stream = stream;
    this.writer = writer;
    this.fenceName = `${address.name}.log-${number}`;
    this.previousOwner = head.owner;
    this.#context = context;
    this.#options = options;
    this.#names = names;
    this.#time = time;
    this.#tail = new LogTail(stream, subject);
    const { maxPayload } = broker;
    const lastCheckpoint = () =>
      [watermarks.generationOf(names.savedSource), watermarks.markOf(names.savedSource)] as const;
    this.#log = new LogWriter(
      { writer, subject, clock, time, maxPayload, onAppended, lastCheckpoint },
      head,
      this.#tail,
    );
    this.#recordStream = broker.stream(names.records.name);
    this.#unproven = new UnprovenRecords(
      this.#recordStream,
      context,
      coalesced(() => this.verify()),
    );
    this.#records = new RecordStream(this.#recordStream, names.recordPrefix, (record, knownSeq) =>
      readCheckpointed(context, names, record, () => this.#unproven.read(record, knownSeq)),
    );
    this.#purgedIndex = head.savedIndex - (head.savedIndex % purgeEntries.unlimited);
  }

  /** @throws StorageLostError */
  static async open(context: LayoutContext, options: LogShardOptions): Promise<LogShard> {
    const { broker, address, watermarks } = context;
    const names = shardNames(address, options.number);
    await watermarks.refresh();
    const sources = [names.logs.name, names.records.name, names.savedSource, names.logSource];
    const [logs, records, saved] = await Promise.all(sources.map((source) => watermarks.verifyKnown(source)));
    const loss =
      (logs === undefined || records === undefined) && (await createStreams(context, [names.logs, names.records]));
    if (loss) throw loss;
    // The guards against earlier releases were deleted with their stream.
    if (logs === undefined && pairOf(options.number) === 0)
      await new LayoutRegistry(broker, address, context.clock).restoreGuards();
    const expected = watermarks.markOf(names.logSource);
    const head = await readHead(broker.stream(names.logs.name), names.log);
    // The claim is fenced against this head, so a rollback since the verification would otherwise go unnoticed.
    if (head.seq < expected) {
      await watermarks.verify(names.logSource);
      throw new BrokerError('unavailable', 'the server returned an outdated commit log');
    }
    const shard = new LogShard(context, options, head);
    // The previous owner may have died before it saved its marks.
    if (head.changedIndex > 0) shard.#noteLogged(head.seq);
    shard.#noteSaved(saved ?? 0);
    // The claim's compare-and-set will prove that this head, and so its checkpoint, is the latest.
    await adoptCheckpoint(context, names, head);
    if (watermarks.markOf(names.savedSource) > (saved ?? 0)) await shard.verify();
    return shard;
  }

  async readHung(): Promise<Uint8Array | undefined> {
    return (await this.#recordStream.last(this.#names.hung))?.data;
  }

  setOwner(owner: string): Promise<number> {
    return this.#log.update({ owner }).catch(async (error: unknown) => {
      // Earlier probes may make room for the next attempt.
      if (isBrokerFailure(error, 'full')) await this.#purge();
      throw error;
    });
  }

  async load(): Promise<void> {
    const { broker, address, reporter } = this.#context;
    const { number } = this.#options;
    const { head } = this.#log;
    // Owners do not subscribe to their logs, so a previous owner that is still alive learns of the claim from this.
    broker.publish(claimSubject(address, number), utf8(head.owner));
    await Promise.all([this.#tail.load(head), this.#fitLog()]);
    if (this.#isSizeLimited) await this.#purge();
    this.#isLoaded = true;
    for (const damage of this.#tail.damages) reporter.failed('replay', damage);
    this.#requests = broker.subscribe(checkpointSubject(address, number), (request) => {
      // The requester reads the log to learn the outcome, and `checkpoint` reports a failure.
      const respond = (): void => request.respond();
      this.checkpoint().then(respond, respond);
    });
    this.#schedule();
  }

  /** The two streams are flushed independently, so a power cut may roll back the records and leave the log intact. */
  async verify(): Promise<void> {
    const { watermarks } = this.#context;
    const { saved, savedSource } = this.#names;
    const expected = watermarks.markOf(savedSource);
    if (expected === 0 || ((await this.#recordStream.last(saved))?.seq ?? 0) >= expected) return;
    await watermarks.verify(savedSource);
    throw outdatedError();
  }

  async get(token: string): Promise<StoredRecord | undefined> {
    const change = this.#tail.changes.get(token);
    if (change !== undefined) return change.data && { data: change.data, aheadMs: this.#aheadMsOf(change) };
    const message = await this.#records.get(token);
    return message && { data: message.data, aheadMs: this.#time.aheadMsOf(message) };
  }

  async commit(change: RecordChange): Promise<void> {
    await this.#log.commit(change);
  }

  /** Returns the due time of each record in the tail, which is undefined if the record has none. */
  loggedDueTimes(): ReadonlyMap<string, number | undefined> {
    const dueOf = (change: LoggedChange) => change.dueMs && change.dueMs - this.#aheadMsOf(change);
    return new Map(Array.from(this.#tail.changes, ([token, change]) => [token, dueOf(change)]));
  }

  /** Leaves the tail to the next owner, so that a handover does not wait for a checkpoint. */
  async finish(): Promise<void> {
    this.#isFinished = true;
    this.#requests?.unsubscribe();
    if (this.#timer !== undefined) this.#context.clock.cancel(this.#timer);
  }

  end(): void {
    void this.finish();
    this.#log.end();
  }

  /** Moves everything that is logged now to the record stream, and purges it from the log. */
  checkpoint(): Promise<void> {
    return this.#unproven.withoutWaiting(() => this.#checkpoint());
  }

  #checkpoint(): Promise<void> {
    const { reporter } = this.#context;
    const run = this.#checkpoints.then(async () => {
      this.#isCheckpointing = true;
      const target = this.#log.head;
      const refusal = this.#refusal;
      do await (refusal ? this.#saveInFullStore(target, refusal) : this.#saveRound(nextRound(this.#tail, target)));
      while (this.#log.head.savedIndex < target.index && !this.#isFinished);
      this.#refusal = undefined;
      if (this.#isSizeLimited) await this.#fitLog();
    });
    this.#checkpoints = run
      .then(
        () => reporter.succeeded('checkpoint'),
        (error: unknown) => this.#checkpointFailed(error),
      )
      .then(() => {
        this.#isCheckpointing = false;
        this.#schedule();
      });
    return run;
  }

  async #fitLog(): Promise<void> {
    const state = await this.stream.state();
    this.#isSizeLimited = state.maxBytes !== undefined;
    this.#log.fitInto(state);
  }

  #checkpointFailed(error: unknown): void {
    if (this.writer.hasEnded || isBrokerFailure(error, 'missing') || error instanceof StorageLostError)
      this.#options.onLost();
    else if (!this.#isFinished) this.#context.reporter.failed('checkpoint', error);
    if (isBrokerFailure(error, 'full')) this.#refusal = error;
    this.#log.rejectBlocked(error);
    this.#isBackingOff = true;
    this.#startTimer(retryMs);
  }

  /** Frees what needs no copying, and then saves a round only if it can finish, because each attempt grows the log. */
  async #saveInFullStore(target: StoredEntry, refusal: BrokerError): Promise<void> {
    const ballast = ballastOf(this.#context);
    await this.#records.removeDeleted(this.#tail.changes);
    const superseded = nextRound(this.#tail, target, 0);
    if (superseded.upTo.index > this.#log.head.savedIndex) return ballast.spend(() => this.#saveRound(superseded));
    const round = nextRound(this.#tail, target, smallRoundBytes);
    const save = async (): Promise<void> => {
      const { bytes, maxBytes = Number.POSITIVE_INFINITY } = await this.#recordStream.state();
      if (bytes + round.bytes + messageBytes > maxBytes) throw streamFullError(this.#names.records.name);
      await this.#saveRound(round);
    };
    const hasOnlyDeletions = round.changes.every(([, { data }]) => data === undefined);
    await (hasOnlyDeletions ? ballast.spend(save) : ballast.lend(refusal, save));
  }

  async #saveRound({ changes, upTo }: Round): Promise<void> {
    const versions = changes.map(([token, change]) => this.#versionOf(token, change));
    if (versions.length > 0) {
      await this.verify();
      await this.#records.save(versions, () => this.#log.update());
      this.#options.onDeleted?.(versions.filter(({ data }) => data === undefined).length);
      // The next message would hide a rollback that has happened in the meantime.
      await this.verify();
      const savedSeq = await this.#recordStream.append({ subject: this.#names.saved, data: new Uint8Array() });
      this.#noteSaved(savedSeq);
      await this.#unproven.awaitStepDown(savedSeq, this.#log, () => !this.#isFinished);
      // The next owner repeats the checkpoint, and waits for the replica in turn.
      if (this.#isFinished) return;
    }
    await this.#log.update({ savedIndex: upTo.index, savedSeq: upTo.seq });
    await this.#purge();
  }

  #versionOf(token: string, change: LoggedChange): RecordVersion {
    return {
      token,
      data: change.data,
      headers: () => ({
        [indexHeader]: String(change.entry.index),
        ...this.#time.recordHeaders(change.dueMs, this.#aheadMsOf(change)),
      }),
    };
  }

  /** This needs no fence, because the log itself says that nobody needs these entries. */
  #purge(): Promise<void> {
    const { savedIndex, savedSeq } = this.#log.head;
    this.#purgedIndex = savedIndex;
    return this.stream.purge(this.#names.log, savedSeq);
  }

  #appended(entry: StoredEntry): void {
    const { reporter } = this.#context;
    if (!this.#isLoaded) return;
    this.#tail.add(entry);
    if (entry.changes.length > 0) this.#noteLogged(entry.seq);
    const batch = this.#isSizeLimited ? purgeEntries.limited : purgeEntries.unlimited;
    if (!this.#isCheckpointing && entry.savedIndex >= this.#purgedIndex + batch)
      this.#purge().then(
        () => reporter.succeeded('checkpoint'),
        (error: unknown) => this.#isFinished || reporter.failed('checkpoint', error),
      );
    this.#schedule();
  }

  #schedule(): void {
    const { fill } = this.#log;
    if (this.#isCheckpointing || this.#isBackingOff || fill === 0) return;
    if (fill >= checkpointShare) this.#startCheckpoint();
    else if (this.#timer === undefined) this.#startTimer(checkpointDelayMs * (1 + this.#options.number / shardCount));
  }

  #startTimer(delayMs: number): void {
    const { clock } = this.#context;
    if (this.#timer !== undefined) clock.cancel(this.#timer);
    if (!this.#isFinished) this.#timer = clock.after(delayMs, () => this.#startCheckpoint());
  }

  #startCheckpoint(): void {
    if (this.#timer !== undefined) this.#context.clock.cancel(this.#timer);
    this.#timer = undefined;
    this.#isBackingOff = false;
    if (this.#isFinished) return;
    this.#isCheckpointing = true;
    void this.#checkpoint();
  }

  #aheadMsOf({ dueMs, entry }: LoggedChange): number {
    return dueMs === undefined ? 0 : this.#time.aheadMsOf(entry.timestamp);
  }

  #noteLogged(seq: number): void {
    if (this.writer.hasEnded) return;
    for (const source of [this.#names.logSource, this.#names.logs.name]) this.#context.watermarks.note(source, seq);
  }

  #noteSaved(seq: number): void {
    if (this.writer.hasEnded) return;
    for (const source of [this.#names.savedSource, this.#names.records.name])
      this.#context.watermarks.note(source, seq);
  }
}
