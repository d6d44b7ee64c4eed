/**
 * Finds a memory limit that is set on a parent cgroup, as in a systemd slice. `process.constrainedMemory` reads only the
 * process's own cgroup.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';

/** Matches the process's path in cgroup v2, which names no controller, or under the memory controller of cgroup v1. */
const membershipPattern = /^\d+:(|memory):(\/.*)$/gm;
const limitFiles = ['memory.max', 'memory.high', 'memory.limit_in_bytes'];

/** Only Linux has these files, and a container may hide any of them. */
const readIfVisible = (file: string): string => {
  try {
    return readFileSync(file, 'utf8');
  } catch {
    return '';
  }
};

/** Returns the lowest limit of the process's cgroup and its visible ancestors, in bytes, or infinity. */
export const readCgroupLimit = (root = '/'): number => {
  const limits = [...readIfVisible(join(root, 'proc/self/cgroup')).matchAll(membershipPattern)].flatMap(
    ([, controller = '', path = '']) => {
      const names = path.split('/');
      const cgroups = names.map((_, depth) => join(root, 'sys/fs/cgroup', controller, ...names.slice(0, depth + 1)));
      return cgroups.flatMap((cgroup) => limitFiles.map((file) => Number(readIfVisible(join(cgroup, file)))));
    },
  );
  // A cgroup without a limit has the value `max`.
  return Math.min(...limits.filter((bytes) => bytes > 0));
};
