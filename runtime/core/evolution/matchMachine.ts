/**
 * Matches a stored state against the current machine and its child machines, and carries over what is unambiguous.
 *
 * Terms: *work* means timers and invoked children. A *declaration* is the `after` or `invoke` that starts work, and an
 * *origin* is the stored fingerprint of that declaration (declarations.ts). The stored list `spent` holds work that has
 * completed although its state is still active.
 *
 * A mismatch is reported with a severity. With `unreadable` or `ambiguous`, the actor cannot resume from the state.
 * With `stalled`, it resumes but may wait forever. With `warning`, it resumes from a partly unverified state.
 *
 * Releases up to 0.5 stored neither origins nor `spent`, so a newly declared timer looks like a timer that has fired. A
 * state from such a release resumes if that release would have resumed it, and any mismatch is only reported,
 * unless a pending deadline would be lost.
 */
import type { AnyStateMachine, AnyStateNode } from 'xstate';
import { groupBy } from '../../../protocol/groupBy.ts';
import { hasEventType, isMachine, stateNodesOf } from '../definition/machineNames.ts';
import type { PersistedChild, PersistedState } from '../machine/persistedState.ts';
import { getStateNodes } from '../machine/xstate.ts';
import { afterEventPrefix } from '../machine/xstatePrivate.ts';
import { type ActorPath, moveRefs, pathKey } from '../state/actorRefs.ts';
import { findLogic, isInlineSource, unnamedSource } from '../state/actorSources.ts';
import {
  childrenOf,
  collectTimers,
  hasFinished,
  historyOf,
  machineSnapshotOf,
  mapTimers,
  nestChildren,
} from '../state/storedTree.ts';
import { type ContextOptions, matchContext } from './contextFields.ts';
import { type Declaration, declarationsOf } from './declarations.ts';
import type { ReportFinding } from './findings.ts';
import { matchToDeclarations, type StoredTimerOrChild } from './pairing.ts';
import { reportMissedCompletion, reportSkippedSteps } from './skippedSteps.ts';
import { findSpawnedSource } from './spawnedSources.ts';
import { type RenamedStates, StateResolver } from './stateNames.ts';

export interface MatchOptions extends ContextOptions {
  readonly renamed: RenamedStates | undefined;
  readonly report: ReportFinding;
}

/** The parts that the stored forms of a root machine and a child machine share. */
interface StoredMachineState
  extends Pick<PersistedState, 'value' | 'history' | 'entryOrder' | 'fields' | 'outline' | 'spent'> {
  readonly context?: unknown;
  readonly children: readonly PersistedChild[];
}

/** One machine in the tree of actors. */
interface MachineTreeNode {
  readonly machine: AnyStateMachine;
  readonly resolver: StateResolver;
  /** The child ids that led from the root to this machine when the state was stored. `path` has the current ids. */
  readonly storedPath: ActorPath;
  readonly path: ActorPath;
  /** Whether this machine's state was stored by release 0.5 or earlier. */
  readonly isLegacy: boolean;
  readonly report: ReportFinding;
}

/** Returns the state translated to the current machine, and reports what does not fit through `options.report`. */
export const matchMachine = (machine: AnyStateMachine, state: PersistedState, options: MatchOptions): PersistedState =>
  new TreeMatcher(state, options).match(machine);

class TreeMatcher {
  readonly #state: PersistedState;
  readonly #options: MatchOptions;
  /** The stored timers, by the stored path of their receiver. */
  readonly #timers: ReadonlyMap<string, ReturnType<typeof collectTimers>>;
  readonly #timersBySender: ReadonlyMap<string, ReturnType<typeof collectTimers>>;
  /** The new paths of children, by their stored path. */
  readonly #movedChildren = new Map<string, ActorPath>();
  /** The new event types of timers, by the new path of their machine and their stored type. */
  readonly #movedTimers = new Map<string, string>();

  constructor(state: PersistedState, options: MatchOptions) {
    this.#state = state;
    this.#options = options;
    const timers = collectTimers(state);
    this.#timers = groupBy(timers, ({ to }) => pathKey(to));
    this.#timersBySender = groupBy(timers, ({ from }) => pathKey(from));
  }

  match(machine: AnyStateMachine): PersistedState {
    const { renamed, report } = this.#options;
    const { invoked, finished, fields } = this.#state;
    const resolver = new StateResolver(machine, renamed);
    const level = { machine, resolver, storedPath: [], path: [], isLegacy: fields === undefined, report };
    const { children, ...parts } = this.#matchTreeNode(level, {
      ...this.#state,
      children: [...invoked, ...(finished ?? [])],
    });
    const state = this.#withMovedChildren({
      ...this.#state,
      ...parts,
      invoked: children.filter((child) => !hasFinished(child)),
      finished: children.filter(hasFinished),
    });
    return mapTimers(state, (timer, from) => {
      const type = this.#movedTimers.get(pathKey([...from, timer.event.type]));
      return type === undefined ? timer : { ...timer, id: type, event: { ...timer.event, type } };
    });
  }

  /** Updates the paths in timers and actor refs, for children whose ids have changed. */
  #withMovedChildren(state: PersistedState): PersistedState {
    if (this.#movedChildren.size === 0) return state;
    const currentPathOf = (path: ActorPath): ActorPath =>
      this.#movedChildren.get(pathKey(path)) ??
      (path.length === 0 ? path : [...currentPathOf(path.slice(0, -1)), ...path.slice(-1)]);
    const timers = state.timers?.map((timer) => ({
      ...timer,
      from: currentPathOf(timer.from),
      to: currentPathOf(timer.to),
    }));
    return moveRefs({ ...state, ...(timers && { timers }) }, currentPathOf);
  }

  /** Translates the stored state of one machine, and recursively those of its children. */
  #matchTreeNode(level: MachineTreeNode, stored: StoredMachineState): StoredMachineState {
    const { machine, resolver, storedPath, isLegacy, report } = level;
    const isRoot = storedPath.length === 0;
    const value = resolver.resolveValue(stored.value);
    if (value === undefined) {
      const owner = isRoot ? 'the machine' : `its child '${storedPath.at(-1)}'`;
      this.#options.report('unreadable', `${owner} has no state ${JSON.stringify(stored.value)}`);
      return stored;
    }
    const states = [...new Set<AnyStateNode>(getStateNodes(machine.root, value as never))];
    const isFinal = typeof value === 'string' && machine.states[value]?.type === 'final';
    if (isFinal && !stored.spent?.some(({ id }) => id === value))
      report(isLegacy ? 'stalled' : 'ambiguous', `the state '${value}' is now final, but the actor has not finished`);
    const entryOrder = stored.entryOrder && matchEntryOrder(resolver, stored.entryOrder, states);
    const { isCheck = false } = this.#options;
    const matched = {
      ...stored,
      value,
      history: matchHistory(level, stored.history),
      ...(entryOrder && { entryOrder }),
      ...matchContext(machine, stored, isRoot ? this.#options : { isCheck }, report),
      children: this.#matchTimersAndChildren(level, stored, declarationsOf(machine, states)),
    };
    const timers = this.#timersBySender.get(pathKey(storedPath)) ?? [];
    reportSkippedSteps({ ...matched, machine, states, timers, isCheck }, report);
    return matched;
  }

  /** Matches the timers and children of one machine, and returns the children. */
  #matchTimersAndChildren(
    level: MachineTreeNode,
    stored: StoredMachineState,
    declarations: readonly Declaration[],
  ): readonly PersistedChild[] {
    const timers = this.#stateTimersOf(level);
    const children = new Map(stored.children.map((child) => [{ ...child, isPending: !hasFinished(child) }, child]));
    const completedWork = (stored.spent ?? []).map((work) => ({ ...work, isPending: false }));
    const identifiableCompletedWork = completedWork.filter(({ origin }) => origin !== undefined);
    const pairs = matchToDeclarations(
      [...timers, ...children.keys(), ...identifiableCompletedWork],
      declarations,
      level.resolver,
    );
    const pairedIds = new Set([...pairs.values()].map((declaration) => declaration?.id));
    // Do not report these ids as unstarted. They belong to children that were stored without an origin, or to
    // declarations that a migration skips by listing them in `spent`.
    const unchangedIds = [...children.keys(), ...completedWork].flatMap((work) =>
      work.origin || pairs.get(work) ? [] : work.id,
    );
    for (const [work, declaration] of pairs) {
      if (declaration === undefined && work.isPending) reportUndeclaredWork(level, work);
      if (declaration !== undefined && !work.isPending) reportMissedCompletion(work, declaration, stored, level.report);
    }
    const hasUnpairedTimer = timers.some((timer) => pairs.get(timer) === undefined);
    for (const declaration of declarations)
      if (!pairedIds.has(declaration.id) && !unchangedIds.includes(declaration.id))
        reportUnstartedDeclaration(level, declaration, hasUnpairedTimer);
    for (const timer of timers)
      this.#movedTimers.set(pathKey([...level.path, timer.id]), pairs.get(timer)?.id ?? timer.id);
    return [...children].flatMap(([work, child]) => {
      const declaration = pairs.get(work);
      const isObsolete = declaration === undefined && !work.isPending && (work.origin || pairedIds.has(work.id));
      if (isObsolete) return [];
      if (declaration !== undefined) return this.#matchChild(level, applyDeclaration(child, declaration), child.id);
      // Rename a removed invoke whose id now belongs to another invoke, so that its result does not reach the wrong
      // handler.
      const id = pairedIds.has(child.id) ? `removed.${child.id}` : child.id;
      const source = findSpawnedSource(level.machine, level.resolver, child);
      return this.#matchChild(level, { ...child, id, source }, child.id);
    });
  }

  /** Returns the `after` timers of a machine, and checks that it still handles its other delayed events. */
  #stateTimersOf({ machine, storedPath, report }: MachineTreeNode): readonly StoredTimerOrChild[] {
    return (this.#timers.get(pathKey(storedPath)) ?? []).flatMap(({ event: { type }, from, origin }) => {
      if (type.startsWith(afterEventPrefix))
        return pathKey(from) === pathKey(storedPath) ? { id: type, origin, isPending: true } : [];
      if (origin !== undefined && !hasEventType(machine, type))
        report('ambiguous', `the delayed event '${type}' is no longer handled: change or remove it in \`migrate\``);
      return [];
    });
  }

  /** Checks that a child's logic still exists. If it is a machine, its stored state is translated too. */
  #matchChild(parent: MachineTreeNode, child: PersistedChild, storedId: string): PersistedChild {
    const storedPath = [...parent.storedPath, storedId];
    const path = [...parent.path, child.id];
    if (child.id !== storedId) this.#movedChildren.set(pathKey(storedPath), path);
    if (child.snapshot === undefined || child.hasFailed === true || child.source === unnamedSource) return child;
    const machine = findLogic(parent.machine, child.source);
    const snapshot = machineSnapshotOf(child);
    if (!hasFinished(child) && (machine === undefined || isMachine(machine) !== (snapshot !== undefined))) {
      const reason = `the logic '${child.source}' of a running child was removed or replaced: change \`invoked\` in \`migrate\``;
      parent.report(parent.isLegacy ? 'warning' : 'ambiguous', reason);
    }
    if (!isMachine(machine) || snapshot === undefined) return child;
    const resolver = new StateResolver(machine, this.#options.renamed, child.source);
    if (hasFinished(child))
      return { ...child, snapshot: { ...snapshot, value: resolver.resolveValue(snapshot.value) ?? snapshot.value } };
    const report: ReportFinding = (severity, reason) =>
      parent.report(severity, `in the child '${child.source}', ${reason}`);
    const level = { machine, resolver, storedPath, path, isLegacy: snapshot.fields === undefined, report };
    const stored = { ...snapshot, history: historyOf(snapshot), children: childrenOf(child) };
    const { history, children, ...parts } = this.#matchTreeNode(level, stored);
    const historyStates = Object.entries(history).map(([state, ids]) => [state, ids.map((id) => ({ id }))]);
    const historyValue = Object.fromEntries(historyStates);
    return { ...child, snapshot: { ...parts, historyValue, children: nestChildren(children) } };
  }
}

/** Reports a pending timer or a running child for which the current machine has no declaration. */
const reportUndeclaredWork = (
  { isLegacy, report }: MachineTreeNode,
  { id, source, origin }: StoredTimerOrChild,
): void => {
  const reason =
    source === undefined
      ? `the pending timer '${id}' matches no \`after\`: change or remove it in \`delayed\``
      : `the running child '${id}' (${source}) matches no \`invoke\`: change or remove it in \`invoked\``;
  if (origin !== undefined) report('ambiguous', reason);
  else if (isLegacy) report('warning', reason);
};

/** Reports an `after` or `invoke` of an active state that has no stored work, and so would never start. */
const reportUnstartedDeclaration = (
  { isLegacy, report }: MachineTreeNode,
  { kind, id, source, path, exitsState }: Declaration,
  hasUnpairedTimer: boolean,
): void => {
  if (isLegacy && !exitsState) return;
  // The unpaired timer may be this one with an edited delay, whose deadline would be lost if the actor resumed.
  const mayResume = isLegacy && !(kind === 'timer' && hasUnpairedTimer);
  const kindName = kind === 'timer' ? 'delay' : 'invoke';
  const listName = kind === 'timer' ? 'delayed' : 'invoked';
  report(
    mayResume ? 'stalled' : 'ambiguous',
    `the ${kindName} '${source}' of the state '${path}' would never end: it is new, so add it to \`${listName}\`, or skip it in \`spent\`, with the id '${id}'`,
  );
};

/** Gives a stored child the id and the logic of the `invoke` that it was paired with. */
const applyDeclaration = (
  child: PersistedChild,
  { id, source, systemId, syncSnapshot = false }: Declaration,
): PersistedChild => {
  const { systemId: _, failure, ...rest } = child;
  if (!hasFinished(child))
    return { ...rest, id, source, syncSnapshot, ...(systemId && { systemId }), ...(failure && { failure }) };
  // If the invoke now runs different logic, drop the stored failure, whose input was meant for the old logic.
  const isReplaced = child.source !== source && !isInlineSource(source);
  return { ...rest, id, source, ...(failure && !isReplaced && { failure }) };
};

/**
 * Translates the stored order in which states were entered to current state ids. A hand-written migration may leave
 * obsolete ids in the list. Each is replaced by an active state that is not listed yet, preferably one with the same
 * key.
 */
const matchEntryOrder = (
  resolver: StateResolver,
  order: readonly string[],
  states: readonly AnyStateNode[],
): readonly string[] => {
  const listedStates = order.map((id) => resolver.findById(id));
  const unlistedStates = states.filter((state) => !listedStates.includes(state)).sort((a, b) => a.order - b.order);
  return order.map((id, index) => {
    const sameKeyIndex = unlistedStates.findIndex(({ key }) => id.endsWith(`.${key}`));
    return (listedStates[index] ?? unlistedStates.splice(Math.max(sameKeyIndex, 0), 1)[0])?.id ?? id;
  });
};

/** Translates the state ids that XState's history states remember, and drops those that no longer exist. */
const matchHistory = (
  { machine, resolver, isLegacy, report }: MachineTreeNode,
  history: PersistedState['history'],
): PersistedState['history'] => {
  // If the machine has no history states any more, nothing can read the stored history, so drop it without a finding.
  if (Object.keys(history).length === 0 || !stateNodesOf(machine.root).some(({ type }) => type === 'history'))
    return {};
  const currentId = (id: string): readonly string[] => {
    const state = resolver.findById(id);
    if (state !== undefined) return [state.id];
    const reason = `the history refers to the missing state '${id}': list it in \`renamed\`, or remove it from \`history\``;
    report(isLegacy ? 'warning' : 'ambiguous', reason);
    return [];
  };
  const entries = Object.entries(history).flatMap(([id, historyStates]) =>
    currentId(id).map((current) => [current, historyStates.flatMap(currentId)] as const),
  );
  return Object.fromEntries(entries.filter(([, historyStates]) => historyStates.length > 0));
};
