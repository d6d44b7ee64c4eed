/**
 * Moves idempotency keys with their tasks. The keys are stored next to the state, by task path, where earlier releases
 * expect them. While a state is migrated and matched, each task carries its own key.
 */
import type { PersistedState } from '../../core/persistedState.ts';
import { collectChildren, mapDescendants } from '../state/storedTree.ts';
import type { ReportFinding } from './findings.ts';

/** Idempotency keys by task path: the ids that lead from the root machine to the task, joined with slashes. */
export type TaskKeys = Readonly<Record<string, string>>;

export const taskKeysSuffix = '.works';

export const attachKeys = (state: PersistedState, keys: TaskKeys): PersistedState =>
  mapDescendants(state, (task, path) => (Object.hasOwn(keys, path) ? { ...task, idempotencyKey: keys[path] } : task));

const keysIn = (state: PersistedState): TaskKeys =>
  Object.fromEntries(
    [...collectChildren(state)].flatMap(([path, { idempotencyKey }]) =>
      idempotencyKey ? [[path, idempotencyKey]] : [],
    ),
  );

/** Returns the keys of a matched state. A child machine without a snapshot starts over, and its tasks keep their keys. */
export const currentKeys = (state: PersistedState, stored: TaskKeys): TaskKeys => {
  const restarted = [...collectChildren(state)].filter(([, { snapshot }]) => snapshot === undefined);
  const inside = Object.entries(stored).filter(([task]) => restarted.some(([path]) => task.startsWith(`${path}/`)));
  return { ...Object.fromEntries(inside), ...keysIn(state) };
};

/** Runs a migration, which may build its tasks from scratch. Such a task is recognised by its logic or its id. */
export const migrateWithKeys = (
  state: PersistedState,
  migrate: (state: PersistedState) => PersistedState,
  report: ReportFinding,
): PersistedState => {
  const before = [...collectChildren(state)].map(([path, task]) => ({ ...task, path }));
  const migrated = migrate(state);
  const keptKeys = Object.values(keysIn(migrated));
  const lost = before.filter(({ idempotencyKey }) => idempotencyKey && !keptKeys.includes(idempotencyKey));
  const keyless = [...collectChildren(migrated)].filter(([, task]) => task.idempotencyKey === undefined);
  const recovered: Record<string, string> = {};
  for (const { path, source, idempotencyKey = '' } of lost) {
    const sameLogic = keyless.filter(([, task]) => task.source === source).map(([at]) => at);
    const added = sameLogic.filter((at) => !before.some((task) => task.path === at && task.source === source));
    const staysInPlace = sameLogic.includes(path) || (added.length === 0 && keyless.some(([at]) => at === path));
    const [target, another] = staysInPlace ? [path] : added;
    if (target === undefined) continue;
    if (another !== undefined || Object.hasOwn(recovered, target))
      report('ambiguous', `the migration drops the \`idempotencyKey\` of a task '${source}': copy it to the new task`);
    recovered[target] = idempotencyKey;
  }
  return attachKeys(migrated, recovered);
};
