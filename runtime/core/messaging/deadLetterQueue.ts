/**
 * The interface of the persistent dead-letter queue, which `durable/` implements. A dead letter is an event that its
 * actor could not handle. A token is an actor's key, encoded for use in ids and subjects.
 */
import type { AnyEventObject } from 'xstate';
import type { DeadLetterExtent } from '../../../storage/actorStorage.ts';
import type { Eviction } from '../../../storage/deadLetterEviction.ts';
import type { AnyDefinition } from '../definition/define.ts';
import type { DeadLetterReason } from './deadLetters.ts';
import type { Envelope, EventOutcome } from './envelope.ts';
import type { StoredEvent } from './recipient.ts';

/** The fields that only a job in a lane has. */
export interface JobInLane {
  /** The name of the job's lane. */
  readonly lane?: string;
  /** The job's id within its lane. */
  readonly id?: string;
}

/** A stored dead letter. */
export interface StoredDeadLetter extends JobInLane {
  /** The dead letter's sequence number, which is unique among all actors of one definition. */
  readonly number: number;
  /** When the event became a dead letter, in Unix milliseconds. */
  readonly atMs: number;
  /** The actor's key, the job's id, or the singleton's name. */
  readonly key: string;
  /** The event that was not handled, as it was sent. */
  readonly event: AnyEventObject;
  /** Why the event was not handled. */
  readonly reason: DeadLetterReason;
  /** The message of the error that the actor or the job threw. */
  readonly error?: string | undefined;
  /** That error's name, application stack frames and causes, with secrets redacted. Do not show it to end users. */
  readonly stack?: string | undefined;
  /** The error of a failed job, with its fields and causes. A failed task's error is in `event.error`. */
  readonly thrown?: unknown;
  /** Whether the event came from the actor's own task or timer. Such an event skips schema validation when resent. */
  readonly isInternal?: boolean | undefined;
  /** @internal Identifies the event, which may have been stored twice around a crash or a restore. */
  readonly eventId?: string | undefined;
  /** @internal What the event needs, besides its content, to be the same event when it is resent. */
  readonly resent?: ResentEvent | undefined;
}

/** Accompanies the event of a dead letter when it is resent. */
export interface ResentEvent {
  /** The id of the event's first delivery, from which its idempotency keys and its request id are derived. */
  readonly originalId?: string | undefined;
  /** The ids that lead from the root machine to the machine that receives an internal event. */
  readonly receiver?: readonly string[] | undefined;
  /** The encoded input of the request that would have created the actor. */
  readonly input?: unknown;
  /** The life of the keyed actor to which the letter belongs (life.ts). Releases up to 0.11 stored none. */
  readonly life?: number | undefined;
  /** Whether the event became a dead letter only because its receiver ignored it. */
  readonly wasIgnored?: boolean | undefined;
}

/** Returns the dead letter of an outbox event whose receiver has finished. */
export const toStoppedDeadLetter = ({ event, origin }: StoredEvent): FailedEvent => ({
  id: `${origin.from}.${origin.number}`,
  event,
  reason: 'stopped',
  eviction: 'first',
});

export interface DeadLettersPage {
  /** The number of dead letters for the requested key or lane, or for all keys. */
  readonly total: number;
  /** The dead letters on this page, oldest first. */
  readonly letters: readonly StoredDeadLetter[];
}

export interface DeadLettersQuery {
  /** Lists only the dead letters of the actor with this key. */
  readonly key?: string | undefined;
  /** Lists only the dead letters of a pool's lane with exactly this name. It cannot be combined with `key`. */
  readonly lane?: string | undefined;
  /** Lists only dead letters with a higher number. */
  readonly after?: number | undefined;
  /** The maximum number of dead letters. The default is 100. */
  readonly limit?: number | undefined;
}

export interface FailedEvent
  extends Pick<StoredDeadLetter, 'event' | 'reason' | 'error' | 'stack' | 'thrown' | 'isInternal'>,
    Omit<ResentEvent, 'wasIgnored'> {
  /** Deduplicates the dead letter if its event is retried. */
  readonly id: string;
  /** @internal Whether a full queue may discard the dead letter. By default, it may not. */
  readonly eviction?: Eviction | undefined;
}

/** One actor's token, or the numbers of dead letters in ascending order. */
export type LetterSelection = string | readonly number[];

export interface StoredDeadLetters {
  /** @internal Stores the dead letters of outbox events. @throws if they are not stored */
  addOrThrow(token: string, key: string, letters: readonly FailedEvent[]): Promise<void>;
  add(token: string, key: string, letters: readonly FailedEvent[]): Promise<void>;
  list(selection?: LetterSelection, query?: DeadLettersQuery): Promise<DeadLettersPage>;
  find(number: number): Promise<StoredDeadLetter | undefined>;
  /** @internal Returns the first dead letter whose number is above `after`. */
  next(after: number): Promise<StoredDeadLetter | undefined>;
  /** @internal Tells cheaply whether dead letters were added or removed. */
  extent(): Promise<DeadLetterExtent>;
  remove(number: number): Promise<boolean>;
  /** Deletes all dead letters of one actor. */
  forget(token: string): Promise<void>;
  close(): void;
}

export interface LaneLetters {
  /** @internal Whether these actors are the durable jobs of a pool. */
  readonly holdsJobs: boolean;
  /** @internal Returns the numbers of a lane's dead letters, oldest first. */
  findLaneLetters(letters: StoredDeadLetters, lane: string): Promise<readonly number[]>;
}

/** The dead letters of one definition, and the way to resend one to its actor. */
export interface DeadLetterSource {
  readonly definition: Pick<AnyDefinition, 'accepts' | 'name'>;
  readonly letters: StoredDeadLetters;
  /** A singleton has none. */
  readonly reading?: LaneLetters;
  /** How many events `post` can take at once, without refusing or reordering them. */
  readonly concurrentResendsMax?: number | undefined;
  /** Calls `post` when it is the turn of a job in its lane. */
  inTurn?<T>(token: string, post: () => Promise<T>): Promise<T>;
  post(token: string, key: string, event: AnyEventObject, options?: PostOptions): Promise<EventOutcome>;
}

export interface PostOptions extends Pick<Envelope, 'onReport'> {
  /** The sender id under which retries are deduplicated. Only requests with an `id` and dead letters have one. */
  readonly sender?: string | undefined;
  readonly resent?: ResentEvent | undefined;
}
