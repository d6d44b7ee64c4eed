/**
 * Best-effort writes to a node's store. A full disk must not stop a node that only follows the leader, and the next
 * write retries. State that an outgoing message depends on is written directly instead.
 */

import { memo } from '../runtime/world/memory.ts';
import { StoreError } from '../storage/errors.ts';
import type { NodeActorWorld } from './world.ts';

/** Whether the last write failed. An actor in another thread or process has its own copy and logs for itself. */
const lastWriteFailed = memo('store.failing', () => false, { isCopied: true });

/** Error codes of failures that may be transient, because space may be freed or the disk may recover. */
const transientCodes: ReadonlySet<string> = new Set(['STORE_FULL', 'STORE_FAILED']);

/**
 * Runs `write`, and logs the first of consecutive failures. Recovery is logged only when something was actually
 * written.
 * @returns whether the write succeeded
 * @throws any error that was not caused by the disk
 */
export const tryStore = (
  world: Pick<NodeActorWorld, 'memory' | 'log' | 'metrics' | 'store'>,
  write: () => void,
): boolean => {
  try {
    write();
  } catch (error) {
    if (!(error instanceof StoreError && transientCodes.has(error.code))) throw error;
    world.metrics.count('store_failures_total', { code: error.code });
    if (!lastWriteFailed.of(world)) world.log.error('store_failed', { code: error.code, error: error.message });
    lastWriteFailed.set(world, true);
    return false;
  }
  // If `write` had nothing to write, the store may still be failing, so do not log a recovery.
  if (world.store.failure !== undefined) return true;
  if (lastWriteFailed.of(world)) world.log.info('store_recovered');
  lastWriteFailed.set(world, false);
  return true;
};
