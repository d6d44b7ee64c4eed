/**
 * A supervised child, from its addition to its removal. It has one mailbox and a sequence of incarnations (runs). Each
 * incarnation is created inline, in a thread or in a process, receives messages once it is up, and reports its exit.
 * Its `unit` is the handle of whatever is running: an actor, a nested supervisor, or a `program` such as a subprocess.
 *
 * There may be ten thousand children, so this file uses methods instead of closures.
 */

import type { AnyEventObject } from 'xstate';
import { errorText } from '../../protocol/errors.ts';
import { isError } from '../../protocol/valueTypes.ts';
import type { Clock, Timer } from '../../timing/clock.ts';
import type { ChildHandle, ChildHooks } from '../core/child/child.ts';
import { type CrashSeries, withCrash } from '../core/child/crashSeries.ts';
import { describeExit, type ExitReason, isAbnormal, stackOf } from '../core/child/exitReason.ts';
import type { RecordedStep } from '../core/child/recordedStep.ts';
import { StartDeclinedError, toExitReason } from '../core/errors.ts';
import { type AttributionTarget, runAttributedTo } from '../core/instance/attribution.ts';
import { Instance } from '../core/instance/instance.ts';
import type { CompletionPolicy, PersistedState } from '../core/machine/persistedState.ts';
import type { MachineView } from '../core/machine/view.ts';
import type { DeadLetterSource } from '../core/messaging/deadLetterQueue.ts';
import type { Addressee } from '../core/messaging/deadLetters.ts';
import {
  type Envelope,
  type EventFailure,
  type EventOutcome,
  externalEnvelope,
  failed,
} from '../core/messaging/envelope.ts';
import {
  defaultMailbox,
  Mailbox,
  type MailboxHost,
  resolveMailboxOptions,
  type Scheduler,
} from '../core/messaging/mailbox.ts';
import type { Notice } from '../core/messaging/notices.ts';
import type { RuntimeWorld } from '../core/runtimeWorld.ts';
import { adoptState } from '../core/state/adoptState.ts';
import { FlightRecorder, StepCopier, stepWithoutPayload } from '../inspect/flightRecorder.ts';
import { createActorIncarnation } from '../isolation/isolatedUnit.ts';
import { type ActorMeters, actorMeters } from '../observability/metrics/metricsActor.ts';
import type { Tracing } from '../world/world.ts';
import { ChildDestination, type Destination } from './destination.ts';
import type { Directory, DirectoryEntry } from './directory.ts';
import type { ExitPrediction } from './explain.ts';
import type { ChildState, SupervisorAction, SupervisorInput } from './model.ts';
import type { SupervisorState } from './state.ts';
import { type ChildDefinition, childNameOf, fromTemplate, restartOf, type SupervisorDefinition } from './tree.ts';

type StartAction = Extract<SupervisorAction, { type: 'start' }>;

/** The outcome of an attempt to start or stop a child. */
export type ChildOutcome =
  | { readonly type: 'up' }
  | { readonly type: 'declined' }
  /**
   * The child is not running, and `forgotten` means that it was also removed. `reason` is undefined if it never
   * started.
   */
  | { readonly type: 'down' | 'forgotten'; readonly reason: ExitReason | undefined };

/** The options that a dynamic child adds to its template. */
export interface DynamicChildOptions {
  readonly name: string;
  readonly input?: unknown;
}

/** The commands that apply to one existing child. */
export type ChildCommand = 'command.start' | 'command.stop' | 'command.restart' | 'command.delete';

/** The supervisor inputs that report a child's exit or its declining to start. */
export type ChildExitInput = Extract<SupervisorInput, { type: 'child.exited' | 'child.ignored' }>;

/** A supervisor as its children see it. `RunningSupervisor` implements it and documents the methods. */
export interface ParentSupervisor extends ChildHandle {
  readonly world: RuntimeWorld;
  readonly directory: Directory<Child>;
  readonly definition: SupervisorDefinition;
  readonly state: SupervisorState;
  readonly hasExited: boolean;
  input(input: SupervisorInput): void;
  onChildExited(child: Child, exitInput: ChildExitInput): void;
  command(type: ChildCommand, name: string, onSettled?: (outcome: ChildOutcome) => void): void;
  createNestedSupervisor(definition: SupervisorDefinition, id: string, hooks: ChildHooks): ChildHandle;
  childState(name: string): ChildState | undefined;
  childSpec(name: string): ChildDefinition | undefined;
  explain(name: string, reason?: ExitReason): ExitPrediction | undefined;
}

export class Child implements MailboxHost, DirectoryEntry {
  readonly supervisor: ParentSupervisor;
  readonly id: string;
  readonly name: string;
  readonly mailbox: Mailbox;
  /** The child's definition, or the template that it was created from. */
  baseDefinition: ChildDefinition;
  /** Set if the child was created from a template. */
  readonly dynamicOptions: DynamicChildOptions | undefined;
  /** The incarnation that is starting, running or stopping. Undefined while the child is down. */
  current: Incarnation | undefined;
  /** The state after the last successful dispatch. It is saved only if a failure rule may resume from it. */
  lastState: PersistedState | undefined;
  /** The last exit reason, as reported to the supervisor. */
  lastExit: ExitReason | undefined;
  /** Whether the next start reruns a durable actor that has reached its final state. */
  completionPolicy: CompletionPolicy = 'keep';
  /** The final state of a durable actor that stays finished. */
  finalView: MachineView | undefined;
  /** The dead letters of a singleton that has finished. */
  finalDeadLetters: DeadLetterSource | undefined;
  /** Identifies the child's keyed actors. It outlives the incarnation, so that a stopped child still reports it. */
  storageId: string | undefined;
  /** The number of the current or last incarnation, or 0 before the first start. */
  incarnation = 0;
  /** How often a singleton has restarted its machine by itself, which does not count towards the restart budget. */
  machineRestarts = 0;
  /** The reason for the last of those restarts, unless the child has exited since. */
  lastMachineCrash: ExitReason | undefined;
  /** The restarts under earlier incarnations of the child's supervisor. */
  readonly earlierRestarts: number;
  /** For a supervisor: how often it has escalated, and the cause and monotonic time of the last escalation. */
  escalation: { readonly count: number; readonly detail: string; readonly atMs: number } | undefined;
  /** The most recent crashes, of the child itself or of one of its keyed actors. */
  crashSeries: CrashSeries | undefined;
  /** The number of messages to this child that became dead letters. */
  deadLetters = 0;
  /** The user who requested the kill, if the last incarnation was killed manually. */
  killedBy: string | undefined;
  readonly recorder = new FlightRecorder();
  #stepCopier: StepCopier | undefined;
  #singletonDestination: Destination | undefined;
  /** The timer for the shutdown timeout or the restart backoff. The two never run at the same time. */
  #timer: Timer | undefined;
  #timerDueMs = 0;
  #waiters: ((outcome: ChildOutcome) => void)[] | undefined;

  constructor(supervisor: ParentSupervisor, base: ChildDefinition, ownOptions?: DynamicChildOptions) {
    this.supervisor = supervisor;
    this.baseDefinition = base;
    this.dynamicOptions = ownOptions;
    this.name = ownOptions?.name ?? childNameOf(base);
    this.id = supervisor.directory.idOf(this.name);
    this.earlierRestarts = supervisor.directory.earlierRestarts.get(this.id) ?? 0;
    const { mailbox } = base.options;
    this.mailbox = new Mailbox(this, mailbox === undefined ? defaultMailbox : resolveMailboxOptions(mailbox));
  }

  /** The definition for the next incarnation. */
  get definition(): ChildDefinition {
    return this.dynamicOptions === undefined
      ? this.baseDefinition
      : fromTemplate(this.baseDefinition, this.dynamicOptions);
  }

  /** Whether the child hosts keyed actors. */
  get hasKeys(): boolean {
    const { kind, definition } = this.baseDefinition;
    return kind === 'program' && definition.hasKeys === true;
  }

  /**
   * The handle for sending events to the child and reading its state. Only a singleton's destination has state, so only
   * that kind is cached.
   */
  get destination(): Destination {
    const { kind, definition } = this.baseDefinition;
    if (kind !== 'program' || !definition.isSingleton) return new ChildDestination(this);
    this.#singletonDestination ??= this.directory.durable?.singletonDestination(this);
    return this.#singletonDestination ?? new ChildDestination(this);
  }

  get directory(): Directory<Child> {
    return this.supervisor.directory;
  }

  get #world(): RuntimeWorld {
    return this.supervisor.world;
  }

  // ── Starting ──────────────────────────────────────────────────────────────

  /**
   * Starts a new incarnation. It may report a start or an exit synchronously, which the supervisor handles as usual.
   */
  start(action: StartAction): void {
    this.cancelTimer();
    // Record again whether the child is keyed or a singleton, because `changeChildren` may have replaced its
    // definition.
    if (this.dynamicOptions === undefined) this.directory.registerKinds(this.baseDefinition);
    const incarnation = new Incarnation(this, action.incarnation);
    this.current = incarnation;
    this.incarnation = action.incarnation;
    try {
      const unit = runAttributedTo(incarnation, () => this.#createUnit(incarnation, action));
      incarnation.unit = unit;
      // The child's own code ran during its creation, and may have terminated this supervisor.
      if (this.supervisor.hasExited) unit.kill();
      // A child without a `start` method is already running. Other children start here, once they are registered in the
      // tree.
      else if (unit.start === undefined) this.attach(incarnation);
      else unit.start();
    } catch (error) {
      if (error instanceof StartDeclinedError) incarnation.ignored();
      else incarnation.exited(toExitReason(error));
    }
  }

  #createUnit(incarnation: Incarnation, { isolation, resume }: StartAction): ChildHandle {
    const { definition, directory, id } = this;
    const { number } = incarnation;
    const context = { id, world: this.#world, reach: directory, completion: this.#takeCompletionPolicy() };
    switch (definition.kind) {
      case 'actor': {
        const { heapMb, hungAfterMs, input } = definition.options;
        if (definition.definition.durable !== undefined) adoptState(context);
        return createActorIncarnation(definition.definition, {
          id,
          incarnation: number,
          isolation,
          heapMb,
          hungAfterMs,
          input,
          context,
          hooks: incarnation,
          restore: resume ? this.lastState : undefined,
          keep: this.mayResume,
          inbox: this.mailbox,
        });
      }
      case 'supervisor':
        return this.supervisor.createNestedSupervisor(definition.definition, id, incarnation);
      case 'program':
        return definition.definition.start(incarnation, number, context);
    }
  }

  /** Prepares a manual start: reopens the mailbox, and lets a finished durable actor run again. */
  prepareManualStart(): void {
    this.mailbox.open();
    if (this.finalView !== undefined) this.completionPolicy = 'reset';
  }

  /** Returns the policy by which this start reruns a finished durable actor or not. A `reset` applies only once. */
  #takeCompletionPolicy(): CompletionPolicy {
    const { completionPolicy } = this;
    this.finalView = undefined;
    this.finalDeadLetters = undefined;
    if (completionPolicy === 'reset') this.completionPolicy = 'keep';
    return restartOf(this.baseDefinition) === 'permanent' ? 'repeat' : completionPolicy;
  }

  /** Records that the child's machine has reached a final state. */
  recordFinalState(unit: ChildHandle | undefined): void {
    const actor = this.destination.definition;
    if (actor?.durable === undefined) return;
    this.finalView = unit?.finalView ?? this.directory.durable?.finalViewOf(this.id, actor);
    if (restartOf(this.baseDefinition) !== 'permanent') this.finalDeadLetters = unit?.deadLetters;
  }

  /** Whether a failure rule may restart the child from its last good state. */
  get mayResume(): boolean {
    return this.baseDefinition.options.failures?.some(({ remedy }) => remedy === 'resume') ?? false;
  }

  /** Records a state change. Dynamic children can be numerous, so their payloads and contexts are not copied. */
  record(state: string, event: AnyEventObject | undefined, view: MachineView): void {
    const atMs = this.clock.now();
    if (this.dynamicOptions === undefined) this.#stepCopier ??= new StepCopier();
    this.recorder.add(this.#stepCopier?.copy(atMs, state, event, view) ?? stepWithoutPayload(atMs, state, event, view));
  }

  /** Starts delivering messages to the incarnation, unless it was told to stop in the meantime. */
  attach({ unit }: Incarnation): void {
    if (unit === undefined || this.current?.unit !== unit) return;
    // A child without `deliver` would never consume its messages, so close its mailbox.
    if (unit.deliver === undefined) this.mailbox.close('unsendable');
    else if (this.supervisor.childState(this.name)?.status === 'up') this.mailbox.attach(unit as Required<ChildHandle>);
  }

  // ── Stopping ──────────────────────────────────────────────────────────────

  /** Requests a graceful stop. Calls `onOverdue` if the child has not exited after `deadlineMs`. */
  stop(deadlineMs: number | undefined, onOverdue: () => void): void {
    const { current } = this;
    if (current === undefined) return;
    this.mailbox.detach();
    current.end('stop');
    // Most actors exit synchronously, and then need no shutdown timer.
    if (deadlineMs === undefined || this.current !== current) return;
    this.startTimer(deadlineMs, () => {
      this.#markUnresponsive();
      onOverdue();
    });
  }

  /** @param requestedBy who requested the kill, if it is deliberate */
  kill(requestedBy?: string): void {
    if (this.current === undefined) return;
    this.current.killedBy ??= requestedBy;
    this.mailbox.detach();
    this.current.end('kill');
  }

  /** Kills the child because its supervisor is being terminated. */
  killWithSupervisor(): void {
    this.cancelTimer();
    this.#markUnresponsive();
    this.current?.end('kill');
  }

  /** Notes that an inline actor did not stop by itself, because its timers or sockets may keep the process alive. */
  #markUnresponsive(): void {
    if ((this.current?.unit?.machine ?? this.current?.unit) instanceof Instance)
      this.directory.unresponsive.add(this.id);
  }

  /** If the child is down and will not restart, closes its mailbox and notifies the callers that are waiting for it. */
  closeIfDown(): void {
    const state = this.supervisor.childState(this.name);
    if (state === undefined || state.wanted || state.status !== 'down') return;
    // Cancel the backoff timer, which is still running if a pending restart was cancelled.
    this.cancelTimer();
    this.mailbox.close();
    this.notifyWaiters({ type: 'down', reason: state.lastExit });
  }

  /** Cleans up after the child was removed or its supervisor exited. */
  dispose(): void {
    this.cancelTimer();
    const { children } = this.directory;
    if (children.get(this.id) === this) children.delete(this.id);
    this.mailbox.close();
    this.notifyWaiters({ type: 'forgotten', reason: this.lastExit });
  }

  // ── Waiting ───────────────────────────────────────────────────────────────

  /** Calls `onSettled` once, with the outcome of the next attempt to start or stop the child. */
  wait(onSettled: (outcome: ChildOutcome) => void): void {
    if (this.#waiters === undefined) this.#waiters = [onSettled];
    else this.#waiters.push(onSettled);
  }

  notifyWaiters(outcome: ChildOutcome): void {
    const waiters = this.#waiters;
    this.#waiters = undefined;
    for (const onSettled of waiters ?? []) onSettled(outcome);
  }

  /** Starts the timer for a shutdown timeout or a restart backoff. */
  startTimer(delayMs: number, run: () => void): void {
    this.cancelTimer();
    this.#timerDueMs = this.clock.elapsed() + delayMs;
    this.#timer = this.clock.after(delayMs, () => {
      this.#timer = undefined;
      run();
    });
  }

  cancelTimer(): void {
    if (this.#timer !== undefined) this.clock.cancel(this.#timer);
    this.#timer = undefined;
  }

  /** The remaining backoff, or undefined if the child is not waiting for a restart. */
  get startsInMs(): number | undefined {
    const isWaiting = this.current === undefined && this.#timer !== undefined;
    return isWaiting ? Math.max(0, Math.round(this.#timerDueMs - this.clock.elapsed())) : undefined;
  }

  // ── MailboxHost ───────────────────────────────────────────────────────────

  get scheduler(): Scheduler {
    return this.directory.scheduler;
  }

  get clock(): Clock {
    return this.#world.clock;
  }

  get tracing(): Tracing | undefined {
    return this.#world.tracing;
  }

  /** The name of the child's definition. */
  get actor(): string {
    return this.baseDefinition.definition.name;
  }

  get meters(): ActorMeters | undefined {
    const { clock, metrics } = this.#world;
    return this.directory.metered ? actorMeters(metrics, clock, this.actor) : undefined;
  }

  unsendable({ type }: AnyEventObject, error: unknown): void {
    this.#world.log.warn('event_unsendable', { unit: this.id, event: type, error: errorText(error) });
  }

  /** Reports the outcome of an event from the mailbox to a sender that is waiting for it. */
  settle(event: AnyEventObject, outcome: EventOutcome): void {
    this.#singletonDestination?.settle?.(event, outcome);
  }

  undelivered(event: AnyEventObject, reason: string, stack?: string, addressee?: Partial<Addressee>): void {
    this.deadLetters++;
    this.directory.undelivered(
      { id: this.id, actor: this.actor, incarnation: this.incarnation, ...addressee },
      event,
      reason,
      stack,
    );
  }
}

/**
 * One incarnation of a child, from the start attempt to the exit. Uncaught errors are attributed to it. Once a newer
 * incarnation has replaced it, its reports are ignored.
 */
export class Incarnation implements ChildHooks, AttributionTarget {
  readonly child: Child;
  readonly number: number;
  /** Undefined while the incarnation is being created. */
  unit: ChildHandle | undefined;
  /** Why the incarnation is being killed. This is reported as its exit reason. */
  killReason: ExitReason | undefined;
  /** The user who requested the kill, if the incarnation is being killed manually. */
  killedBy: string | undefined;
  #hasStarted = false;

  constructor(child: Child, number: number) {
    this.child = child;
    this.number = number;
  }

  get id(): string {
    return this.child.id;
  }

  get #isCurrent(): boolean {
    return this.child.current === this;
  }

  started(): void {
    const { child, number } = this;
    if (!this.#isCurrent) return;
    this.#hasStarted = true;
    if (child.crashSeries?.hasOnlyFailedStarts) child.crashSeries = undefined;
    child.storageId = this.unit?.byKey?.storageId;
    child.supervisor.input({ type: 'child.started', id: child.name, incarnation: number });
    // A child that was told to stop meanwhile does not count as up.
    if (child.supervisor.childState(child.name)?.status === 'up') child.notifyWaiters({ type: 'up' });
    child.attach(this);
    child.directory.notices.publish({ type: 'started', id: child.id, incarnation: number });
  }

  transitioned(state: string, event: AnyEventObject | undefined, view: MachineView): void {
    if (this.#isCurrent) this.child.record(state, event, view);
  }

  /** Called for a state change in another thread or process, which arrives ready for the flight recorder. */
  recorded(step: RecordedStep): void {
    const { child } = this;
    const { details: _, ...summary } = step;
    if (this.#isCurrent) child.recorder.add(child.dynamicOptions === undefined ? step : summary);
  }

  /** Called when a singleton's machine has crashed, and the singleton restarts it without exiting. */
  crashed(reason: ExitReason): void {
    const { child } = this;
    if (!this.#isCurrent) return;
    child.machineRestarts++;
    child.lastMachineCrash = reason;
    child.crashSeries = withCrash(child.crashSeries, reason, child.clock.elapsed());
    child.recorder.addExit(child.clock.now(), reason, undefined);
    this.#publishSoon({ type: 'ended', id: child.id, incarnation: this.number, reason, restarts: true });
  }

  crashLooped(series: CrashSeries): void {
    if (this.#isCurrent) this.child.crashSeries = series;
  }

  restarted(): void {
    this.#publishSoon({ type: 'started', id: this.id, incarnation: this.number });
  }

  unlessRestarted(listener: () => void): void {
    this.child.wait(({ type }) => type !== 'up' && listener());
  }

  /** Listeners must not run inside the singleton's dispatch, or before the notice of the event's dead letter. */
  #publishSoon(notice: Notice): void {
    this.child.clock.soon(() => this.#isCurrent && this.child.directory.notices.publish(notice));
  }

  /** Called if the child declines to start, like `ignore` in OTP. */
  ignored(): void {
    const { child, number } = this;
    if (!this.#isCurrent) return;
    this.#detachFromChild();
    // Notify callers first. The supervisor may remove the child immediately, which they would mistake for a failure.
    child.notifyWaiters({ type: 'declined' });
    child.supervisor.onChildExited(child, { type: 'child.ignored', id: child.name, incarnation: number });
  }

  exited(reason: ExitReason): void {
    const { child, number, killReason } = this;
    if (!this.#isCurrent) return;
    const exitReason = killReason !== undefined && reason.type === 'killed' ? killReason : reason;
    child.mailbox.onReceiverExited(isAbnormal(exitReason), stackOf(exitReason));
    if (exitReason.type === 'normal') child.recordFinalState(this.unit);
    this.#detachFromChild();
    child.lastExit = exitReason;
    child.lastMachineCrash = undefined;
    child.killedBy = exitReason.type === 'killed' ? this.killedBy : undefined;
    const hasCrashed = exitReason.type === 'shutdown' ? exitReason.gaveUp !== undefined : isAbnormal(exitReason);
    if (hasCrashed && child.killedBy === undefined)
      child.crashSeries = withCrash(child.crashSeries, exitReason, child.clock.elapsed(), !this.#hasStarted);
    const { kind, definition } = child.baseDefinition;
    // Supervisors and external processes record no states, so their exits are not recorded either.
    if (kind === 'actor' || (kind === 'program' && definition.isSingleton))
      child.recorder.addExit(child.clock.now(), exitReason, child.killedBy);
    const input = { type: 'child.exited', id: child.name, incarnation: number, reason: exitReason } as const;
    child.supervisor.onChildExited(child, input);
  }

  #detachFromChild(): void {
    this.child.current = undefined;
    this.child.cancelTimer();
  }

  /**
   * Stops or kills the incarnation. An error thrown by the child's own code terminates the child, not its supervisor.
   */
  end(method: 'stop' | 'kill'): void {
    try {
      runAttributedTo(this, () => this.unit?.[method]());
    } catch (error) {
      if (method === 'stop') this.crash(error);
      // `kill` itself failed, so the only option left is to treat the child as exited.
      else this.exited(toExitReason(error));
    }
  }

  /** Kills a `program` child after an uncaught error in its code, because its state can no longer be trusted. */
  crash(error: unknown): void {
    const { log } = this.child.supervisor.world;
    const reason = toExitReason(error);
    const stack = isError(error) ? error.stack : undefined;
    const fields = { unit: this.id, reason: describeExit(reason), stack };
    if (!this.#isCurrent) {
      log.warn('late_error', fields);
      return;
    }
    log.error('program_crashed', fields);
    this.killReason = reason;
    this.end('kill');
  }

  // ── Messages ──────────────────────────────────────────────────────────────

  undelivered(event: AnyEventObject, reason: string, _cause?: string, stack?: string, key?: string): void {
    this.child.undelivered(event, reason, stack, { incarnation: this.number, key });
  }

  eventFailed({ event }: Envelope, { reason, stack, key, isStored }: EventFailure): void {
    this.child.undelivered(event, reason, stack, { incarnation: this.number, key, isStored });
  }

  /** Called when the current event has taken effect, so that a later crash does not make it a dead letter. */
  applied(): void {
    if (this.#isCurrent) this.child.mailbox.markApplied();
  }

  /** Called when another thread or process has handled an event, and so has capacity for the next one. */
  handled(): void {
    if (this.#isCurrent && this.child.mailbox.depth > 0) this.child.mailbox.resume();
  }

  /** Called when a singleton has stored an event's effect, or the event has become a dead letter. */
  settled(event: AnyEventObject, outcome: EventOutcome): void {
    this.child.settle(event, outcome);
  }

  /** Called when the child is exiting. Further events wait in the mailbox for the next incarnation. */
  ending(): void {
    if (this.#isCurrent) this.child.mailbox.detach();
  }

  /** Takes back the events that the child received but never began to handle. */
  returned(events: readonly AnyEventObject[]): void {
    this.envelopesReturned(events.map((event) => externalEnvelope(event)));
  }

  envelopesReturned(envelopes: readonly Envelope[]): void {
    if (this.#isCurrent) this.child.mailbox.requeue(envelopes);
    else
      for (const { event } of envelopes) {
        this.undelivered(event, 'stopped');
        this.settled(event, failed('stopped'));
      }
  }

  /** Receives the state after a successful dispatch, from which the next incarnation may resume. */
  kept(state: PersistedState): void {
    if (this.#isCurrent && this.child.mayResume) this.child.lastState = state;
  }
}
