/** The error-reporting action that the `folder` and `replication` statecharts run when an invoked task fails. */

export type Failure = { readonly error: unknown };

export const reportFailure = {
  type: 'reportFailure',
  params: ({ event }: { event: Failure }): Failure => ({ error: event.error }),
} as const;
