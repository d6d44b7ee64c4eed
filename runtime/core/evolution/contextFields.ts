/**
 * Finds the context fields that a machine has gained, lost or renamed since a state was stored. Each stored state has
 * a *signature* (a short checksum) of the field names that the machine then had. The current names come from calling
 * the machine's context function with a *dummy*, a stand-in for the actor's input, which is not stored.
 */
import type { AnyStateMachine } from 'xstate';
import { isPlainObject } from '../../../protocol/valueTypes.ts';
import { deepCopy } from '../machine/deepCopy.ts';
import type { ReportFinding } from './findings.ts';
import { evaluateInitialContext, type Fields, hashFieldNames, initialContextOf } from './initialContext.ts';
import { findConstantFields } from './inputDependence.ts';
import { assignedFieldsOf, evaluateAssignedFields, hasAssignFunction } from './machineActions.ts';
import { outlinePrefixOf, wasAssignedField } from './outline.ts';

/** Limits the search below. Each further name doubles both its cost and the chance of a false match. */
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
  /** The signature of the initial context's field names when the state was stored. */
  readonly fields?: string;
  /** Further signatures, which include those of the fields that only `assign` sets (outline.ts). */
  readonly outline?: string;
}

export interface ContextOptions {
  /** The context fields that are not stored (`durable.except`). */
  readonly except?: readonly string[] | undefined;
  /**
   * Whether the restore has the actor's real input, from which it can compute the new fields that depend on the input.
   */
  readonly hasInput?: boolean;
  /** Whether this is a check before a deployment, which may run guards and `assign` functions. */
  readonly isCheck?: boolean;
}

const describeRename = (name: string, removedName: string): string =>
  `the context field '${name}' is new and may replace '${removedName}': set it in \`migrate\``;

/**
 * Adds the initial values of new fields to a stored context. The signature is updated only if no field can still be
 * missing.
 */
export const matchContext = (
  machine: AnyStateMachine,
  { context = {}, fields, outline }: StoredContext,
  { except = [], hasInput = false, isCheck = false }: ContextOptions,
  report: ReportFinding,
): StoredContext => {
  const { values, usesArguments, spreadsInput, signature } = initialContextOf(machine, except);
  if (typeof context !== 'object' || context === null || !isPlainObject(context)) return {};
  if (values === undefined) {
    if (!hasInput && (isCheck || (fields !== undefined && fields !== signature)))
      report('warning', 'the context function rejects a dummy input, so new fields cannot be found');
    return {};
  }
  const stored = context as Fields;
  const isOutlineCurrent = outline?.startsWith(outlinePrefixOf(machine, except)) !== false;
  const droppedName = isOutlineCurrent ? undefined : matchAssignedFields(machine, stored, outline ?? '', report);
  // If every field name that the machine declares is unchanged, a further field comes from a branch of the context
  // function that the dummy input does not reach.
  const areNamesUnchanged = fields === signature && outline !== undefined && isOutlineCurrent;
  const isFromInput = spreadsInput || (usesArguments && areNamesUnchanged && !hasAssignFunction(machine));
  if (isCheck && !isFromInput) reportUnusedFields(machine, stored, report);
  if (fields === signature) return {};
  return addNewFields(machine, { stored, fields, droppedName }, { except, hasInput }, report);
};

/** Returns the stored fields that are neither in the initial context nor in `assignedNames`. */
const findUndeclaredNames = (machine: AnyStateMachine, stored: Fields, assignedNames: readonly string[]): string[] => {
  const { values = {} } = initialContextOf(machine);
  return Object.keys(stored).filter((name) => !Object.hasOwn(values, name) && !assignedNames.includes(name));
};

/** Reports a renamed field that only `assign` sets. Returns a stored field that no `assign` names any more. */
const matchAssignedFields = (
  machine: AnyStateMachine,
  stored: Fields,
  outline: string,
  report: ReportFinding,
): string | undefined => {
  const { values = {} } = initialContextOf(machine);
  const assignedNames = assignedFieldsOf(machine);
  const droppedName = findUndeclaredNames(machine, stored, assignedNames).find((name) =>
    wasAssignedField(outline, name),
  );
  if (droppedName === undefined) return undefined;
  for (const name of assignedNames)
    if (!Object.hasOwn(stored, name) && !Object.hasOwn(values, name) && !wasAssignedField(outline, name))
      report('ambiguous', describeRename(name, droppedName));
  return droppedName;
};

/** This is only a warning, because an `assign` function may set a field in a branch that the dummies do not reach. */
const reportUnusedFields = (machine: AnyStateMachine, stored: Fields, report: ReportFinding): void => {
  if (findUndeclaredNames(machine, stored, assignedFieldsOf(machine)).length === 0) return;
  const assignedNames = evaluateAssignedFields(machine);
  for (const name of assignedNames === undefined ? [] : findUndeclaredNames(machine, stored, assignedNames))
    report(
      'warning',
      `the machine no longer seems to use the stored context field '${name}': if it was renamed, move its value in \`migrate\``,
    );
};

interface OutdatedContext {
  readonly stored: Fields;
  /** The stored signature of the field names. */
  readonly fields: string | undefined;
  /** A stored field that an `assign` used to set, and that a new field may therefore replace. */
  readonly droppedName: string | undefined;
}

/** Adds the new fields whose initial value is the same for any input, and reports those that need a migration. */
const addNewFields = (
  machine: AnyStateMachine,
  { stored, fields, droppedName }: OutdatedContext,
  { except = [], hasInput }: ContextOptions,
  report: ReportFinding,
): StoredContext => {
  const { values = {}, usesArguments, signature } = initialContextOf(machine);
  const names = Object.keys(values);
  const absentNames = names.filter((name) => !Object.hasOwn(stored, name) && !except.includes(name));
  if (absentNames.length === 0) return fields === undefined ? {} : { fields: signature };
  const storedFieldNames = names.filter((name) => !absentNames.includes(name));
  const extraNames = Object.keys(stored).filter((name) => !names.includes(name));
  const candidateNames = [...absentNames, ...extraNames].slice(0, candidateNamesMax);
  const previousFieldNames =
    fields === undefined ? undefined : findFieldNamesForSignature(fields, storedFieldNames, candidateNames);
  const newNames = absentNames.filter((name) => !previousFieldNames?.includes(name));
  const removedName = droppedName ?? extraNames.find((name) => previousFieldNames?.includes(name) ?? true);
  // Evaluate the context again instead of using the cache, because a value such as a random id must differ between
  // actors.
  const constants = usesArguments
    ? findConstantFields(machine, stored)
    : (evaluateInitialContext(machine).values ?? values);
  const addedFields: Record<string, unknown> = {};
  for (const name of newNames) {
    const isConstant = Object.hasOwn(constants, name);
    const field = `the context field '${name}'`;
    if (fields === undefined) {
      // Releases up to 0.4 omitted fields that were `undefined`, so the actor may have cleared this one.
      if (isConstant && isEmpty(constants[name])) addedFields[name] = deepCopy(constants[name]);
      else report('warning', `${field} is not stored: if it is new, set it in \`migrate\``);
    } else if (removedName !== undefined) report('ambiguous', describeRename(name, removedName));
    else if (isConstant) addedFields[name] = deepCopy(constants[name]);
    else if (!hasInput) report('ambiguous', `${field} is new and may depend on the input: set it in \`migrate\``);
  }
  const isComplete = fields !== undefined && Object.keys(addedFields).length === newNames.length;
  return { context: { ...stored, ...addedFields }, ...(isComplete && { fields: signature }) };
};
