/** Writes the stored formats of earlier releases. */

import { utf8 } from '../../../protocol/bytes.ts';
import type { StreamConfig } from '../../../storage/broker.ts';
import { type ActorAddress, actorsBucket, baseSubject, shardOf } from '../../../storage/distributed/layout.ts';
import type { MemoryBrokerServer } from '../broker/brokerServer.ts';

/** Describes a shard's stream in the layout with one stream per shard. */
export const legacyShardConfig = (address: ActorAddress, shard: number): StreamConfig => ({
  name: `isochron-${address.cluster}-keyed-${address.name}-${shard}`,
  subject: `${baseSubject(address)}.${shard}.>`,
  maxPerSubject: 1,
  allowsProvenReads: true,
});

export const legacyRecordSubject = (address: ActorAddress, token: string): string =>
  `${baseSubject(address)}.${shardOf(token, address)}.of.${token}`;

/** Registers definitions as release 0.5 does, without a stored shard count. */
export const registerAsRelease05 = (server: MemoryBrokerServer, names: readonly string[]): void => {
  const bucket = actorsBucket('local');
  const states = Object.fromEntries(names.map((name) => [name, 'ready']));
  server.create({ name: `KV_${bucket}`, subject: `$KV.${bucket}.>`, maxPerSubject: 1 }, false);
  server.log(`KV_${bucket}`).append({ subject: `$KV.${bucket}.layout.=`, data: utf8(JSON.stringify(states)) });
};
