/** Zero-copy transfer of buffers to another thread, together with an event, a job or a result. */
import type { Transferable } from 'node:worker_threads';

/** Transfer lists are stored separately, because a value may be queued in a mailbox before it is sent. */
const transferLists = new WeakMap<object, readonly Transferable[]>();

/**
 * Marks `buffers` inside `value` for zero-copy transfer, and returns `value`. When the value is sent to a thread, the
 * buffers move with it and become empty in the sender. An inline actor or job receives the value itself, and a process
 * receives a copy. A queue does not copy such a value, even if `buffers` is empty, so do not change it afterwards.
 */
export const transfer = <T extends object>(value: T, buffers: readonly Transferable[]): T => {
  transferLists.set(value, buffers);
  return value;
};

/** Copies a value that is about to wait in a queue, unless its sender has handed it over with `transfer`. */
export const copyUnlessTransferred = <T>(value: T, copy: (value: T) => unknown): T =>
  typeof value !== 'object' || value === null || transferLists.has(value) ? value : (copy(value) as T);

const noBuffers: readonly Transferable[] = [];

/** Returns the buffers that were marked for transfer in this value. */
export const getTransferList = (value: unknown): readonly Transferable[] =>
  typeof value === 'object' && value !== null ? (transferLists.get(value) ?? noBuffers) : noBuffers;
