/**
 * Keeps the row numbers of a table in sorted order, outside the JavaScript heap. It is a B+ tree of two levels: a list
 * of sorted blocks. A change moves the entries of one block, and nothing ever sorts the whole list.
 */

interface Block {
  readonly rows: Uint32Array;
  length: number;
}

/** Tells whether a row sorts after some position. It must be true for all later rows too. */
type IsPast = (row: number) => boolean;

const defaultBlockRows = 1_024;

export class SortedRows {
  readonly #compare: (a: number, b: number) => number;
  readonly #blockRows: number;
  /** No block is empty. */
  readonly #blocks: Block[] = [];

  /** @param compare a total order. Remove a row before changing the values that it compares. */
  constructor(compare: (a: number, b: number) => number, blockRows = defaultBlockRows) {
    this.#compare = compare;
    this.#blockRows = blockRows;
  }

  add(row: number): void {
    const { number, block, offset } = this.#locateRow(row);
    if (block !== undefined && block.length < this.#blockRows) {
      block.rows.copyWithin(offset + 1, offset, block.length++);
      block.rows[offset] = row;
      return;
    }
    const newBlock = { rows: new Uint32Array(this.#blockRows), length: 0 };
    this.#blocks.splice(number + 1, 0, newBlock);
    // Rows often arrive in order. They then leave full blocks behind, instead of halves.
    if (block === undefined || offset === block.length) newBlock.rows[newBlock.length++] = row;
    else {
      moveEnd(block, block.length >> 1, newBlock);
      this.add(row);
    }
  }

  remove(row: number): void {
    const { number, block, offset } = this.#locateRow(row);
    if (block === undefined) return;
    block.rows.copyWithin(offset, offset + 1, block.length--);
    const previous = this.#blocks[number - 1];
    if (previous !== undefined && previous.length + block.length <= this.#blockRows / 2) moveEnd(block, 0, previous);
    if (block.length === 0) this.#blocks.splice(number, 1);
  }

  /** Gives a row another number. Call it before the row's values are moved. */
  renumber(row: number, newRow: number): void {
    const { block, offset } = this.#locateRow(row);
    if (block !== undefined) block.rows[offset] = newRow;
  }

  /** Yields the rows in order and in blocks, from the first that is past a position. No row may change meanwhile. */
  *blocksFrom(isPast: IsPast): Iterable<Uint32Array> {
    let { number, block, offset } = this.#locate(isPast);
    for (; block !== undefined; block = this.#blocks[++number], offset = 0)
      yield block.rows.subarray(offset, block.length);
  }

  #locateRow(row: number) {
    return this.#locate((other) => other === row || this.#compare(other, row) > 0);
  }

  /** Finds the first row that is past a position, or else the end of the last block. */
  #locate(isPast: IsPast): { number: number; block: Block | undefined; offset: number } {
    const blocks = this.#blocks;
    const endsPast = (number: number): boolean => {
      const block = blocks[number];
      return block !== undefined && isPast(block.rows[block.length - 1] ?? 0);
    };
    const lastNumber = blocks.length - 1;
    if (lastNumber < 0) return { number: 0, block: undefined, offset: 0 };
    if (!endsPast(lastNumber))
      return { number: lastNumber, block: blocks[lastNumber], offset: blocks[lastNumber]?.length ?? 0 };
    const number = findFirst(lastNumber, endsPast);
    const block = blocks[number];
    return { number, block, offset: findFirst(block?.length ?? 0, (index) => isPast(block?.rows[index] ?? 0)) };
  }
}

/** Moves the rows of a block, from `start` on, to the end of another block. */
const moveEnd = (source: Block, start: number, target: Block): void => {
  target.rows.set(source.rows.subarray(start, source.length), target.length);
  target.length += source.length - start;
  source.length = start;
};

/** A binary search for the first index that passes a test. Returns `length` if there is none. */
const findFirst = (length: number, passes: (index: number) => boolean): number => {
  let low = 0;
  for (let high = length; low < high; ) {
    const middle = (low + high) >> 1;
    if (passes(middle)) high = middle;
    else low = middle + 1;
  }
  return low;
};
