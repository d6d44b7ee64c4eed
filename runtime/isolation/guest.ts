/**
 * The guest is the worker thread or child process that runs one incarnation (one run) of an isolated actor. The host is
 * the thread that runs its supervisor. The guest runs an ordinary `Instance`, whose World (the injected environment)
 * and supervisor hooks are proxies that send messages to the host (messages.ts).
 */

import type { AnyEventObject } from 'xstate';
import { errorText } from '../../protocol/errors.ts';
import { markHandled } from '../../timing/promises.ts';
import { every } from '../../timing/waiting.ts';
import { guestChild, guestMarkerArgument } from '../base/builtModule.ts';
import { removeGuestCacheVariables, saveCompileCache } from '../base/compileCache.ts';
import type { ChildHooks } from '../core/child/child.ts';
import { type ExitReason, stackOf } from '../core/child/exitReason.ts';
import { StartDeclinedError, toExitReason, UnitStateError } from '../core/errors.ts';
import { Instance } from '../core/instance/instance.ts';
import { installCrashHandlers } from '../core/instance/strayErrors.ts';
import type { SingletonTransaction } from '../core/instance/transaction.ts';
import type { PersistedState } from '../core/machine/persistedState.ts';
import { type Envelope, type EventFailure, externalEnvelope, type ReportListener } from '../core/messaging/envelope.ts';
import type { ActorRouter } from '../core/messaging/recipient.ts';
import { copyForStorage, isStorable, withStorableError } from '../core/state/values.ts';
import { StepCopier } from '../inspect/flightRecorder.ts';
import { toPlainData } from '../observability/plain.ts';
import { openTracing, withUntracedTimers } from '../observability/trace.ts';
import { currentCarrier, runInTrace, withTrace } from '../observability/traceCarrier.ts';
import { DefinitionError } from '../options/definitionError.ts';
import { board } from '../watchdog/activityBoard.ts';
import { Heartbeat } from '../watchdog/heartbeat.ts';
import { startWatchdog } from '../watchdog/watchdog.ts';
import type { Tracing } from '../world/world.ts';
import { currentThreadId } from './descendants.ts';
import { loadDefinition } from './guestDefinition.ts';
import { GuestOutbox, isDurable } from './guestOutbox.ts';
import { GuestSubprocesses } from './guestSubprocesses.ts';
import { toGuestTask } from './guestTasks.ts';
import { callHost, createGuestWorld, type GuestWorld } from './guestWorld.ts';
import { type GuestPort, type GuestSpec, guestWatchFd, type MessageToGuest, type MessageToHost } from './messages.ts';
import { captureResult, deserializeError, PendingCalls, serializeView } from './serialization.ts';

type EventMessage = Extract<MessageToGuest, { readonly type: 'event' }>;

/** How often gauges that are computed on demand are sent to the host. */
const gaugeRefreshMs = 5_000;

/** Waits for the host's start message, and then starts the incarnation. */
export const runGuest = (port: GuestPort): void => {
  process.argv = process.argv.filter((argument) => argument !== guestMarkerArgument);
  removeGuestCacheVariables();
  let guest: Guest | undefined;
  port.onMessage((message) => {
    if (message.type === 'start') {
      guest = new Guest(message.order, port);
      void guest.run();
    } else guest?.receive(message);
  });
};

class Guest {
  readonly #spec: GuestSpec;
  readonly #port: GuestPort;
  readonly #guestWorld: GuestWorld;
  readonly #outbox: GuestOutbox | undefined;
  readonly #processes: GuestSubprocesses;
  readonly #calls = new PendingCalls();
  readonly #eventsBeforeStart: EventMessage[] = [];
  #instance: Instance | undefined;
  #tracing: Tracing | undefined;
  #isStopping = false;
  #admissionMs: number | undefined;
  #isObserved: boolean;
  /** Whether an event is being handled and has not been acknowledged to the host yet. */
  #isHandlingEvent = false;
  #hasExited = false;

  constructor(spec: GuestSpec, untracedPort: GuestPort) {
    const port: GuestPort = {
      ...untracedPort,
      send: (message) =>
        untracedPort.send(
          message.type === 'send' || message.type === 'bus' ? withTrace(this.#tracing, message) : message,
        ),
    };
    this.#spec = spec;
    this.#isObserved = spec.watched;
    this.#port = port;
    this.#outbox = spec.isTransactional ? new GuestOutbox(spec.id, port) : undefined;
    this.#guestWorld = createGuestWorld(spec, this.#outbox?.port ?? port);
    this.#processes = new GuestSubprocesses(port, this.#guestWorld.world.clock);
    // Every uncaught error here comes from this actor.
    installCrashHandlers((error) => this.#crash(error));
    // If the actor's code calls `process.exit()`, tell the host whether an event was being handled.
    process.once('exit', () => {
      if (!this.#hasExited) port.send({ type: 'leaves', began: this.#isHandlingEvent });
    });
  }

  // ── Startup ───────────────────────────────────────────────────────────────

  async run(): Promise<void> {
    const { id, module, isTraced, restore, keep, storesResult, input } = this.#spec;
    Object.assign(guestChild, { id, module });
    try {
      // The watchdog must start before any of the actor's code, which may hang immediately.
      this.#startWatchdog();
      this.#identifySubprocesses();
      const loadedDefinition = await loadDefinition(this.#spec, this.#port, this.#guestWorld.world.clock);
      saveCompileCache();
      // The module itself may register the SDK. The host creates the spans, so no tracer version is needed here.
      if (isTraced) this.#tracing = await openTracing('');
      const definition = input === undefined ? loadedDefinition : { ...loadedDefinition, input: () => input.value };
      if (this.#isStopping) return this.#onInstanceExited({ type: 'shutdown' });
      if (this.#hasExited) return;
      const transaction = this.#outbox && this.#createTransaction(this.#outbox);
      const options = { restore, keep, storesResult, transaction, router: this.#createRouter() };
      const { world } = this.#guestWorld;
      const tracing = this.#tracing;
      const tracedWorld = tracing && { ...world, tracing, clock: withUntracedTimers(world.clock, tracing) };
      const instance = new Instance(definition, id, tracedWorld ?? world, this.#createHooks(), options);
      this.#instance = instance;
      // An observer may have been added or removed since the start message was sent.
      this.#updateObserver();
      instance.start();
      this.#port.send({ type: 'state', state: instance.view().state });
      // A singleton replays its stored deferred events after its start, and must not wait for a further event to do so.
      if (transaction !== undefined && instance.hasDeferredEvents) instance.fireOverdue();
      for (const message of this.#eventsBeforeStart.splice(0)) this.#deliver(message);
    } catch (error) {
      if (error instanceof StartDeclinedError) this.#exit(() => this.#port.send({ type: 'ignored' }));
      else this.#onInstanceExited(toExitReason(error));
    }
  }

  /** Lets the host find every process that this guest starts (descendants.ts). */
  #identifySubprocesses(): void {
    const { isolation, subprocessMarker } = this.#spec;
    process.env[subprocessMarker] = '1';
    const threadId = isolation === 'thread' ? currentThreadId() : undefined;
    if (threadId !== undefined) this.#port.send({ type: 'thread', threadId });
  }

  #startWatchdog(): void {
    const { clock, log } = this.#guestWorld.world;
    const { id, isolation, hungAfterMs } = this.#spec;
    every(clock, gaugeRefreshMs, () => this.#guestWorld.metrics.refresh(), new AbortController().signal);
    if (isolation === 'thread') {
      new Heartbeat(board, { clock, log, hungAfterMs });
      return;
    }
    const options = { clock, log, name: id, hungAfterMs, watchFd: guestWatchFd, parentPid: process.ppid, group: true };
    startWatchdog(options);
  }

  /** Routes events to other actors through the host, which reports whether each event was accepted. */
  #createRouter(): ActorRouter {
    const { id } = this.#spec;
    /** The prefix is `<node>/`, or empty if ids are bare names. */
    const prefix = id.slice(0, id.indexOf('/') + 1);
    return {
      idOf: (name) => prefix + name,
      // Only the host knows whether the second argument is a key or the name of a child.
      idOfOwn: (...args) => callHost(this.#port, { port: 'router', method: 'idOfOwn', args }) as string,
      // Without a key, the answer matters only to an outbox, so other actors avoid the blocking call.
      idOfDurable: (name, nameOrKey) =>
        nameOrKey === undefined && this.#outbox === undefined
          ? prefix + name
          : (callHost(this.#port, { port: 'router', method: 'idOfDurable', args: [name, nameOrKey] }) as string),
      send: (to, event, definition) =>
        markHandled(this.#calls.request((callId) => this.#send(callId, to, event, definition)) as Promise<boolean>),
      post: (to, event) => {
        // Piggyback the acknowledgement of the current event on this message, so that the host wakes up only once.
        const handled = this.#isHandlingEvent && this.#instance?.currentReport === undefined;
        this.#port.send({ type: 'send', id: to, event, handled });
        if (handled) this.#isHandlingEvent = false;
      },
    };
  }

  /** Sends an event to another actor, through the singleton's outbox if that takes it. */
  #send(callId: number, id: string, event: AnyEventObject, definition: string | undefined): void {
    const isInDispatch = this.#instance?.isDispatching === true;
    if (isInDispatch) this.#outbox?.checkSendable(id, event);
    if (this.#outbox?.accepts(id, event))
      this.#outbox.add(callId, id, event, isInDispatch, currentCarrier(this.#tracing));
    else if (isStorable(event) || !isDurable(this.#port, id))
      this.#port.send({ type: 'send', call: callId, id, event, definition });
    else {
      const refused = { type: event.type, value: copyForStorage(event, 'event') };
      this.#port.send({ type: 'send', call: callId, id, event: refused, definition });
    }
  }

  #createTransaction(outbox: GuestOutbox): SingletonTransaction {
    const getAdmissionMs = () => this.#admissionMs;
    return {
      kind: 'singleton',
      storesEmitted: this.#spec.storesEmitted,
      emit: (events) => outbox.emit(events),
      get admissionMs() {
        return getAdmissionMs();
      },
      // The host holds the resulting messages.
      afterCommit: (announce) => announce(),
      acceptDispatch: () => outbox.flush(),
      discardDispatch: () => {
        for (const { call: callId } of outbox.take()) this.#calls.settle(callId, { value: false });
        callHost(this.#port, { port: 'outbox', method: 'discard', args: [] });
      },
      whenCommitted: async () => {
        const isCommitted = await this.#calls.request((call) => this.#port.send({ type: 'awaitCommit', call }));
        if (isCommitted !== true) throw new UnitStateError(this.#spec.id, 'is no longer running in this process');
      },
      hasSpaceForDeadLetter: () =>
        callHost(this.#port, { port: 'outbox', method: 'hasSpaceForDeadLetter', args: [] }) === true,
    };
  }

  #createHooks(): ChildHooks {
    const port = this.#port;
    const copier = new StepCopier();
    return {
      started: () => port.send({ type: 'started' }),
      exited: (reason) => this.#onInstanceExited(reason),
      ignored: () => this.#exit(() => port.send({ type: 'ignored' })),
      eventFailed: (envelope, failure) => this.#sendUndelivered(envelope, failure),
      applied: () => {
        if (this.#isHandlingEvent) port.send({ type: 'applied' });
      },
      envelopesReturned: (envelopes) => port.send({ type: 'returned', envelopes }),
      transitioned: (state, event, view) =>
        port.send({ type: 'state', state, step: copier.copy(this.#guestWorld.world.clock.now(), state, event, view) }),
      ...(this.#spec.keep ? { kept: (state) => this.#sendState(state) } : {}),
    };
  }

  /**
   * Reports a dead letter to the host. The result of a failed task may not be cloneable, in which case it is converted
   * to plain data.
   */
  #sendUndelivered({ event: sent, onReport: _, ...fields }: Envelope, failure: EventFailure): void {
    const stored = withStorableError(sent);
    const event = failure.error === undefined || isStorable(stored) ? stored : (toPlainData(stored) as AnyEventObject);
    this.#port.send({ type: 'undelivered', envelope: { ...fields, event }, failure });
  }

  /**
   * Sends the last good state to the host.
   * @throws DefinitionError if the state cannot be cloned, because the next incarnation would otherwise resume from an
   * older state
   */
  #sendState(state: PersistedState): void {
    try {
      this.#port.send({ type: 'kept', state });
    } catch (error) {
      const message = `must be copied to the supervisor for \`resume\`, but copying failed: ${errorText(error)}`;
      throw new DefinitionError(this.#spec.name, 'context', message);
    }
  }

  // ── Messages from the host ────────────────────────────────────────────────

  receive(message: Exclude<MessageToGuest, { readonly type: 'start' }>): void {
    switch (message.type) {
      case 'event':
        this.#receiveEvent(message);
        break;
      case 'stop':
        this.#isStopping = true;
        this.#instance?.stop();
        break;
      case 'drain':
        this.#drain(message.admissionMs);
        break;
      case 'watch':
        this.#isObserved = message.on;
        this.#updateObserver();
        break;
      case 'inspect':
        this.#inspect(message);
        break;
      case 'sent':
        this.#calls.settle(message.call, message.outcome);
        break;
      case 'fact':
        this.#guestWorld.facts.receive(message.name, message.value);
        break;
      case 'busRefused':
        this.#crash(deserializeError(message.error));
        break;
      case 'heard':
        runInTrace(this.#tracing, message.trace, () => this.#guestWorld.calls.receive(message));
        break;
      default:
        this.#guestWorld.calls.receive(message);
    }
  }

  /**
   * Delivers an event from the host. Each incarnation has its own connection, but the incarnation number is checked
   * anyway, because delivering to the wrong incarnation would be a serious error.
   */
  #receiveEvent(message: EventMessage): void {
    if (message.incarnation !== this.#spec.incarnation)
      this.#guestWorld.metrics.count('late_messages_total', { actor: this.#spec.name });
    else if (this.#instance === undefined) this.#eventsBeforeStart.push(message);
    else this.#deliver(message);
  }

  #deliver(message: EventMessage): void {
    // Node.js runs no timer between queued messages, so without this call a long backlog would count as a hang.
    board.recordProgress();
    // Overdue timers fire before the event begins, so that the host keeps the event if one of them ends the actor.
    if (this.#spec.isTransactional) this.#instance?.fireOverdue();
    else this.#instance?.catchUp(externalEnvelope(message.event));
    if (this.#hasExited) return;
    this.#isHandlingEvent = true;
    const acknowledgement = runInTrace(this.#tracing, message.trace, () => this.#handle(message));
    if (!this.#hasExited && this.#isHandlingEvent) this.#port.send(acknowledgement);
    this.#isHandlingEvent = false;
  }

  /** Returns the event's acknowledgement. Only a singleton's host waits for an outcome. */
  #handle({ event, dispatch, wantsReport, source = 'external' }: EventMessage): MessageToHost {
    if (this.#instance !== undefined && dispatch !== undefined) {
      const { outcome, report } = this.#instance.dispatch({ ...dispatch, event });
      return { type: 'handled', outcome, report };
    }
    let acknowledgement: MessageToHost = { type: 'handled' };
    const onReport: ReportListener = (report) => {
      acknowledgement = { type: 'handled', report };
    };
    this.#instance?.deliverEnvelope({ event, source, wantsReport, onReport: wantsReport && onReport });
    return acknowledgement;
  }

  #updateObserver(): void {
    this.#instance?.watch(this.#isObserved ? this.#guestWorld.observer : undefined);
  }

  /** Replies to the host with the machine's current state, or with a preview of an event. */
  #inspect({ call: callId, preview }: Extract<MessageToGuest, { readonly type: 'inspect' }>): void {
    const inspect = () => {
      if (this.#instance === undefined) throw new UnitStateError(this.#spec.id, 'is still being started');
      return preview === undefined
        ? { ...serializeView(this.#instance.look()), isQuiescent: this.#instance.isQuiescent() }
        : this.#instance.preview(preview);
    };
    this.#port.send({ type: 'inspected', call: callId, outcome: captureResult(inspect) });
  }

  // ── Exit ──────────────────────────────────────────────────────────────────

  #drain(admissionMs: number): void {
    this.#admissionMs = admissionMs;
    this.#instance?.tasks.review();
    this.#port.send({ type: 'tasks', running: this.#instance?.tasks.listRunning().map(toGuestTask) ?? [] });
  }

  #crash(error: unknown): void {
    if (this.#instance === undefined) this.#onInstanceExited(toExitReason(error));
    else this.#instance.crash(error);
  }

  /**
   * Reports the exit to the host. If the current event led to the final state, it is acknowledged. If it caused a
   * crash, it is reported as started but not handled.
   */
  #onInstanceExited(reason: ExitReason): void {
    const isDone = reason.type === 'normal';
    this.#exit(() => {
      if (isDone) this.#outbox?.flush();
      if (this.#isHandlingEvent && isDone) this.#port.send({ type: 'handled', report: this.#instance?.currentReport });
      this.#port.send({ type: 'exited', reason, stack: stackOf(reason), began: this.#isHandlingEvent && !isDone });
    });
  }

  /** Sends the last metrics, calls `report`, ends the actor's subprocesses and then terminates the guest. */
  #exit(report: () => void): void {
    if (this.#hasExited) return;
    this.#hasExited = true;
    this.#guestWorld.metrics.flush();
    report();
    this.#processes.end(() => this.#port.end());
  }
}
