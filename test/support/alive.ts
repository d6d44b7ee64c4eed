/** Inspects and cleans up processes. */

import { execFileSync } from 'node:child_process';
import { existsSync, readdirSync, readFileSync, readlinkSync } from 'node:fs';
import { join } from 'node:path';
import { readProcessIdentity } from '../../cluster/processIdentity.ts';
import { sendSignal } from '../../runtime/isolation/childProcess.ts';

/** Checks whether a process exists and is not a zombie. */
export const isAlive = (pid: number): boolean => readProcessIdentity(pid) !== 'absent';

/** Checks whether a process has a file open. Its tests need the tag `procfs`. */
export const hasFileOpen = (pid: number, file: string): boolean => {
  const folder = `/proc/${pid}/fd`;
  return readdirSync(folder).some((fd) => readlinkSync(join(folder, fd)) === file);
};

/** Kills the processes whose working directory or arguments lie in `folder`. Returns false if there were none. */
export const killProcessesInFolder = (folder: string): boolean => {
  const pids = existsSync('/proc/self') ? findInProc(folder) : findWithPs(folder);
  return pids.filter((pid) => sendSignal(pid, 'SIGKILL')).length > 0;
};

const findInProc = (folder: string): readonly number[] =>
  readdirSync('/proc')
    .filter((name) => /^\d+$/.test(name) && isBelow(name, folder))
    .map(Number);

const isBelow = (pid: string, folder: string): boolean => {
  try {
    const args = readFileSync(join('/proc', pid, 'cmdline'), 'utf8');
    // A zombie has an empty command line.
    return args !== '' && (args.includes(folder) || readlinkSync(join('/proc', pid, 'cwd')).startsWith(folder));
  } catch {
    // The process has exited, or belongs to another user.
    return false;
  }
};

/** `ps` does not show working directories, so only the arguments are searched. */
const findWithPs = (folder: string): readonly number[] =>
  execFileSync('/bin/ps', ['-A', '-ww', '-o', 'pid=', '-o', 'args='], { encoding: 'utf8' })
    .split('\n')
    .filter((line) => line.includes(folder))
    .map((line) => Number.parseInt(line, 10));
