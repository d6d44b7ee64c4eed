/** The constants of the event stream that carries many subscriptions. Browsers load this file, so it has no schemas. */

/**
 * The URL path of the shared stream. It has two segments like `<actor>/<key>`, so an application's existing route
 * matches it.
 */
export const sharedStreamPath = '-/subscriptions';
export const subscriptionsPerStreamMax = 1_000;
