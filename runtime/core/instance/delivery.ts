/** A delivery is one envelope while an instance handles it. It collects what the machine does with the event. */

import type { AnyEventObject } from 'xstate';
import type { EventReport } from '../../../protocol/supervisor/verbs.ts';
import type { MachineView } from '../machine/view.ts';
import { awaitSelection, type Selection } from '../machine/xstatePrivate.ts';
import { type Envelope, type EventOutcome, failed, handled, ignored, isHandled } from '../messaging/envelope.ts';
import type { DeliveryListener } from './dispatch.ts';

export class Delivery implements Selection {
  readonly envelope: Envelope;
  /** The event as the machine receives it, which `accepts` may have transformed. */
  readonly event: AnyEventObject;
  /** Whether a guard has let the event through. XState sets it, by way of `awaitSelection`. */
  hasTransition: boolean | undefined;
  /** Set if no state handles the event. `overflow` means that there was no space to defer it, and `invalid` that it cannot be stored. */
  fallback: 'unhandled' | 'deferred' | 'overflow' | 'invalid' | undefined;
  /** What the machine has done with the event so far, if the sender wants to know. */
  report: EventReport | undefined;
  /** Whether the event has taken effect, so that a deferred event which runs next cannot change its outcome or reply. */
  isApplied = false;
  /** Computes the reply, if the event is a request. */
  readonly listener: DeliveryListener | undefined;
  /** The delivery inside which this one runs. A deferred event is replayed inside the delivery that released it. */
  outer: Delivery | undefined;
  #keyCount = 0;

  constructor(envelope: Envelope, event: AnyEventObject, listener?: DeliveryListener) {
    this.envelope = envelope;
    this.event = event;
    this.listener = listener;
  }

  /** Whether `begin` and `end` must be called, because the sender needs to know if the event takes a transition. */
  get isTracked(): boolean {
    return this.listener !== undefined || this.#needsTransition || this.envelope.wantsReport === true;
  }

  get #needsTransition(): boolean {
    return this.envelope.needsTransition === true || this.envelope.isResent === true;
  }

  get effect(): EventReport['effect'] {
    if (this.fallback !== undefined) return this.fallback === 'deferred' ? 'deferred' : 'unhandled';
    return this.hasTransition === false ? 'rejected' : 'transition';
  }

  get outcome(): EventOutcome {
    const { effect } = this;
    if (this.fallback === 'overflow' || this.fallback === 'invalid') return failed(this.fallback);
    return effect === 'unhandled' || (effect === 'rejected' && this.#needsTransition) ? ignored : handled;
  }

  begin(view: MachineView): void {
    this.listener?.before(this.event, view);
    if (this.envelope.wantsReport) this.report = { effect: 'transition', from: view.value };
    awaitSelection(this);
  }

  /** @param isRunning false if the machine has finished or crashed, in which case the listener has been told */
  end(view: MachineView, isRunning: boolean, effect = this.effect): void {
    awaitSelection(undefined);
    this.report &&= { ...this.report, effect, to: view.value };
    if (effect === 'deferred') this.listener?.deferred();
    else if (isRunning && this.outcome.type !== 'failed') this.listener?.after(view, isHandled(this.outcome));
  }

  /** An action runs again only if its event does, so its idempotency key is derived from the event's id. */
  nextIdempotencyKey(): string | undefined {
    return this.envelope.id && `${this.envelope.id}.${++this.#keyCount}`;
  }
}
