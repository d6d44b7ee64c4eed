/**
 * Decides when a shard's log is checkpointed, and runs one checkpoint at a time.
 *
 * A checkpoint copies logged changes to the record stream and trims the log. The tail is the part of the log that has
 * not been checkpointed, and `log.fill` is the tail's size as a fraction of its limit.
 */
import type { Clock } from '../../timing/clock.ts';
import { Timeout } from '../../timing/timeout.ts';

/** A checkpoint starts at once when the tail has reached this fraction of its size limit. */
const checkpointFillThreshold = 1 / 4;
/**
 * A checkpoint costs several writes and reads even for one record. So while a tail below this fraction of its limit keeps
 * changing, its checkpoint is postponed, for at most this many times the usual delay in all.
 */
const trickle = { fillMax: 1 / 16, delaysMax: 6 };
const retryMs = 500;

/**
 * How much of the log a checkpoint covers. A busy log checkpoints only its older half, where most changes have already
 * been superseded. That skips records that change constantly, so a busy log also gets a complete checkpoint as often as
 * a quiet one. Otherwise, losing the log would lose those records altogether.
 */
export type CheckpointScope = 'all' | 'olderHalf';

interface CheckpointerOptions {
  readonly clock: Clock;
  /** The time after which even a short tail is checkpointed, unless it is still changing. */
  readonly delayMs: number;
  readonly log: { readonly fill: number; readonly newestEntry: { readonly changedIndex: number } };
  /** Performs one checkpoint. */
  readonly save: (scope: CheckpointScope) => Promise<void>;
  readonly onFailure: (error: unknown) => void;
}

type CheckpointerState = 'idle' | 'scheduled' | 'running' | 'backingOff' | 'stopped';

export class Checkpointer {
  readonly #options: CheckpointerOptions;
  readonly #timeout: Timeout;
  #state: CheckpointerState = 'idle';
  #lastRun: Promise<void> = Promise.resolve();
  /** When the next complete checkpoint is due. Undefined if nothing has been appended since the last one began. */
  #completeDueMs: number | undefined;
  /** The last entry that changed a record. Other entries, such as ownership probes, postpone nothing. */
  #lastChange = { index: -1, atMs: 0 };
  #scheduledMs = 0;

  constructor(options: CheckpointerOptions) {
    this.#options = options;
    this.#timeout = new Timeout(options.clock);
  }

  get state(): CheckpointerState {
    return this.#state;
  }

  /** Starts or schedules a checkpoint, depending on the size of the log. Called after each append. */
  schedule(): void {
    const { clock, log, delayMs } = this.#options;
    if ((this.#state !== 'idle' && this.#state !== 'scheduled') || log.fill === 0) return;
    const nowMs = clock.elapsed();
    const { changedIndex } = log.newestEntry;
    if (changedIndex !== this.#lastChange.index || this.#completeDueMs === undefined)
      this.#lastChange = { index: changedIndex, atMs: nowMs };
    this.#completeDueMs ??= nowMs + delayMs;
    const delaysMax = log.fill < trickle.fillMax ? trickle.delaysMax : 1;
    const dueMs = Math.min(this.#lastChange.atMs + delayMs, this.#completeDueMs + (delaysMax - 1) * delayMs);
    if (log.fill >= checkpointFillThreshold) void this.run(dueMs <= nowMs ? 'all' : 'olderHalf');
    else if (this.#state === 'idle' || dueMs !== this.#scheduledMs)
      this.#enter('scheduled', Math.max(dueMs - nowMs, 0));
    this.#scheduledMs = dueMs;
  }

  /** Runs a checkpoint after those in progress. A failure is also passed to `onFailure`, and is retried. */
  run(scope: CheckpointScope): Promise<void> {
    const { save, onFailure } = this.#options;
    this.#enter('running');
    if (scope === 'all') this.#completeDueMs = undefined;
    const result = this.#lastRun.then(() => save(scope));
    const thisRun = result.then(
      () => {
        if (this.#lastRun === thisRun) this.#enter('idle');
        this.schedule();
      },
      (error: unknown) => {
        onFailure(error);
        if (this.#lastRun === thisRun) this.#enter('backingOff', retryMs);
      },
    );
    this.#lastRun = thisRun;
    return result;
  }

  stop(): void {
    this.#enter('stopped');
  }

  /** Changes the state unless it is `stopped`. With a delay, it also schedules a complete checkpoint. */
  #enter(state: CheckpointerState, runDelayMs?: number): void {
    if (this.#state === 'stopped') return;
    this.#state = state;
    if (runDelayMs === undefined) this.#timeout.cancel();
    else this.#timeout.start(runDelayMs, () => void this.run('all'));
  }
}
