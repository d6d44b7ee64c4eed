/**
 * A process's claim on an open SQLite file. SQLite's own lock is not enough on POSIX systems: a process loses it when
 * it closes any descriptor of the file, as it does after copying its data folder. Writes to a deleted file also
 * succeed.
 *
 * The owner keeps the file `<store>-owner` open, which holds its process id and that descriptor's number. Where `/proc`
 * shows the descriptor, a second process is refused. Elsewhere, it replaces the owner file, which fences the first one.
 */
import {
  closeSync,
  fstatSync,
  ftruncateSync,
  openSync,
  readFileSync,
  realpathSync,
  rmSync,
  statSync,
  writeSync,
} from 'node:fs';
import type Database from 'libsql';
import { errorText } from '../../protocol/errors.ts';
import { StoreError } from '../errors.ts';

const claims = new Map<Database.Database, FileClaim>();
/**
 * Connections that have lost their file. They stay referenced and open, because closing or garbage-collecting one would
 * checkpoint its stale write-ahead log into the new owner's file.
 */
const abandonedConnections: Database.Database[] = [];

const ownerPathOf = (file: string): string => `${file}-owner`;

const readFileIdentity = (path: string): string | undefined => {
  const stats = statSync(path, { bigint: true, throwIfNoEntry: false });
  return stats && `${stats.dev} ${stats.ino}`;
};

/**
 * Whether a live process is known to own the file. A reused process id or a copied owner file causes no false positive.
 */
export const hasLiveOwner = (file: string): boolean => {
  try {
    const path = ownerPathOf(realpathSync(file));
    const [pid, descriptor] = readFileSync(path, 'utf8').split(' ').map(Number);
    const descriptorIdentity = readFileIdentity(`/proc/${pid}/fd/${descriptor}`);
    return descriptorIdentity !== undefined && descriptorIdentity === readFileIdentity(path);
  } catch {
    // There is no owner file, or its process may not be inspected, so SQLite's lock decides.
    return false;
  }
};

/**
 * Replaces the owner file, and returns its descriptor. A full disk is tolerated so that the store can be opened and
 * emptied. Removing the old file is enough to fence the previous owner.
 */
const createOwnerFile = (path: string): number | undefined => {
  let descriptor: number | undefined;
  rmSync(path, { force: true });
  try {
    descriptor = openSync(path, 'wx', 0o600);
    writeSync(descriptor, `${process.pid} ${descriptor}`);
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code !== 'ENOSPC' && code !== 'EDQUOT') throw error;
  }
  return descriptor;
};

class FileClaim {
  readonly file: string;
  readonly #db: Database.Database;
  readonly #ownerDescriptor: number | undefined;
  readonly #logDescriptor: number;
  readonly #fileIdentityByPath: ReadonlyMap<string, string | undefined>;
  #ownershipError: StoreError | undefined;

  constructor(file: string, db: Database.Database) {
    this.file = file;
    this.#db = db;
    this.#ownerDescriptor = createOwnerFile(ownerPathOf(file));
    this.#logDescriptor = openSync(`${file}-wal`, 'r+');
    this.#fileIdentityByPath = new Map(
      [file, `${file}-wal`, ownerPathOf(file)].map((path) => [path, readFileIdentity(path)]),
    );
  }

  /** Returns an error if the store, its write-ahead log or its owner file was deleted or replaced. */
  findOwnershipError(): StoreError | undefined {
    if (this.#ownershipError !== undefined) return this.#ownershipError;
    try {
      const path = [...this.#fileIdentityByPath.keys()].find((claimedPath) => !this.#isSameFile(claimedPath));
      if (path === undefined) return undefined;
      const reason = `${path} was deleted or replaced while the store was open, so nothing more can be stored`;
      const loss = new StoreError('STORE_FAILED', this.file, `${reason}; restart this process`);
      // Do not make the error permanent, because the disk may only be unmounted. When it returns, the owner file shows
      // whether another process has opened the store.
      if (readFileIdentity(this.file) === undefined && this.#ownerDescriptor !== undefined) return loss;
      // The checkpoint below is impossible inside a transaction, so it is left to a later call.
      if (this.#db.inTransaction) return loss;
      this.#ownershipError = loss;
      // If only the log is gone, its acknowledged writes can still be saved through the open descriptor.
      if (this.#ownsFile) this.#db.exec('PRAGMA wal_checkpoint(TRUNCATE)');
      return this.#ownershipError;
    } catch (error) {
      return new StoreError('STORE_FAILED', this.file, `its files cannot be accessed (${errorText(error)})`, error);
    }
  }

  /** Removes this process's owner file. Returns false if the file was lost, so that the connection must stay open. */
  release(): boolean {
    const ownsFile = this.#ownsFile;
    if (!ownsFile) abandonedConnections.push(this.#db);
    // Empty a deleted write-ahead log, or SQLite would checkpoint it into the new owner's file when this process exits.
    if (!ownsFile && fstatSync(this.#logDescriptor).nlink === 0) ftruncateSync(this.#logDescriptor);
    if (this.#isSameFile(ownerPathOf(this.file))) rmSync(ownerPathOf(this.file), { force: true });
    return ownsFile;
  }

  closeDescriptors(): void {
    closeSync(this.#logDescriptor);
    if (this.#ownerDescriptor !== undefined) closeSync(this.#ownerDescriptor);
  }

  get #ownsFile(): boolean {
    return this.#isSameFile(this.file) && this.#isSameFile(ownerPathOf(this.file));
  }

  #isSameFile(path: string): boolean {
    return readFileIdentity(path) === this.#fileIdentityByPath.get(path);
  }
}

/**
 * Claims an open file for this process. Windows needs no claim, because its locks belong to a handle and an open file
 * cannot be deleted.
 */
export const claimFile = (file: string, db: Database.Database): void => {
  if (file === ':memory:' || process.platform === 'win32') return;
  // The first read creates the write-ahead log.
  db.exec('SELECT count(*) FROM sqlite_schema');
  claims.set(db, new FileClaim(realpathSync(file), db));
};

/** Ends the claim, and returns whether the connection may still touch its files. */
export const releaseFile = (db: Database.Database): boolean => {
  const claim = claims.get(db);
  claims.delete(db);
  try {
    return claim?.release() ?? true;
  } catch {
    // Closing never fails. On a broken or read-only disk, the next process replaces the owner file.
    return !abandonedConnections.includes(db);
  } finally {
    claim?.closeDescriptors();
  }
};

/** Returns an error if the connection's files were deleted or replaced, in which case its writes would be lost. */
export const findFileOwnershipError = (db: Database.Database): StoreError | undefined =>
  claims.get(db)?.findOwnershipError();

/**
 * Checks that this process still owns the file. Call it before a write, to protect another owner's data, and again
 * before acknowledging the write.
 * @throws StoreError
 */
export const checkFileClaim = (db: Database.Database): void => {
  const loss = findFileOwnershipError(db);
  if (loss !== undefined) throw loss;
};

/** Returns an error if any SQLite file that this process has open was deleted or replaced. */
export const findAnyFileOwnershipError = (): StoreError | undefined =>
  Array.from(claims.values(), (claim) => claim.findOwnershipError()).find((loss) => loss !== undefined);
