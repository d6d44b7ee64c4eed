/** Persists that a validator's ledger is stopped or halted, because only `ledger start` may end either state. */
import type { SyncPause } from '../../machines/sync.ts';
import { memo } from '../../runtime/world/memory.ts';
import { tryStore } from '../tryStore.ts';
import type { NodeActorWorld } from '../world.ts';
import { pauseKey } from './sync/context.ts';

const readPause = ({ store }: Pick<NodeActorWorld, 'store'>): SyncPause | null => {
  const stored = store.get(pauseKey);
  return stored === 'stopped' || stored === 'halted' ? stored : null;
};

/** The value is cached, so that it survives an actor restart even while the disk is full. */
export const ledgerPause = memo(pauseKey, readPause);

/** @throws StoreError, in which case the change lasts only until the node restarts */
export const storePause = (world: NodeActorWorld, pause: SyncPause | null): void => {
  ledgerPause.set(world, pause);
  if (readPause(world) === pause) return;
  if (pause === null) world.store.delete(pauseKey);
  else world.store.put(pauseKey, pause);
};

/** Stores a change that has no caller to report a disk failure to. The failure is logged. */
export const tryStorePause = (world: NodeActorWorld, pause: SyncPause | null): void => {
  tryStore(world, () => storePause(world, pause));
};
