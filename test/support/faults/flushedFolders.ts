/** Tells which file names would survive a power cut. A name is durable only once its folder has been flushed. */
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { onTestFinished } from 'vitest';

/**
 * Observes the flushes until the test ends. The returned function lists a folder as it was at its last flush, which is
 * empty if there was none.
 */
export const watchFolderFlushes = (): ((folder: string) => readonly string[]) => {
  const { fsyncSync, openSync } = fs;
  const paths = new Map<number, string>();
  const namesByInode = new Map<number, readonly string[]>();
  const install = (functions: Pick<typeof fs, 'fsyncSync' | 'openSync'>): void => {
    Object.assign(fs, functions);
    syncBuiltinESMExports();
  };
  install({
    openSync: (path, ...options) => {
      const descriptor = openSync(path, ...options);
      paths.set(descriptor, String(path));
      return descriptor;
    },
    fsyncSync: (descriptor) => {
      fsyncSync(descriptor);
      const stats = fs.fstatSync(descriptor);
      if (stats.isDirectory()) namesByInode.set(stats.ino, fs.readdirSync(paths.get(descriptor)!).sort());
    },
  });
  onTestFinished(() => install({ fsyncSync, openSync }));
  return (folder) => namesByInode.get(fs.statSync(folder).ino) ?? [];
};
