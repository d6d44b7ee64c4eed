/**
 * Tells a sender what became of an event in a singleton's inbox, whichever process handled it. A record holds the sequence
 * number of its last event, and lists the most recent events that failed or whose sender wants a report, because a
 * watcher may skip records. The outcomes of other events are in recentOutcomes.ts, unless the leader runs release 0.11 or
 * earlier, which lists those events too.
 */

import type { EventReport } from '../../../protocol/supervisor/verbs.ts';
import type { SingletonRecord } from '../../../storage/distributed/singleton/singletonRecord.ts';
import { decodeEntry, encodeEntry } from '../../../storage/entries.ts';
import type { StoreValue } from '../../../storage/store.ts';
import type { Clock } from '../../../timing/clock.ts';
import { deadline, rejectOnAbort } from '../../../timing/waiting.ts';
import type { ProgramContext } from '../../core/child/child.ts';
import type { MachineView } from '../../core/machine/view.ts';
import type { CompactOutcome } from '../../core/messaging/envelope.ts';
import { unstoredLettersSuffix } from '../activation/unstoredLetters.ts';
import { findOutcome } from './recentOutcomes.ts';

const listKey = 'singleton.failed';
const listedEventsMax = 64;
/** The list is written with every commit, so only its newest events keep their reports. */
const reportsMax = 4;
/**
 * How many commits are buffered for waiting senders. An event's commit may arrive before its sender learns the event's
 * sequence number.
 */
const recentCommitsMax = 16;
const letterTimeoutMs = 1_000;

export interface ListedEvent {
  readonly seq: number;
  /** Why the event was not handled. */
  readonly reason?: string | undefined;
  /** See `failed`. */
  readonly code?: string | undefined;
  readonly outcome?: CompactOutcome | undefined;
  readonly report?: EventReport | undefined;
}

interface Commit {
  readonly record: SingletonRecord;
  readonly view: MachineView | undefined;
}

/** `view` is the first state that this process has seen after the event. */
type InboxResult = ListedEvent & Pick<Commit, 'view'>;

const decodeList = ({ entries }: SingletonRecord): readonly ListedEvent[] => {
  const entry = entries[listKey];
  return ((entry && decodeEntry(listKey, entry, () => {})) ?? []) as unknown as readonly ListedEvent[];
};

/**
 * Copies the list from `previous` to `next`, and adds the last event of `next` if it has failed or is `reported`.
 * @param reason why that event has failed
 */
export const withResults = (
  next: SingletonRecord,
  previous: SingletonRecord,
  reason: string | undefined,
  reported: ListedEvent | undefined,
  code?: string,
): SingletonRecord => {
  const seq = next.handled;
  let entry = previous.entries[listKey];
  if ((reason !== undefined || reported?.seq === seq) && seq > previous.handled) {
    const newest: ListedEvent = {
      ...(reported?.seq === seq && reported),
      seq,
      ...(reason && { reason }),
      ...(code && { code }),
    };
    const list = [...decodeList(previous), newest]
      .slice(-listedEventsMax)
      .map(({ report, ...event }, index, { length }) =>
        report && index >= length - reportsMax ? { ...event, report } : event,
      );
    entry = encodeEntry(listKey, listKey, list as StoreValue);
  }
  return entry === undefined ? next : { ...next, entries: { ...next.entries, [listKey]: entry } };
};

/**
 * Removes the list from a record's entries. Its sequence numbers would be wrong for the new inbox of a restored
 * singleton.
 */
export const withoutFailures = ({ [listKey]: _, ...entries }: SingletonRecord['entries']) => entries;

const resultsBySystem = new WeakMap<object, Map<string, InboxResults>>();

export class InboxResults {
  readonly #clock: Clock;
  /** The waits of the events that are in the inbox. Any number of others may still be waiting for their append. */
  readonly #listeners = new Set<(commit: Commit) => void>();
  readonly #timedWaits = new Map<AbortController, Promise<unknown>>();
  #recentCommits: Commit[] = [];
  #waitCount = 0;
  /** The last event that is known to be handled, and when that became known. */
  #progress = { handled: 0, atMs: 0 };

  /** Returns the instance for a supervised child. It survives the child's restarts, because a queued event does too. */
  static of({ id, reach: systemRouter, world }: ProgramContext): InboxResults {
    const byId = resultsBySystem.get(systemRouter) ?? new Map<string, InboxResults>();
    const results = byId.get(id) ?? new InboxResults(world.clock);
    resultsBySystem.set(systemRouter, byId.set(id, results));
    return results;
  }

  private constructor(clock: Clock) {
    this.#clock = clock;
  }

  onCommitted(commit: Commit): void {
    const { handled } = commit.record;
    if (handled !== this.#progress.handled) this.#progress = { handled, atMs: this.#clock.elapsed() };
    if (this.#waitCount > 0 && this.#recentCommits.push(commit) > recentCommitsMax) this.#recentCommits.shift();
    for (const listener of this.#listeners) listener(commit);
  }

  /**
   * Waits for the result of an event that is being appended. Resolves with undefined if the event is not appended, or is
   * not handled in time and before `abortWaits`.
   * @param append resolves with the event's sequence number, or with the reason why it has none
   * @param isIdleTimeout whether the timeout starts again with each event that the singleton handles
   */
  waitWithin(
    timeoutMs: number,
    append: Promise<number | string>,
    isIdleTimeout = false,
  ): Promise<ListedEvent | undefined> {
    const wait = new AbortController();
    const onTimeout = (): void => {
      const remainingMs = isIdleTimeout ? this.#progress.atMs + timeoutMs - this.#clock.elapsed() : 0;
      if (remainingMs >= 1) timer = this.#clock.after(remainingMs, onTimeout);
      else wait.abort();
    };
    let timer = this.#clock.after(timeoutMs, onTimeout);
    const pendingSequence = append.then((position) =>
      typeof position === 'number' ? position : Promise.reject(new Error(position)),
    );
    const result = this.waitForResult(pendingSequence, wait.signal)
      // The caller reads a refusal from `append` itself. After any other failure, the outcome is unconfirmed.
      .catch(() => undefined)
      .finally(() => {
        this.#timedWaits.delete(wait);
        this.#clock.cancel(timer);
      });
    this.#timedWaits.set(wait, result);
    return result;
  }

  /** Resolves once the current calls of `waitWithin` have. Undefined if there are none. */
  whenSettled(): Promise<unknown> | undefined {
    return this.#timedWaits.size === 0 ? undefined : Promise.all(this.#timedWaits.values());
  }

  /** Ends the calls of `waitWithin`, whose timers must not keep a stopped process alive. */
  abortWaits(): void {
    for (const wait of this.#timedWaits.keys()) wait.abort();
  }

  /**
   * Waits for the result of an event that is being appended.
   * @param pendingSequence resolves with the event's sequence number
   * @param needsView whether to skip the records that hold no state
   */
  async waitForResult(pendingSequence: Promise<number>, signal: AbortSignal, needsView = false): Promise<InboxResult> {
    this.#waitCount++;
    try {
      const seq = await Promise.race([pendingSequence, rejectOnAbort(signal)]);
      const { record, view } = await this.#findCommit(
        ({ record, view }) => record.handled >= seq && (view !== undefined || !needsView),
        signal,
      );
      const result = { view, ...findListedEvent(record, seq) };
      if (result.reason !== undefined) await this.#waitForDeadLetter(seq);
      return result;
    } finally {
      if (--this.#waitCount === 0) this.#recentCommits = [];
    }
  }

  /** A sender that learns of a failure can list its dead letter, which moves from the record to the queue after the commit. */
  async #waitForDeadLetter(seq: number): Promise<void> {
    const isMoved = ({ record: { handled, entries } }: Commit): boolean =>
      handled > seq || (handled === seq && !Object.keys(entries).some((key) => key.endsWith(unstoredLettersSuffix)));
    // After the timeout, the queue is full or unreachable, which the leader reports.
    await deadline(this.#clock, letterTimeoutMs, (signal) => this.#findCommit(isMoved, signal)).catch(() => undefined);
  }

  #findCommit(predicate: (commit: Commit) => boolean, signal: AbortSignal): Promise<Commit> {
    return new Promise((resolve, reject) => {
      const recentCommit = this.#recentCommits.find(predicate);
      if (recentCommit !== undefined) return resolve(recentCommit);
      signal.throwIfAborted();
      const listener = (commit: Commit): void => {
        if (predicate(commit) && this.#listeners.delete(listener)) resolve(commit);
      };
      this.#listeners.add(listener);
      signal.addEventListener('abort', () => this.#listeners.delete(listener) && reject(signal.reason), { once: true });
    });
  }
}

const findListedEvent = (record: SingletonRecord, seq: number): ListedEvent => {
  const list = decodeList(record);
  const listed = list.find((event) => event.seq === seq);
  // The outcome of the dispatch is listed even if the commit then failed the event.
  if (listed !== undefined) return { ...listed, outcome: (listed.reason as CompactOutcome) ?? listed.outcome };
  const outcome = findOutcome(record, seq);
  if (outcome !== undefined) return { seq, outcome, reason: typeof outcome === 'string' ? outcome : undefined };
  const mayBeEvicted = list.length === listedEventsMax && list.every((event) => event.seq > seq);
  return mayBeEvicted ? { seq, outcome: 'away', reason: 'its outcome is no longer known' } : { seq };
};
