/**
 * A readers-writer lock. Delivery requests take the read lock and run concurrently. Restoring a backup or replacing the
 * replicated log takes the write lock, because it would undo the changes of concurrent requests.
 */
export class ReadWriteLock {
  readonly #readers = new Set<Promise<unknown>>();
  #writer: Promise<unknown> | undefined;

  async withReadLock<T>(work: () => Promise<T>): Promise<T> {
    while (this.#writer !== undefined) await this.#writer;
    const reader = work();
    this.#readers.add(reader);
    return reader.finally(() => this.#readers.delete(reader));
  }

  /** Runs `work` after all work in progress, and before any work that is submitted later. */
  withWriteLock<T>(work: () => Promise<T>): Promise<T> {
    const result = Promise.allSettled([this.#writer, ...this.#readers]).then(work);
    const release = (): void => {
      if (this.#writer === writer) this.#writer = undefined;
    };
    const writer: Promise<void> = result.then(release, release);
    this.#writer = writer;
    return result;
  }
}
