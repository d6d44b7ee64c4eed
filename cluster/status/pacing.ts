/**
 * Limits the share of a device's link that an observer takes. A query occupies the link for at most its own duration,
 * so a pause in proportion to that duration bounds the share without knowing the link's rate.
 */

/** A quicker query means a fast link, of which polling once per second stays within the share. */
const pacedQueryMinMs = 50;
const pauseMaxMs = 300_000;

/** The shares add up to a tenth, for a page that shows the overview and a device's actors. */
export const linkShares = { overview: 0.05, actors: 0.05 } as const;

/** Returns the time to wait after an overview's query of this duration. */
export const pauseAfterMs = (durationMs: number): number =>
  durationMs < pacedQueryMinMs ? 0 : Math.min(pauseMaxMs, durationMs / linkShares.overview);
