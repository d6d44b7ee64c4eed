/**
 * Reports the steps that a fresh machine would have taken on its way into a stored configuration, and that a restore
 * skips: transitions that need no event, and entry actions that spawn a child. A restore changes nothing in such a
 * state, so the actor resumes and only `isochron check` fails.
 */
import type { AnyEventObject, AnyStateMachine, AnyStateNode, AnyTransitionDefinition } from 'xstate';
import { deepCopy } from '../../core/machine/deepCopy.ts';
import type { PersistedChild, PersistedState } from '../../core/machine/persistedState.ts';
import { and } from '../../core/machine/xstate.ts';
import { doneTransitionsOf, evaluateBuiltInGuard } from '../../core/machine/xstatePrivate.ts';
import { findLogic, unnamedSource } from '../state/actorSources.ts';
import { alwaysExitsState } from './declarations.ts';
import type { ReportFinding } from './findings.ts';
import { evaluateAssign, type Spawn } from './machineActions.ts';
import { hasNewExit, isNewEntryAction, spawningEntryActionsOf } from './outline.ts';

/** A stored state, after it has been translated to the current machine. */
export interface Configuration extends Pick<PersistedState, 'value' | 'outline' | 'spent'> {
  readonly machine: AnyStateMachine;
  readonly states: readonly AnyStateNode[];
  readonly context?: unknown;
  readonly children: readonly PersistedChild[];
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
  }
};

const nameOf = ({ path }: AnyStateNode): string =>
  path.length === 0 ? 'the machine' : `the state '${path.join('.')}'`;

const reportEnabledTransition = (
  configuration: Configuration,
  node: AnyStateNode,
  kind: 'always' | 'onDone',
  report: ReportFinding,
): void => {
  const { states, outline, isCheck } = configuration;
  const branches = kind === 'always' ? (node.always ?? []) : doneTransitionsOf(node);
  const consequence = kind === 'always' ? 'is taken only after the next event' : 'would never be taken';
  const reason = `the \`${kind}\` of ${nameOf(node)} is enabled, but ${consequence}: set \`value\` in \`migrate\``;
  if (alwaysExitsState(node, branches)) {
    report('stalled', reason);
    return;
  }
  if (!isCheck || !findEnabledBranch(configuration, branches)?.target?.some((state) => !states.includes(state))) return;
  // In an unchanged machine, a guard can become true later, for example because it reads the clock.
  const isFinalSubstate = ({ type, path }: AnyStateNode): boolean =>
    kind === 'onDone' && type === 'final' && node.path.every((key, index) => path[index] === key);
  const isNew =
    outline !== undefined && [node, ...states.filter(isFinalSubstate)].some((state) => hasNewExit(outline, state));
  report(isNew ? 'stalled' : 'warning', reason);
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
  if (branches.every(({ target }) => target === undefined)) return undefined;
  try {
    const snapshot = machine.resolveState({ value, context: deepCopy(context) } as never);
    return branches.find(({ guard }) => !guard || evaluateBuiltInGuard(and([guard as never]), snapshot, unknownEvent));
  } catch {
    // The guard needs the event, a live child or an unstored field. docs/changes.md lists this limit.
    return undefined;
  }
};

const reportMissingChildren = (configuration: Configuration, node: AnyStateNode, report: ReportFinding): void => {
  const { machine, states, outline, spent = [], children, isCheck } = configuration;
  for (const action of spawningEntryActionsOf(node)) {
    const isNew = outline !== undefined && isNewEntryAction(outline, states, action);
    // Without an outline, a missing child may just as well have been stopped.
    if (!isNew && (outline !== undefined || !isCheck)) continue;
    const assignSpawns = (): readonly Spawn[] => (isCheck ? evaluateAssign(action).spawns : []);
    for (const { src, id } of action.type === 'xstate.assign' ? assignSpawns() : [{ src: action.src, id: action.id }]) {
      const name = [id, src].find((part) => typeof part === 'string') ?? unnamedSource;
      const hasSameLogic = ({ source }: PersistedChild): boolean =>
        source === src || (typeof src !== 'string' && (source === unnamedSource || findLogic(machine, source) === src));
      const isStored = children.some((child) => (typeof id === 'string' ? child.id === id : hasSameLogic(child)));
      if (isStored || spent.some((work) => work.id === name)) continue;
      report(
        isNew ? 'stalled' : 'warning',
        `an entry action of ${nameOf(node)} spawns the child '${name}', which is not stored: if it is new, add it to \`invoked\`, or skip it in \`spent\`, with the id '${name}'`,
      );
    }
  }
};
