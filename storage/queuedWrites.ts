/** Reads and writes through a store's commit queue, or directly if the store has none. */
import type { QueuedWrite, Store } from './store.ts';

/** Runs a write outside a shared transaction, where each call of the store is on disk when it returns. */
export const writeAlone = (write: QueuedWrite): void => {
  const rollbackListeners: (() => void)[] = [];
  try {
    write({
      afterCommit: (listener) => listener(),
      afterRollback: (listener) => void rollbackListeners.push(listener),
    });
  } catch (error) {
    for (const listener of rollbackListeners) listener();
    throw error;
  }
};

/** Resolves once the write is on disk. Without a commit queue, it is on disk when this returns. */
export const queueWrite = async (store: Store, write: QueuedWrite): Promise<void> => {
  if (store.commitQueue === undefined) writeAlone(write);
  else await store.commitQueue.add(write);
};

/** Reads as soon as no commit is running. A direct read would be just as correct, but would block the event loop. */
export const readBetweenCommits = <T>(store: Store, read: () => T): T | Promise<T> => {
  const commit = store.commitQueue?.runningCommit;
  return commit === undefined ? read() : commit.then(() => readBetweenCommits(store, read));
};

/** Like `readBetweenCommits`, but also waits for the writes that have been queued so far. */
export const readAfterQueuedWrites = <T>(store: Store, read: () => T): T | Promise<T> => {
  const writes = store.commitQueue?.queuedWrites;
  return writes === undefined ? read() : writes.then(() => readBetweenCommits(store, read));
};
