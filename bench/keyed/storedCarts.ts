/** Fills a store with many carts quickly, by copying the record of one real cart under other keys. */
import { join } from 'node:path';
import { createClock } from '../../runtime/clock/clock.ts';
import { restoreItems } from '../../runtime/durable/admin/restoreRecords.ts';
import { keyed } from '../../runtime/durable/keyed/keyed.ts';
import { entriesOf } from '../../runtime/durable/keyed/queries/storedActor.ts';
import { decodeRecord, encodeRecord } from '../../runtime/durable/record.ts';
import { createRandom } from '../../runtime/world/random.ts';
import type { StoredItem } from '../../storage/actorStorage.ts';
import { toStoreKey } from '../../storage/embedded/partition.ts';
import { encodeEntry } from '../../storage/entries.ts';
import { openApplicationStore } from '../../storage/sqlite/store.ts';
import type { StoreValue } from '../../storage/store.ts';
import { runClosedLoop } from './load.ts';
import type { StorageLocation } from './plan.ts';
import { cart, createCartClient, startSystem } from './systems/isochron.ts';
import { withDirectory } from './testbed.ts';

const recordsPerWrite = 10_000;
/** Events to this many keys reach every shard. */
const usedKeyCount = 64;

const keyAt = (i: number): string => `cart-${String(i).padStart(7, '0')}`;

const addToCarts = async (location: StorageLocation, count: number): Promise<void> => {
  const system = await startSystem(location, [keyed(cart)]);
  const carts = createCartClient(system);
  await runClosedLoop((i) => carts.send(keyAt(i), { type: 'add' }), { callers: count, count });
  await system.stop();
};

/** Returns a function that encodes the record of a cart which has handled one event. */
const createRecordCopier = () =>
  withDirectory(async (directory) => {
    const file = join(directory, 'original.db');
    await addToCarts({ store: file }, 1);
    const store = openApplicationStore(file);
    const original = decodeRecord(store.get(toStoreKey(cart.name, keyAt(0))) as Uint8Array);
    store.close();
    const values = Object.keys(original.entries).map((name) => [name, entriesOf(original).get(name)] as const);
    return (key: string): Uint8Array => {
      const entries = values.map(([originalName, value]) => {
        const name = originalName.replace(original.key, key);
        return [name, encodeEntry('', name, value as StoreValue)];
      });
      return encodeRecord({ ...original, key, entries: Object.fromEntries(entries) });
    };
  });

/** Stores `count` carts, and leaves the store as an application that has stopped would. */
export const storeCarts = async (location: StorageLocation, count: number): Promise<void> => {
  const copyRecord = await createRecordCopier();
  if ('store' in location) {
    const store = openApplicationStore(location.store);
    for (let first = 0; first < count; first += recordsPerWrite) {
      const keys = Array.from({ length: Math.min(recordsPerWrite, count - first) }, (_, i) => keyAt(first + i));
      store.putAll(Object.fromEntries(keys.map((key) => [toStoreKey(cart.name, key), copyRecord(key)])));
    }
    store.close();
  } else {
    async function* items(): AsyncGenerator<StoredItem> {
      for (let i = 0; i < count; i++)
        yield { kind: 'record', actor: cart.name, name: keyAt(i), data: copyRecord(keyAt(i)) };
    }
    const target = { location: location.nats.servers, replaces: true, clock: createClock(), random: createRandom() };
    await restoreItems(items, target);
  }
  await addToCarts(location, usedKeyCount);
};
