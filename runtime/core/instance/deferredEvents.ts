/**
 * Holds events that the current state cannot handle until a later state can (`defers`; Akka calls this a stash). A durable
 * actor stores them with its state, because their senders have been told that they were accepted.
 */
import { isDeepStrictEqual } from 'node:util';
import type { AnyEventObject, AnyStateMachine } from 'xstate';
import type { StoreValue } from '../../../storage/store.ts';
import type { Log } from '../../world/world.ts';
import type { AnyDefinition } from '../definition/define.ts';
import type { PersistedState } from '../machine/persistedState.ts';
import { isEventHandled } from '../machine/xstatePrivate.ts';
import { exposeCaller, hideCaller } from '../messaging/caller.ts';
import { copyEvent } from '../messaging/copyEvent.ts';
import { type Envelope, externalEnvelope, internalEnvelope } from '../messaging/envelope.ts';
import type { DurableState } from '../state/durable.ts';
import { decodeState, encodeState, isStorable } from '../state/values.ts';

/** The limit per actor. It is read on each use, so that a test can lower it. */
export const deferredEventLimits = { count: 1_024 } as const;

export interface DeferredEvent {
  readonly envelope: Envelope;
  /** The event as `accepts` parsed it when it arrived. */
  readonly event: AnyEventObject;
  /** The encoded entry, or undefined if the event exists only in memory. */
  readonly stored: StoreValue | undefined;
}

export class DeferredEvents {
  /** The deferred event that is currently being replayed. */
  replaying: Envelope | undefined;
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

  /** Defers an unhandled event if the definition says so and there is space. */
  offer(
    unhandled: AnyEventObject,
    log: Log,
    arrival = internalEnvelope(unhandled),
  ): 'deferred' | 'overflow' | 'invalid' | 'unhandled' {
    if (!this.defers(unhandled)) return 'unhandled';
    if (this.size >= deferredEventLimits.count) return 'overflow';
    const sent = copyEvent(arrival.event);
    const event = this.#isTransactional ? unhandled : copyEvent(unhandled);
    const base = arrival.source === 'external' ? externalEnvelope(sent) : internalEnvelope(event);
    const entry = { event, envelope: { ...base, id: arrival.id, isResent: arrival.isResent } };
    const stored = this.#durable !== undefined && isStorable(event) ? encodeEntry(entry) : undefined;
    const entries = [...this.#entries, { ...entry, stored }];
    // The sent forms give way to an event that needs their space.
    if (stored !== undefined && (this.#save(entries) || this.#save(entries.map(withoutSentForm)))) return 'deferred';
    if (stored !== undefined && this.#isTransactional) return 'overflow';
    // The sender would be told that the event is stored.
    if (this.#isTransactional && arrival.source === 'external') return 'invalid';
    if (this.#durable !== undefined)
      log.warn('event_not_stored', { event: event.type, result: 'it is deferred only in memory' });
    this.#entries = [...this.#entries, { ...entry, stored: undefined }];
    return 'deferred';
  }

  #save(entries: readonly DeferredEvent[]): boolean {
    const isSaved = this.#durable?.saveDeferred(encodedEvents(entries)) === true;
    if (isSaved) this.#entries = entries;
    return isSaved;
  }

  /** Delivers the events that the actor can now handle, oldest first. */
  replay(canHandle: (type: string) => boolean, deliver: (entry: DeferredEvent) => void): void {
    while (this.replaying === undefined) {
      const nextEntry = this.#entries.find(({ event }) => canHandle(event.type));
      if (nextEntry === undefined) return;
      this.#entries = this.#entries.filter((entry) => entry !== nextEntry);
      this.#durable?.stageDeferred(encodedEvents(this.#entries));
      // Without a transaction, the event is removed first, so that its actions run at most once. A staging store commits
      // the removal with its effect anyway, and need not encode the remaining events with each state.
      if (!this.#isTransactional || this.#durable?.isStaging) this.#durable?.flushDeferred();
      this.replaying = nextEntry.envelope;
      deliver(nextEntry);
      this.replaying = undefined;
      this.#durable?.flushDeferred();
    }
  }

  /**
   * Empties the queue when the actor exits. Returns the events that are not left in the store, which the caller must
   * requeue or report as dead letters.
   * @param keepsStored whether stored events remain in the store for the actor's next start
   */
  close(keepsStored: boolean): readonly Envelope[] {
    const unstoredEntries = this.#entries.filter(({ stored }) => !keepsStored || stored === undefined);
    this.#entries = [];
    if (keepsStored) this.#durable?.flushDeferred();
    else this.#durable?.forgetDeferred();
    return unstoredEntries.map(({ envelope }) => envelope);
  }
}

const encodedEvents = (entries: readonly DeferredEvent[]): readonly StoreValue[] =>
  entries.map(({ stored }) => stored).filter((stored) => stored !== undefined);

interface StoredEntry {
  readonly event: AnyEventObject;
  /** The sent values of the fields that parsing changed, and the fields that it added. Releases up to 0.8 omit it. */
  readonly sent?: { readonly changed: object; readonly added: readonly string[] };
  readonly eventId?: string;
  readonly needsTransition?: boolean;
}

const pickFields = (event: AnyEventObject, isPicked: (name: string) => boolean) =>
  Object.fromEntries(Object.entries(event).filter(([name]) => isPicked(name))) as AnyEventObject;

const withoutSentForm = (entry: DeferredEvent): DeferredEvent => ({
  ...entry,
  stored: entry.stored && encodeEntry({ ...entry, envelope: { ...entry.envelope, source: 'internal' } }),
});

const encodeEntry = ({ envelope, event: parsed }: Omit<DeferredEvent, 'stored'>): StoreValue => {
  const event = exposeCaller(parsed);
  const sent = exposeCaller(envelope.event);
  const changed = pickFields(sent, (name) => !(name in event && isDeepStrictEqual(sent[name], event[name])));
  const added = Object.keys(event).filter((name) => !(name in sent));
  return encodeState({
    event,
    ...(envelope.source === 'external' && isStorable(sent) && { sent: { changed, added } }),
    ...(envelope.id && { eventId: envelope.id }),
    ...(envelope.isResent && { needsTransition: true }),
  } satisfies StoredEntry);
};

/** Decodes a copy, because `decodeState` mutates its argument and the original will be stored again. */
const decodeEntry = (stored: StoreValue): DeferredEvent => {
  const { event, sent, eventId, needsTransition } = decodeState(structuredClone(stored)) as unknown as StoredEntry;
  const sentEvent = sent && { ...pickFields(event, (name) => !sent.added.includes(name)), ...sent.changed };
  const base = sentEvent === undefined ? internalEnvelope(event) : externalEnvelope(sentEvent);
  return { envelope: { ...base, id: eventId, isResent: needsTransition }, event: hideCaller(event), stored };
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
