/** Creates the commit-log streams that all actors of a namespace share, without hiding the loss of a deleted one. */
import { type Broker, isBrokerFailure, type StreamConfig } from '../broker.ts';
import { actorsBucket } from '../distributed/layout.ts';
import {
  loadAllWatermarks,
  StorageLostError,
  streamExists,
  type WatermarksOptions,
} from '../distributed/watermarks.ts';
import type { ShardNames } from './names.ts';

/**
 * Decides whether a stream may be created. If a watermark (the saved sequence number of an acknowledged write) shows
 * that the stream once held data, it is not recreated, so that an operator can restore it. Returns `skip` if the server
 * does not say whether such a stream exists.
 */
const planCreation = async (
  options: WatermarksOptions,
  name: string,
): Promise<'create' | 'skip' | StorageLostError> => {
  const { broker, address, clock } = options;
  const exists = await streamExists(options, name);
  if (exists === true) return 'create';
  for (const watermarks of (await loadAllWatermarks(broker, address.cluster, clock)).values()) {
    await watermarks.refresh();
    const mark = watermarks.acknowledgedSeq(name);
    if (mark > 0) return exists === false ? new StorageLostError(name, mark, undefined) : 'skip';
  }
  return 'create';
};

/**
 * Creates the streams in one batch, so that the account's limits admit all or none. If a stream with data has been
 * deleted, it stays missing and the error is returned.
 */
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

/**
 * Gives an unused record stream a first message, which looks like the end of a compaction.
 *
 * A power cut can corrupt a stream that nats-server has indexed while it was empty, as
 * `cluster/host/servers/staleIndexes.ts` explains. This message also protects the records on servers that others run.
 */
export const seedRecordStream = async (broker: Broker, { records, filler }: ShardNames): Promise<void> => {
  try {
    await broker.stream(records.name).append({ subject: filler, data: new Uint8Array() }, { lastSeq: 0 });
  } catch (error) {
    // Another owner may have been first, and a full store must not prevent a claim.
    if (!isBrokerFailure(error, 'conflict', 'full')) throw error;
  }
};
