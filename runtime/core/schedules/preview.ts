/** Evaluates a definition's schedules for a stored actor, without running the actor. */
import { errorText } from '../../../protocol/errors.ts';
import type { Store } from '../../../storage/store.ts';
import type { Finding } from '../evolution/findings.ts';
import { contextOptionsOf, type MatchedDefinition } from '../evolution/matchStored.ts';
import { storedStateToView, type VisibleState } from '../machine/view.ts';
import type { EventSchedules } from './declared.ts';
import { deriveSchedules } from './derive.ts';
import {
  earliestDueMs,
  findChangedEntries,
  hasActiveSchedules,
  lacksStoredPattern,
  type PendingSchedule,
  readPendingSchedules,
} from './pending.ts';

interface ScheduledDefinition extends MatchedDefinition {
  readonly name: string;
  readonly every?: object | undefined;
}

/** Where an actor's schedules are stored, and the time at which to evaluate them. */
interface StoredActorSite {
  readonly store: Pick<Store, 'get'>;
  readonly id: string;
  readonly nowMs: number;
}

interface SchedulePreview {
  /** The stored schedules. */
  readonly previous: readonly PendingSchedule[];
  /** The schedules that this definition yields for the stored state. */
  readonly current: readonly PendingSchedule[];
  /** Whether a start of the actor may store other schedules. */
  readonly isChanged: boolean;
  /** Why the schedules could not be evaluated. */
  readonly failure?: Finding;
}

export const previewSchedules = (
  definition: ScheduledDefinition,
  state: VisibleState,
  { store, id, nowMs }: StoredActorSite,
): SchedulePreview => {
  const { name, machine, every } = definition;
  if (every === undefined) return { previous: [], current: [], isChanged: hasActiveSchedules(store, id) };
  const times = every as EventSchedules;
  const previous = readPendingSchedules(times, store, id);
  try {
    const view = storedStateToView(machine, state, 'active');
    const current = deriveSchedules(times, { actorName: name, state: view, previous, nowMs, deployedAtMs: nowMs });
    return { previous, current, isChanged: findChangedEntries(times, store, id, current, nowMs) !== undefined };
  } catch (error) {
    // A restore may add context fields that are not stored, in which case the error proves nothing.
    const severity = contextOptionsOf(definition).hasInput === true ? 'warning' : 'ambiguous';
    const why = `a schedule fails for the stored context: ${errorText(error)}`;
    return { previous, current: [], isChanged: true, failure: { severity, why } };
  }
};

/**
 * Reports the schedules that would fail, repeat an event or take effect unexpectedly after a deployment.
 * @param mayStayIdle whether nothing is certain to activate the actor after the deployment
 */
export const checkStoredSchedules = (
  definition: ScheduledDefinition,
  state: VisibleState,
  site: StoredActorSite,
  mayStayIdle: boolean,
): readonly Finding[] => {
  const { store, id, nowMs } = site;
  const { previous, current, failure } = previewSchedules(definition, state, site);
  if (failure !== undefined) return [failure];
  return Object.entries(definition.every ?? {}).flatMap(([type, time]): readonly Finding[] => {
    const [storedMs = 0, dueMs = 0] = [previous, current].map((schedules) =>
      earliestDueMs(
        schedules.filter((schedule) => schedule.type === type),
        nowMs,
      ),
    );
    const warn = (text: string) => [{ severity: 'warning', why: `the schedule '${type}' ${text}` }] as const;
    if (dueMs <= nowMs && lacksStoredPattern(store, id, type))
      return warn(
        'is due at once, and was stored without its pattern: if you have edited the pattern, this may repeat an event',
      );
    if (dueMs <= nowMs && storedMs > nowMs) return warn('now yields a past date, so its event is sent at once');
    const wasStored = previous.some((schedule) => schedule.type === type);
    if (mayStayIdle && typeof time === 'function' && wasStored && dueMs < storedMs)
      return warn('now yields an earlier time: raise `durable.version` to be sure that idle actors follow it');
    return [];
  });
};
