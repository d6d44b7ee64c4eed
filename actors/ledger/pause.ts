/**
 * Persists that a validator's ledger was stopped by an operator, or has halted on conflicting blocks. Only
 * `ledger start` may end either state, so a restart must not.
 */
import type { SyncPause } from '../../machines/sync.ts';
import { memo } from '../../runtime/world/memory.ts';
import { tryStore } from '../tryStore.ts';
import type { NodeActorWorld } from '../world.ts';
import { pauseKey } from './sync/context.ts';

const readPause = ({ store }: Pick<NodeActorWorld, 'store'>): SyncPause | null => {
  const storedPause = store.get(pauseKey);
  return storedPause === 'stopped' || storedPause === 'halted' ? storedPause : null;
};

/**
 * Whether the ledger is stopped or halted. It is also held in memory, so it survives an actor restart on a full disk.
 */
export const ledgerPause = memo(pauseKey, readPause);

/** @throws StoreError, in which case the change lasts only until the node restarts */
export const storePause = (world: NodeActorWorld, pause: SyncPause | null): void => {
  ledgerPause.set(world, pause);
  if (readPause(world) === pause) return;
  if (pause === null) world.store.delete(pauseKey);
  else world.store.put(pauseKey, pause);
};

/**
 * Like `storePause`, but logs a disk failure instead of throwing. It is for changes that no operator is waiting for.
 */
export const tryStorePause = (world: NodeActorWorld, pause: SyncPause | null): void => {
  tryStore(world, () => storePause(world, pause));
};
