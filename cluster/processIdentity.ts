/**
 * Identifies a process more reliably than its PID, which the OS reuses after the process exits and after a reboot.
 *
 * Not finding a process never proves that it has exited, because it may run in another PID namespace.
 */
import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { systemCodeOf } from './errors.ts';

interface ProcessIdentity {
  /** An opaque value that differs between any two processes with the same PID. */
  readonly start: string;
  readonly args: readonly string[];
}

/** Positions in /proc/PID/stat after the program name: fields 3 and 22 of proc_pid_stat(5). */
const stateFieldIndex = 0;
const startTimeFieldIndex = 19;
const psTimeoutMs = 5_000;

/** Reads the identity from /proc. The start time is in ticks since boot, so setting the clock does not change it. */
const readIdentityFromProc = (pid: number): ProcessIdentity | undefined => {
  const stat = readFileSync(`/proc/${pid}/stat`, 'utf8');
  // The fields are read after the last parenthesis, because the program name may contain spaces and parentheses.
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  // A zombie process has already exited.
  if (fields[stateFieldIndex] === 'Z') return undefined;
  const bootFile = '/proc/sys/kernel/random/boot_id';
  const bootId = existsSync(bootFile) ? readFileSync(bootFile, 'utf8').trim() : '';
  return {
    start: `${bootId} ${fields[startTimeFieldIndex]}`,
    args: readFileSync(`/proc/${pid}/cmdline`, 'utf8').split('\0'),
  };
};

/**
 * Reads the identity with `ps`, on systems without /proc. The start time has five words: `Sat Dec 26 06:43:40 2026`.
 */
export const readIdentityFromPs = (pid: number): ProcessIdentity | undefined => {
  const text = execFileSync('/bin/ps', ['-ww', '-o', 'state=', '-o', 'lstart=', '-o', 'args=', '-p', String(pid)], {
    // The text must not depend on the locale or time zone of the caller.
    env: { LC_ALL: 'C', TZ: 'UTC' },
    encoding: 'utf8',
    stdio: ['ignore', 'pipe', 'ignore'],
    timeout: psTimeoutMs,
  });
  const [state = '', ...words] = text.trim().split(/\s+/);
  return state.startsWith('Z') ? undefined : { start: words.slice(0, 5).join(' '), args: words.slice(5) };
};

/** Checks whether a PID is in use, even by another user's process. */
export const isPidInUse = (pid: number): boolean => {
  try {
    process.kill(pid, 0);
    return true;
  } catch (error) {
    return systemCodeOf(error) !== 'ESRCH';
  }
};

/** Returns `hidden` if the PID is in use but its process cannot be inspected, as in a sandbox that forbids `ps`. */
export const readProcessIdentity = (pid: number): ProcessIdentity | 'absent' | 'hidden' => {
  try {
    return (existsSync('/proc/self/stat') ? readIdentityFromProc(pid) : readIdentityFromPs(pid)) ?? 'absent';
  } catch {
    return isPidInUse(pid) ? 'hidden' : 'absent';
  }
};

/** Returns a process's start time, or undefined if it cannot be read. */
export const readProcessStart = (pid: number): string | undefined => {
  const identity = readProcessIdentity(pid);
  return typeof identity === 'string' ? undefined : identity.start;
};

export interface RecordedProcess {
  readonly pid: number;
  /** The process's start time, to detect PID reuse. It is missing before release 0.5, and if it could not be read. */
  readonly processStart?: string | undefined;
}

/** Matches the CLI script of an installed package or of a checkout. */
const cliScriptPattern = /(^|\/)(isochron|cli\/main\.js)$/;

/** Looks for a recorded `isochron up` process. It is also `absent` if another process now has its PID. */
export const findRecordedProcess = ({ pid, processStart }: RecordedProcess): 'found' | 'absent' | 'hidden' => {
  const identity = readProcessIdentity(pid);
  if (typeof identity === 'string') return identity;
  if (processStart !== undefined) return identity.start === processStart ? 'found' : 'absent';
  // Without a start time, the command line must look like `isochron up`. This process is excluded, because it would
  // have recorded a start time.
  const isUp = identity.args.includes('up') && identity.args.some((arg) => cliScriptPattern.test(arg));
  return isUp && pid !== process.pid ? 'found' : 'absent';
};
