/** A folder of backup files. Each file is written atomically and is readable only by its owner. */
import { createReadStream, existsSync, mkdirSync, readdirSync, renameSync, rmSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Clock } from '../../timing/clock.ts';
import type { Tables } from '../store.ts';
import { syncFolder } from './bulkFile.ts';
import { removeTempCopy, tempCopyPath } from './database.ts';
import { openTables } from './tables.ts';

const ownerOnlyFileMode = 0o600;
const ownerOnlyFolderMode = 0o700;
const temporarySuffix = '.new';

export interface Backups {
  /** Returns the names of the backups, sorted. */
  names(): readonly string[];
  write(name: string, chunks: AsyncIterable<Uint8Array>): Promise<void>;
  read(name: string): AsyncIterable<Uint8Array>;
  /**
   * Opens a scratch copy of a backup, which may be read and changed. `close` deletes the copy.
   * @throws StoreError
   */
  open(name: string, schema: readonly string[]): Promise<Tables>;
  remove(name: string): void;
}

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
    await writeFile(`${file}${temporarySuffix}`, chunks, { mode: ownerOnlyFileMode, flush: true });
    renameSync(`${file}${temporarySuffix}`, file);
    syncFolder(folder);
  },
  read: (name) => createReadStream(join(folder, name)),
  open: async (name, schema) => {
    const scratchFile = join(folder, 'opened');
    // This also removes a copy left behind by a killed process.
    const remove = (): void => removeTempCopy(scratchFile);
    remove();
    try {
      await writeFile(tempCopyPath(scratchFile), createReadStream(join(folder, name)), { mode: ownerOnlyFileMode });
      const tables = openTables(tempCopyPath(scratchFile), { clock, schema });
      const close = tables.close.bind(tables);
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
