/**
 * Decides whether the definition that a module exports in a thread or process (the guest) has the code of the definition
 * that the application has passed in the host. Both have evaluated the module, so the export's counterpart in the host
 * is the definition that was created at the same point of that evaluation.
 */
import { findCodeDifferences, findRecord, listRecords, type Origin } from '../base/definitionOrigins.ts';
import type { AnyDefinition } from '../core/definition/define.ts';

/** What the host knows about the definition that it was passed. */
export interface PassedDefinition {
  /** Undefined for a copy in which code was replaced. */
  readonly origin: Origin | undefined;
  /** The host's definitions with the same name and module, and the paths at which their code differs from this one's. */
  readonly candidates: readonly { readonly origin: Origin; readonly differences: readonly string[] }[];
}

export type CodeComparison =
  | { readonly verdict: 'same' }
  | { readonly verdict: 'different' | 'unknown'; readonly reason: string };

export const describePassedDefinition = (definition: AnyDefinition): PassedDefinition => ({
  origin: findRecord(definition)?.origin,
  candidates: listRecords(definition).map((record) => ({
    origin: record.origin,
    differences: findCodeDifferences(record.definition, definition),
  })),
});

const filesOf = ({ calls }: Origin): string => calls.map(({ file }) => file).join();
const positionsOf = ({ calls }: Origin): string => calls.map(({ position }) => position).join();

const describeCreation = ({ calls }: Origin): string => {
  const call = calls.at(-1);
  return `it was created by another call${call === undefined ? '' : `, from ${call.file}:${call.position}`}`;
};

export const compareWithExport = (passed: PassedDefinition, exported: AnyDefinition): CodeComparison => {
  const exportRecord = findRecord(exported);
  if (exportRecord === undefined)
    return { verdict: 'unknown', reason: 'the export is a changed copy, or comes from another copy of Isochron' };
  // Only the calls in the module itself are known to happen on both sides.
  const isComparable = ({ origin }: { readonly origin: Origin }) =>
    origin.isInModule || !exportRecord.origin.isInModule;
  const guestRecords = listRecords(exported).filter(isComparable);
  const candidates = passed.candidates.filter(isComparable).slice(0, guestRecords.length);
  const counterpart = candidates[guestRecords.indexOf(exportRecord)];
  if (counterpart === undefined)
    return { verdict: 'unknown', reason: 'the application has not created it by importing that module' };
  if (counterpart.differences.length === 0) return compareLoaders(counterpart.origin);
  const difference = `has another ${counterpart.differences.map((path) => `\`${path}\``).join(' and ')}`;
  const { origin } = passed;
  if (origin === undefined) return { verdict: 'different', reason: `${difference}: it is a changed copy` };
  const wasCreatedOnImport = candidates.some(({ differences }) => differences.length === 0);
  if (wasCreatedOnImport || filesOf(origin) !== filesOf(counterpart.origin))
    return { verdict: 'different', reason: `${difference}: ${describeCreation(origin)}` };
  // The same calls have run again, because the module was reloaded, as `vi.resetModules` does.
  if (origin.calls.length > 0 && positionsOf(origin) === positionsOf(counterpart.origin)) return compareLoaders(origin);
  return { verdict: 'unknown', reason: describeCreation(origin) };
};

const compareLoaders = ({ isUnderTestRunner }: Origin): CodeComparison =>
  isUnderTestRunner
    ? { verdict: 'unknown', reason: "the test runner's mocks and spies do not reach a thread or process" }
    : { verdict: 'same' };
