/** Implements `createSystem({ strict: true })`: it finds the risky defaults on which a tree relies. */
import type { AnyStateMachine, AnyStateNode } from 'xstate';
import type { AnyDefinition } from '../core/definition/define.ts';
import { collectMachines, isMachine, stateNodesOf } from '../core/definition/machineNames.ts';
import { isTaskLogic } from '../core/machine/taskLogic.ts';
import { findLogic } from '../core/state/actorSources.ts';
import { findPolicy, policiesOf } from '../core/state/restore.ts';
import { DefinitionError } from '../options/definitionError.ts';
import { type ImplicitOptions, parseOption, type RiskyOption, riskyDefaults } from '../options/riskyDefaults.ts';
import { type ChildDefinition, leafChildrenOf } from '../supervisor/tree.ts';
import type { CreateSystemOptions } from './createSystemOptions.ts';
import { findChildWithoutNamespace } from './missingNamespace.ts';
import { findChildWithoutStore, type SystemStorageOptions } from './missingStore.ts';

export type StrictOptions = SystemStorageOptions & {
  readonly [Name in 'strict' | 'namespace']?: CreateSystemOptions[Name] | undefined;
};

interface ImplicitChoice {
  readonly option: RiskyOption;
  /** The name of the definition, or `''` for the system. */
  readonly name: string;
  readonly call?: string;
  readonly suggestion?: string;
}

/** @throws DefinitionError listing the lines to add, if the system is strict and this subtree relies on a risky default */
export const checkStrict = (subtree: ChildDefinition, options: StrictOptions): void => {
  if (options.strict !== true) return;
  const choices = [
    ...select('', {
      'createSystem.store': findChildWithoutStore(subtree, options) !== undefined,
      'createSystem.namespace': findChildWithoutNamespace(subtree, options) !== undefined,
    }),
    ...leafChildrenOf(subtree).flatMap(findChildChoices),
  ];
  if (choices.length > 0)
    throw new DefinitionError(
      'createSystem',
      'strict',
      `requires these options. Each comment describes the default. Add the lines, and adjust their values:\n${formatChoices(choices)}`,
    );
};

const select = (name: string, conditions: ImplicitOptions): ImplicitChoice[] =>
  Object.entries(conditions).flatMap(([option, isImplicit]) =>
    isImplicit ? { option: option as RiskyOption, name } : [],
  );

const findChildChoices = (child: ChildDefinition): readonly ImplicitChoice[] => {
  if (child.kind === 'actor') return findUnkeyedChoices(child.definition, child, 'actor');
  if (child.kind !== 'program') return [];
  const { name, actor, keyedActor, implicitOptions = {} } = child.definition;
  if (actor !== undefined) return findUnkeyedChoices(actor, child, 'singleton');
  const definitionChoices =
    keyedActor === undefined ? [] : [...findTaskChoices(keyedActor), ...findGuardChoices(keyedActor)];
  return [...definitionChoices, ...select(name, implicitOptions)];
};

/** Keyed actors have safe defaults for these options. */
const findUnkeyedChoices = (
  definition: AnyDefinition,
  { options }: ChildDefinition,
  call: string,
): ImplicitChoice[] => {
  const { name, machine, durable, restore } = definition;
  if (durable === undefined) return [];
  const timers = [...collectMachines(machine)].flatMap(({ root }) => stateNodesOf(root)).flatMap(({ after }) => after);
  const repeats = options.restart === undefined && canFinish(machine.root);
  return [
    ...findTaskChoices(definition),
    ...select(name, {
      'defineActor.restore.delays': timers.some(
        ({ eventType }) => findPolicy(eventType, policiesOf(restore)) === undefined,
      ),
      'defineActor.durable.unreadable': durable.unreadable === undefined,
    }),
    ...(repeats ? [{ option: 'child.restart', name, call } as const] : []),
  ];
};

const canFinish = ({ type, states }: AnyStateNode): boolean =>
  type === 'parallel'
    ? Object.values(states).every(canFinish)
    : Object.values(states).some((state) => state.type === 'final');

const findTaskChoices = ({ name, machine, restore = {} }: AnyDefinition): ImplicitChoice[] => {
  const { idempotent, retriesErrors, attempts, backoff } = restore;
  const tasks = listTasks(machine);
  const repeatableTasks = tasks.filter(
    ({ sources }) => attempts !== 1 && (idempotent === true || sources.some((source) => idempotent?.includes(source))),
  );
  return select(name, {
    'defineActor.restore.idempotent': idempotent === undefined && tasks.length > 0,
    'defineActor.restore.retriesErrors':
      retriesErrors === undefined && repeatableTasks.some(({ hasOnError }) => hasOnError),
    'defineActor.restore.backoff':
      backoff === undefined && repeatableTasks.some(({ hasOnError }) => !hasOnError || retriesErrors !== false),
  });
};

interface DeclaredTask {
  /** The task's name, and the names of the child machines that contain it. */
  readonly sources: readonly string[];
  readonly hasOnError: boolean;
}

const listTasks = (machine: AnyStateMachine, ancestors: readonly AnyStateMachine[] = []): readonly DeclaredTask[] => {
  if (ancestors.includes(machine)) return [];
  const invocations = stateNodesOf(machine.root).flatMap(({ invoke }) => invoke);
  const sources = new Set([
    ...Object.keys(machine.implementations.actors),
    ...invocations.map(({ src }) => String(src)),
  ]);
  return [...sources].flatMap((source) => {
    const logic = findLogic(machine, source);
    const hasOnError = invocations.some(({ src, onError }) => src === source && onError !== undefined);
    if (!isMachine(logic)) return logic !== undefined && isTaskLogic(logic) ? [{ sources: [source], hasOnError }] : [];
    return listTasks(logic, [...ancestors, machine]).map((task) => ({
      sources: [...task.sources, source],
      hasOnError: hasOnError || task.hasOnError,
    }));
  });
};

const findGuardChoices = ({ name, machine, errors }: AnyDefinition): ImplicitChoice[] => {
  const types = stateNodesOf(machine.root)
    .flatMap(({ transitions }) => [...transitions])
    .filter(([type, candidates]) => !/^xstate\.|\*$/.test(type) && candidates.every(({ guard }) => guard !== undefined))
    .map(([type]) => (/^[a-z]\w*$/i.test(type) ? type : JSON.stringify(type)));
  if (errors !== undefined || types.length === 0) return [];
  const entries = [...new Set(types)].map((type) => `${type}: () => ({ code: 'REFUSED' })`);
  return [{ option: 'defineActor.errors', name, suggestion: `{ ${entries.join(', ')} }` }];
};

/** Groups the lines by the object to which they must be added. */
const formatChoices = (choices: readonly ImplicitChoice[]): string => {
  const linesByPlace = new Map<string, Set<string>>();
  for (const {
    option,
    name,
    call = parseOption(option).call,
    suggestion = riskyDefaults[option].suggestion,
  } of choices) {
    const { group, field } = parseOption(option);
    const place = `In ${call}()${name && ` of '${name}'`}${group === undefined ? '' : `, inside \`${group}: { … }\``}:`;
    const line = `  // ${riskyDefaults[option].risk}\n  ${field}: ${suggestion},`;
    linesByPlace.set(place, (linesByPlace.get(place) ?? new Set<string>()).add(line));
  }
  return [...linesByPlace].map(([place, lines]) => `\n${place}\n${[...lines].join('\n')}`).join('\n');
};
