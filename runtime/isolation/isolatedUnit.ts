/**
 * Starts and controls one incarnation (one run) of an actor in its own thread or process, the *guest*. This file runs
 * in the *host*, which is the thread of the actor's supervisor.
 *
 * Supervisors treat an isolated actor like an inline `Instance`, and it has the same exit reasons. The differences are
 * that its published values (facts), logs and metrics arrive slightly later, errors from the bus's `say` and `tell` are
 * only logged, and errors from `ask` keep their code but not their class.
 *
 * The guest loads its definition by module and name, because functions cannot be sent, source text would lose its
 * closure, and a registry would load every actor everywhere. Trade-off: each restart loads the module and XState.
 *
 * Each actor gets its own thread, because a hang in a shared thread would stop all its actors, and `vm` contexts
 * protect against neither infinite loops nor heap exhaustion.
 *
 * Calls to `store` and `identity` block until the host replies, because writes must be durable when they return, a
 * SQLite file has one writer, and keys should not be copied.
 */

import { writeSync } from 'node:fs';
import type { AnyEventObject } from 'xstate';
import { errorText } from '../../protocol/errors.ts';
import type { EventReport } from '../../protocol/supervisor/verbs.ts';
import { isPlainObject } from '../../protocol/valueTypes.ts';
import { emitWarningOnce } from '../../protocol/warnings.ts';
import { Timeout } from '../../timing/timeout.ts';
import {
  guestChild,
  guestMarkerArgument,
  invalidModuleMessage,
  isModuleUrl,
  missingModuleMessage,
  moduleOf,
  startedOnImportMessage,
} from '../base/builtModule.ts';
import { chooseModuleFile, type ModuleChoice } from '../base/outdatedBuild.ts';
import { clockOriginOf } from '../clock/clock.ts';
import { areTimersFake } from '../clock/realTimers.ts';
import {
  type ChildHandle,
  type ChildHooks,
  type ChildView,
  type Isolation,
  type ProgramContext,
  reportFailedEvent,
  returnEnvelopes,
} from '../core/child/child.ts';
import { type ExitReason, isAbnormal, stackOf } from '../core/child/exitReason.ts';
import { type AnyDefinition, factsPublishedBy } from '../core/definition/define.ts';
import { withLazyStack } from '../core/errorStack.ts';
import { UnitStateError } from '../core/errors.ts';
import { type DispatchResult, toCrashResult, toReport } from '../core/instance/dispatch.ts';
import { Instance } from '../core/instance/instance.ts';
import type { StartOptions } from '../core/instance/instanceParts.ts';
import type { SingletonTransaction } from '../core/instance/transaction.ts';
import type { PersistedState } from '../core/machine/persistedState.ts';
import type { EventPreview } from '../core/machine/preview.ts';
import type { MachineView } from '../core/machine/view.ts';
import { type Envelope, type EventOutcome, externalEnvelope, failed, handled } from '../core/messaging/envelope.ts';
import { type ActorRouter, nullRouter, recordEventSource } from '../core/messaging/recipient.ts';
import type { Observer, RuntimeWorld } from '../core/runtimeWorld.ts';
import { applyCompletionPolicy } from '../core/state/finished.ts';
import { decodeValue } from '../core/state/values.ts';
import { runInTrace, withTrace } from '../observability/traceCarrier.ts';
import { DefinitionError } from '../options/definitionError.ts';
import { type Activity, hungAfterMsDefault } from '../watchdog/activityBoard.ts';
import { planLoad, recordLoad } from './codeVersion.ts';
import { InFlightEvents, SubprocessTracker } from './guestResources.ts';
import { GuestTasks } from './guestTasks.ts';
import { findHeapOverride } from './heapLimit.ts';
import { HostWorld } from './hostWorld.ts';
import { type GuestLink, type LinkHooks, ProcessLink, ThreadLink } from './link.ts';
import type {
  CallResult,
  GuestSpec,
  LoadedCode,
  MessageToGuest,
  MessageToHost,
  OutboxSend,
  RemoteObject,
  SerializedView,
  SyncCall,
} from './messages.ts';
import { describePassedDefinition } from './sameCode.ts';
import { captureAsyncResult, captureResult, deserializeView, PendingCalls } from './serialization.ts';

/** How long a guest may take to terminate after reporting its exit. Only an `exit` handler can delay it. */
const exitGraceMs = 1_000;
/**
 * How long a killed guest may take to terminate. After that it is abandoned, as it is probably stuck in a system call.
 */
const killGraceMs = 5_000;
/** How long a responsive thread gets to reap its killed subprocesses. */
const reapGraceMs = 500;

export interface IsolatedChildOptions {
  /** The child's id, `<node>/<name>`. */
  readonly id: string;
  /** The incarnation number. A guest ignores messages for other incarnations. */
  readonly incarnation: number;
  readonly isolation: 'thread' | 'process';
  readonly world: RuntimeWorld;
  readonly hooks: ChildHooks;
  /** The heap limit in MB. Exceeding it exits with `outOfMemory`. Default: the main process's limit. */
  readonly heap?: number | undefined;
  /** How long the guest's event loop may be blocked before it counts as hung. Default: 10 000. */
  readonly hungAfterMs?: number | undefined;
  /** The state to resume from, if possible. */
  readonly restore?: PersistedState | undefined;
  /** The machine's input, as plain data. It overrides the definition's `input`. */
  readonly input?: unknown;
  /** Sends the state to the host after every successful dispatch, for `hooks.kept`. */
  readonly keep?: boolean | undefined;
  /** Whether a durable actor stores its final state. */
  readonly storesResult?: boolean | undefined;
  /** Set for a singleton. */
  readonly transaction?: SingletonTransaction | undefined;
  /** Routes events to the other actors in the tree. Without it, all sends fail. */
  readonly router?: ActorRouter | undefined;
}

/**
 * Starts one incarnation in a thread or process. `hooks` is never called before this function returns.
 * @throws DefinitionError if the definition has no valid `module`; a system error if the thread cannot be created
 */
export const createIsolatedUnit = (definition: AnyDefinition, options: IsolatedChildOptions): IsolatedChild => {
  exitIfRecursive();
  const { name } = definition;
  const module = moduleOf(definition);
  if (module === undefined) throw new DefinitionError(name, 'module', missingModuleMessage);
  if (!isModuleUrl(module)) throw new DefinitionError(name, 'module', invalidModuleMessage(module));
  const choice = chooseModuleFile(module);
  // A module that starts the application only after it has loaded is recognised when the guest tries to start itself.
  if (choice.href === guestChild.module && options.id === guestChild.id)
    throw new DefinitionError(name, 'module', startedOnImportMessage);
  return new IsolatedChild(definition, choice, options);
};

/** Exits if this guest has started to run the whole application, which would spawn further guests recursively. */
const exitIfRecursive = (): void => {
  if (!process.argv.includes(guestMarkerArgument)) return;
  writeSync(
    2,
    'this process should run one actor, but the whole application started again; check whether --import or --require loads it\n',
  );
  process.exit(1);
};

export interface ActorIncarnationOptions
  extends Pick<IsolatedChildOptions, 'id' | 'incarnation' | 'hungAfterMs' | 'hooks' | 'input' | 'transaction'>,
    Pick<StartOptions, 'restore' | 'keep' | 'inbox'> {
  readonly isolation: Isolation;
  readonly heapMb?: number | undefined;
  /** The child's context: its injected environment, its event router and its completion policy. */
  readonly context: Pick<ProgramContext, 'world' | 'reach' | 'completion'>;
}

/**
 * Creates one incarnation of an actor with any isolation.
 * @throws the errors of `createIsolatedUnit`; any error thrown by the definition's code
 */
export const createActorIncarnation = (definition: AnyDefinition, options: ActorIncarnationOptions): ChildHandle => {
  const { id, isolation, context, hooks, heapMb: heap, input, restore, keep = false, inbox, transaction } = options;
  const { world, reach: router, completion = 'repeat' } = context;
  const finishedChild = applyCompletionPolicy(definition, { id, store: world.store, completion }, hooks);
  if (finishedChild !== undefined) return finishedChild;
  const storesResult = completion !== 'repeat';
  if (isolation !== 'inline')
    return createIsolatedUnit(definition, { ...options, world, router, storesResult, isolation, heap });
  const definitionWithInput = input === undefined ? definition : { ...definition, input: () => input };
  return new Instance(definitionWithInput, id, world, hooks, {
    router,
    storesResult,
    restore,
    keep,
    inbox,
    transaction,
  });
};

const buildGuestSpec = (
  definition: AnyDefinition,
  module: ModuleChoice,
  options: IsolatedChildOptions,
): Omit<GuestSpec, 'subprocessMarker'> => {
  const { id, incarnation, isolation, world, hungAfterMs = hungAfterMsDefault, restore, input, keep = false } = options;
  const { bus } = world;
  return {
    incarnation,
    id,
    name: definition.name,
    module: module.href,
    outdatedBuild: module.outdatedBuild,
    passed: describePassedDefinition(definition),
    load: planLoad(definition, hungAfterMs),
    isTraced: world.tracing !== undefined,
    isolation,
    hungAfterMs,
    originMs: clockOriginOf(world.clock),
    identity: toRemoteObject(world.identity),
    data: Object.fromEntries(Object.entries(world).filter(([, value]) => isPlainData(value))),
    bus: { node: bus.node, cluster: bus.cluster, status: bus.status() },
    facts: world.facts.entries(),
    watched: world.observerOf(id) !== undefined,
    restore,
    input: input === undefined ? undefined : { value: input },
    keep,
    storesResult: options.storesResult === true,
    isTransactional: options.transaction !== undefined,
    storesEmitted: options.transaction?.storesEmitted === true,
  };
};

const isMethod = (value: unknown): boolean => typeof value === 'function';

const toRemoteObject = (target: object): RemoteObject => {
  const fields = Object.entries(target);
  return {
    data: Object.fromEntries(fields.filter(([, value]) => !isMethod(value))),
    methods: fields.flatMap(([name, value]) => (isMethod(value) ? [name] : [])),
  };
};

const isPlainData = (value: unknown): boolean => isPlainObject(value) && !Object.values(value as object).some(isMethod);

/**
 * The guest's lifecycle, which only moves forward. In `exiting`, the guest has reported its exit and is about to
 * terminate. In `reaping`, it is waiting for its killed subprocesses.
 */
type GuestPhase = 'running' | 'stopping' | 'exiting' | 'reaping' | 'killed' | 'terminated';

export class IsolatedChild implements ChildHandle {
  readonly id: string;
  readonly definition: AnyDefinition;
  readonly #options: IsolatedChildOptions;
  readonly #link: GuestLink;
  readonly #hostWorld: HostWorld;
  readonly #inFlightEvents = new InFlightEvents();
  readonly #processes: SubprocessTracker;
  readonly #queries = new PendingCalls();
  #observer: Observer | undefined;
  #state = 'starting';
  #phase: GuestPhase = 'running';
  /** The first exit reason reported by the guest or the host. `ignored` means that the actor declined to start. */
  #exitReason: ExitReason | 'ignored' | undefined;
  #tasks: GuestTasks | undefined;
  /** The timeout of the current phase. */
  readonly #phaseTimer: Timeout;
  /** The events that the guest had deferred. They are older than those in flight. */
  #deferredEvents: readonly Envelope[] = [];
  /** Whether the oldest unacknowledged event was already handled, so that a crash must not make it a dead letter. */
  #isApplied = false;
  /** The outcome of the last event that the guest has acknowledged. */
  #acknowledgedOutcome: EventOutcome = handled;
  /** Settles the call of `dispatch` that is in progress. */
  #resolveDispatch: ((result: DispatchResult | undefined) => void) | undefined;
  /**
   * Mirrors `Instance.effect`, where `''` means that an action is running. It is `''` while a dispatch's outgoing
   * events are forwarded, so that a singleton's outbox commits them with that dispatch, and undefined otherwise.
   */
  effect: string | undefined;
  /** Set once the guest has loaded its module. */
  loadedCode: LoadedCode | undefined;

  // ── Startup ───────────────────────────────────────────────────────────────

  constructor(definition: AnyDefinition, module: ModuleChoice, options: IsolatedChildOptions) {
    const { id, isolation, world, heap, hungAfterMs = hungAfterMsDefault } = options;
    this.id = id;
    this.definition = definition;
    this.#options = options;
    this.#phaseTimer = new Timeout(world.clock);
    this.#observer = world.observerOf(id);
    const spec = buildGuestSpec(definition, module, options);
    const linkOptions = {
      id,
      clock: world.clock,
      heap,
      hungAfterMs,
    };
    const option = linkOptions.heap && findHeapOverride(isolation, linkOptions.heap);
    if (option) world.log.warn('heap_limit_overridden', { unit: id, option });
    this.#link = new (isolation === 'thread' ? ThreadLink : ProcessLink)(linkOptions, this.#linkHooks());
    this.#processes = new SubprocessTracker((pid) => world.log.warn('process_reaped', { unit: id, pid }));
    if (this.#link.pid !== null) this.#processes.guest = { pid: this.#link.pid };
    this.#hostWorld = new HostWorld(id, world, (message) => this.#send(message));
    try {
      this.#sendStart({ ...spec, subprocessMarker: this.#processes.marker });
    } catch (error) {
      // The start message could not be sent, so the guest would wait forever.
      this.#disconnect();
      this.#link.kill();
      throw error;
    }
  }

  #linkHooks(): LinkHooks {
    return {
      message: (message) => this.#receive(message),
      call: (syncCall) => this.#serveBlockingCall(syncCall),
      onHung: (activity, blockedMs) => this.#onHung(activity, blockedMs),
      onEventUnsent: () => this.#inFlightEvents.recordUnsent(),
      onExited: () => {
        this.#processes.guest = undefined;
        this.#options.hooks.ending?.();
      },
      onTerminated: (reason) => this.#onTerminated(reason),
    };
  }

  /** Sends the start message. The saved state is omitted if it cannot be cloned. */
  #sendStart(spec: GuestSpec): void {
    try {
      this.#send({ type: 'start', order: spec });
    } catch (error) {
      if (spec.restore === undefined) throw error;
      const { log, metrics } = this.#options.world;
      log.warn('restore_failed', { unit: this.id, why: errorText(error) });
      metrics.count('restore_failures_total', { actor: this.definition.name });
      this.#send({ type: 'start', order: { ...spec, restore: undefined } });
    }
  }

  // ── Events and queries ────────────────────────────────────────────────────

  deliver(event: AnyEventObject): void {
    this.deliverEnvelope(externalEnvelope(event));
  }

  /** Sends an event to the guest. If the guest is exiting, the event becomes a dead letter. */
  deliverEnvelope(envelope: Envelope): void {
    if (this.#phase !== 'running') reportFailedEvent(this.#options.hooks, envelope, { reason: 'stopped' });
    else this.#sendEvent(envelope, envelope.wantsReport ? { wantsReport: true, source: envelope.source } : {});
  }

  /**
   * Like `Instance.dispatch`, for a singleton, which dispatches one event at a time. Resolves with undefined if the guest
   * exited before it began the event.
   */
  dispatch(envelope: Envelope): DispatchResult | Promise<DispatchResult | undefined> {
    const { event: _, ...dispatch } = envelope;
    if (this.#phase !== 'running') return { outcome: failed('stopped') };
    try {
      this.#sendEvent(envelope, { dispatch });
    } catch (error) {
      this.#options.world.log.warn('event_unsendable', { unit: this.id, error: errorText(error) });
      return { outcome: failed('unsendable') };
    }
    return new Promise((resolve) => {
      this.#resolveDispatch = resolve;
    });
  }

  /** @throws if the event cannot be cloned, in which case it does not count as delivered */
  #sendEvent(envelope: Envelope, fields: Partial<Extract<MessageToGuest, { readonly type: 'event' }>>): void {
    this.#send({ type: 'event', incarnation: this.#options.incarnation, event: envelope.event, ...fields });
    this.#inFlightEvents.put(envelope);
  }

  #finishDispatch(result: DispatchResult | undefined): void {
    this.#resolveDispatch?.(result);
    this.#resolveDispatch = undefined;
  }

  get inFlight(): number {
    return this.#inFlightEvents.size;
  }

  view(): ChildView {
    const { isolation } = this.#options;
    return { state: this.#state, mailbox: this.#inFlightEvents.size, isolation, pid: this.#link.pid };
  }

  get watched(): boolean {
    return this.#observer !== undefined;
  }

  /** Sets the observer of every dispatch. Pass `undefined` to remove it. */
  watch(observer: Observer | undefined): void {
    this.#observer = observer;
    this.#send({ type: 'watch', on: observer !== undefined });
  }

  /**
   * Returns the current state of the guest's machine.
   * @throws UnitStateError if the guest exits before it replies
   */
  async look(): Promise<MachineView> {
    return deserializeView((await this.#inspectGuest()) as SerializedView);
  }

  /**
   * Returns whether only an external event can change the state.
   * @throws UnitStateError
   */
  async isQuiescent(): Promise<boolean> {
    return ((await this.#inspectGuest()) as SerializedView).isQuiescent === true;
  }

  /**
   * Computes what an event would do, without side effects.
   * @throws PreviewError, UnitStateError
   */
  async preview(event: AnyEventObject): Promise<EventPreview> {
    return (await this.#inspectGuest(event)) as EventPreview;
  }

  async #inspectGuest(preview?: AnyEventObject): Promise<unknown> {
    if (this.#isExiting) throw new UnitStateError(this.id, 'has ended');
    return this.#queries.request((callId) => this.#send({ type: 'inspect', call: callId, preview }));
  }

  // ── Messages from the guest ───────────────────────────────────────────────

  get #isExiting(): boolean {
    return this.#phase !== 'running' && this.#phase !== 'stopping';
  }

  #send(message: MessageToGuest): void {
    const isTraced = message.type === 'event' || message.type === 'heard';
    if (!this.#isExiting) this.#link.send(isTraced ? withTrace(this.#options.world.tracing, message) : message);
    else if (message.type === 'answered') this.#countLateMessage();
  }

  #countLateMessage(): void {
    this.#options.world.metrics.count('late_messages_total', { actor: this.definition.name });
  }

  /** Handles a message. Most messages are ignored once the guest has been killed or has reported its exit. */
  #receive(message: MessageToHost): void {
    if (message.type === 'spawned') this.#processes.recordSpawned(message.pid);
    else if (message.type === 'reaped') this.#processes.recordReaped(message.pid);
    else if (message.type === 'thread') this.#processes.guest = { threadId: message.threadId };
    // Process acknowledgements even while the guest is exiting, so that a handled event is not redelivered.
    else if (message.type === 'handled') this.#onHandled(message.outcome, message.report);
    else if (this.#isExiting) this.#countLateMessage();
    else {
      if (message.type === 'send' && message.handled) this.#onHandled();
      this.#handle(message);
    }
  }

  /** Handles the guest's acknowledgement of the oldest event in flight. */
  #onHandled(outcome: EventOutcome = handled, report?: EventReport): void {
    this.#isApplied = false;
    this.#inFlightEvents.acknowledgeOldest()?.onReport?.(report);
    this.#acknowledgedOutcome = outcome;
    if (this.#isExiting) return;
    this.#options.hooks.handled?.();
    this.#finishDispatch({ outcome, report });
  }

  #handle(message: Exclude<MessageToHost, { readonly type: 'spawned' | 'reaped' | 'thread' | 'handled' }>): void {
    const { hooks } = this.#options;
    switch (message.type) {
      case 'started':
        hooks.started();
        break;
      case 'unverified':
        emitWarningOnce('ISOCHRON_UNVERIFIED_CODE', this.definition.name, message.problem);
        break;
      case 'loaded':
        this.#onLoaded(message.code);
        break;
      case 'tasks':
        this.tasks.onReport(message.running);
        break;
      case 'ignored':
        this.#onExitReported('ignored');
        break;
      case 'exited':
        this.#inFlightEvents.recordExit(message.began);
        this.#onExitReported(withLazyStack(message.reason, () => message.stack));
        break;
      // The actor's code has called `process.exit()`. `began` says whether it was handling an event.
      case 'leaves':
        this.#inFlightEvents.recordExit(message.began);
        hooks.ending?.();
        break;
      case 'applied':
        this.#isApplied = true;
        hooks.applied?.();
        break;
      case 'returned':
        this.#deferredEvents = message.envelopes;
        break;
      case 'undelivered':
        reportFailedEvent(hooks, message.envelope, message.failure);
        break;
      case 'state':
        this.#afterCommit(() => this.#onStateChanged(message));
        break;
      case 'fact':
        this.#afterCommit(() => this.#hostWorld.handle(message));
        break;
      // This is the last good state, from which a restart may resume.
      case 'kept':
        hooks.kept?.(message.state);
        break;
      case 'observed':
        this.#notifyObserver(message);
        break;
      case 'inspected':
        this.#queries.settle(message.call, message.outcome);
        break;
      case 'send':
        this.#forward(message);
        break;
      case 'awaitCommit':
        this.#replyWhenCommitted(message.call);
        break;
      default:
        runInTrace(this.#options.world.tracing, 'trace' in message ? message.trace : undefined, () =>
          this.#hostWorld.handle(message),
        );
    }
  }

  #onLoaded(code: LoadedCode): void {
    const { clock, log } = this.#options.world;
    this.loadedCode = code;
    const file = recordLoad(this.definition, code, clock.now());
    if (file !== undefined) log.warn('code_changed', { unit: this.id, file });
  }

  #replyWhenCommitted(call: number): void {
    const reply = (isCommitted: boolean) => () => this.#send({ type: 'sent', call, outcome: { value: isCommitted } });
    this.#options.transaction?.whenCommitted().then(reply(true), reply(false));
  }

  /** Performs a blocking call. If it has stored a singleton's state, the events attached to it join that commit. */
  #serveBlockingCall(syncCall: SyncCall): CallResult {
    const { router = nullRouter, transaction } = this.#options;
    const send = (...sends: readonly OutboxSend[]): void => {
      for (const { call: callId, id, encodedEvent, trace } of sends)
        this.#forward({ type: 'send', call: callId, id, event: decodeValue(encodedEvent) as AnyEventObject, trace });
    };
    const outbox = {
      send,
      emit: (events: readonly unknown[]) =>
        transaction?.emit(events.map((event) => decodeValue(event) as AnyEventObject)),
      discard: () => transaction?.discardDispatch(),
      hasSpaceForDeadLetter: () => transaction?.hasSpaceForDeadLetter(),
    };
    const result = this.#hostWorld.call(syncCall, { router, outbox });
    if (syncCall.dispatchSends === undefined || !('value' in result)) return result;
    this.effect = '';
    send(...syncCall.dispatchSends);
    this.effect = undefined;
    transaction?.acceptDispatch();
    return result;
  }

  /** Routes an event from the guest to another actor, and reports whether it was accepted if the guest has asked. */
  #forward({ call: callId, id, event, definition, trace }: Extract<MessageToHost, { readonly type: 'send' }>): void {
    const { router = nullRouter, world } = this.#options;
    const sent = captureResult(() => runInTrace(world.tracing, trace, () => router.send(id, event, definition)));
    if (callId === undefined) return;
    const acknowledge = (outcome: CallResult): void => this.#send({ type: 'sent', call: callId, outcome });
    if ('value' in sent && sent.value instanceof Promise) void captureAsyncResult(sent.value).then(acknowledge);
    else acknowledge(sent);
  }

  #afterCommit(announce: () => void, survivesRollback = false): void {
    const { transaction } = this.#options;
    if (transaction === undefined) announce();
    else transaction.afterCommit(announce, survivesRollback);
  }

  #onStateChanged({ state, step }: Extract<MessageToHost, { readonly type: 'state' }>): void {
    const { hooks } = this.#options;
    const isChanged = state !== this.#state;
    this.#state = state;
    if (isChanged) hooks.changed?.(state);
    if (step !== undefined) hooks.recorded?.(step);
  }

  #notifyObserver({
    event,
    source,
    snapshot,
    taken,
    isEmitted,
  }: Extract<MessageToHost, { readonly type: 'observed' }>): void {
    recordEventSource(event, source);
    try {
      this.#observer?.(event, deserializeView(snapshot), taken, isEmitted);
    } catch (error) {
      // A failing observer must not harm the actor.
      this.watch(undefined);
      this.#options.world.log.warn('observer_failed', { unit: this.id, error: errorText(error) });
    }
  }

  // ── Exit ──────────────────────────────────────────────────────────────────

  get tasks(): GuestTasks {
    this.#tasks ??= new GuestTasks(this.#options.transaction, (admissionMs) =>
      this.#send({ type: 'drain', admissionMs }),
    );
    return this.#tasks;
  }

  hasSubprocesses(): boolean {
    return this.#processes.hasRunningProcesses();
  }

  stop(): void {
    if (this.#phase === 'running') this.#phase = 'stopping';
    this.#send({ type: 'stop' });
  }

  kill(): void {
    this.#terminate({ type: 'killed', signal: 'SIGKILL' });
  }

  #onHung(activity: Activity | undefined, blockedMs: number): void {
    // Fake timers can skip hours in an instant, during which no guest could send a heartbeat.
    if (this.#isExiting || areTimersFake()) return;
    const { actor: _, ...hangLocation } = activity ?? {};
    this.#options.world.log.error('unit_hung', { unit: this.id, ...hangLocation, heldMs: Math.round(blockedMs) });
    this.#terminate({ type: 'hung', at: activity });
  }

  /** Kills the guest with this exit reason, unless that is already under way. */
  #terminate(reason: ExitReason): void {
    if (this.#isExiting && this.#phase !== 'exiting') return;
    this.#beginExit(reason);
    this.#kill();
  }

  #onExitReported(reason: ExitReason | 'ignored'): void {
    this.#beginExit(reason);
    this.#phaseTimer.start(exitGraceMs, () => this.#kill());
  }

  #beginExit(reason: ExitReason | 'ignored'): void {
    this.#phase = 'exiting';
    this.#exitReason ??= reason;
    this.#disconnect();
  }

  /**
   * Cancels the guest's subscriptions, and replaces the values that it published with their fallbacks
   * (`Fact.orphaned`).
   */
  #disconnect(): void {
    this.#options.hooks.ending?.();
    this.#hostWorld.close();
    for (const { fact } of factsPublishedBy(this.definition))
      this.#afterCommit(() => this.#options.world.facts.orphan(fact), /* survivesRollback */ true);
  }

  /** Kills the guest. A responsive thread first gets time to reap its subprocesses. */
  #kill(): void {
    const isHung = typeof this.#exitReason === 'object' && this.#exitReason.type === 'hung';
    if (this.#phase === 'exiting' && this.#options.isolation === 'thread' && !isHung && !this.#processes.isEmpty) {
      this.#phase = 'reaping';
      this.#phaseTimer.start(reapGraceMs, () => this.#kill());
      this.#processes.killAll(() => this.#kill());
    } else if (this.#phase === 'exiting' || this.#phase === 'reaping') {
      this.#phase = 'killed';
      this.#phaseTimer.start(killGraceMs, () => {
        this.#options.world.log.error('unit_not_killed', { unit: this.id, waitedMs: killGraceMs });
        this.#onTerminated({ type: 'killed', signal: 'SIGKILL' });
      });
      this.#link.kill();
      // A thread cannot terminate while it waits for a synchronous command.
      this.#processes.killAll();
    }
  }

  /** Cleans up and reports the exit after the guest has terminated. */
  #onTerminated(reason: ExitReason): void {
    if (this.#phase === 'terminated') return;
    this.#phase = 'terminated';
    this.#phaseTimer.cancel();
    this.#disconnect();
    this.#processes.close();
    this.#queries.rejectAll(new UnitStateError(this.id, 'has ended'));
    const exitReason = this.#exitReason ?? reason;
    const crash = exitReason !== 'ignored' && isAbnormal(exitReason) ? exitReason : undefined;
    if (this.#resolveDispatch !== undefined) this.#finishDispatch(this.#takeInterruptedDispatch(crash));
    this.#requeueUnhandledEvents(crash);
    if (exitReason === 'ignored') this.#options.hooks.ignored?.();
    else this.#options.hooks.exited(exitReason);
  }

  /** Returns the result of the dispatch that was in progress when the guest terminated, and removes its event. */
  #takeInterruptedDispatch(crash: ExitReason | undefined): DispatchResult | undefined {
    const { lostEvents, unstartedEvents } = this.#inFlightEvents.takeAll(this.#options.isolation);
    if (unstartedEvents.length > 0) return undefined;
    if (this.#isApplied) return { outcome: handled };
    if (crash !== undefined) return toCrashResult(crash);
    // An event that is no longer in flight was acknowledged while the guest was exiting.
    return { outcome: lostEvents.length === 0 ? this.#acknowledgedOutcome : failed('stopped') };
  }

  /** Hands back the events that the guest never began. Those that it may have begun become dead letters. */
  #requeueUnhandledEvents(crash: ExitReason | undefined): void {
    const { hooks, isolation } = this.#options;
    const { lostEvents, unstartedEvents } = this.#inFlightEvents.takeAll(isolation);
    const reason = crash === undefined ? 'stopped' : 'crashed';
    if (this.#isApplied) lostEvents.shift()?.onReport?.(undefined);
    for (const envelope of lostEvents) {
      envelope.onReport?.(toReport(failed(reason), toCrashResult(crash)));
      reportFailedEvent(hooks, envelope, { reason, stack: stackOf(crash) });
    }
    returnEnvelopes(hooks, [...this.#deferredEvents, ...unstartedEvents]);
  }
}
