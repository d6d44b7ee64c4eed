/** Fires an actor's overdue timers before its next event. After a downtime there may be thousands, so they take turns. */
import { type Awaitable, andThen } from './awaitable.ts';

interface TurnTaker {
  /** Waits for a time slice, and rejects if the actor has stopped running in this process. */
  nextTurn(): Awaitable<void>;
}

/** @param fire fires the overdue timers, or as many as fit into the time slice, and returns how many are left */
export const catchUpInSlices = (
  activation: TurnTaker,
  fire: (isSliced: boolean) => number,
  previousCount = Number.POSITIVE_INFINITY,
): Awaitable<void> => {
  const count = fire(true);
  // Timers that become due as fast as they fire must not hold up the event forever.
  if (count >= previousCount) fire(false);
  else if (count > 0) return andThen(activation.nextTurn(), () => catchUpInSlices(activation, fire, count));
};
