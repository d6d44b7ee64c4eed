/**
 * Signatures are short checksums of parts of a machine. Equal signatures identify a part that has moved. Different
 * signatures do not prove an edit, because they cover source text, which a bundler may change.
 */
import type { AnyActorLogic, AnyTransitionDefinition } from 'xstate';
import { isMachine } from '../../core/definition/machineNames.ts';
import { isPlainObject } from '../state/values.ts';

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

const logicSignatures = new WeakMap<AnyActorLogic, string>();

export const logicSignature = (logic: AnyActorLogic): string => {
  const signature =
    logicSignatures.get(logic) ??
    signatureOf(isMachine(logic) ? `${logic.id} ${Object.keys(logic.states)}` : toCanonicalText(logic.config));
  logicSignatures.set(logic, signature);
  return signature;
};
