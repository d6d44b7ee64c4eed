/**
 * Finds and kills the processes that an isolated actor has started, at any depth. It needs Linux's /proc, and finds
 * nothing on other systems.
 *
 * The kernel lists the children of each thread, which covers synchronous commands. A process whose parent has exited
 * is no longer listed, so it is recognised by a variable that it has inherited from the actor's environment.
 */
import { readdirSync, readFileSync, readlinkSync } from 'node:fs';
import { basename } from 'node:path';
import { toHex } from '../../protocol/hex.ts';
import { createRandom } from '../world/random.ts';
import { sendSignal } from './childProcess.ts';

/** An entry is missing on other systems or after its process has exited, and unreadable for another user's process. */
const readProc = <T>(read: () => T, fallback: T): T => {
  try {
    return read();
  } catch {
    return fallback;
  }
};

const readText = (path: string): string => readProc(() => readFileSync(path, 'latin1'), '');
const toIds = (names: readonly string[]): number[] => names.map(Number).filter((id) => id > 0);
const listIds = (folder: string): number[] => toIds(readProc(() => readdirSync(folder), []));

const childrenOfThread = (pid: number, threadId: number): number[] =>
  toIds(readText(`/proc/${pid}/task/${threadId}/children`).split(' '));

const childrenOfProcess = (pid: number): number[] =>
  listIds(`/proc/${pid}/task`).flatMap((threadId) => childrenOfThread(pid, threadId));

const isZombie = (pid: number): boolean => /\) Z [^)]*$/.test(readText(`/proc/${pid}/stat`));

/** Returns the kernel's id of the current thread. */
export const currentThreadId = (): number | undefined =>
  readProc(() => Number(basename(readlinkSync('/proc/thread-self'))), undefined);

const markerBytes = 8;

/** A guest is an isolated actor's process, or its thread in this process. */
export type GuestTask = { readonly pid: number } | { readonly threadId: number };

export class Descendants {
  /** The environment variable that marks them. Its name is unique, so that the marks of nested guests accumulate. */
  readonly marker = `ISOCHRON_GUEST_${toHex(createRandom().bytes(markerBytes))}`;
  /** A search need not read the environments of the processes that are older than the guest. */
  readonly #olderPids = new Set(listIds('/proc'));

  /**
   * Returns the running processes that the guest has started directly, or that have its marker.
   * @param guest undefined once the guest has exited, because its id may have been reused
   */
  find(guest: GuestTask | undefined): number[] {
    const guestPid = guest !== undefined && 'pid' in guest ? guest.pid : undefined;
    const pids = listIds('/proc').filter((pid) => pid !== guestPid);
    const isMarked = (pid: number): boolean => readText(`/proc/${pid}/environ`).includes(`${this.marker}=`);
    // If threads share their environment, the application's own subprocesses have the marker too.
    const marked = (this.marker in process.env ? [] : pids).filter((pid) => !this.#olderPids.has(pid) && isMarked(pid));
    if (guest === undefined) return marked;
    const children = 'pid' in guest ? childrenOfProcess(guest.pid) : childrenOfThread(process.pid, guest.threadId);
    return [...new Set([...children, ...marked])].filter((pid) => !isZombie(pid));
  }
}

/** Kills processes with all their descendants, and returns the ids of those that were running. */
export const killProcessTrees = (rootPids: Iterable<number>): number[] => {
  const pids = new Set(rootPids);
  for (const pid of pids) {
    // A stopped process cannot start another child after its children have been listed.
    if (process.platform === 'linux') sendSignal(pid, 'SIGSTOP');
    for (const child of childrenOfProcess(pid)) if (!isZombie(child)) pids.add(child);
  }
  // Try the process group first, because a process spawned with `detached` leads one.
  return [...pids].filter((pid) => sendSignal(-pid, 'SIGKILL') || sendSignal(pid, 'SIGKILL'));
};
