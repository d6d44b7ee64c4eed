/**
 * Defines a supervisor and validates its whole tree before any child starts (OTP `check_flags`, `check_childspec`).
 * Every problem is reported with its path. The checks do not rely on types, because trees may be written in plain
 * JavaScript.
 */
import type { AnyStateMachine } from 'xstate';
import { invalidModuleMessage, isModuleUrl, missingModuleMessage, moduleOf } from '../base/builtModule.ts';
import { findMachineProblem } from '../core/definition/define.ts';
import { eventTypesOf } from '../core/definition/machineNames.ts';
import { findOptionFaults } from '../options/check.ts';
import { DefinitionError, type DefinitionFault } from '../options/definitionError.ts';
import { oneOf } from '../options/rules.ts';
import { invalidNameMessage, isActorName, optionTable } from '../options/table.ts';
import type { AutoShutdown, FailureRule, Strategy } from './model.ts';
import {
  type ActorChild,
  type ChildDefinition,
  type ChildOptions,
  type PoolDefinition,
  restartOf,
  type SupervisorDefinition,
} from './tree.ts';

/**
 * The default restart intensity. It is higher than OTP's one restart in five seconds, because children use hardware,
 * such as radios and disks, that can fail several times in a row.
 */
const intensityDefault = 5;
const periodMsDefault = 10_000;

export interface SupervisorOptions {
  /** The supervisor's name, which forms the last part of its id. It may contain letters, digits, `-`, `_` and `:`. */
  readonly name: string;
  /**
   * Which children restart with a failed child: none (`one_for_one`), all (`one_for_all`), or those started after it
   * (`rest_for_one`). With `dynamic`, children are added at run time and restart independently.
   */
  readonly strategy: Strategy;
  /**
   * Maximum number of restarts within `periodMs`. If it is exceeded, the supervisor exits and escalates. Default: 5.
   */
  readonly intensity?: number;
  /** The sliding window for `intensity`, in milliseconds. Default: 10 000. */
  readonly periodMs?: number;
  /**
   * Shuts the supervisor down when the first (`any`) or last (`all`) significant child exits by itself. Not available
   * with `dynamic`. Default: `never`.
   */
  readonly autoShutdown?: AutoShutdown;
  /** The children, in start order. Must be empty for a `dynamic` supervisor. */
  readonly children?: readonly ChildDefinition[];
  /** The definition from which a `dynamic` supervisor creates its children. */
  readonly template?: ChildDefinition;
}

interface DynamicOptions<M extends AnyStateMachine> extends Omit<SupervisorOptions, 'children' | 'template'> {
  readonly strategy: 'dynamic';
  readonly template: ActorChild<M>;
}

interface DefineSupervisor {
  <M extends AnyStateMachine>(options: DynamicOptions<M>): PoolDefinition<M>;
  (options: SupervisorOptions): SupervisorDefinition;
}

/**
 * Defines a supervisor and its children, in start order.
 * @throws DefinitionError listing every problem with its path: invalid or duplicate names, unknown option values,
 * contradictory limits or backoffs, combinations that OTP rejects, an actor without a machine, or an isolated actor
 * without `module`
 */
export const defineSupervisor = ((options: SupervisorOptions): SupervisorDefinition => {
  const { intensity = intensityDefault, periodMs = periodMsDefault, autoShutdown = 'never', children = [] } = options;
  const definition: SupervisorDefinition = { ...options, intensity, periodMs, autoShutdown, children };
  checkSupervisor(definition);
  return definition;
}) as DefineSupervisor;

// ── A whole tree ────────────────────────────────────────────────────────────

const exitReasonRule = oneOf('normal', 'shutdown', 'killed', 'error', 'timeout', 'hung', 'outOfMemory');

/**
 * Maximum nesting depth of supervisors. Each one starts inside its parent's start call, so the call stack limits the
 * depth.
 */
const nestingMax = 400;

/** Returns the nesting depth. It is iterative, because the tree may be too deep for recursion. */
const nestingDepthOf = (definition: SupervisorDefinition): number => {
  let levels = 0;
  for (let level: readonly SupervisorDefinition[] = [definition]; level.length > 0; levels++) {
    if (levels > nestingMax) return levels;
    level = level.flatMap(({ children }) =>
      (Array.isArray(children) ? children : []).flatMap((child) =>
        child?.kind === 'supervisor' ? (child.definition ?? []) : [],
      ),
    );
  }
  return levels;
};

/** @throws DefinitionError if supervisors are nested too deeply to start */
export const checkNesting = (definition: SupervisorDefinition): void => {
  if (nestingDepthOf(definition) > nestingMax)
    throw new DefinitionError(definition.name, 'children', `are nested more than ${nestingMax} supervisors deep`);
};

/** @throws DefinitionError listing every problem in the whole tree */
export const checkSupervisor = (definition: SupervisorDefinition): void => {
  if (!Array.isArray((definition as Partial<SupervisorDefinition> | undefined)?.children))
    throw new DefinitionError(
      definition?.name ?? 'tree',
      'children',
      'must be a list: create the tree with defineSupervisor()',
    );
  const faults = [...validateSupervisor(definition, ''), ...validateUniqueNames(definition)];
  if (faults.length > 0) throw DefinitionError.of(definition.name, faults);
};

/** @throws DefinitionError listing every problem with a child that is about to be added to `supervisor` */
export const checkChild = (supervisor: SupervisorDefinition, child: ChildDefinition): void => {
  const faults = validateChild(supervisor, child, 'child');
  if (faults.length > 0) throw DefinitionError.of(supervisor.name, faults);
};

/** @throws DefinitionError if `name` is not a valid child name */
export const checkChildName = (supervisor: string, name: string): void => {
  if (!isActorName(name)) throw new DefinitionError(supervisor, 'child.name', invalidNameMessage);
};

/** Returns a list with one validation error, or an empty list if `isValid` is true. */
const checkCondition = (isValid: boolean, path: string, message: string): DefinitionFault[] =>
  isValid ? [] : [{ path, message }];

const withPathPrefix = (prefix: string, faults: readonly DefinitionFault[]): DefinitionFault[] =>
  faults.map(({ path, message }) => ({ path: prefix + path, message }));

// ── A supervisor ────────────────────────────────────────────────────────────

/** Validates a supervisor and its descendants. `path` is either empty or ends in a dot. */
const validateSupervisor = (definition: SupervisorDefinition, path: string): DefinitionFault[] => {
  const { strategy, autoShutdown, children, template } = definition;
  const isDynamic = strategy === 'dynamic';
  return [
    ...withPathPrefix(path, findOptionFaults(definition, optionTable.defineSupervisor)),
    ...checkCondition(
      !isDynamic || children.length === 0,
      `${path}children`,
      'must be empty: dynamic children are added later',
    ),
    ...checkCondition(
      !isDynamic || (autoShutdown ?? 'never') === 'never',
      `${path}autoShutdown`,
      'must be never: dynamic children cannot be significant',
    ),
    ...checkCondition(isDynamic || template === undefined, `${path}template`, 'is for dynamic supervisors only'),
    ...children.flatMap((child, index) => validateChild(definition, child, `${path}children[${index}]`)),
    ...(template === undefined ? [] : validateChild(definition, template, `${path}template`)),
  ];
};

/** Reports duplicate names. A name must be unique in the whole tree, because ids do not include the supervisor. */
const validateUniqueNames = (definition: SupervisorDefinition): DefinitionFault[] => {
  const pathByName = new Map<string, string>();
  return namesWithPaths(definition, '').flatMap(({ name, path }) => {
    const earlierPath = pathByName.get(name);
    if (earlierPath === undefined) pathByName.set(name, path);
    return checkCondition(
      earlierPath === undefined,
      path,
      `has the name '${name}', which is already used by ${earlierPath}`,
    );
  });
};

const namesWithPaths = ({ children }: SupervisorDefinition, path: string): { name: string; path: string }[] =>
  children.flatMap((child, index) => {
    const childPath = `${path}children[${index}]`;
    const name = child?.options?.name ?? child?.definition?.name;
    const descendants = child?.kind === 'supervisor' ? namesWithPaths(child.definition, `${childPath}.`) : [];
    return typeof name === 'string' ? [{ name, path: childPath }, ...descendants] : descendants;
  });

// ── A child ─────────────────────────────────────────────────────────────────

const validateChild = (supervisor: SupervisorDefinition, child: ChildDefinition, path: string): DefinitionFault[] => {
  const { definition, options } = child ?? {};
  if (typeof definition !== 'object' || typeof options !== 'object')
    return [{ path, message: 'must be created with actor(), keyed(), supervisor() or a similar function' }];
  if (findMachineProblem(definition) === undefined)
    return [{ path, message: 'contains a bare machine: wrap it in defineActor({ name, machine })' }];
  const optionsWithName = { ...options, name: options.name ?? definition.name ?? '' };
  const rules = child.kind === 'actor' ? optionTable.actor : optionTable.child;
  return [
    ...validateChildKind(child, path),
    ...withPathPrefix(`${path}.`, findOptionFaults<ChildOptions>(optionsWithName, rules)),
    ...validateFailureRules(child, path),
    ...validateSignificance(supervisor, child, path),
  ];
};

const validateChildKind = (child: ChildDefinition, path: string): DefinitionFault[] => {
  const { isolation = 'inline', promoteAfter } = child.options;
  const isIsolated = isolation !== 'inline' || promoteAfter !== undefined;
  switch (child.kind) {
    case 'supervisor':
      return [
        ...validateSupervisor(child.definition, `${path}.`),
        ...checkCondition(
          !isIsolated,
          `${path}.isolation`,
          'is for actors only: set it on the actors under this supervisor',
        ),
      ];
    case 'program':
      if (promoteAfter !== undefined)
        return [{ path: `${path}.promoteAfter`, message: 'is only for children created with actor()' }];
      return checkCondition(
        !isIsolated,
        `${path}.isolation`,
        'is for actors only: a program child already runs as a separate process',
      );
    case 'actor':
      return [
        ...validateMachine(child.definition.machine, path),
        ...checkCondition(
          !isIsolated || typeof moduleOf(child.definition) === 'string',
          `${path}.module`,
          missingModuleMessage,
        ),
        ...checkCondition(
          !isIsolated || typeof child.definition.module !== 'string' || isModuleUrl(child.definition.module),
          `${path}.module`,
          invalidModuleMessage(String(child.definition.module)),
        ),
      ];
    default:
      return [{ path: `${path}.kind`, message: 'must be one of actor, supervisor, program' }];
  }
};

const validateMachine = (machine: unknown, path: string): DefinitionFault[] => {
  const message = findMachineProblem(machine);
  return message === undefined ? [] : [{ path: `${path}.machine`, message }];
};

/** OTP: a significant child must not be permanent or dynamic, and its supervisor needs `autoShutdown`. */
const validateSignificance = (
  supervisor: SupervisorDefinition,
  child: ChildDefinition,
  path: string,
): DefinitionFault[] => {
  if (child.options.significant !== true) return [];
  const { autoShutdown = 'never', strategy } = supervisor;
  return [
    ...checkCondition(
      restartOf(child) !== 'permanent',
      `${path}.significant`,
      'must be false: a permanent child is always restarted',
    ),
    ...checkCondition(
      autoShutdown !== 'never',
      `${path}.significant`,
      'needs a supervisor with autoShutdown `any` or `all`',
    ),
    ...checkCondition(
      strategy !== 'dynamic',
      `${path}.significant`,
      'must be false: a dynamic child cannot be significant',
    ),
  ];
};

// ── Failure rules ───────────────────────────────────────────────────────────

const validateFailureRules = (child: ChildDefinition, path: string): DefinitionFault[] => {
  const { failures = [] } = child.options;
  if (!Array.isArray(failures)) return [];
  return failures.flatMap((rule: FailureRule, index) => validateFailureRule(child, rule, `${path}.failures[${index}]`));
};

const validateFailureRule = (child: ChildDefinition, rule: FailureRule, path: string): DefinitionFault[] => {
  const faults = findOptionFaults(rule, optionTable.failureRule);
  if (faults.length > 0) return withPathPrefix(`${path}.`, faults);
  const machine =
    child.kind === 'actor' && findMachineProblem(child.definition.machine) === undefined
      ? child.definition.machine
      : undefined;
  return [
    ...checkCondition(
      rule.remedy !== 'resume' || child.kind === 'actor',
      `${path}.remedy`,
      'must not be resume: only actors have a state to resume',
    ),
    ...(rule.reasons ?? []).flatMap((reason) =>
      checkCondition(exitReasonRule.isValid(reason), `${path}.reasons`, exitReasonRule.expected),
    ),
    ...(machine === undefined ? [] : validateRuleNames(machine, rule, path)),
  ];
};

/**
 * Reports states and events that the machine does not have, because such a rule never matches. XState's internal events
 * are allowed.
 */
const validateRuleNames = (
  machine: AnyStateMachine,
  { states = [], events = [] }: FailureRule,
  path: string,
): DefinitionFault[] => {
  const eventTypes = new Set(eventTypesOf(machine));
  const topLevelStates = Object.keys(machine.states);
  return [
    ...states
      .filter((state) => topLevelStates.length > 0 && !topLevelStates.includes(state.split(/[.(]/)[0] ?? ''))
      .map((state) => ({ path: `${path}.states`, message: `'${state}' is not a state of its machine` })),
    ...events
      .filter((event) => event !== '' && !event.startsWith('xstate.') && !eventTypes.has(event) && !eventTypes.has('*'))
      .map((event) => ({ path: `${path}.events`, message: `'${event}' is not an event of its machine` })),
  ];
};
