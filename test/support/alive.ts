/** Inspects and cleans up processes on Linux. */
import { existsSync, readdirSync, readFileSync, readlinkSync } from 'node:fs';
import { join } from 'node:path';

/** Checks whether a process exists and is not a zombie. */
export const isAlive = (pid: number): boolean => {
  try {
    return !/^State:\s+Z/m.test(readStatus(pid));
  } catch {
    return false;
  }
};

/** Checks whether a process has a file open. */
export const hasFileOpen = (pid: number, file: string): boolean => {
  const folder = `/proc/${pid}/fd`;
  return readdirSync(folder).some((fd) => readlinkSync(join(folder, fd)) === file);
};

/** Kills the processes whose working directory or arguments lie in `folder`. Returns false if there were none. */
export const killProcessesInFolder = (folder: string): boolean => {
  const pids = existsSync('/proc/self') ? readdirSync('/proc').filter((name) => /^\d+$/.test(name)) : [];
  return pids.filter((pid) => killIfBelow(pid, folder)).length > 0;
};

const killIfBelow = (pid: string, folder: string): boolean => {
  try {
    const args = readFileSync(join('/proc', pid, 'cmdline'), 'utf8');
    // A zombie has an empty command line.
    if (args === '' || !(args.includes(folder) || readlinkSync(join('/proc', pid, 'cwd')).startsWith(folder)))
      return false;
    return process.kill(Number(pid), 'SIGKILL');
  } catch {
    // The process has exited, or belongs to another user.
    return false;
  }
};

const readStatus = (pid: number): string => readFileSync(`/proc/${pid}/status`, 'utf8');
