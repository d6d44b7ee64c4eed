/**
 * Lets the supervision tree address keyed actors and singletons. A `Destination` is what an actor id resolves to: it
 * accepts events for that actor and reads its state. A `unit` is the running instance of a supervised child, and is
 * undefined during a restart. A `token` is an actor's escaped key.
 */
import type { AnyEventObject } from 'xstate';
import { markHandled } from '../../timing/promises.ts';
import type { AnyDefinition } from '../core/definition/define.ts';
import type { RequestError } from '../core/definition/replies.ts';
import { UnitStateError } from '../core/errors.ts';
import type { MachineView } from '../core/machine/view.ts';
import type { DeadLetterSource } from '../core/messaging/deadLetterQueue.ts';
import type { DeadLetterReason } from '../core/messaging/deadLetters.ts';
import { type EventOutcome, failed, isHandled, type ReportListener } from '../core/messaging/envelope.ts';
import type { KeyedActorTarget } from '../core/messaging/keyedActors.ts';
import { defaultMailbox, type SendResult } from '../core/messaging/mailbox.ts';
import type { StoredEvent } from '../core/messaging/recipient.ts';
import { rejectSend } from '../core/messaging/sendResult.ts';
import type { Observer } from '../core/runtimeWorld.ts';
import { readFinalView } from '../core/state/finished.ts';
import { findUnstorable } from '../core/state/values.ts';
import {
  ChildDestination,
  type Destination,
  type DestinationChild,
  type DurableExtension,
} from '../supervisor/destination.ts';
import { hasBroker, type World } from '../world/world.ts';
import { decodeView } from './keyed/remoteViews.ts';
import { idPartOf, resolveIdPart } from './record.ts';
import { decodeCallReply } from './requests.ts';

/** Creates the functions with which a supervisor, which knows nothing of storage, addresses durable actors. */
export const createDurableExtension = (world: World): DurableExtension => ({
  idPartOf,
  keyedDestination: ({ id, current }, idPart) => {
    const actors = current?.unit?.byKey;
    if (actors === undefined) return undefined;
    const { token, key } = resolveIdPart(actors.definition.name, idPart);
    return new KeyedDestination(`${id}/${idPart}`, { actors, token, key });
  },
  singletonDestination: (child) => (hasBroker(world) ? new InboxDestination(child) : new CommitDestination(child)),
  finalViewOf: (id, definition) => readFinalView(world.store, id, definition),
});

class KeyedDestination implements Destination {
  readonly keyed: KeyedActorTarget;
  readonly #id: string;

  constructor(id: string, keyed: KeyedActorTarget) {
    this.#id = id;
    this.keyed = keyed;
  }

  get definition(): AnyDefinition {
    return this.keyed.actors.definition;
  }

  get deadLetters(): DeadLetterSource {
    return this.keyed.actors;
  }

  send(event: AnyEventObject): SendResult {
    const { actors, token, key } = this.keyed;
    return actors.send(token, key, event);
  }

  /** Sends an event, and resolves with the state that it produced. @throws if the event was not handled */
  async sendAndRead(event: AnyEventObject): Promise<MachineView> {
    const { actors, token, key } = this.keyed;
    const result = await actors.postForReply(token, key, event);
    const { outcome, view } = result;
    if (!isHandled(outcome)) {
      const reason = (decodeCallReply(result) as RequestError | undefined)?.code ?? outcome.reason;
      throw new UnitStateError(this.#id, `did not take the event${reason ? `: ${reason}` : ''}`);
    }
    if (view === undefined)
      throw new UnitStateError(this.#id, 'handled the event, but the resulting state was lost in a failover');
    return decodeView(view);
  }

  /** Resolves with whether each event was handled, or with undefined for one that its outbox must retry. */
  sendFromOutbox(events: readonly StoredEvent[]): Promise<readonly (boolean | undefined)[]> {
    const { actors, token, key } = this.keyed;
    return Promise.all(events.map((event) => actors.bring(token, key, event)));
  }

  /** Reads the current state, which activates the actor if it exists. */
  snapshot(): Promise<MachineView> {
    const { actors, token, key } = this.keyed;
    return actors.lookAt(token, key);
  }

  /** Reads the stored state without activating the actor. */
  peek(): Promise<MachineView | undefined> {
    return this.keyed.actors.reading.peek(this.keyed.token);
  }

  watch(observer: Observer | undefined, wantsEmitted: boolean): void {
    this.keyed.actors.watchKey(this.keyed.token, observer, wantsEmitted);
  }
}

/** A singleton that has finished declines an event. One that was stopped for another reason has lost it. */
const toSingletonResult = (child: DestinationChild, outcome: EventOutcome): SendResult => {
  const isDeclined =
    outcome.reason === 'stopped' && (child.finalView !== undefined || child.lastExit?.type === 'normal');
  return outcome.type !== 'failed' || isDeclined
    ? isHandled(outcome)
    : rejectSend(child.id, outcome.reason, outcome.code);
};

const refuseEvent = (child: DestinationChild, event: AnyEventObject, reason: DeadLetterReason): SendResult => {
  child.undelivered(event, reason);
  return toSingletonResult(child, failed(reason));
};

/**
 * The destination of a singleton on a local store. Its mailbox is in memory, so an event is acknowledged only once its
 * effect is stored. `send` returns a promise, unless the event was already committed or declined synchronously.
 */
class CommitDestination extends ChildDestination {
  /** The senders that are waiting, oldest first. There can be several, because one object can be sent repeatedly. */
  readonly #receipts = new Map<AnyEventObject, Receipt[]>();

  override send(event: AnyEventObject, onReport?: ReportListener): SendResult {
    // Neither a deferral nor a dead letter could hold such an event, and a broker refuses it too.
    const problem = findUnstorable(event, 'event');
    if (problem !== undefined) {
      this.child.unsendable(event, problem);
      return refuseEvent(this.child, event, 'unsendable');
    }
    const receipt: Receipt = {};
    const receipts = this.#receipts.get(event) ?? [];
    receipts.push(receipt);
    this.#receipts.set(event, receipts);
    void super.send(event, onReport);
    if (receipt.outcome !== undefined) return toSingletonResult(this.child, receipt.outcome);
    return markHandled(
      new Promise((resolve) => {
        receipt.resolve = resolve;
      }),
    );
  }

  /** Gives the sender of an event its result, once the event has been committed or dropped. */
  settle(event: AnyEventObject, outcome: EventOutcome): void {
    const receipts = this.#receipts.get(event);
    // Events are settled oldest first, except that a full mailbox rejects the newest one, while it is being sent.
    const isRejected = outcome.type === 'failed' && receipts?.at(-1)?.resolve === undefined;
    const receipt = isRejected ? receipts?.pop() : receipts?.shift();
    if (receipt === undefined) return;
    if (receipts?.length === 0) this.#receipts.delete(event);
    receipt.outcome = outcome;
    receipt.resolve?.(toSingletonResult(this.child, outcome));
  }
}

/** One `send` that awaits its result. `resolve` is unset until that call has returned a promise. */
interface Receipt {
  outcome?: EventOutcome;
  resolve?: (result: SendResult) => void;
}

/**
 * The destination of a singleton on a broker. An event is acknowledged only once it is in the durable inbox. During a
 * restart, senders therefore wait for the restarted child instead of using the in-memory mailbox.
 */
class InboxDestination extends ChildDestination {
  #waitingCount = 0;

  override send(event: AnyEventObject, onReport?: ReportListener): SendResult {
    const { child } = this;
    if (!this.#mustWait) return this.#sendNow(event, onReport);
    if (this.#waitingCount >= defaultMailbox.capacity) return refuseEvent(child, event, 'overflow');
    this.#waitingCount++;
    const result = new Promise<boolean>((resolve) =>
      child.wait(() => {
        this.#waitingCount--;
        resolve(this.#sendNow(event, onReport));
      }),
    );
    return markHandled(result);
  }

  #sendNow(event: AnyEventObject, onReport: ReportListener | undefined): SendResult {
    return this.unit === undefined ? refuseEvent(this.child, event, 'stopped') : super.send(event, onReport);
  }

  sendAndRead(event: AnyEventObject, signal: AbortSignal): Promise<MachineView> {
    const { child } = this;
    return new Promise((resolve, reject) => {
      const send = (): void => {
        const result = this.unit?.sendAndRead?.(event, signal);
        if (result === undefined) reject(new UnitStateError(child.id, 'is not running'));
        else resolve(result);
      };
      if (this.#mustWait) child.wait(send);
      else send();
    });
  }

  /** Whether the singleton is restarting, or earlier senders are still waiting and must not be overtaken. */
  get #mustWait(): boolean {
    return !this.child.mailbox.isClosed && (this.unit === undefined || this.#waitingCount > 0);
  }
}
