/**
 * Finds the senders whose events may still be delivered, because they are in a stored outbox or in a singleton's inbox.
 * Receivers may drop the deduplication entries of all other senders.
 */
import { decodeCbor } from '../../../bus/codec.ts';
import type { SingletonItem, StoredItem } from '../../../storage/actorStorage.ts';
import type { Spool } from '../../../storage/distributed/stateCopies.ts';
import { readSharedStates } from '../../../storage/distributed/storedItems.ts';
import { readLocalStates } from '../../../storage/embedded/storedItems.ts';
import { decodeEntry } from '../../../storage/entries.ts';
import { delay } from '../../../timing/waiting.ts';
import type { World } from '../../world/world.ts';
import { outboxSuffix } from '../activation/actorRecord.ts';
import { hasBroker, withBroker } from '../openStorage.ts';
import { decodeRecord, type KeyedRecord } from '../record.ts';

/** A local store is synchronous, so the event loop gets a turn after this many records. */
const recordsBetweenYields = 256;
const noData = new Uint8Array();

const mayHaveOutbox = ({ buffer, byteOffset, length }: Uint8Array): boolean =>
  Buffer.from(buffer, byteOffset, length).includes(outboxSuffix);

/** Retains only the records that may have an outbox. There are few of them, so they fit into memory. */
const spool: Spool = (data) => {
  const copy = mayHaveOutbox(data) ? Uint8Array.from(data) : noData;
  return () => copy;
};

const listOutboxSenders = (entries: KeyedRecord['entries']): readonly string[] =>
  Object.entries(entries).flatMap(([key, entry]) => {
    const outbox = key.endsWith(outboxSuffix) && decodeEntry(key, entry, () => {});
    // The second item of a stored outbox entry is its sender id.
    return Array.isArray(outbox) ? outbox.map((event) => String(event?.[1])) : [];
  });

const listSenders = ({ kind, data }: StoredItem): readonly string[] => {
  if (kind === 'singleton') {
    const { entries, inbox } = decodeCbor(data) as SingletonItem;
    return [...listOutboxSenders(entries), ...inbox.map(({ id }) => id.split('.')[0] ?? '')];
  }
  try {
    return mayHaveOutbox(data) ? listOutboxSenders(decodeRecord(data).entries) : [];
  } catch {
    // Skip a damaged record: its outbox cannot be delivered, and its actor reports the damage when it is activated.
    return [];
  }
};

export const findPendingSenders = async (world: World): Promise<ReadonlySet<string>> => {
  const { bus, clock, store } = world;
  const items = hasBroker(world)
    ? await withBroker(world, async (broker) => readSharedStates(broker, bus.cluster, clock, { spool }))
    : readLocalStates(store);
  const senders = new Set<string>();
  let count = 0;
  for await (const item of items) {
    for (const sender of listSenders(item)) senders.add(sender);
    if (++count % recordsBetweenYields === 0) await delay(clock, 0);
  }
  return senders;
};
