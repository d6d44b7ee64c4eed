/** Identifies a process more reliably than its PID, which the OS reuses after the process exits and after a reboot. */
import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';

export interface ProcessIdentity {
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

/**
 * Returns undefined if there is no such process.
 * @throws a system error if that cannot be determined
 */
export const readProcessIdentity = (pid: number): ProcessIdentity | undefined => {
  try {
    return existsSync('/proc/self/stat') ? readIdentityFromProc(pid) : readIdentityFromPs(pid);
  } catch (error) {
    // `ps` exits with 1 if no process matches. A process that /proc hides belongs to another user, so it counts as
    // missing.
    const { code = '', status } = error as { readonly code?: string; readonly status?: number };
    if (status === 1 || ['ENOENT', 'ESRCH', 'EACCES', 'EPERM'].includes(code)) return undefined;
    throw error;
  }
};
