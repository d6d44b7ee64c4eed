/**
 * Holds events that the current state cannot handle until a later state can (`defers`; Akka calls this a stash). A durable
 * actor stores them with its state, because their senders have been told that they were accepted.
 */
import type { AnyEventObject } from 'xstate';
import type { StoreValue } from '../../../storage/store.ts';
import { warnOnce } from '../../options/warnings.ts';
import type { AnyDefinition } from '../definition/define.ts';
import { exposeCaller, hideCaller } from '../messaging/caller.ts';
import type { DurableState } from '../state/durable.ts';
import { decodeState, encodeState, isStorable } from '../state/values.ts';

/** Maximum number of deferred events per actor. */
const deferredEventsMax = 1_024;
/**
 * A restored event is quarantined once this many delivery attempts are recorded in the store. The very first attempt is
 * not recorded, so the event has crashed its thread or process three times by then.
 */
const recordedAttemptsMax = 2;

export interface DeferredEvent {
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
  replaying: AnyEventObject | undefined;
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
  add(event: AnyEventObject): boolean {
    if (this.size >= deferredEventsMax) return false;
    const stored =
      this.#durable !== undefined && isStorable(event) ? encodeState({ event: exposeCaller(event) }) : undefined;
    const entries = [...this.#entries, { event, stored }];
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
    this.#entries = [...this.#entries, { event, stored: undefined }];
    return true;
  }

  /** Delivers the events that the actor can now handle, oldest first. */
  replay(canHandle: (type: string) => boolean, deliver: (event: AnyEventObject) => void): void {
    while (this.replaying === undefined) {
      const nextEntry = this.#entries.find(({ event }) => canHandle(event.type));
      if (nextEntry === undefined) return;
      this.#recordAttempt(nextEntry);
      this.#entries = this.#entries.filter((entry) => entry !== nextEntry);
      this.#durable?.stageDeferred(encodedEvents(this.#entries));
      // Without a transaction, the event is removed first, so that its actions run at most once.
      if (!this.#isTransactional) this.#durable?.flushDeferred();
      this.replaying = nextEntry.event;
      deliver(nextEntry.event);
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
    const updatedEntry = {
      ...entry,
      stored: encodeState({ event: exposeCaller(entry.event), attempts: entry.attempts + 1 }),
    };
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
    return poisonEntries.map(({ event }) => event);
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

/** Decodes a copy, because `decodeState` mutates its argument and the original will be stored again. */
export const decodeEntry = (stored: StoreValue): DeferredEvent => {
  const { event, attempts = 0 } = decodeState(structuredClone(stored)) as unknown as DeferredEvent;
  return { event: hideCaller(event), stored, attempts };
};
