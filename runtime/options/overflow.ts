/** The `overflow` option of mailboxes and job queues. */

/**
 * What happens when a mailbox is full. With `reject`, the new message becomes a dead letter. With `dropOldest`, the
 * oldest message does. With `backpressure`, `send` returns a promise that resolves when the message has been queued.
 */
export type Overflow = 'reject' | 'dropOldest' | 'backpressure';

export const overflowPolicies: readonly string[] = ['reject', 'dropOldest', 'backpressure'] satisfies Overflow[];
