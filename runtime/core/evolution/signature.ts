/**
 * Signatures are short checksums of parts of a machine. They are stored with an actor's state, so that a later version
 * can tell what was edited. They cover names, targets and plain values, which survive bundling and minification. They
 * never cover a function's source text or name, so all inline functions look alike.
 */
import type { AnyStateMachine, AnyTransitionDefinition } from 'xstate';
import { isPlainObject } from '../../../protocol/valueTypes.ts';

export const signatureLength = 4;
const radix = 36;
/**
 * How deeply values are inspected. This suffices for the fields of an `assign` and the parameters of a named action.
 */
const depthMax = 4;

/** Hashes a text with FNV-1a. Signatures are stored, so the algorithm must not change. */
export const signatureOf = (text: string): string => {
  let hash = 0x811c9dc5;
  for (let index = 0; index < text.length; index++) hash = Math.imul(hash ^ text.charCodeAt(index), 0x01000193);
  return (hash >>> 0).toString(radix).padStart(signatureLength, '0').slice(-signatureLength);
};

const toCanonicalText = (value: unknown, depth = 0): string => {
  // XState's built-in actions and guards are functions that keep the user's arguments in their properties.
  const isBuiltIn = typeof value === 'function' && ('resolve' in value || 'check' in value);
  if (typeof value === 'function' && !isBuiltIn) return 'function';
  if (!isBuiltIn && (typeof value !== 'object' || value === null)) return String(value).replace(/\s/g, '');
  if (depth > depthMax || !(isBuiltIn || Array.isArray(value) || isPlainObject(value))) return '';
  const fields = Object.entries(value).filter(([name]) => !isBuiltIn || !xstateMethods.includes(name));
  return `{${fields.map(([name, part]) => `${name}:${toCanonicalText(part, depth + 1)}`)}}`;
};

const xstateMethods = ['resolve', 'retryResolve', 'execute', 'check'];

export const transitionsSignature = (transitions: readonly AnyTransitionDefinition[], input?: unknown): string => {
  const parts = transitions.map(({ target = [], guard, actions }) => [
    target.map(({ key }) => key),
    toCanonicalText(guard),
    toCanonicalText(actions),
  ]);
  return signatureOf(`${parts} ${toCanonicalText(input)}`);
};

export const actionSignature = (action: unknown): string => signatureOf(toCanonicalText(action));

export const machineSignature = ({ id, states }: AnyStateMachine): string =>
  signatureOf(`${id} ${Object.keys(states)}`);

/** Release 0.6 signed an inline function by its source text. This character tells the current signatures from those. */
export const inlineFunctionMarker = '~';

/** Begins the signature of an invoked inline machine, so that a function cannot be taken for it. */
export const inlineMachineMarker = '^';

/** Identifies an invoked inline function, which has no name, by the keys of the states that its results lead to. */
export const inlineFunctionSignature = (isTask: boolean, targetKeys: readonly string[]): string =>
  inlineFunctionMarker + signatureOf(`${isTask} ${targetKeys}`).slice(1);
