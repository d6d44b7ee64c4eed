/**
 * Finds the context fields that a machine has gained since a state was stored. Each state is stored with a *signature*,
 * which is a checksum of the field names in the machine's initial context.
 *
 * An actor's input is not stored, so a context function is called with a placeholder proxy that accepts any access.
 * Counting the accesses also shows whether the function depends on its arguments.
 */
import type { AnyStateMachine } from 'xstate';
import { deepCopy } from '../../core/machine/deepCopy.ts';
import { originalOf } from '../state/actorSources.ts';
import { isPlainObject, isStorable } from '../state/values.ts';
import type { ReportFinding } from './findings.ts';
import { signatureOf } from './signature.ts';

type Fields = Readonly<Record<string, unknown>>;

interface InitialContext {
  /** The initial context. Undefined if the context function cannot run without a real input. */
  readonly values: Fields | undefined;
  readonly usesArguments: boolean;
  readonly signature: string;
}

/** Limits the reads of the placeholder proxy. Every property of the proxy exists, so a loop over it might never end. */
const proxyReadsMax = 10_000;

const hashFieldNames = (names: readonly string[]): string => signatureOf(names.toSorted().join());

/** Returns a value on which every property read and every call succeeds. */
const createPlaceholderProxy = (onRead: () => void): unknown => {
  const get = (_: unknown, name: string | symbol): unknown => {
    onRead();
    if (name === Symbol.toPrimitive) return () => 1;
    if (name === Symbol.iterator) return () => [].values();
    return typeof name === 'symbol' || name === 'then' ? undefined : placeholderProxy;
  };
  const placeholderProxy: unknown = new Proxy(() => {}, { get, apply: () => placeholderProxy });
  return placeholderProxy;
};

const evaluateInitialContext = (machine: AnyStateMachine, hasUnstoredFields: boolean): InitialContext => {
  const context: unknown = originalOf(machine).config.context;
  const isFunction = typeof context === 'function';
  const unevaluatedContext = {
    values: undefined,
    usesArguments: true,
    signature: signatureOf(isFunction ? String(context) : ''),
  };
  // Do not call the function if it sets `durable.except` fields, because it might open real connections with a fake
  // input.
  if (isFunction && hasUnstoredFields) return unevaluatedContext;
  let readCount = 0;
  const standIn = createPlaceholderProxy(() => {
    if (++readCount > proxyReadsMax) throw new RangeError('the context function does not end');
  });
  try {
    const values: Fields = { ...(isFunction ? context(standIn) : context) };
    return { values, usesArguments: readCount > 0, signature: hashFieldNames(Object.keys(values)) };
  } catch {
    // The function has rejected the fake input. `matchContext` then warns that it could not compare the fields.
    return unevaluatedContext;
  }
};

const initialContextCaches = {
  complete: new WeakMap<AnyStateMachine, InitialContext>(),
  partial: new WeakMap<AnyStateMachine, InitialContext>(),
};

const initialContextOf = (machine: AnyStateMachine, except: readonly string[]): InitialContext => {
  const cache = except.length === 0 ? initialContextCaches.complete : initialContextCaches.partial;
  const original = originalOf(machine);
  const cached = cache.get(original);
  if (cached !== undefined) return cached;
  const initialContext = evaluateInitialContext(original, except.length > 0);
  cache.set(original, initialContext);
  return initialContext;
};

/** Returns the signature of the machine's initial context fields, which is stored as `PersistedState.fields`. */
export const fieldsSignatureOf = (machine: AnyStateMachine, except: readonly string[] = []): string =>
  initialContextOf(machine, except).signature;

/**
 * Like `fieldsSignatureOf`, for a child machine. Returns undefined for an unstorable context, which needs no signature,
 * to avoid running a context function that may have side effects.
 */
export const childFieldsSignatureOf = (machine: AnyStateMachine, context: unknown): string | undefined =>
  initialContextCaches.complete.has(originalOf(machine)) || isStorable(context) ? fieldsSignatureOf(machine) : undefined;

/** Matches `name: value` in source text, where the value is a primitive literal or an empty collection. */
const literalFieldPattern =
  /[{,\n]\s*['"]?([\w$]+)['"]?\s*:\s*(?:[-!]?\d[\d_.en]*|true|false|null|undefined|void 0|'[^']*'|"[^"]*"|\[\]|\{\}|new (?:Map|Set)(?:\(\))?)\s*(?=[,}]|\/\/)/g;

/**
 * Whether the context function's source sets a field to a literal. Its evaluated value cannot prove that it is
 * constant, because `input.plan === 'pro'` also yields an ordinary boolean.
 */
const isLiteralField = (machine: AnyStateMachine, name: string): boolean => {
  const source = String(machine.config.context);
  const isMentionedOnce = source.split(/[^\w$]+/).filter((word) => word === name).length === 1;
  const literal = [...source.matchAll(literalFieldPattern)].find(([, field]) => field === name);
  return isMentionedOnce && literal !== undefined && !isInConditionalObject(source, literal.index);
};

/** Whether the object literal around this position is an operand, as in `...(input.isTrial && { days: 30 })`. */
const isInConditionalObject = (source: string, position: number): boolean => {
  let depth = 0;
  for (let index = position; index >= 0; index--) {
    if (source[index] === '}') depth++;
    else if (source[index] === '{' && depth-- === 0) return /[&|?:][\s(]*$/.test(source.slice(0, index));
  }
  return false;
};

/** Limits the search in `findFieldNamesForSignature`. Each further name doubles both its cost and the chance of a false match. */
const candidateNamesMax = 8;

/**
 * Recovers the field names behind a stored signature, by trying each subset of the candidate names. The stored context
 * does not reveal them, because an actor may lack an optional field, or have gained a field through `assign`.
 */
const findFieldNamesForSignature = (
  signature: string,
  includedFieldNames: readonly string[],
  [name, ...remainingNames]: readonly string[],
): readonly string[] | undefined => {
  if (name === undefined) return hashFieldNames(includedFieldNames) === signature ? includedFieldNames : undefined;
  return (
    findFieldNamesForSignature(signature, includedFieldNames, remainingNames) ??
    findFieldNamesForSignature(signature, [...includedFieldNames, name], remainingNames)
  );
};

const isEmpty = (value: unknown): boolean => !value || (typeof value === 'object' && Object.keys(value).length === 0);

export interface StoredContext {
  readonly context?: unknown;
  readonly fields?: string;
}

export interface ContextOptions {
  readonly except?: readonly string[] | undefined;
  /**
   * Whether the restore has the actor's real input, from which it can compute the new fields that depend on the input.
   */
  readonly hasInput?: boolean;
}

/**
 * Adds the initial values of new fields to a stored context. The signature is updated only if no field can still be
 * missing.
 */
export const matchContext = (
  machine: AnyStateMachine,
  { context = {}, fields }: StoredContext,
  { except = [], hasInput = false }: ContextOptions,
  report: ReportFinding,
): StoredContext => {
  const { values, usesArguments, signature } = initialContextOf(machine, except);
  if (fields === signature || typeof context !== 'object' || context === null || !isPlainObject(context)) return {};
  if (values === undefined) {
    if (fields !== undefined && !hasInput)
      report('warning', 'the context function has changed, and new fields cannot be found without a real input');
    return {};
  }
  const names = Object.keys(values);
  const absentNames = names.filter((name) => !Object.hasOwn(context, name) && !except.includes(name));
  if (absentNames.length === 0) return fields === undefined ? {} : { fields: signature };
  const storedFieldNames = names.filter((name) => !absentNames.includes(name));
  const extraNames = Object.keys(context).filter((name) => !names.includes(name));
  const candidateNames = [...absentNames, ...extraNames].slice(0, candidateNamesMax);
  const previousFieldNames = fields === undefined ? undefined : findFieldNamesForSignature(fields, storedFieldNames, candidateNames);
  const newNames = absentNames.filter((name) => !previousFieldNames?.includes(name));
  const removedName = extraNames.find((name) => previousFieldNames?.includes(name) ?? true);
  // Evaluate the context again instead of using the cache, because a value such as a random id must differ between
  // actors.
  const initialValues = usesArguments ? values : (evaluateInitialContext(machine, false).values ?? values);
  const addedFields: Record<string, unknown> = {};
  for (const name of newNames) {
    const value = initialValues[name];
    const isConstant = !usesArguments || isLiteralField(machine, name);
    const field = `the context field '${name}'`;
    if (fields === undefined) {
      // Releases up to 0.4 omitted fields that were `undefined`, so the actor may have cleared this one.
      if (isConstant && isEmpty(value)) addedFields[name] = deepCopy(value);
      else report('warning', `${field} is not stored: if it is new, set it in \`migrate\``);
    } else if (removedName !== undefined)
      report('ambiguous', `${field} is new and may replace '${removedName}': set it in \`migrate\``);
    else if (isConstant) addedFields[name] = deepCopy(value);
    else if (!hasInput) report('ambiguous', `${field} is new and may depend on the input: set it in \`migrate\``);
  }
  const isComplete = fields !== undefined && Object.keys(addedFields).length === newNames.length;
  return { context: { ...context, ...addedFields }, ...(isComplete && { fields: signature }) };
};
