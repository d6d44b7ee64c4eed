/**
 * Reads the store of a process that may still be running. The store is copied first, because that process holds an
 * exclusive lock on it.
 *
 * SQLite changes the main file only during a checkpoint. If no checkpoint happens while the file and its write-ahead
 * log are copied, the copies are consistent. SQLite ignores a partly written last entry in the log.
 */
import {
  closeSync,
  existsSync,
  mkdtempSync,
  openSync,
  readdirSync,
  readSync,
  realpathSync,
  rmSync,
  statSync,
  truncateSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { copyUntilEof } from '../copyUntilEof.ts';
import { StoreError } from '../errors.ts';
import type { Store } from '../store.ts';
import { pauseRequestPath } from './checkpointPause.ts';
import { flushForeignLog } from './leftoverLog.ts';
import { openStore } from './store.ts';

const attemptsMax = 20;
/**
 * The files that are copied with the store. The rollback journal is needed if a migration has half written the main
 * file.
 */
const journalSuffixes = ['-wal', '-journal'];

/**
 * Opens a temporary copy of a store, and checks all of its pages. `close` deletes the copy.
 * @throws StoreError
 */
export const openStoreCopy = (file: string): Pick<Store, 'get' | 'getOr' | 'keys' | 'close'> => {
  if (!existsSync(file)) throw new StoreError('STORE_UNREADABLE', file, 'there is no such file');
  const directory = mkdtempSync(join(tmpdir(), 'isochron-copy-'));
  const remove = (): void => {
    process.off('exit', remove);
    removeCopy(directory);
  };
  // A command that is interrupted exits without closing the copy, which would keep data that is forgotten later.
  process.on('exit', remove);
  try {
    const copy = join(directory, 'store');
    // The write-ahead log is beside the target of a symbolic link.
    copyConsistently(realpathSync(file), copy);
    flushForeignLog(file);
    const store = openStore(copy);
    return {
      get: (key) => store.get(key),
      getOr: (key, ifDamaged) => store.getOr?.(key, ifDamaged),
      keys: (prefix) => store.keys(prefix),
      close: () => {
        store.close();
        remove();
      },
    };
  } catch (error) {
    remove();
    throw error;
  }
};

/**
 * Deletes the copy. libsql keeps the file open until its statements are garbage-collected, and Windows cannot delete an
 * open file. The files are therefore emptied first, so that no data stays behind there.
 */
const removeCopy = (directory: string): void => {
  if (!existsSync(directory)) return;
  for (const name of readdirSync(directory)) truncateSync(join(directory, name));
  try {
    rmSync(directory, { recursive: true });
  } catch (error) {
    if (process.platform !== 'win32') throw error;
  }
};

const logHeaderBytes = 32;

/**
 * Returns the write-ahead log's header, which changes when SQLite starts to overwrite the log and so invalidates a
 * copy.
 */
const readLogHeader = (file: string): string => {
  if (!existsSync(`${file}-wal`)) return '';
  const header = Buffer.alloc(logHeaderBytes);
  const descriptor = openSync(`${file}-wal`, 'r');
  try {
    readSync(descriptor, header);
    return header.toString('hex');
  } finally {
    closeSync(descriptor);
  }
};

/**
 * Asks the store's process to pause its checkpoints. Returns false if the folder is not writable, in which case the
 * copy has to fit between two checkpoints.
 */
const requestPause = (file: string): boolean => {
  try {
    closeSync(openSync(pauseRequestPath(file), 'a'));
    return true;
  } catch {
    return false;
  }
};

const copyConsistently = (file: string, copy: string): void => {
  const fingerprint = (): string => {
    const { mtimeNs, size } = statSync(file, { bigint: true });
    return `${mtimeNs} ${size} ${readLogHeader(file)}`;
  };
  let isPauseRequested = false;
  try {
    for (let attempt = 0; attempt < attemptsMax; attempt++) {
      isPauseRequested = requestPause(file);
      for (const suffix of journalSuffixes) rmSync(copy + suffix, { force: true });
      const fingerprintBefore = fingerprint();
      copyUntilEof(file, copy);
      for (const suffix of journalSuffixes) if (existsSync(file + suffix)) copyUntilEof(file + suffix, copy + suffix);
      if (fingerprint() === fingerprintBefore) return;
    }
  } finally {
    if (isPauseRequested) rmSync(pauseRequestPath(file), { force: true });
  }
  throw new StoreError('STORE_FAILED', file, 'it changes too often to be copied consistently: try again later');
};
