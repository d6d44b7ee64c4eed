/** Tests the bridge between a WebSocket client and a plain TCP server. */
import { once } from 'node:events';
import { createServer as createHttpServer } from 'node:http';
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { WebSocket } from 'ws';
import { bridgeWebSocket } from '../../../cluster/webUi/bridge.ts';
import { createClock } from '../../../index.ts';

const host = '127.0.0.1';

const listen = async (server: Server): Promise<number> => {
  await once(server.listen(0, host), 'listening');
  onTestFinished(() => void server.close());
  return (server.address() as AddressInfo).port;
};

test('adds the credentials, relays large messages, answers pings and closes the server connection', async () => {
  const infoMessage = 'INFO {}\r\n';
  const echo = createServer((socket) =>
    socket
      .on('error', () => undefined)
      .pipe(socket)
      .write(infoMessage),
  );
  const server = { servers: `nats://ann:secret@${host}:${await listen(echo)}` };
  const accepted = once(echo, 'connection');
  const http = createHttpServer().on(
    'upgrade',
    (request, socket: Socket) => void bridgeWebSocket(request, socket, server, createClock()),
  );
  const client = new WebSocket(`ws://${host}:${await listen(http)}/nats`);
  onTestFinished(() => client.terminate());
  let echoed = '';
  client.on('message', (bytes) => {
    echoed += String(bytes);
  });
  await once(client, 'open');

  const large = `{${'x'.repeat(200_000)}`;
  client.send('CONNECT {"verbose":false}\r\n');
  client.send(Buffer.from(large));
  const expected = `${infoMessage}CONNECT {"user":"ann","pass":"secret","verbose":false}\r\n${large}`;
  while (echoed.length < expected.length) await once(client, 'message');
  expect(echoed).toBe(expected);

  client.ping();
  await once(client, 'pong');

  const [socket] = (await accepted) as [Socket];
  const closed = new Promise((resolve) => socket.once('close', resolve));
  client.close();
  await closed;
});
