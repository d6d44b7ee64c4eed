/**
 * Moves idempotency keys with their tasks. The keys are stored next to the state, by task path. While a state is
 * migrated and matched, each task carries its own key.
 */
import type { PersistedChild, PersistedState } from '../machine/persistedState.ts';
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

/** A child without a snapshot restarts from scratch, so it may have any task inside it. */
const isInRestartedChild = (children: ReadonlyMap<string, PersistedChild>, path: string): boolean =>
  path.includes('/') &&
  [...path.matchAll(/\//g)].some(({ index }) => {
    const ancestor = children.get(path.slice(0, index));
    return ancestor !== undefined && ancestor.snapshot === undefined;
  });

/** Returns the paths whose tasks the state no longer has. */
export const findEndedTasks = (state: PersistedState, paths: readonly string[]): readonly string[] => {
  const children = collectChildren(state);
  return paths.filter((path) => !children.has(path) && !isInRestartedChild(children, path));
};

/**
 * Returns the idempotency keys by their tasks' current paths. It includes the stored keys of tasks inside child
 * machines that restart from scratch.
 */
export const currentIdempotencyKeys = (state: PersistedState, stored: TaskKeys): TaskKeys => {
  const children = collectChildren(state);
  const nestedKeys = Object.entries(stored).filter(([path]) => isInRestartedChild(children, path));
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
  const survivingKeys = new Set(Object.values(collectIdempotencyKeys(migrated)));
  const tasksWithLostKeys = originalTasks.filter(
    ({ idempotencyKey }) => idempotencyKey && !survivingKeys.has(idempotencyKey),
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
