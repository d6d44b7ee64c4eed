/**
 * Dead letters are messages that no actor handled (Akka `DeadLetter`). Only the most recent ones are retained, as
 * truncated and redacted copies, so a flood can neither exhaust memory nor keep the events' objects alive.
 */
import type { AnyEventObject } from 'xstate';
import type { DeadLetter } from '../../../protocol/supervisor/verbs.ts';
import type { Clock } from '../../../timing/clock.ts';
import { toBoundedPlainData } from '../../observability/plain.ts';
import type { Metrics } from '../../world/world.ts';

/**
 * Why a message became a dead letter.
 *
 * - `stopped`: no actor with that id is running or will restart, the actor has finished, or the thread or process that
 * had received the message exited.
 * - `overflow`: the mailbox, or the buffer of deferred events, was full.
 * - `crashed`: the actor crashed or was killed while handling the message, or its task failed.
 * - `unsendable`: the message cannot be stored, exceeds 1 MB or cannot be copied to the actor's thread or process, or
 * the child accepts no messages.
 * - `invalid`: the message does not match the schema in `accepts`, or it was already acknowledged and then reached a
 * version of the machine that does not handle it.
 * - `failed`: a job with an `id` failed, or every guard rejected a deferred event.
 *
 * These reasons apply only to keyed actors and singletons:
 *
 * - `hung`: handling the message blocked the event loop for `hungAfterMs`, so its process was killed.
 * - `deadly`: it is a poison message; two or three processes died while handling it.
 * - `unreadable`: no running process can read the actor's stored state.
 * - `away`: the message was not acknowledged in time, but may still be handled.
 * - `malformed`: the stored message is corrupt.
 */
export type DeadLetterReason =
  | 'stopped'
  | 'overflow'
  | 'crashed'
  | 'unsendable'
  | 'invalid'
  | 'hung'
  | 'deadly'
  | 'unreadable'
  | 'away'
  | 'malformed'
  | 'failed';

/** Maximum number of retained dead letters. This is enough to show a pattern and takes a few megabytes at most. */
const deadLettersMax = 1_000;
/** Approximate size limit of a retained event, so that all dead letters fit into one 1 MB message. */
const eventCharactersMax = 600;
/** Values nested deeper than this are omitted. */
const depthMax = 4;

/** Selects which dead letters to list. `id` restricts the list to one child. */
export interface DeadLetterQuery {
  /** Maximum number of dead letters to return, counting from the newest. Default: 100. */
  readonly limit?: number | undefined;
  readonly id?: string | undefined;
}

export interface RecentDeadLetters {
  /** The number of dead letters since the system started, including those no longer retained. */
  readonly total: number;
  /** The number of dead letters that are no longer retained. */
  readonly dropped: number;
  /** The most recent matching dead letters, oldest first. */
  readonly letters: readonly DeadLetter[];
}

/** The child that a message was sent to. */
export interface Addressee {
  readonly id: string;
  /** The definition's name. It is used as the metric label, because there may be too many ids. */
  readonly actor: string;
  /** The number of the child's run that received the message or would have, or 0 before the first start. */
  readonly incarnation: number;
  /** The key, if the child hosts keyed actors. */
  readonly key?: string | undefined;
  /** Whether the child has stored the dead letter. */
  readonly isStored?: boolean | undefined;
}

const defaultLimit = 100;

export class DeadLetters {
  readonly #clock: Clock;
  readonly #metrics: Metrics;
  readonly #all = new LetterRing();
  readonly #unstored = new LetterRing();

  constructor(clock: Clock, metrics: Metrics) {
    this.#clock = clock;
    this.#metrics = metrics;
  }

  add(
    { id, actor, incarnation, key, isStored }: Addressee,
    event: AnyEventObject,
    reason: string,
    stack?: string,
  ): void {
    const letter = {
      atMs: this.#clock.now(),
      to: id,
      incarnation,
      event: summarizeEvent(event),
      reason,
      ...(key !== undefined && { key }),
      ...(stack !== undefined && { stack }),
    };
    this.#all.add(letter);
    if (isStored !== true) this.#unstored.add(letter);
    this.#metrics.count('dead_letters_total', { actor, reason });
  }

  /** `unstored` omits the dead letters that were also stored, and that may have been resolved since. */
  list(query: DeadLetterQuery & { readonly unstored?: boolean | undefined } = {}): RecentDeadLetters {
    return (query.unstored === true ? this.#unstored : this.#all).list(query);
  }
}

/** A ring buffer in which the oldest dead letter is overwritten first. */
class LetterRing {
  readonly #ringBuffer: DeadLetter[] = [];
  #total = 0;

  add(letter: DeadLetter): void {
    this.#ringBuffer[this.#total++ % deadLettersMax] = letter;
  }

  list({ limit = defaultLimit, id }: DeadLetterQuery): RecentDeadLetters {
    const oldestIndex = this.#total % deadLettersMax;
    const oldestFirst = [...this.#ringBuffer.slice(oldestIndex), ...this.#ringBuffer.slice(0, oldestIndex)];
    const retainedLetters = this.#total <= deadLettersMax ? this.#ringBuffer : oldestFirst;
    const matchingLetters = id === undefined ? retainedLetters : retainedLetters.filter(({ to }) => to === id);
    const firstIndex = Math.max(0, matchingLetters.length - limit);
    return {
      total: this.#total,
      dropped: this.#total - retainedLetters.length,
      letters: matchingLetters.slice(firstIndex),
    };
  }
}

/**
 * Returns a truncated, redacted copy of an event. Its `type` is added separately, so that truncation cannot drop it.
 */
const summarizeEvent = (event: AnyEventObject): unknown => {
  const { value } = toBoundedPlainData(event, eventCharactersMax, { depthMax, bytes: 'length', errors: 'text' });
  return { type: String(event.type).slice(0, eventCharactersMax), ...(typeof value === 'object' && value) };
};
