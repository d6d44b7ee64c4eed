/**
 * Opens the storage of one definition (a named kind of actor) that many processes share through a broker. It assembles
 * the records in the commit log, the dead letters and the history.
 */

import type { BusRandom } from '../../bus/bus.ts';
import type { Clock } from '../../timing/clock.ts';
import type { ActorStorage, DeadLetterLog, StorageObserver } from '../actorStorage.ts';
import type { Broker } from '../broker.ts';
import { describeDeadLetterStream, historyOf, shardNames } from '../commitLog/names.ts';
import { LayoutRegistry, usesCommitLog } from '../commitLog/registry.ts';
import { retry } from '../retry.ts';
import { SharedDeadLetterLog } from './deadLetterLog.ts';
import { SharedHistoryLog } from './historyLog.ts';
import { type ActorAddress, lettersOf, shardCountOf, shardOf } from './layout.ts';
import { Shards } from './ownership/shards.ts';
import { forcedDeletion } from './space/forcedDeletion.ts';

export { checkIsRestored } from './restoreMarkers.ts';

interface Retention {
  readonly maxAgeMs: number;
  /** Whether this process also deletes the segments that are older. */
  readonly updates: boolean;
}

export interface SharedStorageOptions {
  readonly broker: Broker;
  readonly address: ActorAddress;
  readonly clock: Clock;
  readonly random: Pick<BusRandom, 'bytes'>;
  readonly observer: StorageObserver;
  readonly history?: Retention | undefined;
  /** The shard count of a new definition. */
  readonly shards?: number | undefined;
  /** A number that changes with every restore of a backup, as returned by `checkIsRestored`. */
  readonly restoreGeneration?: number;
}

const openTimeoutMs = 20_000;

/** @throws LayoutUnavailableError, BrokerError */
export const createSharedActorStorage = async ({
  history,
  shards,
  restoreGeneration,
  ...settings
}: SharedStorageOptions): Promise<ActorStorage> => {
  const { broker, clock, observer } = settings;
  const storedShardCount = await new LayoutRegistry(broker, settings.address, clock).resolve(shards);
  const address = { ...settings.address, shardCount: broker.shardCount, storedShardCount };
  const options = { ...settings, address };
  if (shards !== undefined && shards !== shardCountOf(address))
    observer.shardCountDiffers?.(shardCountOf(address), shards);
  // All definitions of a namespace share the history stream, so it has no age limit. The shards' owners expire this
  // definition's segments after `historyMs` instead.
  const historyMs = history?.updates ? history.maxAgeMs : undefined;
  return {
    deadLetters: new SharedDeadLetterLog(broker, describeDeadLetterStream(address), clock, restoreGeneration),
    history: new SharedHistoryLog(broker, historyOf(address), clock, { createsStream: history !== undefined }),
    deleteFreeingSpace: forcedDeletion(options, (token) => {
      const { records, record } = shardNames(address, shardOf(token, address));
      return { stream: records.name, subject: record(token) };
    }),
    join: (joinOptions) => Shards.join({ ...options, ...joinOptions, historyMs }),
  };
};

/** Opens a singleton's dead-letter log, which it shares with any keyed actors of the same name. */
export const singletonDeadLetters = async (
  broker: Broker,
  address: ActorAddress,
  clock: Clock,
  restoreGeneration?: number,
): Promise<DeadLetterLog> => {
  const registry = new LayoutRegistry(broker, address, clock);
  const isInCommitLog = usesCommitLog(await retry(() => registry.state(), { clock, withinMs: openTimeoutMs }));
  return new SharedDeadLetterLog(
    broker,
    isInCommitLog ? describeDeadLetterStream(address) : lettersOf(address),
    clock,
    restoreGeneration,
  );
};
