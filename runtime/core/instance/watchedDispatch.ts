/**
 * Tracks whether a keyed actor's dispatch is running under the watchdog (durable/keyed/hangWatch.ts). Schedulers and pools
 * postpone the code of other actors until it has finished, so that their time is not charged to that actor's event.
 */
let depth = 0;

export const isInWatchedDispatch = (): boolean => depth > 0;

/** Returns whether this is the outermost watched dispatch. */
export const enterWatchedDispatch = (): boolean => depth++ === 0;

/** Returns whether the outermost watched dispatch has ended. */
export const leaveWatchedDispatch = (): boolean => --depth === 0;
