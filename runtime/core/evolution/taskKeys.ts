/**
 * Moves idempotency keys with their tasks. The keys are stored next to the state, by task path. While a state is
 * migrated and matched, each task carries its own key.
 */
import type { PersistedState } from '../machine/persistedState.ts';
import { collectChildren, mapDescendants } from '../state/storedTree.ts';
import type { ReportFinding } from './findings.ts';

/** Idempotency keys by task path: the ids that lead from the root machine to the task, joined with slashes. */
export type TaskKeys = Readonly<Record<string, string>>;

/** The key suffix of the entry that holds the idempotency keys of invoked tasks. */
export const taskKeysSuffix = '.works';

export const attachIdempotencyKeys = (state: PersistedState, keys: TaskKeys): PersistedState =>
  mapDescendants(state, (task, path) => (Object.hasOwn(keys, path) ? { ...task, idempotencyKey: keys[path] } : task));

const collectIdempotencyKeys = (state: PersistedState): TaskKeys =>
  Object.fromEntries(
    [...collectChildren(state)].flatMap(([path, { idempotencyKey }]) =>
      idempotencyKey ? [[path, idempotencyKey]] : [],
    ),
  );

/** Returns the paths whose tasks the state no longer has. A child without a snapshot may have any task inside it. */
export const findEndedTasks = (state: PersistedState, paths: readonly string[]): readonly string[] => {
  const children = collectChildren(state);
  const missingPaths = paths.filter((path) => !children.has(path));
  if (missingPaths.length === 0) return missingPaths;
  const restartedPaths = [...children].flatMap(([path, { snapshot }]) => (snapshot === undefined ? `${path}/` : []));
  return missingPaths.filter((path) => !restartedPaths.some((prefix) => path.startsWith(prefix)));
};

/**
 * Returns the idempotency keys by their tasks' current paths. It includes the stored keys of tasks inside child
 * machines that restart from scratch.
 */
export const currentIdempotencyKeys = (state: PersistedState, stored: TaskKeys): TaskKeys => {
  const restartedChildren = [...collectChildren(state)].filter(([, { snapshot }]) => snapshot === undefined);
  const nestedKeys = Object.entries(stored).filter(([task]) =>
    restartedChildren.some(([path]) => task.startsWith(`${path}/`)),
  );
  return { ...Object.fromEntries(nestedKeys), ...collectIdempotencyKeys(state) };
};

/**
 * Runs a migration and preserves the idempotency keys. If the migration rebuilds a task without its key, the new task
 * is identified by its logic or its id, and gets the key back.
 */
export const migrateKeepingIdempotencyKeys = (
  state: PersistedState,
  migrate: (state: PersistedState) => PersistedState,
  report: ReportFinding,
): PersistedState => {
  const originalTasks = [...collectChildren(state)].map(([path, task]) => ({ ...task, path }));
  const migrated = migrate(state);
  const survivingKeys = Object.values(collectIdempotencyKeys(migrated));
  const tasksWithLostKeys = originalTasks.filter(
    ({ idempotencyKey }) => idempotencyKey && !survivingKeys.includes(idempotencyKey),
  );
  const keylessTasks = [...collectChildren(migrated)].filter(([, task]) => task.idempotencyKey === undefined);
  const recoveredKeys: Record<string, string> = {};
  for (const { path, source, idempotencyKey = '' } of tasksWithLostKeys) {
    const sameLogicPaths = keylessTasks.filter(([, task]) => task.source === source).map(([taskPath]) => taskPath);
    const addedPaths = sameLogicPaths.filter(
      (taskPath) => !originalTasks.some((task) => task.path === taskPath && task.source === source),
    );
    const isPathUnchanged =
      sameLogicPaths.includes(path) ||
      (addedPaths.length === 0 && keylessTasks.some(([taskPath]) => taskPath === path));
    const [target, conflictingTarget] = isPathUnchanged ? [path] : addedPaths;
    if (target === undefined) continue;
    if (conflictingTarget !== undefined || Object.hasOwn(recoveredKeys, target))
      report('ambiguous', `the migration drops the \`idempotencyKey\` of a task '${source}': copy it to the new task`);
    recoveredKeys[target] = idempotencyKey;
  }
  return attachIdempotencyKeys(migrated, recoveredKeys);
};
