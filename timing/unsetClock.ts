/**
 * Recognises times that were stored while the system clock was not set. A machine without a working hardware clock
 * boots in 1970 or 2000, and runs with that date until it reaches a time server.
 */

/** Isochron did not exist before either date, so no real downtime spans both. */
const unsetBeforeMs = Date.UTC(2015, 0);
const setAfterMs = Date.UTC(2025, 0);

/** Whether the clock has been set since it read `storedMs`. If so, the time that has really passed is unknown. */
export const wasClockSetSince = (storedMs: number, nowMs: number): boolean =>
  storedMs < unsetBeforeMs && nowMs > setAfterMs;
