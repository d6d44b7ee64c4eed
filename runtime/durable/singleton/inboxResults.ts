/**
 * Tells a sender what became of an event in a singleton's inbox, whichever process handled it. A record holds the sequence
 * number of its last event, and lists the most recent events that failed, because a watcher may skip records.
 */

import type { SingletonRecord } from '../../../storage/distributed/singleton/singletonRecord.ts';
import { decodeEntry, encodeEntry } from '../../../storage/entries.ts';
import type { ProgramContext } from '../../core/child/child.ts';
import type { MachineView } from '../../core/machine/view.ts';

const failuresKey = 'singleton.failed';
const failuresMax = 64;
/**
 * How many commits a waiting sender buffers. The commit of its event may arrive before the sender learns the event's
 * sequence number.
 */
const recentCommitsMax = 16;

type Failure = { readonly seq: number; readonly reason: string };

export interface InboxResult {
  /** The first state that this process has seen after the event. */
  readonly view: MachineView;
  /** Why the event was not handled. */
  readonly failure: string | undefined;
}

const decodeFailures = ({ entries }: SingletonRecord): readonly Failure[] => {
  const entry = entries[failuresKey];
  return ((entry && decodeEntry(failuresKey, entry, () => {})) ?? []) as readonly Failure[];
};

/**
 * Copies the list of failed events from `previous` to `next`. If `reason` is given, the last event of `next` is added
 * to the list.
 */
export const withFailures = (next: SingletonRecord, previous: SingletonRecord, reason?: string): SingletonRecord => {
  let entry = previous.entries[failuresKey];
  if (reason !== undefined && next.handled > previous.handled) {
    const failures = [...decodeFailures(previous), { seq: next.handled, reason }];
    entry = encodeEntry(failuresKey, failuresKey, failures.slice(-failuresMax));
  }
  return entry === undefined ? next : { ...next, entries: { ...next.entries, [failuresKey]: entry } };
};

/**
 * Removes the list of failures from a record's entries. Its sequence numbers would be wrong for the new inbox of a
 * restored singleton.
 */
export const withoutFailures = ({ [failuresKey]: _, ...entries }: SingletonRecord['entries']) => entries;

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
        if (commit !== undefined) return { view: commit.view, failure: findFailure(commit.record, seq) };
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

const findFailure = (record: SingletonRecord, seq: number): string | undefined => {
  const failures = decodeFailures(record);
  const mayBeEvicted = failures.length === failuresMax && failures.every((failure) => failure.seq > seq);
  return mayBeEvicted ? 'its outcome is no longer known' : failures.find((failure) => failure.seq === seq)?.reason;
};
