/**
 * A folder of backup files. Each file is written atomically and is readable only by its owner.
 *
 * A backup is a SQLite file followed by the line `isochron-sha512 <hex>`, with the hash of everything before that line.
 * SQLite ignores it, so the file remains a database, and copying the file also copies its checksum. Releases up to 0.9
 * wrote no such line. Their files consist of whole pages, so the size tells the two apart even if the line is damaged.
 */
import { createReadStream, existsSync, mkdirSync, readdirSync, renameSync, rmSync, statSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { toHex } from '../../protocol/bytes.ts';
import { createSha512 } from '../../protocol/crypto.ts';
import type { Hasher } from '../../protocol/cryptoTypes.ts';
import { errorText } from '../../protocol/errors.ts';
import type { Clock } from '../../timing/clock.ts';
import { StoreError } from '../errors.ts';
import type { Tables } from '../store.ts';
import { syncFolder } from './bulkFile.ts';
import { removeTempCopy, tempCopyPath } from './database.ts';
import { openTables } from './tables.ts';

const ownerOnlyFileMode = 0o600;
const ownerOnlyFolderMode = 0o700;
const temporarySuffix = '.new';

/** Every page size of SQLite is a multiple of this. */
const pageBytesMin = 512;

const checksumLine = (hash: Hasher): Buffer => Buffer.from(`isochron-sha512 ${toHex(hash.digest())}\n`);

async function* withChecksum(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  const hash = createSha512();
  for await (const chunk of chunks) {
    hash.update(chunk);
    yield chunk;
  }
  yield checksumLine(hash);
}

const damagedError = (file: string, reason: string): StoreError =>
  new StoreError('STORE_UNREADABLE', file, `the backup is damaged (${reason}); use another one. Nothing was changed`);

/** Yields the database in a backup. @throws StoreError at the end if the checksum does not match */
async function* readVerified(file: string): AsyncGenerator<Uint8Array> {
  const { size } = statSync(file);
  const databaseBytes = size - (size % pageBytesMin);
  // SQLite would open an empty file as a new database.
  if (databaseBytes === 0) throw damagedError(file, 'it is truncated');
  const hash = createSha512();
  for await (const chunk of createReadStream(file, { end: databaseBytes - 1 })) {
    hash.update(chunk);
    yield chunk;
  }
  const rest: Buffer[] = await createReadStream(file, { start: databaseBytes }).toArray();
  if (rest.length > 0 && !Buffer.concat(rest).equals(checksumLine(hash)))
    throw damagedError(file, 'its checksum does not match');
}

export interface Backups {
  /** Returns the names of the backups, sorted. */
  names(): readonly string[];
  write(name: string, chunks: AsyncIterable<Uint8Array>): Promise<void>;
  read(name: string): AsyncIterable<Uint8Array>;
  /**
   * Verifies a backup and opens a scratch copy of it, which may be read and changed. `close` deletes the copy.
   * @throws StoreError
   */
  open(name: string, schema: readonly string[]): Promise<Tables>;
  remove(name: string): void;
}

/** Deletes the incomplete backups and scratch copies of a killed process, which may contain secret shares. */
export const removeUnfinishedBackups = (folder: string): void => {
  for (const name of existsSync(folder) ? readdirSync(folder) : [])
    if (/(?:\.sqlite|^opened)\.new(?:-\w+)?$/.test(name)) rmSync(join(folder, name), { force: true });
};

export const openBackups = (folder: string, clock: Pick<Clock, 'after'>): Backups => ({
  names: () =>
    existsSync(folder)
      ? readdirSync(folder)
          .filter((name) => !name.includes(temporarySuffix))
          .sort()
      : [],
  write: async (name, chunks) => {
    mkdirSync(folder, { recursive: true, mode: ownerOnlyFolderMode });
    const file = join(folder, name);
    await writeFile(`${file}${temporarySuffix}`, withChecksum(chunks), { mode: ownerOnlyFileMode, flush: true });
    renameSync(`${file}${temporarySuffix}`, file);
    syncFolder(folder);
    // The folder itself may be new.
    syncFolder(dirname(folder));
  },
  read: (name) => createReadStream(join(folder, name)),
  open: async (name, schema) => {
    const scratchFile = join(folder, 'opened');
    // This also removes a copy left behind by a killed process.
    const remove = (): void => removeTempCopy(scratchFile);
    remove();
    try {
      await writeFile(tempCopyPath(scratchFile), readVerified(join(folder, name)), { mode: ownerOnlyFileMode });
      const tables = openTables(tempCopyPath(scratchFile), { clock, schema });
      const close = tables.close.bind(tables);
      // Unlike the check on opening, this also compares the tables with their indexes, for a file without a checksum.
      const damage = await tables.findDamage().catch(errorText);
      if (damage !== undefined) {
        close();
        throw damagedError(join(folder, name), damage);
      }
      return Object.assign(tables, {
        close: () => {
          close();
          remove();
        },
      });
    } catch (error) {
      remove();
      throw error;
    }
  },
  remove: (name) => rmSync(join(folder, name), { force: true }),
});
