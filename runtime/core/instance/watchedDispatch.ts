/**
 * Tracks whether a keyed actor is handling an event that the hang watchdog is timing (durable/activation/hangWatch.ts).
 * Schedulers and pools postpone the code of other actors meanwhile, so that their time is not charged to that event.
 */
let depth = 0;

export const isInWatchedDispatch = (): boolean => depth > 0;

/** Returns whether this is the outermost watched dispatch. */
export const enterWatchedDispatch = (): boolean => depth++ === 0;

/** Returns whether the outermost watched dispatch has ended. */
export const leaveWatchedDispatch = (): boolean => --depth === 0;
