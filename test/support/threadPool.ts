/** Tracks jobs in Node's thread pool. They take real time, so a test in virtual time has to wait for them. */
import { createHook } from 'node:async_hooks';
import { setImmediate } from 'node:timers/promises';

/** Starts tracking. `idle` resolves when all file operations and all signing jobs started since then have finished. */
export const watchThreadPool = () => {
  const signingJobs = new Map<number, object>();
  // Node 26 reads a whole file in one job, which `getActiveResourcesInfo` does not list.
  const fileJobs = new Set<number>();
  const hook = createHook({
    init: (id, type, _trigger, resource) => {
      if (type === 'SIGNREQUEST') signingJobs.set(id, resource);
      if (type === 'FSREQCALLBACK') fileJobs.add(id);
    },
    after: (id) => {
      signingJobs.delete(id);
      fileJobs.delete(id);
    },
  }).enable();
  // Synchronous signing creates a job too, but that job has no callback and never reports its end.
  const isSigning = (): boolean => [...signingJobs.values()].some((job) => 'ondone' in job);
  const isUsingDisk = (): boolean =>
    fileJobs.size > 0 || process.getActiveResourcesInfo().some((type) => /^(FSReq|CloseReq)/.test(type));
  return {
    idle: async (): Promise<void> => {
      while (isSigning() || isUsingDisk()) await setImmediate();
      signingJobs.clear();
    },
    stop: (): void => void hook.disable(),
  };
};
