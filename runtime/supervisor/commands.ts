/**
 * Validates and applies commands to a running supervisor (OTP `start_child`, `terminate_child`, `code_change`, …). In a
 * child's state, `wanted` means that it should be running, and `recycle` that it must stop and start again.
 */
import type {
  ChildRules,
  ChildState,
  CommandRejection,
  SupervisorAction,
  SupervisorInput,
  SupervisorRules,
} from './model.ts';
import {
  ChildStates,
  isRunning,
  markDown,
  newChild,
  removeChild,
  restartGroupOf,
  type SupervisorState,
  withoutBackoff,
} from './state.ts';

export type SupervisorCommand = Extract<SupervisorInput, { readonly type: `command.${string}` }>;

// ── Validation ──────────────────────────────────────────────────────────────

/**
 * Returns why a command would be rejected now, or undefined if it would be accepted. The reasons follow OTP's error
 * atoms.
 */
export const commandRejection = (state: SupervisorState, command: SupervisorCommand): CommandRejection | undefined => {
  if (state.phase === 'stopping' || state.phase === 'stopped') return 'stopping';
  if (command.type === 'command.add') return findAddRejection(state, command.rules);
  if (command.type === 'command.change') return canChangeRules(state, command.rules) ? undefined : 'notAllowed';
  const { type, id } = command;
  const child = state.children.get(id);
  if (type === 'command.stop' || type === 'command.restart') return child === undefined ? 'notFound' : undefined;
  if (state.rules.strategy === 'dynamic') return 'notAllowed';
  if (child === undefined) return 'notFound';
  return type === 'command.start' ? findStartRejection(child) : findDeleteRejection(child);
};

/**
 * Returns why a child cannot be started, if there is a reason. A child that is being stopped by command may be started
 * again, and then starts as soon as it is down.
 */
const findStartRejection = (child: ChildState): CommandRejection | undefined => {
  if (!child.wanted) return undefined;
  return child.status === 'up' || child.status === 'starting' ? 'running' : 'restarting';
};

const findDeleteRejection = (child: ChildState): CommandRejection | undefined => {
  if (isRunning(child)) return 'running';
  return child.wanted ? 'restarting' : undefined;
};

const findAddRejection = (state: SupervisorState, rules: ChildRules): CommandRejection | undefined => {
  if (!isValidChild(state.rules, rules)) return 'notAllowed';
  const existingChild = state.children.get(rules.id);
  if (existingChild === undefined) return undefined;
  return isRunning(existingChild) ? 'alreadyStarted' : 'alreadyPresent';
};

/** A supervisor cannot change to or from `dynamic`, and new rules cannot add children to a dynamic supervisor. */
const canChangeRules = (state: SupervisorState, rules: SupervisorRules): boolean => {
  const isDynamic = rules.strategy === 'dynamic';
  const wasDynamic = state.rules.strategy === 'dynamic';
  if (isDynamic !== wasDynamic) return false;
  if (!rules.children.every((child) => isValidChild(rules, child))) return false;
  return !isDynamic || rules.children.every(({ id }) => state.children.get(id) !== undefined);
};

/** OTP: a significant child must not be permanent or dynamic, and its supervisor needs `autoShutdown`. */
const isValidChild = ({ autoShutdown, strategy }: SupervisorRules, { significant, restart }: ChildRules): boolean =>
  !significant || (restart !== 'permanent' && autoShutdown !== 'never' && strategy !== 'dynamic');

// ── Applying commands ───────────────────────────────────────────────────────

/** Applies a command to the state. A rejected command changes nothing. */
export const applyCommand = (state: SupervisorState, command: SupervisorCommand): readonly SupervisorAction[] => {
  if (commandRejection(state, command) !== undefined) return [];
  const { children } = state;
  if (command.type === 'command.add') children.add(newChild(command.rules, 'discard'));
  else if (command.type === 'command.change') changeRules(state, command.rules);
  else {
    const child = children.get(command.id);
    if (child === undefined) return [];
    if (command.type === 'command.stop') return stopChild(state, child);
    if (command.type === 'command.delete') return removeChild(state, child);
    const recycle = command.type === 'command.restart' ? isRunning(child) : child.recycle;
    children.put({ ...resetForStart(child), recycle });
  }
  return [];
};

/**
 * Marks a child for a manual start and resets its backoff and isolation. If the start fails, a child that had been
 * stopped stays down, while a running or restarting child keeps its current policy.
 */
const resetForStart = (child: ChildState): ChildState => ({
  ...withoutBackoff(child),
  wanted: true,
  failures: 0,
  isolation: child.rules.isolation,
  resume: false,
  ignored: false,
  ifStartFails: child.wanted || child.status === 'up' ? child.ifStartFails : 'stay down',
});

/**
 * Stops a child. If it is in backoff, its restart is cancelled, and the other children that would have restarted with
 * it stay down too.
 */
const stopChild = (state: SupervisorState, child: ChildState): readonly SupervisorAction[] => {
  const group = child.status === 'waiting' ? restartGroupOf(state, child).filter(restartsWithGroup) : [];
  for (const member of group) state.children.put({ ...withoutBackoff(member), wanted: false });
  return markDown(state, { ...withoutBackoff(child), wanted: false });
};

/** Returns whether a child is waiting to restart together with its siblings, rather than because of a manual start. */
const restartsWithGroup = ({ wanted, status, recycle, ifStartFails }: ChildState): boolean =>
  wanted && ifStartFails === 'restart' && (recycle || status === 'down' || status === 'waiting');

/**
 * Replaces the rules. Existing children keep their state and get their new rules and positions. New children are added
 * but not started. Children missing from the new rules are unchanged and move to the end.
 */
const changeRules = (state: SupervisorState, rules: SupervisorRules): void => {
  const oldChildren = state.children;
  const children = new ChildStates();
  for (const child of rules.children) {
    const existingChild = oldChildren.get(child.id);
    const isolation = existingChild?.rules.isolation === child.isolation ? existingChild.isolation : child.isolation;
    children.add(
      existingChild === undefined
        ? { ...newChild(child, 'stay down'), wanted: false }
        : { ...existingChild, rules: child, isolation },
    );
  }
  for (const child of oldChildren) if (children.get(child.rules.id) === undefined) children.add(child);
  state.rules = rules;
  state.children = children;
};
