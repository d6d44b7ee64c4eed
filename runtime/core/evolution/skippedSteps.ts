/**
 * Finds stored actors that may stall after their machine was edited. A restore puts an actor straight into its stored
 * state, and so skips steps that the edited machine would take on its way there: transitions that need no event, and
 * entry actions that spawn a child, raise an event or start a timer. The actor still resumes, and only `isochron check`
 * fails.
 *
 * A stored state's `outline` holds checksums of the steps that the machine had then, and so shows which are new. Its
 * `spent` list holds the timers and children that have ended, or that a migration has chosen to skip.
 */
import type { AnyEventObject, AnyStateMachine, AnyStateNode, AnyTransitionDefinition } from 'xstate';
import type { DelayedEvent } from '../../core/machine/persistedState.ts';
import type { BuiltInAction } from '../../core/machine/xstatePrivate.ts';
import { deepCopy } from '../machine/deepCopy.ts';
import type { PersistedChild, PersistedState } from '../machine/persistedState.ts';
import { and } from '../machine/xstate.ts';
import { doneTransitionsOf, evaluateBuiltInGuard } from '../machine/xstatePrivate.ts';
import { findLogic, unnamedSource } from '../state/actorSources.ts';
import { alwaysExitsState, type Declaration, parseOrigin } from './declarations.ts';
import type { ReportFinding } from './findings.ts';
import { evaluateAssign, resolveBuiltInActions, type Spawn } from './machineActions.ts';
import { eventTypeOf, hasNewExit, isNewEntryAction, sendingEntryActionsOf, spawningEntryActionsOf } from './outline.ts';

/** A stored state, after it has been translated to the current machine. */
export interface Configuration extends Pick<PersistedState, 'value' | 'outline' | 'spent'> {
  readonly machine: AnyStateMachine;
  readonly states: readonly AnyStateNode[];
  readonly context?: unknown;
  readonly children: readonly PersistedChild[];
  /** The pending timers that this machine has started. */
  readonly timers: readonly DelayedEvent[];
  /** Whether guards and `assign` functions may run. */
  readonly isCheck: boolean;
}

export const reportSkippedSteps = (configuration: Configuration, report: ReportFinding): void => {
  const { machine, states } = configuration;
  const isComplete = (node: AnyStateNode): boolean => {
    const children = Object.values(node.states).filter((child) => states.includes(child));
    if (node.type === 'parallel') return children.every(isComplete);
    return node.type === 'final' || children.some(({ type }) => type === 'final');
  };
  if (machine.root.type === 'parallel' && isComplete(machine.root))
    report('stalled', 'all regions are now final, but the actor has not finished: set `value` in `migrate`');
  for (const node of states) {
    if (node.always !== undefined) reportEnabledTransition(configuration, node, 'always', report);
    if (node.parent !== undefined && node.type !== 'final' && isComplete(node))
      reportEnabledTransition(configuration, node, 'onDone', report);
    reportMissingChildren(configuration, node, report);
    reportUnsentEvents(configuration, node, report);
  }
};

const nameOf = ({ path }: AnyStateNode): string =>
  path.length === 0 ? 'the machine' : `the state '${path.join('.')}'`;

/** Reports an `always` or `onDone` that the stored state already enables, but that a restore does not take. */
const reportEnabledTransition = (
  configuration: Configuration,
  node: AnyStateNode,
  kind: 'always' | 'onDone',
  report: ReportFinding,
): void => {
  const { machine, states, outline, isCheck } = configuration;
  const branches = kind === 'always' ? (node.always ?? []) : doneTransitionsOf(node);
  const consequence = kind === 'always' ? 'is taken only after the next event' : 'would never be taken';
  const reason = `the \`${kind}\` of ${nameOf(node)} is enabled, but ${consequence}`;
  if (alwaysExitsState(node, branches)) {
    report('stalled', `${reason}: set \`value\` in \`migrate\``);
    return;
  }
  const exitsState = ({ target = [] }: AnyTransitionDefinition): boolean =>
    target.some((state) => !states.includes(state));
  // XState repeats an `always` that assigns until its guard fails, so no machine comes to rest while one is enabled.
  const assigns = ({ actions }: AnyTransitionDefinition): boolean =>
    kind === 'always' && resolveBuiltInActions(machine, actions).some(({ type }) => type === 'xstate.assign');
  const hasEffect = (branch: AnyTransitionDefinition): boolean => exitsState(branch) || assigns(branch);
  const branch = isCheck && branches.some(hasEffect) ? findEnabledBranch(configuration, branches) : undefined;
  if (branch === undefined || !hasEffect(branch)) return;
  // In an unchanged machine, a guard can become true later, for example because it reads the clock.
  const isFinalSubstate = ({ type, path }: AnyStateNode): boolean =>
    kind === 'onDone' && type === 'final' && node.path.every((key, index) => path[index] === key);
  const isNew =
    outline !== undefined && [node, ...states.filter(isFinalSubstate)].some((state) => hasNewExit(outline, state));
  const edit = outline === undefined ? 'the transition is new or edited' : 'its guard was edited';
  if (isNew) report('stalled', `${reason}: set \`${exitsState(branch) ? 'value' : 'context'}\` in \`migrate\``);
  else
    report(
      'warning',
      `${reason}: either ${edit}, or the guard has become true since, as one that reads the clock does`,
    );
};

/** The event that led to a stored state is unknown, so any use of it ends the evaluation. */
const unknownEvent = new Proxy({} as AnyEventObject, {
  get: () => {
    throw new Error('the event is not stored');
  },
});

const findEnabledBranch = (
  { machine, value, context }: Configuration,
  branches: readonly AnyTransitionDefinition[],
): AnyTransitionDefinition | undefined => {
  try {
    const snapshot = machine.resolveState({ value, context: deepCopy(context) } as never);
    return branches.find(({ guard }) => !guard || evaluateBuiltInGuard(and([guard as never]), snapshot, unknownEvent));
  } catch {
    // The guard needs the event, a live child or an unstored field. docs/changes-reference.md lists this limit.
    return undefined;
  }
};

/** Returns the children that an action spawns. Those of an `assign` are known only if its function may run. */
const spawnsOf = (action: BuiltInAction, { isCheck }: Configuration): readonly Spawn[] => {
  if (action.type !== 'xstate.assign') return [{ src: action.src, id: action.id }];
  return isCheck ? evaluateAssign(action).spawns : [];
};

/** Returns how an entry action without a stored result is reported, or undefined if it is known to have run. */
const severityOfEntryAction = ({ outline, states, isCheck }: Configuration, action: BuiltInAction) => {
  // Without an outline, a missing child or timer may just as well have ended.
  if (outline === undefined) return isCheck ? 'warning' : undefined;
  return isNewEntryAction(outline, states, action) ? 'stalled' : undefined;
};

const isChildStored = (configuration: Configuration, { src, id }: Spawn): boolean => {
  const { machine, states, children } = configuration;
  if (typeof id === 'string') return children.some((child) => child.id === id);
  const hasSameLogic = ({ source }: PersistedChild): boolean =>
    source === src || (typeof src !== 'string' && (source === unnamedSource || findLogic(machine, source) === src));
  // Children without ids can only be counted. A child with an origin was invoked, and not spawned.
  const spawns = states.flatMap(spawningEntryActionsOf).flatMap((action) => spawnsOf(action, configuration));
  const storedCount = children.filter((child) => child.origin === undefined && hasSameLogic(child)).length;
  return storedCount >= spawns.filter((spawn) => spawn.src === src).length;
};

/** Reports the children that a state's entry actions spawn, but that are not stored. */
const reportMissingChildren = (configuration: Configuration, node: AnyStateNode, report: ReportFinding): void => {
  const { spent = [] } = configuration;
  for (const action of spawningEntryActionsOf(node)) {
    const severity = severityOfEntryAction(configuration, action);
    if (severity === undefined) continue;
    for (const spawn of spawnsOf(action, configuration)) {
      const name = [spawn.id, spawn.src].find((part) => typeof part === 'string') ?? unnamedSource;
      if (isChildStored(configuration, spawn) || spent.some((work) => work.id === name)) continue;
      report(
        severity,
        `an entry action of ${nameOf(node)} spawns the child '${name}', which is not stored: if it is new, add it to \`invoked\`, or skip it in \`spent\`, with the id '${name}'`,
      );
    }
  }
};

/** Reports the events that a state's entry actions raise or schedule, but that the stored actor has missed. */
const reportUnsentEvents = (configuration: Configuration, node: AnyStateNode, report: ReportFinding): void => {
  const { states, timers, spent = [] } = configuration;
  for (const action of sendingEntryActionsOf(node)) {
    const severity = severityOfEntryAction(configuration, action);
    const type = eventTypeOf(action);
    const name = [action.id, type].find((part) => typeof part === 'string') ?? node.id;
    if (severity === undefined || spent.some(({ id }) => id === name)) continue;
    const subject = `an entry action of ${nameOf(node)}`;
    if (action.delay === undefined) {
      const exitsState = (state: AnyStateNode): boolean =>
        state.transitions.get(type ?? '')?.some(({ target }) => target?.some((to) => !states.includes(to))) === true;
      if (severity === 'stalled' && states.some(exitsState))
        report(
          severity,
          `${subject} raises the event '${type}', which the actor has missed: set \`value\` in \`migrate\`, or skip it in \`spent\`, with the id '${name}'`,
        );
    } else if (!timers.some(({ id, event }) => id === name || event.type === type))
      report(
        severity,
        `${subject} sends the delayed event '${type ?? name}', which is not pending: if it is new, add it to \`delayed\`, or skip it in \`spent\`, with the id '${name}'`,
      );
  }
};

/** A timer that has fired, or an invoked child that has finished, while its state stayed active. */
export interface CompletedWork {
  readonly origin?: string | undefined;
  /** The last snapshot of a child. */
  readonly snapshot?: unknown;
}

/** Reports a transition that was added to completed work, and therefore waits for an event that has already passed. */
export const reportMissedCompletion = (
  { origin, snapshot }: CompletedWork,
  declaration: Declaration,
  { outline, spent = [] }: Pick<PersistedState, 'outline' | 'spent'>,
  report: ReportFinding,
): void => {
  const { kind, id, source, path, handlers, unhandledSignature, exitsState } = declaration;
  const isSkipped = spent.some((work) => work.id === id && work.origin === undefined);
  if (origin === undefined || isSkipped || parseOrigin(origin).handlers === handlers) return;
  if (kind === 'invoke' && (snapshot as { readonly status?: string } | undefined)?.status !== 'done') return;
  const isFirstHandler = parseOrigin(origin).handlers === unhandledSignature;
  if (!isFirstHandler && !exitsState) return;
  report(
    // Release 0.6 signed inline functions by their source text, so its signatures differ even without an edit.
    isFirstHandler || outline !== undefined ? 'stalled' : 'warning',
    `the ${kind === 'timer' ? 'delay' : 'invoke'} '${source}' of the state '${path}' has already ended, so its new transition would never be taken: set \`value\` in \`migrate\`, or skip it in \`spent\`, with the id '${id}'`,
  );
};
