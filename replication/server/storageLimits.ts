/** Compares a sync group's storage with the limits of its stream, its NATS account and its servers. */
import type { JetStreamAccountStats, StreamInfo } from '@nats-io/jetstream';
import { parseAccountLimits } from '../../storage/jetstream/accountLimits.ts';
import { nearlyFullFraction } from '../messages/hosting.ts';

const isNear = (usedBytes: number, limitBytes: number): boolean =>
  limitBytes > 0 && usedBytes > limitBytes * (1 - nearlyFullFraction);

export const isStorageNearlyFull = (
  account: JetStreamAccountStats,
  { config, state }: StreamInfo,
  serverBytesMax = Number.POSITIVE_INFINITY,
): boolean => {
  // A stream's size limit reserves no space against other streams, which can still fill the account or the server.
  if (isNear(state.bytes, config.max_bytes)) return true;
  const replicas = config.num_replicas;
  // An account's usage counts every replica.
  return isNear(account.storage, Math.min(parseAccountLimits(account, replicas).bytes, serverBytesMax * replicas));
};
