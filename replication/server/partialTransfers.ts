/** Keeps the finished parts of interrupted blob transfers in memory, so that the next attempt can resume. */

/** Observes and paces the transfer of one blob. */
export interface BlobTransfer {
  /** Called after each transferred part, with the number of the blob's bytes that are complete. */
  readonly onProgress?: (bytes: number) => void;
  /** Whether to stop before the next part, and reject with `TransferPausedError`. */
  readonly shouldPause?: () => boolean;
}

/** A transfer has made way for other work. The next call for the same blob continues it. */
export class TransferPausedError extends Error {}

/** A running upload stores a part, and announces itself in its replica's state, well within this time. */
export const abandonedAfterMs = 300_000;

/** A download holds up to 4 MB, and its file may never be requested again. */
const keptTransfersMax = 12;

interface Slot<State> {
  state: State | undefined;
}

export class PartialTransfers<State extends { readonly parts: ReadonlyMap<number, unknown> }> {
  readonly #states = new Map<string, State>();
  readonly #attempts = new Map<string, { readonly result: Promise<unknown>; readonly slot: Slot<State> }>();

  /** Returns the keys of the interrupted and running transfers. */
  keys(): readonly string[] {
    return [...new Set([...this.#states.keys(), ...this.#attempts.keys()])];
  }

  states(): readonly State[] {
    return [...this.#states.values(), ...[...this.#attempts.values()].flatMap(({ slot }) => slot.state ?? [])];
  }

  /**
   * Runs one attempt. If it rejects, the next one receives the state that it has left in the slot. Attempts with one
   * key take turns, because a sync round that was aborted by a lost connection may still be running.
   */
  async attempt<T>(key: string, work: (slot: Slot<State>) => Promise<T>): Promise<T> {
    while (this.#attempts.has(key)) await Promise.allSettled([this.#attempts.get(key)?.result]);
    const slot = { state: this.#states.get(key) };
    this.#states.delete(key);
    const result = work(slot);
    this.#attempts.set(key, { result, slot });
    try {
      return await result;
    } catch (error) {
      if (slot.state !== undefined && slot.state.parts.size > 0) this.#states.set(key, slot.state);
      for (const oldestKey of this.#states.keys())
        if (this.#states.size > keptTransfersMax) this.#states.delete(oldestKey);
      throw error;
    } finally {
      this.#attempts.delete(key);
    }
  }
}

/** Reports one attempt's progress to its caller. */
export class PartProgress {
  readonly #transfer: BlobTransfer;
  #bytes = 0;
  #hasStarted = false;
  #hasFailed = false;

  constructor(transfer: BlobTransfer) {
    this.#transfer = transfer;
  }

  /** Counts a part that needs no transfer. */
  skip(bytes: number): void {
    this.#bytes += bytes;
  }

  finish(bytes: number): void {
    this.#bytes += bytes;
    this.#transfer.onProgress?.(this.#bytes);
  }

  /** Rethrows a part's error, and withdraws the queued parts, which a full server would refuse too. */
  readonly fail = (error: unknown): never => {
    this.#hasFailed = true;
    throw error;
  };

  /** The first part is never paused, so that every attempt makes progress. */
  readonly checkPause = (): void => {
    if (this.#hasFailed || (this.#hasStarted && this.#transfer.shouldPause?.() === true))
      throw new TransferPausedError();
    this.#hasStarted = true;
  };
}
