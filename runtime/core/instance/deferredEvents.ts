/**
 * Holds events that the current state cannot handle until a later state can (`defers`; Akka calls this a stash). A durable
 * actor stores them with its state, because their senders have been told that they were accepted.
 */
import type { AnyEventObject } from 'xstate';
import type { StoreValue } from '../../../storage/store.ts';
import type { DurableState } from '../../durable/state/durable.ts';
import { decodeState, encodeState, isStorable } from '../../durable/state/values.ts';
import { warnOnce } from '../../options/warnings.ts';
import type { AnyDefinition } from '../definition/define.ts';

/** Maximum number of deferred events per actor. */
const deferredEventsMax = 1_024;
/** As for other poison messages, the first attempt is not marked, so this quarantines an event after three crashes. */
const markedAttemptsMax = 2;

interface DeferredEvent {
  readonly event: AnyEventObject;
  /** The encoded event, or undefined if it exists only in memory. */
  readonly stored: StoreValue | undefined;
  /** How often earlier incarnations have marked it as begun. It is undefined if this incarnation deferred it. */
  readonly attempts?: number;
}

export class DeferredEvents {
  /** The event that is being delivered again. */
  replaying: AnyEventObject | undefined;
  readonly #definition: AnyDefinition;
  readonly #durable: DurableState | undefined;
  readonly #isTransactional: boolean;
  #entries: readonly DeferredEvent[];

  /**
   * Returns undefined if the actor defers nothing, and no earlier version of it has left events behind.
   * @param isTransactional see `StartOptions`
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

  defers({ type }: AnyEventObject): boolean {
    return this.#definition.defers?.includes(type) === true;
  }

  /** Returns false if there is no space for the event. */
  add(event: AnyEventObject): boolean {
    if (this.size >= deferredEventsMax) return false;
    const stored = this.#durable !== undefined && isStorable(event) ? encodeState({ event }) : undefined;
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
  replay(handles: (type: string) => boolean, deliver: (event: AnyEventObject) => void): void {
    while (this.replaying === undefined) {
      const next = this.#entries.find(({ event }) => handles(event.type));
      if (next === undefined) return;
      this.#markAttempt(next);
      this.#entries = this.#entries.filter((entry) => entry !== next);
      this.#durable?.stageDeferred(encodedEvents(this.#entries));
      // Without a transaction, the event is removed first, so that its actions run at most once.
      if (!this.#isTransactional) this.#durable?.flushDeferred();
      this.replaying = next.event;
      deliver(next.event);
      this.replaying = undefined;
      this.#durable?.flushDeferred();
    }
  }

  /** Counts the attempt in the store first, because a restored event may have killed the previous thread or process. */
  #markAttempt(entry: DeferredEvent): void {
    if (!this.#isTransactional || entry.attempts === undefined) return;
    const marked = { ...entry, stored: encodeState({ event: entry.event, attempts: entry.attempts + 1 }) };
    this.#durable?.saveDeferred(
      encodedEvents(this.#entries.map((candidate) => (candidate === entry ? marked : candidate))),
    );
  }

  /** Removes and returns the events whose handlers have repeatedly ended their thread or process. */
  takePoisonMessages(): readonly AnyEventObject[] {
    const poison = this.#entries.filter(({ attempts = 0 }) => attempts >= markedAttemptsMax);
    if (poison.length === 0) return [];
    this.#entries = this.#entries.filter((entry) => !poison.includes(entry));
    this.#durable?.saveDeferred(encodedEvents(this.#entries));
    return poison.map(({ event }) => event);
  }

  /**
   * Ends the incarnation's use, and returns the events that its successor will not find in the store.
   * @param keepsStored whether the stored events stay for a later incarnation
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
const decodeEntry = (stored: StoreValue): DeferredEvent => {
  const { event, attempts = 0 } = decodeState(structuredClone(stored)) as unknown as DeferredEvent;
  return { event, stored, attempts };
};
