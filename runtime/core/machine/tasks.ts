/**
 * The table of one machine's tasks, which decides when the code of each runs (taskRecord.ts). XState starts a task as
 * soon as its state is entered, but the task may have to wait for a concurrency slot, for the backoff before its next
 * attempt, or for the actor's next process. In the last case it is *held*: it is stored as not started, so a graceful
 * stop cannot interrupt it.
 *
 * A task that `restore.idempotent` does not list never runs twice. Its code starts only after a commit has recorded it
 * as running, so the process that restores the actor knows that it may have had its effect.
 */
import type { AnyActor, AnyActorLogic, AnyActorRef } from 'xstate';
import { bindToTrace } from '../../observability/traceCarrier.ts';
import type { Tracing } from '../../world/world.ts';
import type { DrainableTasks, RunningWork } from '../child/draining.ts';
import type { AnyDefinition } from '../definition/define.ts';
import { InterruptedError } from '../errors.ts';
import type { Scope } from '../instance/scope.ts';
import type { Transaction } from '../instance/transaction.ts';
import { unnamedSource } from '../state/actorSources.ts';
import type { CapturedDelay } from '../state/capturedState.ts';
import type { IdempotencyKeys } from '../state/idempotencyKeys.ts';
import { shortErrorText } from '../state/pendingWork.ts';
import type { RestorationHost } from '../state/restoration.ts';
import { planTaskRetry } from '../state/taskRetries.ts';
import { isIdempotentTask, sourceOfTask, type TaskSlots } from '../state/taskSlots.ts';
import { isStorable } from '../state/values.ts';
import type { Executions } from './executions.ts';
import { preserveInput } from './taskInput.ts';
import { createFailureEvent, findJobLogic, isTaskLogic } from './taskLogic.ts';
import { findRecord, recordOf } from './taskRecord.ts';
import { findTimeoutMs } from './timeLimit.ts';
import { hasStopped, logicOf, parentActorOf, replaceLogic, runningActorsOf } from './xstatePrivate.ts';

/** What the table needs from the instance whose tasks it holds. */
export interface TaskHost {
  readonly definition: AnyDefinition;
  readonly scope: Scope;
  /** Undefined unless this is an inline keyed actor or singleton. */
  readonly executions: Executions | undefined;
  readonly environment: { readonly transaction?: Transaction | undefined };
  readonly tracing: Tracing | undefined;
  /** Whether the state is saved after each dispatch. */
  readonly isSaved: boolean;
  /** See `Admission`. */
  readonly admissionMs: number | undefined;
  /** The pending timers, as of the last successful dispatch. */
  readonly savedTimers: readonly CapturedDelay[];
  /** Undefined unless this is a keyed actor or a singleton. */
  readonly idempotencyKeys: IdempotencyKeys | undefined;
  /** Returns the slots that limit a task's concurrency, if there is a limit. */
  findTaskSlots(task: AnyActorRef): TaskSlots | undefined;
  /** Reports that a timer has ended the state of a held task. */
  onHeldTaskTimedOut(name: string): void;
  /** Resolves once the saved state is committed. Rejects, or never settles, if the instance ends first. */
  whenCommitted(): Promise<unknown>;
  guard(run: () => void): void;
}

/** Runs a step as a dispatch of its own: after a delay, or at once if that is undefined. */
type StepScheduler = (delayMs: number | undefined, run: () => void) => void;

interface Launch {
  readonly task: AnyActorRef;
  /** The task's original logic. */
  readonly logic: AnyActorLogic;
  /** Runs the task's code, in the trace in which its state was entered. */
  readonly startAttempt: () => void;
  readonly needsCommit: boolean;
}

const isActive = ({ task }: Launch): boolean => task.getSnapshot().status === 'active';

const awaitsJob = (task: AnyActorRef): boolean => {
  const record = findRecord(task);
  return record?.phase === 'awaitingJob' || record?.savedJob !== undefined;
};

export class Tasks implements DrainableTasks {
  readonly #root: AnyActor;
  readonly #host: TaskHost;
  readonly #runStepAfter: StepScheduler;
  readonly #runTogether: RestorationHost['together'];
  readonly #heldLaunches = new Set<Launch>();
  /** The tasks that need a commit, and that no saved state lists as running yet. */
  readonly #unsavedLaunches: Launch[] = [];
  /** The tasks that are waiting for their commit. A failing dispatch may already have stopped them in XState. */
  readonly #committing = new Set<AnyActorRef>();
  /** The tasks for which it matters if their state ends first: those that are held, resent or awaiting a job. */
  readonly #watched = new Set<AnyActorRef>();

  constructor(root: AnyActor, host: TaskHost, runStepAfter: StepScheduler, runTogether: RestorationHost['together']) {
    this.#root = root;
    this.#host = host;
    this.#runStepAfter = runStepAfter;
    this.#runTogether = runTogether;
  }

  /** The tasks that have begun and have not finished. */
  get started(): readonly AnyActorRef[] {
    return runningActorsOf(this.#root).filter((task) => {
      const { phase = 'running' } = findRecord(task) ?? {};
      return (phase === 'committing' || phase === 'running' || phase === 'awaitingJob') && isTaskLogic(logicOf(task));
    });
  }

  /**
   * Returns whether this durable job should run again if it has failed. That is so while a task runs whose dead letter
   * was resent, and only once for each job, so that a task which polls its job cannot restart it endlessly.
   */
  claimJobRetry(job: string): boolean {
    const records = [...this.#watched].flatMap((task) => (hasStopped(task) ? [] : recordOf(task)));
    return records.find(({ retriedJobs }) => retriedJobs?.has(job) === false)?.retriedJobs?.add(job) !== undefined;
  }

  // ── Starting ──────────────────────────────────────────────────────────────

  /** Takes control of a task that is about to start. */
  intercept(task: AnyActorRef): void {
    const logic = logicOf(task);
    const { definition, isSaved } = this.#host;
    const { idempotent } = definition.restore ?? {};
    const isIdempotent = idempotent !== undefined && isIdempotentTask(task, idempotent);
    // A durable job has the task's idempotency key as its id, so starting its task again only continues the wait.
    const awaitsDurableJob = findJobLogic(logic) !== undefined && this.#host.idempotencyKeys !== undefined;
    const needsCommit = isSaved && !isIdempotent && !awaitsDurableJob;
    const mayRunLater = isIdempotent || needsCommit;
    let launch: Launch | undefined;
    const start: AnyActorLogic['start'] = (_snapshot, actorScope) => {
      const nextInput = mayRunLater ? preserveInput(task) : undefined;
      const startAttempt = (): void => {
        const { executions, scope } = this.#host;
        const snapshot = nextInput === undefined ? task.getSnapshot() : { ...task.getSnapshot(), input: nextInput() };
        // A wait for a durable job has no code to keep running, and simply starts again after a crash.
        if (executions === undefined || awaitsDurableJob || awaitsJob(task)) logic.start?.(snapshot, actorScope);
        else {
          const releaseSlot = this.#host.findTaskSlots(task)?.takeOver(task, scope);
          executions.add({ task, logic, releaseSlot, isCommitted: needsCommit }).run(snapshot, actorScope);
        }
      };
      launch = { task, logic, startAttempt: bindToTrace(this.#host.tracing, startAttempt), needsCommit };
      const hasSurvivedCrash = findRecord(task)?.execution !== undefined;
      if (hasSurvivedCrash || this.#postpone(launch)) return;
      if (mayRunLater) this.#run(launch);
      else startAttempt();
    };
    const transition: AnyActorLogic['transition'] = (snapshot, event, actorScope) => {
      const next = logic.transition(snapshot, event, actorScope);
      const hasFailed = snapshot.status === 'active' && next.status === 'error';
      // The snapshot is copied, because only a changed state is saved, and with it the number of attempts.
      return hasFailed && launch !== undefined && this.#retry(launch, next.error) ? { ...snapshot } : next;
    };
    replaceLogic(task, () => ({ ...logic, start, ...(isIdempotent && { transition }) }));
  }

  /** Returns true if the task has to wait for a slot, or is held. */
  #postpone(launch: Launch): boolean {
    if (this.#acquireSlot(launch) && !this.#hold(launch, /* areTimersSet */ false)) return false;
    this.#host.idempotencyKeys?.forgetPrevious(launch.task);
    return true;
  }

  /** Returns false if the task has to wait. It then runs once it gets a slot. */
  #acquireSlot(launch: Launch): boolean {
    const host = this.#host;
    const { task } = launch;
    const hasSlot = host.findTaskSlots(task)?.acquire(task, host.scope, () => this.#runAfter(0, launch)) ?? true;
    if (!hasSlot) recordOf(task).phase = 'waiting';
    return hasSlot;
  }

  /** Schedules the next attempt of a failed task. Returns false if it gets none. */
  #retry(launch: Launch, error: unknown): boolean {
    const { restore = {} } = this.#host.definition;
    const { retriesErrors = restore.attempts !== undefined } = restore;
    const record = recordOf(launch.task);
    const nowMs = this.#host.scope.now();
    const { retry, mayRetry } = planTaskRetry(record, error, nowMs, { ...restore, retriesErrors });
    // An interrupted promise may still settle, and XState would take that for the result of the next attempt.
    if (!mayRetry || error instanceof InterruptedError) return false;
    record.phase = 'backoff';
    record.retry = { ...retry, error: shortErrorText(error) };
    record.savedJob = undefined;
    this.#host.findTaskSlots(launch.task)?.release(launch.task);
    this.#runStepAfter(retry.atMs - nowMs, () => {
      if (isActive(launch) && this.#acquireSlot(launch) && !this.#hold(launch, true)) this.#run(launch);
    });
    return true;
  }

  #runAfter(delayMs: number, launch: Launch): void {
    this.#runStepAfter(delayMs, () => {
      if (isActive(launch) && !this.#hold(launch, true)) this.#run(launch);
    });
  }

  #run(launch: Launch): void {
    if (launch.needsCommit) {
      recordOf(launch.task).phase = 'committing';
      this.#committing.add(launch.task);
      this.#host.idempotencyKeys?.forgetPrevious(launch.task);
      this.#unsavedLaunches.push(launch);
    } else this.#runCode(launch);
  }

  /** Starts the tasks that the saved state newly lists as running, once it is committed. Call it after each save. */
  onSaved(): void {
    if (this.#unsavedLaunches.length === 0) return;
    const launches = this.#unsavedLaunches.splice(0);
    const start = (launch: Launch): void =>
      this.#runStepAfter(undefined, () => {
        this.#committing.delete(launch.task);
        if (isActive(launch)) this.#runCode(launch);
      });
    // A rejection means that the activation has ended, which reports its own failure and stops this machine.
    this.#host.whenCommitted().then(
      () => this.#runTogether(launches.map((launch) => () => start(launch))),
      () => {},
    );
  }

  /**
   * Leaves the tasks that are still waiting for their commit to the next incarnation, because their code has not begun.
   * Returns whether there are any.
   */
  holdUncommitted(): boolean {
    for (const task of this.#committing) recordOf(task).phase = 'held';
    return this.#committing.size > 0;
  }

  /** XState already considers the task started and cannot catch a synchronous error, so that becomes a rejection. */
  #runCode({ task, logic, startAttempt }: Launch): void {
    recordOf(task).phase = 'running';
    try {
      startAttempt();
    } catch (error) {
      task.send(createFailureEvent(logic, error));
    }
  }

  // ── Ending ────────────────────────────────────────────────────────────────

  watch(task: AnyActorRef): void {
    this.#watched.add(task);
  }

  /** Handles the watched tasks whose state has ended before them. Call it before each save. */
  settleEnded(isTimeout: boolean): void {
    for (const task of this.#watched) {
      if (!hasStopped(task) && !this.#hasRootEnded) continue;
      const { status } = task.getSnapshot();
      const jobLogic = findJobLogic(logicOf(task));
      if (status === 'error' && jobLogic?.cancels === true) {
        this.#settleFailedJobWait(task);
        continue;
      }
      this.#watched.delete(task);
      if (status === 'done' || status === 'error') continue;
      if (jobLogic !== undefined) jobLogic.onAbandoned(task);
      else if (isTimeout && recordOf(task).phase === 'held') this.#host.onHeldTaskTimedOut(sourceOfTask(task));
    }
  }

  /** Cancels the job of a failed task once the task's state has ended, so that no resend can run that job again. */
  #settleFailedJobWait(task: AnyActorRef): void {
    const { status, children } = parentActorOf(task)?.getSnapshot() ?? {};
    const current: AnyActorRef | undefined = status === 'active' && !this.#hasRootEnded ? children[task.id] : undefined;
    if (current === task) return;
    this.#watched.delete(task);
    // A task that runs again has taken over the job.
    if (current !== undefined && recordOf(current).idempotencyKey === recordOf(task).idempotencyKey) return;
    findJobLogic(logicOf(task))?.onAbandoned(task);
  }

  get #hasRootEnded(): boolean {
    return this.#root.getSnapshot().status !== 'active';
  }

  // ── Draining ──────────────────────────────────────────────────────────────

  /** A task that the next process could not start is never held, and neither is one that only waits for its job. */
  #hold(launch: Launch, areTimersSet: boolean): boolean {
    const { admissionMs = Number.POSITIVE_INFINITY } = this.#host;
    const { task, logic } = launch;
    if (admissionMs === Number.POSITIVE_INFINITY || (areTimersSet && this.#isAdmitted(task))) return false;
    if (findJobLogic(logic) !== undefined || findRecord(task)?.savedJob !== undefined) return false;
    if (sourceOfTask(task) === unnamedSource || !isStorable(task.getSnapshot().input))
      return this.#host.environment.transaction?.leaveToNextOwner?.() === true;
    recordOf(task).phase = 'held';
    // The timers of its state are known only after this dispatch.
    if (admissionMs > 0 && !areTimersSet) this.#runAfter(0, launch);
    else this.#heldLaunches.add(launch);
    this.watch(task);
    return true;
  }

  #isAdmitted(task: AnyActorRef): boolean {
    const { admissionMs = Number.POSITIVE_INFINITY } = this.#host;
    return admissionMs === Number.POSITIVE_INFINITY || this.#workOf(task).limitMs < admissionMs;
  }

  #workOf(task: AnyActorRef): RunningWork {
    const record = recordOf(task);
    // Another event may start a timer while a task is held.
    if (record.phase === 'held' && record.limitMs === Number.POSITIVE_INFINITY) record.limitMs = undefined;
    record.limitMs ??= Math.max(1, findTimeoutMs(task, this.#host.savedTimers) - this.#host.scope.elapsed());
    return record as RunningWork;
  }

  /** Omits the tasks that only await a job, because the next process continues their wait. */
  listRunning(): readonly RunningWork[] {
    return this.started.filter((task) => !awaitsJob(task)).map((task) => this.#workOf(task));
  }

  review(): void {
    for (const launch of this.#heldLaunches) {
      if (!hasStopped(launch.task) && !this.#isAdmitted(launch.task)) continue;
      this.#heldLaunches.delete(launch);
      this.#runAfter(0, launch);
    }
  }
}
