/**
 * The stored dead letters of one actor definition: events on which a keyed actor, a singleton or a durable job failed.
 * They are stored in full until they are resent or removed, under the actor's *token* (its escaped key).
 * `storage/README.md` describes the format.
 *
 * failedEvents.ts decides which events get a dead letter, and which letters a full queue may evict.
 */

import type { AnyEventObject } from 'xstate';
import { z } from 'zod';
import { decodeCborKeepingBigints, encodeCbor } from '../../../bus/codec.ts';
import { errorText } from '../../../protocol/errors.ts';
import type { DeadLetterExtent, DeadLetterLog, NewDeadLetter } from '../../../storage/actorStorage.ts';
import { isBrokerFailure } from '../../../storage/broker.ts';
import { evictionOf } from '../../../storage/deadLetterEviction.ts';
import { retry } from '../../../storage/retry.ts';
import { UnitStateError } from '../../core/errors.ts';
import type {
  DeadLettersPage,
  DeadLettersQuery,
  FailedEvent,
  LetterSelection,
  StoredDeadLetter,
  StoredDeadLetters,
} from '../../core/messaging/deadLetterQueue.ts';
import { decodeValue, encodeThrown, encodeValue, isStorable, withStorableError } from '../../core/state/values.ts';
import { type BurstLog, createBurstLog } from '../../observability/log/logBurst.ts';
import { toBoundedPlainData } from '../../observability/plain.ts';
import type { World } from '../../world/world.ts';
import { recordBytesMax } from '../record.ts';
import { FailureCount } from './failureCount.ts';

/** Tags a final state from which a resent dead letter restarts the actor, as it does for a failed job. */
export const restartableTag = 'mayBeginAnew';

/** Matches the event types that a machine generates itself, for its timers and tasks. */
export const internalTypePattern = /^(?:xstate|invoke)\./;
const defaultLimit = 100;
/** The size limit for one page of listed dead letters, which must fit into one NATS message. */
const pageBytesMax = 900_000;
const errorLengthMax = 2_000;
const summaryBytesMax = 16_384;
/** The space in a message for everything except the event. */
const envelopeBytesMax = 8_192;
/**
 * The timeout for storing a dead letter, during which the actor is blocked. A stalled server usually recovers sooner.
 */
const storeTimeoutMs = 8_000;
/** Up to this many dead letters are counted at the start, before the first metrics scrape. */
const eagerCountMax = 100;
const evictionLogWindowMs = 60_000;
export const queueFullMessage =
  'the dead-letter queue is full of events that nobody can send again; resend or remove them';

const deadLetterSchema = z.object({
  atMs: z.number(),
  key: z.string(),
  event: z.looseObject({ type: z.string() }),
  reason: z.string(),
  error: z.string().optional(),
  stack: z.string().optional(),
  thrown: z.unknown().optional(),
  isInternal: z.boolean().optional(),
  eventId: z.string().optional(),
  originalId: z.string().optional(),
  receiver: z.array(z.string()).optional(),
  input: z.unknown().optional(),
  life: z.number().optional(),
  eviction: z.string().optional(),
});

/** Whether to retry a failed write. A full store would stay full for longer than an actor should wait. */
const isTransient = (error: unknown): boolean => isBrokerFailure(error, 'timeout', 'unavailable', 'missing');

export class DeadLetterStore implements StoredDeadLetters {
  readonly #storage: DeadLetterLog;
  readonly #world: Pick<World, 'clock' | 'jetStream' | 'log' | 'metrics'>;
  readonly #actorName: string;
  readonly #stopUpdatingGauge: () => void;
  readonly #evictionLog: BurstLog;

  constructor(storage: DeadLetterLog, world: Pick<World, 'clock' | 'jetStream' | 'log' | 'metrics'>, actor: string) {
    this.#storage = storage;
    this.#world = world;
    this.#actorName = actor;
    this.#evictionLog = createBurstLog(world.log, world.clock, evictionLogWindowMs);
    // Recount at each metrics scrape, because other processes also add and remove dead letters. The count is
    // asynchronous, so its result appears in the following scrape.
    const failures = new FailureCount(storage);
    this.#stopUpdatingGauge = world.metrics.beforeRead(() => void this.#updateGauge(failures.count()));
    // A long queue is counted only when the metrics are requested, because that reads every letter.
    void this.#updateGauge(
      storage.count().then((total) => (total > eagerCountMax ? undefined : total && failures.count())),
    );
  }

  async #updateGauge(counting: Promise<number | undefined>): Promise<void> {
    // While the storage is unreachable, the gauge keeps its last value.
    const count = await counting.catch(() => undefined);
    if (count !== undefined) this.#world.metrics.gauge('dead_letters_kept', count, { actor: this.#actorName });
  }

  /** Stores the dead letters of events whose caller learns the outcome. A lasting failure is only logged. */
  async add(token: string, key: string, letters: readonly FailedEvent[]): Promise<void> {
    await this.#storeAll(token, this.encode(key, letters)).catch((error: unknown) =>
      this.#world.log.warn('letters_not_kept', {
        actor: this.#actorName,
        count: letters.length,
        error: errorText(error),
      }),
    );
  }

  /** Like `add`, for events whose sender will deliver them again. @throws if the dead letters are not stored */
  async addOrThrow(token: string, key: string, letters: readonly FailedEvent[]): Promise<void> {
    await this.#storeAll(token, this.encode(key, letters)).catch((error: unknown) => {
      // Throw a generic, retryable error. The storage's own error could make the sender give up the event as unsendable.
      throw new UnitStateError(this.#actorName, `cannot store a dead letter: ${errorText(error)}`);
    });
  }

  /** Reports that a full queue has discarded an evictable letter, or had no space for one. */
  reportEvicted(): void {
    this.#world.metrics.count('dead_letters_evicted_total', { actor: this.#actorName });
    this.#evictionLog.warn('dead_letters_evicted', { actor: this.#actorName, reason: 'full' });
  }

  encode(key: string, letters: readonly FailedEvent[]): readonly NewDeadLetter[] {
    const { clock, jetStream, log } = this.#world;
    const limit = Math.min(recordBytesMax, (jetStream?.maxPayload ?? Number.POSITIVE_INFINITY) - envelopeBytesMax);
    return letters.map(({ id, event, reason, error, stack, isInternal = false, eviction, ...resent }) => {
      const { originalId, receiver, input, life, thrown } = resent;
      const letter = {
        atMs: clock.now(),
        key,
        reason,
        isInternal,
        eventId: id,
        ...(eviction !== undefined && { eviction }),
        ...(originalId !== undefined && { originalId }),
        ...(receiver !== undefined && { receiver }),
        ...(life !== undefined && { life }),
        event: encodeEvent(withStorableError(event), limit, log),
        ...(error !== undefined && { error: error.slice(0, errorLengthMax) }),
      };
      const withInput = input === undefined ? letter : { ...letter, input };
      const withStack = stack === undefined ? withInput : { ...withInput, stack };
      const withThrown = thrown === undefined ? withStack : { ...withStack, thrown: encodeThrown(thrown, 'storage') };
      // The thrown value, the stack and then the input give way to an event that needs all the space.
      for (const candidate of new Set([withThrown, withStack, withInput])) {
        const data = encodeCbor(candidate);
        if (data.length <= limit) return { id, data };
      }
      return { id, data: encodeCbor(letter) };
    });
  }

  async #storeAll(token: string, letters: readonly NewDeadLetter[]): Promise<void> {
    if ((await this.storeIfSpace(token, letters)).length > 0) throw new Error(queueFullMessage);
  }

  /** Stores dead letters. If the queue is full, evictable ones are dropped, and the others are returned. */
  async storeIfSpace(token: string, letters: readonly NewDeadLetter[]): Promise<readonly NewDeadLetter[]> {
    if (letters.length === 0) return [];
    const options = { clock: this.#world.clock, withinMs: storeTimeoutMs, isTransient };
    const { refused, evictedCount } = await retry(() => this.#storage.add(token, letters), options);
    const waiting = refused.filter(({ data }) => evictionOf(data, this.#world.clock.now()) === undefined);
    const droppedCount = refused.length - waiting.length;
    for (let count = evictedCount + droppedCount; count > 0; count--) this.reportEvicted();
    return waiting;
  }

  count(token: string): Promise<number> {
    return this.#storage.count(token);
  }

  /** Lists the selected dead letters after the number `after`, oldest first. */
  async list(
    selection?: LetterSelection,
    { after = 0, limit = defaultLimit }: DeadLettersQuery = {},
  ): Promise<DeadLettersPage> {
    const letters: StoredDeadLetter[] = [];
    const total = typeof selection === 'object' ? selection.length : await this.#storage.count(selection);
    let bytes = 0;
    for (let number = after; letters.length < Math.min(limit, total); ) {
      const storedDeadLetter = await this.#nextSelected(number, selection);
      if (storedDeadLetter === undefined) break;
      bytes += storedDeadLetter.data.length;
      if (letters.length > 0 && bytes > pageBytesMax) break;
      number = storedDeadLetter.number;
      letters.push(decodeDeadLetter(storedDeadLetter));
    }
    return { total, letters };
  }

  async #nextSelected(after: number, selection: LetterSelection | undefined): ReturnType<DeadLetterLog['next']> {
    if (typeof selection !== 'object') return this.#storage.next(after, selection);
    for (const number of selection) {
      const storedLetter = number > after ? await this.#storage.next(number - 1) : undefined;
      if (storedLetter?.number === number) return storedLetter;
    }
    return undefined;
  }

  async find(number: number): Promise<StoredDeadLetter | undefined> {
    const storedLetter = await this.#storage.next(number - 1);
    return storedLetter?.number === number ? decodeDeadLetter(storedLetter) : undefined;
  }

  async next(after: number): Promise<StoredDeadLetter | undefined> {
    const storedLetter = await this.#storage.next(after);
    return storedLetter && decodeDeadLetter(storedLetter);
  }

  extent(): Promise<DeadLetterExtent> {
    return this.#storage.extent();
  }

  /** Returns false if the dead letter was already gone. */
  remove(number: number): Promise<boolean> {
    return this.#storage.remove(number);
  }

  /** Removes all dead letters of one actor. */
  forget(token: string): Promise<void> {
    return this.#storage.removeAll(token);
  }

  close(): void {
    this.#stopUpdatingGauge();
    this.#evictionLog.end();
  }
}

/**
 * Encodes an event for its dead letter. An event that is unstorable or too large, such as an arbitrary task result, is
 * replaced by a readable summary.
 */
const encodeEvent = (event: AnyEventObject, limit: number, log: World['log']): unknown => {
  const encodedValue = isStorable(event) ? encodeValue(event, 'event') : undefined;
  if (encodedValue !== undefined && encodeCbor(encodedValue).length <= limit) return encodedValue;
  log.warn('event_not_stored', { event: event.type, result: 'its dead letter holds only a summary' });
  return { ...(toBoundedPlainData(event, summaryBytesMax).value as object), type: event.type };
};

const decodeDeadLetter = ({
  number,
  data,
}: {
  readonly number: number;
  readonly data: Uint8Array;
}): StoredDeadLetter => {
  const stored = deadLetterSchema.parse(decodeCborKeepingBigints(data));
  const {
    event,
    isInternal: wasInternal,
    eventId,
    originalId = eventId,
    receiver,
    input,
    life,
    eviction,
    ...rest
  } = stored;
  const { thrown, ...letter } = rest as Omit<StoredDeadLetter, 'number' | 'event'>;
  // Releases up to 0.5 did not store `isInternal`, so infer it from the event type. An invalid event always came from
  // outside, whatever its type.
  const isInternal = wasInternal ?? (letter.reason !== 'invalid' && internalTypePattern.test(event.type));
  const decoded = { number, ...letter, ...(isInternal && { isInternal }), event: decodeValue(event) as AnyEventObject };
  const resent = { originalId, receiver, input, life, wasIgnored: eviction === 'first' || eviction === 'early' };
  // These fields are not enumerable, so that they stay out of replies to operators.
  return Object.defineProperties(decoded, {
    eventId: { value: eventId },
    resent: { value: resent },
    thrown: { value: decodeValue(thrown) },
  });
};
