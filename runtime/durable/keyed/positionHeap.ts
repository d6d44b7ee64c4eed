/** A binary min-heap of tokens by queue position. Two arrays take a fifth of the memory of one object for each token. */
export class PositionHeap {
  #tokens: string[] = [];
  #positions: number[] = [];

  /**
   * Returns the token with the lowest position. Removal is lazy: this discards the entries that are no longer current.
   * @param current the position of each token that is still queued
   */
  findFirst(current: ReadonlyMap<string, number>): string | undefined {
    while (this.#tokens.length > 0 && current.get(this.#tokens[0] as string) !== this.#positions[0]) this.#shift();
    return this.#tokens[0];
  }

  push(token: string, position: number): void {
    let index = this.#tokens.length;
    for (let parent = (index - 1) >> 1; index > 0 && this.#positionAt(parent) > position; parent = (index - 1) >> 1) {
      this.#put(index, this.#tokens[parent] as string, this.#positionAt(parent));
      index = parent;
    }
    this.#put(index, token, position);
  }

  /** Discards the outdated entries once they are the majority, because a paused lane never calls `findFirst`. */
  compact(current: ReadonlyMap<string, number>, currentCount: number): void {
    const tokens = this.#tokens;
    if (tokens.length <= 2 * currentCount) return;
    this.#tokens = [];
    this.#positions = [];
    if (currentCount === 0) return;
    for (const token of new Set(tokens)) if (current.has(token)) this.push(token, current.get(token) as number);
  }

  #shift(): void {
    const token = this.#tokens.pop() as string;
    const position = this.#positions.pop() as number;
    const { length } = this.#tokens;
    let index = 0;
    for (let child = 1; child < length; child = 2 * index + 1) {
      if (child + 1 < length && this.#positionAt(child + 1) < this.#positionAt(child)) child++;
      if (this.#positionAt(child) >= position) break;
      this.#put(index, this.#tokens[child] as string, this.#positionAt(child));
      index = child;
    }
    if (length > 0) this.#put(index, token, position);
  }

  #positionAt(index: number): number {
    return this.#positions[index] as number;
  }

  #put(index: number, token: string, position: number): void {
    this.#tokens[index] = token;
    this.#positions[index] = position;
  }
}
