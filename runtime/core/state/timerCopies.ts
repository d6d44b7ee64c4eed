/**
 * After a downtime, an actor may have thousands of overdue timers, and it saves its state after each of them. The timers
 * that are still waiting do not change meanwhile, so each is validated and copied only once.
 */
import type { StoreValue } from '../../../storage/store.ts';
import type { DelayedEvent, PersistedState } from '../machine/persistedState.ts';
import type { CapturedDelay } from './capturedState.ts';
import { copyState, type StateCopy, undefinedField } from './values.ts';

/** With fewer timers, copying them again is as cheap as remembering their copies. */
const timerCountMin = 16;

/** A stored form is renewed once its times are off by this much, because time has passed or the clock has jumped. */
const driftMaxMs = 100;

export const hasTimerBacklog = <T>(timers: readonly T[], isOverdue: (timer: T) => boolean): boolean =>
  timers.length >= timerCountMin && timers.some(isOverdue);

export const findCurrentForm = (
  { storedForm }: CapturedDelay,
  nowMs: number,
  remainingMs: number,
): DelayedEvent | undefined =>
  storedForm !== undefined &&
  Math.abs(storedForm.dueMs - nowMs - remainingMs) < driftMaxMs &&
  storedForm.leftMs - Math.max(remainingMs, 0) < driftMaxMs
    ? storedForm
    : undefined;

/** Returns the exact size of a value in CBOR. */
export type Measure = (value: StoreValue) => number;

const copiesByTimer = new WeakMap<DelayedEvent, StateCopy>();

/** Returns undefined if the timer holds `undefined`, because the state lists such values by their position. */
const copyTimer = (timer: DelayedEvent, measure: Measure | undefined): StateCopy | undefined => {
  const knownCopy = copiesByTimer.get(timer);
  if (knownCopy !== undefined) return knownCopy;
  const { value, bytesMax } = copyState({ delayed: [timer] });
  const fields = value as Readonly<Record<string, readonly StoreValue[]>>;
  const [copiedTimer] = fields.delayed ?? [];
  if (copiedTimer === undefined || undefinedField in fields) return undefined;
  // With an estimate, a large state would seem to exceed its size limit, and be encoded after every timer.
  const copy = { value: copiedTimer, bytesMax: measure?.(copiedTimer) ?? bytesMax };
  copiesByTimer.set(timer, copy);
  return copy;
};

/** Like `copyState`. @throws UnstorableError */
export const copyStateReusingTimers = (state: PersistedState, measure?: Measure): StateCopy => {
  if (!hasTimerBacklog(state.delayed, ({ leftMs }) => leftMs === 0)) return copyState(state);
  const { value, bytesMax: otherBytesMax } = copyState({ ...state, delayed: [] });
  const delayed: StoreValue[] = [];
  let bytesMax = otherBytesMax;
  for (const timer of state.delayed) {
    const copy = copyTimer(timer, measure);
    if (copy === undefined) return copyState(state);
    delayed.push(copy.value);
    bytesMax += copy.bytesMax;
  }
  return { value: { ...(value as Readonly<Record<string, StoreValue>>), delayed }, bytesMax };
};
