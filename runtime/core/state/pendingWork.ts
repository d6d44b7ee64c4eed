/** Describes for operators what a stored actor is waiting for. It includes no contexts, inputs or event payloads. */
import type { PendingWork } from '../../../protocol/supervisor/verbs.ts';
import type { PersistedChild, PersistedState } from '../machine/persistedState.ts';
import { collectChildren, collectTimers, hasFinished, machineSnapshotOf } from './storedTree.ts';

/**
 * The maximum number of timers, and of children, that are listed. Both lists must fit into one message with the
 * context.
 */
const itemsMax = 100;

const statusOf = (child: PersistedChild): string => {
  const { status } = (child.snapshot ?? {}) as { readonly status?: string };
  if (child.hasFailed === true || status === 'error') return 'failed';
  if (hasFinished(child)) return 'done';
  return child.retry === undefined ? 'running' : 'retrying';
};

export const pendingWorkOf = (state: PersistedState): PendingWork => {
  const timers = collectTimers(state)
    .map(({ event, to, dueMs, retry }) => ({
      event: event.type,
      child: to.join('/'),
      dueMs: Math.max(dueMs, retry?.atMs ?? 0),
    }))
    .sort((a, b) => a.dueMs - b.dueMs);
  const children = [...collectChildren(state)]
    .map(([id, child]) => {
      const value = machineSnapshotOf(child)?.value;
      const status = statusOf(child);
      const retry = status === 'retrying' ? child.retry : undefined;
      return { id, source: child.source, status, ...(value !== undefined && { value }), ...(retry && { retry }) };
    })
    .filter(({ status }) => status !== 'done');
  const omittedCount = Math.max(0, timers.length - itemsMax) + Math.max(0, children.length - itemsMax);
  return { timers: timers.slice(0, itemsMax), children: children.slice(0, itemsMax), omitted: omittedCount };
};
