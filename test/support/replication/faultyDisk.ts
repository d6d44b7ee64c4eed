/** A simulated replica's disk. It can be full, and a crash undoes the writes that have not been flushed. */
import { lstatSync, mkdirSync, readFileSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Disk, TargetFile } from '../../../replication/replica/disk.ts';
import type { Clock } from '../../../timing/clock.ts';
import { delay } from '../../../timing/waiting.ts';
import { diskError } from '../faults/disks.ts';

export interface DiskFaults {
  readonly folder: string;
  readonly clock: Clock;
  /** The functions that undo the unflushed writes, oldest first. */
  readonly unflushed: (() => void)[];
  /** When users last changed each path, in virtual time. It stands in for the real ctime. */
  readonly changeTimes: ReadonlyMap<string, number>;
  isAlive(): boolean;
  isFull(): boolean;
  /** Crashes the replica with this probability. */
  mayCrash(probability: number): void;
}

const entryMethods = ['install', 'makeFolder', 'remove'];
const mutatingMethods = [...entryMethods, 'stage', 'makeLink', 'updateMetadata'];
const flushMs = 20;

/** Returns a function that gives a path its present state again. */
const captureEntry = (disk: Disk, folder: string, path: string): (() => void) => {
  const file = join(folder, path);
  const kind = disk.stat(path)?.kind;
  if (kind === 'folder') return () => mkdirSync(file, { recursive: true });
  if (kind === undefined) return () => rmSync(file, { recursive: true, force: true });
  const content = readFileSync(file);
  const { mtime } = lstatSync(file);
  return () => {
    rmSync(file, { force: true });
    writeFileSync(file, content);
    utimesSync(file, mtime, mtime);
  };
};

export const withFaults = (disk: Disk, faults: DiskFaults): Disk => {
  const checkAlive = (): void => {
    if (!faults.isAlive()) throw new Error('this process is gone');
  };
  const replacements: Partial<Disk> = {
    changedAtMs: (path) => faults.changeTimes.get(path),
    flush: async () => {
      const writeCount = faults.unflushed.length;
      if (writeCount === 0) return;
      await delay(faults.clock, flushMs);
      faults.mayCrash(0.03);
      checkAlive();
      faults.unflushed.splice(0, writeCount);
    },
  };
  return new Proxy(disk, {
    get: (_target, name: keyof Disk) => {
      const method: unknown = replacements[name] ?? disk[name];
      if (typeof method !== 'function') return method;
      return (...args: unknown[]) => {
        if (mutatingMethods.includes(name)) faults.mayCrash(0.002);
        checkAlive();
        if (mutatingMethods.includes(name) && faults.isFull()) throw diskError();
        if (!entryMethods.includes(name)) return Reflect.apply(method, disk, args);
        const [target] = args as [string | TargetFile];
        const undo = captureEntry(disk, faults.folder, typeof target === 'string' ? target : target.path);
        const result: unknown = Reflect.apply(method, disk, args);
        if (result) faults.unflushed.push(undo);
        return result;
      };
    },
  });
};
