/** A SQLite file with its real triggers, or the store in memory. Both outlive the processes that use them. */
import { cpSync, existsSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { readDatabaseItems } from '../../../../runtime/durable/admin/stores.ts';
import { toStoreKey } from '../../../../storage/embedded/partition.ts';
import { StoreError } from '../../../../storage/errors.ts';
import { createMemoryStore } from '../../../../storage/memory/store.ts';
import { openApplicationStore } from '../../../../storage/sqlite/store.ts';
import type { Store, StoreValue } from '../../../../storage/store.ts';
import { type FaultyStore, faultySqlite } from '../lives/stores.ts';
import { faults } from '../simulation/faults.ts';
import type { Surroundings } from '../simulation/service.ts';
import type { Commits } from './commits.ts';
import { pick } from './draws.ts';
import { restore, type Storage } from './storage.ts';

/** The medium of a store. */
interface Disk {
  store: Store;
  copy(): void;
  /** Replaces the store with the last copy, or with an empty one. */
  replace(source: 'copy' | 'nothing'): void;
  reopen(): void;
  close(): void;
}

const createSqliteDisk = (): Disk => {
  const directory = mkdtempSync(join(tmpdir(), 'isochron-test-'));
  const open = (): Store => openApplicationStore(join(directory, 'live', 'app.db'));
  const replaceFolder = (name: string, source: string): void => {
    rmSync(join(directory, name), { recursive: true, force: true });
    mkdirSync(join(directory, name));
    for (const file of ['app.db', 'app.db-wal'].filter((one) => existsSync(join(directory, source, one))))
      cpSync(join(directory, source, file), join(directory, name, file));
  };
  replaceFolder('live', 'nothing');
  const disk: Disk = {
    store: open(),
    copy: () => replaceFolder('copy', 'live'),
    replace: (source) => {
      disk.store.close();
      replaceFolder('live', source);
      disk.store = open();
    },
    reopen: () => {
      disk.store.close();
      disk.store = open();
    },
    close: () => {
      disk.store.close();
      rmSync(directory, { recursive: true });
    },
  };
  return disk;
};

const createMemoryDisk = (): Disk => {
  let store = createMemoryStore();
  let image = store.image();
  return {
    get store() {
      return store;
    },
    copy: () => (image = store.image()),
    replace: (source) => (store = createMemoryStore(source === 'copy' ? { image } : {})),
    reopen: () => {},
    close: () => store.close(),
  };
};

type Write = readonly [entries: Readonly<Record<string, StoreValue>>, deletedKeys: readonly string[]];

const writesByMethod = new Map<PropertyKey, (...args: never[]) => Write>([
  ['put', (key: string, value: StoreValue) => [{ [key]: value }, []]],
  ['putAll', (entries: Write[0]) => [entries, []]],
  ['delete', (key: string) => [{}, [key]]],
  ['deleteAll', (keys: Write[1]) => [{}, keys]],
  ['writeAll', (...write: Write) => write],
]);

/** Returns a view of the store that records its commits. `beforeWrite` may make a write fail. */
const observe = (store: Store, commits: Commits, beforeWrite: () => void): Store => {
  const prefix = toStoreKey('order', '');
  const record = (key: string, value?: StoreValue): void => {
    if (key.startsWith(prefix)) commits.add(key.slice(prefix.length), value as Uint8Array | undefined);
  };
  return new Proxy(store, {
    get: (_, name) => {
      const member: unknown = Reflect.get(store, name);
      if (typeof member !== 'function') return member;
      const toWrite = writesByMethod.get(name);
      return (...args: never[]) => {
        if (toWrite !== undefined) beforeWrite();
        const result = member.apply(store, args);
        const [entries = {}, deletedKeys = []] = toWrite?.(...args) ?? [];
        for (const key of deletedKeys) record(key);
        for (const [key, value] of Object.entries(entries)) record(key, value);
        return result;
      };
    },
  });
};

export const createLocalStorage = (
  kind: 'SQLite' | 'memory',
  surroundings: Surroundings,
  commits: Commits,
): Storage => {
  const { clock, random } = surroundings;
  const disk = kind === 'SQLite' ? createSqliteDisk() : createMemoryDisk();
  const latencyMs = pick(random, [0, 5, 40]);
  let flushes: FaultyStore | undefined;
  let failingUntilMs = 0;
  const restoreInto = (backup: Parameters<typeof restore>[0]) =>
    restore(backup, surroundings, { location: 'app.db', store: disk.store });
  const { kill, stop, pause, processClockJump } = faults;
  return {
    processNames: ['a'],
    readsInBulk: false,
    faults: {
      ...({ kill, stop, pause, processClockJump } as Storage['faults']),
      slowDisk: (_target, forMs) => flushes?.slow(forMs),
      failingDisk: (_target, forMs) => (failingUntilMs = clock.elapsed() + forMs),
    },
    operations: {
      restart: { pass: 'never', run: () => disk.reopen() },
      restore: { pass: 'allowed', run: restoreInto },
      move: {
        pass: 'allowed',
        run: (backup) => {
          disk.replace('nothing');
          return restoreInto(backup);
        },
      },
      'return to a copy': { pass: 'allowed', run: () => disk.replace('copy') },
    },
    attach: () => {
      let hasEnded = false;
      const observed = observe(disk.store, commits, () => {
        if (hasEnded || clock.elapsed() < failingUntilMs) throw new StoreError('STORE_FAILED', 'app.db', 'I/O error');
      });
      // The writes that a process has queued die with it.
      const diskClock = clock.clockOf();
      flushes = kind === 'SQLite' ? faultySqlite(diskClock, () => clock.elapsed(), latencyMs, observed) : undefined;
      const onEnd = (): void => {
        hasEnded = true;
        diskClock.after(1, () => diskClock.halt());
      };
      return { store: flushes?.store ?? observed, onEnd };
    },
    readItems: () => readDatabaseItems(disk.store),
    copyFiles: () => disk.copy(),
    close: () => disk.close(),
    mayReadStale: () => false,
    mayRepeat: () => false,
    mayHaveLostDeletion: () => false,
  };
};
