/**
 * Actor refs in a context, an input or a delayed event. They are stored as XState stores them, with the path of the actor
 * in addition, so that refs to a parent or a sibling survive too.
 */
import type { AnyActorRef } from 'xstate';
import { isMap, isPlainObject, isSet } from '../../../protocol/valueTypes.ts';
import { itemCountOf, itemsMax } from '../../../storage/valueWeight.ts';
import { isActorRef, parentActorOf } from '../machine/xstatePrivate.ts';
import { mapChildren } from './values.ts';

/** The ids of the children that lead from the root machine to an actor. The path of the root is empty. */
export type ActorPath = readonly string[];

export const pathOf = (actor: AnyActorRef): ActorPath => {
  const parent = parentActorOf(actor);
  return parent === undefined ? [] : [...pathOf(parent), actor.id];
};

export const pathKey = (path: ActorPath): string => JSON.stringify(path);

export interface StoredRef {
  readonly xstate$$type: 1;
  readonly id: string;
  /**
   * The actor's path. Releases up to 0.4 omitted it, and their refs always point to a child of the machine that holds
   * the ref.
   */
  readonly path?: ActorPath;
  /** Whether the actor was stopped. Another actor may have its path by now. */
  readonly isStopped?: boolean;
}

export const toStoredRef = ({ id }: AnyActorRef, location: Pick<StoredRef, 'path' | 'isStopped'> = {}): StoredRef => ({
  xstate$$type: 1,
  id,
  ...location,
});

const isStoredRef = (value: object): value is StoredRef => (value as Partial<StoredRef>).xstate$$type === 1;

/** The search stops at this depth to avoid a stack overflow. The encoder rejects such deep values anyway. */
const searchDepthMax = 200;

/** Replaces the objects for which `replace` returns something. Only the containers around them are copied. */
const deepReplace = <T>(root: T, replace: (value: object) => object | undefined): T => {
  const visited = new Map<object, unknown>();
  let depth = 0;
  let itemCount = 0;
  const visit = (value: unknown): unknown => {
    if (typeof value !== 'object' || value === null || depth > searchDepthMax) return value;
    if (!visited.has(value)) {
      // Register the object before descending, so that a circular reference ends the recursion.
      visited.set(value, value);
      depth++;
      visited.set(value, replace(value) ?? visitParts(value));
      depth--;
    }
    return visited.get(value);
  };
  const visitParts = (value: object): object => {
    // The encoder rejects such large values too.
    itemCount += itemCountOf(value);
    if (itemCount > itemsMax) return value;
    if (Array.isArray(value) || isPlainObject(value)) return mapChildren(value, visit);
    if (!(isMap(value) || isSet(value))) return value;
    const items = [...value];
    const newItems = mapChildren(items, visit);
    if (newItems === items) return value;
    return isMap(value) ? new Map(newItems as [unknown, unknown][]) : new Set(newItems as unknown[]);
  };
  return visit(root) as T;
};

/** Whether a value is certainly a tree of plain data. This is several times as fast as `deepReplace`. */
const isPlainTree = (value: unknown, budget = { items: itemsMax }, depth = 0): boolean => {
  if (typeof value !== 'object' || value === null) return true;
  const parts = Array.isArray(value) ? value : isPlainObject(value) && !isActorRef(value) && Object.values(value);
  if (!parts || depth > searchDepthMax) return false;
  budget.items -= parts.length;
  return budget.items > 0 && parts.every((part) => isPlainTree(part, budget, depth + 1));
};

/** Replaces live refs. A ref for which `store` returns undefined stays, and makes the value unstorable. */
export const serializeRefs = <T>(value: T, store: (ref: AnyActorRef) => StoredRef | undefined): T =>
  isPlainTree(value) ? value : deepReplace(value, (object) => (isActorRef(object) ? store(object) : undefined));

/** Reduces each actor ref to its id, so that the value can be sent to another process. */
export const withoutLiveRefs = <T>(value: T): T => serializeRefs(value, (ref) => toStoredRef(ref));

/** Updates the stored refs to children whose ids have changed. */
export const moveRefs = <T>(value: T, move: (path: ActorPath) => ActorPath): T =>
  deepReplace(value, (ref) => {
    if (!isStoredRef(ref) || ref.path === undefined) return undefined;
    const path = move(ref.path);
    return { ...ref, id: path.at(-1) ?? ref.id, path };
  });

export const restoreRefs = <T>(value: T, restore: (ref: StoredRef) => AnyActorRef): T =>
  deepReplace(value, (object) => (isStoredRef(object) ? restore(object) : undefined));
