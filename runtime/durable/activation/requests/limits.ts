/** The limits of an actor's memory of requests. They are read on each use, so that a test can lower them. */
import { repliesBytesMax } from '../outcomes.ts';

export const requestLimits = {
  /** The request table holds this many of the newest requests, whatever their age. */
  rows: 1_000,
  /** The size of the replies that the table holds. */
  replyBytes: repliesBytesMax,
  /** A request is remembered for at least this long, which outlasts the retries of a client. */
  ageMinMs: 120_000,
  /** An actor that has to remember this many requests refuses new ones. It is a multiple of `rows`. */
  ids: 200_000,
} as const;
