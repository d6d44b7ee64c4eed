/**
 * The outcomes of a singleton's recent inbox events, which each commit stores for the senders that are still waiting. A
 * sender's watcher may skip any number of records, so the list must cover a whole inbox. It is run-length encoded, newest
 * first: `+120-1crashed2` stands for 120 handled events, which followed one ignored event and two crashes.
 */
import type { RecentOutcomes, SingletonRecord } from '../../../storage/distributed/singleton/singletonRecord.ts';
import type { CompactOutcome } from '../../core/messaging/envelope.ts';
import { eventTimeoutMs } from '../activation/retryBudget.ts';

/** This is enough for more than 1,000 events that each have another outcome than the one before. */
const listLengthMax = 12_000;
/** This much fits into the space that a message reserves beside the entries. */
const listLengthMin = 100;

const symbols: Readonly<Record<string, string>> = { true: '+', false: '-', undefined: '?' };
const outcomesBySymbol: Readonly<Record<string, boolean | undefined>> = { '+': true, '-': false, '?': undefined };

/** A list does not apply after an operator has reset the inbox, whose sequence numbers are then used again. */
const listOf = ({ outcomes, handled }: SingletonRecord): RecentOutcomes | undefined =>
  outcomes?.last === handled ? outcomes : undefined;

const prependRun = (list: string, outcome: CompactOutcome | undefined, count: number): string => {
  if (count === 0) return list;
  const symbol = symbols[String(outcome)] ?? outcome;
  const [run = '', runSymbol, runCount] = /^(\D+)(\d+)/.exec(list) ?? [];
  return runSymbol === symbol
    ? `${symbol}${Number(runCount) + count}${list.slice(run.length)}`
    : `${symbol}${count}${list}`;
};

interface CommitDetails {
  /** The outcome of the last event that the new record reflects, if it is known. */
  readonly outcome: CompactOutcome | undefined;
  readonly nowMs: number;
  /** The size limit of the record's entries. The list gives way to them. */
  readonly bytesMax: number;
}

/** Copies the list from `previous` to `next`, and adds the event that `next` has handled, if there is one. */
export const withOutcome = (
  next: SingletonRecord,
  previous: SingletonRecord,
  { outcome, nowMs, bytesMax }: CommitDetails,
): SingletonRecord => {
  let { sinceMs = nowMs, current = '', earlier = '' } = listOf(previous) ?? {};
  // Two generations keep each outcome for as long as a sender waits for a record, without a timestamp for each event.
  if (Math.abs(nowMs - sinceMs) > eventTimeoutMs) [sinceMs, current, earlier] = [nowMs, '', current];
  const skippedCount = next.handled - previous.handled - 1;
  if (skippedCount >= 0) current = prependRun(prependRun(current, undefined, skippedCount), outcome, 1);
  const freeBytes = Object.values(next.entries).reduce((bytes, { length }) => bytes - length, bytesMax);
  const lengthMax = Math.min(listLengthMax, Math.max(listLengthMin, freeBytes));
  // A cut inside a run only shortens that run, or leaves it without a count.
  earlier = earlier.slice(0, Math.max(0, lengthMax - current.length));
  return { ...next, outcomes: { last: next.handled, sinceMs, current: current.slice(0, lengthMax), earlier } };
};

/** Returns the outcome of an event that the record reflects, or undefined if the record does not tell. */
export const findOutcome = (record: SingletonRecord, seq: number): CompactOutcome | undefined => {
  const { current = '', earlier = '' } = listOf(record) ?? {};
  let laterCount = record.handled - seq;
  for (const [, symbol = '', count] of (current + earlier).matchAll(/(\D+)(\d+)/g)) {
    laterCount -= Number(count);
    if (laterCount < 0) return symbol in outcomesBySymbol ? outcomesBySymbol[symbol] : (symbol as CompactOutcome);
  }
  return undefined;
};
