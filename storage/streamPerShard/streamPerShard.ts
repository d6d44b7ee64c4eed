/**
 * Stores keyed actors in the layout of versions 0.3 and 0.4: each shard is one stream with one fenced writer. It holds
 * one message for each record (an actor's state), on a subject that ends with the token (the actor's encoded key).
 * Namespaces keep this layout until they are migrated.
 *
 * A deleted record leaves a tombstone. A compaction removes tombstones and erased data from the disk: it writes padding
 * (filler) until the server starts a new file, and then copies the live messages (`distributed/space/tombstones.ts`).
 */
import { utf8 } from '../../protocol/bytes.ts';
import type { CommitWaiter, RecordChange, StoredRecord } from '../actorStorage.ts';
import type { NewMessage, ReplicaView, StoredMessage, Stream } from '../broker.ts';
import { CommitPause } from '../distributed/commitPause.ts';
import { StaleStreamGuard } from '../distributed/deposedLeader.ts';
import {
  claimSubject,
  dueHeader,
  hangReportSubject,
  recordPrefix,
  recordSubject,
  shardConfig,
  shardNumbersOf,
  shardStream,
  shardSubject,
} from '../distributed/layout.ts';
import type { LayoutContext } from '../distributed/layoutContext.ts';
import { outdatedError, readConsistent, readUntilCurrent } from '../distributed/provenRead.ts';
import { readAll } from '../distributed/readAll.ts';
import { ClockSkewCorrector } from '../distributed/recordTime.ts';
import type { Layout, ShardStore, ShardStoreOptions, StoredClaim } from '../distributed/shardStore.ts';
import {
  Eraser,
  type Filler,
  ignoreStoreFullError,
  visitMessagesInOldFiles,
  withCopyHeaders,
  writeFiller,
} from '../distributed/space/secureErasure.ts';
import { SpaceReserve } from '../distributed/space/spaceReserve.ts';
import {
  dropTombstones,
  isObsoleteTombstone,
  TombstoneCounter,
  tombstoneHeader,
  tombstoneHeaders,
} from '../distributed/space/tombstones.ts';
import { FencedWriter } from '../distributed/writer.ts';
import { correctDueMs } from '../dueTimes.ts';
import { RecordReader } from './recordReader.ts';

/** This header marks the claim of an owner that holds no read lease. */
const noLeaseHeader = 'Isochron-No-Lease';
const erasureIntervalMs = 600_000;
/**
 * The fraction of a stream's size limit reserved for deletions and claims. It is small, because each replaces a
 * message.
 */
const reservedFraction = 0.01;

/** The compare-and-set covers only `lastSeq`, so an older claim from a deposed leader could hide a live owner. */
const readClaim = async ({ broker, address, clock }: LayoutContext, number: number, lastSeq: number) => {
  const stream = broker.stream(shardStream(address, number));
  const subject = claimSubject(address, number);
  const isCurrent = (view: ReplicaView): boolean => view.messages.size === 0 || view.lastSeq >= lastSeq;
  const proven = lastSeq > 0 ? await readConsistent(stream, clock, { subjects: [subject], isCurrent }) : undefined;
  return proven?.get(subject) ?? stream.last(subject);
};

export const streamPerShard = (context: LayoutContext): Layout => {
  const { broker, address, clock, reporter, watermarks } = context;
  const records = new RecordReader(broker, address, clock, reporter, watermarks);
  const commitPause = new CommitPause(context);
  return {
    createStreams: async () => {
      const configs = shardNumbersOf(address).map((number) => shardConfig(address, number));
      // Creating the streams one after another would take half a minute on three servers.
      await Promise.all(
        configs.map(async (config) => (await watermarks.mayCreate(config.name)) && broker.createStream(config)),
      );
    },
    records,
    commitPause,
    hungSubjects: shardNumbersOf(address).map((number) => hangReportSubject(address, number)),
    openShard: async (options) => {
      const config = shardConfig(address, options.number);
      const lastSeq = await watermarks.verify(config.name);
      if (lastSeq === undefined) await broker.createStream(config);
      const claim = await readClaim(context, options.number, lastSeq ?? 0);
      return new StreamShard(context, options, {
        owner: Buffer.from(claim?.data ?? []).toString(),
        seq: lastSeq ?? 0,
        mayHoldReadLease: claim?.header(noLeaseHeader) === undefined,
      });
    },
    close: async () => {
      records.close();
      commitPause.close();
    },
  };
};

interface OldMessage {
  readonly seq: number;
  readonly isTombstone: boolean;
}

class StreamShard implements ShardStore {
  readonly stream: Stream;
  readonly writer: FencedWriter;
  readonly reserve: SpaceReserve;
  readonly fenceName: string;
  readonly relaySubject: string;
  readonly previousClaim: StoredClaim;
  readonly #context: LayoutContext;
  readonly #number: number;
  readonly #subject: string;
  /** A message on this subject means that an erasure is pending. */
  readonly #erasureSubject: string;
  readonly #clockSkew: ClockSkewCorrector;
  readonly #eraser: Eraser;
  readonly #tombstones: TombstoneCounter;
  #erasureCount = 0;
  readonly #staleReadGuard: StaleStreamGuard;
  #claim: Omit<StoredClaim, 'seq'> = { owner: '', mayHoldReadLease: false };
  /** The last sequence number of each subject that was written since the running compaction began. */
  #writtenDuringCompaction: Map<string, number> | undefined;

  constructor(context: LayoutContext, options: ShardStoreOptions, previousClaim: StoredClaim) {
    const { broker, address, reporter } = context;
    const { number, claimId, clock } = options;
    const stream = broker.stream(shardStream(address, number));
    this.stream = stream;
    this.writer = new FencedWriter(
      { ...options, stream, reporter, id: claimId, name: address.name },
      previousClaim.seq,
    );
    this.fenceName = `${address.name}.${number}`;
    this.relaySubject = `${shardSubject(address, number)}.relay`;
    this.previousClaim = previousClaim;
    this.#context = context;
    this.#number = number;
    this.#subject = shardSubject(address, number);
    this.#erasureSubject = `${this.#subject}.forgotten`;
    this.#staleReadGuard = new StaleStreamGuard(stream, () => this.#checkForRollback());
    this.#clockSkew = new ClockSkewCorrector(clock, claimId);
    this.#eraser = new Eraser({ clock, reporter, erase: () => this.#erase(), intervalMs: () => erasureIntervalMs });
    this.reserve = new SpaceReserve(context, shardStream(address, number), reservedFraction);
    this.#tombstones = new TombstoneCounter(broker, stream, () => this.#eraser.schedule());
  }

  /** Returns what a watchdog last stored about a hung handler, before it killed the shard's owner. */
  async readHangReport(): Promise<Uint8Array | undefined> {
    return (await this.stream.last(hangReportSubject(this.#context.address, this.#number)))?.data;
  }

  /** Writes the claim, a message with the owner's id. The first call fences all earlier owners. */
  setOwner(owner: string, mayHoldReadLease: boolean): Promise<number> {
    this.#claim = { owner, mayHoldReadLease };
    const headers = mayHoldReadLease ? undefined : { [noLeaseHeader]: '1' };
    return this.#write({ subject: claimSubject(this.#context.address, this.#number), data: utf8(owner), headers });
  }

  async #write(message: NewMessage, waiter?: CommitWaiter): Promise<number> {
    const seq = await this.writer.write(message, waiter);
    this.#writtenDuringCompaction?.set(message.subject, seq);
    return seq;
  }

  /** Resumes an erasure that an earlier owner left unfinished, without waiting for it. */
  async load(): Promise<void> {
    void this.#eraser
      .findMarker(() => this.stream.last(this.#erasureSubject))
      .then((marker) => marker && this.#eraser.schedule());
  }

  /** Throws if the stream has lost acknowledged writes. */
  verifyWatermark(): Promise<unknown> {
    return this.#context.watermarks.verify(shardStream(this.#context.address, this.#number));
  }

  async get(token: string): Promise<StoredRecord | undefined> {
    const message = await this.#readCurrent(recordSubject(this.#context.address, token));
    if (message === undefined || message.data.length === 0) return undefined;
    return { data: message.data, aheadMs: this.#clockSkew.writerClockAheadMs(message) };
  }

  /** Reads a subject's last message. It throws rather than answer from a replica that lacks this owner's writes. */
  async #readCurrent(subject: string): Promise<StoredMessage | undefined> {
    const { address, clock } = this.#context;
    const expectedSeq = this.writer.lastSeq;
    const provenMessages = await readConsistent(this.stream, clock, {
      subjects: [...new Set([subject, claimSubject(address, this.#number)])],
      isCurrent: ({ lastSeq }) => lastSeq >= expectedSeq,
      onOutdated: () => this.#checkForRollback(),
    });
    return provenMessages === undefined ? this.#staleReadGuard.read(subject, expectedSeq) : provenMessages.get(subject);
  }

  /**
   * Rewrites the claim. After a rollback its compare-and-set fails, so the shard is claimed again and the loss is
   * reported.
   */
  #checkForRollback(): Promise<unknown> {
    return this.setOwner(this.#claim.owner, this.#claim.mayHoldReadLease);
  }

  async commit({ token, data, dueMs, erases = false, waiter }: RecordChange): Promise<void> {
    const subject = recordSubject(this.#context.address, token);
    const headers = data === undefined ? tombstoneHeaders : this.#clockSkew.recordHeaders(dueMs);
    if (erases) this.#erasureCount++;
    // Mark the erasure as pending first, so that the next owner finishes it if this process dies after the write.
    if (erases)
      await this.#write({ subject: this.#erasureSubject, data: new Uint8Array() }).catch(ignoreStoreFullError);
    const seq = await this.#write({ subject, data: data ?? new Uint8Array(), headers }, waiter);
    this.#raiseWatermark(seq);
    this.#staleReadGuard.noteWritten(subject, { seq, isDeletion: data === undefined });
    if (data === undefined) this.#tombstones.add(1);
    if (erases) this.#eraser.schedule();
  }

  /**
   * Raises the watermark, the saved sequence number that reveals a later rollback, after a record was written. Claims
   * do not raise it, because losing a claim loses no data.
   */
  #raiseWatermark(seq: number): void {
    const { watermarks, address } = this.#context;
    if (!this.writer.hasEnded) watermarks.raise(shardStream(address, this.#number), seq);
  }

  /** Scans all records' headers, and returns when each actor must next be activated. It also counts the tombstones. */
  async dueTimes(): Promise<ReadonlyMap<string, number>> {
    const { address, clock } = this.#context;
    const dueTimes = new Map<string, number>();
    const prefix = recordPrefix(address, this.#number);
    let lastRecordSeq = 0;
    const { lastSeq } = this.writer;
    const reachedSeq = await readAll(this.stream, { clock, from: 1, headersOnly: true, lastSeq }, (message) => {
      if (!message.subject.startsWith(prefix)) return;
      lastRecordSeq = message.seq;
      if (message.header(tombstoneHeader) !== undefined) this.#tombstones.add(1);
      const dueMs = message.header(dueHeader);
      if (dueMs !== undefined)
        dueTimes.set(
          message.subject.slice(prefix.length),
          correctDueMs(Number(dueMs), this.#clockSkew.writerClockAheadMs(message)),
        );
    });
    if (reachedSeq < lastSeq) {
      await this.#checkForRollback();
      throw outdatedError();
    }
    // Raise the watermark, because the previous owner may have died before saving it, and releases up to 0.4 saved
    // none.
    this.#raiseWatermark(lastRecordSeq);
    return dueTimes;
  }

  /** Waits briefly for a running erasure. */
  erased(): Promise<void> {
    return this.#eraser.erased();
  }

  /** Lets a running erasure finish before a graceful release, and starts no other. */
  finish(): Promise<void> {
    return this.#eraser.close();
  }

  /** Stops writing at once, because another process may own the shard. */
  end(): void {
    this.writer.end();
    void this.#eraser.close();
  }

  /** Compacts the stream, and then removes the marker: the message which says that an erasure is pending. */
  async #erase(): Promise<void> {
    const erasureCount = this.#erasureCount;
    const copiedTombstoneCount = await this.#compact();
    // Compact again if tombstones were copied to the new files, because their subjects contain the keys of erased
    // actors.
    if (copiedTombstoneCount > 0 && (await this.stream.last(this.#erasureSubject)) !== undefined) await this.#compact();
    const marker = await this.stream.last(this.#erasureSubject);
    // Keep the marker if another erasure was requested during this run, because that record may be in one of the new
    // files.
    if (marker !== undefined && erasureCount === this.#erasureCount) await this.stream.remove(marker.seq);
  }

  /** Rewrites the stream, and returns the number of tombstones that it had to copy because a purge is not safe. */
  async #compact(): Promise<number> {
    const { stream, writer } = this;
    const { broker } = this.#context;
    const writtenSeqs = new Map<string, number>();
    this.#writtenDuringCompaction = writtenSeqs;
    try {
      const filler = await writeFiller(this.#context, stream, `${this.#subject}.filler`, (message) =>
        this.#write(message),
      );
      const copies: number[] = [];
      for (const [subject, { seq, isTombstone }] of await this.#listOldMessages(filler)) {
        if (isTombstone && broker.fencesSubjects) continue;
        const copySeq = await writer.writeComputed(async () => {
          const message = await stream.get(seq);
          const isReplaced = (writtenSeqs.get(subject) ?? 0) > seq;
          return message === undefined || isReplaced ? undefined : withCopyHeaders(message);
        });
        if (copySeq !== undefined && isTombstone) copies.push(copySeq);
      }
      await dropTombstones(broker, stream, filler, copies);
      this.#tombstones.resetThreshold();
      return copies.length;
    } finally {
      this.#writtenDuringCompaction = undefined;
    }
  }

  /**
   * Lists the newest message of each subject before the end of the filler. Nothing may be copied until the list is
   * complete, because a deposed leader can return a message whose replacement appears later in the stream.
   */
  async #listOldMessages(filler: Filler): Promise<ReadonlyMap<string, OldMessage>> {
    const { firstSeq } = await readUntilCurrent(
      this.#context.clock,
      () => this.stream.state(),
      ({ lastSeq }) => lastSeq >= filler.endSeq,
    );
    const messages = new Map<string, OldMessage>();
    await visitMessagesInOldFiles(this.stream, filler, async (message) => {
      const { subject, seq } = message;
      // A deposed leader may also have records whose tombstones an earlier compaction has removed.
      if (seq >= firstSeq) messages.set(subject, { seq, isTombstone: isObsoleteTombstone(message, filler) });
    });
    return messages;
  }
}
