/**
 * Restores a backup of actors into a SQLite database. A database holds one service, so namespaces are stripped from
 * actor names. Only a server can lose part of its data, so the methods for such losses do nothing here.
 */
import { compareBytes } from '../../../../protocol/bytes.ts';
import type { ActorStorage, StoredItem } from '../../../../storage/actorStorage.ts';
import { withoutNamespace } from '../../../../storage/distributed/layout.ts';
import { createLocalActorStorage } from '../../../../storage/embedded/actorStorage.ts';
import { clearDeadLetterIds } from '../../../../storage/embedded/deadLetterLog.ts';
import { isOwnKey, LocalSingletonStore } from '../../../../storage/embedded/singletonStore.ts';
import { deleteAll } from '../../../../storage/embedded/storeAccess.ts';
import {
  isNodeStore,
  listApplicationKeys,
  readApplicationEntries,
  readLocalItems,
} from '../../../../storage/embedded/storedItems.ts';
import { decodeEntry } from '../../../../storage/entries.ts';
import { type RestoreMarker, restoreMarkerKey, restoreMarkerSchema } from '../../../../storage/restoreMarker.ts';
import { openApplicationStore } from '../../../../storage/sqlite/store.ts';
import type { Store } from '../../../../storage/store.ts';
import { toActorRecord } from '../../singleton/compat.ts';
import { prepareSingletonRestore } from '../restoredInbox.ts';
import { Summary } from './summary.ts';
import {
  ignore,
  noopStorageObserver,
  type RestoreSettings,
  type RestoreTarget,
  UnsuitableTargetError,
} from './target.ts';

/** @throws UnsuitableTargetError if two parts of the backup would get the same keys */
const checkForCollisions = (place: string, backup: Summary): void => {
  const actorsByName = new Map<string, string>();
  const entries = new Map<string, { readonly actor: string; readonly entry: Uint8Array }>();
  for (const [actor, { records, singletons, letters }] of backup.definitions) {
    if (records.size + singletons.size + letters.size === 0) continue;
    const name = withoutNamespace(actor);
    const otherActor = actorsByName.get(name);
    if (otherActor !== undefined)
      throw new UnsuitableTargetError(
        place,
        `a database has no namespaces, so '${otherActor}' and '${actor}' would overwrite each other. Restore it to a NATS server`,
      );
    actorsByName.set(name, actor);
    for (const stored of singletons.values())
      for (const [key, entry] of Object.entries(toActorRecord(name, { handled: 0, entries: stored }).entries)) {
        if (isOwnKey(name, key)) continue;
        const other = entries.get(key);
        if (other !== undefined && compareBytes(other.entry, entry) !== 0)
          throw new UnsuitableTargetError(
            place,
            `singletons share one store there, but '${other.actor}' and '${actor}' have different values for '${key}'`,
          );
        entries.set(key, { actor, entry });
      }
  }
};

export class DatabaseTarget implements RestoreTarget {
  readonly nameOf = withoutNamespace;
  readonly #settings: RestoreSettings;
  readonly #backup: Summary;
  readonly #store: Store;

  /** @throws UnsuitableTargetError before the file is created, or StoreError if another process is using it */
  constructor(settings: RestoreSettings, backup: Summary) {
    checkForCollisions(settings.place, backup);
    this.#settings = settings;
    this.#backup = backup;
    this.#store = settings.store ?? openApplicationStore(settings.place);
  }

  async check(): Promise<void> {}

  async readMarkers(): Promise<readonly RestoreMarker[]> {
    const text = this.#store.get(restoreMarkerKey);
    return typeof text === 'string' ? [restoreMarkerSchema.parse(JSON.parse(text))] : [];
  }

  async writeMarker(marker: RestoreMarker | undefined): Promise<void> {
    if (marker === undefined) this.#store.delete(restoreMarkerKey);
    // Any later restore covers the whole file, whatever its namespaces are.
    else this.#store.put(restoreMarkerKey, JSON.stringify({ ...marker, namespaces: [] }));
  }

  async findLosses(): Promise<undefined> {}

  async prepare(): Promise<void> {
    clearDeadLetterIds(this.#store);
  }

  survey(): Promise<Summary> {
    const store = this.#store;
    async function* items(): AsyncGenerator<StoredItem> {
      yield* readLocalItems(store);
      yield* readApplicationEntries(store);
    }
    return Summary.of(items());
  }

  async wasLost(): Promise<boolean> {
    return false;
  }

  openStorage(name: string): ActorStorage {
    const { clock, random } = this.#settings;
    return createLocalActorStorage({ store: this.#store, clock, random, name, reporter: noopStorageObserver });
  }

  async writeSingleton(item: StoredItem, restoreId: string): Promise<void> {
    const singleton = new LocalSingletonStore(this.#store, `${item.name}/${withoutNamespace(item.actor)}`);
    singleton.read();
    singleton.write(prepareSingletonRestore(item, restoreId, { hasInbox: false }).entries);
  }

  async deleteSingleton(actor: string, processName: string): Promise<void> {
    const singleton = new LocalSingletonStore(this.#store, `${processName}/${actor}`);
    singleton.read();
    singleton.write({});
  }

  writeEntries(replaces: boolean): void {
    const store = this.#store;
    const { entries } = this.#backup;
    if (entries === undefined) return;
    if (isNodeStore(store)) {
      if (entries.size > 0)
        this.#settings.onWarning?.(
          `${entries.size} entries of world.store were left out, because this is a node's store`,
        );
      return;
    }
    if (replaces)
      deleteAll(
        store,
        listApplicationKeys(store).filter((key) => !entries.has(key)),
      );
    const values = [...entries].flatMap(([key, entry]) => {
      // The backup has warned about an entry that was already damaged.
      const value = decodeEntry(key, entry, ignore);
      return value === undefined ? [] : [[key, value] as const];
    });
    store.putAll(Object.fromEntries(values));
  }

  close(): void {
    if (this.#settings.store === undefined) this.#store.close();
  }
}
