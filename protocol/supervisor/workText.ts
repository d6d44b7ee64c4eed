/** The wording of pending work, which the CLI and the web UI share. */
import type { Interruption, WorkItem } from './verbs.ts';
import { stateText } from './withoutSchemas.ts';

/** The states of a job that has not ended. Its stored state is `working` in all of them. */
export const unfinishedJobStates: readonly string[] = ['running', 'retrying', 'waiting', 'delayed', 'working'];

const viewerTimeZone = (): string => new Intl.DateTimeFormat().resolvedOptions().timeZone;

/** Returns the phrases that follow an item's name and state, without its error. */
export const workDetails = (item: WorkItem, timeText: (atMs: number) => string): readonly string[] => {
  const { kind, state, dueMs, startedMs, failedAttempts, pattern, timeZone, lastRunMs, value } = item;
  if (kind === 'schedule')
    return [
      dueMs === undefined ? 'no further run' : `next run ${timeText(dueMs)}`,
      lastRunMs === undefined ? 'has not run' : `last run ${timeText(lastRunMs)}`,
      `'${pattern}' in ${timeZone ?? "the process's time zone"}`,
      ...(timeZone === viewerTimeZone() ? [] : [`times are shown in ${viewerTimeZone()}`]),
    ];
  return [
    kind === 'job' && state === 'working' && 'its process did not say whether it is waiting or running',
    value !== undefined && `in the state ${stateText(value)}`,
    startedMs !== undefined && `started ${timeText(startedMs)}`,
    dueMs !== undefined && `${state === 'retrying' ? 'next attempt' : 'due'} ${timeText(dueMs)}`,
    failedAttempts !== undefined && `${failedAttempts} failed attempt${failedAttempts === 1 ? '' : 's'}`,
  ].filter((phrase) => typeof phrase === 'string');
};

/** Says what the interruption of a task did to its actor. */
export const interruptionText = ({ report, result }: Partial<Interruption> = {}): string => {
  const restart = 'the actor did not handle the error and restarts';
  if (result === 'retried') return `${restart}; the task is retried`;
  if (result === 'abandoned') return `${restart}; the task is now a dead letter`;
  const [from, to] = [report?.from ?? '', report?.to ?? ''].map((value) => stateText(value));
  return from === to ? 'the actor received the error' : `${from} → ${to}`;
};
