/** Finds the current states for the state values, paths and ids that an earlier version of a machine has stored. */
import type { AnyStateMachine, AnyStateNode } from 'xstate';
import { DefinitionError } from '../../options/definitionError.ts';
import { stateNodesOf } from '../definition/machineNames.ts';
import { machinesWithin } from '../state/actorSources.ts';

/** New state paths by old path. For a child machine, the old path begins with the machine's name and a slash. */
export type RenamedStates = Readonly<Record<string, string>>;

type StateIndex = Readonly<Record<'byPath' | 'byId', ReadonlyMap<string, AnyStateNode>>>;

/** XState's id for a machine that has none. */
const defaultMachineId = '(machine)';
const indexes = new WeakMap<AnyStateMachine, StateIndex>();

const getStateIndex = (machine: AnyStateMachine): StateIndex => {
  const cached = indexes.get(machine);
  if (cached !== undefined) return cached;
  const nodes = stateNodesOf(machine.root);
  const index = {
    byPath: new Map(nodes.map((node) => [node.path.join('.'), node])),
    byId: new Map(nodes.map((node) => [node.id, node])),
  };
  indexes.set(machine, index);
  return index;
};

const parseRenames = (renamed: RenamedStates) =>
  Object.entries(renamed).map(([key, to]) => {
    const slashIndex = key.indexOf('/');
    return { key, child: key.slice(0, Math.max(slashIndex, 0)), from: key.slice(slashIndex + 1), to };
  });

/** @throws DefinitionError unless each entry leads from a state that is gone to one that exists */
export const checkRenamedStates = (actor: string, root: AnyStateMachine, renamed: RenamedStates = {}): void => {
  for (const { key, child, from, to } of parseRenames(renamed)) {
    const allMachines = machinesWithin(root);
    const isNamed = (machine: AnyStateMachine): boolean =>
      machine.id === child || allMachines.some(({ implementations }) => implementations.actors[child] === machine);
    const machines = child === '' ? [root] : allMachines.slice(1).filter(isNamed);
    const renameError = (message: string) => new DefinitionError(actor, 'durable.renamed', `'${key}' ${message}`);
    const hasState = (path: string) => (machine: AnyStateMachine) => getStateIndex(machine).byPath.has(path);
    if (machines.length === 0) throw renameError('does not begin with the name or id of a child machine');
    if (!machines.some(hasState(to))) throw renameError(`leads to '${to}', which is not the full path of a state`);
    if (machines.every(hasState(from)))
      throw renameError('is still a state: use `migrate` to move actors between states');
  }
};

/** Looks up stored state names in one current machine, applying the renames in `durable.renamed`. */
export class StateResolver {
  readonly #machine: AnyStateMachine;
  readonly #index: StateIndex;
  /** This machine's renames, longest old path first, so that the most specific rename wins. */
  readonly #renames: readonly { readonly from: string; readonly to: string }[];

  /** @param source the name of a child machine's logic, or undefined for the root machine */
  constructor(machine: AnyStateMachine, renamed: RenamedStates = {}, source?: string) {
    const names = source === undefined ? [''] : [source, machine.id];
    this.#machine = machine;
    this.#index = getStateIndex(machine);
    this.#renames = parseRenames(renamed)
      .filter(({ child }) => names.includes(child))
      .sort((a, b) => b.from.length - a.from.length);
  }

  /**
   * Finds the current state for a stored path. Several renames may apply in turn, such as those of a state and its
   * parent.
   */
  findByPath(path: string, renames = this.#renames): AnyStateNode | undefined {
    const node = this.#index.byPath.get(path);
    const rename = renames.find(({ from }) => `${path}.`.startsWith(`${from}.`));
    if (node !== undefined || rename === undefined) return node;
    const remainingRenames = renames.filter((candidate) => candidate !== rename);
    return this.findByPath(rename.to + path.slice(rename.from.length), remainingRenames);
  }

  /**
   * Finds the current state for a stored id. XState generates ids as `<machine id>.<path>`, and both parts may have
   * changed.
   */
  findById(id: string): AnyStateNode | undefined {
    const { root } = this.#machine;
    const node = id === defaultMachineId ? root : this.#index.byId.get(id);
    if (node !== undefined) return node;
    const dotIndex = id.startsWith(`${root.id}.`) ? root.id.length : id.indexOf('.');
    if (dotIndex >= 0) return this.findByPath(id.slice(dotIndex + 1));
    // An explicit id often equals its state's name and is renamed with it, so look for a unique rename of that name.
    const [rename, conflictingRename] = this.#renames.filter(({ from }) => `.${from}`.endsWith(`.${id}`));
    return rename === undefined || conflictingRename !== undefined ? undefined : this.findByPath(rename.to);
  }

  /** Returns the keys that a state has or has had. */
  keysOf(node: AnyStateNode): readonly string[] {
    const formerPaths = this.#renames.filter(({ from }) => this.findByPath(from) === node);
    return [node.key, ...formerPaths.map(({ from }) => from.slice(from.lastIndexOf('.') + 1))];
  }

  /** Returns a complete state value of the machine, or undefined if the stored value corresponds to none. */
  resolveValue(stored: unknown): unknown {
    const { root } = this.#machine;
    if (isCompleteStateValue(root, stored)) return stored;
    if (this.#renames.length === 0) return undefined;
    const activeStates = new Set<AnyStateNode>();
    for (const path of leafPathsOf(stored)) {
      const leaf = this.findByPath(path.join('.'));
      if (leaf === undefined) return undefined;
      for (let node: AnyStateNode | undefined = leaf; node !== undefined; node = node.parent) activeStates.add(node);
    }
    const value = stateValueOf(root, activeStates);
    return isCompleteStateValue(root, value) ? value : undefined;
  }
}

const leafPathsOf = (value: unknown): readonly (readonly string[])[] => {
  if (typeof value === 'string') return [[value]];
  const regions = Object.entries(value ?? {});
  if (regions.length === 0) return [[]];
  return regions.flatMap(([name, childValue]) => leafPathsOf(childValue).map((path) => [name, ...path]));
};

const stateValueOf = (node: AnyStateNode, activeStates: ReadonlySet<AnyStateNode>): unknown => {
  const children = Object.values(node.states).filter((child) => activeStates.has(child));
  const onlyChild = node.type === 'compound' && children.length === 1 ? children[0] : undefined;
  if (onlyChild !== undefined && Object.keys(onlyChild.states).length === 0) return onlyChild.key;
  return Object.fromEntries(children.map((child) => [child.key, stateValueOf(child, activeStates)]));
};

interface StateNode {
  readonly type: string;
  readonly states: Readonly<Record<string, StateNode>>;
}

/**
 * Whether a state value specifies every active leaf state. XState would accept a partial value, and leave the omitted
 * regions without an active state.
 */
export const isCompleteStateValue = (node: StateNode, value: unknown): boolean => {
  const names = Object.keys(node.states).filter((name) => node.states[name]?.type !== 'history');
  if (typeof value === 'string') {
    return (
      node.type === 'compound' && names.includes(value) && Object.keys(node.states[value]?.states ?? {}).length === 0
    );
  }
  if (typeof value !== 'object' || value === null) return false;
  const entries = Object.entries(value);
  const expectedCount = node.type === 'parallel' ? names.length : Math.min(names.length, 1);
  if (entries.length !== expectedCount) return false;
  return entries.every(
    ([name, childValue]) => names.includes(name) && isCompleteStateValue(node.states[name] as StateNode, childValue),
  );
};
