/** Lets a long scan take turns with the application and with commits, which share its event loop. */

/** Decides when a scan must pause. The runtime implements it with time slices. */
export interface Turns {
  /** Returns undefined if the caller may continue now, and otherwise a promise that resolves in a later turn. */
  enter(): Promise<void> | undefined;
}

/** For a scan that has nothing to take turns with. */
export const withoutPauses: Turns = { enter: () => undefined };

/** Reading the clock costs more than looking at a row in memory, so it is read once for this many. */
const rowsPerCheck = 256;

/** Visits the numbers from 0 to `count - 1`. Each visit must take no more than some microseconds. */
export const forEachRow = async (turns: Turns, count: number, visit: (row: number) => void): Promise<void> => {
  for (let start = 0; start < count; start += rowsPerCheck) {
    await turns.enter();
    const end = Math.min(count, start + rowsPerCheck);
    for (let row = start; row < end; row++) visit(row);
  }
};

/** Visits items, of which each may take long. */
export const forEachItem = async <T>(turns: Turns, items: Iterable<T>, visit: (item: T) => void): Promise<void> => {
  for (const item of items) {
    const turn = turns.enter();
    if (turn !== undefined) await turn;
    visit(item);
  }
};

/** Visits items that arrive in callbacks, in order. An item waits here if it arrives when the scan's turn is over. */
export class TurnQueue<T> {
  readonly #turns: Turns;
  readonly #visit: (item: T) => void;
  readonly #items: T[] = [];
  /** It stays set after the visitor has thrown, so that no later item is visited. */
  #draining: Promise<void> | undefined;

  constructor(turns: Turns, visit: (item: T) => void) {
    this.#turns = turns;
    this.#visit = visit;
  }

  put(item: T): void {
    const turn = this.#draining ?? this.#turns.enter();
    if (turn === undefined) {
      this.#visit(item);
      return;
    }
    this.#items.push(item);
    if (this.#draining !== undefined) return;
    this.#draining = this.#drain(turn);
    // The next call of `drained` reports the error.
    this.#draining.catch(() => undefined);
  }

  /** Resolves when all items have been visited. @throws the visitor's error */
  async drained(): Promise<void> {
    await this.#draining;
  }

  async #drain(turn: Promise<void>): Promise<void> {
    await turn;
    while (this.#items.length > 0) await forEachItem(this.#turns, this.#items.splice(0), this.#visit);
    this.#draining = undefined;
  }
}
