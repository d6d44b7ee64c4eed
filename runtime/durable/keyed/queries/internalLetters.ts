/**
 * Tracks which keyed actors have a stored dead letter from their own timer, schedule or task. An abandoned timer leaves
 * no other trace, because it is removed from the stored state.
 *
 * Each dead letter is normally read once. A count that does not add up reveals a removal, after which only the internal
 * dead letters are looked up again.
 */
import type { StoredDeadLetter, StoredDeadLetters } from '../../../core/messaging/deadLetterQueue.ts';

export type LetterReader = Pick<StoredDeadLetters, 'list' | 'find'>;

const pageLettersMax = 1_000;

export class InternalLetters {
  readonly #letters: LetterReader;
  readonly #keysByNumber = new Map<number, string>();
  #lastLetter: Pick<StoredDeadLetter, 'number' | 'atMs'> | undefined;
  /** The number of dead letters, if none has been removed since the last call. */
  #expectedTotal = 0;

  constructor(letters: LetterReader) {
    this.#letters = letters;
  }

  /** Returns the keys of the actors that have an internal dead letter. Calls must not overlap. */
  async readKeys(): Promise<ReadonlySet<string>> {
    await this.#resetIfRenumbered();
    const total = await this.#readNewLetters();
    if (total !== this.#expectedTotal)
      for (const number of this.#keysByNumber.keys())
        if ((await this.#letters.find(number)) === undefined) this.#keysByNumber.delete(number);
    this.#expectedTotal = total;
    return new Set(this.#keysByNumber.values());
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
    }
  }
}
