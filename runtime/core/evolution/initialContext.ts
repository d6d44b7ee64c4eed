/**
 * Learns the field names of a machine's initial context. Each state is stored with their *signature*, which is a
 * checksum. An actor's input is not stored, so a context function is called with a dummy argument.
 */
import type { AnyStateMachine } from 'xstate';
import { runInEmptyContext } from '../../base/asyncContext.ts';
import { originalOf } from '../state/actorSources.ts';
import { isStorable } from '../state/values.ts';
import { createDummy } from './dummies.ts';
import { signatureOf } from './signature.ts';

export type Fields = Readonly<Record<string, unknown>>;

export interface InitialContext {
  /** The initial context. Undefined if the context function cannot run without a real input. */
  readonly values: Fields | undefined;
  readonly usesArguments: boolean;
  /** Whether the function spreads its input, so that an actor may have further fields. */
  readonly spreadsInput: boolean;
  readonly signature: string;
}

export const hashFieldNames = (names: readonly string[]): string => signatureOf(names.toSorted().join());

const unevaluatedContext: InitialContext = {
  values: undefined,
  usesArguments: true,
  spreadsInput: false,
  signature: signatureOf('(unknown)'),
};

export const evaluateInitialContext = (machine: AnyStateMachine): InitialContext => {
  const context: unknown = originalOf(machine).config.context;
  let usesArguments = false;
  let spreadsInput = false;
  const dummy = createDummy({
    onRead: () => {
      usesArguments = true;
    },
    onSpread: () => {
      spreadsInput = true;
    },
  });
  try {
    const values: Fields = { ...(typeof context === 'function' ? runInEmptyContext(() => context(dummy)) : context) };
    return { values, usesArguments, spreadsInput, signature: hashFieldNames(Object.keys(values)) };
  } catch {
    // The function has rejected the dummy. `matchContext` then warns that it could not compare the fields.
    return unevaluatedContext;
  }
};

const initialContexts = new WeakMap<AnyStateMachine, InitialContext>();

export const initialContextOf = (machine: AnyStateMachine, except: readonly string[] = []): InitialContext => {
  const original = originalOf(machine);
  // A function that sets `durable.except` fields is not called, because it might open real connections.
  if (except.length > 0 && typeof original.config.context === 'function') return unevaluatedContext;
  const cached = initialContexts.get(original);
  if (cached !== undefined) return cached;
  const initialContext = evaluateInitialContext(original);
  initialContexts.set(original, initialContext);
  return initialContext;
};

/** Returns the signature of the machine's initial context fields, which is stored as `PersistedState.fields`. */
export const fieldsSignatureOf = (machine: AnyStateMachine, except?: readonly string[]): string =>
  initialContextOf(machine, except).signature;

/**
 * Like `fieldsSignatureOf`, for a child machine. Returns undefined for an unstorable context, which needs no signature,
 * to avoid running a context function that may have side effects.
 */
export const childFieldsSignatureOf = (machine: AnyStateMachine, context: unknown): string | undefined =>
  initialContexts.has(originalOf(machine)) || isStorable(context) ? fieldsSignatureOf(machine) : undefined;
