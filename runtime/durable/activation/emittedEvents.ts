/**
 * The events that an actor has recently emitted. They are committed with its state, so listeners in any process read
 * them from the record that they watch anyway, and never receive an event whose state was lost. Watching may skip
 * versions of a record, so each event stays in it for a while. A listener that falls further behind misses events.
 */
import type { AnyEventObject } from 'xstate';
import { encodeCbor } from '../../../bus/codec.ts';
import type { StoreValue } from '../../../storage/store.ts';
import type { Clock } from '../../../timing/clock.ts';
import { encodeValue } from '../../core/state/values.ts';
import { valueFromBytes } from '../valueBytes.ts';

export const emittedEventsKeySuffix = '.emitted';

export const missedEventsReason = 'a listener fell behind, and the emitted events were no longer stored';

/** How long an event stays in the record. A watcher that has missed a write rereads the record within this time. */
const retentionMs = 15_000;
/**
 * Every commit writes all retained events, so these limits bound the cost for a busy actor. They never drop an event
 * before its own commit. They are read on each use, so that a test can lower them.
 */
export const emittedEventLimits = { count: 1_000, bytes: 64_000 } as const;
/** An upper bound of what an entry adds to its encoded event. */
const framingBytes = 16;

type EmittedEntry = readonly [atMs: number, data: Uint8Array];

const storedBytesOf = (entries: readonly EmittedEntry[]): number =>
  entries.reduce((sum, [, { length }]) => sum + length + framingBytes, 0);

/** The stored form of the log. It is a type alias, because an interface is not assignable to `StoreValue`. */
type SerializedLog = {
  /**
   * When the log was created. A different value tells a listener that the actor was deleted and has started a new log.
   */
  readonly sinceMs: number;
  /** The number of events ever emitted. */
  readonly count: number;
  readonly events: readonly EmittedEntry[];
};

export class EmittedEventLog {
  readonly #clock: Clock;
  readonly #sinceMs: number;
  #count: number;
  /** The values of `#count` at the start of the latest commit, and of the latest one that has succeeded. */
  #committingCount: number;
  #committedCount: number;
  /** The size of the events that have been accepted since the latest commit began. */
  #acceptedBytes = 0;
  #events: EmittedEntry[];
  /** The events of the current dispatch, which may still fail. */
  #currentDispatchEvents: EmittedEntry[] = [];

  /** @param stored a value that `serialize` returned */
  constructor(clock: Clock, stored: StoreValue | undefined) {
    const { sinceMs = clock.now(), count = 0, events = [] } = (stored ?? {}) as Partial<SerializedLog>;
    this.#clock = clock;
    this.#sinceMs = sinceMs;
    this.#count = count;
    this.#committingCount = count;
    this.#committedCount = count;
    this.#events = [...events];
  }

  /** The space that the next commit needs for its own events. Those of earlier commits give way. */
  get newBytes(): number {
    return this.#acceptedBytes + storedBytesOf(this.#currentDispatchEvents);
  }

  /**
   * @param checkSpace throws if the record cannot grow by this many bytes
   * @throws UnstorableError, StateTooLargeError
   */
  add(events: readonly AnyEventObject[], checkSpace: (bytes: number) => void): void {
    const atMs = Math.round(this.#clock.now());
    const entries = events.map((event): EmittedEntry => [atMs, encodeCbor(encodeValue(event, 'event'))]);
    checkSpace(storedBytesOf(entries));
    this.#currentDispatchEvents = this.#currentDispatchEvents.concat(entries);
  }

  /** Accepts the events of a dispatch that succeeded, and returns whether there were any. */
  acceptDispatch(): boolean {
    if (this.#currentDispatchEvents.length === 0) return false;
    this.#count += this.#currentDispatchEvents.length;
    this.#acceptedBytes = this.newBytes;
    for (const entry of this.#currentDispatchEvents.splice(0)) this.#events.push(entry);
    return true;
  }

  discardDispatch(): void {
    this.#currentDispatchEvents = [];
  }

  beginCommit(): void {
    this.#committingCount = this.#count;
    this.#acceptedBytes = 0;
  }

  onCommitted(): void {
    this.#committedCount = this.#committingCount;
  }

  /** Returns the uncommitted events, and as many earlier ones as the limits and the record's free space allow. */
  serialize(freeBytes: number): SerializedLog | undefined {
    const oldestMs = this.#clock.now() - retentionMs;
    let count = 0;
    let bytes = 0;
    const lastDroppedIndex = this.#events.findLastIndex(([atMs, { length }]) => {
      count++;
      bytes += length;
      if (count <= this.#count - this.#committedCount) return false;
      const bytesMax = Math.min(emittedEventLimits.bytes, freeBytes - count * framingBytes);
      return atMs < oldestMs || count > emittedEventLimits.count || bytes > bytesMax;
    });
    this.#events = this.#events.slice(lastDroppedIndex + 1);
    return this.#count === 0 ? undefined : { sinceMs: this.#sinceMs, count: this.#count, events: this.#events };
  }
}

/** A listener's position in the log. */
export class EmittedEventCursor {
  #sinceMs: number | undefined;
  #count = 0;
  #afterMs: number | undefined;

  /** @param afterMs if given, the first `advance` skips the events that were emitted up to this time */
  constructor(afterMs?: number) {
    this.#afterMs = afterMs;
  }

  /** Returns the events after the position, and moves past them. `missed` counts those that are no longer stored. */
  advance(stored: StoreValue | undefined): { readonly events: readonly AnyEventObject[]; readonly missed: number } {
    const afterMs = this.#afterMs;
    this.#afterMs = undefined;
    if (stored === undefined) return { events: [], missed: 0 };
    const { sinceMs, count, events } = stored as SerializedLog;
    const skippedCount = afterMs === undefined ? 0 : count - events.filter(([atMs]) => atMs > afterMs).length;
    const seenCount = sinceMs === this.#sinceMs ? this.#count : skippedCount;
    const unseenCount = Math.max(0, count - seenCount);
    this.#sinceMs = sinceMs;
    this.#count = seenCount + unseenCount;
    const newEntries = events.slice(Math.max(0, events.length - unseenCount));
    return {
      events: newEntries.map(([, data]) => valueFromBytes(data) as AnyEventObject),
      missed: unseenCount - newEntries.length,
    };
  }
}
