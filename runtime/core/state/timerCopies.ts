/**
 * After a downtime, an actor may have thousands of overdue timers, and it saves its state after each of them. The timers
 * that are still waiting do not change meanwhile, so each is validated and copied only once.
 */
import type { StoreValue } from '../../../storage/store.ts';
import type { DelayedEvent, PersistedState } from '../machine/persistedState.ts';
import { copyState, type StateCopy, undefinedField } from './values.ts';

/** With fewer timers, copying them again is as cheap as remembering their copies. */
const timerCountMin = 16;

const copiesByTimer = new WeakMap<DelayedEvent, StateCopy>();

/** Returns undefined if the timer holds `undefined`, because the state lists such values by their position. */
const copyTimer = (timer: DelayedEvent): StateCopy | undefined => {
  const knownCopy = copiesByTimer.get(timer);
  if (knownCopy !== undefined) return knownCopy;
  const { value, bytesMax } = copyState({ delayed: [timer] });
  const fields = value as Readonly<Record<string, readonly StoreValue[]>>;
  const [copiedTimer] = fields.delayed ?? [];
  if (copiedTimer === undefined || undefinedField in fields) return undefined;
  const copy = { value: copiedTimer, bytesMax };
  copiesByTimer.set(timer, copy);
  return copy;
};

/** Like `copyState`. @throws UnstorableError */
export const copyStateReusingTimers = (state: PersistedState): StateCopy => {
  if (state.delayed.length < timerCountMin || !state.delayed.some(({ leftMs }) => leftMs === 0))
    return copyState(state);
  const { value, bytesMax: otherBytesMax } = copyState({ ...state, delayed: [] });
  const delayed: StoreValue[] = [];
  let bytesMax = otherBytesMax;
  for (const timer of state.delayed) {
    const copy = copyTimer(timer);
    if (copy === undefined) return copyState(state);
    delayed.push(copy.value);
    bytesMax += copy.bytesMax;
  }
  return { value: { ...(value as Readonly<Record<string, StoreValue>>), delayed }, bytesMax };
};
