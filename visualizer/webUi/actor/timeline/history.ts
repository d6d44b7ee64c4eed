/** A bounded history of an actor's steps in the browser. A step is an event and the snapshot that resulted. */

import type { ReportedTransition } from '../../../chart/activity.ts';
import type { ActorEvent, ActorSnapshot, InspectionEnvelope } from '../../source.ts';

export interface Step {
  /** A sequence number, which keeps increasing when old steps are evicted. */
  readonly number: number;
  /** The time on the clock of the actor's node, in Unix ms. */
  readonly atMs: number;
  /** The event is undefined for a snapshot that was read on opening or after a reconnect. */
  readonly event: ActorEvent | undefined;
  /** The `xstate.init` event with the input, if this step is known to be the actor's start. */
  readonly start: ActorEvent | undefined;
  /** The sender of the event, if it is known. */
  readonly source: string | undefined;
  readonly snapshot: ActorSnapshot;
  /** The transitions taken, if they were reported. */
  readonly taken: readonly ReportedTransition[] | undefined;
  /** The error that caused a simulated machine to reject the event. */
  readonly refusal: string | undefined;
  /** The number of steps skipped before this one. For the oldest step, it counts all earlier steps. */
  readonly dropped: number;
  /** Whether the context is older than the state, because the node was throttling its output. */
  readonly isContextStale: boolean;
  /** Whether the step comes from the flight recorder, which keeps only state changes. */
  readonly isRecorded: boolean;
  readonly bytes: number;
}

/** The maximum number of steps kept. Users rarely scroll back further. */
export const stepsMax = 2_000;
/** The memory limit. Fewer steps are kept if a large context changes at every step. */
export const stepsBytesMax = 20 * 1024 * 1024;

export class StepHistory {
  #steps: Step[] = [];
  #bytes = 0;
  #count = 0;
  /** The sender of the event whose snapshot is expected next. */
  #pendingSender: string | undefined;

  /** The steps, oldest first. */
  get steps(): readonly Step[] {
    return this.#steps;
  }

  /** The total number of steps, including evicted ones. */
  get count(): number {
    return this.#count;
  }

  add(envelope: InspectionEnvelope): void {
    const { type, atMs, event, snapshot, refusal, dropped = 0, isRecorded = false } = envelope;
    // Recorded history always has an empty transition list. Discard that list, or the event would appear unhandled.
    const taken = isRecorded ? undefined : envelope.taken;
    // Only `@xstate.event` names the sender, which is saved for the `@xstate.snapshot` that completes the step.
    if (type === '@xstate.event') this.#pendingSender = envelope.sender ?? envelope.source;
    if (snapshot === undefined || (type !== '@xstate.snapshot' && type !== '@xstate.actor')) return;
    const lastStep = this.#steps.at(-1);
    const next = this.#reuseUnchangedSnapshot(snapshot, lastStep);
    // `xstate.init` is not listed as an event, because it adds nothing to the initial snapshot.
    const handledEvent = type === '@xstate.snapshot' && event?.type !== 'xstate.init' ? event : undefined;
    const isSnapshotRefresh = handledEvent === undefined && next.snapshot.status === lastStep?.snapshot.status;
    // If a refreshed snapshot has a different context, events were missed, and it is added as a separate step.
    const hasNoMissedEvents =
      type === '@xstate.snapshot' || lastStep?.isContextStale || next.snapshot.context === lastStep?.snapshot.context;
    if (
      lastStep !== undefined &&
      isSnapshotRefresh &&
      hasNoMissedEvents &&
      next.snapshot.value === lastStep.snapshot.value
    ) {
      this.#mergeIntoLast(lastStep, next);
      return;
    }
    this.#count = envelope.number ?? this.#count + 1;
    const unsentCount = lastStep === undefined ? this.#count - 1 : 0;
    const sharedEvent = reuseUnchanged(lastStep?.event, handledEvent);
    const source = envelope.sender ?? envelope.source ?? this.#pendingSender;
    this.#pendingSender = undefined;
    const bytes = next.bytes + sharedEvent.bytes;
    const start = type === '@xstate.actor' && this.#count === 1 ? event : undefined;
    const eventFields = { event: sharedEvent.value as ActorEvent, start, source, taken, refusal, isRecorded };
    this.#push({ ...next, ...eventFields, number: this.#count, atMs, dropped: dropped + unsentCount, bytes });
    this.#evict();
  }

  /** Merges a refreshed snapshot into the last step, supplying the context if throttling had omitted it. */
  #mergeIntoLast(lastStep: Step, next: Pick<Step, 'snapshot' | 'isContextStale' | 'bytes'>): void {
    this.#steps.pop();
    this.#bytes -= lastStep.bytes;
    const snapshot = { ...next.snapshot, types: { ...lastStep.snapshot.types, ...next.snapshot.types } };
    this.#push({ ...lastStep, ...next, snapshot, bytes: lastStep.bytes + next.bytes });
  }

  #reuseUnchangedSnapshot(
    snapshot: ActorSnapshot,
    lastStep: Step | undefined,
  ): Pick<Step, 'snapshot' | 'isContextStale' | 'bytes'> {
    const isContextStale = !Object.hasOwn(snapshot, 'context');
    const { value, tags = [], status = 'active', output, types = {} } = snapshot;
    const error = errorOf(snapshot);
    const context = isContextStale ? lastStep?.snapshot.context : snapshot.context;
    const sharedSnapshot = reuseUnchanged(lastStep?.snapshot, { value, tags, status, context, output, error, types });
    return { snapshot: sharedSnapshot.value as ActorSnapshot, isContextStale, bytes: sharedSnapshot.bytes };
  }

  #push(step: Step): void {
    this.#steps.push(step);
    this.#bytes += step.bytes;
  }

  #evict(): void {
    let evictedCount = Math.max(0, this.#steps.length - stepsMax);
    for (const { bytes } of this.#steps.slice(0, evictedCount)) this.#bytes -= bytes;
    for (; this.#bytes > stepsBytesMax && evictedCount < this.#steps.length - 1; evictedCount += 1) {
      this.#bytes -= this.#steps[evictedCount]?.bytes ?? 0;
    }
    const oldest = this.#steps[evictedCount];
    if (evictedCount === 0 || oldest === undefined) return;
    const dropped = this.#steps.splice(0, evictedCount).reduce((sum, step) => sum + step.dropped + 1, oldest.dropped);
    this.#steps[0] = { ...oldest, dropped };
  }
}

// ── Structural sharing ──────────────────────────────────────────────────────

/** The approximate size of a number, a reference or an object header, in bytes. */
const smallValueBytes = 16;

interface StructuralSharingResult {
  readonly value: unknown;
  /** The approximate size of the parts that are not shared. */
  readonly bytes: number;
}

/**
 * Structural sharing: returns a value equal to `current` that reuses every unchanged part of `previous`. This saves
 * memory and lets callers detect changes with `===`. Both arguments must be plain data without cycles.
 */
const reuseUnchanged = (previous: unknown, current: unknown): StructuralSharingResult => {
  if (typeof current === 'string')
    return { value: current, bytes: current === previous ? 0 : 2 * current.length + smallValueBytes };
  if (typeof current !== 'object' || current === null) return { value: current, bytes: 0 };
  return Array.isArray(current)
    ? reuseUnchangedItems(previous, current)
    : reuseUnchangedFields(previous, current as Fields);
};

type Fields = Readonly<Record<string, unknown>>;

const reuseUnchangedItems = (previous: unknown, current: readonly unknown[]): StructuralSharingResult => {
  const previousEntries: readonly unknown[] = Array.isArray(previous) ? previous : [];
  const parts = current.map((item, i) => reuseUnchanged(previousEntries[i], item));
  const isSame =
    previous === previousEntries &&
    previousEntries.length === current.length &&
    parts.every(({ value }, i) => Object.is(value, previousEntries[i]));
  return isSame ? { value: previous, bytes: 0 } : { value: parts.map(({ value }) => value), bytes: sizeOf(parts) };
};

const reuseUnchangedFields = (previous: unknown, current: Fields): StructuralSharingResult => {
  const isComparable = typeof previous === 'object' && previous !== null && !Array.isArray(previous);
  const previousEntries = isComparable ? (previous as Fields) : {};
  const keys = Object.keys(current);
  const parts = keys.map((key) => reuseUnchanged(ownField(previousEntries, key), current[key]));
  const isSame =
    isComparable &&
    Object.keys(previousEntries).length === keys.length &&
    keys.every((key, i) => Object.hasOwn(previousEntries, key) && Object.is(parts[i]?.value, previousEntries[key]));
  if (isSame) return { value: previous, bytes: 0 };
  const value = Object.fromEntries(keys.map((key, i) => [key, parts[i]?.value]));
  return { value, bytes: sizeOf(parts) };
};

const ownField = (fields: Fields, key: string): unknown => (Object.hasOwn(fields, key) ? fields[key] : undefined);

const sizeOf = (parts: readonly StructuralSharingResult[]): number =>
  parts.reduce((sum, { bytes }) => sum + bytes + smallValueBytes, smallValueBytes);

/** Gives the crash of a supervised actor the shape of a serialised `Error`. A stack begins with the name and the message. */
const errorOf = ({ error, stack }: ActorSnapshot): unknown => {
  if (stack === undefined) return error;
  const [heading = ''] = stack.split('\n', 1);
  const [name, ...messageParts] = heading.split(': ');
  return { name, message: messageParts.join(': '), stack };
};
