/** When an event loop counts as busy. The watchdog uses this threshold, and the option `hungAfterMs` must exceed it. */

/** A loop counts as busy if it lags by more than this, which is when users begin to notice. */
export const busyThresholdMs = 200;
