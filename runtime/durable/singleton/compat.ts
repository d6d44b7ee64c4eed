/**
 * Reads and writes the stored format of a singleton on NATS, which dates from release 0.3, and converts its record to
 * the format that all durable actors use in memory. The ids of the events in a singleton's inbox have the form
 * `<sender>.<number>[.<signature>[.<restore generation>]]`. The sender and the number are an event's *origin*.
 */

import type { SingletonRecord } from '../../../storage/distributed/singleton/singletonRecord.ts';
import { decodeEntry, encodeEntry } from '../../../storage/entries.ts';
import { StateTooLargeError } from '../../core/errors.ts';
import type { ResentEvent } from '../../core/messaging/deadLetterQueue.ts';
import type { EventOrigin } from '../../core/messaging/recipient.ts';
import { deduplicationKeySuffix } from '../activation/actorRecord.ts';
import type { KeyedRecord } from '../record.ts';
import { withoutFailures } from './inboxResults.ts';

/** An inbox event is encoded like a store entry with this key. */
export const eventKey = 'event';
/** The sender id for inbox events. This sender's last batch number is stored in the record's `handled` field. */
export const inboxSender = 'inbox';
/** The stored name of the deduplication table. */
const originsKey = 'singleton.heard';
/** Releases up to 0.4 counted attempts in this entry, which the crash marks replace. */
const legacyAttemptCountKey = 'singleton.trial';
/** The size limit of a singleton's entries: the NATS message limit of 1 MiB, less 1 KiB for entry names and headers. */
export const singletonBytesMax = 1_047_552;

export const formatOrigin = ({ from, number }: EventOrigin): string => `${from}.${number}`;

/**
 * Parses the origin from an inbox event's id, which begins `<sender>.<number>`. An id without a dot, such as that of a
 * plain `send` of releases up to 0.4, has no origin.
 */
export const parseOrigins = (id: string): readonly EventOrigin[] => {
  const [from = '', number] = id.split('.');
  return number === undefined ? [] : [{ from, number: Number(number) }];
};

/** Only its presence matters, which tells an outbox event from a plain `send`. */
export const outboxSignature = 'any';
/** Stands for a missing signature if more parts follow. */
const noSignature = '-';

/** Whether an inbox event has a signature, as outbox events do since release 0.6. */
export const hasSignature = (id: string): boolean => (id.split('.')[2] ?? noSignature) !== noSignature;

/** Formats the header of a resent dead letter: `ignored` or `failed`, and then its original id and receiver if known. */
export const formatResent = ({ wasIgnored, originalId = '', receiver }: ResentEvent): string =>
  [wasIgnored ? 'ignored' : 'failed', originalId, receiver && encodeURI(JSON.stringify(receiver))].join(' ').trim();

export const parseResent = (header: string): ResentEvent => {
  const [kind, originalId, receiver] = header.split(' ');
  return { wasIgnored: kind === 'ignored', originalId, receiver: receiver && JSON.parse(decodeURI(receiver)) };
};

/** Adds the restore generation (`storage/distributed/restoreMarkers.ts`) to an id as its fourth part. */
export const withRestoreGeneration = (id: string, generation: number): string => {
  const [from, number, signature = noSignature] = id.split('.');
  return generation === 0 ? id : [from, number, signature, generation].join('.');
};

/** An entry's checksum covers its key, so renaming it means encoding it again. */
const withRenamedEntry = (entries: KeyedRecord['entries'], from: string, to: string): KeyedRecord['entries'] => {
  const { [from]: entry, ...otherEntries } = entries;
  const value = entry && decodeEntry(from, entry, () => {});
  return value === undefined ? otherEntries : { ...otherEntries, [to]: encodeEntry(to, to, value) };
};

/** Converts a stored singleton to the common format. `handled` is the sequence number of its last inbox event. */
export const toActorRecord = (name: string, { handled, entries: stored }: SingletonRecord): KeyedRecord => {
  const { [legacyAttemptCountKey]: _, ...entries } = withoutFailures(stored);
  const senders = { [inboxSender]: { number: handled, atMs: 0, answer: [true] } };
  return {
    key: name,
    senders,
    entries: withRenamedEntry(entries, originsKey, `actor.${name}${deduplicationKeySuffix}`),
  };
};

/** @throws StateTooLargeError */
export const toSingletonRecord = (
  name: string,
  { senders, entries }: KeyedRecord,
  limit = singletonBytesMax,
): SingletonRecord => {
  const bytes = Object.values(entries).reduce((sum, { length }) => sum + length, 0);
  if (bytes > limit) throw new StateTooLargeError(name, { bytes, limit });
  return {
    handled: senders[inboxSender]?.number ?? 0,
    entries: withRenamedEntry(entries, `actor.${name}${deduplicationKeySuffix}`, originsKey),
  };
};
