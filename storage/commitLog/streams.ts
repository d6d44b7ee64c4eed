/** Creates the streams that the definitions of a namespace share. */
import type { StreamConfig } from '../broker.ts';
import { actorsBucket } from '../distributed/layout.ts';
import {
  loadAllWatermarks,
  StorageLostError,
  streamExists,
  type WatermarksOptions,
} from '../distributed/watermarks.ts';

/** A stream that held data of any definition stays missing after a deletion, so that it can be restored. */
const planCreation = async (
  options: WatermarksOptions,
  name: string,
): Promise<'create' | 'skip' | StorageLostError> => {
  const { broker, address, clock } = options;
  const exists = await streamExists(options, name);
  if (exists === true) return 'create';
  for (const watermarks of (await loadAllWatermarks(broker, address.cluster, clock)).values()) {
    await watermarks.refresh();
    const mark = watermarks.markOf(name);
    if (mark > 0) return exists === false ? new StorageLostError(name, mark, undefined) : 'skip';
  }
  return 'create';
};

/** Creates the streams together, so that an account's limits admit all or none, and returns a loss that it found. */
export const createStreams = async (
  options: WatermarksOptions,
  configs: readonly StreamConfig[],
): Promise<StorageLostError | undefined> => {
  const { broker, address } = options;
  const plans = await Promise.all(configs.map(({ name }) => planCreation(options, name)));
  await Promise.all([
    broker.createBucket(actorsBucket(address.cluster)),
    ...configs.filter((_, index) => plans[index] === 'create').map((config) => broker.createStream(config)),
  ]);
  return plans.find((plan) => plan instanceof StorageLostError);
};
