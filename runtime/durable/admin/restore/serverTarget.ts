/**
 * Restores a backup of actors to a NATS server. Only the backup's namespaces are read and changed.
 *
 * Here, `actor` is the name of an actor definition, including its namespace, and a *token* is one actor's escaped key.
 * A *loss* is a stream or subject (its *source*) whose acknowledged writes the server no longer has.
 * An `Inventory` lists what a backup or a server contains. A *marker* is a stored note that a restore is unfinished,
 * which keeps applications from starting.
 */
import { ownValue } from '../../../../protocol/ownValue.ts';
import type { ActorStorage, DeadLetterLog, SingletonItem, StoredItem } from '../../../../storage/actorStorage.ts';
import { type Broker, BrokerError, undefinedIfMissing } from '../../../../storage/broker.ts';
import { parseLegacyStream } from '../../../../storage/commitLog/legacyStreams.ts';
import * as commitLogNames from '../../../../storage/commitLog/names.ts';
import {
  checkCanRunKeyedActors,
  checkIsMigrated,
  LayoutRegistry,
  readyState,
  registeredStates,
  usesCommitLog,
} from '../../../../storage/commitLog/registry.ts';
import { reshard } from '../../../../storage/commitLog/resharding.ts';
import { createSharedActorStorage, singletonDeadLetters } from '../../../../storage/distributed/actorStorage.ts';
import { Bucket } from '../../../../storage/distributed/bucket.ts';
import { readClaims } from '../../../../storage/distributed/claims.ts';
import * as layout from '../../../../storage/distributed/layout.ts';
import { affects, type DataLoss, findDataLosses, sharedStreamsOwner } from '../../../../storage/distributed/losses.ts';
import { RestoreMarkers } from '../../../../storage/distributed/restoreMarkers.ts';
import { stateKey } from '../../../../storage/distributed/singleton/singletonRecord.ts';
import { SingletonStore } from '../../../../storage/distributed/singleton/singletonStore.ts';
import { tombstoneHeader } from '../../../../storage/distributed/space/tombstones.ts';
import type { Spool } from '../../../../storage/distributed/stateCopies.ts';
import { findRunningActors, readSharedItems } from '../../../../storage/distributed/storedItems.ts';
import type { RestoreMarker } from '../../../../storage/restoreMarker.ts';
import { isRemnant } from '../../record.ts';
import { singletonBytesMax, toSingletonRecord } from '../../singleton/compat.ts';
import { prepareSingletonRestore, type SingletonRestoreData } from '../restoredInbox.ts';
import { clusterOf, openServer } from '../stores.ts';
import { Inventory } from './inventory.ts';
import {
  ActorsRunningError,
  ignore,
  noopStorageObserver,
  type RestoreSettings,
  type RestoreTarget,
  UnsuitableTargetError,
  waitForOwnership,
} from './target.ts';

/**
 * Effectively unlimited, because an inbox may still be full of old events that the restore skips. The next process that
 * runs the singleton sets the real capacity.
 */
const inboxCapacity = 1_000_000_000;
/** A provisional history retention of one year. The first process that runs the actors sets its own `historyMs`. */
const history = { maxAgeMs: 365 * 86_400_000, updates: false };
/** The space in a message for its headers and for the framing of a record. */
const framingBytes = 1_500;
const noData = new Uint8Array();

/** `survey` needs a record's data only to recognise the remnant of a deleted actor, so all other data is dropped. */
const retainOnlyRemnants: Spool = (data) => {
  const copy = isRemnant(data) ? Uint8Array.from(data) : noData;
  return () => copy;
};

const bytesOf = (entries: SingletonItem['entries']): number =>
  Object.entries(entries).reduce((sum, [key, { length }]) => sum + key.length + length, 0);

export class ServerTarget implements RestoreTarget {
  readonly close: () => void;
  readonly #broker: Broker;
  readonly #settings: RestoreSettings;
  readonly #backup: Inventory;
  readonly #cluster: string;
  readonly #markers: RestoreMarkers;
  readonly #addresses = new Map<string, layout.ActorAddress>();
  #shardCounts: RestoreMarker['shardCounts'] = {};

  private constructor(broker: Broker, close: () => void, settings: RestoreSettings, backup: Inventory) {
    this.close = close;
    this.#broker = broker;
    this.#settings = settings;
    this.#backup = backup;
    this.#cluster = clusterOf(settings.login);
    this.#markers = new RestoreMarkers(broker, this.#cluster);
  }

  static async open(settings: RestoreSettings, backup: Inventory): Promise<ServerTarget> {
    const { broker, close } = settings.broker
      ? { broker: settings.broker, close: ignore }
      : await openServer(settings.location, settings.login, 'restore', settings.clock);
    return new ServerTarget(broker, close, settings, backup);
  }

  /** A server stores each definition under the same name as the backup. */
  nameOf(actor: string): string {
    return actor;
  }

  #addressOf(name: string): layout.ActorAddress {
    return { cluster: this.#cluster, name };
  }

  readonly #isInScope = (actor: string): boolean => this.#backup.namespaces.includes(layout.namespaceOf(actor));

  /** @throws if the backup does not fit the server, or if processes are running actors that the restore would change */
  async check(): Promise<void> {
    const { location, clock, replaces } = this.#settings;
    const { maxPayload } = this.#broker;
    await checkCanRunKeyedActors(this.#broker, this.#cluster, this.#backup.shardedActors);
    if (replaces) await checkIsMigrated(this.#broker, this.#cluster, this.#isInScope);
    for (const [actor, { singletons, itemBytesMax }] of this.#backup.definitions) {
      if (singletons.size > 1)
        throw new UnsuitableTargetError(
          location,
          `it has states of '${actor}' under several system names (${[...singletons.keys()].join(', ')}), and a server holds only one`,
        );
      const singletonBytes = Math.max(0, ...[...singletons.values()].map(bytesOf));
      const bytes = Math.max(itemBytesMax, singletonBytes);
      if (bytes + framingBytes > maxPayload || singletonBytes > singletonBytesMax)
        throw new UnsuitableTargetError(
          location,
          `'${actor}' has a record of ${bytes} bytes, which does not fit into a message (max_payload is ${maxPayload})`,
        );
    }
    const otherActors = replaces ? [...(await registeredStates(this.#broker, this.#cluster)).keys()] : [];
    const actors = new Set([...this.#backup.definitions.keys(), ...otherActors.filter(this.#isInScope)]);
    const addresses = [...actors].map((name) => this.#addressOf(name));
    const [runningActor] = await findRunningActors(this.#broker, addresses, clock);
    if (runningActor !== undefined) throw new ActorsRunningError(location, runningActor);
  }

  readMarkers(): Promise<readonly RestoreMarker[]> {
    return this.#markers.find(this.#backup.namespaces);
  }

  writeMarker(marker: RestoreMarker | undefined): Promise<void> {
    return this.#markers.set(this.#backup.namespaces, marker);
  }

  /** Returns the losses that this restore covers. With `accepts`, it also makes their streams writable again. */
  async #findLosses({ accepts }: { readonly accepts: boolean }) {
    const options = { broker: this.#broker, cluster: this.#cluster, clock: this.#settings.clock };
    const definitions = [...this.#backup.definitions.keys()];
    const isRestored = (loss: DataLoss): boolean =>
      definitions.some((actor) => affects(loss, this.#addressOf(actor))) ||
      (this.#settings.replaces && loss.actor !== sharedStreamsOwner && this.#isInScope(loss.actor));
    const losses = (await findDataLosses(options)).filter(isRestored);
    const actors = [
      ...definitions,
      ...losses.map(({ actor }) => actor).filter((actor) => actor !== sharedStreamsOwner),
    ];
    if (accepts && losses.length > 0) await findDataLosses({ ...options, actors, accepts });
    return losses;
  }

  /** Returns the lost sources of each definition in the backup, or undefined if the server has lost nothing. */
  async findLosses(): Promise<RestoreMarker['lostSources']> {
    const losses = await this.#findLosses({ accepts: false });
    if (losses.length === 0) return undefined;
    const sourcesOf = async (actor: string): Promise<string[]> => {
      const sources = losses.filter((loss) => affects(loss, this.#addressOf(actor))).map(({ error }) => error.source);
      // Losses of dead-letter and history streams are not tracked. One that was lost is missing, or has never been
      // written to since an application recreated it.
      for (const name of Object.values(await this.#sideStreamsOf(actor)))
        if (!(await this.#broker.stream(name).state().catch(undefinedIfMissing))?.lastSeq) sources.push(name);
      return sources;
    };
    const lostSources: Record<string, string[]> = {};
    for (const actor of this.#backup.definitions.keys()) lostSources[actor] = await sourcesOf(actor);
    return lostSources;
  }

  /** Returns a definition's address with its stored shard count. */
  async #resolveAddress(actor: string) {
    const known = this.#addresses.get(actor);
    if (known !== undefined) return known;
    const registry = new LayoutRegistry(this.#broker, this.#addressOf(actor), this.#settings.clock);
    const address = {
      ...this.#addressOf(actor),
      shardCount: this.#broker.shardCount,
      storedShardCount: await registry.storedShardCount(),
    };
    if (usesCommitLog(await registry.state())) this.#addresses.set(actor, address);
    return address;
  }

  /** Whether the backup has nothing of keyed actors under this name, whose dead letters are then a singleton's. */
  #lacksKeyedActors(actor: string): boolean {
    const definition = this.#backup.definitions.get(actor);
    return definition === undefined || (definition.singletons.size > 0 && !this.#backup.shardedActors.includes(actor));
  }

  /** Returns the names of a definition's streams for dead letters (`letter`) and history (`past`). */
  async #sideStreamsOf(actor: string): Promise<{ readonly letter: string; readonly past: string }> {
    const address = this.#addressOf(actor);
    const state = await new LayoutRegistry(this.#broker, address, this.#settings.clock).state();
    const hasOwnStream = this.#lacksKeyedActors(actor) && !usesCommitLog(state);
    const letters = hasOwnStream ? layout.lettersOf(address) : commitLogNames.describeDeadLetterStream(address);
    return { letter: letters.config.name, past: commitLogNames.historyOf(address).config.name };
  }

  /** Runs before the first write. It makes the streams with losses writable again, and sets the shard counts. */
  async prepare({ shardCounts }: RestoreMarker): Promise<void> {
    const { clock, random } = this.#settings;
    const broker = this.#broker;
    this.#shardCounts = shardCounts;
    await this.#findLosses({ accepts: true });
    await (await readClaims(new Bucket(broker, layout.actorsBucket(this.#cluster)))).add(this.#backup.claims);
    for (const [actor, shardCount] of Object.entries(shardCounts)) {
      const address = this.#addressOf(actor);
      const state = await new LayoutRegistry(broker, address, clock).state();
      const isUnchanged = state === readyState(undefined) && shardCount === layout.hashSlotCount;
      if (usesCommitLog(state) && !isUnchanged) await reshard({ broker, address, clock, random }, shardCount);
    }
  }

  /** Lists what the server already has of the backup's definitions or, with `replaces`, of its namespaces. */
  survey(): Promise<Inventory> {
    const { replaces, clock } = this.#settings;
    const includes = replaces ? this.#isInScope : (actor: string) => this.#backup.definitions.has(actor);
    return Inventory.of(readSharedItems(this.#broker, this.#cluster, clock, { spool: retainOnlyRemnants, includes }));
  }

  /** Whether a backup item was in one of the lost `sources`, and is therefore a candidate for repair. */
  async wasLost({ kind, actor, name: token }: StoredItem, sources: readonly string[]): Promise<boolean> {
    if (sources.length === 0) return false;
    if (kind === 'letter' || kind === 'past') return sources.includes((await this.#sideStreamsOf(actor))[kind]);
    if (kind === 'singleton') {
      const bucket = new Bucket(this.#broker, layout.actorsBucket(this.#cluster));
      const sideStreams = Object.values(await this.#sideStreamsOf(actor));
      const state = await bucket.get(stateKey(this.#addressOf(actor))).catch(undefinedIfMissing);
      return state?.value === undefined && sources.some((source) => !sideStreams.includes(source));
    }
    const address = await this.#resolveAddress(actor);
    const shard = layout.shardOf(token, address);
    const names = commitLogNames.shardNames(address, shard);
    const shardSources = [names.records.name, names.logs.name, names.logSource, names.checkpointSource];
    // `check` has found no records in the old layout, so if one of their streams was lost, all of them were.
    const heldRecord = (source: string): boolean =>
      shardSources.includes(source) || parseLegacyStream(this.#cluster, source)?.kind === 'record';
    if (!sources.some(heldRecord)) return false;
    const message = await this.#broker.stream(names.records.name).last(names.record(token)).catch(undefinedIfMissing);
    // A tombstone shows that the actor was deliberately deleted.
    return message?.header(tombstoneHeader) === undefined;
  }

  /** A singleton needs no commit log, so it can be restored to servers that cannot run one. */
  async openSingletonDeadLetters(actor: string): Promise<DeadLetterLog | undefined> {
    if (!this.#lacksKeyedActors(actor)) return undefined;
    return singletonDeadLetters(this.#broker, this.#addressOf(actor), this.#settings.clock);
  }

  openStorage(actor: string): Promise<ActorStorage> {
    const { clock, random } = this.#settings;
    return createSharedActorStorage({
      broker: this.#broker,
      address: this.#addressOf(actor),
      clock,
      random,
      history,
      shards: ownValue(this.#shardCounts, actor) ?? this.#backup.get(actor).shardCount,
      observer: noopStorageObserver,
    });
  }

  /** In a database, all singletons share the entries of `world.store`. On a server, each gets a copy if it fits. */
  writeSingleton(item: StoredItem, restoreId: string): Promise<void> {
    const { entries, inbox } = prepareSingletonRestore(item, restoreId, { hasInbox: true });
    const sharedEntries = [...(this.#backup.entries ?? [])].filter(([, { length }]) => length > 0);
    const allEntries = { ...Object.fromEntries(sharedEntries), ...entries };
    const fits = bytesOf(allEntries) < Math.min(singletonBytesMax, this.#broker.maxPayload) / 2;
    if (!fits && sharedEntries.length > 0)
      this.#settings.onWarning?.(
        `the entries of world.store are too large for the singleton '${item.actor}', and were left out`,
      );
    return this.#replaceSingleton(item.actor, { entries: fits ? allEntries : entries, inbox });
  }

  deleteSingleton(actor: string): Promise<void> {
    return this.#replaceSingleton(actor, { entries: {}, inbox: [] });
  }

  async #replaceSingleton(actor: string, { entries, inbox }: SingletonRestoreData): Promise<void> {
    const { clock, random } = this.#settings;
    const store = await SingletonStore.open({
      broker: this.#broker,
      address: this.#addressOf(actor),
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
      await waitForOwnership(this.#settings, actor, () => store.isHeld || undefined);
      const claim = await store.claim('replace');
      const name = layout.withoutNamespace(actor);
      await claim.commit({
        ...toSingletonRecord(name, { key: name, senders: {}, entries }),
        // The backup has its own copy of the queued events, so those in the inbox are skipped.
        handled: await store.lastQueued(),
      });
      for (const { id, data } of inbox) {
        const outcome = await store.enqueue(data, { id });
        if (typeof outcome === 'string')
          throw new BrokerError(
            'unavailable',
            `a queued event of '${actor}' was not restored (${outcome}): repeat the restore`,
          );
      }
    } finally {
      await store.close();
    }
  }

  /** A server has no `world.store`. This only warns if no singleton has received a copy of the backup's entries. */
  writeEntries(): void {
    const count = this.#backup.entries?.size ?? 0;
    if (count > 0 && ![...this.#backup.definitions.values()].some(({ singletons }) => singletons.size > 0))
      this.#settings.onWarning?.(`${count} entries of world.store were left out, because they belong to a database`);
  }
}
