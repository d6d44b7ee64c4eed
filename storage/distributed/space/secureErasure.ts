/**
 * Removes the bytes of deleted records from the server's disk. nats-server stores messages in files of 8 MB, and
 * deletes a file only when all of its messages have been replaced or removed. The eraser therefore writes a little more
 * than 8 MB of filler and then rewrites every older message, which leaves the old files empty. On a cluster, the filler
 * also makes each server compact its Raft log.
 *
 * Trade-off: each run writes 9 MB. It therefore runs only after `system.forget` or many deletions, with a pause between
 * runs.
 */
import type { Clock } from '../../../timing/clock.ts';
import { Timeout } from '../../../timing/timeout.ts';
import { settlesWithin } from '../../../timing/waiting.ts';
import { type Broker, isBrokerFailure, type NewMessage, type StoredMessage, type Stream } from '../../broker.ts';
import { type FailureReporter, retry } from '../../retry.ts';
import { outdatedError } from '../provenRead.ts';
import { inParallel } from '../readAll.ts';
import { type BallastContext, getBallast } from './ballast.ts';

/** The operations of a stream that an erasure needs. */
export type ErasedStream = Pick<Stream, 'append' | 'get' | 'last' | 'next' | 'purge' | 'remove' | 'state'>;

export interface EraserOptions {
  readonly erase: () => Promise<void>;
  /** Returns the minimum time from the start of one run to the start of the next. */
  readonly intervalMs: (durationMs: number) => number;
  readonly clock: Clock;
  readonly reporter: FailureReporter;
}

/** Marks a message as a copy of an older one. */
const copyHeader = 'Isochron-Copy';
/** In a copied message, this header holds the original's timestamp, in Unix milliseconds. */
const originalTimeHeader = 'Isochron-Stored';

/** The size of the random id in an erasure marker, which is a stored message that says that an erasure is pending. */
export const erasureMarkerBytes = 12;

/** On the message that ends the filler, this header holds the filler's first sequence number. */
const fillerStartHeader = 'Isochron-Filler-Start';
export const fillerBytes = 9_000_000;
export const fillerMessageBytes = { min: 16_000, nearLimit: 64_000, max: 1_000_000 };
/**
 * Maximum size of a filler message as a fraction of the storage limit, so that even a nearly full store can be
 * compacted.
 */
const fillerMessageFraction = 1 / 50;
const headerBytes = 1_000;
/** How long a deletion waits for its erasure. Its reply must arrive before a forwarded request times out. */
const erasureWaitMs = 1_500;

/** Returns when the server stored a message or, for a copy, its original. */
export const originalStoredMs = (message: Pick<StoredMessage, 'header' | 'storedMs'>): number =>
  message.header(copyHeader) === undefined ? message.storedMs : Number(message.header(originalTimeHeader));

/** Returns a copy of a message to append, which keeps its original time and omits the server's own headers. */
export const withCopyHeaders = (message: StoredMessage): NewMessage => {
  const headers = Object.fromEntries(Object.entries(message.headers()).filter(([name]) => !name.startsWith('Nats-')));
  const copyHeaders = { [originalTimeHeader]: String(originalStoredMs(message)), [copyHeader]: 'true' };
  return { subject: message.subject, data: message.data, headers: { ...headers, ...copyHeaders } };
};

/**
 * Ignores a "store full" error from writing an erasure marker. The deletion must proceed because it frees space, and
 * the marker matters only if this process dies before the erasure.
 */
export const ignoreStoreFullError = (error: unknown): void => {
  if (!isBrokerFailure(error, 'full')) throw error;
};

/** Returns the lower of a stream's and its account's size limits. */
export const fetchCapacityBytes = async (broker: Broker, stream: Pick<Stream, 'state'>): Promise<number> => {
  const [state, account] = await Promise.all([stream.state(), broker.accountUsage()]);
  return Math.min(state.maxBytes ?? account.maxBytes, account.maxBytes);
};

export interface Filler {
  readonly subject: string;
  readonly firstSeq: number;
  /** The sequence number of the empty message that ends the filler, and that is certain to be in a new file. */
  readonly endSeq: number;
}

/**
 * Writes enough padding (filler) to make the server start a new message file. In a full or overloaded store, it retries
 * with smaller messages.
 * @param replace stores a message in place of the previous one
 */
export const writeFiller = async (
  context: BallastContext,
  stream: ErasedStream,
  subject: string,
  replace: (message: NewMessage) => Promise<number>,
): Promise<Filler> => {
  const { broker } = context;
  // Use small messages if the store has been full. The server lets one message overshoot its limit, and the overshoot
  // must be smaller than the ballast that can be freed.
  const bytesMax = getBallast(context).hasReleasedSpace ? fillerMessageBytes.nearLimit : fillerMessageBytes.max;
  const unclampedBytes = Math.ceil((await fetchCapacityBytes(broker, stream)) * fillerMessageFraction);
  let data = new Uint8Array(
    Math.min(unclampedBytes, broker.fileBytes ?? unclampedBytes, Math.min(broker.maxPayload, bytesMax) - headerBytes),
  );
  let firstSeq = 0;
  for (let bytesLeft = broker.fileBytes ?? fillerBytes; ; ) {
    try {
      const end = { subject, data: new Uint8Array(), headers: { [fillerStartHeader]: String(firstSeq) } };
      const seq = await replace(bytesLeft > 0 ? { subject, data } : end);
      if (bytesLeft <= 0) return { subject, firstSeq, endSeq: seq };
      firstSeq ||= seq;
      bytesLeft -= data.length;
    } catch (error) {
      if (isBrokerFailure(error, 'timeout') && data.length > fillerMessageBytes.nearLimit) {
        data = data.subarray(0, fillerMessageBytes.nearLimit);
        continue;
      }
      if (!isBrokerFailure(error, 'full')) throw error;
      // Remove all filler, including that of crashed processes, so that it does not keep the store full.
      for (
        let leftoverFiller = await stream.next(0, subject);
        leftoverFiller !== undefined;
        leftoverFiller = await stream.next(leftoverFiller.seq, subject)
      )
        await stream.remove(leftoverFiller.seq);
      if (data.length <= fillerMessageBytes.min) throw error;
      data = data.subarray(0, data.length >> 2);
    }
  }
};

/** Returns the complete filler of an interrupted compaction, which can continue with the messages that are left. */
export const findUnfinishedFiller = async (stream: ErasedStream, subject: string): Promise<Filler | undefined> => {
  const end = await stream.last(subject);
  const firstSeq = Number(end?.header(fillerStartHeader) ?? 0);
  if (end === undefined || firstSeq === 0 || (await stream.state()).firstSeq >= end.seq) return undefined;
  return { subject, firstSeq, endSeq: end.seq };
};

/** The sequence numbers above `after`, up to and including `last`. */
interface SeqRange {
  readonly after: number;
  readonly last: number;
}

/** Each range ends with a wasted read, so shorter ones are not divided. */
const divisibleRangeMin = 64;
/** Limits the replies that are in flight, because commits and heartbeats share their connection. */
const concurrentReadBytes = 1_000_000;

/**
 * Visits all messages before the end of the filler. A stale replica may end early but never skips a message, so the
 * walk throws unless it reaches that end. With several concurrent `reads`, the messages are not visited in order.
 */
export const visitMessagesInOldFiles = async (
  stream: ErasedStream,
  { endSeq }: Filler,
  visit: (message: StoredMessage) => Promise<unknown>,
  { reads = 1, visits = 1 } = {},
): Promise<void> => {
  const ranges: SeqRange[] = [{ after: 0, last: endSeq }];
  for (let readCount = 1; ranges.length > 0; ) {
    const messages: StoredMessage[] = [];
    await inParallel(ranges.splice(-readCount), readCount, async ({ after, last }) => {
      const next = await stream.next(after, '>');
      if (next === undefined) throw outdatedError();
      if (next.seq <= last && next.seq < endSeq) messages.push(next);
      if (next.seq < last) ranges.push({ after: next.seq, last });
    });
    await inParallel(messages, visits, visit);
    const bytesMax = Math.max(1, ...messages.map(({ data }) => data.length));
    readCount = Math.min(reads, 2 * readCount, Math.ceil(concurrentReadBytes / bytesMax));
    for (const [index, { after, last }] of [...ranges.entries()]) {
      if (ranges.length >= readCount || last - after < divisibleRangeMin) continue;
      const middle = Math.floor((after + last) / 2);
      ranges[index] = { after, last: middle };
      ranges.push({ after: middle, last });
    }
  }
};

/** Schedules the runs of an erasure, one at a time. */
export class Eraser {
  readonly #options: EraserOptions;
  #nextRunMs = Number.NEGATIVE_INFINITY;
  #currentRun: Promise<void> | undefined;
  readonly #timeout: Timeout;
  #isRequested = false;
  #isClosed = false;

  constructor(options: EraserOptions) {
    this.#options = options;
    this.#timeout = new Timeout(options.clock);
  }

  /** Waits briefly for the current run, which usually takes less than a second. */
  async erased(): Promise<void> {
    if (this.#currentRun !== undefined && !this.#isRequested)
      await settlesWithin(this.#options.clock, erasureWaitMs, this.#currentRun);
  }

  /** Waits for the current run. A run that is still scheduled is left to the next owner. */
  async close(): Promise<void> {
    this.#timeout.cancel();
    this.#isClosed = true;
    await this.#currentRun;
  }

  /**
   * Looks for the marker of an erasure that an earlier owner left unfinished. Nothing else would notice that marker, so
   * the read is retried until it succeeds or this eraser is closed.
   */
  async findMarker(read: () => Promise<StoredMessage | undefined>): Promise<StoredMessage | undefined> {
    const { clock, reporter } = this.#options;
    const isWanted = (): boolean => !this.#isClosed;
    // An operation name of its own keeps this read from reporting the recovery of a run that is still failing.
    const options = { clock, reporter, operation: 'resumeErasure', isWanted, isTransient: isWanted };
    // Only closing ends the retries, and the marker then remains for the next owner.
    return retry(read, options).catch(() => undefined);
  }

  /** Requests a run, which starts once the current run and the interval are over. A failed run is repeated. */
  schedule(): void {
    const { clock, reporter, erase, intervalMs } = this.#options;
    this.#isRequested = true;
    if (this.#isClosed || this.#currentRun !== undefined || this.#timeout.isPending) return;
    const run = (): void => {
      const startMs = clock.elapsed();
      this.#isRequested = false;
      this.#currentRun = erase()
        .then(
          () => reporter.succeeded('erase'),
          (error: unknown) => {
            reporter.failed('erase', error);
            this.#isRequested = true;
          },
        )
        .then(() => {
          this.#currentRun = undefined;
          this.#nextRunMs = startMs + intervalMs(clock.elapsed() - startMs);
          if (this.#isRequested) this.schedule();
        });
    };
    const delayMs = this.#nextRunMs - clock.elapsed();
    if (delayMs <= 0) run();
    else this.#timeout.start(delayMs, run);
  }
}
