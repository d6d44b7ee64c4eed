/** Runs the shared storage of a definition on the in-memory broker, without any actors. */

import { delay } from '../../../index.ts';
import { fromUtf8, utf8 } from '../../../protocol/bytes.ts';
import type { Partition, RecordChange } from '../../../storage/actorStorage.ts';
import { decodeEntry, encodeEntry } from '../../../storage/commitLog/logEntry.ts';
import { shardNames } from '../../../storage/commitLog/names.ts';
import { createSharedActorStorage } from '../../../storage/distributed/actorStorage.ts';
import type { ActorAddress } from '../../../storage/distributed/layout.ts';
import type { MemoryBrokerServer } from '../broker/brokerServer.ts';
import { type memoryNetwork, unobserved } from './memoryBroker.ts';

export const textOf = (data: Uint8Array | undefined): string | undefined => data && fromUtf8(data);
const ignore = (): void => {};

export const joinStorage = async (
  { clock: time, random, connect }: Pick<ReturnType<typeof memoryNetwork>, 'clock' | 'random' | 'connect'>,
  {
    name = 'order',
    ownsPartitions = true,
    historyMs = 3_600_000,
    keepMs = Number.POSITIVE_INFINITY,
    observer = unobserved,
  } = {},
) => {
  const clock = time.clockOf();
  const broker = connect(clock);
  const history = { maxAgeMs: historyMs, updates: true };
  const address = { cluster: 'local', name };
  const storage = await createSharedActorStorage({ broker, address, clock, random, history, observer });
  const listener = { acquired: ignore, releasing: async () => {}, lost: ignore, paused: ignore, resumed: ignore };
  const placement = await storage.join({
    ownsPartitions,
    version: 1,
    keepMs,
    listener: { ...listener, requested: ignore },
  });
  const partitionOf = async (token: string): Promise<Partition> => {
    while (placement.owned(token) === undefined) await delay(time, 20);
    return placement.owned(token) as Partition;
  };
  const index = new Map<string, string | undefined>();
  return {
    ...{ broker, clock, storage, placement, partitionOf },
    commit: async (token: string, text: string | undefined, more: Partial<RecordChange> = {}): Promise<void> => {
      const data = text === undefined ? undefined : utf8(text);
      await Promise.all((await partitionOf(token)).commit([{ token, data, dueMs: undefined, ...more }]));
    },
    read: async (token: string) => textOf((await (await partitionOf(token)).get(token))?.data),
    /** Updates this process's index of all records, and returns it. */
    scan: async () => {
      await placement.records.scan({
        set: (token, data) => index.set(token, textOf(data)),
        remove: (token) => index.delete(token),
      });
      return Object.fromEntries(index);
    },
    kill: (): void => {
      placement.kill();
      broker.close();
    },
  };
};

/** Stores another process's claim of a shard, which this process does not announce. */
export const appendClaim = (server: MemoryBrokerServer, address: ActorAddress, shard: number, owner: string): void => {
  const { logs, log: subject } = shardNames(address, shard);
  const log = server.log(logs.name);
  const newest = decodeEntry(log.last(subject)?.data ?? new Uint8Array());
  log.append({ subject, data: encodeEntry({ ...newest, index: newest.index + 1, owner, changes: [] }) });
};
