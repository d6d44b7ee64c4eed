/** The stored form of an actor's history (history.ts), and the reader that rebuilds full steps from it. */

import { z } from 'zod';
import { decodeCbor } from '../../../bus/codec.ts';
import { aesGcmOpen } from '../../../protocol/crypto.ts';
import type { HistoryStep } from '../../../protocol/supervisor/verbs.ts';
import type { StoreValue } from '../../../storage/store.ts';
import type { TakenTransition } from '../../core/machine/xstatePrivate.ts';
import { valueFromBytes } from '../valueBytes.ts';

export const nonceBytes = 12;
export const emptyAssociatedData = new Uint8Array();
/** Steps move from the record to a segment once they reach this count. */
export const segmentStepsMax = 20;
/** A read that has not found all its steps asks for this many times as many segments. */
const readGrowthFactor = 4;

export type Fields = Readonly<Record<string, unknown>>;

/** The stored form of a step. */
export interface Step extends Omit<HistoryStep, 'snapshot' | 'type' | 'taken'> {
  /** The transitions that the event caused. */
  readonly taken: readonly TakenTransition[];
  /** The state after the event. Undefined if the event failed, which leaves the state unchanged. */
  readonly state?: { readonly value: unknown; readonly tags: readonly string[]; readonly status: string };
  /** The context fields that changed, or all fields if `isWhole` is set. */
  readonly fields?: Fields;
  /** Whether `fields` holds the full context instead of a delta. */
  readonly isWhole?: boolean;
  /** The names of the context fields that were removed. */
  readonly gone?: readonly string[];
  /** Whether `fields` was truncated to the size limit. */
  readonly isCut?: boolean;
  /**
   * `exactEvent` and `exactFields` hold CBOR copies of the values, such as dates, that the JSON in `event` and `fields`
   * cannot represent.
   */
  readonly exactEvent?: Uint8Array | undefined;
  readonly exactFields?: Uint8Array | undefined;
  readonly error?: string | undefined;
}

export const serializedHistorySchema = z.object({
  key: z.instanceof(Uint8Array),
  next: z.number(),
  steps: z.array(z.instanceof(Uint8Array)),
});
export type SerializedHistory = {
  readonly key: Uint8Array;
  /** The number of the next step. */
  readonly next: number;
  readonly steps: readonly Uint8Array[];
};

/**
 * Returns the last `limit` retained steps before a step number, oldest first. It reads segments from the newest
 * backwards, until it has those steps and the full context on which they build.
 * @param stored the history entry of the record
 * @param readSegments returns at least this many of the newest segments, unless there are no more
 */
export const readSteps = async (
  stored: StoreValue | undefined,
  readSegments: (count: number) => Promise<readonly Uint8Array[]>,
  { before, limit }: { readonly before: number; readonly limit: number },
): Promise<readonly HistoryStep[]> => {
  const { data } = serializedHistorySchema.safeParse(stored);
  if (data === undefined) return [];
  const lastNumber = Math.min(Math.ceil(before), data.next) - 1;
  const firstNumber = Math.max(1, lastNumber + 1 - limit);
  const missingCount = data.next - data.steps.length - firstNumber;
  for (let count = Math.max(1, Math.ceil(missingCount / segmentStepsMax) || 1); ; count *= readGrowthFactor) {
    const segments = await readSegments(count);
    const encodedSteps = [...segments.flatMap((part) => decrypt(data.key, part)), ...data.steps];
    // Deduplicate by step number, because steps that have just moved to a segment are still in the record too.
    const stepsByNumber = new Map(
      encodedSteps.map((bytes) => decodeCbor(bytes) as Step).map((step) => [step.number, step]),
    );
    const baseNumber = findBaseNumber(stepsByNumber, firstNumber, lastNumber);
    if (baseNumber === undefined && segments.length >= count) continue;
    const steps = [...stepsByNumber.values()].filter(
      ({ number }) => number >= (baseNumber ?? 0) && number <= lastNumber,
    );
    const fullSteps = applyStepDeltas(steps.sort((a, b) => a.number - b.number));
    return fullSteps.slice(Math.max(0, fullSteps.length - limit));
  }
};

/** Returns the last step with a full context at or before `firstNumber`, or undefined if a step since then is missing. */
const findBaseNumber = (
  steps: ReadonlyMap<number, Step>,
  firstNumber: number,
  lastNumber: number,
): number | undefined => {
  for (let number = lastNumber; steps.has(number); number--)
    if (number <= firstNumber && steps.get(number)?.isWhole === true) return number;
  return undefined;
};

/** Omits each change whose preceding context is lost, because it would show a context that never existed. */
const applyStepDeltas = (steps: readonly Step[]): readonly HistoryStep[] => {
  let base: HistoryStep | undefined;
  return steps.flatMap((step) => {
    if (base?.number !== step.number - 1) base = undefined;
    if (base === undefined && step.isWhole !== true) return step.state === undefined ? applyStepDelta(base, step) : [];
    base = applyStepDelta(base, step);
    return base;
  });
};

/** Decrypts a segment. The segments of a deleted actor with the same key cannot be decrypted, and are skipped. */
const decrypt = (key: Uint8Array, part: Uint8Array): readonly Uint8Array[] => {
  try {
    return decodeCbor(
      aesGcmOpen(key, part.subarray(0, nonceBytes), part.subarray(nonceBytes), emptyAssociatedData),
    ) as Uint8Array[];
  } catch {
    return [];
  }
};

/** Rebuilds a full step by applying a stored step's changed and removed fields to the previous context. */
const applyStepDelta = (previous: HistoryStep | undefined, step: Step): HistoryStep => {
  const event = step.event && mergeLosslessFields(step.event, step.exactEvent);
  const fields = mergeLosslessFields(step.fields ?? {}, step.exactFields);
  const { number, atMs, taken, state, gone: removedFields = [], isWhole = false, isCut = false, error } = step;
  const previousSnapshot = previous?.snapshot;
  const inheritedFields = isWhole ? {} : ((previousSnapshot?.context ?? {}) as Fields);
  const context = Object.fromEntries(
    Object.entries({ ...inheritedFields, ...fields }).filter(([field]) => !removedFields.includes(field)),
  );
  const {
    value = previousSnapshot?.value ?? null,
    tags = previousSnapshot?.tags ?? [],
    status = 'error',
  } = state ?? {};
  const snapshot = {
    value,
    tags: [...tags],
    status,
    context,
    ...((isCut || (!isWhole && (previousSnapshot === undefined || previousSnapshot.cut))) && { cut: true as const }),
    ...(error && { error }),
  };
  const type = event === undefined ? '@xstate.actor' : '@xstate.snapshot';
  return { type, number, atMs, event, taken: [...taken], snapshot };
};

const mergeLosslessFields = <T extends object>(plain: T, exact: Uint8Array | undefined): T =>
  exact === undefined ? plain : Object.assign({ ...plain }, ...(valueFromBytes(exact) as readonly Fields[]));
