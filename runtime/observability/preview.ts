/**
 * A dry run of an event. Guards and `assign` really run, on a copy of the context, but other actions are only listed.
 */
import type { AnyActorRef, AnyEventObject, AnyStateMachine, SnapshotStatus } from 'xstate';
import { collectMicrosteps, createSandboxScope, type TakenTransition } from '../core/xstatePrivate.ts';
import { toBoundedPlainData } from './plain.ts';

export interface EventPreview {
  readonly value: unknown;
  readonly tags: string[];
  readonly status: SnapshotStatus;
  /** False if the actor would ignore the event. */
  readonly changed: boolean;
  readonly taken: TakenTransition[];
  /** The actions, in the order in which they would run. */
  readonly actions: { readonly type: string; readonly params?: unknown }[];
}

/** The part of the resulting snapshot that the preview shows. */
type NextSnapshot = Pick<EventPreview, 'value' | 'status'> & {
  readonly tags: ReadonlySet<string>;
  readonly error: unknown;
};

interface ListedAction {
  readonly type: string;
  readonly params: unknown;
}

/** Maximum size of an action's displayed parameters. */
const paramsBytesMax = 2_048;

/**
 * Computes what an event would do. `like` is any actor from the same copy of XState, and is not affected.
 * @throws the error that the machine would throw if the event were sent
 */
export const previewEvent = (
  like: AnyActorRef,
  machine: AnyStateMachine,
  view: { readonly context: unknown },
  event: AnyEventObject,
): EventPreview => {
  const listed: ListedAction[] = [];
  const scope = createSandboxScope(like, (action) => listed.push(action));
  const snapshot = { ...view, context: deepCopy(view.context) };
  const advance = () => machine.transition(snapshot as never, event, scope as never) as NextSnapshot;
  const { next, taken } = collectMicrosteps(scope, advance);
  // A machine can also fail without throwing, if the event reports an error that it does not handle.
  if (next.status === 'error') throw next.error;
  const { value, tags, status } = next;
  const actions = listed.filter(isPending).map(describeAction);
  return { value, tags: [...tags], status, changed: taken.length > 0, taken: [...taken], actions };
};

/** An undelayed `raise` is not listed, because the preview has already processed it and `taken` shows the result. */
const isPending = ({ type, params }: ListedAction): boolean =>
  type !== 'xstate.raise' || (params as { readonly delay?: number }).delay !== undefined;

const describeAction = ({ type, params }: ListedAction): EventPreview['actions'][number] =>
  params === undefined ? { type } : { type, params: toBoundedPlainData(params, paramsBytesMax).value };

/**
 * Deep-copies everything that an `assign` could mutate by mistake. Class instances are not copied, because a copy would
 * lack their private fields.
 */
const deepCopy = (value: unknown, copies = new Map<unknown, unknown>()): unknown => {
  if (copies.has(value)) return copies.get(value);
  const remember = <T>(copy: T): T => {
    copies.set(value, copy);
    return copy;
  };
  if (Array.isArray(value)) {
    const copy: unknown[] = remember([]);
    for (const one of value) copy.push(deepCopy(one, copies));
    return copy;
  }
  if (value instanceof Map) {
    const copy = remember(new Map<unknown, unknown>());
    for (const [key, one] of value) copy.set(key, deepCopy(one, copies));
    return copy;
  }
  if (value instanceof Set) return remember(new Set(value));
  if (value instanceof Date) return remember(new Date(value));
  if (ArrayBuffer.isView(value) && !(value instanceof DataView)) return remember(copyTypedArray(value));
  if (!isPlainObject(value)) return value;
  const copy: object = remember(Object.create(Object.getPrototypeOf(value) as object | null));
  for (const [key, one] of Object.entries(value)) {
    Object.defineProperty(copy, key, {
      value: deepCopy(one, copies),
      enumerable: true,
      writable: true,
      configurable: true,
    });
  }
  return copy;
};

/** Copies any typed array. `Buffer` overrides `slice` with a version that does not copy. */
const copyTypedArray = (bytes: ArrayBufferView): unknown => Uint8Array.prototype.slice.call(bytes);

const isPlainObject = (value: unknown): value is object => {
  if (typeof value !== 'object' || value === null) return false;
  const prototype: unknown = Object.getPrototypeOf(value);
  return prototype === null || prototype === Object.prototype;
};
