/**
 * The SQLite side of restoring a backup of actors. The restore itself (restoreRecords.ts) calls these methods, which
 * also exist for a NATS server. A database holds one service, so namespaces are stripped from definition names.
 *
 * An `Inventory` lists what a backup or a database contains. A *marker* is a stored note that a restore is unfinished,
 * which keeps applications from starting.
 */
import { existsSync } from 'node:fs';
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
import { StoreError } from '../../../../storage/errors.ts';
import { queueWrite, writeAlone } from '../../../../storage/queuedWrites.ts';
import { type RestoreMarker, restoreMarkerKey, restoreMarkerSchema } from '../../../../storage/restoreMarker.ts';
import { openApplicationStore } from '../../../../storage/sqlite/store.ts';
import type { Store } from '../../../../storage/store.ts';
import { toActorRecord } from '../../singleton/compat.ts';
import { prepareSingletonRestore } from '../restoredInbox.ts';
import { Inventory } from './inventory.ts';
import {
  ignore,
  noopStorageObserver,
  type RestoreSettings,
  type RestoreTarget,
  UnsuitableTargetError,
} from './target.ts';

/** @throws UnsuitableTargetError if two parts of the backup would get the same keys */
const checkForCollisions = (path: string, backup: Inventory): void => {
  const qualifiedNames = new Map<string, string>();
  /** The entries that singletons have written outside their own keys, which all end up in the same store. */
  const sharedEntries = new Map<string, { readonly writer: string; readonly entry: Uint8Array }>();
  for (const [qualifiedName, { records, singletons, letters }] of backup.definitions) {
    if (records.size + singletons.size + letters.size === 0) continue;
    const name = withoutNamespace(qualifiedName);
    const otherName = qualifiedNames.get(name);
    if (otherName !== undefined)
      throw new UnsuitableTargetError(
        path,
        `a database has no namespaces, so '${otherName}' and '${qualifiedName}' would overwrite each other. ` +
          'Restore it to a NATS server',
      );
    qualifiedNames.set(name, qualifiedName);
    for (const stored of singletons.values())
      for (const [key, entry] of Object.entries(toActorRecord(name, { handled: 0, entries: stored }).entries)) {
        if (isOwnKey(name, key)) continue;
        const other = sharedEntries.get(key);
        if (other !== undefined && compareBytes(other.entry, entry) !== 0)
          throw new UnsuitableTargetError(
            path,
            `singletons share one store there, but '${other.writer}' and '${qualifiedName}' ` +
              `have different values for '${key}'`,
          );
        sharedEntries.set(key, { writer: qualifiedName, entry });
      }
  }
};

/** The suffixes of a database file and of the files that belong to it. */
const storeFileSuffixes = ['', '-wal', '-shm', '-journal', '-owner', '-bulk', '-secrets'];
const applicationAdvicePattern = /; restore .* to start with an empty store/;

/** Rethrows an error. An unreadable store advises restoring a backup, which is of no use to a restore that failed. */
export const throwWithMoveAdvice = (error: unknown, file: string): never => {
  if (!(error instanceof StoreError) || error.code !== 'STORE_UNREADABLE') throw error;
  const cause = error.reason.replace(applicationAdvicePattern, '');
  const paths = storeFileSuffixes.map((suffix) => file + suffix).filter((path) => existsSync(path));
  const advice = `Move ${paths.join(', ')} to another directory, and then repeat this command`;
  throw new StoreError(
    error.code,
    file,
    `${cause}. A restore does not overwrite what it cannot read. ${advice}`,
    error,
  );
};

export class DatabaseTarget implements RestoreTarget {
  /** Returns the name under which the database stores a definition of the backup. */
  readonly nameOf = withoutNamespace;
  readonly keepsWriteOrder = true;
  readonly #settings: RestoreSettings;
  readonly #backup: Inventory;
  readonly #store: Store;

  /** @throws UnsuitableTargetError before the file is created, or StoreError if another process is using it */
  constructor(settings: RestoreSettings, backup: Inventory) {
    checkForCollisions(settings.location, backup);
    this.#settings = settings;
    this.#backup = backup;
    this.#store = settings.store ?? openApplicationStore(settings.location, { clock: settings.clock });
  }

  /** There is nothing left to check, because the constructor has rejected an unsuitable backup and a busy database. */
  async check(): Promise<void> {}

  async readMarkers(): Promise<readonly RestoreMarker[]> {
    const text = this.#store.get(restoreMarkerKey);
    return typeof text === 'string' ? [restoreMarkerSchema.parse(JSON.parse(text))] : [];
  }

  /** Marks the restore as unfinished, or as finished if `marker` is undefined. */
  async writeMarker(marker: RestoreMarker | undefined): Promise<void> {
    if (marker === undefined) this.#store.delete(restoreMarkerKey);
    // Any later restore covers the whole file, whatever its namespaces are.
    else this.#store.put(restoreMarkerKey, JSON.stringify({ ...marker, namespaces: [] }));
  }

  /** Only a server can lose part of its data, so a database has no losses to repair. */
  async findLosses(): Promise<undefined> {}

  /** Runs before the first write. It resets the deduplication of dead letters, because old events may fail again. */
  async prepare(): Promise<void> {
    clearDeadLetterIds(this.#store);
  }

  /** Lists what the database already contains. */
  survey(): Promise<Inventory> {
    const store = this.#store;
    async function* items(): AsyncGenerator<StoredItem> {
      yield* readLocalItems(store);
      yield* readApplicationEntries(store);
    }
    return Inventory.of(items());
  }

  /** Whether an item was in a lost part of the storage, which a database never has. */
  async wasLost(): Promise<boolean> {
    return false;
  }

  openStorage(name: string): ActorStorage {
    const { clock, random } = this.#settings;
    return createLocalActorStorage({ store: this.#store, clock, random, name, reporter: noopStorageObserver });
  }

  /** Replaces a singleton's entries with those of the backup. Its queued events get `restoreId` as their sender. */
  async writeSingleton(item: StoredItem, restoreId: string): Promise<void> {
    const { name: processName, actor: qualifiedName } = item;
    const singleton = this.#openSingleton(processName, withoutNamespace(qualifiedName));
    const { entries } = prepareSingletonRestore(item, restoreId, { hasInbox: false });
    await queueWrite(this.#store, (outcome) => singleton.write(entries, outcome));
  }

  async deleteSingleton(name: string, processName: string): Promise<void> {
    writeAlone((outcome) => this.#openSingleton(processName, name).write({}, outcome));
  }

  #openSingleton(processName: string, name: string): LocalSingletonStore {
    const singleton = new LocalSingletonStore(this.#store, `${processName}/${name}`);
    // Reading tells the store which entries exist, so that its next `write` deletes those that it is not given.
    singleton.read();
    return singleton;
  }

  /** Writes the application's own entries (`world.store`). If `replaces`, it deletes those that the backup lacks. */
  writeEntries(replaces: boolean): void {
    const store = this.#store;
    const { entries } = this.#backup;
    if (entries === undefined) return;
    // The entries of a cluster node include its secret keys and its term, which must not return to an earlier state.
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
