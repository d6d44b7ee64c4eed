/** Opens an application's SQLite store on a disk whose speed the test decides. */
import { join } from 'node:path';
import { onTestFinished } from 'vitest';
import { createClock } from '../../../runtime/clock/clock.ts';
import { type ApplicationStoreOptions, openApplicationStore } from '../../../storage/sqlite/store.ts';
import type { CommitQueue } from '../../../storage/store.ts';
import type { Clock } from '../../../timing/clock.ts';
import { temporaryDirectory } from '../temporary.ts';

export const openQueuedStore = (file = join(temporaryDirectory(), 'app.db'), options: ApplicationStoreOptions = {}) => {
  const real = createClock();
  const disk = { commitMs: 0 };
  let elapsedMs = 0;
  // The store times a commit by two consecutive readings.
  const clock: Clock = {
    now: () => real.now(),
    elapsed: () => (elapsedMs += disk.commitMs),
    after: (delayMs, run) => real.after(delayMs, run),
    cancel: (timer) => real.cancel(timer),
    soon: (run) => real.soon(run),
    immediate: (run) => real.immediate?.(run),
  };
  const store = openApplicationStore(file, { ...options, clock });
  onTestFinished(() => store.close());
  const commitQueue = store.commitQueue as CommitQueue;
  const setDiskSlow = (isSlow: boolean): void => {
    disk.commitMs = isSlow ? 3 : 0;
    for (let count = 0; commitQueue.isDiskSlow !== isSlow || count < 4; count++) store.put('test.probe', count);
  };
  return { file, store, commitQueue, disk, setDiskSlow };
};
