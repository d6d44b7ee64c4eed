/**
 * Remembers the events that have failed, but whose dead letters cannot be committed yet. The sender of such an event
 * delivers it again, and it then fails in the same way without running its handler.
 */
import type { Store } from '../../../storage/store.ts';
import type { DispatchResult } from '../../core/instance/dispatch.ts';
import type { FailedEvent } from '../../core/messaging/deadLetterQueue.ts';
import type { DeadLetterReason } from '../../core/messaging/deadLetters.ts';
import { failed } from '../../core/messaging/envelope.ts';

export const committedFailuresSuffix = '.failed';
/** An entry is left behind only if its caller gives up, so a few entries are enough. */
const committedFailuresMax = 16;
const lostErrorText = 'the event failed, and its dead letter did not fit into the record of its actor';

type CommittedFailure = readonly [eventId: string, reason: DeadLetterReason];

export class HeldFailures {
  readonly #store: Store;
  readonly #key: string;
  #resultsById: Map<string, DispatchResult> | undefined;

  /** @param hasCommittedFailures whether the record has the entry, which saves a lookup for every event */
  constructor(store: Store, stateKey: string, hasCommittedFailures: boolean) {
    this.#store = store;
    this.#key = stateKey + committedFailuresSuffix;
    if (hasCommittedFailures)
      this.#resultsById = new Map(
        this.#committed.map(([id, reason]) => [id, { outcome: failed(reason), error: lostErrorText }]),
      );
  }

  get isEmpty(): boolean {
    return !this.#resultsById?.size;
  }

  find(eventId: string): DispatchResult | undefined {
    return this.#resultsById?.get(eventId);
  }

  /** Remembers a failure in memory only, so that the next deployment runs the event again. */
  hold({ id, reason, error, stack }: FailedEvent): void {
    this.#resultsById ??= new Map();
    this.#resultsById.set(id, { outcome: failed(reason), error, stack });
  }

  /** Remembers a failure in the next commit, so that no later process runs an event whose dead letter may be stored. */
  commit(failure: FailedEvent): void {
    const others = this.#committed.filter(([id]) => id !== failure.id);
    this.#store.put(this.#key, [...others, [failure.id, failure.reason]].slice(-committedFailuresMax));
    this.hold(failure);
  }

  /** Forgets a failure whose outcome is part of the next commit. */
  release(eventId: string): void {
    if (this.#resultsById?.delete(eventId) !== true) return;
    const others = this.#committed.filter(([id]) => id !== eventId);
    if (others.length === 0) this.#store.delete(this.#key);
    else this.#store.put(this.#key, others);
  }

  get #committed(): readonly CommittedFailure[] {
    return (this.#store.get(this.#key) ?? []) as readonly CommittedFailure[];
  }
}
