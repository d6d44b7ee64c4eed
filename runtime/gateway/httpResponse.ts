/** Builds the responses of `httpHandler`, the HTTP interface of keyed actors, with their statuses and headers. */
import { errorReply } from '../../bus/errors.ts';
import { IsochronError } from '../../protocol/errors.ts';
import type { WireOutcome } from '../../protocol/keyed/messages.ts';
import type { EventStream } from './eventStream.ts';

const commonHeaders = { 'cache-control': 'no-store, no-transform', 'x-content-type-options': 'nosniff' };
/** `X-Accel-Buffering` stops nginx from holding back messages. */
const streamHeaders = { ...commonHeaders, 'content-type': 'text/event-stream', 'x-accel-buffering': 'no' };
const overloadRetrySeconds = 1;

export const jsonResponse = (status: number, body: unknown, headers: Readonly<Record<string, string>> = {}): Response =>
  Response.json(body, { status, headers: { ...commonHeaders, ...headers } });

export const streamResponse = (stream: EventStream): Response =>
  new Response(new ReadableStream(stream, { highWaterMark: 0 }), { headers: streamHeaders });

/** Maps an event's outcome to a status. The 4xx status of its error takes precedence. */
export const httpStatusOf = ({ outcome, error }: WireOutcome): number => {
  const status = error?.status ?? 0;
  return status >= 400 && status < 500 ? status : { handled: 200, refused: 409, failed: 500, unknown: 504 }[outcome];
};

/** Returns what a caller may see of an error. */
export const describeError = (error: unknown) => ({
  status: error instanceof IsochronError && error.status >= 400 && error.status < 600 ? error.status : 500,
  ...errorReply(error).body,
});

export const errorResponse = ({ status, error }: ReturnType<typeof describeError>, isStopping: boolean): Response => {
  const headers: Record<string, string> = {};
  if (status === 405) headers.allow = 'GET, POST, PUT';
  if (error.code === 'OVERLOADED') headers['retry-after'] = String(overloadRetrySeconds);
  // Close the connection during a shutdown, so that the client's retry can reach another process.
  if (isStopping) headers.connection = 'close';
  return jsonResponse(status, { error }, headers);
};
