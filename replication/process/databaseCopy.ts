/** Temporary copies of a replica's database, for dry runs and for queries that must not take its lock. */

import { existsSync, mkdirSync, mkdtempSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { copyUntilEof } from '../../storage/copyUntilEof.ts';
import { privateDirName } from '../messages/paths.ts';
import { isDiskFull } from '../replica/disk.ts';
import { replicaDatabaseName } from '../replica/records.ts';
import { databasePathIn } from './regionFile.ts';

/**
 * Copies the database to a temporary directory for reading, even while a replica is running. This works on a full or
 * read-only disk and never blocks a replica from starting.
 */
export const copyDatabaseToTemp = (folder: string): string => {
  let failure: unknown;
  for (const dir of tempDirs)
    try {
      return copyDatabaseInto(folder, mkdtempSync(join(dir, 'isochron-ask-')));
    } catch (error) {
      if (!isDiskFull(error)) throw error;
      failure = error;
    }
  throw failure;
};

/**
 * Candidate temporary directories. The default one may be on the same full disk, so Linux falls back to shared memory.
 */
const tempDirs = [tmpdir(), '/dev/shm'].filter((dir, index) => index === 0 || existsSync(dir));

const copyDatabaseInto = (folder: string, tempDir: string): string => {
  const sourcePath = databasePathIn(folder)(replicaDatabaseName);
  const copyPath = databasePathIn(tempDir)(replicaDatabaseName);
  const readFingerprint = (): string =>
    databaseSuffixes
      .map((suffix) => statSync(`${sourcePath}${suffix}`, { bigint: true, throwIfNoEntry: false }))
      .map((stats) => `${stats?.size} ${stats?.mtimeNs}`)
      .join();
  try {
    mkdirSync(join(tempDir, privateDirName));
    // Copy again if a running replica wrote to the database during the copy.
    for (let lastFingerprint = ''; lastFingerprint !== readFingerprint(); ) {
      lastFingerprint = readFingerprint();
      for (const suffix of databaseSuffixes) {
        rmSync(`${copyPath}${suffix}`, { force: true });
        if (existsSync(`${sourcePath}${suffix}`)) copyUntilEof(`${sourcePath}${suffix}`, `${copyPath}${suffix}`);
      }
    }
    return tempDir;
  } catch (error) {
    rmSync(tempDir, { recursive: true, force: true });
    throw error;
  }
};

/** Suffixes of the database file and of the journals that a killed process may have left. */
const databaseSuffixes = ['', '-wal', '-journal'];
