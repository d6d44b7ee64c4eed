/**
 * A secondary index of the stored dead letters, such as by lane. It holds the letters' numbers for each key.
 *
 * Each dead letter is normally read once. The queue's extent reveals that some letter was removed, but not which. An
 * indexed dead letter is then looked up again, but only when a query's result depends on it.
 */
import type { DeadLetterExtent } from '../../../../storage/actorStorage.ts';
import type { Turns } from '../../../../storage/turns.ts';
import type { StoredDeadLetter, StoredDeadLetters } from '../../../core/messaging/deadLetterQueue.ts';

export type LetterQueue = Pick<StoredDeadLetters, 'extent' | 'next' | 'find'>;

/** How many of the newest letters are remembered. If all of them have been removed, the whole queue is read again. */
const landmarksMax = 100;
const emptyExtent = { lastNumber: 0, count: 0 };

const removedCountOf = ({ lastNumber, count }: DeadLetterExtent): number => lastNumber - count;

/** Calls of its methods must not overlap, except those of `numbersOf`. */
export class LetterIndex {
  readonly #letters: LetterQueue;
  readonly #turns: Turns;
  readonly #keyOf: (letter: StoredDeadLetter) => string | undefined;
  readonly #numbersByKey = new Map<string, number[]>();
  /** The keys that are known to have had a letter since the last removal. */
  readonly #confirmedKeys = new Set<string>();
  /** How many letters the queue had lost when each listed key's numbers were last exact. */
  readonly #exactAtByKey = new Map<string, number>();
  /** The newest letters that were read. While one is still there, the numbering up to it has not restarted. */
  readonly #landmarks: Pick<StoredDeadLetter, 'number' | 'atMs'>[] = [];
  #extent = emptyExtent;
  #lastListing: Promise<readonly number[]> = Promise.resolve([]);

  /** @param keyOf returns undefined for a letter that is not indexed */
  constructor(letters: LetterQueue, turns: Turns, keyOf: (letter: StoredDeadLetter) => string | undefined) {
    this.#keyOf = keyOf;
    this.#letters = letters;
    this.#turns = turns;
  }

  /** The keys that have a dead letter. A key that `confirm` has not covered may have lost it. */
  get keys(): Iterable<string> {
    return this.#numbersByKey.keys();
  }

  has(key: string): boolean {
    return this.#numbersByKey.has(key);
  }

  /** Reads the dead letters that were added since the last call. */
  async update(): Promise<void> {
    const extent = await this.#letters.extent();
    await this.#rewindToLandmark();
    const previous = extent.lastNumber < this.#extent.lastNumber ? emptyExtent : this.#extent;
    if (previous === emptyExtent) this.#exactAtByKey.clear();
    if (previous === emptyExtent || removedCountOf(extent) !== removedCountOf(previous)) this.#confirmedKeys.clear();
    const landmarkNumber = this.#landmarks.at(-1)?.number;
    let number = landmarkNumber === undefined ? 0 : Math.max(landmarkNumber, previous.lastNumber);
    while (number < extent.lastNumber && extent.count > 0) {
      await this.#turns.enter();
      const letter = await this.#letters.next(number);
      if (letter === undefined) break;
      this.#add(letter);
      number = letter.number;
    }
    this.#extent = extent;
  }

  /** Drops those of the given keys whose dead letters have all been removed. */
  async confirm(keys: Iterable<string>): Promise<void> {
    for (const key of keys) {
      const numbers = this.#numbersByKey.get(key);
      if (numbers === undefined || this.#confirmedKeys.has(key)) continue;
      for (let number = numbers.at(-1); number !== undefined; numbers.pop(), number = numbers.at(-1)) {
        await this.#turns.enter();
        if ((await this.#letters.find(number)) !== undefined) break;
      }
      if (numbers.length === 0) this.#numbersByKey.delete(key);
      else this.#confirmedKeys.add(key);
    }
  }

  /** Updates the index, and returns the numbers of a key's letters, oldest first. */
  numbersOf(key: string): Promise<readonly number[]> {
    const list = async (): Promise<readonly number[]> => {
      const wasIndexed = this.has(key);
      await this.update();
      const removedCount = removedCountOf(this.#extent);
      const exactAt = wasIndexed ? (this.#exactAtByKey.get(key) ?? Number.NaN) : removedCount;
      const missingNumbers = new Set<number>();
      // Letters are usually removed oldest first, so the search can end early, once it has found every removal.
      for (const number of this.#numbersByKey.get(key) ?? []) {
        if (exactAt + missingNumbers.size === removedCount) break;
        await this.#turns.enter();
        if ((await this.#letters.find(number)) === undefined) missingNumbers.add(number);
      }
      const numbers = this.#numbersByKey.get(key)?.filter((number) => !missingNumbers.has(number)) ?? [];
      if (!this.has(key)) return numbers;
      this.#numbersByKey.set(key, numbers);
      this.#exactAtByKey.set(key, removedCount);
      return numbers;
    };
    this.#lastListing = this.#lastListing.then(list, list);
    return this.#lastListing;
  }

  #add(letter: StoredDeadLetter): void {
    const { number, atMs } = letter;
    if (this.#landmarks.push({ number, atMs }) > landmarksMax) this.#landmarks.shift();
    const key = this.#keyOf(letter);
    if (key === undefined) return;
    if (this.#numbersByKey.get(key)?.push(number) === undefined) this.#numbersByKey.set(key, [number]);
    this.#confirmedKeys.add(key);
  }

  /** Forgets the letters after the newest landmark that remains, because a recreated stream reuses their numbers. */
  async #rewindToLandmark(): Promise<void> {
    const landmarks = this.#landmarks;
    let count = landmarks.length;
    for (const { number, atMs } of landmarks.toReversed()) {
      if ((await this.#letters.find(number))?.atMs === atMs) break;
      count--;
    }
    if (count === landmarks.length) return;
    landmarks.length = count;
    this.#extent = emptyExtent;
    const lastNumber = landmarks.at(-1)?.number ?? 0;
    for (const [key, numbers] of this.#numbersByKey) {
      while ((numbers.at(-1) ?? 0) > lastNumber) numbers.pop();
      if (numbers.length === 0) this.#numbersByKey.delete(key);
    }
  }
}
