/**
 * Renames a device's corrupt SQLite store so that the device can start with a new one. Validators must not do this,
 * because with an empty store they could claim a term or cast a ledger vote a second time.
 */
import { existsSync, renameSync, statSync } from 'node:fs';
import { dirname } from 'node:path';
import { StoreError } from '../../storage/errors.ts';
import { syncFolder } from '../../storage/sqlite/bulkFile.ts';
import { openStore } from '../../storage/sqlite/store.ts';
import { systemCodeOf } from '../errors.ts';
import { quarantinePath } from './emptiedFiles.ts';

/** The smallest possible SQLite file, in bytes. */
const databaseBytesMin = 512;

/** Checks whether a store's content is lost. A store written by a newer release also fails to open, but is intact. */
const isStoreLost = (file: string): boolean => {
  if (!existsSync(file) && !existsSync(`${file}-wal`)) return false;
  try {
    openStore(file).close();
    return false;
  } catch (error) {
    if (!(error instanceof StoreError)) throw error;
    // The node reports other failures when it opens the store itself.
    if (error.code !== 'STORE_UNREADABLE') return false;
    const bytes = statSync(file, { throwIfNoEntry: false })?.size ?? 0;
    return bytes < databaseBytesMin || /^SQLITE_(CORRUPT|NOTADB)/.test(systemCodeOf(error.cause));
  }
};

/** Renames the files of a store whose content is lost, and returns whether it did. */
export const quarantineLostStore = (file: string): boolean => {
  if (!isStoreLost(file)) return false;
  // Rename the database last, so that an interruption never pairs the old write-ahead log with a new database.
  for (const suffix of ['-wal', '-journal', '-bulk', ''])
    if (existsSync(file + suffix)) renameSync(file + suffix, quarantinePath(file) + suffix);
  syncFolder(dirname(file));
  return true;
};
