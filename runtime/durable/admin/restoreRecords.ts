/** Writes the items of a backup to a database or a NATS server. */
import { randomId } from '../../../protocol/bytes.ts';
import { IsochronError } from '../../../protocol/errors.ts';
import type {
  ActorStorage,
  PageChanges,
  Partition,
  Placement,
  PlacementListener,
  StorageObserver,
  StoredItem,
} from '../../../storage/actorStorage.ts';
import { type Broker, BrokerError } from '../../../storage/broker.ts';
import { createSharedActorStorage } from '../../../storage/distributed/actorStorage.ts';
import { Bucket } from '../../../storage/distributed/bucket.ts';
import { actorsBucket, withoutNamespace } from '../../../storage/distributed/layout.ts';
import { findDataLosses } from '../../../storage/distributed/losses.ts';
import { stateKey } from '../../../storage/distributed/singleton/singletonRecord.ts';
import { SingletonStore } from '../../../storage/distributed/singleton/singletonStore.ts';
import { findRunningActors } from '../../../storage/distributed/storedItems.ts';
import { createLocalActorStorage } from '../../../storage/embedded/actorStorage.ts';
import { LocalSingletonStore } from '../../../storage/embedded/singletonStore.ts';
import { openApplicationStore } from '../../../storage/sqlite/store.ts';
import { canHavePages, pageToken } from '../../../storage/tokens.ts';
import type { Clock } from '../../../timing/clock.ts';
import { pollUntil } from '../../../timing/waiting.ts';
import type { Random } from '../../world/world.ts';
import { mayReferToPages, pageSlots } from '../activation/requests/storedRequests.ts';
import { keyOf, tryDecodeRecord } from '../record.ts';
import { toSingletonRecord } from '../singleton/compat.ts';
import { isActorState } from './backup.ts';
import { prepareSingletonRestore, type SingletonRestoreData } from './restoredInbox.ts';
import { clusterOf, isServerUrl, openServer, type ServerOptions } from './stores.ts';

export interface RestoreSettings {
  /** The server URL, or the path of a database. */
  readonly place: string;
  readonly login?: ServerOptions | undefined;
  /** An open broker to use instead of connecting to `place`. */
  readonly broker?: Broker;
  /** Whether existing actors are overwritten. */
  readonly replaces: boolean;
  readonly clock: Clock;
  readonly random: Random;
}

const keysShownMax = 5;
const batchSize = 500;
/**
 * Effectively unlimited, because an inbox may still be full of old events that the restore skips. The next process that
 * runs the singleton sets the real capacity.
 */
const inboxCapacity = 1_000_000_000;
const pollMs = 50;
/**
 * How long to wait for ownership of a partition or a lease. Acquiring it takes seconds, unless a running application
 * holds it.
 */
const claimTimeoutMs = 60_000;
/** A provisional history retention of one year. The first process that runs the actors sets its own `historyMs`. */
const historyMs = 365 * 86_400_000;

class ActorsExistError extends IsochronError {
  constructor(place: string, keys: readonly string[]) {
    const sampleKeys = keys.slice(0, keysShownMax).join(', ');
    super('STATES_THERE', 409, `${place} already has a state for ${keys.length} of these keys: ${sampleKeys}`, {
      details: { place, count: keys.length },
    });
  }
}

export class ActorsRunningError extends IsochronError {
  constructor(place: string, actor: string) {
    super('PROGRAMS_RUN', 409, `processes at ${place} are running '${actor}': stop them first`, { details: { actor } });
  }
}

/** The operations of a restore that differ between a SQLite database and a NATS server. */
interface RestoreTarget {
  /** @throws ActorsRunningError */
  checkStopped(actors: readonly string[]): Promise<void>;
  /** Makes the streams that have lost data writable again, and returns whether there were any. */
  acceptLosses?(actors: readonly string[]): Promise<boolean>;
  openStorage(actor: string): ActorStorage | Promise<ActorStorage>;
  hasSingleton(item: StoredItem): Promise<boolean>;
  writeSingleton(item: StoredItem, restoreId: string): Promise<void>;
  close(): void;
}

const ignore = (): void => {};
/** Storage failures need no logging here, because any that outlast their retries are thrown to the caller. */
const noopStorageObserver: StorageObserver = { failed: ignore, succeeded: ignore, ownershipChanged: ignore };
/** The restore owns partitions like any other process, but activates no actor. */
const noopPlacementListener: PlacementListener = {
  acquired: ignore,
  releasing: async () => {},
  lost: ignore,
  paused: ignore,
  resumed: ignore,
  requested: (_partition, _request, respond) => respond(),
};

/** Returns the number of restored actors. @param items reads the backup from its beginning */
export const restoreItems = async (
  items: () => AsyncIterable<StoredItem>,
  settings: RestoreSettings,
): Promise<number> => {
  const kindsByActor = new Map<string, Set<StoredItem['kind']>>();
  // The whole file is validated before anything is written.
  for await (const { actor, kind } of items())
    kindsByActor.set(actor, (kindsByActor.get(actor) ?? new Set()).add(kind));
  const target = isServerUrl(settings.place) ? await openServerTarget(settings) : openDatabaseTarget(settings);
  const restore = new RestoreOperation(target, settings);
  try {
    await target.checkStopped([...kindsByActor.keys()]);
    const hadDataLoss = await target.acceptLosses?.([...kindsByActor.keys()]);
    await Promise.all([...kindsByActor].map(([actor, itemKinds]) => restore.open(actor, itemKinds.has('record'))));
    if (hadDataLoss && !settings.replaces) return await restore.writeAll(restore.filterAbsentActors(items()));
    if (!settings.replaces) await restore.checkAbsent(items());
    return await restore.writeAll(items());
  } finally {
    await restore.close();
    target.close();
  }
};

class RestoreOperation {
  readonly #target: RestoreTarget;
  readonly #settings: RestoreSettings;
  readonly #storages = new Map<string, ActorStorage>();
  readonly #placements = new Map<string, Placement>();

  constructor(target: RestoreTarget, settings: RestoreSettings) {
    this.#target = target;
    this.#settings = settings;
  }

  async open(actor: string, hasRecords: boolean): Promise<void> {
    const storage = await this.#target.openStorage(actor);
    this.#storages.set(actor, storage);
    if (hasRecords)
      this.#placements.set(
        actor,
        await storage.join({ ownsPartitions: true, version: 1, listener: noopPlacementListener }),
      );
  }

  /** Returns a function that tells whether the target already has an item's actor. */
  async #createExistenceCheck(): Promise<(item: StoredItem) => boolean | Promise<boolean>> {
    const storedActors = new Set<string>();
    for (const [actor, { records }] of this.#placements)
      await records.scan({
        set: (token) => storedActors.add(`${actor}/${token}`),
        remove: (token) => storedActors.delete(`${actor}/${token}`),
      });
    return (item) =>
      item.kind === 'singleton' ? this.#target.hasSingleton(item) : storedActors.has(`${item.actor}/${item.name}`);
  }

  /**
   * Yields the states of the actors that the target lacks. Histories and dead letters are skipped, because they are in
   * separate streams and would be duplicated.
   */
  async *filterAbsentActors(items: AsyncIterable<StoredItem>): AsyncGenerator<StoredItem> {
    const exists = await this.#createExistenceCheck();
    for await (const item of items) if (isActorState(item) && !(await exists(item))) yield item;
  }

  async checkAbsent(items: AsyncIterable<StoredItem>): Promise<void> {
    const exists = await this.#createExistenceCheck();
    const existingKeys: string[] = [];
    for await (const item of items)
      if (isActorState(item) && (await exists(item)))
        existingKeys.push(item.kind === 'record' ? keyOf(item.name) : item.actor);
    if (existingKeys.length > 0) throw new ActorsExistError(this.#settings.place, existingKeys);
  }

  async writeAll(items: AsyncIterable<StoredItem>): Promise<number> {
    let count = 0;
    let records: StoredItem[] = [];
    for await (const item of items) {
      const storage = this.#storages.get(item.actor);
      const id = randomId(this.#settings.random);
      if (item.kind === 'past') await storage?.history.add(item.name, item.data);
      else if (item.kind === 'letter') await storage?.deadLetters.add(item.name, [{ id, data: item.data }]);
      else if (item.kind === 'singleton') await this.#target.writeSingleton(item, id);
      else records.push(item);
      if (isActorState(item)) count++;
      if (records.length < batchSize) continue;
      await Promise.all(records.map((record) => this.#commit(record)));
      records = [];
    }
    await Promise.all(records.map((record) => this.#commit(record)));
    return count;
  }

  async #commit({ actor, name: token, data, dueMs }: StoredItem): Promise<void> {
    const partition = await waitForOwnership(this.#settings, actor, () => this.#placements.get(actor)?.owned(token));
    const pages = this.#settings.replaces ? await findPageDeletions(partition, token) : undefined;
    await Promise.all(partition.commit([{ token, data, pages, dueMs }]));
  }

  async close(): Promise<void> {
    await Promise.all([...this.#placements.values()].map((placement) => placement.close()));
  }
}

/**
 * Returns deletions for the request table pages of the record that is being replaced. The restored record does not
 * refer to those pages, so they would otherwise outlive the actor.
 */
const findPageDeletions = async (partition: Partition, token: string): Promise<PageChanges | undefined> => {
  const oldRecord = canHavePages(partition, token) ? await partition.get(token) : undefined;
  if (oldRecord === undefined) return undefined;
  // Only an intact record can prove that it has no pages. For a damaged record, probe every slot.
  if (!mayReferToPages(oldRecord.data) && tryDecodeRecord(oldRecord.data) !== undefined) return undefined;
  const deletions = new Map<number, undefined>();
  for (const slot of pageSlots)
    if ((await partition.get(pageToken(token, slot))) !== undefined) deletions.set(slot, undefined);
  return deletions.size > 0 ? deletions : undefined;
};

const waitForOwnership = async <T>(
  { clock, place }: RestoreSettings,
  actor: string,
  find: () => T | undefined,
): Promise<T> => {
  const result = await pollUntil<T>(clock, find, { intervalMs: pollMs, timeoutMs: claimTimeoutMs });
  if (result === undefined) throw new ActorsRunningError(place, actor);
  return result;
};

/** Opens a SQLite database as the target. A database holds one service, so namespaces are stripped from actor names. */
const openDatabaseTarget = ({ place, clock, random }: RestoreSettings): RestoreTarget => {
  const store = openApplicationStore(place);
  return {
    // There is nothing to check: opening the database has already failed if another process is using it.
    checkStopped: async () => {},
    openStorage: (actor) =>
      createLocalActorStorage({ store, clock, random, name: withoutNamespace(actor), reporter: noopStorageObserver }),
    hasSingleton: async ({ actor, name: process }) =>
      store.keys('actor.').some((key) => key.replace(/\.done$/, '').endsWith(`${process}/${withoutNamespace(actor)}`)),
    writeSingleton: async (item, restoreId) => {
      const { actor, name: process } = item;
      const singleton = new LocalSingletonStore(store, `${process}/${withoutNamespace(actor)}`);
      singleton.read();
      singleton.write(prepareSingletonRestore(item, restoreId, { hasInbox: false }).entries);
    },
    close: () => store.close(),
  };
};

const openServerTarget = async (settings: RestoreSettings): Promise<RestoreTarget> => {
  const { place, clock, random } = settings;
  const { broker, close } = settings.broker
    ? { broker: settings.broker, close: ignore }
    : await openServer(place, settings.login, 'restore', clock);
  const bucket = actorsBucket(clusterOf(settings.login));
  const addressOf = (name: string) => ({ cluster: clusterOf(settings.login), name });
  const history = { maxAgeMs: historyMs, updates: false };
  return {
    checkStopped: async (actors) => {
      const [runningActor] = await findRunningActors(broker, actors.map(addressOf), clock);
      if (runningActor !== undefined) throw new ActorsRunningError(place, runningActor);
    },
    acceptLosses: async (actors) =>
      (await findDataLosses({ broker, cluster: clusterOf(settings.login), clock, actors, accepts: true })).length > 0,
    openStorage: (actor) =>
      createSharedActorStorage({
        broker,
        address: addressOf(actor),
        clock,
        random,
        history,
        observer: noopStorageObserver,
      }),
    hasSingleton: async ({ actor }) => {
      await broker.createBucket(bucket);
      return (await new Bucket(broker, bucket).get(stateKey(addressOf(actor))))?.value !== undefined;
    },
    writeSingleton: (item, restoreId) =>
      writeSharedSingleton(broker, settings, item.actor, prepareSingletonRestore(item, restoreId, { hasInbox: true })),
    close,
  };
};

const writeSharedSingleton = async (
  broker: Broker,
  settings: RestoreSettings,
  actor: string,
  { entries, inbox }: SingletonRestoreData,
) => {
  const { clock, random } = settings;
  const store = await SingletonStore.open({
    broker,
    address: { cluster: clusterOf(settings.login), name: actor },
    processName: 'restore',
    capacity: inboxCapacity,
    clock,
    random,
    observer: noopStorageObserver,
    onAcquired: ignore,
    onLost: ignore,
    onCommitted: ignore,
  });
  try {
    await waitForOwnership(settings, actor, () => store.isHeld || undefined);
    const claim = await store.claim('replace');
    const name = withoutNamespace(actor);
    await claim.commit({
      ...toSingletonRecord(name, { key: name, senders: {}, entries }),
      // The backup has its own copy of the queued events, so those in the inbox are skipped.
      handled: await store.lastQueued(),
    });
    for (const { id, data } of inbox) {
      const outcome = await store.enqueue(data, id);
      if (typeof outcome === 'string')
        throw new BrokerError(
          'unavailable',
          `a queued event of '${actor}' was not restored (${outcome}): repeat the restore with --replace`,
        );
    }
  } finally {
    await store.close();
  }
};
