/**
 * Stores dead letters (events that could not be delivered or handled) in a JetStream stream, for one definition (a
 * named kind of actor). All processes that run those actors read and write the stream.
 *
 * Each actor has one subject: a prefix followed by its token, which is the actor's key encoded as a subject token. A
 * dead letter's `number` is its sequence number in the stream.
 */

import type { Clock } from '../../timing/clock.ts';
import { type DeadLetterLog, deadLetterLimits, type NewDeadLetter } from '../actorStorage.ts';
import {
  type Broker,
  isBrokerFailure,
  type StoredMessage,
  type Stream,
  type StreamConfig,
  undefinedIfMissing,
} from '../broker.ts';
import type { MessageLocation } from './layout.ts';
import { currentState, readUntilCurrent } from './provenRead.ts';
import { readMessages } from './readAll.ts';

/** A server reserves a stream's whole size limit. If it has less space, the limit is divided by this factor. */
const shrinkFactor = 4;
const bytesMin = 1_000_000;
/** Eviction begins at this fraction of the stream's limits, which leaves space for concurrent writers. */
const evictionThreshold = 0.99;
/** A removed dead letter is also overwritten on the server's disk. */
const overwriteOnDisk = true;

/** Creates the stream, with a lower size limit if the server has too little space for `maxBytes`. */
export const createDeadLetterStream = async (
  broker: Broker,
  config: StreamConfig,
  maxBytes: number = deadLetterLimits.bytes,
): Promise<void> => {
  const { count: maxMessages, countPerActor: maxPerSubject } = deadLetterLimits;
  try {
    await broker.createStream({ maxBytes, maxMessages, maxPerSubject, ...config });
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

  async add(token: string, letters: readonly NewDeadLetter[]): Promise<void> {
    this.#streamCreation ??= createDeadLetterStream(this.#broker, this.#config);
    try {
      await this.#streamCreation;
      // The token is part of the id because event ids are unique only for one actor.
      const subject = this.#prefix + token;
      for (const { id, data } of letters) {
        await this.#evictOldest(subject, data.length);
        await this.#stream.append(
          { subject, data },
          { id: `${this.#hasOtherDefinitions ? subject : token} ${id}${this.#idSuffix}` },
        );
      }
    } catch (error) {
      // An operator may have deleted the stream, so let the next call create it again.
      this.#streamCreation = undefined;
      throw error;
    }
  }

  /**
   * Removes the oldest dead letters until a new one fits. The server's own eviction is avoided, because messages that
   * it evicts can reappear after a crash (`space/tombstones.ts`).
   */
  async #evictOldest(subject: string, addedBytes: number): Promise<void> {
    const { maxMessages = deadLetterLimits.count } = this.#config;
    for (;;) {
      const { subjects, messages, bytes, maxBytes = Number.POSITIVE_INFINITY } = await this.#stream.state(subject);
      const isActorFull = (subjects[subject] ?? 0) >= deadLetterLimits.countPerActor;
      const isStreamFull =
        messages >= maxMessages * evictionThreshold || bytes + addedBytes > maxBytes * evictionThreshold;
      if (!isActorFull && !isStreamFull) return;
      const oldest = await this.#stream.next(0, isActorFull ? subject : '>');
      if (oldest === undefined) return;
      await this.#stream.remove(oldest.seq, overwriteOnDisk);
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
      (await stream.readIndex()) <= after ||
      (await readMessages(stream, { clock, filter, headersOnly: true })).every(({ seq }) => seq <= after);
    return readUntilCurrent(clock, () => stream.next(after, filter), isCurrent);
  }

  /** Returns the first dead letter whose number is above `after`. The default token is a wildcard for all actors. */
  async next(after: number, token = '>') {
    const message = await this.#readNext(after, this.#prefix + token).catch(undefinedIfMissing);
    return message && { number: message.seq, data: message.data };
  }

  async remove(number: number): Promise<boolean> {
    // In a stream with several definitions, the number may belong to another definition's dead letter.
    if (this.#hasOtherDefinitions && (await this.next(number - 1))?.number !== number) return false;
    return (await this.#stream.remove(number, overwriteOnDisk).catch(undefinedIfMissing)) ?? false;
  }

  async count(token?: string): Promise<number> {
    const filter = token === undefined && !this.#hasOtherDefinitions ? undefined : this.#prefix + (token ?? '>');
    const { messages = 0, subjects = {} } =
      (await currentState(this.#stream, this.#clock, filter).catch(undefinedIfMissing)) ?? {};
    return filter === undefined ? messages : Object.values(subjects).reduce((sum, count) => sum + count, 0);
  }

  async removeAll(token: string): Promise<void> {
    for (let letter = await this.next(0, token); letter !== undefined; letter = await this.next(letter.number, token))
      await this.remove(letter.number);
  }
}
