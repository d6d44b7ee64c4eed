/** Runs a definition's `migrate` function on a stored state. */
import { errorText } from '../../../protocol/errors.ts';
import { runInEmptyContext } from '../../base/asyncContext.ts';
import { copyChanges } from '../machine/copyChanges.ts';
import type { DelayedEvent, PersistedChild, PersistedState } from '../machine/persistedState.ts';
import { type DurableOptions, findInvalidStateField } from '../state/restore.ts';
import { collectChildren, collectTimers, isRunningTask, mapDescendants, mapTimers } from '../state/storedTree.ts';
import type { ReportFinding } from './findings.ts';

export const describeNewerVersion = (stored: number, current: number): string =>
  `the stored state is of the later version ${stored}, not ${current}: roll back under a version above ${stored}, with \`migrate\``;

/** @throws an Error that explains why the value is not a state */
export const validateState = (state: unknown): PersistedState => {
  const fault = findInvalidStateField(state);
  if (fault !== undefined) throw new Error(`the stored state ${fault}`);
  return state as PersistedState;
};

const comparisonKeyOf = (work: DelayedEvent | PersistedChild): string =>
  JSON.stringify([work.id, work.origin, 'event' in work ? work.event.type : work.source]);

/**
 * Returns the state in the definition's version.
 * @throws an Error that explains why that is not possible
 */
export const migrateState = (options: DurableOptions, version: number, state: PersistedState): PersistedState => {
  const { version: targetVersion, migrate, renamed } = options;
  const versionText = `of version ${version}, not ${targetVersion}`;
  if (version > targetVersion) throw new Error(describeNewerVersion(version, targetVersion));
  const needsOnlyRenames = migrate === undefined && renamed !== undefined;
  if (version === targetVersion || needsOnlyRenames) return state;
  if (migrate === undefined)
    throw new Error(`the stored state is ${versionText}, and the definition has no \`migrate\``);
  const childrenBefore = collectChildren(state);
  const keysBeforeMigration = new Set([...collectTimers(state), ...childrenBefore.values()].map(comparisonKeyOf));
  // An `origin` identifies the `after` or `invoke` that started a timer or child. Drop it if the migration has changed
  // the timer or child, so that it is matched by its new id instead.
  const dropOriginIfChanged = <T extends DelayedEvent | PersistedChild>(work: T): T => {
    const { origin: _, ...rest } = work;
    return keysBeforeMigration.has(comparisonKeyOf(work)) ? work : (rest as T);
  };
  let migrated: unknown;
  try {
    // A query migrates a state too, and must get the same result as the actor.
    migrated = copyChanges(runInEmptyContext(() => migrate(state, version)));
  } catch (error) {
    throw new Error(`the stored state is ${versionText}, and its migration failed: ${errorText(error)}`);
  }
  return mapTimers(
    mapDescendants(withAddedTasksHeld(validateState(migrated), childrenBefore), dropOriginIfChanged),
    dropOriginIfChanged,
  );
};

/**
 * Marks the tasks that a migration has added as not started. If it has also removed a running task, an added one may be
 * that task under another id, so it counts as interrupted.
 */
const withAddedTasksHeld = (state: PersistedState, before: ReadonlyMap<string, PersistedChild>): PersistedState => {
  const after = collectChildren(state);
  if ([...before].some(([path, child]) => isRunningTask(child) && !after.has(path))) return state;
  return mapDescendants(state, (child, path) =>
    before.has(path) || !isRunningTask(child) ? child : { resumption: 'start', ...child },
  );
};

/** Warns about each child to which a migration has added a field `input`, which nothing reads. */
export const reportMisplacedInputs = (migrated: PersistedState, report: ReportFinding): void => {
  for (const child of collectChildren(migrated).values())
    if ('input' in child)
      report(
        'warning',
        `the migration sets the field \`input\` of the child '${child.source}', where it is ignored: set \`snapshot.input\` instead`,
      );
};
