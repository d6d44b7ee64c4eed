/**
 * A reverse proxy for the HTTP API of a node that `up` runs. `up` listens on the node's addresses and forwards each
 * connection to the node's process. While that process is restarting, clients get a 503 response with `Retry-After`.
 */
import { connect, createServer, type Server, type Socket } from 'node:net';
import { addressText, errorResponse, listenOnPort } from '../../runtime/observability/http.ts';
import type { Clock } from '../../timing/clock.ts';
import { sleepUnlessAborted } from '../../timing/waiting.ts';
import { messageOf } from '../errors.ts';
import { type NodeFiles, nodePaths } from '../files/nodeFiles.ts';
import { isPortTaken, listenOnSocket, portRetryMs, serviceHostDefault } from '../service/listen.ts';
import type { LogFile } from './logFiles.ts';

/** The value of the `Retry-After` header. A node starts in a few seconds. */
const retryAfterSeconds = 2;
/** A client that sends nothing, or does not close the connection, is disconnected after this many ms. */
const idleTimeoutMs = 15_000;

export interface ServiceProxy {
  close(): void;
}

/** Opens the listeners. A listener that cannot be opened is logged, and is retried if its port is in use. */
export const openServiceProxy = (
  { config, dir }: Pick<NodeFiles, 'config' | 'dir'>,
  log: LogFile,
  clock: Clock,
): ServiceProxy => {
  const { nodeSocket, serviceSocket } = nodePaths(dir);
  const abortController = new AbortController();
  const openListener = async (
    url: string,
    listen: (server: Server) => Promise<string>,
    { isRetry = false } = {},
  ): Promise<void> => {
    const server = createServer((client) => forward(client, nodeSocket));
    const close = (): void => void server.close();
    try {
      log.writeEntry('info', 'service_served', { url: await listen(server) });
      if (abortController.signal.aborted) close();
      else abortController.signal.addEventListener('abort', close, { once: true });
    } catch (error) {
      if (!isRetry) log.writeEntry('warn', 'service_unavailable', { url, reason: messageOf(error) });
      if (!isPortTaken(error)) return;
      await sleepUnlessAborted(clock, portRetryMs, abortController.signal);
      if (!abortController.signal.aborted) await openListener(url, listen, { isRetry: true });
    }
  };
  void openListener(serviceSocket, (server) => listenOnSocket(server, serviceSocket));
  if (config.service !== undefined) {
    const { host = serviceHostDefault, port } = config.service;
    void openListener(`http://${addressText(host, port)}`, (server) => listenOnPort(server, host, port));
  }
  return { close: () => abortController.abort() };
};

const forward = (client: Socket, nodeSocket: string): void => {
  const upstream = connect(nodeSocket);
  let isOpen = false;
  upstream.once('connect', () => {
    isOpen = true;
    client.pipe(upstream);
    upstream.pipe(client);
  });
  upstream.on('error', () => (isOpen ? client.destroy() : respondUnavailable(client)));
  // The proxy closes the client's socket itself, because some clients never close their end.
  upstream.on('close', () => isOpen && client.destroySoon());
  client.on('error', () => upstream.destroy());
  client.on('close', () => upstream.destroy());
};

/**
 * Responds with 503 after the client has sent its request, because some clients treat an earlier response as an error.
 */
const respondUnavailable = (client: Socket): void => {
  const { body } = errorResponse(503, 'NOT_READY', 'the node is starting; try again in a moment');
  client.setTimeout(idleTimeoutMs, () => client.destroy());
  client.once('data', () =>
    client.end(
      [
        'HTTP/1.1 503 Service Unavailable',
        'Content-Type: application/json',
        `Content-Length: ${Buffer.byteLength(body)}`,
        `Retry-After: ${retryAfterSeconds}`,
        'Connection: close',
        '',
        body,
      ].join('\r\n'),
    ),
  );
};
