/** Assembles the storage ports of one definition on a broker, in the layout that its namespace uses. */

import type { BusRandom } from '../../bus/bus.ts';
import type { Clock } from '../../timing/clock.ts';
import type { ActorStorage, DeadLetterLog, StorageObserver } from '../actorStorage.ts';
import type { Broker } from '../broker.ts';
import { commitLog } from '../commitLog/commitLog.ts';
import * as commitLogNames from '../commitLog/names.ts';
import { LayoutRegistry } from '../commitLog/registry.ts';
import { retry } from '../retry.ts';
import { streamPerShard } from '../streamPerShard/streamPerShard.ts';
import { SharedDeadLetterLog } from './deadLetterLog.ts';
import { forcedDeletion } from './forcedDeletion.ts';
import { type Retention, SharedHistoryLog } from './historyLog.ts';
import { type ActorAddress, historyOf, lettersOf, recordSubject, shardOf, shardStream } from './layout.ts';
import { Shards } from './shards.ts';

export interface SharedStorageOptions {
  readonly broker: Broker;
  readonly address: ActorAddress;
  readonly clock: Clock;
  readonly random: Pick<BusRandom, 'bytes'>;
  readonly observer: StorageObserver;
  readonly history?: Retention | undefined;
}

const openMs = 20_000;

/** @throws LayoutUnavailableError, BrokerError */
export const createSharedActorStorage = async ({ history, ...given }: SharedStorageOptions): Promise<ActorStorage> => {
  const options = { ...given, address: { ...given.address, shardCount: given.broker.shardCount } };
  const { broker, address, clock } = options;
  if ((await new LayoutRegistry(broker, address, clock).resolve()) === 'stream-per-shard')
    return {
      deadLetters: new SharedDeadLetterLog(broker, lettersOf(address), clock),
      history: new SharedHistoryLog(broker, historyOf(address), clock, history),
      withRoomToDelete: forcedDeletion(options, (token) => ({
        stream: shardStream(address, shardOf(token, address)),
        subject: recordSubject(address, token),
      })),
      join: (joining) => Shards.join({ ...options, ...joining, layout: streamPerShard }),
    };
  const historyMs = history?.updates ? history.maxAgeMs : undefined;
  const unlimited = history && { maxAgeMs: Number.POSITIVE_INFINITY, updates: false };
  return {
    deadLetters: new SharedDeadLetterLog(broker, commitLogNames.lettersOf(address), clock),
    history: new SharedHistoryLog(broker, commitLogNames.historyOf(address), clock, unlimited),
    withRoomToDelete: forcedDeletion(options, (token) => {
      const { records, recordPrefix } = commitLogNames.shardNames(address, shardOf(token, address));
      return { stream: records.name, subject: recordPrefix + token };
    }),
    join: (joining) => Shards.join({ ...options, ...joining, layout: (context) => commitLog(context, historyMs) }),
  };
};

/** A singleton shares its dead letters with the keyed actors that have its name, if there are any. */
export const singletonDeadLetters = async (
  broker: Broker,
  address: ActorAddress,
  clock: Clock,
): Promise<DeadLetterLog> => {
  const registry = new LayoutRegistry(broker, address, clock);
  const isMoved = (await retry(() => registry.state(), { clock, withinMs: openMs })) === 'ready';
  return new SharedDeadLetterLog(broker, isMoved ? commitLogNames.lettersOf(address) : lettersOf(address), clock);
};
