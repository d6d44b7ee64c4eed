/**
 * The flight recorder: a ring buffer of an actor's most recent state changes and exits. It is always on and outlives
 * the actor's restarts, so `actor.history` can show what led to an incident that was not being watched.
 *
 * Some actors cycle through the same states every second, which would soon push an incident out of the ring. A step
 * that leaves the ring therefore moves to a second, smaller buffer, unless the same transition has occurred again.
 *
 * Event payloads and contexts are copied when they are recorded, with the same redaction as live inspection. Keeping
 * references would be cheaper, but would retain an unbounded amount of memory and show later mutations. Trade-off:
 * copying is rate limited, so the steps of a very busy actor have only their event type and state.
 */
import type { AnyEventObject } from 'xstate';
import type { HistoryStep } from '../../protocol/supervisor/verbs.ts';
import { describeExit, type ExitReason, isAbnormal, stackOf } from '../core/child/exitReason.ts';
import type { RecordedStep } from '../core/child/recordedStep.ts';
import type { MachineView } from '../core/machine/view.ts';
import { withoutSecrets } from '../observability/log/redact.ts';
import { toBoundedPlainData } from '../observability/plain.ts';

/** The number of steps kept per actor, enough for a complete election or sync. */
export const recordedStepsMax = 50;
/** Capacity of the second buffer, which retains steps evicted from the ring if their transition has not recurred. */
const archivedStepsMax = 25;
/** Size limits for recorded events and contexts. They keep one actor's buffers under about 400 kB. */
const eventBytesMax = 1_024;
const contextBytesMax = 4_096;
/**
 * The rate limit for copying payloads: one step per this interval, after an initial burst of `recordedStepsMax` steps.
 */
const copyIntervalMs = 100;
const copyBurstMs = recordedStepsMax * copyIntervalMs;
/**
 * After a context has exceeded the size limit, contexts are not copied for this long, because measuring them is slow.
 */
const oversizedContextCooldownMs = 60_000;

/** Builds a step without the event payload and the context. */
export const stepWithoutPayload = (
  atMs: number,
  state: string,
  event: AnyEventObject | undefined,
  { value }: MachineView,
): RecordedStep => ({
  atMs,
  type: event?.type === 'xstate.init' ? undefined : event?.type,
  state,
  value,
});

/** Builds steps with a copy of the event payload and the context, as far as the limits allow. */
export class StepCopier {
  /**
   * The rate limiter's state. Each copy advances this time by `copyIntervalMs`, and it may not pass the current time.
   */
  #budgetSpentUntilMs = 0;
  #lastOversizedContextAtMs = Number.NEGATIVE_INFINITY;

  copy(atMs: number, state: string, event: AnyEventObject | undefined, view: MachineView): RecordedStep {
    const step = stepWithoutPayload(atMs, state, event, view);
    // Token bucket: each copy spends `copyIntervalMs` of elapsed time, and at most `copyBurstMs` can be saved up.
    // Capping at `atMs` keeps copying from stalling if the system clock is set back.
    const budgetStartMs = Math.min(atMs, Math.max(this.#budgetSpentUntilMs, atMs - copyBurstMs));
    const usedUntilMs = budgetStartMs + copyIntervalMs;
    if (usedUntilMs > atMs) {
      this.#budgetSpentUntilMs = Math.min(this.#budgetSpentUntilMs, atMs);
      return step;
    }
    this.#budgetSpentUntilMs = usedUntilMs;
    const payload = toBoundedPlainData(step.type === undefined ? {} : event, eventBytesMax);
    const details = {
      event: { ...(payload.value as object), ...(payload.isCut && { cut: true }) },
      tags: [...view.tags],
      ...this.#copyContext(view, atMs),
    };
    return { ...step, details };
  }

  #copyContext({ context }: MachineView, atMs: number): { readonly context?: unknown } {
    if (Math.abs(atMs - this.#lastOversizedContextAtMs) < oversizedContextCooldownMs) return {};
    const { value, isCut } = toBoundedPlainData(context, contextBytesMax);
    if (!isCut) return { context: value };
    this.#lastOversizedContextAtMs = atMs;
    return {};
  }
}

interface Entry {
  readonly number: number;
  /** The state before the step. */
  readonly from: string | undefined;
  readonly step: RecordedStep;
}

const isSameTransition = (a: Entry, b: Entry): boolean =>
  a.step.type === b.step.type &&
  a.step.state === b.step.state &&
  a.from === b.from &&
  a.step.exit?.error === b.step.exit?.error;

export class FlightRecorder {
  #ring: Entry[] = [];
  #archivedEntries: Entry[] | undefined;
  #lastEntry: Entry | undefined;

  add(step: RecordedStep): void {
    const count = this.#lastEntry?.number ?? 0;
    const entry = { number: count + 1, from: this.#lastEntry?.step.state, step };
    this.#lastEntry = entry;
    const evictedEntry = this.#ring[count % recordedStepsMax];
    // Many actors never change state, so start with an array literal of one slot. V8 would grow an empty array to 17
    // slots.
    if (count === 0) this.#ring = [entry];
    else this.#ring[count % recordedStepsMax] = entry;
    if (evictedEntry === undefined || this.#ring.some((laterEntry) => isSameTransition(laterEntry, evictedEntry)))
      return;
    this.#archivedEntries ??= [];
    if (this.#archivedEntries.push(evictedEntry) > archivedStepsMax) this.#archivedEntries.shift();
  }

  /** Returns the nested state value that this text describes, if it is the actor's last recorded state. */
  findNestedValue(state: string | undefined): unknown {
    const step = this.#lastEntry?.step;
    return state && step?.state === state && typeof step.value === 'object' ? step.value : undefined;
  }

  /** Records the end of an incarnation. @param killedBy who requested the kill, if it was deliberate */
  addExit(atMs: number, reason: ExitReason, killedBy?: string): void {
    const lastStep = this.#lastEntry?.step;
    // An actor has no step if its machine has no states, or has never started. Only its failures are worth recording.
    if (lastStep === undefined && !isAbnormal(reason)) return;
    const { state = '', value = {} } = lastStep ?? {};
    const stack = stackOf(reason);
    const type = (reason.type === 'error' && reason.at?.event) || 'xstate.stop';
    const describeError = (): string =>
      killedBy === undefined ? withoutSecrets(describeExit(reason)) : `killed manually by ${killedBy}`;
    const exit = isAbnormal(reason)
      ? { status: 'error', error: describeError().slice(0, eventBytesMax), ...(stack !== undefined && { stack }) }
      : { status: reason.type === 'normal' ? 'done' : 'stopped' };
    this.add({ atMs, type, state, value, exit });
  }

  /** Returns the recorded steps, oldest first, in the format of `actor.history`. Their numbers can have gaps. */
  history({ before = Number.POSITIVE_INFINITY, limit = Number.POSITIVE_INFINITY }: HistoryRange = {}): HistoryStep[] {
    return [...(this.#archivedEntries ?? []), ...this.#ring]
      .filter(({ number }) => number < before)
      .sort((a, b) => a.number - b.number)
      .slice(-limit)
      .map(toHistoryStep);
  }
}

interface HistoryRange {
  readonly before?: number | undefined;
  readonly limit?: number | undefined;
}

/**
 * Converts an entry to the format of `actor.history`, in which `cut` marks an event or a context whose data was
 * omitted.
 */
const toHistoryStep = ({ number, step: { atMs, type, value, details, exit } }: Entry): HistoryStep => ({
  type: type === undefined ? '@xstate.actor' : '@xstate.snapshot',
  number,
  atMs,
  ...(type !== undefined && { event: { ...(details?.event ?? (exit ? {} : { cut: true as const })), type } }),
  taken: [],
  snapshot: {
    value,
    status: 'active',
    ...(details !== undefined && { tags: [...details.tags] }),
    ...(details !== undefined && 'context' in details ? { context: details.context } : { cut: true as const }),
    ...exit,
  },
});
