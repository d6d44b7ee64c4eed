/** The last steps of an actor, within a bound: what it handled, and where that led. */

import type { ReportedTransition } from '../../chart/activity.ts';
import type { ActorEvent, InspectionEnvelope, ShownSnapshot } from '../source.ts';

export interface Step {
  /** Counts on while older steps are forgotten. */
  readonly number: number;
  /** By the clock of the actor's node. */
  readonly atMs: number;
  /** Missing when the state was read, at the begin or after an interruption. */
  readonly event: ActorEvent | undefined;
  /** Who sent the event, where the actor's side can tell. */
  readonly source: string | undefined;
  readonly snapshot: ShownSnapshot;
  /** Missing when the actor's side does not tell. */
  readonly taken: readonly ReportedTransition[] | undefined;
  /** Why the event did not reach a played machine. */
  readonly refusal: string | undefined;
  /** Steps that were left out before this one. */
  readonly dropped: number;
  /** The context is older than the state, because steps came too fast. */
  readonly isBehind: boolean;
  readonly bytes: number;
}

/** About as much as a person scrolls through; at 500 steps a second it is four seconds. */
export const stepsMax = 2_000;
/** Large contexts that change in every step leave room for fewer steps. */
export const stepsBytesMax = 20 * 1024 * 1024;

export class StepHistory {
  #steps: Step[] = [];
  #bytes = 0;
  #count = 0;
  /** Sender of the event whose outcome comes next. */
  #source: string | undefined;

  /** Oldest first. */
  get steps(): readonly Step[] {
    return this.#steps;
  }

  /** How many there were, with those forgotten. */
  get count(): number {
    return this.#count;
  }

  add(envelope: InspectionEnvelope): void {
    const { type, atMs, event, snapshot, taken, refusal, dropped = 0 } = envelope;
    // Apart from the sender, the `@xstate.snapshot` that follows says the same.
    if (type === '@xstate.event') this.#source = envelope.sender ?? envelope.source;
    if (snapshot === undefined || (type !== '@xstate.snapshot' && type !== '@xstate.actor')) return;
    const last = this.#steps.at(-1);
    const next = this.#shared(snapshot, last);
    // An actor begins with its state; the event that it starts with says no more.
    const handled = type === '@xstate.snapshot' && event?.type !== 'xstate.init' ? event : undefined;
    const isRead = handled === undefined && next.snapshot.status === last?.snapshot.status;
    // If the context differs, there were events that the page was not told of.
    const isKnown = type === '@xstate.snapshot' || last?.isBehind || next.snapshot.context === last?.snapshot.context;
    if (last !== undefined && isRead && isKnown && next.snapshot.value === last.snapshot.value) {
      this.#complete(last, next);
      return;
    }
    this.#count = envelope.number ?? this.#count + 1;
    const told = share(last?.event, handled);
    const source = envelope.sender ?? envelope.source ?? this.#source;
    this.#source = undefined;
    const bytes = next.bytes + told.bytes;
    const said = { event: told.value as ActorEvent, source, taken, refusal };
    this.#push({ ...next, ...said, number: this.#count, atMs, dropped, bytes });
    this.#forget();
  }

  /** A state that was read again is no step, but it can bring the context that was left out. */
  #complete(last: Step, next: Pick<Step, 'snapshot' | 'isBehind' | 'bytes'>): void {
    this.#steps.pop();
    this.#bytes -= last.bytes;
    this.#push({ ...last, ...next, bytes: last.bytes + next.bytes });
  }

  #shared(snapshot: ShownSnapshot, last: Step | undefined): Pick<Step, 'snapshot' | 'isBehind' | 'bytes'> {
    const isBehind = !Object.hasOwn(snapshot, 'context');
    const { value, tags = [], status = 'active', output, error } = snapshot;
    const context = isBehind ? last?.snapshot.context : snapshot.context;
    const shared = share(last?.snapshot, { value, tags, status, context, output, error });
    return { snapshot: shared.value as ShownSnapshot, isBehind, bytes: shared.bytes };
  }

  #push(step: Step): void {
    this.#steps.push(step);
    this.#bytes += step.bytes;
  }

  #forget(): void {
    let first = Math.max(0, this.#steps.length - stepsMax);
    for (const { bytes } of this.#steps.slice(0, first)) this.#bytes -= bytes;
    for (; this.#bytes > stepsBytesMax && first < this.#steps.length - 1; first += 1) {
      this.#bytes -= this.#steps[first]?.bytes ?? 0;
    }
    if (first > 0) this.#steps.splice(0, first);
  }
}

// ── Sharing ───────────────────────────────────────────────────────────────

/** Rough memory of a number, a reference or the head of an object, bytes. */
const bytesOfSmall = 16;

interface Shared {
  readonly value: unknown;
  /** Rough memory of what is new in it. */
  readonly bytes: number;
}

/**
 * The same value as `after`, made of parts of `before` wherever they are equal. So many similar values need little memory,
 * and comparing two references also tells whether anything below them differs. Both are plain data without cycles.
 */
export const share = (before: unknown, after: unknown): Shared => {
  if (typeof after === 'string') return { value: after, bytes: after === before ? 0 : 2 * after.length + bytesOfSmall };
  if (typeof after !== 'object' || after === null) return { value: after, bytes: 0 };
  return Array.isArray(after) ? shareList(before, after) : shareFields(before, after as Fields);
};

type Fields = Readonly<Record<string, unknown>>;

const shareList = (before: unknown, after: readonly unknown[]): Shared => {
  const old: readonly unknown[] = Array.isArray(before) ? before : [];
  const parts = after.map((one, i) => share(old[i], one));
  const isSame =
    before === old && old.length === after.length && parts.every(({ value }, i) => Object.is(value, old[i]));
  return isSame ? { value: before, bytes: 0 } : { value: parts.map(({ value }) => value), bytes: sizeOf(parts) };
};

const shareFields = (before: unknown, after: Fields): Shared => {
  const isComparable = typeof before === 'object' && before !== null && !Array.isArray(before);
  const old = isComparable ? (before as Fields) : {};
  const keys = Object.keys(after);
  const parts = keys.map((key) => share(fieldOf(old, key), after[key]));
  const isSame =
    isComparable &&
    Object.keys(old).length === keys.length &&
    keys.every((key, i) => Object.hasOwn(old, key) && Object.is(parts[i]?.value, old[key]));
  if (isSame) return { value: before, bytes: 0 };
  const value = Object.fromEntries(keys.map((key, i) => [key, parts[i]?.value]));
  return { value, bytes: sizeOf(parts) };
};

const fieldOf = (fields: Fields, key: string): unknown => (Object.hasOwn(fields, key) ? fields[key] : undefined);

const sizeOf = (parts: readonly Shared[]): number =>
  parts.reduce((sum, { bytes }) => sum + bytes + bytesOfSmall, bytesOfSmall);
