/**
 * Identifies the stored data of one definition (a named kind of actor) on a broker, so that a saved position is never
 * applied to other data. A recreated store reuses its sequence numbers, so the actors bucket holds a random id.
 */
import { fromUtf8, randomId, utf8 } from '../../protocol/bytes.ts';
import { undefinedIfMissing } from '../broker.ts';
import { Bucket } from './bucket.ts';
import { actorsBucket, shardCountOf } from './layout.ts';
import type { LayoutContext } from './layoutContext.ts';
import { checkIsRestored } from './restoreMarkers.ts';

const key = 'store-id';

/**
 * Returns text that changes when the store is recreated, restored or resharded.
 * @throws RestoreUnfinishedError; BrokerError, with `conflict` if another process has just created the id
 */
export const readStoreIdentity = async ({ broker, address, random }: LayoutContext): Promise<string> => {
  const bucket = new Bucket(broker, actorsBucket(address.cluster));
  const entry = await bucket.get(key).catch(undefinedIfMissing);
  const id = entry?.value?.length ? fromUtf8(entry.value) : randomId(random);
  if (entry === undefined) await broker.createBucket(actorsBucket(address.cluster));
  if (!entry?.value?.length) await bucket.put(key, utf8(id), entry?.revision ?? 0);
  return [id, address.name, shardCountOf(address), await checkIsRestored(broker, address)].join(' ');
};
