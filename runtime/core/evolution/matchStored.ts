/**
 * The one routine that decides whether, and from which state, a stored actor resumes with the current definition.
 * Restoring, queries and `isochron check` all call it, so they cannot disagree. It starts nothing and writes nothing.
 */
import type { AnyStateMachine } from 'xstate';
import { errorText } from '../../../protocol/errors.ts';
import type { StoreValue } from '../../../storage/store.ts';
import { deepCopy } from '../machine/deepCopy.ts';
import type { PersistedState } from '../machine/persistedState.ts';
import type { VisibleState } from '../machine/view.ts';
import type { DurableOptions } from '../state/restore.ts';
import { decodeState, decodeValue } from '../state/values.ts';
import { type ComputedFields, withComputedFields } from './computedFields.ts';
import { type ContextOptions, matchContext } from './contextFields.ts';
import { type Finding, findBlockingFinding, type ReportFinding } from './findings.ts';
import type { Fields } from './initialContext.ts';
import { matchMachine } from './matchMachine.ts';
import { migrateState, reportMisplacedInputs, validateState } from './migration.ts';
import { StateResolver } from './stateNames.ts';
import { attachIdempotencyKeys, migrateKeepingIdempotencyKeys, type TaskKeys } from './taskKeys.ts';

/** The parts of an actor's definition on which a match depends. */
export interface MatchedDefinition {
  readonly machine: AnyStateMachine;
  readonly durable?: DurableOptions | undefined;
  readonly restore?: { readonly renew?: unknown } | undefined;
}

/** A stored state with the `durable.version` that wrote it. */
export interface StateEntry {
  readonly version: number;
  readonly state: PersistedState;
  /** The name of the definition, if the actor runs under another child name. */
  readonly definition?: string;
  /** The encoded `computed` fields that a read has stored. They apply until the actor stores its next state. */
  readonly computed?: StoreValue;
}

/** The result of `matchStoredState`. */
export interface StateMatch {
  /** The state from which the actor resumes, or undefined if it cannot. */
  readonly state: PersistedState | undefined;
  /** What does not match, as `{ severity, why }`. `isochron check` fails on any severity except `warning`. */
  readonly findings: readonly Finding[];
  /** @internal See `ComputedFields`. */
  readonly computed?: Fields | undefined;
}

export const contextOptionsOf = ({ durable, restore }: MatchedDefinition): ContextOptions => ({
  except: durable?.except,
  hasInput: (durable?.except ?? restore?.renew) !== undefined,
});

/**
 * Migrates a stored state and matches it against a definition, as `isochron check` does. It may run guards and `assign`
 * functions, and it does not evaluate schedules.
 * @param keys the idempotency keys of the stored tasks, by task id
 */
export const matchStoredState = (
  definition: MatchedDefinition,
  stored: Partial<StateEntry>,
  keys?: TaskKeys,
): StateMatch => match(definition, stored, keys, { isCheck: true });

/** Like `matchStoredState`, with the same resulting state. It runs no guard or `assign`, and omits their findings. */
export const matchForRestore: typeof matchStoredState = (definition, stored, keys) =>
  match(definition, stored, keys, { isCheck: false });

const match = (
  definition: MatchedDefinition,
  stored: Partial<StateEntry>,
  keys: TaskKeys | undefined,
  { isCheck }: { readonly isCheck: boolean },
): StateMatch => {
  const { machine, durable = { version: 0 } } = definition;
  const findings: Finding[] = [];
  const report: ReportFinding = (severity, reason) => void findings.push({ severity, why: reason });
  try {
    const { version = Number.NaN } = stored;
    if (!Number.isSafeInteger(version)) throw new Error('the stored state has no version');
    const decodedState = validateState(decodeState(stored.state));
    const migrate = (oldState: PersistedState): PersistedState => migrateState(durable, version, oldState);
    const migratedState =
      keys === undefined
        ? migrate(decodedState)
        : migrateKeepingIdempotencyKeys(attachIdempotencyKeys(decodedState, keys), migrate, report);
    if (version !== durable.version) reportMisplacedInputs(migratedState, report);
    const state = matchMachine(machine, migratedState, {
      ...contextOptionsOf(definition),
      isCheck,
      renamed: durable.renamed,
      report,
    });
    if (findBlockingFinding(findings) !== undefined) return { state: undefined, findings };
    return { ...withComputedFields(machine, migratedState, state, decodeValue(stored.computed)), findings };
  } catch (error) {
    return { state: undefined, findings: [{ severity: 'unreadable', why: errorText(error) }] };
  }
};

/** The state of a finished actor. Releases up to 0.5 stored neither `version` nor `fields`. */
export interface StoredFinalState extends VisibleState {
  readonly version?: number | undefined;
  readonly fields?: string | undefined;
  readonly computed?: unknown;
}

/** Migrates a final state for reading. Mismatches are only warnings, because a workflow's result must stay readable. */
export const matchFinalState = (
  definition: MatchedDefinition,
  { value, context, output, version, fields, computed }: StoredFinalState,
): ComputedFields<VisibleState> & { readonly findings: readonly Finding[] } => {
  const { machine, durable = { version: 0 } } = definition;
  const resolver = new StateResolver(machine, durable.renamed);
  const findings: Finding[] = [];
  const report: ReportFinding = (_, reason) =>
    void findings.push({ severity: 'warning', why: `it has finished, and ${reason}` });
  const toResult = (state: VisibleState) => ({
    state: { value: state.value, context: state.context, ...(output !== undefined && { output }) },
    findings,
  });
  // Releases up to 0.5 stored no version, and a migration must not run twice. Assume the previous version only if the
  // machine lacks the stored state, and otherwise assume the current version.
  const guessVersion = (): number =>
    resolver.resolveValue(value) === undefined ? durable.version - 1 : durable.version;
  const fromVersion = version ?? Math.max(1, guessVersion());
  if (fromVersion > durable.version) return toResult({ value, context });
  try {
    const copy = fromVersion === durable.version ? context : deepCopy(context);
    const stored = { value, context: copy, history: {}, delayed: [], invoked: [], ...(fields && { fields }) };
    const state = migrateState(durable, fromVersion, stored);
    const currentValue = resolver.resolveValue(state.value);
    if (currentValue === undefined) throw new Error(`the machine has no state ${JSON.stringify(state.value)}`);
    const matched = {
      ...state,
      value: currentValue,
      ...matchContext(machine, state, contextOptionsOf(definition), report),
    };
    const result = withComputedFields(machine, state, matched, computed);
    return { ...result, ...toResult(result.state) };
  } catch (error) {
    report('warning', errorText(error));
    return toResult({ value, context });
  }
};
