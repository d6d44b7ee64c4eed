/**
 * Restores the events that were queued for a singleton. They are handled exactly once, and before the later events of
 * their senders. A local store has no inbox, so there they wait in the singleton's own outbox.
 */
import { decodeCbor } from '../../../bus/codec.ts';
import type { SingletonItem, StoredItem } from '../../../storage/actorStorage.ts';
import { withoutNamespace } from '../../../storage/distributed/layout.ts';
import { checksumBytes, decodeEntry, encodeEntry, entryFromCbor } from '../../../storage/entries.ts';
import { deduplicationKeySuffix, outboxSuffix } from '../activation/actorRecord.ts';
import { DeduplicationTable, restoredSenderPrefix } from '../activation/deduplication.ts';
import type { KeyedRecord } from '../record.ts';
import { eventKey, parseOrigins, toActorRecord } from '../singleton/compat.ts';

type OutboxEntry = readonly [to: string, from: string, number: number, event: Uint8Array];

export interface SingletonRestoreData {
  readonly entries: KeyedRecord['entries'];
  readonly inbox: SingletonItem['inbox'];
}

/**
 * Returns the record entries and the inbox events to write for a singleton from a backup.
 * @param restoreId a unique id for the events' new sender. Under their old ids, the server might drop them as
 * duplicates.
 */
export const prepareSingletonRestore = (
  { actor, data }: StoredItem,
  restoreId: string,
  { hasInbox }: { readonly hasInbox: boolean },
): SingletonRestoreData => {
  const name = withoutNamespace(actor);
  const stored = decodeCbor(data) as SingletonItem;
  const { entries } = toActorRecord(name, { handled: 0, entries: stored.entries });
  const readEntry = (key: string) => entries[key] && decodeEntry(key, entries[key], () => {});
  const outboxKey = `actor.${name}${outboxSuffix}`;
  const originsKey = `actor.${name}${deduplicationKeySuffix}`;
  const outbox = (readEntry(outboxKey) ?? []) as unknown as readonly OutboxEntry[];
  const isRestored = ([, from]: OutboxEntry): boolean => from.startsWith(restoredSenderPrefix);
  const queuedEvents = [
    ...outbox.filter(isRestored).map(([, from, number, event]) => ({ origins: [{ from, number }], event })),
    ...stored.inbox.map((event) => ({ origins: parseOrigins(event.id), event: event.data.subarray(checksumBytes) })),
  ];
  if (queuedEvents.length === 0) return { entries, inbox: [] };
  const deduplication = new DeduplicationTable(readEntry(originsKey), Number.POSITIVE_INFINITY);
  const sender = restoredSenderPrefix + restoreId;
  const events: OutboxEntry[] = [];
  // The original senders are restored too and may resend these events, so record the events' origins as already
  // handled.
  for (const { origins, event } of queuedEvents) {
    if (!deduplication.checkWhichAreNew(origins).includes(false)) events.push([name, sender, events.length + 1, event]);
    deduplication.recordHandled(origins);
  }
  const unsentEvents = [...(hasInbox ? [] : events), ...outbox.filter((entry) => !isRestored(entry))];
  const toInboxEvent = ([, , number, event]: OutboxEntry) => ({
    id: `${sender}.${number}`,
    data: entryFromCbor(eventKey, event),
  });
  return {
    entries: {
      ...entries,
      [outboxKey]: encodeEntry(name, outboxKey, unsentEvents),
      [originsKey]: encodeEntry(name, originsKey, deduplication.serialize() ?? {}),
    },
    inbox: hasInbox ? events.map(toInboxEvent) : [],
  };
};
