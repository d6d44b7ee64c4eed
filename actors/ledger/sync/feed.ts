/** Feeds this node's blocks to an application's database. */
import { errorText } from '../../../protocol/errors.ts';
import type { BlockStore } from '../blockStore.ts';
import type { Database } from '../chain.ts';
import { LocalFaultError, MissingBlockError } from '../errors.ts';
import type { CallbackRunner } from './callbacks.ts';

const feedBlocksMax = 512;

/** Feeds the stored blocks to a database, one transaction at a time. */
export class DatabaseFeed {
  readonly #database: Database;
  readonly #blocks: BlockStore;
  readonly #callbacks: CallbackRunner;
  #activeCatchUp: Promise<void> | undefined;
  /** The height that the database last reported or applied. */
  height = 0;

  constructor(database: Database, blocks: BlockStore, callbacks: CallbackRunner) {
    this.#database = database;
    this.#blocks = blocks;
    this.#callbacks = callbacks;
  }

  /** Whether the database is still missing some stored blocks. */
  get isBehind(): boolean {
    return this.#activeCatchUp !== undefined || this.height < this.#blocks.height;
  }

  /**
   * Resolves when the database has all stored blocks.
   * @throws LocalFaultError if the database fails. The next call retries.
   * @throws SyncEndedError if the sync is stopped before that
   */
  catchUp(): Promise<void> {
    this.#activeCatchUp ??= this.#run();
    return this.#activeCatchUp;
  }

  async #run(): Promise<void> {
    const { signal } = this.#callbacks;
    try {
      await this.#applyMissing();
    } catch (error) {
      this.#callbacks.throwIfStopped();
      if (!signal.aborted) throw error;
      // The sync was stopped and has been started again, so new callers may be waiting for this run.
      await this.#run();
    } finally {
      this.#activeCatchUp = undefined;
    }
  }

  async #applyMissing(): Promise<void> {
    this.#callbacks.throwIfStopped();
    this.height = await this.#readHeight();
    const { begin: lowestHeight } = this.#blocks;
    if (this.height + 1 < lowestHeight) {
      throw new LocalFaultError(
        `the database has blocks up to ${this.height}, but the stored blocks start at ${lowestHeight}`,
      );
    }
    while (this.height < this.#blocks.height) {
      const nextHeight = this.height + 1;
      try {
        const blocks = this.#blocks.read(nextHeight, nextHeight + feedBlocksMax - 1);
        await this.#callbacks.write('database.apply', () => this.#database.apply(blocks));
        this.height += blocks.length;
      } catch (cause) {
        // The block is missing from local storage. It is fetched again the next time the peers are polled.
        if (cause instanceof MissingBlockError) return;
        throw new LocalFaultError(`\`database.apply\` failed for block ${nextHeight}: ${errorText(cause)}`, cause);
      }
    }
  }

  /**
   * Reads and validates the database's height. Drivers return numbers in various types, and null or undefined if there
   * is no row.
   */
  async #readHeight(): Promise<number> {
    try {
      const height: unknown = await this.#callbacks.read('database.height', () => this.#database.height());
      const parsedHeight = Number(height ?? 0);
      if (!Number.isSafeInteger(parsedHeight) || parsedHeight < 0)
        throw new RangeError(`${String(height)} is not a valid height`);
      return parsedHeight;
    } catch (cause) {
      throw new LocalFaultError(`\`database.height\` failed: ${errorText(cause)}`, cause);
    }
  }
}
