/**
 * Reads one stream of server-sent events. `EventSource` is not used, because it can send neither a body nor an
 * `Authorization` header, gives up after a proxy's 502, and does not notice a connection that has gone silent.
 */
import { createParser, type EventSourceMessage } from 'eventsource-parser';
import { HttpError, readJsonBody } from './responses.ts';

/** The server sends a heartbeat every 10 seconds, so a connection that is silent for this long is dead. */
const idleTimeoutMs = 25_000;

/**
 * Calls `onEvent` for each message, and resolves when the server ends the stream.
 * @throws HttpError if the response is not a stream; the error of `fetch` if the connection is lost or aborted
 */
export const readEventStream = async (
  open: (signal: AbortSignal) => Promise<Response>,
  connection: AbortController,
  onEvent: (message: EventSourceMessage) => void,
): Promise<void> => {
  const { signal } = connection;
  const onIdle = (): void => connection.abort(new Error(`the event stream was silent for ${idleTimeoutMs} ms`));
  let idleTimer = setTimeout(onIdle, idleTimeoutMs);
  try {
    const response = await open(signal);
    const { ok, body, headers, status } = response;
    if (!ok || body === null || !headers.get('content-type')?.startsWith('text/event-stream'))
      throw new HttpError(status, await readJsonBody(response), headers);
    const parser = createParser({ onEvent: (message) => signal.aborted || onEvent(message) });
    // Safari cannot iterate over a stream with `for await`.
    const reader = body.pipeThrough(new TextDecoderStream(), { signal }).getReader();
    for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
      clearTimeout(idleTimer);
      idleTimer = setTimeout(onIdle, idleTimeoutMs);
      parser.feed(chunk.value);
    }
  } finally {
    clearTimeout(idleTimer);
    connection.abort();
  }
};
