/** The store keys of one log's dead letters, `<prefix><number>.<token>`, in the order of their numbers and by actor. */

const radix = 36;
/** Numbers are padded so that they sort as text. */
const numberDigits = 8;

export class DeadLetterKeys {
  readonly #prefix: string;
  readonly #all: string[] = [];
  readonly #byToken = new Map<string, string[]>();

  /** @param keys the stored keys, sorted */
  constructor(prefix: string, keys: readonly string[]) {
    this.#prefix = prefix;
    for (const key of keys) this.#insert(key);
  }

  /** Returns the keys of one actor, or of all. The list changes with `add` and `delete`. */
  list(token?: string): readonly string[] {
    return token === undefined ? this.#all : (this.#byToken.get(token) ?? []);
  }

  /** Yields the keys whose numbers are above `number`. */
  *after(number: number, token?: string): Iterable<string> {
    const keys = this.list(token);
    for (let index = this.#countUpTo(keys, number); index < keys.length; index++) yield keys[index] as string;
  }

  /** Returns one key or none, unless damaged totals have made the log reuse a number. */
  withNumber(number: number): readonly string[] {
    const keys = this.#all.slice(this.#countUpTo(this.#all, number - 1), this.#countUpTo(this.#all, number));
    return keys.filter((key) => this.numberOf(key) === number);
  }

  /** Adds a key, and returns it. */
  add(number: number, token: string): string {
    const key = `${this.#prefix}${number.toString(radix).padStart(numberDigits, '0')}.${token}`;
    this.#insert(key);
    return key;
  }

  delete(key: string): void {
    const token = this.tokenOf(key);
    const actorKeys = this.#byToken.get(token) ?? [];
    for (const keys of [this.#all, actorKeys]) {
      const index = keys.indexOf(key, this.#countUpTo(keys, this.numberOf(key) - 1));
      if (index >= 0) keys.splice(index, 1);
    }
    if (actorKeys.length === 0) this.#byToken.delete(token);
  }

  tokenOf(key: string): string {
    return key.slice(this.#prefix.length + numberDigits + 1);
  }

  numberOf(key: string): number {
    return Number.parseInt(key.slice(this.#prefix.length, this.#prefix.length + numberDigits), radix);
  }

  #insert(key: string): void {
    const token = this.tokenOf(key);
    const actorKeys = this.#byToken.get(token) ?? [];
    this.#byToken.set(token, actorKeys);
    for (const keys of [this.#all, actorKeys]) {
      if ((keys.at(-1) ?? '') < key) keys.push(key);
      else keys.splice(this.#countUpTo(keys, this.numberOf(key)), 0, key);
    }
  }

  /** Counts the keys whose numbers are at most `number`, by binary search. */
  #countUpTo(keys: readonly string[], number: number): number {
    let start = 0;
    for (let end = keys.length; start < end; ) {
      const middle = (start + end) >> 1;
      if (this.numberOf(keys[middle] ?? '') > number) end = middle;
      else start = middle + 1;
    }
    return start;
  }
}
