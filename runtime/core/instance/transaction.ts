/**
 * The interface through which a running singleton or keyed actor says what belongs in its next commit to storage
 * (runtime/durable/activation/). A *dispatch* is one synchronous run of the actor's code. Timers and task results start
 * dispatches that have no caller, so the actor's instance itself reports whether each one succeeded.
 */
import type { AnyEventObject } from 'xstate';
import type { Admission } from '../child/draining.ts';
import type { ExecutionHolder } from '../machine/executions.ts';
import type { MachineView } from '../machine/view.ts';
import type { TimeSlicing } from './scope.ts';

export type Transaction = SingletonTransaction | KeyedTransaction;

/** The part of a running singleton or keyed actor that outlives its instances. */
interface ActivationServices extends ExecutionHolder {
  /** If the result of this task's job may have killed a process, resolves once its crash mark is committed. */
  beforeJobResult(path: string): Promise<void> | undefined;
}

interface DispatchBoundary extends Admission {
  /** Undefined in a thread or process, whose event loop the actor has to itself. */
  readonly turns?: TimeSlicing;
  /** Undefined in a thread or process, which ends with its instance. */
  readonly activation?: ActivationServices;
  /** Whether listeners read the emitted events from the record. Those of a singleton on a local store do not. */
  readonly storesEmitted: boolean;
  /** Receives the emitted events of a dispatch, before its state is saved. @throws if they cannot be stored */
  emit(events: readonly AnyEventObject[]): void;
  /** The machine has handled an event, a delay or a task result. The events that it sent belong in the next commit. */
  acceptDispatch(): void;
  /** The last dispatch has failed, so the events that it sent must be dropped. The instance may or may not exit. */
  discardDispatch(): void;
  /** Resolves once everything up to now is committed. @throws if this process no longer runs the actor */
  whenCommitted(): Promise<unknown>;
  /**
   * Called for a task that a drain cannot hold. If the actor is about to move, this discards the uncommitted dispatches
   * and returns true. The next owner then gets their events again, and starts the task.
   */
  leaveToNextOwner?(): boolean;
  /** Whether another dead letter could be stored now. */
  hasSpaceForDeadLetter(): boolean;
}

export interface SingletonTransaction extends DispatchBoundary {
  readonly kind: 'singleton';
  /**
   * Calls `announce` once everything up to now is committed, in the order of these calls.
   * @param survivesRollback whether to call it even if that commit never happens
   */
  afterCommit(announce: () => void, survivesRollback?: boolean): void;
}

export interface KeyedTransaction extends DispatchBoundary {
  readonly kind: 'keyed';
  readonly key: string;
  /** Called before the machine gets an event, which its handler may change. */
  onReceived(event: AnyEventObject): void;
  /** Stores the final state. If it throws, the actor crashes and keeps its last good state. */
  storeResult(view: MachineView): void;
}
