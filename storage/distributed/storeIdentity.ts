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

type IdentityContext = Pick<LayoutContext, 'broker' | 'address' | 'random'>;

/** @throws BrokerError `conflict` if another process has created the id at the same time */
const readOrCreateId = async ({ broker, address, random }: IdentityContext): Promise<string> => {
  const name = actorsBucket(address.cluster);
  const bucket = new Bucket(broker, name);
  const entry = await bucket.get(key).catch(undefinedIfMissing);
  if (entry?.value?.length) return fromUtf8(entry.value);
  const id = randomId(random);
  await broker.createBucket(name);
  await bucket.put(key, utf8(id), entry?.revision ?? 0);
  return id;
};

/**
 * Returns text that changes when the store is recreated, restored or resharded.
 * @throws RestoreUnfinishedError, BrokerError
 */
export const readStoreIdentity = async (context: IdentityContext): Promise<string> => {
  const { broker, address } = context;
  const [id, restoreGeneration] = await Promise.all([readOrCreateId(context), checkIsRestored(broker, address)]);
  return [id, address.name, shardCountOf(address), restoreGeneration].join(' ');
};
