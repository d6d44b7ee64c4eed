/**
 * The storage of a singleton (an actor that runs in one process at a time) on a broker: an inbox to which any process
 * appends, and a record that the lease holder writes.
 *
 * The record holds the actor's state and `handled`, the sequence number of the last inbox event that the state
 * reflects. Watermarks, the highest acknowledged sequence numbers, reveal a deleted or rolled-back inbox or record. The
 * singleton then stops until an operator restores the data or accepts the loss.
 */
import type { BusRandom } from '../../../bus/bus.ts';
import { encodeCbor } from '../../../bus/codec.ts';
import { LeaseLostError } from '../../../bus/errors.ts';
import { randomId } from '../../../protocol/bytes.ts';
import type { Clock } from '../../../timing/clock.ts';
import { crashWindowMs, type FencingToken, type Ownership, type StorageObserver } from '../../actorStorage.ts';
import {
  type Broker,
  BrokerError,
  isBrokerFailure,
  messageIdHeader,
  type NewMessage,
  type StoredMessage,
  type Stream,
  undefinedIfMissing,
} from '../../broker.ts';
import { consumeUntilAborted, type RetryOptions, retry } from '../../retry.ts';
import { Bucket, type BucketEntry, escapeKeyPart } from '../bucket.ts';
import { CommitPause } from '../commitPause.ts';
import { rereadIfOutdated } from '../deposedLeader.ts';
import { type ActorAddress, actorsBucket } from '../layout.ts';
import { Lease } from '../ownership/lease.ts';
import { ServerClock } from '../ownership/serverClock.ts';
import { currentState } from '../provenRead.ts';
import { getBallast } from '../space/ballast.ts';
import { StorageLostError, Watermarks } from '../watermarks.ts';
import { FencedWriter } from '../writer.ts';
import { InboxTrimmer, trimBatchSize } from './inboxTrimmer.ts';
import { IntegrityCheck } from './integrityCheck.ts';
import { singletonHeartbeats } from './singletonHeartbeats.ts';
import {
  decodeSingleton,
  inboxStream,
  inboxSubject,
  isDecodable,
  type SingletonRecord,
  stateKey,
} from './singletonRecord.ts';
import { SingletonStandIn } from './singletonStandIn.ts';
import { SingletonWatcher } from './singletonWatcher.ts';

export interface SingletonStoreOptions {
  readonly broker: Broker;
  readonly address: ActorAddress;
  /** The name of this process, for display. */
  readonly processName: string;
  /** How many events may be queued. */
  readonly capacity: number;
  readonly clock: Clock;
  readonly random: Pick<BusRandom, 'bytes'>;
  readonly observer: StorageObserver;
  /** Called when this process acquires the lease, and when a data loss ends while it holds the lease. */
  readonly onAcquired: () => void;
  /** Called when this process must stop running the actor, because it has lost the lease or data is lost. */
  readonly onLost: () => void;
  /** See `LeaseOptions.onDoubt`. */
  readonly onDoubt?: (isInDoubt: boolean) => void;
  /** Called with each committed record, whichever process wrote it. */
  readonly onCommitted: (record: SingletonRecord) => void;
}

/** What accompanies an event in the inbox. */
export interface InboxHeaders {
  /** A deduplication id, for an event that may be sent again. */
  readonly id?: string | undefined;
  /** The W3C trace context in which the event was sent. */
  readonly traceparent?: string | undefined;
  /** The ids of earlier events that will never be resent. Only outboxes report these, and not in releases up to 0.5. */
  readonly settled?: readonly string[] | undefined;
  /** Describes the dead letter from which the event was resent. Releases up to 0.7 omit it. */
  readonly resent?: string | undefined;
  /** Whether the sender waits to learn what the event did. Releases up to 0.7 omit it. */
  readonly wantsReport?: boolean | undefined;
  /** Whether the sender waits only for the event's outcome. Releases up to 0.11 take this for `wantsReport`. */
  readonly wantsOutcome?: boolean | undefined;
}

export interface InboxEvent extends InboxHeaders {
  readonly seq: number;
  readonly data: Uint8Array;
  readonly id: string;
  readonly storedMs: number;
}

/**
 * The sequence number of a stored event, or the reason why there is none: the inbox is full (`overflow`), the singleton
 * has lost data (`lost`), or the event may or may not be stored (`unknown`).
 */
type EnqueueOutcome = number | 'overflow' | 'lost' | 'unknown';

/** One period in which this process holds the lease. */
export interface SingletonClaim extends Ownership {
  readonly record: SingletonRecord;
  /** Returns how far this process's clock is ahead of the server's clock. */
  clockAheadMs(): number;
  /** @throws LeaseLostError */
  commit(record: SingletonRecord): Promise<void>;
}

const settledHeader = 'Isochron-Settled';
const resentHeader = 'Isochron-Resent';
const reportHeader = 'Isochron-Report';
const outcomeOnly = 'outcome';
/** How long an append is retried if its sender will repeat it anyway, or its process is stopping. */
const enqueueTimeoutMs = 8_000;
/** How long any other append is retried. It outlasts the election of a new stream leader, even after a split vote. */
const sendTimeoutMs = 20_000;
const openTimeoutMs = 20_000;

const toInboxEvent = (message: StoredMessage): InboxEvent => ({
  seq: message.seq,
  data: message.data,
  storedMs: message.storedMs,
  id: message.header(messageIdHeader) ?? '',
  traceparent: message.header('traceparent'),
  settled: message.header(settledHeader)?.split(' '),
  resent: message.header(resentHeader),
  wantsReport: message.header(reportHeader) === '1',
  wantsOutcome: message.header(reportHeader) === outcomeOnly,
});

const createInbox = ({ broker, address, capacity }: SingletonStoreOptions): Promise<void> => {
  const config = { name: inboxStream(address), subject: inboxSubject(address), maxMessages: capacity + trimBatchSize };
  return broker.createStream({ ...config, rejectsOverflow: true }, /* update */ true);
};

export class SingletonStore {
  /** Lets a watchdog thread prevent a takeover while a slow handler blocks this process. */
  readonly standIn: SingletonStandIn;
  readonly #options: SingletonStoreOptions;
  readonly #bucket: Bucket;
  readonly #inbox: Stream;
  readonly #lease: Lease;
  readonly #trimmer: InboxTrimmer;
  readonly #commitPause: CommitPause;
  readonly #processId: string;
  readonly #watermarks: Watermarks;
  /** The keys under which the watermarks of the inbox and the record are stored. */
  readonly #watermarkSources: { readonly inbox: string; readonly record: string };
  readonly #unsubscribeReconnect: () => void;
  readonly #watcher: SingletonWatcher;
  readonly #integrity: IntegrityCheck;
  /**
   * The watermark generations of the inbox and the record at the last check. They change when an operator chooses to
   * continue without lost data.
   */
  #generations: string | undefined;

  /** The end of the queue of this process's appends. */
  #lastSend: Promise<EnqueueOutcome> = Promise.resolve(0);
  #senderId: string | undefined;
  #sendCount = 0;
  #sendTimeoutMs = sendTimeoutMs;
  /** The event that `consume` has passed on last. */
  #lastDelivered: Pick<StoredMessage, 'seq' | 'storedMs'> | undefined;

  private constructor(options: SingletonStoreOptions, watermarks: Watermarks) {
    const { broker, address, processName, clock, random, observer } = options;
    const bucket = actorsBucket(address.cluster);
    this.#options = options;
    this.#bucket = new Bucket(broker, bucket);
    this.#inbox = broker.stream(inboxStream(address));
    this.#processId = randomId(random);
    this.#watermarks = watermarks;
    this.#watermarkSources = {
      inbox: inboxStream(address),
      record: `KV_${bucket} ${this.#bucket.subjectOf(stateKey(address))}`,
    };
    this.#unsubscribeReconnect = broker.onReconnect(() => this.#integrity.markUnverified());
    this.#lease = new Lease({
      broker,
      bucket,
      key: `${escapeKeyPart(address.name)}.lease`,
      holder: processName,
      clock,
      random,
      reporter: observer,
      heartbeats: singletonHeartbeats(broker, address),
      ballast: getBallast(options),
      onHeld: options.onAcquired,
      onLost: options.onLost,
      // A data loss that was found during the doubt has not been reported yet.
      onDoubt: (isInDoubt) => (!isInDoubt && this.#integrity.isLost ? options.onLost() : options.onDoubt?.(isInDoubt)),
    });
    this.#trimmer = new InboxTrimmer(this.#inbox, {
      clock,
      isWanted: () => this.isHeld,
      reporter: observer,
      operation: 'delete',
    });
    this.#commitPause = new CommitPause(options);
    this.standIn = new SingletonStandIn(broker, address, this.#lease.id);
    this.#watcher = new SingletonWatcher(this.#bucket, options);
    this.#watcher.start();
    this.#integrity = new IntegrityCheck({
      clock,
      reporter: observer,
      isComplete: () => this.#verifyAndRepair(),
      onLost: () => {
        if (this.#lease.fence !== undefined) options.onLost();
      },
      onRecovered: () => {
        // Restart the watcher, because its position may be beyond the end of a recreated bucket.
        this.#watcher.start();
        if (this.#lease.fence !== undefined) options.onAcquired();
      },
    });
  }

  /** Creates the inbox and starts competing for the lease. The process that starts last decides the capacity. */
  static async open(options: SingletonStoreOptions): Promise<SingletonStore> {
    const { broker, address, clock, observer } = options;
    const watermarks = new Watermarks({ broker, address, clock, reporter: observer });
    const mayCreate = () => watermarks.mayCreate(inboxStream(address));
    if (await retry(mayCreate, { clock, withinMs: openTimeoutMs })) await createInbox(options);
    await Lease.createBuckets(broker, actorsBucket(address.cluster), { allowsProvenReads: true });
    return new SingletonStore(options, watermarks);
  }

  /** The name of the process that runs the actor, as far as this process knows. */
  get holder(): string | undefined {
    return this.#lease.holder;
  }

  /** Whether this process holds the lease, and no data is known to be lost. */
  get isHeld(): boolean {
    return this.#lease.fence !== undefined && !this.#integrity.isLost;
  }

  /**
   * Appends an event to the inbox, after this process's earlier ones. After `unknown`, the event may or may not be
   * stored.
   */
  enqueue(
    data: Uint8Array,
    { id, traceparent, settled, resent, wantsReport, wantsOutcome }: InboxHeaders = {},
  ): Promise<EnqueueOutcome> {
    const headers = {
      ...(traceparent && { traceparent }),
      ...(settled && { [settledHeader]: settled.join(' ') || '-' }),
      ...(resent && { [resentHeader]: resent }),
      ...(wantsOutcome && { [reportHeader]: outcomeOnly }),
      ...(wantsReport && { [reportHeader]: '1' }),
    };
    const message = { data, headers };
    // Events with an id bypass the queue: an outbox already sends one at a time, and resent dead letters are unordered.
    if (id !== undefined) return this.#append(message, id, { withinMs: enqueueTimeoutMs }, /* mayBeDuplicate */ true);
    const { clock, random } = this.#options;
    const queuedMs = clock.elapsed();
    // Send one append at a time, because later appends could otherwise overtake one that has to be retried.
    this.#lastSend = this.#lastSend.then(async (previousOutcome) => {
      // During an outage, the time in the queue counts towards the timeout, so that timeouts do not add up.
      const startMs = previousOutcome === 'unknown' ? queuedMs : clock.elapsed();
      const isWanted = (): boolean => clock.elapsed() < startMs + this.#sendTimeoutMs;
      // Number the events, so that the actor can drop an append that timed out and then arrived after later events.
      this.#senderId ??= randomId(random);
      const eventId = `${this.#senderId}.${++this.#sendCount}`;
      return isWanted() ? await this.#append(message, eventId, { isWanted }) : 'unknown';
    });
    return this.#lastSend;
  }

  /** Gives up earlier on the appends that are failing, because this process is stopping. */
  shortenRetries(): void {
    this.#sendTimeoutMs = enqueueTimeoutMs;
  }

  /** Appends one event, with retries up to `limit`. It never rejects. */
  #append(
    message: Omit<NewMessage, 'subject'>,
    id: string,
    limit: Pick<RetryOptions, 'withinMs' | 'isWanted'>,
    mayBeDuplicate = false,
  ): Promise<EnqueueOutcome> {
    const { address, clock, observer } = this.#options;
    const { inbox } = this.#watermarkSources;
    const watermarkSeq = this.#watermarks.acknowledgedSeq(inbox);
    const generation = this.#watermarks.generationOf(inbox);
    const append = async (): Promise<EnqueueOutcome> => {
      if (this.#integrity.state === 'unverified') await this.#integrity.verify();
      if (this.#integrity.isLost) return 'lost';
      try {
        const write = () => this.#inbox.append({ subject: inboxSubject(address), ...message }, { id });
        const seq = await getBallast(this.#options).admit(message.data.length, write);
        const isSeqReused = seq <= watermarkSeq && generation === this.#watermarks.generationOf(inbox);
        // A new event with a sequence number at or below the watermark means that the inbox was rolled back, and the
        // actor would skip the event. Raise the watermark beyond it, so that the check below reports the loss. A resent
        // event may have an old number simply because it was deduplicated.
        this.#watermarks.raise(inbox, isSeqReused && !mayBeDuplicate ? watermarkSeq + 1 : seq);
        if (isSeqReused) await this.#integrity.verify();
        return this.#integrity.isLost ? 'unknown' : seq;
      } catch (error) {
        if (isBrokerFailure(error, 'overflow')) return 'overflow';
        // An append to a deleted stream also fails as `unavailable`, so check for lost data before the next attempt.
        if (isBrokerFailure(error, 'unavailable')) this.#integrity.markUnverified();
        throw error;
      }
    };
    // The retry loop has reported the error.
    return retry(append, { clock, ...limit, reporter: observer, operation: 'enqueue' }).catch(() => 'unknown');
  }

  /**
   * Checks the inbox and the record against their watermarks, and repairs them after an operator has accepted a loss.
   * Returns false if data is missing.
   */
  async #verifyAndRepair(): Promise<boolean> {
    const { inbox, record } = this.#watermarkSources;
    try {
      const [lastSeq] = await Promise.all([this.#watermarks.verify(inbox), this.#watermarks.verify(record)]);
      const generations = String([inbox, record].map((source) => this.#watermarks.generationOf(source)));
      // A new generation means that the inbox or the record lost data and an operator reset it, even if this process
      // never noticed.
      if (this.#generations !== undefined && generations !== this.#generations) this.#integrity.markLost();
      this.#generations = generations;
      if (lastSeq === undefined) await createInbox(this.#options);
      if (this.#integrity.state !== 'intact') await this.#rewindHandledSeq();
      return true;
    } catch (error) {
      if (error instanceof StorageLostError) return false;
      throw error;
    }
  }

  /**
   * Lowers the record's `handled` number after an operator has reset a deleted or rolled-back inbox. New events reuse
   * the lost sequence numbers, and would otherwise be skipped as already handled.
   */
  async #rewindHandledSeq(): Promise<void> {
    const key = stateKey(this.#options.address);
    const entry = await this.#bucket.get(key);
    // Leave a damaged record alone: `claim` reports it, and the restore that replaces it also sets `handled`.
    if (entry === undefined || !isDecodable(entry)) return;
    const record = decodeSingleton(entry) as SingletonRecord;
    const handled = await this.#resolveLastHandled(record, entry);
    if (handled < record.handled) await this.#bucket.put(key, encodeCbor({ ...record, handled }), entry.revision);
  }

  /** Returns the sequence number of the newest event in the inbox. */
  async lastQueued(): Promise<number> {
    return (await currentState(this.#inbox, this.#options.clock)).lastSeq;
  }

  /** Yields the events after `handled` that are in the inbox now. @throws BrokerError */
  async *readQueued(handled: number): AsyncIterable<InboxEvent> {
    const lastSeq = await this.lastQueued();
    for (let seq = handled + 1; seq <= lastSeq; seq++) {
      const message = await this.#inbox.get(seq);
      if (message !== undefined) yield toInboxEvent(message);
    }
  }

  /**
   * Fences the earlier holders of the lease, and reads the record.
   * @param purpose `replace` ignores the stored content, so that a restore can overwrite a damaged record
   * @throws if the lease is lost first
   */
  claim(purpose: 'resume' | 'replace' = 'resume'): Promise<SingletonClaim> {
    const { clock, observer } = this.#options;
    return retry(() => this.#claim(purpose), {
      clock,
      isWanted: () => this.isHeld,
      reporter: observer,
      operation: 'claim',
    });
  }

  /** Makes one attempt at `claim`. */
  async #claim(purpose: 'resume' | 'replace'): Promise<SingletonClaim> {
    const { address, clock, random, observer } = this.#options;
    const { fence, followsCrash } = this.#lease;
    const isHeld = (): boolean => fence !== undefined && this.#lease.fence === fence && !this.#integrity.isLost;
    // Allow a commit even if a slow handler has outlasted the lease, so that the event need not run again. The
    // compare-and-set rejects the commit if another process has taken over.
    const mayWrite = (): boolean => this.#lease.isInTerm(fence) && !this.#integrity.isLost;
    await this.#integrity.verify();
    const hungDispatch = followsCrash ? await this.standIn.readHungDispatch() : undefined;
    if (!isHeld()) throw new LeaseLostError(address.name);
    const entry = await this.#bucket.getCurrent(stateKey(address), clock);
    const stored = decodeSingleton(purpose === 'resume' ? entry : undefined) ?? { entries: {}, handled: 0 };
    const record: SingletonRecord = { ...stored, handled: await this.#resolveLastHandled(stored, entry) };
    if (purpose === 'resume' && record.handled > stored.handled) this.#checkRollback(entry);
    const subject = this.#bucket.subjectOf(stateKey(address));
    const id = randomId(random);
    const writer = new FencedWriter(
      { stream: this.#bucket.stream, subject, id, name: address.name, clock, reporter: observer, mayWrite },
      entry?.revision ?? 0,
    );
    let { handledMs } = record;
    const commit = async ({ handled, clockAheadMs, outcomes, entries }: SingletonRecord): Promise<number> => {
      if (!mayWrite()) throw new LeaseLostError(address.name);
      if (this.#lastDelivered?.seq === handled) handledMs = this.#lastDelivered.storedMs;
      const data = encodeCbor({ fence, handled, handledMs, clockAheadMs, outcomes, entries });
      // Commits may use the reserved space, because a full inbox can be trimmed only after its events are committed as
      // handled.
      const seq = await getBallast(this.#options).writeUsingReserve(() => writer.write({ subject, data }));
      this.#watermarks.raise(this.#watermarkSources.record, seq);
      this.#trimmer.noteCommitted(handled);
      this.#watermarks.raise(this.#watermarkSources.inbox, handled);
      return seq;
    };
    this.#trimmer.reset((await this.#inbox.state()).bytes);
    // Rewrite the record to fence earlier holders. A restore skips this, because its empty record would erase the
    // stored state.
    const serverClock = new ServerClock(clock);
    if (purpose === 'resume') await serverClock.measure(this.#bucket.stream, () => commit(record));
    const claimedMs = clock.elapsed();
    return {
      record,
      commit: async (next) => void (await this.#commitPause.run(() => commit(next))),
      clockAheadMs: () => Math.round(clock.now() - serverClock.now()),
      hungDispatch,
      clock,
      processId: this.#processId,
      // A graceful stop removes the process's crash marks from the record, so any other id found there belongs to a
      // dead process.
      hasDied: (processId) => processId !== this.#processId,
      get isHeld() {
        return isHeld();
      },
      get followsCrash() {
        return followsCrash && clock.elapsed() < claimedMs + crashWindowMs;
      },
      fence: this.#createFencingToken(fence ?? 0, writer, isHeld),
    };
  }

  /**
   * Returns the fencing token for outbox events. Its number is at least the time of the claim, so it must be renewed if
   * a receiver has seen the token of a process whose clock was ahead, and the lease that recorded that token is gone.
   */
  #createFencingToken(number: number, writer: FencedWriter, isHeld: () => boolean): FencingToken {
    const { address, observer } = this.#options;
    const renew = (above: number): Promise<void> =>
      writer.checkNotFenced().then(
        () => {
          if (isHeld()) token.number = Math.max(token.number, above + 1);
        },
        (error: unknown) => observer.failed('claim', error),
      );
    const token = { of: address.name, number, renew };
    return token;
  }

  /**
   * Detects a rolled-back record even if the watermarks were lost. Only handled events are trimmed, so the record must
   * reflect every event before the start of the inbox. A rollback that an operator has already accepted is not
   * reported.
   */
  #checkRollback(entry: BucketEntry | undefined): void {
    const { record } = this.#watermarkSources;
    const isLossAccepted = this.#watermarks.generationOf(record) > 0 && this.#watermarks.acknowledgedSeq(record) === 0;
    if (isLossAccepted) return;
    this.#watermarks.raise(record, (entry?.revision ?? 0) + 1);
    throw new BrokerError('unavailable', "the singleton's record is older than its inbox");
  }

  /**
   * Returns the sequence number of the last inbox event that the record reflects. If the inbox was rolled back or
   * recreated, the stored number is too high, so the events' timestamps are compared with that of the last handled event
   * instead. A record of release 0.6 or earlier has only its own timestamp.
   */
  async #resolveLastHandled({ handled, handledMs }: SingletonRecord, entry: BucketEntry | undefined): Promise<number> {
    const read = () => currentState(this.#inbox, this.#options.clock);
    const { firstSeq, lastSeq } = await rereadIfOutdated(this.#options, read, (state) => state.lastSeq < handled);
    if (entry === undefined || lastSeq >= handled) return Math.max(handled, firstSeq - 1);
    for (let seq = lastSeq; seq >= Math.max(1, firstSeq); seq--) {
      const event = await this.#inbox.get(seq);
      // An event from the same millisecond counts as unhandled: a duplicate is better than a loss.
      if (event !== undefined && event.storedMs < (handledMs ?? entry.storedMs)) return seq;
    }
    return Math.max(0, firstSeq - 1);
  }

  /** Passes each event after `handled` to `handle`, one at a time, until the signal aborts. */
  async consume(handled: number, signal: AbortSignal, handle: (event: InboxEvent) => Promise<void>): Promise<void> {
    let from = handled + 1;
    const { clock, observer } = this.#options;
    await consumeUntilAborted(signal, { clock, reporter: observer, operation: 'receive' }, async () => {
      for await (const message of this.#inbox.follow({ from }, signal)) {
        if (signal.aborted) return;
        this.#trimmer.noteDelivered(message.data.length);
        this.#lastDelivered = { seq: message.seq, storedMs: message.storedMs };
        await handle(toInboxEvent(message));
        from = message.seq + 1;
      }
    });
  }

  /**
   * Reads the current record, and calls `onCommitted` if it is new.
   * @throws StorageLostError, BrokerError
   */
  async refresh(): Promise<void> {
    const { address, clock } = this.#options;
    const loss = this.#watermarks.knownDataLoss(this.#watermarkSources.record);
    if (loss !== undefined) throw loss;
    const read = () => this.#bucket.getCurrent(stateKey(address), clock).catch(undefinedIfMissing);
    this.#watcher.report(
      await retry(read, { clock, withinMs: enqueueTimeoutMs, isWanted: () => !this.#integrity.isStopped }),
    );
  }

  /** Releases the lease, so that another process takes over at once. */
  async close(): Promise<void> {
    this.#integrity.stop();
    this.#watcher.stop();
    this.#commitPause.close();
    this.#unsubscribeReconnect();

    await Promise.all([this.#lease.close(), this.#watermarks.close()]);
  }
}
