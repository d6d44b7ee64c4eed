/**
 * The dead letters of one actor on their way to the dead-letter queue. A commit waits for the first attempt to store
 * them. If that fails, they are committed in the record, together with the removal of their events from an outbox, an
 * inbox or the machine, and are retried from there. A failed event is therefore never lost, its handler does not run
 * again, and the actor continues with other events.
 */
import { errorText } from '../../../protocol/errors.ts';
import type { NewDeadLetter } from '../../../storage/actorStorage.ts';
import type { StoreValue } from '../../../storage/store.ts';
import type { Clock } from '../../../timing/clock.ts';
import { type Deferred, deferred } from '../../../timing/promises.ts';
import { Timeout } from '../../../timing/timeout.ts';
import type { Wait, WaitMonitor } from './waitMonitor.ts';

export const unstoredLettersSuffix = '.letters';
const retryMs = 2_000;
/** Beyond this size, the dead letters would crowd out the actor's state. */
const backlogBytesMax = 100_000;

export interface UnstoredLettersOptions {
  readonly clock: Clock;
  /** Reports dead letters that cannot be stored for a long time. */
  readonly waits: WaitMonitor;
  /** Writes to the dead-letter queue. */
  readonly store: (letters: readonly NewDeadLetter[]) => Promise<void>;
  /** Called when the list has changed and must be committed. */
  readonly onChange: () => void;
}

type StoredLetter = readonly [id: string, data: Uint8Array];

export class UnstoredLetters {
  /** Whether the list has changed since the last commit began. */
  isChanged = false;
  readonly #options: UnstoredLettersOptions;
  #letters: readonly NewDeadLetter[];
  /** Whether the letters belong in the record, because storing them has failed. */
  #isInRecord: boolean;
  #isStoring = false;
  #isClosed = false;
  #firstAttempt: Deferred<void> | undefined;
  #nextAttempt: Timeout | undefined;
  #wait: Wait | undefined;

  /** @param stored a value that `serialize` returned */
  constructor(options: UnstoredLettersOptions, stored: StoreValue | undefined) {
    this.#options = options;
    this.#letters = ((stored ?? []) as readonly StoredLetter[]).map(([id, data]) => ({ id, data }));
    this.#isInRecord = !this.isEmpty;
  }

  get isEmpty(): boolean {
    return this.#letters.length === 0;
  }

  /** Whether no more failed events should be accepted. */
  get isFull(): boolean {
    return this.#isInRecord && this.#letters.reduce((sum, { data }) => sum + data.length, 0) > backlogBytesMax;
  }

  /** Resolves when the new letters are stored, or belong in the record. Undefined if that is already so. */
  get firstAttempt(): Promise<void> | undefined {
    return this.#firstAttempt?.promise;
  }

  serialize(): readonly StoredLetter[] | undefined {
    return this.isEmpty ? undefined : this.#letters.map(({ id, data }) => [id, data]);
  }

  add(letters: readonly NewDeadLetter[]): void {
    if (letters.length === 0 || this.#isClosed) return;
    this.#letters = [...this.#letters, ...letters];
    if (this.#isInRecord) this.#markChanged();
    else this.#firstAttempt ??= deferred();
    this.flush();
  }

  /** Discards the letters, because their actor is being erased. */
  clear(): void {
    this.#letters = [];
  }

  /** Starts storing the letters, unless an attempt is running or scheduled. */
  flush(): void {
    if (!this.#isStoring && !this.isEmpty && this.#nextAttempt?.isPending !== true) void this.#storeAll();
  }

  async #storeAll(): Promise<void> {
    this.#isStoring = true;
    try {
      while (!this.isEmpty && !this.#isClosed) {
        // Retry one letter at a time, because a queue recognises a repeated letter only for a short time.
        const letters = this.#isInRecord ? this.#letters.slice(0, 1) : this.#letters;
        await this.#options.store(letters);
        this.#letters = this.#letters.filter((letter) => !letters.includes(letter));
        if (this.#isInRecord) this.#markChanged();
      }
    } catch (error) {
      this.#retryLater(error);
    }
    this.#isStoring = false;
    this.#firstAttempt?.resolve();
    this.#firstAttempt = undefined;
    if (!this.isEmpty) return;
    this.#isInRecord = false;
    this.#endWait();
  }

  #retryLater(error: unknown): void {
    const { clock, waits } = this.#options;
    if (this.#isClosed) return;
    if (!this.#isInRecord) this.#markChanged();
    this.#isInRecord = true;
    this.#wait ??= waits.begin(`dead letters cannot be stored: ${errorText(error)}`);
    this.#nextAttempt ??= new Timeout(clock);
    this.#nextAttempt.start(retryMs, () => void this.#storeAll());
  }

  #markChanged(): void {
    this.isChanged = true;
    this.#options.onChange();
  }

  #endWait(): void {
    if (this.#wait !== undefined) this.#options.waits.end(this.#wait);
    this.#wait = undefined;
  }

  /** Stops storing, because the actor is leaving memory. When it is next loaded, the committed letters are stored. */
  close(): void {
    this.#isClosed = true;
    this.#nextAttempt?.cancel();
    this.#endWait();
  }
}
