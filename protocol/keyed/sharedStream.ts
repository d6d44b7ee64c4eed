/** The constants of the event stream that carries many subscriptions. Browsers load this file, so it has no schemas. */

/** This path has two segments, like the path of an actor, so that the same routes match it. */
export const sharedStreamPath = '-/subscriptions';
export const subscriptionsPerStreamMax = 1_000;
