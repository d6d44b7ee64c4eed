/**
 * Decides whether a field that was added to a machine's initial context can be filled in for a stored actor. That is
 * safe only if its value is independent of the actor's input, which is not stored. To find out, the context function is
 * called with *dummies*: proxies on which every read and call succeeds.
 *
 * One evaluation proves nothing, because `input.plan === 'pro'` yields an ordinary boolean for any dummy. This is
 * therefore a taint analysis: the context function runs on traced dummies, and every value that it reads must be
 * accounted for by a field that the actor already has. A value that was read and left no trace may have decided
 * anything, so no new field counts as constant then.
 */
import { isDeepStrictEqual } from 'node:util';
import type { AnyStateMachine } from 'xstate';
import { isMap, isSet } from '../../../protocol/valueTypes.ts';
import { runInEmptyContext } from '../../base/asyncContext.ts';
import { deepCopy } from '../machine/deepCopy.ts';
import { originalOf } from '../state/actorSources.ts';
import { createReadLimit } from './dummies.ts';
import type { Fields } from './initialContext.ts';

/** One value that the function has read from its arguments. */
interface Read {
  /** The properties and calls that led to the value, such as `.input.name.trim()`. */
  readonly path: string;
  /** Whether the function then read, called, converted or spread the value. */
  isUsed: boolean;
}

interface Trace {
  readonly values: Fields;
  readonly reads: ReadonlyMap<unknown, Read>;
  readonly conversionCount: number;
}

interface TraceOptions {
  /** Real values to use in place of dummies, by path. */
  readonly realValues?: ReadonlyMap<string, unknown>;
  /** The number that the conversion with this index yields. All other conversions yield 1. */
  readonly conversion?: { readonly index: number; readonly value: number };
}

/**
 * Runs the machine's context function on dummies, and records what it reads and converts to a number or a text.
 * @throws if the function rejects its arguments
 */
const trace = (machine: AnyStateMachine, { realValues, conversion }: TraceOptions = {}): Trace => {
  const reads = new Map<unknown, Read>();
  const countRead = createReadLimit();
  let conversionCount = 0;
  const createValue = (path: string): unknown => {
    countRead();
    if (realValues?.has(path)) return deepCopy(realValues.get(path));
    const read = { path, isUsed: false };
    const use = <T>(result: T): T => Object.assign(read, { isUsed: true }) && result;
    const get = (_: unknown, name: string | symbol): unknown => {
      countRead();
      if (name === Symbol.toPrimitive)
        return use(() => (conversionCount++ === conversion?.index ? conversion.value : 1));
      if (name === Symbol.iterator) return use(() => [createValue(`${path}[]`)].values());
      return typeof name === 'symbol' ? undefined : use(createValue(`${path}.${name}`));
    };
    const apply = (_: unknown, __: unknown, args: unknown[]): unknown => {
      for (const { read: argument } of locateReads(args, reads)) argument.isUsed = true;
      return use(createValue(`${path}()`));
    };
    // The result of `in` cannot be traced, so it counts as a read that is never accounted for.
    const has = (): boolean => createValue(`${path} has`) === undefined;
    const dummy = new Proxy(() => {}, { get, apply, has, ownKeys: () => use([]) });
    reads.set(dummy, read);
    return dummy;
  };
  const createContext = machine.config.context as (args: unknown) => Fields;
  // A query may get here, and shares the result with later callers.
  const values = { ...runInEmptyContext(() => createContext(createValue(''))) };
  return { values, reads, conversionCount };
};

const depthMax = 8;

/** Finds the dummies in a value, each with the keys that lead to it. */
const locateReads = (
  value: unknown,
  reads: Trace['reads'],
  keys: readonly string[] = [],
): readonly { readonly read: Read; readonly keys: readonly string[] }[] => {
  const read = reads.get(value);
  if (read !== undefined) return [{ read, keys }];
  if (typeof value !== 'object' || value === null || keys.length > depthMax) return [];
  return Object.entries(partsOf(value)).flatMap(([key, part]) => locateReads(part, reads, [...keys, key]));
};

const partsOf = (value: unknown): Fields => Object(isMap(value) || isSet(value) ? [...value] : value);

/** Conversions are repeated with these numbers, which lie on both sides of most thresholds. */
const conversionProbes = [0, 1_000_000];
const conversionsMax = 100;

interface Analysis {
  readonly values: Fields;
  /** Where the function has copied a value from its arguments. */
  readonly copies: ReturnType<typeof locateReads>;
  /** For each conversion to a number or a text, the fields that change with it. */
  readonly computedFields: readonly (readonly string[])[];
}

/** Returns undefined if some read cannot be accounted for. */
const analyse = (machine: AnyStateMachine): Analysis | undefined => {
  const { values, reads, conversionCount } = trace(machine);
  const copies = locateReads(values, reads);
  const isAccountedFor = (read: Read): boolean => read.isUsed || copies.some((copy) => copy.read.path === read.path);
  if (conversionCount > conversionsMax || ![...reads.values()].every(isAccountedFor)) return undefined;
  const plainFields = Object.keys(values).filter((name) => locateReads(values[name], reads).length === 0);
  const findChanges = (options: TraceOptions): readonly string[] => {
    const otherValues = trace(machine, options).values;
    return plainFields.filter((name) => !isDeepStrictEqual(otherValues[name], values[name]));
  };
  const computedFields = Array.from({ length: conversionCount }, (_, index) =>
    conversionProbes.flatMap((value) => findChanges({ conversion: { index, value } })),
  );
  // A random id or a timestamp changes in every run, and so accounts for no conversion.
  const unstableFields = findChanges({});
  return {
    values,
    copies,
    computedFields: computedFields.map((names) => names.filter((name) => !unstableFields.includes(name))),
  };
};

const analyses = new WeakMap<AnyStateMachine, Analysis | undefined>();

const analysisOf = (machine: AnyStateMachine): Analysis | undefined => {
  if (!analyses.has(machine)) {
    // The entry stays undefined if the analysis throws.
    analyses.set(machine, undefined);
    analyses.set(machine, analyse(machine));
  }
  return analyses.get(machine);
};

/** Returns the initial fields that a stored context lacks, and whose values are independent of the actor's input. */
export const findConstantFields = (machine: AnyStateMachine, context: Fields): Fields => {
  try {
    const analysis = analysisOf(originalOf(machine));
    const isStored = (name = ''): boolean => Object.hasOwn(context, name);
    if (analysis === undefined || !analysis.computedFields.every((names) => names.some(isStored))) return {};
    const { values, copies, computedFields } = analysis;
    // The function may also have compared a value that it copied, so it runs again with this actor's own values.
    const realValues = new Map(
      copies.map(({ read, keys }) => [read.path, keys.reduce<unknown>((part, key) => partsOf(part)[key], context)]),
    );
    const replayed = trace(originalOf(machine), { realValues }).values;
    const dependentNames = [...computedFields.flat(), ...copies.map(({ keys }) => keys[0])];
    const isConstant = (name: string): boolean =>
      !isStored(name) && !dependentNames.includes(name) && isDeepStrictEqual(replayed[name], values[name]);
    return Object.fromEntries(Object.entries(replayed).filter(([name]) => isConstant(name)));
  } catch {
    // The function has rejected these arguments, so the caller reports every new field.
    return {};
  }
};
