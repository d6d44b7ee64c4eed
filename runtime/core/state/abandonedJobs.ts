/** Finds the `fromJob` tasks in a stored state, without running its machine. */
import type { AnyStateMachine } from 'xstate';
import { isMachine } from '../definition/machineNames.ts';
import type { PersistedChild } from '../machine/persistedState.ts';
import { findJobLogic, type JobEvent } from '../machine/taskLogic.ts';
import { findLogic } from './actorSources.ts';
import { childrenOf, isRunningTask } from './storedTree.ts';

/**
 * Returns the events that the jobs would receive if the machine left its state.
 * @param children the stored children, with their idempotency keys, which are the ids of the jobs
 */
export const listAbandonments = (
  machine: AnyStateMachine,
  children: readonly PersistedChild[],
  nowMs: number,
): readonly JobEvent[] =>
  children.flatMap((child) => {
    const { source, idempotencyKey, snapshot, hasFailed } = child;
    const logic = findLogic(machine, source);
    if (logic !== undefined && isMachine(logic)) return listAbandonments(logic, childrenOf(child), nowMs);
    const jobLogic = logic && findJobLogic(logic);
    if (jobLogic === undefined || idempotencyKey === undefined) return [];
    const { input, status } = (snapshot ?? {}) as { readonly input?: unknown; readonly status?: string };
    const needsEvent = hasFailed || status === 'error' ? jobLogic.cancels : isRunningTask(child);
    return needsEvent ? jobLogic.createAbandonment(idempotencyKey, input, nowMs) : [];
  });
