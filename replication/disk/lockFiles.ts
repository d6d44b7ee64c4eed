/** Detects which documents are open in an office application, from the lock files next to them. */
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { hostname, uptime } from 'node:os';
import { basename } from 'node:path';
import { isLockFile, isLockOf, lockBytesMax, parseLockOwner } from '../messages/lockFiles.ts';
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
  readonly #names = new Map<string, Set<string>>();

  /**
   * @param at maps a replicated path to its absolute path
   * @param startsMs returns the start times of the running LibreOffice processes
   */
  constructor(at: (path: string) => string, startsMs = officeStartTimesMs) {
    this.#absolutePath = at;
    this.#officeStartTimesMs = startsMs;
  }

  /** Records the lock files in a directory listing. */
  listed(folder: string, names: Iterable<string>): void {
    const locks = new Set([...names].filter(isLockFile));
    if (locks.size > 0) this.#names.set(folder, locks);
    else this.#names.delete(folder);
  }

  noteTouched(path: string): boolean {
    const name = basename(path);
    if (!isLockFile(name)) return false;
    const folder = parentOf(path);
    this.#names.set(folder, (this.#names.get(folder) ?? new Set()).add(name));
    return true;
  }

  all(nowMs: number): readonly LockFile[] {
    const bootMs = nowMs - uptime() * msPerSecond;
    const found = [...this.#names.keys()].flatMap((folder) => this.#locksIn(folder, bootMs));
    // If one lock on a document is stale, all are. LibreOffice writes both kinds of lock file for a Word document, but
    // only its own format includes the host name.
    const stale = new Set(found.filter((one) => one.isLeft).map(({ document }) => document));
    return found.map((one) => (stale.has(one.document) ? { ...one, isLeft: true } : one));
  }

  #locksIn(folder: string, bootMs: number): readonly LockFile[] {
    const names = this.#names.get(folder) ?? new Set();
    const documents = names.size === 0 ? [] : this.#documentsIn(folder);
    return [...names].flatMap((name) => {
      const found = this.#read(joinPath(folder, name));
      const document = documents.find((one) => isLockOf(name, one));
      if (found === undefined) names.delete(name);
      if (found === undefined || document === undefined) return [];
      const isLeft = this.#isStale(name, found, bootMs);
      return [{ ...found, name, document: joinPath(folder, document), isLeft }];
    });
  }

  #documentsIn(folder: string): readonly string[] {
    try {
      return readdirSync(this.#absolutePath(folder)).map((name) => name.normalize('NFC'));
    } catch {
      return [];
    }
  }

  #read(path: string): Pick<LockFile, 'data' | 'sinceMs'> | undefined {
    const found = tryLstat(this.#absolutePath(path));
    if (found?.isFile() !== true || found.size > lockBytesMax) return undefined;
    try {
      return { data: readPart(this.#absolutePath(path), 0, lockBytesMax), sinceMs: Number(found.mtimeMs) };
    } catch {
      return undefined;
    }
  }

  /**
   * Whether the lock is stale: the machine has rebooted since it was written, or no running LibreOffice is old enough
   * to own it.
   */
  #isStale(name: string, { data, sinceMs }: Pick<LockFile, 'data' | 'sinceMs'>, bootMs: number): boolean {
    if (sinceMs < bootMs - toleranceMs) return true;
    const { host } = parseLockOwner(name, data);
    // The document may be open on another machine over the network. That machine's processes cannot be checked.
    if (host === undefined || shortHostName(host) !== shortHostName(hostname())) return false;
    return this.#officeStartTimesMs(bootMs)?.every((startMs) => startMs > sinceMs + toleranceMs) === true;
  }

  read(path: string): Uint8Array | undefined {
    return this.#read(path)?.data;
  }

  put(path: string, data: Uint8Array): void {
    try {
      writeFileSync(this.#absolutePath(path), data, { flag: 'wx' });
      this.noteTouched(path);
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

/** Returns the start times of the running LibreOffice processes on Linux, or undefined on other systems. */
const officeStartTimesMs = (bootMs: number): readonly number[] | undefined => {
  if (process.platform !== 'linux') return undefined;
  return readdirSync('/proc')
    .filter((name) => /^\d+$/.test(name))
    .flatMap((id) => {
      try {
        // Split after the command name, which may itself contain spaces and parentheses.
        const [, name = '', rest = ''] = /^\d+ \((.*)\) (.*)/s.exec(readFileSync(`/proc/${id}/stat`, 'utf8')) ?? [];
        if (!/^(?:soffice|libreoffice)/i.test(name)) return [];
        return [bootMs + (Number(rest.split(' ')[startTimeColumn]) / ticksPerSecond) * msPerSecond];
      } catch {
        // The process has exited in the meantime.
        return [];
      }
    });
};
