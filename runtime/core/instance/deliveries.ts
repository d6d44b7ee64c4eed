/**
 * Delivers events to the machine of one instance, and finds out what became of each. An event is validated and sent, or
 * deferred. The resent dead letter of a task or a timer, and an operator's interruption, repair the machine instead.
 */
import type { AnyActorRef, AnyEventObject } from 'xstate';
import { type ChildHooks, returnEnvelopes } from '../child/child.ts';
import type { ExitReason } from '../child/exitReason.ts';
import type { Engine, EngineHost } from '../machine/engine.ts';
import { findTask, interruptTask, interruptType } from '../machine/interruption.ts';
import { copyEvent } from '../messaging/copyEvent.ts';
import { type Envelope, type EventOutcome, failed, handled, ignored, internalEnvelope } from '../messaging/envelope.ts';
import { validateCopy, validateEvent } from '../messaging/validateEvent.ts';
import type { DeferredEvent, DeferredEvents } from './deferredEvents.ts';
import { Delivery } from './delivery.ts';
import type { DeliveryListener, DispatchResult } from './dispatch.ts';
import type { InstanceEnvironment } from './instanceParts.ts';

/** What deliveries need from their instance. */
export interface DeliveryHost
  extends Pick<EngineHost, 'definition' | 'isSaved' | 'storesDeadLetters' | 'guard' | 'reportDeadLetter'> {
  readonly engine: Engine;
  readonly environment: InstanceEnvironment;
  readonly hooks: ChildHooks;
  readonly isOpen: boolean;
  /** The result of the current event, if the instance has crashed. */
  readonly crashResult: DispatchResult | undefined;
}

export class Deliveries {
  readonly deferred: DeferredEvents | undefined;
  /** The innermost event that is being handled. */
  current: Delivery | undefined;
  readonly #host: DeliveryHost;

  constructor(host: DeliveryHost, deferred: DeferredEvents | undefined) {
    this.#host = host;
    this.deferred = deferred;
  }

  get outermost(): Delivery | undefined {
    return this.#find(({ outer }) => outer === undefined);
  }

  #find(predicate: (delivery: Delivery) => boolean): Delivery | undefined {
    let delivery = this.current;
    while (delivery !== undefined && !predicate(delivery)) delivery = delivery.outer;
    return delivery;
  }

  #begin(delivery: Delivery): Delivery {
    this.#host.environment.keyed?.onReceived(delivery.event);
    delivery.outer = this.current;
    this.current = delivery;
    return delivery;
  }

  deliver(envelope: Envelope, listener?: DeliveryListener, activity?: AnyActorRef): DispatchResult {
    const event = this.#parse(envelope, listener);
    if (event === undefined) return { outcome: failed('invalid') };
    const delivery = this.#begin(new Delivery(envelope, event, listener));
    const isRepair = envelope.source === 'internal' || this.#isTaskRetryRequest(delivery);
    const outcome = isRepair ? this.#repair(delivery) : this.#send(delivery, activity);
    this.current = delivery.outer;
    return (delivery.isApplied ? undefined : this.#host.crashResult) ?? { outcome, report: delivery.report };
  }

  /** Returns the event for the machine, or undefined if it is invalid. An event that may be stored later is copied. */
  #parse({ event, source }: Envelope, listener: DeliveryListener | undefined): AnyEventObject | undefined {
    const { definition, environment, storesDeadLetters } = this.#host;
    if (source === 'internal') return copyEvent(event);
    if (source === 'activity') return validateEvent({ durable: definition.durable }, event);
    if (source === 'schedule') return validateEvent(definition, event) ?? event;
    const validate = storesDeadLetters && source === 'external' ? validateCopy : validateEvent;
    const parsed = validate(definition, event, environment.log, listener);
    if (parsed === undefined) environment.world.tracing?.fail?.('the event does not match the schema in `accepts`');
    return parsed;
  }

  /** Sends an event to the root machine in a dispatch of its own. */
  #send(delivery: Delivery, activity?: AnyActorRef): EventOutcome {
    const { envelope, event } = delivery;
    const isReplayed = envelope === this.deferred?.replaying;
    const isTracked = isReplayed || delivery.isTracked;
    const host = this.#host;
    const { engine } = host;
    host.guard(() => {
      if (isTracked) {
        engine.noteEvent(event);
        delivery.begin(engine.view());
      }
      engine.send(event, envelope.source, activity);
      if (isTracked) delivery.end(engine.view(), host.isOpen);
      // The sender of a deferred event has been told that it was accepted, and cannot learn of the rejection.
      if (isReplayed && delivery.effect === 'rejected' && host.isOpen)
        host.reportDeadLetter(envelope, { reason: 'failed', error: 'every guard rejected this deferred event' });
    });
    return delivery.outcome;
  }

  /** Records that the current events have taken effect, so that a later crash does not make them dead letters. */
  #markApplied(): void {
    for (let delivery = this.current; delivery !== undefined; delivery = delivery.outer) delivery.isApplied = true;
    this.#host.hooks.applied?.();
  }

  // ── Repairs ───────────────────────────────────────────────────────────────

  /** An actor without stored dead letters cannot resend one, so it retries a failed task on receiving its error event. */
  #isTaskRetryRequest({ event }: Delivery): boolean {
    const host = this.#host;
    if (!host.isSaved || host.storesDeadLetters || !String(event.type).startsWith('xstate.error.')) return false;
    return 'rerun' in (host.engine.planRepair(event, undefined) ?? {});
  }

  /** Applies the resent dead letter of a task or a timer. It is ignored if the machine is no longer waiting for it. */
  #repair(delivery: Delivery): EventOutcome {
    const { event, envelope } = delivery;
    const { engine } = this.#host;
    if (event.type === interruptType) return this.#interrupt(delivery);
    const repair = engine.planRepair(event, envelope.receiver);
    if (!this.#host.isOpen) return ignored;
    if (repair === undefined && !envelope.receiver?.length && this.deferred?.defers(event)) return this.#send(delivery);
    delivery.begin(engine.view());
    const effect = repair === undefined ? 'unhandled' : engine.repair(repair);
    delivery.end(engine.view(), this.#host.isOpen, effect);
    return effect === 'transition' || effect === 'rerun' ? handled : ignored;
  }

  /** Ends a running task for an operator. If the machine then crashes, the task is to blame, and not this request. */
  #interrupt(delivery: Delivery): EventOutcome {
    const { engine } = this.#host;
    const task = findTask(engine.tasks.started, delivery.event.task);
    delivery.begin(engine.view());
    if (task !== undefined) {
      delivery.report &&= { ...delivery.report, reason: 'interrupted' };
      this.#markApplied();
      this.#host.guard(() => interruptTask(task));
    }
    delivery.end(engine.view(), this.#host.isOpen, task === undefined ? 'unhandled' : 'transition');
    return task === undefined ? ignored : handled;
  }

  // ── Deferred events ───────────────────────────────────────────────────────

  /** Returns true if an event that no state handles has been deferred. */
  offerForDeferral(event: AnyEventObject): boolean {
    // An event from a timer, a task or a child machine has no delivery.
    const delivery = this.#find((candidate) => candidate.event === event);
    const fallback = this.deferred?.offer(event, this.#host.environment.log, delivery?.envelope) ?? 'unhandled';
    if (delivery !== undefined) delivery.fallback = fallback;
    else if (fallback === 'overflow') this.#host.reportDeadLetter(internalEnvelope(event), { reason: 'overflow' });
    return fallback === 'deferred';
  }

  /** The event is not validated again, because the `accepts` schema may have transformed it into a shape that it rejects. */
  replay({ envelope, event }: DeferredEvent): void {
    this.#markApplied();
    const delivery = this.#begin(new Delivery(envelope, this.#host.storesDeadLetters ? copyEvent(event) : event));
    this.#send(delivery);
    this.current = delivery.outer;
  }

  /** Decides what becomes of the deferred events at the exit. One that crashed the actor becomes a dead letter. */
  close(reason: ExitReason): void {
    const { deferred } = this;
    const host = this.#host;
    if (deferred === undefined) return;
    if (reason.type === 'error' && deferred.replaying !== undefined)
      host.reportDeadLetter(deferred.replaying, { reason: 'crashed', error: reason.message, stack: reason.stack });
    // Stored events are kept if the actor will run again: after a stop or a crash, or if it is a singleton that
    // restarts after its final state. All other events are handed back.
    const restartsWhenDone = host.environment.transaction?.kind === 'singleton' && !host.environment.storesResult;
    returnEnvelopes(host.hooks, deferred.close(reason.type !== 'normal' || restartsWhenDone));
  }
}
