/** Detects which documents are open in an office application, from the lock files next to them. */
import { existsSync, readdirSync, readFileSync, readlinkSync, rmSync, writeFileSync } from 'node:fs';
import { hostname } from 'node:os';
import { basename } from 'node:path';
import { readUptimeMs } from '../../runtime/clock/uptime.ts';
import { isLockFile, isLockForDocument, lockBytesMax, parseLockOwner } from '../messages/lockFiles.ts';
import { joinPath, parentOf } from '../messages/paths.ts';
import type { LockFile, LockFiles } from '../replica/disk.ts';
import { readPart, tryLstat } from './fileOperations.ts';

const msPerSecond = 1_000;
/** Timing tolerance. An application may write its lock file during startup, and file timestamps are coarse. */
const toleranceMs = 2_000;

export class DiskLockFiles implements LockFiles {
  readonly #absolutePath: (path: string) => string;
  readonly #officeStartTimesMs: (bootMs: number) => readonly number[] | undefined;
  /** Names of lock files, by folder. */
  readonly #lockNamesByFolder = new Map<string, Set<string>>();

  /**
   * @param absolutePath maps a replicated path to its absolute path
   * @param readStartTimesMs returns the start times of the running LibreOffice processes
   */
  constructor(absolutePath: (path: string) => string, readStartTimesMs = officeStartTimesMs) {
    this.#absolutePath = absolutePath;
    this.#officeStartTimesMs = readStartTimesMs;
  }

  /** Records the lock files in a directory listing. */
  recordListing(folder: string, names: Iterable<string>): void {
    const locks = new Set([...names].filter(isLockFile));
    if (locks.size > 0) this.#lockNamesByFolder.set(folder, locks);
    else this.#lockNamesByFolder.delete(folder);
  }

  trackIfLockFile(path: string): boolean {
    const name = basename(path);
    if (!isLockFile(name)) return false;
    const folder = parentOf(path);
    this.#lockNamesByFolder.set(folder, (this.#lockNamesByFolder.get(folder) ?? new Set()).add(name));
    return true;
  }

  list(nowMs: number): readonly LockFile[] {
    const uptimeMs = readUptimeMs();
    const bootMs = uptimeMs === undefined ? undefined : nowMs - uptimeMs;
    const locks = [...this.#lockNamesByFolder.keys()].flatMap((folder) => this.#readLocks(folder, bootMs));
    // If one lock on a document is stale, all are. LibreOffice writes both kinds of lock file for a Word document, but
    // only its own format includes the host name.
    const staleDocuments = new Set(locks.filter((lock) => lock.isStale).map(({ document }) => document));
    return locks.map((lock) => (staleDocuments.has(lock.document) ? { ...lock, isStale: true } : lock));
  }

  #readLocks(folder: string, bootMs: number | undefined): readonly LockFile[] {
    const names = this.#lockNamesByFolder.get(folder) ?? new Set();
    const documents = names.size === 0 ? [] : this.#listDocuments(folder);
    return [...names].flatMap((name) => {
      const lock = this.#read(joinPath(folder, name));
      const document = documents.find((candidate) => isLockForDocument(name, candidate));
      if (lock === undefined) names.delete(name);
      if (lock === undefined || document === undefined) return [];
      const isStale = bootMs !== undefined && this.#isStale(name, lock, bootMs);
      return [{ ...lock, name, document: joinPath(folder, document), isStale }];
    });
  }

  #listDocuments(folder: string): readonly string[] {
    try {
      return readdirSync(this.#absolutePath(folder)).map((name) => name.normalize('NFC'));
    } catch {
      // The directory has been deleted or is unreadable, so its documents cannot be reported as open.
      return [];
    }
  }

  #read(path: string): Pick<LockFile, 'data' | 'sinceMs'> | undefined {
    const stats = tryLstat(this.#absolutePath(path));
    if (stats?.isFile() !== true || stats.size > lockBytesMax) return undefined;
    try {
      return { data: readPart(this.#absolutePath(path), 0, lockBytesMax), sinceMs: Number(stats.mtimeMs) };
    } catch {
      // Locks are advisory, so a lock file that has just been removed or is unreadable is skipped.
      return undefined;
    }
  }

  /**
   * Whether the lock is stale: it was written before the last reboot, or before any running LibreOffice process
   * started.
   */
  #isStale(name: string, { data, sinceMs }: Pick<LockFile, 'data' | 'sinceMs'>, bootMs: number): boolean {
    if (sinceMs < bootMs - toleranceMs) return true;
    const { host } = parseLockOwner(name, data);
    // A lock from an unknown or different host counts as live, because that machine's processes cannot be checked.
    if (host === undefined || shortHostName(host) !== shortHostName(hostname())) return false;
    return this.#officeStartTimesMs(bootMs)?.every((startMs) => startMs > sinceMs + toleranceMs) === true;
  }

  read(path: string): Uint8Array | undefined {
    return this.#read(path)?.data;
  }

  put(path: string, data: Uint8Array): void {
    try {
      writeFileSync(this.#absolutePath(path), data, { flag: 'wx' });
      this.trackIfLockFile(path);
    } catch {
      // Either the directory is read-only, so the document cannot be saved here anyway, or an application created the
      // lock first.
    }
  }

  remove(path: string): void {
    rmSync(this.#absolutePath(path), { force: true });
  }
}

const shortHostName = (host: string): string => host.toLowerCase().split('.', 1)[0] ?? '';

/** Clock ticks per second in `/proc`, the same on all common Linux platforms (proc(5), USER_HZ). */
const ticksPerSecond = 100;
const startTimeColumn = 19;

/** Linux gives its initial PID namespace a fixed inode number (PROC_PID_INIT_INO). */
const initialPidNamespace = 'pid:[4026531836]';

/** Whether /proc lists every process. It does not in a container, or with the mount option hidepid. */
const seesAllProcesses = (): boolean => {
  try {
    return readlinkSync('/proc/self/ns/pid') === initialPidNamespace && existsSync('/proc/1/stat');
  } catch {
    // Only Linux has /proc.
    return false;
  }
};

/** Returns the start times of the running LibreOffice processes, or undefined if some processes may be hidden. */
const officeStartTimesMs = (bootMs: number): readonly number[] | undefined => {
  if (!seesAllProcesses()) return undefined;
  return readdirSync('/proc')
    .filter((name) => /^\d+$/.test(name))
    .flatMap((pid) => {
      try {
        // Split after the command name, which may itself contain spaces and parentheses.
        const [, name = '', fields = ''] = /^\d+ \((.*)\) (.*)/s.exec(readFileSync(`/proc/${pid}/stat`, 'utf8')) ?? [];
        if (!/^(?:soffice|libreoffice)/i.test(name)) return [];
        return [bootMs + (Number(fields.split(' ')[startTimeColumn]) / ticksPerSecond) * msPerSecond];
      } catch {
        // The process has exited in the meantime.
        return [];
      }
    });
};
