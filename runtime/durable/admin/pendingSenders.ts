/**
 * Finds the senders whose events may still be delivered, because they are in a stored outbox or in a singleton's inbox.
 * Receivers may drop the deduplication entries of all other senders. A keyed actor with an outbox is due at once, so
 * the index of due times finds it without a scan of all records.
 */
import { decodeCbor } from '../../../bus/codec.ts';
import { isBytes } from '../../../protocol/valueTypes.ts';
import type { SingletonItem } from '../../../storage/actorStorage.ts';
import type { Spool } from '../../../storage/distributed/stateCopies.ts';
import { readSharedStates } from '../../../storage/distributed/storedItems.ts';
import { listActorsDueAtOnce } from '../../../storage/embedded/dueEntries.ts';
import { recordPrefix } from '../../../storage/embedded/partition.ts';
import { readKeyBatches } from '../../../storage/embedded/storeAccess.ts';
import { decodeEntry } from '../../../storage/entries.ts';
import type { Store, StoreValue } from '../../../storage/store.ts';
import { delay } from '../../../timing/waiting.ts';
import { hasBroker, type World } from '../../world/world.ts';
import { outboxSuffix } from '../activation/actorRecord.ts';
import { withBroker } from '../openStorage.ts';
import { type KeyedRecord, tryDecodeRecord } from '../record.ts';

/** A local store is synchronous, so the event loop gets a turn after this many reads. */
const readsBetweenYields = 32;
const noData = new Uint8Array();

const mayHaveOutbox = ({ buffer, byteOffset, length }: Uint8Array): boolean =>
  Buffer.from(buffer, byteOffset, length).includes(outboxSuffix);

/** Retains only the records that may have an outbox. There are few of them, so they fit into memory. */
const spool: Spool = (data) => {
  const copy = mayHaveOutbox(data) ? Uint8Array.from(data) : noData;
  return () => copy;
};

/** The second item of a stored outbox entry is its sender id. */
const listSendersOfOutbox = (outbox: StoreValue | undefined): readonly string[] =>
  Array.isArray(outbox) ? outbox.map((event) => String(event?.[1])) : [];

const listSendersOfEntries = (entries: KeyedRecord['entries']): readonly string[] =>
  Object.entries(entries).flatMap(([key, entry]) =>
    key.endsWith(outboxSuffix) ? listSendersOfOutbox(decodeEntry(key, entry, () => {})) : [],
  );

/** A damaged record is skipped: its outbox cannot be delivered, and its actor reports the damage when it is activated. */
const listSendersOfRecord = (data: StoreValue | undefined): readonly string[] =>
  isBytes(data) && mayHaveOutbox(data) ? listSendersOfEntries(tryDecodeRecord(data)?.entries ?? {}) : [];

async function* readSharedSenders(world: World): AsyncIterable<readonly string[]> {
  const { bus, clock } = world;
  const options = { spool, needsOnlyOutboxes: true };
  const items = await withBroker(world, async (broker) => readSharedStates(broker, bus.cluster, clock, options));
  for await (const { kind, data } of items) {
    const singleton = kind === 'singleton' ? (decodeCbor(data) as SingletonItem) : undefined;
    yield singleton === undefined
      ? listSendersOfRecord(data)
      : [...listSendersOfEntries(singleton.entries), ...singleton.inbox.map(({ id }) => id.split('.')[0] ?? '')];
  }
}

/** Yields one list for each read. A singleton's outbox is a store entry of its own. */
function* readLocalSenders(store: Store): Iterable<readonly string[]> {
  for (const actors of listActorsDueAtOnce(store)) {
    yield [];
    for (const actor of actors) yield listSendersOfRecord(store.get(recordPrefix + actor));
  }
  for (const keys of readKeyBatches(store, 'actor.', readsBetweenYields))
    yield keys.flatMap((key) => (key.endsWith(outboxSuffix) ? listSendersOfOutbox(store.get(key)) : []));
}

export const findPendingSenders = async (world: World): Promise<ReadonlySet<string>> => {
  const senders = new Set<string>();
  let count = 0;
  for await (const list of hasBroker(world) ? readSharedSenders(world) : readLocalSenders(world.store)) {
    for (const sender of list) senders.add(sender);
    if (++count % readsBetweenYields === 0) await delay(world.clock, 0);
    await world.store.commitQueue?.runningCommit;
  }
  return senders;
};
