/**
 * Stores dead letters (events that could not be delivered or handled) in a JetStream stream, for one definition (a
 * named kind of actor). All processes that run those actors read and write the stream.
 *
 * Each actor has one subject: a prefix followed by its token, which is the actor's key encoded as a subject token. A
 * dead letter's `number` is its sequence number in the stream.
 */

import type { Clock } from '../../timing/clock.ts';
import { type AddedDeadLetters, type DeadLetterLog, deadLetterLimits, type NewDeadLetter } from '../actorStorage.ts';
import {
  type Broker,
  isBrokerFailure,
  type StoredMessage,
  type Stream,
  type StreamConfig,
  undefinedIfMissing,
} from '../broker.ts';
import { EvictionCandidates, evictionOf } from '../deadLetterEviction.ts';
import type { MessageLocation } from './layout.ts';
import { currentState, readUntilCurrent } from './provenRead.ts';
import { readAll, readMessages } from './readAll.ts';

/** A server reserves a stream's whole size limit. If it has less space, the limit is divided by this factor. */
const shrinkFactor = 4;
const bytesMin = 1_000_000;
/** The stream counts as full at this fraction of its limits, which leaves space for writers in other processes. */
const fullFraction = 0.99;
/** A removed dead letter is also overwritten on disk, for which nats-server 2.11.7 and later rewrite its whole file. */
const overwriteOnDisk = true;

/** Reading this many dead letters one by one is cheaper than listing a long queue. */
const followedLettersMax = 16;

/** Creates the stream, with a lower size limit if the server has too little space for `maxBytes`. */
export const createDeadLetterStream = async (
  broker: Broker,
  config: StreamConfig,
  maxBytes: number = deadLetterLimits.bytes,
): Promise<void> => {
  const { count: maxMessages, countPerActor: maxPerSubject } = deadLetterLimits;
  try {
    const limits = { maxBytes, maxMessages, maxPerSubject, rejectsOverflow: true };
    await broker.createStream({ ...limits, hasSmallFiles: true, ...config });
  } catch (error) {
    if (!isBrokerFailure(error, 'full') || maxBytes < bytesMin) throw error;
    await createDeadLetterStream(broker, config, maxBytes / shrinkFactor);
  }
};

export class SharedDeadLetterLog implements DeadLetterLog {
  readonly #broker: Broker;
  readonly #clock: Clock;
  readonly #config: StreamConfig;
  /** Whether the stream also holds the dead letters of other definitions. */
  readonly #hasOtherDefinitions: boolean;
  readonly #prefix: string;
  readonly #idSuffix: string;
  readonly #stream: Stream;
  /** The stream is created with the first dead letter, because most definitions never have one. */
  #streamCreation: Promise<void> | undefined;
  readonly #candidates = new EvictionCandidates();
  #candidatesUpdate: Promise<unknown> | undefined;
  /** The server overwrites one message at a time, so concurrent requests would time out in its queue. */
  #lastRemoval: Promise<unknown> = Promise.resolve();
  /** The appends that this process has begun and ended. Their difference may be missing from the stream's state. */
  readonly #begunAppends = { count: 0, bytes: 0 };
  readonly #endedAppends = { count: 0, bytes: 0 };

  /**
   * @param restoreGeneration a number that changes with every restore of a backup. It is part of each message id, so
   * that the server does not drop a dead letter as the duplicate of one that the restore has undone.
   */
  constructor(broker: Broker, { config, prefix }: MessageLocation, clock: Clock, restoreGeneration = 0) {
    this.#idSuffix = restoreGeneration === 0 ? '' : ` ${restoreGeneration}`;
    this.#clock = clock;
    this.#broker = broker;
    this.#config = config;
    this.#hasOtherDefinitions = config.subject !== `${prefix}>`;
    this.#prefix = prefix;
    this.#stream = broker.stream(config.name);
  }

  async add(token: string, letters: readonly NewDeadLetter[]): Promise<AddedDeadLetters> {
    this.#streamCreation ??= createDeadLetterStream(this.#broker, this.#config);
    const result = { refused: [] as NewDeadLetter[], evictedCount: 0 };
    try {
      await this.#streamCreation;
      for (const letter of letters)
        if (!(await this.#addIfSpace(token, letter, () => result.evictedCount++))) result.refused.push(letter);
      return result;
    } catch (error) {
      // An operator may have deleted the stream, so let the next call create it again.
      this.#streamCreation = undefined;
      throw error;
    }
  }

  /**
   * Evicts dead letters until a new one fits, and appends it. Returns false if too few of them may be evicted. The server
   * must never reach its own limits, because it would evict the oldest message, whatever that is.
   */
  async #addIfSpace(token: string, letter: NewDeadLetter, onEvicted: () => void): Promise<boolean> {
    const { maxMessages = deadLetterLimits.count } = this.#config;
    const subject = this.#prefix + token;
    for (;;) {
      const ended = { ...this.#endedAppends };
      const state = await this.#stream.state(subject);
      const { subjects, lastSeq, maxBytes = Number.POSITIVE_INFINITY } = state;
      const count = state.messages + this.#begunAppends.count - ended.count;
      const bytes = state.bytes + this.#begunAppends.bytes - ended.bytes + letter.data.length;
      const isActorFull = (subjects[subject] ?? 0) >= deadLetterLimits.countPerActor;
      const isStreamFull = count > 0 && (count >= maxMessages * fullFraction || bytes > maxBytes * fullFraction);
      if (!isActorFull && !isStreamFull) return this.#append(token, letter).then(() => true);
      await this.#updateCandidates(lastSeq);
      const number = this.#candidates.take(letter.data, isActorFull ? subject : undefined, this.#clock.now());
      if (number === undefined) return false;
      if (await this.#evict(number)) onEvicted();
    }
  }

  async #append(token: string, { id, data }: NewDeadLetter): Promise<void> {
    const subject = this.#prefix + token;
    const countIn = (appends: { count: number; bytes: number }): void => {
      appends.count++;
      appends.bytes += data.length;
    };
    // The token is part of the id because event ids are unique only for one actor.
    const messageId = `${this.#hasOtherDefinitions ? subject : token} ${id}${this.#idSuffix}`;
    countIn(this.#begunAppends);
    await this.#stream.append({ subject, data }, { id: messageId }).finally(() => countIn(this.#endedAppends));
  }

  /** Reads the dead letters that the index has not seen. Concurrent callers share one read. */
  async #updateCandidates(lastSeq: number): Promise<void> {
    const candidates = this.#candidates;
    const read = async (): Promise<void> => {
      // Another caller may have read beyond `lastSeq` meanwhile, so only the stream itself can show a replacement.
      candidates.resetIfOutdated(lastSeq < candidates.lastNumber ? (await this.#stream.state()).lastSeq : lastSeq);
      const options = { clock: this.#clock, from: candidates.lastNumber + 1, lastSeq };
      await readAll(this.#stream, options, ({ seq, subject, data }) => candidates.add(seq, subject, data));
    };
    this.#candidatesUpdate ??= read().finally(() => {
      this.#candidatesUpdate = undefined;
    });
    await this.#candidatesUpdate;
  }

  /** The dead letter is read again first, because a stream that was recreated has reused the numbers in the index. */
  async #evict(number: number): Promise<boolean> {
    try {
      const letter = await this.#stream.get(number);
      const isEvictable = letter !== undefined && evictionOf(letter.data, this.#clock.now()) !== undefined;
      return isEvictable && (await this.#stream.remove(number, overwriteOnDisk));
    } catch (error) {
      // The index no longer has this dead letter, although the stream may.
      this.#candidates.resetIfOutdated(0);
      throw error;
    }
  }

  /**
   * Reads the next dead letter. If there seems to be none, a full scan confirms that, because the reply may be stale.
   */
  async #readNext(after: number, filter: string): Promise<StoredMessage | undefined> {
    const stream = this.#stream;
    const clock = this.#clock;
    const isCurrent = async (letter: StoredMessage | undefined): Promise<boolean> =>
      letter !== undefined ||
      (await this.#hasOnlyOtherLettersAfter(after, filter)) ||
      (await readMessages(stream, { clock, filter, headersOnly: true })).every(({ seq }) => seq <= after);
    return readUntilCurrent(clock, () => stream.next(after, filter), isCurrent);
  }

  /** Whether the stream is proven to have no later dead letter that matches. It follows only a few of the others. */
  async #hasOnlyOtherLettersAfter(after: number, filter: string): Promise<boolean> {
    const readIndex = await this.#stream.readIndex();
    if (readIndex - after > followedLettersMax) return false;
    for (let seq = after; seq < readIndex; ) {
      const letter = await this.#stream.next(seq, '>');
      if (letter === undefined || letter.subject.startsWith(filter.replace(/>$/, ''))) return false;
      seq = letter.seq;
    }
    return true;
  }

  /** Returns the first dead letter whose number is above `after`. The default token is a wildcard for all actors. */
  async next(after: number, token = '>') {
    const message = await this.#readNext(after, this.#prefix + token).catch(undefinedIfMissing);
    return message && { number: message.seq, data: message.data };
  }

  async remove(number: number): Promise<boolean> {
    // In a stream with several definitions, the number may belong to another definition's dead letter.
    if (this.#hasOtherDefinitions && (await this.next(number - 1))?.number !== number) return false;
    const removal = this.#lastRemoval.then(() => this.#stream.remove(number, overwriteOnDisk));
    this.#lastRemoval = removal;
    // The removals that are already waiting fail too, so that their timeouts do not add up.
    removal.catch(() => (this.#lastRemoval = Promise.resolve()));
    return (await removal.catch(undefinedIfMissing)) ?? false;
  }

  async count(token?: string): Promise<number> {
    const filter = token === undefined && !this.#hasOtherDefinitions ? undefined : this.#prefix + (token ?? '>');
    const { messages = 0, subjects = {} } =
      (await currentState(this.#stream, this.#clock, filter).catch(undefinedIfMissing)) ?? {};
    return filter === undefined ? messages : Object.values(subjects).reduce((sum, count) => sum + count, 0);
  }

  async extent() {
    const { lastSeq = 0, messages = 0 } =
      (await currentState(this.#stream, this.#clock).catch(undefinedIfMissing)) ?? {};
    return { lastNumber: lastSeq, count: messages };
  }

  async removeAll(token: string): Promise<void> {
    for (let letter = await this.next(0, token); letter !== undefined; letter = await this.next(letter.number, token))
      await this.remove(letter.number);
  }
}
