/**
 * The *outline* of a stored state records what the machine had declared when the state was stored. It tells a new
 * entry action from one whose child has been stopped since, and a renamed field from one that was always optional.
 *
 * Format: two runs of signatures (short checksums), separated by a space. The first run names the context fields that
 * only `assign` sets. The second describes the active states: their entry actions that can spawn a child, raise an
 * event or start a timer, and their transitions that need no event.
 * Releases up to 0.6 stored no outline.
 */
import type { AnyEventObject, AnyStateMachine, AnyStateNode } from 'xstate';
import { afterEventPrefix } from '../../core/machine/xstatePrivate.ts';
import { stateNodesOf } from '../definition/machineNames.ts';
import { type BuiltInAction, doneTransitionsOf } from '../machine/xstatePrivate.ts';
import { initialContextOf } from './initialContext.ts';
import { assignedFieldsOf, cachedByMachine, resolveBuiltInActions } from './machineActions.ts';
import { actionSignature, signatureLength, signatureOf, transitionsSignature } from './signature.ts';

/** Returns the entry actions of a state that can spawn a child. */
export const spawningEntryActionsOf = ({ machine, entry }: AnyStateNode): readonly BuiltInAction[] =>
  resolveBuiltInActions(machine, entry).filter(({ type }) => type === 'xstate.spawnChild' || type === 'xstate.assign');

/**
 * Returns the entry actions of a state that raise an event, or send one after a delay. It leaves out the actions that
 * XState generates for `after`, because those timers have origins (declarations.ts).
 */
export const sendingEntryActionsOf = ({ machine, entry }: AnyStateNode): readonly BuiltInAction[] =>
  resolveBuiltInActions(machine, entry)
    .filter(({ type, delay }) => type === 'xstate.raise' || (type === 'xstate.sendTo' && delay !== undefined))
    .filter((action) => !eventTypeOf(action)?.startsWith(afterEventPrefix));

/** Returns undefined if a function computes the event. */
export const eventTypeOf = ({ event }: BuiltInAction): string | undefined =>
  typeof event === 'object' ? (event as AnyEventObject).type : undefined;

/** The length of a delay and the payload of an event are left out, because editing them does not add an action. */
const entrySignatureOf = (action: BuiltInAction): string =>
  action.event === undefined
    ? actionSignature(action)
    : signatureOf(`${eventTypeOf(action)} ${action.delay === undefined ? 'now' : 'later'}`);

const entrySignaturesOf = (node: AnyStateNode): readonly string[] =>
  [...spawningEntryActionsOf(node), ...sendingEntryActionsOf(node)].map(entrySignatureOf);

/** Returns the signature of everything that decides whether a state is left without an event, or '' if nothing does. */
const exitSignatureOf = (node: AnyStateNode): string => {
  const transitions = [...(node.always ?? []), ...doneTransitionsOf(node)];
  if (node.type !== 'final' && transitions.length === 0) return '';
  return signatureOf(`${node.key} ${node.type} ${transitionsSignature(transitions)}`);
};

const signaturesByState = cachedByMachine((machine): ReadonlyMap<string, string> => {
  const signaturesOf = (node: AnyStateNode): string => exitSignatureOf(node) + entrySignaturesOf(node).join('');
  return new Map(stateNodesOf(machine.root).map((node) => [node.id, signaturesOf(node)]));
});

const fieldSignaturesOf = cachedByMachine((machine): string => {
  const { values = {} } = initialContextOf(machine);
  const names = assignedFieldsOf(machine).filter((name) => !Object.hasOwn(values, name));
  return names.toSorted().map(signatureOf).join('');
});

/** Returns the first run of the machine's outlines, with its space. */
export const outlinePrefixOf = (machine: AnyStateMachine, except?: readonly string[]): string =>
  initialContextOf(machine, except).values === undefined ? ' ' : `${fieldSignaturesOf(machine)} `;

/** This runs after every event, so it only joins cached signatures. */
export const outlineOf = (
  machine: AnyStateMachine,
  activeStates: readonly AnyStateNode[],
  except?: readonly string[],
): string => {
  const byState = signaturesByState(machine);
  let outline = outlinePrefixOf(machine, except);
  for (const { id } of activeStates) outline += byState.get(id) ?? '';
  return outline;
};

const signaturePattern = new RegExp(`.{${signatureLength}}`, 'g');

/** Counts the occurrences of a signature in the outline's first run (0) or second run (1). */
const countIn = (outline: string, run: 0 | 1, signature: string): number =>
  outline
    .split(' ')
    [run]?.match(signaturePattern)
    ?.filter((candidate) => candidate === signature).length ?? 0;

/** Whether only `assign` set this field when the state was stored. */
export const wasAssignedField = (outline: string, name: string): boolean => countIn(outline, 0, signatureOf(name)) > 0;

/** Whether a state has become final, or its `always` or `onDone` has changed. */
export const hasNewExit = (outline: string, node: AnyStateNode): boolean =>
  countIn(outline, 1, exitSignatureOf(node)) === 0;

/** Whether the active states now have more entry actions like this one. Inline functions all look alike. */
export const isNewEntryAction = (outline: string, states: readonly AnyStateNode[], action: BuiltInAction): boolean => {
  const signature = entrySignatureOf(action);
  const currentSignatures = states.flatMap(entrySignaturesOf);
  return currentSignatures.filter((other) => other === signature).length > countIn(outline, 1, signature);
};
