/** Selects the stored layout of a test's definitions. */

import { utf8 } from '../../../protocol/bytes.ts';
import type { Broker } from '../../../storage/broker.ts';
import type { LayoutName } from '../../../storage/commitLog/registry.ts';
import { type ActorAddress, actorsBucket, shardConfig } from '../../../storage/distributed/layout.ts';
import type { MemoryBrokerServer } from '../broker/brokerServer.ts';

export const layouts: readonly LayoutName[] = ['commit-log', 'stream-per-shard'];

/** A definition keeps the old layout if one of its old streams exists, and otherwise gets the commit log. */
export const selectLayout = async (layout: LayoutName, broker: Broker, address: ActorAddress): Promise<void> => {
  if (layout === 'stream-per-shard') await broker.createStream(shardConfig(address, 0));
};

/** Registers definitions as release 0.5 does, without a stored shard count. */
export const registerAsRelease05 = (server: MemoryBrokerServer, names: readonly string[]): void => {
  const bucket = actorsBucket('local');
  const states = Object.fromEntries(names.map((name) => [name, 'ready']));
  server.create({ name: `KV_${bucket}`, subject: `$KV.${bucket}.>`, maxPerSubject: 1 }, false);
  server.log(`KV_${bucket}`).append({ subject: `$KV.${bucket}.layout.=`, data: utf8(JSON.stringify(states)) });
};
