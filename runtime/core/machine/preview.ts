/**
 * A dry run of an event. Guards and `assign` really run, on a copy of the context, but other actions are only listed.
 */
import type { AnyActorRef, AnyEventObject, AnyStateMachine, SnapshotStatus } from 'xstate';
import { toBoundedPlainData } from '../../observability/plain.ts';
import { deepCopy } from './deepCopy.ts';
import { collectMicrosteps, createSandboxScope, type TakenTransition } from './xstatePrivate.ts';

export interface EventPreview {
  readonly value: unknown;
  readonly tags: string[];
  readonly status: SnapshotStatus;
  /** False if the actor would ignore the event. */
  readonly changed: boolean;
  readonly taken: TakenTransition[];
  /** Set if the event has no payload, although the machine reads one. */
  readonly needsPayload?: true;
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
  readonly exec?: unknown;
}

/** Maximum size of an action's displayed parameters. */
const paramsBytesMax = 2_048;

/**
 * Computes what an event would do. `templateActor` is any actor from the same copy of XState, and is not affected.
 * @throws the error that the machine would throw if the event were sent
 */
export const previewEvent = (
  templateActor: AnyActorRef,
  machine: AnyStateMachine,
  view: { readonly context: unknown },
  event: AnyEventObject,
): EventPreview => {
  const listedActions: ListedAction[] = [];
  const scope = createSandboxScope(templateActor, (action) => listedActions.push(action));
  const snapshot = { ...view, context: deepCopy(view.context) };
  const isEmpty = Object.keys(event).length === 1;
  // Reading a field that the event lacks reaches its prototype. The event itself is no proxy, so that it can be cloned.
  let readsPayload = false;
  const get = (target: object, field: string | symbol): unknown => {
    readsPayload ||= typeof field === 'string' && !(field in target);
    return Reflect.get(target, field);
  };
  const probe = isEmpty ? Object.setPrototypeOf({ ...event }, new Proxy({}, { get })) : event;
  const runTransition = () => machine.transition(snapshot as never, probe, scope as never) as NextSnapshot;
  const { next: nextSnapshot, taken } = collectMicrosteps(scope, runTransition);
  // A machine can also fail without throwing, if the event reports an error that it does not handle.
  if (nextSnapshot.status === 'error') throw nextSnapshot.error;
  const { value, tags, status } = nextSnapshot;
  const actions = listedActions.filter(isListedAction).map(describeAction);
  const preview = { value, tags: [...tags], status, changed: taken.length > 0, taken: [...taken], actions };
  return readsPayload || (isEmpty && listedActions.some(mentionsEvent)) ? { ...preview, needsPayload: true } : preview;
};

/** Custom actions do not run in a preview, so only their source shows whether they use the event. */
const mentionsEvent = ({ type, exec }: ListedAction): boolean =>
  !type.startsWith('xstate.') && /\bevent\b/.test(String(exec));

/** An undelayed `raise` is not listed, because the preview has already processed it and `taken` shows the result. */
const isListedAction = ({ type, params }: ListedAction): boolean =>
  type !== 'xstate.raise' || (params as { readonly delay?: number }).delay !== undefined;

const describeAction = ({ type, params }: ListedAction): EventPreview['actions'][number] =>
  params === undefined ? { type } : { type, params: toBoundedPlainData(params, paramsBytesMax).value };
