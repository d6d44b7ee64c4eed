/** One attempt of a task of a keyed actor or a singleton: its running code and its result (executions.ts). */
import type { AnyActorLogic, AnyActorRef, AnyActorScope, AnyEventObject, Snapshot } from 'xstate';
import type { Clock } from '../../../timing/clock.ts';
import type { Tracing } from '../../world/world.ts';
import { type AttributionTarget, runAttributedTo } from '../instance/attribution.ts';
import type { Scope, ScopeOwner } from '../instance/scope.ts';
import { createFailureEvent } from './taskLogic.ts';
import { type DetachedRun, inheritRecord, recordOf } from './taskRecord.ts';
import { isPromiseLogic, startDetachedPromise } from './xstatePrivate.ts';

/** What an execution needs from the table that owns it. */
export interface ExecutionTable {
  /** Its owner is the actor's latest instance. */
  readonly scope: Scope<ScopeOwner & AttributionTarget & { readonly clock: Clock }>;
  deliver(): void;
  end(execution: Execution): void;
}

export interface Attempt {
  readonly task: AnyActorRef;
  /** The task's original logic. */
  readonly logic: AnyActorLogic;
  /** Whether a commit has already recorded the task as running. */
  readonly isCommitted: boolean;
  readonly releaseSlot: (() => void) | undefined;
}

export class Execution implements AttributionTarget, DetachedRun {
  /** The XState child that waits for the result. Each restart of the machine replaces it. */
  task: AnyActorRef;
  /** A restart needs the logic and the snapshot, which the stored state may omit. */
  readonly logic: AnyActorLogic;
  readonly snapshot: object;
  /** The oldest form of the actor's state that contains this attempt. */
  stage: 'started' | 'saved' | 'committed';
  /** Whether the last saved state has stopped waiting for this attempt. */
  isLeft = false;
  result: AnyEventObject | undefined;
  /** Whether the current machine has received the result. */
  isDelivered = false;
  abort = (): void => {};
  readonly #table: ExecutionTable;
  #releaseSlot: Attempt['releaseSlot'];

  constructor(table: ExecutionTable, { task, logic, isCommitted, releaseSlot }: Attempt) {
    this.task = task;
    this.logic = logic;
    this.snapshot = task.getSnapshot();
    this.stage = isCommitted ? 'committed' : 'started';
    this.#table = table;
    this.#releaseSlot = releaseSlot;
    recordOf(task).execution = this;
  }

  get scope(): Scope {
    return this.#table.scope;
  }

  get id(): string {
    return this.#table.scope.owner.id;
  }

  get clock(): Clock {
    return this.#table.scope.owner.clock;
  }

  get tracing(): Tracing | undefined {
    return this.#table.scope.owner.tracing;
  }

  /** @throws what the code throws synchronously, if the task starts in the dispatch that has entered its state */
  run(snapshot: Snapshot<unknown>, actorScope: AnyActorScope): void {
    const { logic } = this;
    try {
      runAttributedTo(this, () => {
        if (isPromiseLogic(logic)) startDetachedPromise(logic, snapshot, actorScope, this);
        else logic.start?.(snapshot, actorScope);
      });
    } catch (error) {
      if (this.stage === 'started') {
        this.#table.end(this);
        throw error;
      }
      // Tasks that have waited for their commit start in one dispatch, which one task's error must not roll back.
      this.clock.soon(() => this.onResult(createFailureEvent(logic, error)));
    }
  }

  /** Lets the task of a restored machine wait for the result. */
  moveTo(task: AnyActorRef): void {
    inheritRecord(task, this.task, this);
    this.task = task;
  }

  onResult(result: AnyEventObject): void {
    this.result = result;
    this.#freeSlot();
    this.#table.deliver();
  }

  /** A task whose callback has thrown may never settle, so it is interrupted. Nothing awaits an unhandled rejection. */
  crash(error: unknown, isRejection?: boolean): void {
    if (isRejection !== true && this.result === undefined) this.#table.end(this);
    this.#table.scope.owner.crash(error, isRejection);
  }

  close(): void {
    const record = recordOf(this.task);
    if (record.execution === this) record.execution = undefined;
    this.#freeSlot();
    // The listeners of the signal are the task's code, so their errors must not reach the process.
    runAttributedTo(this, this.abort);
  }

  #freeSlot(): void {
    this.#releaseSlot?.();
    this.#releaseSlot = undefined;
  }
}
