/** Describes for operators what a stored actor is waiting for. It includes no contexts, inputs or event payloads. */
import type { PendingWork, WorkItem } from '../../../protocol/supervisor/verbs.ts';
import type { Store } from '../../../storage/store.ts';
import { redactedErrorText } from '../../observability/log/redact.ts';
import type { AnyDefinition } from '../definition/define.ts';
import type { PersistedChild, PersistedState, RetryState } from '../machine/persistedState.ts';
import { isTaskLogic } from '../machine/taskLogic.ts';
import type { EventSchedules } from '../schedules/declared.ts';
import { getProcessTimeZone } from '../schedules/occurrences.ts';
import { nextDueMs, type PendingSchedule, readPendingSchedules } from '../schedules/pending.ts';
import { findLogic } from './actorSources.ts';
import { collectChildren, collectTimers, hasFinished, machineSnapshotOf } from './storedTree.ts';

/** The maximum number of listed timers, schedules and children each. They must fit into one message with the context. */
export const workItemsMax = 100;
const errorLengthMax = 300;

/** Returns an error's text as it is stored with failed work, and as operators see it. */
export const shortErrorText = (error: unknown): string => redactedErrorText(error).slice(0, errorLengthMax);

/** An actor's entries in a store. Their keys begin with `actor.<id>`. */
export interface StoredEntries {
  readonly id: string;
  readonly store: Pick<Store, 'get'>;
}

interface WorkSource extends StoredEntries {
  readonly definition: AnyDefinition;
  /** Undefined once the actor has finished. */
  readonly state: PersistedState | undefined;
  /** Set for a durable job, whose stored task and timer only stand for the job itself. */
  readonly job?: WorkItem | undefined;
}

/** Lists an actor's tasks, child machines, timers and schedules, or the job that it is. */
export const pendingWorkOf = (
  { definition, state, store, id, job }: WorkSource,
  nowMs: number,
): PendingWork | undefined => {
  if (state === undefined) return job && { work: [job], timers: [], children: [], omitted: 0 };
  const allTimers = collectTimers(state).map(describeTimer).sort(byDueTime);
  const allChildren = [...collectChildren(state)].filter(([, child]) => statusOf(child) !== 'done');
  const schedules = readPendingSchedules((definition.every ?? {}) as EventSchedules, store, id)
    .filter(({ removedMs }) => removedMs === undefined)
    .map((schedule) => describeSchedule(schedule, nowMs))
    .sort(byDueTime);
  const timers = allTimers.slice(0, workItemsMax);
  const children = allChildren.slice(0, workItemsMax);
  const tasks = children.map(([path, child]) => describeChild(definition, path, child, nowMs));
  return {
    work: job === undefined ? [...tasks, ...[...timers, ...schedules.slice(0, workItemsMax)].sort(byDueTime)] : [job],
    timers: timers.map(({ name, id: child = '', dueMs = 0 }) => ({ event: name, child, dueMs })),
    children: children.map(([path, child]) => toReleasedChild(path, child)),
    omitted: [allTimers, allChildren, schedules].reduce(
      (sum, { length }) => sum + Math.max(0, length - workItemsMax),
      0,
    ),
  };
};

const byDueTime = (a: WorkItem, b: WorkItem): number => (a.dueMs ?? Number.MAX_VALUE) - (b.dueMs ?? Number.MAX_VALUE);

const failureFields = ({ failures, error }: Partial<RetryState> = {}) => ({
  ...(failures !== undefined && { failedAttempts: failures }),
  ...(error !== undefined && { lastError: error }),
});

const describeTimer = ({ event, to, dueMs, retry }: ReturnType<typeof collectTimers>[number]): WorkItem => ({
  kind: 'timer',
  name: event.type,
  ...(to.length > 0 && { id: to.join('/') }),
  state: retry === undefined ? 'waiting' : 'retrying',
  dueMs: Math.max(dueMs, retry?.atMs ?? 0),
  ...failureFields(retry),
});

const describeSchedule = (schedule: PendingSchedule, nowMs: number): WorkItem => {
  const { type, at, timeZone = getProcessTimeZone(), sinceMs, startedMs, inherited } = schedule;
  const dueMs = nextDueMs(schedule, nowMs);
  const lastRunMs = inherited?.atMs ?? (sinceMs === startedMs ? 0 : sinceMs);
  return {
    kind: 'schedule',
    name: type,
    ...(Number.isFinite(dueMs) ? { state: 'waiting', dueMs } : { state: 'done' }),
    pattern: at,
    ...(timeZone !== '' && { timeZone }),
    ...(lastRunMs > 0 && { lastRunMs }),
  };
};

const statusOf = (child: PersistedChild): string => {
  const { status } = (child.snapshot ?? {}) as { readonly status?: string };
  if (child.hasFailed === true || status === 'error') return 'failed';
  if (hasFinished(child)) return 'done';
  return child.retry === undefined ? 'running' : 'retrying';
};

const describeChild = ({ machine }: AnyDefinition, id: string, child: PersistedChild, nowMs: number): WorkItem => {
  const { source: name, retry, failure, resumption } = child;
  const value = machineSnapshotOf(child)?.value;
  if (value !== undefined) return { kind: 'machine', name, id, state: statusOf(child), value };
  const logic = id === child.id ? findLogic(machine, name) : undefined;
  const item = { kind: logic === undefined || isTaskLogic(logic) ? 'task' : 'activity', name, id };
  if (statusOf(child) === 'failed') return { ...item, state: 'failed', ...failureFields(failure?.retry) };
  // The retry state stays stored while the next attempt runs.
  if (retry !== undefined && retry.atMs > nowMs)
    return { ...item, state: 'retrying', dueMs: retry.atMs, ...failureFields(retry) };
  return { ...item, state: resumption === 'start' ? 'waiting' : 'running', ...failureFields(retry) };
};

const toReleasedChild = (id: string, child: PersistedChild): PendingWork['children'][number] => {
  const value = machineSnapshotOf(child)?.value;
  const status = statusOf(child);
  const retry = status === 'retrying' && child.retry && { failures: child.retry.failures, atMs: child.retry.atMs };
  return { id, source: child.source, status, ...(value !== undefined && { value }), ...(retry && { retry }) };
};
