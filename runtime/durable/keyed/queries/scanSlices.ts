/** The time slices in which scans and queries run. */
import type { Turns } from '../../../../storage/turns.ts';
import type { Clock } from '../../../../timing/clock.ts';
import { TimeSlices } from '../../activation/timeSlices.ts';

/** A commit on NATS takes several turns of the event loop, and waits for one slice in each. */
const scanSliceMs = 10;

const slicesByClock = new WeakMap<object, TimeSlices>();

/** All definitions share the slices, because `isochron status` makes them scan at the same time. */
export const scanSlicesOf = (clock: Pick<Clock, 'elapsed' | 'immediate'>): Turns => {
  const slices = slicesByClock.get(clock) ?? new TimeSlices(clock, scanSliceMs);
  slicesByClock.set(clock, slices);
  return slices;
};
