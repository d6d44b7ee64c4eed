/**
 * A destination is what an id resolves to: a child with a mailbox, a singleton or one keyed actor. Callers send, read and
 * watch through this interface, whatever the kind of actor. `durable/destinations.ts` implements the last two kinds.
 */
import type { AnyEventObject } from 'xstate';
import { type ChildHandle, noMachineMessage } from '../core/child/child.ts';
import { describeExit, type ExitReason } from '../core/child/exitReason.ts';
import type { AnyDefinition } from '../core/definition/define.ts';
import { UnitNotFoundError, UnitStateError } from '../core/errors.ts';
import type { MachineView } from '../core/machine/view.ts';
import { copyQueuedEvent } from '../core/messaging/copyEvent.ts';
import { type DeadLetterSource, toStoppedDeadLetter } from '../core/messaging/deadLetterQueue.ts';
import type { Addressee } from '../core/messaging/deadLetters.ts';
import { type EventOutcome, externalEnvelope, type ReportListener } from '../core/messaging/envelope.ts';
import type { KeyedActorTarget } from '../core/messaging/keyedActors.ts';
import type { Mailbox, SendResult } from '../core/messaging/mailbox.ts';
import type { StoredEvent } from '../core/messaging/recipient.ts';
import type { Observer } from '../core/runtimeWorld.ts';
import { copyUnlessTransferred } from '../isolation/transfer.ts';
import type { ChildDefinition } from './tree.ts';

export interface Destination {
  /** The definition of the actor, or of the keyed actors that a child hosts. */
  readonly definition: AnyDefinition | undefined;
  readonly deadLetters: DeadLetterSource | undefined;
  /** The target for requests, which only keyed actors accept. */
  readonly keyed?: KeyedActorTarget;
  /** Whether `send` could now keep the event object beyond the call. Senders then pass it through `eventFor`. */
  readonly retainsEvents?: boolean;
  send(event: AnyEventObject, onReport?: ReportListener): SendResult;
  /** Tells a waiting sender that its event's effect is stored, or that the event has become a dead letter. */
  settle?(event: AnyEventObject, outcome: EventOutcome): void;
  /**
   * Sends an event and resolves with the state that it produced. Only keyed actors and singletons
   * need this method, because their observers cannot tell which event produced a state.
   * @throws UnitStateError if the event was not handled
   */
  sendAndRead?(event: AnyEventObject, signal: AbortSignal): Promise<MachineView>;
  /**
   * Delivers events from a transactional outbox, in order. Resolves with whether each was handled; an event without a
   * result must be retried.
   */
  sendFromOutbox(events: readonly StoredEvent[]): Promise<readonly (boolean | undefined)[]>;
  /**
   * Returns the current state, activating a keyed actor if it exists.
   * @throws UnitStateError if the child has no machine
   */
  snapshot(): MachineView | Promise<MachineView>;
  /** Like `snapshot`, but starts nothing. The result is undefined for a key without a stored state. */
  peek(): MachineView | Promise<MachineView | undefined>;
  watch(observer: Observer | undefined, wantsEmitted: boolean): void;
}

/** Returns the object to send, which is a copy if it has to wait, because its sender may change or share the original. */
export const eventFor = (destination: Destination, event: AnyEventObject): AnyEventObject =>
  destination.retainsEvents ? copyUnlessTransferred(event, copyQueuedEvent) : event;

/** What a destination needs from a supervised child. */
export interface DestinationChild {
  readonly id: string;
  readonly baseDefinition: ChildDefinition;
  readonly hasKeys: boolean;
  readonly mailbox: Mailbox;
  /** The child's current run, if any. `unit` is its handle. */
  readonly current: { readonly unit: ChildHandle | undefined } | undefined;
  readonly lastExit: ExitReason | undefined;
  readonly finalView: MachineView | undefined;
  readonly finalDeadLetters: DeadLetterSource | undefined;
  readonly startsInMs: number | undefined;
  /** Calls `onSettled` once the child is up, or will not start. */
  wait(onSettled: () => void): void;
  /** Logs why an event cannot be sent. */
  unsendable(event: AnyEventObject, error: unknown): void;
  undelivered(event: AnyEventObject, reason: string, stack?: string, addressee?: Partial<Addressee>): void;
}

/** The hooks through which runtime/durable/ adds keyed actors, singletons and stored results to a supervision tree. */
export interface DurableExtension {
  /** Encodes a key as the last segment of an actor id. Different keys never have the same encoding. */
  idPartOf(actor: string, key: string): string;
  /** Returns the destination of one keyed actor, or undefined while the child that hosts it is not running. */
  keyedDestination(host: DestinationChild, idPart: string): Destination | undefined;
  singletonDestination(child: DestinationChild): Destination;
  /** Reads the stored result of a durable actor that has finished. */
  finalViewOf(id: string, definition: AnyDefinition): MachineView | undefined;
}

/** Adapts a supervised child, and the optional members of its `ChildHandle`, to a destination. */
export class ChildDestination implements Destination {
  protected readonly child: DestinationChild;

  constructor(child: DestinationChild) {
    this.child = child;
  }

  /** The handle of the running child, if it is running. */
  protected get unit(): ChildHandle | undefined {
    return this.child.current?.unit;
  }

  get definition(): AnyDefinition | undefined {
    const { kind, definition } = this.child.baseDefinition;
    if (kind === 'program') return definition.actor ?? this.unit?.byKey?.definition;
    return kind === 'actor' ? definition : undefined;
  }

  get retainsEvents(): boolean {
    return this.child.baseDefinition.kind !== 'actor' || !this.child.mailbox.isReady;
  }

  get deadLetters(): DeadLetterSource | undefined {
    return this.unit?.deadLetters ?? this.unit?.byKey ?? this.child.finalDeadLetters;
  }

  send(event: AnyEventObject, onReport?: ReportListener): SendResult {
    const { child } = this;
    if (child.hasKeys)
      throw new UnitStateError(child.id, "hosts keyed actors: specify a key, as in `actor(order, 'A 7')`");
    const envelope = externalEnvelope(event, onReport);
    // A child with an external queue, such as a singleton, bypasses the mailbox.
    return this.unit?.entrustEnvelope?.(envelope) ?? this.unit?.entrust?.(event) ?? child.mailbox.post(envelope);
  }

  async sendFromOutbox(events: readonly StoredEvent[]): Promise<readonly (boolean | undefined)[]> {
    const { child, unit } = this;
    if (child.current === undefined) return this.#refuseIfFinished(events);
    if (unit?.receive === undefined) throw new UnitNotFoundError(child.id);
    const outcomes: (boolean | undefined)[] = [];
    for (const event of events) {
      const outcome = event.mayLeave ? await unit.receive(event) : undefined;
      // This event must be retried, and later events must not overtake it.
      if (outcome === undefined) break;
      outcomes.push(outcome);
    }
    return outcomes;
  }

  /** Events for a singleton that has finished become dead letters. Any other may start again, so its events wait. */
  async #refuseIfFinished(events: readonly StoredEvent[]): Promise<readonly boolean[]> {
    const { child } = this;
    if (child.finalDeadLetters === undefined) return [];
    const name = child.id.slice(child.id.indexOf('/') + 1);
    await child.finalDeadLetters.letters.addOrThrow(name, name, events.map(toStoppedDeadLetter));
    for (const { event } of events) child.undelivered(event, 'stopped', undefined, { isStored: true });
    return events.map(() => false);
  }

  snapshot(): MachineView | Promise<MachineView> {
    const { child, unit } = this;
    if (unit?.look !== undefined) return unit.look();
    if (child.finalView !== undefined) return child.finalView;
    if (unit === undefined) throw new UnitStateError(child.id, notRunningMessage(child));
    throw new UnitStateError(child.id, unit.byKey ? 'hosts keyed actors: specify a key' : noMachineMessage);
  }

  peek(): MachineView | Promise<MachineView> {
    return this.snapshot();
  }

  watch(observer: Observer | undefined): void {
    this.unit?.watch?.(observer);
  }
}

const notRunningMessage = ({ startsInMs, lastExit }: DestinationChild): string => {
  if (startsInMs === undefined) return 'is not running';
  const exitNote = lastExit === undefined ? '' : `, after ${describeExit(lastExit)}`;
  return `is not running: it starts again in ${startsInMs} ms${exitNote}`;
};
