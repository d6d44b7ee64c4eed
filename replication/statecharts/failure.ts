/** The action with which both statecharts of this folder report the error of a failed task. */

export type Failure = { readonly error: unknown };

export const reportFailure = {
  type: 'reportFailure',
  params: ({ event }: { event: Failure }): Failure => ({ error: event.error }),
} as const;
