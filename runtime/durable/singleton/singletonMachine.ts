/**
 * Runs the machine of a singleton: inline, in a thread or in a child process. As for a keyed actor, a crash only
 * restarts the machine from its last good state, and work that keeps killing its process is set aside.
 *
 * The class is an adapter with two sides. The activation loop calls its `Runner` methods, such as `dispatch`. The
 * machine marks the end of each dispatch through its `SingletonTransaction` methods, and reports its lifecycle through
 * its `ChildHooks` methods, as it would to a supervisor.
 */
import type { AnyEventObject } from 'xstate';
import { type Deferred, deferred } from '../../../timing/promises.ts';
import type { Timeout } from '../../../timing/timeout.ts';
import { type ChildHandle, type ChildHooks, returnEnvelopes } from '../../core/child/child.ts';
import type { Admission, DrainableTasks } from '../../core/child/draining.ts';
import { type ExitReason, isAbnormal } from '../../core/child/exitReason.ts';
import { StartDeclinedError, toExitReason, UnitStateError } from '../../core/errors.ts';
import type { DispatchResult } from '../../core/instance/dispatch.ts';
import { Instance } from '../../core/instance/instance.ts';
import type { TimeSlicing } from '../../core/instance/scope.ts';
import type { SingletonTransaction } from '../../core/instance/transaction.ts';
import type { Envelope, EventFailure } from '../../core/messaging/envelope.ts';
import { finishedKey } from '../../core/state/finished.ts';
import { IsolatedChild } from '../../isolation/isolatedUnit.ts';
import type { Activation, Runner } from '../activation/activation.ts';
import type { ActorRecord } from '../activation/actorRecord.ts';
import { type Awaitable, andThen } from '../activation/awaitable.ts';
import { catchUpInSlices } from '../activation/catchUp.ts';
import type { DrainableActor } from '../activation/drain.ts';
import type { OutgoingCalls } from '../activation/outgoingCalls.ts';
import type { Recovery } from '../activation/recovery.ts';
import { catchUpRestartsMax } from '../activation/restarts.ts';

/** What the machine needs from the singleton's activation. `SingletonActor` implements it. */
export interface MachineOwner extends Admission {
  readonly id: string;
  readonly activation: Activation<SingletonMachine>;
  /** The hooks of the supervisor. */
  readonly hooks: ChildHooks;
  /** Whether events may still begin, because the singleton is not exiting and this process owns it. */
  readonly acceptsEvents: boolean;
  readonly storesEmitted: boolean;
  createMachine(runner: SingletonMachine): ChildHandle;
  /** Returns the recovery of the due work, if a process has died and that work may be to blame. */
  planRecovery(runner: SingletonMachine): Recovery<SingletonMachine> | undefined;
  afterCommit: SingletonTransaction['afterCommit'];
  onStateCommitted(state: string): void;
  onMachineStarted(): void;
  onDispatched(result?: DispatchResult): void;
  /** Returns the delay before the machine restarts, or undefined if the singleton exits instead. */
  onMachineExited(reason: ExitReason | 'ignored', cause: 'start' | 'work'): number | undefined;
}

export class SingletonMachine implements Runner, SingletonTransaction, ChildHooks, DrainableActor {
  readonly kind = 'singleton';
  readonly record: ActorRecord;
  /** The machine restarts by itself, so nothing has to wake it. */
  readonly dueMs = undefined;
  /** The current or last run of the machine. */
  machine: ChildHandle | undefined;
  /** The event that is being dispatched, for the report of a hang. */
  currentDispatch: { readonly id: string; readonly event: AnyEventObject } | undefined;
  readonly #owner: MachineOwner;
  readonly #restartTimer: Timeout;
  /** `exiting` means that a thread or process has not terminated yet. After `discarded`, reports are ignored. */
  #phase: 'down' | 'starting' | 'running' | 'exiting' | 'discarded' = 'down';
  /** Resolves when the phase `starting` or `exiting` ends. */
  #phaseEnded: Deferred<void> | undefined;
  #recovery: Recovery<SingletonMachine> | undefined;
  /** Whether the current start reruns work that is suspected of killing its process. */
  #isTrial = false;
  #queuedCatchUp: Promise<void> | undefined;

  constructor(owner: MachineOwner, record: ActorRecord, restartTimer: Timeout) {
    this.#owner = owner;
    this.record = record;
    this.#restartTimer = restartTimer;
  }

  get isRunning(): boolean {
    return this.#phase === 'running';
  }

  get isDiscarded(): boolean {
    return this.#phase === 'discarded';
  }

  /** Whether there is a run of the machine that has yet to report its exit. */
  get isAlive(): boolean {
    return this.#phase !== 'down' && this.#phase !== 'discarded';
  }

  get tasks(): DrainableTasks | undefined {
    return this.isAlive ? this.#runnableMachine?.tasks : this.activation.executions;
  }

  get activation(): Activation<SingletonMachine> {
    return this.#owner.activation;
  }

  get calls(): OutgoingCalls {
    return this.record.outbox.calls;
  }

  get turns(): TimeSlicing {
    return this.#owner.activation.timeSlices;
  }

  /** Tells the outbox which effect is sending. */
  get effect(): string | undefined {
    return this.#runnableMachine?.effect;
  }

  /** The machine, unless it is only the stub of a singleton that has already finished. */
  get #runnableMachine(): Instance | IsolatedChild | undefined {
    const { machine } = this;
    return machine instanceof Instance || machine instanceof IsolatedChild ? machine : undefined;
  }

  // ── Runner ────────────────────────────────────────────────────────────────

  /** Starts the machine if it is down, and fires its overdue timers, so that their failure is not blamed on an event. */
  prepare(_batch?: unknown, restartCount = 0): Awaitable<void> {
    const prepareAgain = () => this.prepare(undefined, restartCount + 1);
    if (this.#phaseEnded !== undefined) return this.#phaseEnded.promise.then(prepareAgain);
    if (!this.#owner.acceptsEvents || this.#phase === 'discarded') return undefined;
    if (this.#phase === 'down') return andThen(this.start(), prepareAgain);
    const { machine } = this;
    const fire = (isSliced: boolean): number => {
      if (!(machine instanceof Instance) || restartCount >= catchUpRestartsMax) return 0;
      machine.fireOverdue(isSliced);
      return machine.overdueCount;
    };
    const isReady = (): boolean => this.isRunning && this.machine === machine;
    return andThen(catchUpInSlices(this.#owner.activation, fire), () => (isReady() ? undefined : prepareAgain()));
  }

  dispatch(envelope: Envelope, id: string): Awaitable<DispatchResult> {
    const machine = this.#runnableMachine;
    // The lease is checked here, because in a process that was suspended it may have expired before its timer could fire.
    if (!this.#owner.acceptsEvents || machine === undefined) throw this.#eventNotStartedError;
    // The machine may have crashed while the event's crash mark was being committed.
    if (!this.isRunning) return andThen(this.prepare(), () => this.dispatch(envelope, id));
    this.currentDispatch = { id, event: envelope.event };
    return andThen(machine.dispatch(envelope), (result) => {
      this.currentDispatch = undefined;
      if (this.#phase === 'discarded') throw this.#eventNotStartedError;
      // An isolated machine has exited before it began the event, for example because of an overdue timer.
      if (result === undefined) return this.dispatch(envelope, id);
      this.#owner.onDispatched(result);
      return result;
    });
  }

  get #eventNotStartedError(): Error {
    return new UnitStateError(this.#owner.id, 'ended before it began this event');
  }

  pause(): void {
    if (this.machine instanceof Instance) this.machine.pause();
  }

  resume(): void {
    if (this.machine instanceof Instance) this.machine.resume();
  }

  /** A singleton's activation ends only after its machine has exited, so only its timers are left. */
  stop(): void {
    this.#restartTimer.cancel();
    this.#recovery?.cancel();
  }

  kill(): void {
    this.stop();
    this.#enterPhase('discarded');
    this.machine?.kill();
  }

  /** Starts the machine if it is down. Only an operation in the activation's queue may call it. */
  start(): Awaitable<void> {
    if (this.#phase !== 'down' || !this.#owner.acceptsEvents) return undefined;
    this.#restartTimer.cancel();
    const recovery = this.#owner.planRecovery(this);
    this.#isTrial = recovery !== undefined;
    if (recovery === undefined) return this.startMachine();
    this.#recovery = recovery;
    return recovery.runInTurn();
  }

  /** Creates the machine, and waits until it has started or exited. */
  startMachine(): Awaitable<void> {
    if (!this.#owner.acceptsEvents) return undefined;
    this.#enterPhase('starting');
    try {
      this.machine = this.#owner.createMachine(this);
      if (this.admissionMs !== undefined) this.tasks?.review();
      this.machine.start?.();
    } catch (error) {
      if (error instanceof StartDeclinedError) this.ignored();
      else this.exited(toExitReason(error));
    }
    return this.#phaseEnded?.promise;
  }

  #enterPhase(phase: 'down' | 'starting' | 'running' | 'exiting' | 'discarded'): void {
    if (this.#phase === 'discarded') return;
    this.#phase = phase;
    this.#phaseEnded?.resolve();
    this.#phaseEnded = phase === 'starting' || phase === 'exiting' ? deferred() : undefined;
  }

  /** Starts the machine after a delay, or lets a running one catch up with its deferred events. */
  #prepareAfter(delayMs: number): void {
    this.#restartTimer.start(delayMs, () => void this.#queuePreparation());
  }

  /** Fires the rest of a long series in one operation, or the commit of each timer would rewrite all the others. */
  #finishOverdueTimersTogether(): void {
    this.#queuedCatchUp ??= Promise.resolve().then(async () => {
      await this.#queuePreparation();
      this.#queuedCatchUp = undefined;
    });
  }

  #queuePreparation(): Promise<unknown> {
    // A failure ends the activation, and is reported as the singleton's exit.
    return this.#owner.activation.executeForActor((runner) => runner.prepare()).catch(() => undefined);
  }

  // ── SingletonTransaction ──────────────────────────────────────────────────

  get admissionMs(): number | undefined {
    return this.#owner.admissionMs;
  }

  /** Commits a successful dispatch, together with the events that it has sent. */
  acceptDispatch(): void {
    this.record.acceptDispatch();
    if (this.machine instanceof Instance && this.machine.overdueCount > 0) this.#finishOverdueTimersTogether();
    else this.#owner.activation.flush();
    this.#owner.onDispatched();
  }

  discardDispatch(): void {
    this.record.discardDispatch();
    if (!(this.machine instanceof IsolatedChild) || !this.isRunning) return;
    // An isolated machine reports its amended state and its dead letter in separate messages. The commit must wait for
    // both, and so for the exit. A failure ends the activation, and is reported as the singleton's exit.
    this.ending();
    const exited = this.#phaseEnded?.promise;
    this.#owner.activation.executeForActor(() => exited).catch(() => undefined);
  }

  whenCommitted(): Promise<unknown> {
    return this.#owner.activation.whenCommitted();
  }

  afterCommit(announce: () => void, survivesRollback?: boolean): void {
    this.#owner.afterCommit(announce, survivesRollback);
  }

  hasSpaceForDeadLetter(): boolean {
    return !this.record.letters.isFull;
  }

  get storesEmitted(): boolean {
    return this.#owner.storesEmitted;
  }

  emit(events: readonly AnyEventObject[]): void {
    this.record.emit(events);
  }

  // ── ChildHooks ────────────────────────────────────────────────────────────

  started(): void {
    if (this.#phase !== 'starting') return;
    this.#enterPhase('running');
    if (this.record.hasDeferredEvents) this.#prepareAfter(0);
    this.#owner.onMachineStarted();
  }

  /** This hook and the next two pass the machine's committed state changes on to the supervisor. */
  changed(state: string): void {
    this.#owner.onStateCommitted(state);
  }

  transitioned(...step: Parameters<Required<ChildHooks>['transitioned']>): void {
    this.#owner.hooks.transitioned?.(...step);
  }

  recorded(...step: Parameters<Required<ChildHooks>['recorded']>): void {
    this.#owner.hooks.recorded?.(...step);
  }

  /** Called when the current event has taken effect. */
  applied(): void {
    this.handled();
  }

  /**
   * Called when a machine in another thread or process has handled an event. Any pending emitted events are those of a
   * later dispatch, whose blocking call has overtaken this message.
   */
  handled(): void {
    this.record.outbox.acceptDispatch();
  }

  /** Called when a machine in another thread or process is about to exit. */
  ending(): void {
    if (this.isRunning) this.#enterPhase('exiting');
  }

  eventFailed(envelope: Envelope, failure: EventFailure): void {
    this.#owner.activation.addOwnDeadLetter(this.record, envelope, failure);
  }

  /** Receives the deferred events that the machine's exit has not left in the store. */
  envelopesReturned(envelopes: readonly Envelope[]): void {
    if (!this.record.store.has(finishedKey(this.#owner.id))) returnEnvelopes(this.#owner.hooks, envelopes);
    else this.#owner.activation.addUnhandledEvents(this.record, envelopes);
  }

  /** Called if the machine declines to start, like `ignore` in OTP. */
  ignored(): void {
    this.#onExited('ignored');
  }

  exited(reason: ExitReason): void {
    this.#onExited(reason);
  }

  #onExited(reason: ExitReason | 'ignored'): void {
    if (!this.isAlive) return;
    const hasDied = reason !== 'ignored' && isProcessDeath(reason, this.machine);
    const isFailedStart = this.#phase === 'starting' && !(hasDied && this.#isTrial);
    if (reason !== 'ignored' && isAbnormal(reason)) this.record.discardDispatch();
    else this.record.acceptDispatch();
    if (hasDied) this.#recovery?.cancel();
    this.#enterPhase('down');
    const delayMs = this.#owner.onMachineExited(reason, isFailedStart ? 'start' : 'work');
    // An event that has failed is not repeated, so it needs no backoff. Other work has a backoff of its own.
    const restartsAtOnce = this.currentDispatch !== undefined || this.activation.executions?.needsImmediateRestart;
    if (delayMs !== undefined) this.#prepareAfter(restartsAtOnce ? 0 : delayMs);
  }
}

/** Whether an isolated machine has lost its thread or process, and so could not record what it was doing. */
export const isProcessDeath = (reason: ExitReason, machine: ChildHandle | undefined): boolean =>
  machine instanceof IsolatedChild && isAbnormal(reason) && !(reason.type === 'error' && reason.at !== undefined);
