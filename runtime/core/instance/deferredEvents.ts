/**
 * Holds events that the current state cannot handle until a later state can (`defers`; Akka calls this a stash). A durable
 * actor stores them with its state, because their senders have been told that they were accepted.
 */
import type { AnyEventObject, AnyStateMachine } from 'xstate';
import type { StoreValue } from '../../../storage/store.ts';
import { warnOnce } from '../../options/warnings.ts';
import type { AnyDefinition } from '../definition/define.ts';
import type { PersistedState } from '../machine/persistedState.ts';
import { isEventHandled } from '../machine/xstatePrivate.ts';
import { exposeCaller, hideCaller } from '../messaging/caller.ts';
import type { DurableState } from '../state/durable.ts';
import { decodeState, encodeState, isStorable } from '../state/values.ts';
import type { DispatchOptions } from './dispatch.ts';

/** Maximum number of deferred events per actor. */
const deferredEventsMax = 1_024;
/**
 * A restored event is quarantined once this many delivery attempts are recorded in the store. The very first attempt is
 * not recorded, so the event has crashed its thread or process three times by then.
 */
const recordedAttemptsMax = 2;

/** The options of an event's first delivery that also apply to its replay. Releases up to 0.7 do not store them. */
type Origin = Partial<Pick<DispatchOptions, 'eventId' | 'needsTransition'>>;

export interface DeferredEvent extends Origin {
  readonly event: AnyEventObject;
  /** The encoded event, or undefined if it exists only in memory. */
  readonly stored: StoreValue | undefined;
  /**
   * The number of earlier deliveries that were recorded in the store but never completed. Undefined for an event that
   * was deferred since the actor last started, because first deliveries are not recorded.
   */
  readonly attempts?: number;
}

export class DeferredEvents {
  /** The deferred event that is currently being replayed. */
  replaying: DeferredEvent | undefined;
  readonly #definition: AnyDefinition;
  readonly #durable: DurableState | undefined;
  readonly #isTransactional: boolean;
  #entries: readonly DeferredEvent[];

  /**
   * Loads the stored events. Returns undefined if there are none and the definition has no `defers`.
   * @param isTransactional whether the store commits an event's removal together with the state that the event produces
   */
  static open(
    definition: AnyDefinition,
    durable: DurableState | undefined,
    isTransactional: boolean,
  ): DeferredEvents | undefined {
    const stored = durable?.loadDeferred() ?? [];
    if (!definition.defers && stored.length === 0) return undefined;
    return new DeferredEvents(definition, durable, isTransactional, stored);
  }

  private constructor(
    definition: AnyDefinition,
    durable: DurableState | undefined,
    isTransactional: boolean,
    stored: readonly StoreValue[],
  ) {
    this.#definition = definition;
    this.#durable = durable;
    this.#isTransactional = isTransactional;
    this.#entries = stored.map(decodeEntry);
  }

  get size(): number {
    return this.#entries.length;
  }

  /** Whether an event exists only in memory, and would be lost if the actor were passivated. */
  get hasUnstored(): boolean {
    return this.#entries.some(({ stored }) => stored === undefined);
  }

  defers({ type }: AnyEventObject): boolean {
    return this.#definition.defers?.includes(type) === true;
  }

  /** Returns false if there is no space for the event. */
  add(event: AnyEventObject, { eventId, needsTransition }: Origin = {}): boolean {
    if (this.size >= deferredEventsMax) return false;
    const entry = { event, ...(eventId && { eventId }), ...(needsTransition && { needsTransition }) };
    const stored = this.#durable !== undefined && isStorable(event) ? encodeEntry(entry) : undefined;
    const entries = [...this.#entries, { ...entry, stored }];
    if (stored !== undefined && this.#durable?.saveDeferred(encodedEvents(entries))) {
      this.#entries = entries;
      return true;
    }
    if (stored !== undefined && this.#isTransactional) return false;
    if (this.#durable !== undefined)
      warnOnce(
        'ISOCHRON_EVENT_NOT_STORED',
        `${this.#definition.name}: the deferred event '${event.type}'`,
        'is too large or is not plain data, so it is lost if the process exits',
      );
    this.#entries = [...this.#entries, { ...entry, stored: undefined }];
    return true;
  }

  /** Delivers the events that the actor can now handle, oldest first. */
  replay(canHandle: (type: string) => boolean, deliver: (entry: DeferredEvent) => void): void {
    while (this.replaying === undefined) {
      const nextEntry = this.#entries.find(({ event }) => canHandle(event.type));
      if (nextEntry === undefined) return;
      this.#recordAttempt(nextEntry);
      this.#entries = this.#entries.filter((entry) => entry !== nextEntry);
      this.#durable?.stageDeferred(encodedEvents(this.#entries));
      // Without a transaction, the event is removed first, so that its actions run at most once.
      if (!this.#isTransactional) this.#durable?.flushDeferred();
      this.replaying = nextEntry;
      deliver(nextEntry);
      this.replaying = undefined;
      this.#durable?.flushDeferred();
    }
  }

  /**
   * Records a delivery attempt in the store before the event is delivered, so that the attempt is still counted if the
   * handler kills the thread or process.
   */
  #recordAttempt(entry: DeferredEvent): void {
    if (!this.#isTransactional || entry.attempts === undefined) return;
    const { stored: _, ...fields } = entry;
    const updatedEntry = { ...entry, stored: encodeEntry({ ...fields, attempts: entry.attempts + 1 }) };
    this.#durable?.saveDeferred(
      encodedEvents(this.#entries.map((candidate) => (candidate === entry ? updatedEntry : candidate))),
    );
  }

  /** Removes and returns the events whose handlers have repeatedly ended their thread or process. */
  takePoisonMessages(): readonly AnyEventObject[] {
    const poisonEntries = this.#entries.filter(({ attempts = 0 }) => attempts >= recordedAttemptsMax);
    if (poisonEntries.length === 0) return [];
    this.#entries = this.#entries.filter((entry) => !poisonEntries.includes(entry));
    this.#durable?.saveDeferred(encodedEvents(this.#entries));
    return poisonEntries.map(deadLetterOf);
  }

  /**
   * Empties the queue when the actor exits. Returns the events that are not left in the store, which the caller must
   * requeue or report as dead letters.
   * @param keepsStored whether stored events remain in the store for the actor's next start
   */
  close(keepsStored: boolean): readonly AnyEventObject[] {
    const unstoredEntries = this.#entries.filter(({ stored }) => !keepsStored || stored === undefined);
    this.#entries = [];
    if (keepsStored) this.#durable?.flushDeferred();
    else this.#durable?.forgetDeferred();
    return unstoredEntries.map(({ event }) => event);
  }
}

const encodedEvents = (entries: readonly DeferredEvent[]): readonly StoreValue[] =>
  entries.map(({ stored }) => stored).filter((stored) => stored !== undefined);

const encodeEntry = (entry: Omit<DeferredEvent, 'stored'>): StoreValue =>
  encodeState({ ...entry, event: exposeCaller(entry.event) });

/** Decodes a copy, because `decodeState` mutates its argument and the original will be stored again. */
const decodeEntry = (stored: StoreValue): DeferredEvent => {
  const { event, attempts = 0, ...origin } = decodeState(structuredClone(stored)) as unknown as DeferredEvent;
  return { ...origin, event: hideCaller(event), stored, attempts };
};

/** Returns the oldest of the stored events that a stored state handles. */
export const findReleasedEvent = (
  machine: AnyStateMachine,
  { value, context }: PersistedState,
  stored: readonly StoreValue[],
): DeferredEvent | undefined => {
  const snapshot = machine.resolveState({ value, context } as never);
  return stored.map(decodeEntry).find(({ event }) => isEventHandled(snapshot, event.type));
};

/** The id travels as a field of the event, because an isolated singleton reports its dead letters in messages. */
const originalIdField = 'isochron.originalId';

/** Returns the event to report as a dead letter. It includes its id, so that a resend has the same idempotency keys. */
export const deadLetterOf = ({ event, eventId }: Pick<DeferredEvent, 'event' | 'eventId'>): AnyEventObject =>
  eventId === undefined ? event : { ...exposeCaller(event), [originalIdField]: eventId };

/** Reverses `deadLetterOf`. */
export const splitOriginalId = (reported: AnyEventObject): { event: AnyEventObject; originalId?: string } => {
  const { [originalIdField]: originalId, ...event } = reported;
  return typeof originalId === 'string' ? { event, originalId } : { event: reported };
};
