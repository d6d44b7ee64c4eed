/**
 * Poison-message handling. An event that crashes its process is redelivered to the next process, and would crash that
 * process too.
 *
 * A *crash mark* is a note in the actor's record that a process has started handling an event. It is removed when the
 * handler returns. Marking every event would double the writes, so only *suspects* are marked: retried events, and
 * after a crash, each actor's first batch and the first that it receives from each outbox.
 *
 * An event is quarantined as a dead letter once two processes have died with its mark in place. Including the first,
 * unmarked attempt, a poison message therefore causes three crashes.
 */
import type { AnyEventObject } from 'xstate';
import { encodeCbor } from '../../../bus/codec.ts';
import { toHex } from '../../../protocol/bytes.ts';
import { sha256 } from '../../../protocol/crypto.ts';
import type { Ownership } from '../../../storage/actorStorage.ts';
import type { Store } from '../../../storage/store.ts';
import type { Clock } from '../../../timing/clock.ts';
import { deferred } from '../../../timing/promises.ts';
import { delay } from '../../../timing/waiting.ts';

/** The number of processes that a poison message may kill. */
export const crashesMax = 3;
/** The first crash is not recorded, because an event's first attempt has no crash mark. */
export const recordedCrashesMax = crashesMax - 1;

/** The key suffix of the record entry that holds the crash marks. */
export const crashMarksSuffix = '.tried';
/** Crash marks expire after this time. A real poison message is retried much sooner. */
const markLifetimeMs = 3_600_000;
const digestLength = 16;

/**
 * The stored attempts at one suspect event. It is a type alias, because an interface is not assignable to `StoreValue`.
 */
type CrashMark = {
  /** A digest of the event. */
  readonly event: string;
  /** The processes that began the event and did not finish it. */
  readonly by: readonly string[];
  readonly atMs: number;
  /** Whether the last attempt ran in isolation from all other suspected poison messages. */
  readonly isAlone?: boolean;
};

const digestOf = (event: AnyEventObject): string => toHex(sha256(encodeCbor(event))).slice(0, digestLength);

/**
 * The crash marks of one actor. They are stored in an entry of its record.
 */
export class CrashMarks {
  readonly #store: Store;
  readonly #key: string;
  readonly #ownership: Ownership;

  constructor(store: Store, stateKey: string, ownership: Ownership) {
    this.#store = store;
    this.#key = stateKey + crashMarksSuffix;
    this.#ownership = ownership;
  }

  /** Returns how many processes crashed while handling this event, and whether its last attempt ran in isolation. */
  crashHistoryOf(event: AnyEventObject): { readonly crashes: number; readonly wasAlone: boolean } {
    const digest = digestOf(event);
    const { by: processIds = [], isAlone = false } = this.#marks.find((mark) => mark.event === digest) ?? {};
    return { crashes: processIds.filter((processId) => this.#ownership.hasDied(processId)).length, wasAlone: isAlone };
  }

  /** Whether any event has an unexpired crash mark. */
  get hasSuspects(): boolean {
    const oldestMs = this.#ownership.clock.now() - markLifetimeMs;
    return this.#marks.some(({ by: processIds, atMs }) => processIds.length > 0 && atMs > oldestMs);
  }

  /** Marks that this process is starting an event. `isAlone` says that no other suspect runs at the same time. */
  add(event: AnyEventObject, isAlone: boolean): void {
    const { clock, processId } = this.#ownership;
    const digest = digestOf(event);
    const atMs = clock.now();
    const marks = this.#marks;
    const earlierProcessIds = marks.find((mark) => mark.event === digest)?.by ?? [];
    const processIds = [...new Set([...earlierProcessIds, processId])];
    const otherMarks = marks.filter((mark) => mark.event !== digest && mark.atMs > atMs - markLifetimeMs);
    this.#saveMarks([...otherMarks, { event: digest, by: processIds, atMs, isAlone }]);
  }

  remove(event: AnyEventObject): void {
    const digest = digestOf(event);
    this.#saveMarks(this.#marks.filter((mark) => mark.event !== digest));
  }

  /** Removes this process's id from all crash marks, so that its graceful stop is not counted as a crash. */
  removeOwnCrashMarks(): void {
    const { processId } = this.#ownership;
    const marks = this.#marks;
    if (marks.some(({ by: processIds }) => processIds.includes(processId)))
      this.#saveMarks(marks.map((mark) => ({ ...mark, by: mark.by.filter((id) => id !== processId) })));
  }

  get #marks(): readonly CrashMark[] {
    return (this.#store.get(this.#key) ?? []) as readonly CrashMark[];
  }

  #saveMarks(marks: readonly CrashMark[]): void {
    if (marks.length === 0) this.#store.delete(this.#key);
    else this.#store.put(this.#key, marks);
  }
}

const trialGroupCount = 4;
/**
 * How long to collect suspected poison tasks before running the first group. They are found gradually as records are
 * loaded.
 */
const firstTrialDelayMs = 250;

/**
 * Runs suspected poison messages separately, so that the next crash is not blamed on harmless events that merely ran at
 * the same time.
 */
export class PoisonMessageIsolator {
  readonly #clock: Clock;
  #lockQueueTail: Promise<void> = Promise.resolve();
  readonly #waitingTrials: ((isAlone: boolean) => Promise<void>)[] = [];
  #isRunning = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Waits until no other suspect event is running, and resolves with the function that releases the lock. */
  async acquireLock(): Promise<() => void> {
    const previous = this.#lockQueueTail;
    const turn = deferred<void>();
    this.#lockQueueTail = turn.promise;
    await previous;
    return () => turn.resolve();
  }

  /**
   * Queues the trial run of a task that may have crashed the previous process. A trial takes seconds, so the trials run
   * in four groups instead of one by one (group testing). This bounds the recovery time, and each further crash rules
   * out three quarters of the tasks.
   */
  scheduleTrial(trial: (isAlone: boolean) => Promise<void>): void {
    this.#waitingTrials.push(trial);
    if (!this.#isRunning) void this.#runTrialGroups();
  }

  async #runTrialGroups(): Promise<void> {
    this.#isRunning = true;
    await delay(this.#clock, firstTrialDelayMs);
    for (let startedTrialCount = 0; this.#waitingTrials.length > 0; ) {
      const suspectCount = startedTrialCount + this.#waitingTrials.length;
      const trialGroup = this.#waitingTrials.splice(0, Math.ceil(suspectCount / trialGroupCount));
      startedTrialCount += trialGroup.length;
      await Promise.all(trialGroup.map((trial) => trial(trialGroup.length === 1)));
    }
    this.#isRunning = false;
  }
}

const isolatorsByClock = new WeakMap<Clock, PoisonMessageIsolator>();

/**
 * Returns the process-wide instance, keyed by the process's clock. All definitions share it, because a crash affects
 * them all.
 */
export const getPoisonMessageIsolator = (clock: Clock): PoisonMessageIsolator => {
  const isolator = isolatorsByClock.get(clock) ?? new PoisonMessageIsolator(clock);
  isolatorsByClock.set(clock, isolator);
  return isolator;
};
