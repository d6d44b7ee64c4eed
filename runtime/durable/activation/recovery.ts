/**
 * Restarts a keyed actor or singleton after its process has died. One of its overdue timers or interrupted tasks may have caused the crash, so
 * they are treated like possible poison messages (activation/quarantine.ts).
 *
 * Such a timer or task is a *suspect*. Suspects that were running during an earlier crash get a *trial*: they restart
 * in groups, so that the next crash narrows down the culprit. A *crash mark* is a note in the actor's record that a
 * process has started a suspect. It is removed if the process survives.
 */
import { isDeepStrictEqual } from 'node:util';
import type { AnyEventObject } from 'xstate';
import type { Ownership } from '../../../storage/actorStorage.ts';
import { deferred } from '../../../timing/promises.ts';
import { pollUntil, settlesWithin } from '../../../timing/waiting.ts';
import { internalEnvelope } from '../../core/messaging/envelope.ts';
import { taskEventPrefix } from '../../core/state/storedTree.ts';
import type { Activation, Runner } from './activation.ts';
import type { Awaitable } from './awaitable.ts';
import { type PoisonMessageIsolator, recordedCrashesMax } from './quarantine.ts';
import type { DueWork, StoredMachine } from './storedMachine.ts';

/** A task that is suspected of crashing the process counts as harmless once it has run for this long. */
const trialDurationMs = 3_000;
const pollMs = 100;
/**
 * A timer or task is quarantined after this many crashes even if it never ran in isolation. This is only a backstop,
 * because group testing finds one culprit among 65,000 in fewer crashes.
 */
const groupTrialCrashesMax = 10;

export interface RecoveryOptions<R extends Runner> {
  readonly activation: Activation<R>;
  readonly runner: R;
  readonly stored: StoredMachine;
  readonly ownership: Ownership;
  /** Schedules the trials of all actors in this process. */
  readonly poisonIsolator: PoisonMessageIsolator;
  /** The actor's escaped key. */
  readonly token: string;
  readonly startMachine: () => Awaitable<unknown>;
  /** Called when it is this actor's turn to rerun the timer or task that may have caused the crash. */
  readonly onTrialStarted?: () => void;
}

/**
 * Quarantines the due timers and tasks that have blocked a process (`hung`) or crashed several (`deadly`), which turns
 * them into dead letters. Returns a `Recovery` for the next due one, if any.
 */
export const planRecovery = <R extends Runner>(options: RecoveryOptions<R>): Recovery<R> | undefined => {
  const { activation, runner, stored, ownership, token } = options;
  const { crashMarks } = runner.record;
  // A hang without an event id was caused by the machine's start, a timer or a task.
  let isHung = ownership.hungDispatch?.token === token && ownership.hungDispatch.eventId === '';
  // A wait for a job is marked only while its result is handled (`Activation.beforeJobResult`).
  const isDeadly = ({ event }: DueWork): boolean => crashMarks.crashHistoryOf(event).crashes >= recordedCrashesMax;
  const findSuspect = (waits = stored.jobWaits): DueWork | undefined =>
    waits.find(isDeadly) ?? stored.dueWork ?? (isHung && waits.length === 1 ? waits[0] : undefined);
  activation.poisonGuard.suspectedJobWaits = new Map(stored.jobWaits.map(({ event }) => [event.path, event]));
  for (let work = findSuspect(); work !== undefined; work = findSuspect()) {
    const { event, envelope = internalEnvelope(event) } = work;
    const { crashes, wasAlone } = crashMarks.crashHistoryOf(withoutLateness(event));
    if (!isHung && crashes < (wasAlone ? recordedCrashesMax : groupTrialCrashesMax))
      return new Recovery(options, work, crashes);
    const reason = isHung ? 'hung' : 'deadly';
    const error = event.type.startsWith(taskEventPrefix) ? 'every process that ran this task has died' : undefined;
    activation.poisonGuard.reportQuarantined(runner.record, event, reason);
    activation.addOwnDeadLetter(runner.record, envelope, { reason, error });
    work.skip();
    crashMarks.remove(withoutLateness(event));
    // Clear the hang report, or a later activation of this actor would quarantine an unrelated timer or task.
    if (isHung) ownership.hungDispatch = undefined;
    isHung = false;
  }
  return undefined;
};

/** A scheduled event is later in each attempt, but must be recognised as the same event. */
const withoutLateness = ({ lateMs: _, ...event }: AnyEventObject): AnyEventObject => event;

export class Recovery<R extends Runner> {
  /** Whether the trial run is still queued. Until it begins, only an incoming request may start the machine. */
  isWaitingForTrial: boolean;
  readonly #options: RecoveryOptions<R>;
  readonly #event: AnyEventObject;
  readonly #delayMs: number;
  readonly #crashCount: number;
  /** Resolves when the trial run begins, with true if no other actor is in the same trial group. */
  readonly #trialStarted = deferred<boolean>();
  readonly #trialFinished = deferred<void>();
  readonly #cancelled = deferred<void>();
  #isCancelled = false;

  constructor(options: RecoveryOptions<R>, { event, delayMs }: DueWork, crashes: number) {
    this.#options = options;
    this.#event = withoutLateness(event);
    this.#delayMs = delayMs;
    this.#crashCount = crashes;
    this.isWaitingForTrial = crashes > 0;
    if (!this.isWaitingForTrial) return;
    options.poisonIsolator.scheduleTrial((isAlone) => {
      this.isWaitingForTrial = false;
      this.#trialStarted.resolve(isAlone);
      options.onTrialStarted?.();
      return this.#trialFinished.promise;
    });
  }

  /**
   * Commits a crash mark for the due timer or task, and starts the machine. If only one crash is recorded, an incoming
   * request skips the trial queue, because that crash was probably unrelated.
   */
  async run(): Promise<void> {
    const { activation, runner, startMachine } = this.#options;
    const skipsTrial = this.#crashCount === 0 || (this.isWaitingForTrial && this.#crashCount < recordedCrashesMax);
    const isAlone = !skipsTrial && (await this.#trialStarted.promise);
    const checkpoint = activation.checkpoint(runner);
    runner.record.crashMarks.add(this.#event, isAlone);
    try {
      await activation.commitCrashMarks(runner.record, checkpoint);
      await startMachine();
    } finally {
      void this.#awaitTrialEnd();
    }
  }

  /** Like `run`, but never skips the trial queue. */
  async runInTurn(): Promise<void> {
    if (this.isWaitingForTrial) await this.#trialStarted.promise;
    if (!this.#isCancelled) await this.run();
  }

  /** Removes the crash mark once the suspect has finished or has run long enough, and then ends the trial. */
  async #awaitTrialEnd(): Promise<void> {
    const { activation, runner, ownership } = this.#options;
    const { crashMarks } = runner.record;
    if (this.#delayMs > 0) {
      // Other suspects must not wait for a timer that starts its full delay again.
      this.#trialFinished.resolve();
      await settlesWithin(ownership.clock, this.#delayMs + pollMs, this.#cancelled.promise);
    }
    const hasEnded = (): boolean => activation.hasEnded || this.#isCancelled || !this.#isSuspectPending;
    if (!hasEnded()) await pollUntil(ownership.clock, hasEnded, { intervalMs: pollMs, timeoutMs: trialDurationMs });
    if (!this.#isCancelled) crashMarks.remove(this.#event);
    // Wait until the crash mark's removal is committed. Ignore a rejection, because the next trial group must start
    // even if this activation has ended.
    await activation.whenCommitted().catch(() => undefined);
    this.cancel();
  }

  get #isSuspectPending(): boolean {
    const { stored } = this.#options;
    const event = this.#event.type.startsWith(taskEventPrefix) ? stored.taskEvent : stored.dueWork?.event;
    return event !== undefined && isDeepStrictEqual(withoutLateness(event), this.#event);
  }

  /** Ends the trial and leaves the crash mark in place, so that neither `run` nor the next trial group waits for it. */
  cancel(): void {
    this.#isCancelled = true;
    this.#cancelled.resolve();
    this.#trialStarted.resolve(false);
    this.#trialFinished.resolve();
  }
}
