/** The watchdog and the rule for `hungAfterMs` share this threshold. */

/** A loop counts as busy if it lags by more than this, which is when users begin to notice. */
export const busyThresholdMs = 200;
