/**
 * Poison-message handling. An event that crashes its process is delivered again by the next one, and would crash that
 * one too. Marking every event before its dispatch would double the writes, so only suspects are marked: retried events,
 * and each actor's first event after a crash. An event is quarantined as a dead letter once two processes have died with
 * its mark in place. Together with the first, unmarked attempt, a poison message costs three processes.
 *
 * A *crash mark* is a note in the actor's record that a process has begun an event. It is removed when the event ends.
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
export const recordedCrashesMax = crashesMax - 1;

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
  /** Whether no other suspect was running during the last attempt. */
  readonly isAlone?: boolean;
};

const digestOf = (event: AnyEventObject): string => toHex(sha256(encodeCbor(event))).slice(0, digestLength);

/** The marks of one actor. They are an entry of its record, which releases up to 0.3 preserve. */
export class CrashMarks {
  readonly #store: Store;
  readonly #key: string;
  readonly #ownership: Ownership;

  constructor(store: Store, stateKey: string, ownership: Ownership) {
    this.#store = store;
    this.#key = stateKey + crashMarksSuffix;
    this.#ownership = ownership;
  }

  /** Returns how many processes have died with a mark on this event, and whether it was last tried alone. */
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

  /** Removes this process from all marks, because it is stopping gracefully. */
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
 * How long to collect suspects before the first wave. After a start, they appear gradually as their records are read.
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
   * Queues the trial run of a suspect task. A task takes seconds to prove harmless, so the trials run in four groups,
   * called waves, instead of one by one (group testing). This bounds the recovery time for any number of suspects, and
   * each further crash clears three quarters of them.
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

/** A crash ends the whole process, so all definitions on the process's clock share one probation. */
export const getPoisonMessageIsolator = (clock: Clock): PoisonMessageIsolator => {
  const isolator = isolatorsByClock.get(clock) ?? new PoisonMessageIsolator(clock);
  isolatorsByClock.set(clock, isolator);
  return isolator;
};
