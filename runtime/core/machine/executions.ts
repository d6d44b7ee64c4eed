/**
 * The owner of the running task code of one keyed actor or singleton, and of the World and the effects that this code
 * uses. XState's child actors only wait for the results.
 *
 * A rollback must not interrupt a task that the restored state contains. A crash returns to the last saved state, and an
 * oversized commit to the last committed one. The machine is replaced in both cases, and the next one takes over this
 * object. For the same reason, an execution and its result are kept until a state without its task is being committed.
 */
import type { AnyEventObject } from 'xstate';
import type { Clock, Timer } from '../../../timing/clock.ts';
import type { DrainableTasks, RunningWork } from '../child/draining.ts';
import { type AttributionTarget, currentAttributionTarget, runAttributedTo } from '../instance/attribution.ts';
import { Scope, type ScopeOwner } from '../instance/scope.ts';
import { type ActorPath, pathKey, pathOf } from '../state/actorRefs.ts';
import type { DispatchCause } from '../state/crashRecovery.ts';
import type { Effects } from './effects.ts';
import { type Attempt, Execution } from './execution.ts';
import { recordOf } from './taskRecord.ts';
import { hasStopped } from './xstatePrivate.ts';

/** The actor's latest instance, as running tasks and the World see it. */
export interface ExecutionOwner extends ScopeOwner, AttributionTarget {
  readonly clock: Clock;
  readonly engine: { sendToPath(path: ActorPath, event: AnyEventObject): void };
  readonly isInTransaction: boolean;
  onLateResult(): void;
  getIdempotencyKey(): Promise<string>;
  /** See `Tasks.claimJobRetry`. */
  claimJobRetry(job: string): boolean;
}

/** Passes the executions from one instance of an actor to the next. */
export interface ExecutionHolder {
  executions: Executions | undefined;
}

/** An event that a task has sent to a ref of its machine, such as its parent. */
interface SentEvent {
  readonly path: ActorPath;
  readonly event: AnyEventObject;
  isDelivered: boolean;
}

export type MachineExit = 'crashed' | 'finished' | 'stopped';

/** A timer that a task has set belongs to that task, like its other callbacks. */
class WorldScope extends Scope<ExecutionOwner> {
  override after(delayMs: number, run: () => void): Timer {
    const execution = currentAttributionTarget();
    if (!(execution instanceof Execution)) return super.after(delayMs, run);
    return super.after(delayMs, () => {
      try {
        runAttributedTo(execution, run);
      } catch (error) {
        execution.crash(error);
      }
    });
  }
}

export class Executions implements DrainableTasks {
  /** The clock of the World. Once it is closed, the next instance needs a new table. */
  readonly scope: Scope<ExecutionOwner>;
  /** Tasks share closures with actions, so the next instance must not call the definition's `effects` again. */
  provided: { readonly world: object | undefined; readonly effects: Effects } | undefined;
  /** The collections are created lazily, because most actors have no tasks. */
  #running: Set<Execution> | undefined;
  /** The executions that have outlived the last rollback, by the path of their task. */
  #survivors: Map<string, Execution> | undefined;
  /** The forwarded events that no saved state reflects yet. */
  #events: SentEvent[] | undefined;
  #hasMachine = true;
  #hasMachineStarted = false;

  constructor(owner: ExecutionOwner) {
    this.scope = new WorldScope(owner.clock, owner);
  }

  /** Whether no task is running, and every result is being committed. */
  get isEmpty(): boolean {
    return !this.#running?.size;
  }

  get isIdle(): boolean {
    return this.isEmpty && this.scope.resourceCounts.timers === 0;
  }

  /** Whether tasks are waiting for the next machine. One that has failed to start still needs its backoff. */
  get needsImmediateRestart(): boolean {
    return !this.isEmpty && this.#hasMachineStarted;
  }

  add(attempt: Attempt): Execution {
    const execution = new Execution(this, attempt);
    this.#running = (this.#running ?? new Set<Execution>()).add(execution);
    return execution;
  }

  /** Passes the new events and results to the machine, each in a dispatch of its own. */
  deliver(): void {
    for (const sent of this.#events ?? []) {
      if (!this.#hasMachine || sent.isDelivered) continue;
      sent.isDelivered = true;
      this.scope.owner.engine.sendToPath(sent.path, sent.event);
    }
    for (const execution of this.#running ?? []) {
      const { task, result, isDelivered } = execution;
      if (!this.#hasMachine || result === undefined || isDelivered || hasStopped(task)) continue;
      execution.isDelivered = true;
      task.send(result);
    }
  }

  /** Passes an event from a task to the current machine, and again if another event's crash rolls it back. */
  forward(path: ActorPath, event: AnyEventObject): void {
    if (!this.scope.open) return;
    this.#events ??= [];
    this.#events.push({ path, event, isDelivered: false });
    this.deliver();
  }

  onSaved(): void {
    this.#hasMachineStarted = true;
    this.#events &&= this.#events.filter(({ isDelivered }) => !isDelivered);
    for (const execution of this.#running ?? []) {
      if (execution.stage === 'started') execution.stage = 'saved';
      execution.isLeft ||= execution.isDelivered || hasStopped(execution.task);
    }
  }

  /** Called once the saved state has been passed to the store, after which no rollback can undo it. */
  onCommitting(): void {
    if (this.isEmpty) return;
    for (const execution of this.#running ?? []) if (execution.stage === 'saved') execution.stage = 'committed';
    for (const execution of [...(this.#running ?? [])].filter(({ isLeft }) => isLeft)) this.end(execution);
    this.#closeIfUnused();
  }

  end(execution: Execution): void {
    if (this.#running?.delete(execution)) execution.close();
  }

  /** Drops the task or the event that is to blame for a crash. */
  removeCause({ source, target, event }: Partial<DispatchCause> = {}): void {
    this.#events &&= this.#events.filter((sent) => sent.event !== event);
    for (const execution of this.#running ?? []) if ([source, target].includes(execution.task)) this.end(execution);
  }

  /** Called when the machine exits. See `close` for the result. */
  detach(exit: MachineExit): Promise<unknown> | undefined {
    if (!this.#hasMachine) return undefined;
    if (exit === 'stopped') return this.close();
    if (exit === 'finished') for (const execution of this.#running ?? []) execution.isLeft = true;
    this.#rollBack(({ stage }) => stage !== 'started');
    return undefined;
  }

  /** Returns to the last committed state. Call it before the machine is discarded. */
  rollBackCommit(): void {
    for (const execution of this.#running ?? []) execution.isLeft = false;
    this.#rollBack(({ stage }) => stage === 'committed');
  }

  #rollBack(survives: (execution: Execution) => boolean): void {
    this.#hasMachine = false;
    this.#survivors = undefined;
    for (const sent of this.#events ?? []) sent.isDelivered = false;
    for (const execution of this.#running ?? []) {
      if (!survives(execution)) this.end(execution);
      else if (!execution.isLeft) {
        execution.isDelivered = false;
        this.#survivors = (this.#survivors ?? new Map()).set(pathKey(pathOf(execution.task)), execution);
      }
    }
    this.#closeIfUnused();
  }

  /** Passes the executions to the next instance, which restores their tasks and then gets their results. */
  attach(owner: ExecutionOwner): void {
    this.scope.owner = owner;
    this.#hasMachine = true;
    this.#hasMachineStarted = false;
    owner.clock.soon(() => this.deliver());
  }

  findSurvivor(path: ActorPath): Execution | undefined {
    const execution = this.#survivors?.get(pathKey(path));
    return execution && this.#running?.has(execution) ? execution : undefined;
  }

  /** A drain uses this and the next method while the actor has no machine. */
  listRunning(): readonly RunningWork[] {
    return [...(this.#running ?? [])].flatMap(({ task, isLeft }) =>
      isLeft ? [] : Object.assign(recordOf(task), { limitMs: recordOf(task).limitMs ?? Number.POSITIVE_INFINITY }),
    );
  }

  review(): void {}

  #closeIfUnused(): void {
    if (!this.#hasMachine && this.isEmpty) void this.close();
  }

  /** Aborts the tasks and cancels the World's timers. The promise, if any, resolves when the tasks have settled. */
  close(): Promise<unknown> | undefined {
    this.#hasMachine = false;
    const pendingWork = this.scope.close();
    for (const execution of this.#running ?? []) this.end(execution);
    return pendingWork;
  }
}
