/**
 * Tracks which keyed actors have a stored dead letter from their own timer, schedule or task. An abandoned timer leaves
 * no other trace, because it is removed from the stored state.
 *
 * Each dead letter is normally read once. A count that does not add up reveals a removal, after which only the internal
 * dead letters are looked up again.
 */
import type { Clock } from '../../../../timing/clock.ts';
import { atEndOfTurn } from '../../../../timing/waiting.ts';
import type { StoredDeadLetter, StoredDeadLetters } from '../../../core/messaging/deadLetterQueue.ts';

export interface LetterSource {
  readonly letters: Pick<StoredDeadLetters, 'list' | 'find'>;
  readonly clock: Pick<Clock, 'after' | 'immediate'>;
}

/** How many dead letters are read in one turn of the event loop. A local store would otherwise block it for them all. */
const pageLettersMax = 100;

export class InternalLetters {
  readonly #letters: LetterSource['letters'];
  readonly #clock: LetterSource['clock'];
  readonly #keysByNumber = new Map<number, string>();
  #lastLetter: Pick<StoredDeadLetter, 'number' | 'atMs'> | undefined;
  /** The number of dead letters, if none has been removed since the last call. */
  #expectedTotal = 0;

  constructor({ letters, clock }: LetterSource) {
    this.#clock = clock;
    this.#letters = letters;
  }

  /** Returns the keys of the actors that have an internal dead letter. Calls must not overlap. */
  async readKeys(): Promise<ReadonlySet<string>> {
    await this.#resetIfRenumbered();
    const total = await this.#readNewLetters();
    if (total !== this.#expectedTotal) await this.#dropRemovedLetters();
    this.#expectedTotal = total;
    return new Set(this.#keysByNumber.values());
  }

  async #dropRemovedLetters(): Promise<void> {
    let count = 0;
    for (const number of this.#keysByNumber.keys()) {
      if ((await this.#letters.find(number)) === undefined) this.#keysByNumber.delete(number);
      if (++count % pageLettersMax === 0) await this.#yield();
    }
  }

  #yield(): Promise<void> {
    return new Promise((resolve) => atEndOfTurn(this.#clock, resolve));
  }

  /** If the newest known dead letter is gone, the numbering may have restarted, as it does in a recreated stream. */
  async #resetIfRenumbered(): Promise<void> {
    const last = this.#lastLetter;
    if (last === undefined || (await this.#letters.find(last.number))?.atMs === last.atMs) return;
    this.#keysByNumber.clear();
    this.#lastLetter = undefined;
    this.#expectedTotal = 0;
  }

  /** Returns the total number of dead letters. It comes from an empty page, so it includes no unread letter. */
  async #readNewLetters(): Promise<number> {
    for (;;) {
      const query = { after: this.#lastLetter?.number, limit: pageLettersMax };
      const { total, letters } = await this.#letters.list(undefined, query);
      if (letters.length === 0) return total;
      for (const { key, number, atMs, isInternal } of letters) {
        if (isInternal === true) this.#keysByNumber.set(number, key);
        this.#lastLetter = { number, atMs };
        this.#expectedTotal++;
      }
      if (letters.length === pageLettersMax) await this.#yield();
    }
  }
}
