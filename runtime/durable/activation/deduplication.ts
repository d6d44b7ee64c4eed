/**
 * Deduplicates events from other actors' outboxes (the idempotent receiver pattern). A sender retries an event until it
 * has committed the acknowledgement, even across restarts, so this table is stored with the receiver's state.
 *
 * An event is identified by its *origin*: the id of the sending activation and a sequence number. An origin is
 * *settled* once the sender has committed the acknowledgement, and so will never retry the event.
 *
 * The receiver evicts only settled origins. Without eviction, the table would outgrow a busy receiver's record in
 * minutes. Senders normally report settled origins, and `senderSweep.ts` finds the unreported ones.
 */
import { IsochronError } from '../../../protocol/errors.ts';
import type { StoreValue } from '../../../storage/store.ts';
import type { EventOrigin } from '../../core/messaging/recipient.ts';

/** Fencing tokens, by the name of the partition or lease. A later owner has a higher token. */
export type Fences = Readonly<Record<string, number>>;

/** The batch has a stale fencing token: a newer owner has since sent events for these actors. */
export class StaleFenceError extends IsochronError {
  readonly fences: Fences;

  constructor(fences: Fences) {
    super('SENDER_OVERTAKEN', 409, 'the fencing token is stale: another process has since sent events for this actor');
    this.fences = fences;
  }
}

/** The events that a backup found in a singleton's inbox are restored under a sender id with this prefix. */
export const restoredSenderPrefix = 'restored-';

export class DeduplicationTable {
  /** The sequence number of each sender's last event, with the most recent sender last. */
  readonly #lastSequences: Map<string, number>;
  /** The highest fencing tokens seen so far. */
  readonly #fences: Map<string, number>;
  /** The senders that will not retry, but whose earlier attempts may still be in transit. */
  readonly #settledSenders: Set<string>;
  readonly #settledSendersMax: number;

  /**
   * @param stored a value that `serialize` returned
   * @param settledSendersMax how many settled senders are retained before the oldest is evicted
   */
  constructor(stored: StoreValue | undefined, settledSendersMax = 0) {
    const { last = {}, fences = {}, settled = [] } = (stored ?? {}) as Partial<SerializedTable>;
    this.#lastSequences = new Map(Object.entries(last));
    this.#fences = new Map(Object.entries(fences));
    this.#settledSenders = new Set(settled);
    this.#settledSendersMax = settledSendersMax;
  }

  get size(): number {
    return this.#lastSequences.size;
  }

  /** Returns the last event of each sender. */
  origins(): readonly EventOrigin[] {
    return Array.from(this.#lastSequences, ([senderId, number]) => ({ from: senderId, number }));
  }

  /** @throws StaleFenceError if this table has seen a higher fencing token for one of the partitions */
  checkFences(fences: Fences): void {
    const newerFences = [...this.#fences].filter(([partition, number]) => number > (fences[partition] ?? number));
    if (newerFences.length > 0) throw new StaleFenceError(Object.fromEntries(newerFences));
  }

  /** Returns for each origin whether its event has not been handled before. */
  checkWhichAreNew(origins: readonly EventOrigin[]): readonly boolean[] {
    const lastSequenceBySender = new Map<string, number>();
    return origins.map(({ from: senderId, number }) => {
      const isNew = number > (lastSequenceBySender.get(senderId) ?? this.#lastSequences.get(senderId) ?? 0);
      if (isNew) lastSequenceBySender.set(senderId, number);
      return isNew;
    });
  }

  /**
   * Records handled events.
   * @param settled earlier origins that will never be resent
   */
  recordHandled(origins: readonly EventOrigin[], settled: readonly EventOrigin[] = [], fences: Fences = {}): void {
    for (const [partition, number] of Object.entries(fences)) this.#fences.set(partition, number);
    for (const { from: senderId, number } of origins) {
      const last = Math.max(number, this.#lastSequences.get(senderId) ?? 0);
      this.#evictSender(senderId);
      this.#lastSequences.set(senderId, last);
    }
    for (const { from: senderId, number } of settled)
      if (this.#lastSequences.get(senderId) === number) this.#settledSenders.add(senderId);
    for (const senderId of this.#settledSenders) {
      if (this.#settledSenders.size <= this.#settledSendersMax) break;
      this.#evictSender(senderId);
    }
  }

  #evictSender(senderId: string): void {
    this.#settledSenders.delete(senderId);
    this.#lastSequences.delete(senderId);
  }

  /** Returns the value to store, or undefined if the table is empty. */
  serialize(): SerializedTable | undefined {
    if (this.#lastSequences.size + this.#fences.size === 0) return undefined;
    return {
      last: Object.fromEntries(this.#lastSequences),
      fences: Object.fromEntries(this.#fences),
      ...(this.#settledSenders.size > 0 && { settled: [...this.#settledSenders] }),
    };
  }
}

/** The stored form of the table. It is a type alias, because an interface is not assignable to `StoreValue`. */
type SerializedTable = {
  /** The sequence number of the last handled event, by sender id. */
  readonly last: Readonly<Record<string, number>>;
  readonly fences: Fences;
  readonly settled?: readonly string[];
};
