/** Selects the stored layout of a test's definitions. */
import type { Broker } from '../../../storage/broker.ts';
import type { LayoutName } from '../../../storage/commitLog/registry.ts';
import { type ActorAddress, shardConfig } from '../../../storage/distributed/layout.ts';

export const layouts: readonly LayoutName[] = ['commit-log', 'stream-per-shard'];

/** A definition keeps the old layout if one of its old streams exists, and otherwise gets the commit log. */
export const selectLayout = async (layout: LayoutName, broker: Broker, address: ActorAddress): Promise<void> => {
  if (layout === 'stream-per-shard') await broker.createStream(shardConfig(address, 0));
};
