/**
 * Counts the dead letters of failed events, for the metric on which operators alert. Events that a machine has ignored
 * are left out, because that may be its purpose. Only a letter's content tells the two apart, so each is read once.
 */
import type { DeadLetterLog } from '../../../storage/actorStorage.ts';
import { isIgnoredEvent } from '../../../storage/deadLetterEviction.ts';

export class FailureCount {
  readonly #log: DeadLetterLog;
  /** The numbers of the failed events' letters, oldest first. Some may have been removed since. */
  #failureNumbers: readonly number[] = [];
  #hasSeenIgnored = false;
  #lastNumber = 0;
  #counting: Promise<number> | undefined;

  constructor(log: DeadLetterLog) {
    this.#log = log;
  }

  /** Concurrent callers share one count. */
  count(): Promise<number> {
    this.#counting ??= this.#count().finally(() => {
      this.#counting = undefined;
    });
    return this.#counting;
  }

  async #count(): Promise<number> {
    const total = await this.#log.count();
    if (total === 0) {
      this.#failureNumbers = [];
      this.#hasSeenIgnored = false;
      this.#lastNumber = 0;
      return 0;
    }
    const numbers = await this.#withNewFailures(await this.#findRemaining(total));
    this.#failureNumbers = numbers;
    return this.#hasSeenIgnored ? numbers.length : total;
  }

  /** Returns the known failures that are still stored. Without ignored events, the total is the count anyway. */
  async #findRemaining(total: number): Promise<number[]> {
    if (!this.#hasSeenIgnored && this.#failureNumbers.length <= total) return [...this.#failureNumbers];
    const remaining: number[] = [];
    for (const number of this.#failureNumbers)
      if ((await this.#log.next(number - 1))?.number === number) remaining.push(number);
    return remaining;
  }

  async #withNewFailures(numbers: number[]): Promise<readonly number[]> {
    let lastNumber = this.#lastNumber;
    for (
      let letter = await this.#log.next(lastNumber);
      letter !== undefined;
      letter = await this.#log.next(lastNumber)
    ) {
      lastNumber = letter.number;
      if (isIgnoredEvent(letter.data)) this.#hasSeenIgnored = true;
      else numbers.push(lastNumber);
    }
    this.#lastNumber = lastNumber;
    return numbers;
  }
}
