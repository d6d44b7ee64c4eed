/**
 * Tells a sender what became of an event in a singleton's inbox, whichever process handled it. A record holds the sequence
 * number of its last event, and lists the most recent events that failed or whose sender wants a report, because a
 * watcher may skip records.
 */

import type { EventReport } from '../../../protocol/supervisor/verbs.ts';
import type { SingletonRecord } from '../../../storage/distributed/singleton/singletonRecord.ts';
import { decodeEntry, encodeEntry } from '../../../storage/entries.ts';
import type { StoreValue } from '../../../storage/store.ts';
import type { ProgramContext } from '../../core/child/child.ts';
import type { MachineView } from '../../core/machine/view.ts';
import type { CompactOutcome } from '../../core/messaging/envelope.ts';

const listKey = 'singleton.failed';
const listedEventsMax = 64;
/** The list is written with every commit, so only its newest events keep their reports. */
const reportsMax = 4;
/**
 * How many commits a waiting sender buffers. The commit of its event may arrive before the sender learns the event's
 * sequence number.
 */
const recentCommitsMax = 16;

export interface ListedEvent {
  readonly seq: number;
  /** Why the event was not handled. */
  readonly reason?: string | undefined;
  /** Set if the sender wants a report. */
  readonly outcome?: CompactOutcome | undefined;
  readonly report?: EventReport | undefined;
}

export interface InboxResult extends ListedEvent {
  /** The first state that this process has seen after the event. */
  readonly view: MachineView;
}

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
): SingletonRecord => {
  const seq = next.handled;
  let entry = previous.entries[listKey];
  if ((reason !== undefined || reported?.seq === seq) && seq > previous.handled) {
    const newest: ListedEvent = { ...(reported?.seq === seq && reported), seq, ...(reason && { reason }) };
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
  readonly #listeners = new Set<(record: SingletonRecord, view: MachineView) => void>();

  /** Returns the instance for a supervised child. It survives the child's restarts, because a queued event does too. */
  static of({ id, reach: systemRouter }: ProgramContext): InboxResults {
    const byId = resultsBySystem.get(systemRouter) ?? new Map<string, InboxResults>();
    const results = byId.get(id) ?? new InboxResults();
    resultsBySystem.set(systemRouter, byId.set(id, results));
    return results;
  }

  onCommitted(record: SingletonRecord, view: MachineView): void {
    for (const listener of this.#listeners) listener(record, view);
  }

  /**
   * Waits for the result of an event that is being appended.
   * @param pendingSequence resolves with the event's sequence number
   */
  async waitForResult(pendingSequence: Promise<number>, signal: AbortSignal): Promise<InboxResult> {
    const recentCommits: { record: SingletonRecord; view: MachineView }[] = [];
    let wake = (): void => {};
    const listener = (record: SingletonRecord, view: MachineView): void => {
      if (recentCommits.push({ record, view }) > recentCommitsMax) recentCommits.shift();
      wake();
    };
    this.#listeners.add(listener);
    signal.addEventListener('abort', () => wake(), { once: true });
    try {
      const seq = await pendingSequence;
      for (;;) {
        const commit = recentCommits.find(({ record }) => record.handled >= seq);
        if (commit !== undefined) return { view: commit.view, ...findListedEvent(commit.record, seq) };
        signal.throwIfAborted();
        await new Promise<void>((resolve) => {
          wake = resolve;
        });
      }
    } finally {
      this.#listeners.delete(listener);
    }
  }
}

const findListedEvent = (record: SingletonRecord, seq: number): ListedEvent => {
  const list = decodeList(record);
  const mayBeEvicted = list.length === listedEventsMax && list.every((event) => event.seq > seq);
  if (mayBeEvicted) return { seq, outcome: 'away', reason: 'its outcome is no longer known' };
  return list.find((event) => event.seq === seq) ?? { seq };
};
