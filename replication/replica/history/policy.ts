/** The retention rule that a replica's history and the server share. */

export const dayMs = 86_400_000;
export const retentionMsDefault = 30 * dayMs;
/** Versions that were replaced longer ago than this are thinned, unless the user has set a retention period. */
export const thinAfterMs = dayMs;
/** Thinning keeps the first version of a path that ended in each interval. Deletions are counted separately. */
export const thinningIntervalMs = 3_600_000;
