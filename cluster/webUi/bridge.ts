/**
 * Bridges the browser's WebSocket to a nats-server that has no WebSocket listener. The bridge adds only TLS and the
 * credentials, so the browser speaks the NATS protocol itself.
 */
import type { IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import { pipeline, Transform } from 'node:stream';
import type { MemoryHub } from '../../bus/memory.ts';
import type { ServerLogin } from '../../bus/nats/credentials.ts';
import type { Clock } from '../../timing/clock.ts';
import { openUpstream } from './upstream.ts';

/**
 * Connects a browser's WebSocket to a server. The handshake completes only once a server is reachable, so that the
 * browser sees a failed connection otherwise.
 */
export const bridgeWebSocket = async (
  request: IncomingMessage,
  client: Socket,
  login: ServerLogin,
  clock: Clock,
): Promise<void> => {
  client.on('error', () => client.destroy());
  // Most processes that serve the web UI never need the bridge, so its dependencies are loaded on first use.
  const { createWebSocketStream, WebSocketServer } = await import('ws');
  const { buildConnectAuthFields } = await import('../../bus/nats/credentials.ts');
  const upstream = await openUpstream(login, clock);
  const closeSockets = (): void => {
    upstream?.socket.destroy();
    client.destroy();
  };
  if (upstream === undefined || client.destroyed) return closeSockets();
  const { socket: server, infoMessage, nonce } = upstream;
  for (const socket of [server, client]) socket.on('error', closeSockets).on('close', closeSockets);
  const websocketServer = new WebSocketServer({ noServer: true, clientTracking: false });
  // A browser sends nothing before the handshake is complete, so there are no bytes to pass on.
  websocketServer.handleUpgrade(request, client, Buffer.alloc(0), (websocket) => {
    const browser = createWebSocketStream(websocket);
    const injector = createCredentialInjector(() => buildConnectAuthFields(login, nonce));
    browser.write(infoMessage);
    pipeline(browser, injector, server, browser, closeSockets);
  });
};

/** Adds the credentials to the client's first message, `CONNECT {…}`, because the browser does not have them. */
const createCredentialInjector = (getAuthFields: () => object): Transform => {
  let isFirstChunk = true;
  return new Transform({
    transform(bytes: Buffer, _encoding, done) {
      if (!isFirstChunk) return done(null, bytes);
      isFirstChunk = false;
      try {
        const fields = JSON.stringify(getAuthFields()).slice(1, -1);
        const insertIndex = bytes.indexOf('{') + 1;
        done(
          null,
          Buffer.concat([
            bytes.subarray(0, insertIndex),
            Buffer.from(fields && `${fields},`),
            bytes.subarray(insertIndex),
          ]),
        );
      } catch (error) {
        done(error as Error);
      }
    },
  });
};

/** Bridges the browser's WebSocket to an in-memory hub, which takes the place of the nats-server. */
export const bridgeToHub = async (request: IncomingMessage, client: Socket, hub: MemoryHub): Promise<void> => {
  client.on('error', () => client.destroy());
  const { createWebSocketStream, WebSocketServer } = await import('ws');
  const { serveNatsClient } = await import('../../bus/local/links.ts');
  const websocketServer = new WebSocketServer({ noServer: true, clientTracking: false });
  websocketServer.handleUpgrade(request, client, Buffer.alloc(0), (websocket) =>
    serveNatsClient(hub, createWebSocketStream(websocket)),
  );
};
