/**
 * Holds the records of a backup in a temporary file, because a store may be larger than the memory. `spool` appends a
 * record, and returns a function that reads it back.
 */
import { closeSync, mkdtempSync, openSync, readSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Spool } from '../../../storage/distributed/stateCopies.ts';

export const openFileSpool = (): { readonly spool: Spool; readonly close: () => void } => {
  const directory = mkdtempSync(join(tmpdir(), 'isochron-spool-'));
  const file = openSync(join(directory, 'records'), 'a+', 0o600);
  const remove = (): void => rmSync(directory, { recursive: true, force: true });
  // Unlink the file while it is open, so that a killed process leaves no data behind. Windows does not allow this.
  if (process.platform !== 'win32') remove();
  let fileSize = 0;
  const createReader = (position: number, length: number) => (): Uint8Array => {
    const data = new Uint8Array(length);
    readSync(file, data, 0, length, position);
    return data;
  };
  return {
    spool: (data) => {
      writeFileSync(file, data);
      fileSize += data.length;
      return createReader(fileSize - data.length, data.length);
    },
    close: () => {
      closeSync(file);
      remove();
    },
  };
};
