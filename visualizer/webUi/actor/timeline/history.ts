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
  /** The sender of the event, if it is known. */
  readonly source: string | undefined;
  readonly snapshot: ActorSnapshot;
  /** The transitions taken, if they were reported. */
  readonly taken: readonly ReportedTransition[] | undefined;
  /** The error that caused a simulated machine to reject the event. */
  readonly refusal: string | undefined;
  /** The number of steps skipped before this one. */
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
    // The flight recorder's list is always empty, which does not mean that the event was ignored.
    const taken = isRecorded ? undefined : envelope.taken;
    // The `@xstate.snapshot` that follows repeats everything except the sender.
    if (type === '@xstate.event') this.#pendingSender = envelope.sender ?? envelope.source;
    if (snapshot === undefined || (type !== '@xstate.snapshot' && type !== '@xstate.actor')) return;
    const last = this.#steps.at(-1);
    const next = this.#shareSnapshot(snapshot, last);
    // The event `xstate.init` adds nothing to the initial snapshot.
    const handledEvent = type === '@xstate.snapshot' && event?.type !== 'xstate.init' ? event : undefined;
    const isReread = handledEvent === undefined && next.snapshot.status === last?.snapshot.status;
    // A different context means that some events were missed.
    const isKnown =
      type === '@xstate.snapshot' || last?.isContextStale || next.snapshot.context === last?.snapshot.context;
    if (last !== undefined && isReread && isKnown && next.snapshot.value === last.snapshot.value) {
      this.#mergeIntoLast(last, next);
      return;
    }
    this.#count = envelope.number ?? this.#count + 1;
    const sharedEvent = shareUnchanged(last?.event, handledEvent);
    const source = envelope.sender ?? envelope.source ?? this.#pendingSender;
    this.#pendingSender = undefined;
    const bytes = next.bytes + sharedEvent.bytes;
    const eventFields = { event: sharedEvent.value as ActorEvent, source, taken, refusal, isRecorded };
    this.#push({ ...next, ...eventFields, number: this.#count, atMs, dropped, bytes });
    this.#evict();
  }

  /** Merges a re-read snapshot into the last step, which fills in a context that was omitted. */
  #mergeIntoLast(last: Step, next: Pick<Step, 'snapshot' | 'isContextStale' | 'bytes'>): void {
    this.#steps.pop();
    this.#bytes -= last.bytes;
    this.#push({ ...last, ...next, bytes: last.bytes + next.bytes });
  }

  #shareSnapshot(snapshot: ActorSnapshot, last: Step | undefined): Pick<Step, 'snapshot' | 'isContextStale' | 'bytes'> {
    const isContextStale = !Object.hasOwn(snapshot, 'context');
    const { value, tags = [], status = 'active', output, error } = snapshot;
    const context = isContextStale ? last?.snapshot.context : snapshot.context;
    const shared = shareUnchanged(last?.snapshot, { value, tags, status, context, output, error });
    return { snapshot: shared.value as ActorSnapshot, isContextStale, bytes: shared.bytes };
  }

  #push(step: Step): void {
    this.#steps.push(step);
    this.#bytes += step.bytes;
  }

  #evict(): void {
    let first = Math.max(0, this.#steps.length - stepsMax);
    for (const { bytes } of this.#steps.slice(0, first)) this.#bytes -= bytes;
    for (; this.#bytes > stepsBytesMax && first < this.#steps.length - 1; first += 1) {
      this.#bytes -= this.#steps[first]?.bytes ?? 0;
    }
    if (first > 0) this.#steps.splice(0, first);
  }
}

// ── Structural sharing ──────────────────────────────────────────────────────

/** The approximate size of a number, a reference or an object header, in bytes. */
const smallValueBytes = 16;

interface SharedValue {
  readonly value: unknown;
  /** The approximate size of the parts that are not shared. */
  readonly bytes: number;
}

/**
 * Returns a value equal to `after` that reuses every unchanged part of `before`. This saves memory, and makes reference
 * equality a deep comparison. Both arguments must be plain data without cycles.
 */
const shareUnchanged = (before: unknown, after: unknown): SharedValue => {
  if (typeof after === 'string')
    return { value: after, bytes: after === before ? 0 : 2 * after.length + smallValueBytes };
  if (typeof after !== 'object' || after === null) return { value: after, bytes: 0 };
  return Array.isArray(after) ? shareUnchangedItems(before, after) : shareUnchangedFields(before, after as Fields);
};

type Fields = Readonly<Record<string, unknown>>;

const shareUnchangedItems = (before: unknown, after: readonly unknown[]): SharedValue => {
  const old: readonly unknown[] = Array.isArray(before) ? before : [];
  const parts = after.map((item, i) => shareUnchanged(old[i], item));
  const isSame =
    before === old && old.length === after.length && parts.every(({ value }, i) => Object.is(value, old[i]));
  return isSame ? { value: before, bytes: 0 } : { value: parts.map(({ value }) => value), bytes: sizeOf(parts) };
};

const shareUnchangedFields = (before: unknown, after: Fields): SharedValue => {
  const isComparable = typeof before === 'object' && before !== null && !Array.isArray(before);
  const old = isComparable ? (before as Fields) : {};
  const keys = Object.keys(after);
  const parts = keys.map((key) => shareUnchanged(fieldOf(old, key), after[key]));
  const isSame =
    isComparable &&
    Object.keys(old).length === keys.length &&
    keys.every((key, i) => Object.hasOwn(old, key) && Object.is(parts[i]?.value, old[key]));
  if (isSame) return { value: before, bytes: 0 };
  const value = Object.fromEntries(keys.map((key, i) => [key, parts[i]?.value]));
  return { value, bytes: sizeOf(parts) };
};

const fieldOf = (fields: Fields, key: string): unknown => (Object.hasOwn(fields, key) ? fields[key] : undefined);

const sizeOf = (parts: readonly SharedValue[]): number =>
  parts.reduce((sum, { bytes }) => sum + bytes + smallValueBytes, smallValueBytes);
