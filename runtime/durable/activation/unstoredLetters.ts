/**
 * The dead letters of one actor on their way to the dead-letter queue. A letter is first committed in the record,
 * together with its event's outcome or with the removal of its task or timer, and is moved to the queue afterwards. A
 * failed event is therefore never lost, and no letter exists for an event that a retry may still apply.
 *
 * While the queue is full or unreachable, the letters stay in the record, and the actor continues with other events.
 * Once this backlog is full too, a failed event that nobody could send again is *held*: its sender keeps it and
 * retries, and the actor remembers the failure instead of running the handler again.
 */
import { errorText } from '../../../protocol/errors.ts';
import type { NewDeadLetter } from '../../../storage/actorStorage.ts';
import { evictionOf } from '../../../storage/deadLetterEviction.ts';
import type { StoreValue } from '../../../storage/store.ts';
import { backoffMs } from '../../../timing/backoff.ts';
import type { Clock } from '../../../timing/clock.ts';
import { type Deferred, deferred } from '../../../timing/promises.ts';
import { Timeout } from '../../../timing/timeout.ts';
import { queueFullMessage } from './deadLetters.ts';
import { syntheticSenderId } from './outcomes.ts';
import type { Wait, WaitMonitor } from './waitMonitor.ts';

export const unstoredLettersSuffix = '.letters';
const retryBackoff = { minMs: 1_000, maxMs: 10_000, factor: 1.2 };
/** Beyond this size, the dead letters would crowd out the actor's state. */
const backlogBytesMax = 100_000;

export interface UnstoredLettersOptions {
  readonly clock: Clock;
  /** Reports dead letters that cannot be stored for a long time. */
  readonly waits: WaitMonitor;
  /** Writes to the dead-letter queue, and returns the letters that have to wait for space. */
  readonly store: (letters: readonly NewDeadLetter[]) => Promise<readonly NewDeadLetter[]>;
  /** Reports an evictable letter for which the backlog has no space. */
  readonly onDropped: (letter: NewDeadLetter) => void;
  /** Called when the list has changed and must be committed. */
  readonly onChange: () => void;
}

type StoredLetter = readonly [id: string, data: Uint8Array];

interface Letter extends NewDeadLetter {
  /** `ahead` means that the letter does not fit into the record, and must reach the queue before the next commit. */
  phase: 'new' | 'committing' | 'committed' | 'ahead';
  readonly isEvictable: boolean;
  /** Names the task or timer that has failed. Only its latest failure can be repaired by a resend. */
  readonly source?: string | undefined;
}

const toLetter = ({ id, data }: NewDeadLetter, phase: Letter['phase'], clock: Clock, source?: string): Letter => ({
  id,
  data,
  phase,
  source,
  isEvictable: evictionOf(data, clock.now()) !== undefined,
});

const sumBytes = (letters: readonly Letter[]): number => letters.reduce((sum, { data }) => sum + data.length, 0);
const isMovable = ({ phase }: Letter): boolean => phase === 'committed' || phase === 'ahead';
const isInRecord = ({ phase }: Letter): boolean => phase !== 'ahead';

export class UnstoredLetters {
  /** Whether the list has changed since the last commit began. */
  isChanged = false;
  readonly #options: UnstoredLettersOptions;
  #letters: readonly Letter[];
  /** Whether letters are left over from a failed attempt or from an earlier activation. */
  #isDelayed: boolean;
  #failureCount = 0;
  #isStoring = false;
  #isClosed = false;
  #attemptEnded: Deferred<void> | undefined;
  #nextAttempt: Timeout | undefined;
  #wait: Wait | undefined;

  /** @param stored a value that `serialize` returned */
  constructor(options: UnstoredLettersOptions, stored: StoreValue | undefined) {
    this.#options = options;
    this.#letters = ((stored ?? []) as readonly StoredLetter[]).map(([id, data]) =>
      toLetter({ id, data }, 'committed', options.clock),
    );
    this.#isDelayed = !this.isEmpty;
  }

  get isEmpty(): boolean {
    return this.#letters.length === 0;
  }

  /** The size of the letters in the record. */
  get bytes(): number {
    return sumBytes(this.#letters.filter(isInRecord));
  }

  /** Whether failed work must wait instead of becoming a dead letter. Evictable letters never cause that. */
  get isFull(): boolean {
    return this.#isDelayed && sumBytes(this.#letters.filter(({ isEvictable }) => !isEvictable)) > backlogBytesMax;
  }

  /** Whether the last attempt has failed and no other is running, so that the actor can leave memory. */
  get isWaitingToRetry(): boolean {
    return !this.#isStoring && this.#nextAttempt?.isPending === true;
  }

  /** Whether the queue has refused a letter that does not fit into the record. */
  get isDelayingCommit(): boolean {
    return this.#isDelayed && !this.#letters.every(isInRecord);
  }

  /**
   * Resolves when the attempt that moves newly committed or loaded letters has ended, so that a caller who learns of a
   * failure can list its dead letter. Undefined if there is no such attempt.
   */
  get firstAttempt(): Promise<void> | undefined {
    const isRetrying = this.#isDelayed && this.#nextAttempt !== undefined;
    return this.#isStoring && !isRetrying ? this.#whenAttemptEnds() : undefined;
  }

  /** Returns a promise to await before asking again, while a letter that does not fit into the record is unstored. */
  get whenCommittable(): Promise<void> | undefined {
    return this.#letters.every(isInRecord) ? undefined : this.#whenAttemptEnds();
  }

  #whenAttemptEnds(): Promise<void> | undefined {
    if (!this.#isClosed) this.#attemptEnded ??= deferred();
    return this.#attemptEnded?.promise;
  }

  serialize(): readonly StoredLetter[] | undefined {
    const letters = this.#letters.filter(isInRecord);
    return letters.length === 0 ? undefined : letters.map(({ id, data }) => [id, data]);
  }

  /** Adds a letter to the next commit. @param source the task or timer that has failed, if it was one */
  add(newLetter: NewDeadLetter, source?: string): void {
    if (this.#isClosed) return;
    const letter = toLetter(newLetter, 'new', this.#options.clock, source);
    if (letter.isEvictable && this.#isDelayed && this.bytes > backlogBytesMax) {
      this.#options.onDropped(newLetter);
      return;
    }
    const replacesEarlier = source !== undefined && this.isFull;
    this.#letters = [...this.#letters.filter((earlier) => !replacesEarlier || earlier.source !== source), letter];
    this.#markChanged();
  }

  /**
   * Stores the letter of a task or timer before the commit, because it does not fit into the record. If that commit is
   * lost and the work then succeeds, the machine refuses the resent letter, because it is no longer waiting for it.
   */
  addAhead(letter: NewDeadLetter): void {
    this.#letters = [...this.#letters, toLetter(letter, 'ahead', this.#options.clock)];
    this.flush();
  }

  /** Discards the letters, because their actor is being erased or their job runs again. */
  clear(): void {
    this.#letters = [];
  }

  /** Removes the letters from the next commit. Resolves once none of them can still be on its way to the queue. */
  discardAll(): Promise<void> | undefined {
    this.#remove(() => true);
    return this.#isStoring ? this.#whenAttemptEnds() : undefined;
  }

  beginCommit(): void {
    this.isChanged = false;
    for (const letter of this.#letters) if (letter.phase === 'new') letter.phase = 'committing';
  }

  onCommitted(): void {
    if (this.isEmpty) return;
    for (const letter of this.#letters) if (letter.phase === 'committing') letter.phase = 'committed';
    this.flush();
  }

  /** Starts moving the committed letters, unless an attempt is running or scheduled. */
  flush(): void {
    if (this.#letters.some(isMovable) && this.#nextAttempt?.isPending !== true) void this.#storeAll();
  }

  /** Cuts the delay before the next attempt short, because an operator is making space in the queue. */
  retrySoon(): void {
    if (this.#failureCount <= 1) return;
    this.#failureCount = 0;
    if (!this.#isStoring) this.#scheduleAttempt();
  }

  async #storeAll(): Promise<void> {
    if (this.#isStoring) return;
    this.#isStoring = true;
    try {
      while (this.#letters.some(isMovable) && !this.#isClosed) await this.#storeNext();
      this.#isDelayed = false;
      this.#endWait();
    } catch (error) {
      this.#retryLater(error);
    }
    this.#isStoring = false;
    this.#attemptEnded?.resolve();
    this.#attemptEnded = undefined;
  }

  async #storeNext(): Promise<void> {
    const movable = this.#letters.filter(isMovable);
    // Retry one letter at a time, because a queue recognises a repeated letter only for a short time.
    const letters = this.#isDelayed ? movable.slice(0, 1) : movable;
    const waitingIds = new Set((await this.#options.store(letters)).map(({ id }) => id));
    this.#remove((letter) => letters.includes(letter) && !waitingIds.has(letter.id));
    if (waitingIds.size > 0) throw new Error(queueFullMessage);
    this.#failureCount = 0;
  }

  /**
   * Drops the copy of a letter that has been resent and handled. A crash just after its move leaves such a copy, which
   * would return to the queue.
   */
  discardResent(eventId: string): void {
    this.#remove(({ id }) => eventId.startsWith(syntheticSenderId('letter', id)));
  }

  #remove(isRemoved: (letter: Letter) => boolean): void {
    const previousCount = this.#letters.length;
    this.#letters = this.#letters.filter((letter) => !isRemoved(letter));
    if (this.#letters.length < previousCount) this.#markChanged();
  }

  #retryLater(error: unknown): void {
    if (this.#isClosed) return;
    this.#isDelayed = true;
    if (this.#letters.some(({ data }) => evictionOf(data, this.#options.clock.now()) !== 'first'))
      this.#wait ??= this.#options.waits.begin(`dead letters cannot be stored: ${errorText(error)}`);
    this.#scheduleAttempt();
  }

  #scheduleAttempt(): void {
    this.#nextAttempt ??= new Timeout(this.#options.clock);
    this.#nextAttempt.start(backoffMs(this.#failureCount++, retryBackoff), () => void this.#storeAll());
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
    this.#attemptEnded?.resolve();
    this.#attemptEnded = undefined;
    this.#endWait();
  }
}
