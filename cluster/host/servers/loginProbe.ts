/**
 * Tests whether a port of a nats-server admits a peer without credentials. The client and WebSocket ports get a real
 * login attempt, because a server with an anonymous user still announces `auth_required`.
 *
 * Certificates are not verified. Nothing secret is sent, and a stranger would not verify them either.
 */
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';
import type { Clock } from '../../../timing/clock.ts';
import { systemCodeOf } from '../../errors.ts';
import { readServerInfo } from './serverInfo.ts';

export interface ServerPort {
  readonly kind: 'client' | 'websocket' | 'route';
  readonly host: string;
  readonly port: number;
  readonly hasTls: boolean;
}

/** `closed` means that nothing listens on the port, and `unknown` that there was no usable response. */
export type LoginVerdict = 'admits' | 'rejects' | 'closed' | 'unknown';

const probeTimeoutMs = 5_000;
const anonymousLogin = 'CONNECT {"verbose":false}\r\nPING\r\n';
const responseLengthMax = 131_072;

export const probeAnonymousLogin = async (target: ServerPort, clock: Clock): Promise<LoginVerdict> => {
  const socket = connect({ host: target.host.replace(/^\[|\]$/g, ''), port: target.port });
  const abortController = new AbortController();
  const timer = clock.after(probeTimeoutMs, () => abortController.abort());
  // The pending `once` reports an error. This listener only prevents a late error from crashing the process.
  socket.on('error', () => undefined);
  try {
    await once(socket, 'connect', { signal: abortController.signal });
    return await attemptLogin(socket, target, abortController.signal);
  } catch (error) {
    return systemCodeOf(error) === 'ECONNREFUSED' ? 'closed' : 'unknown';
  } finally {
    clock.cancel(timer);
    socket.destroy();
  }
};

const attemptLogin = async (socket: Socket, target: ServerPort, signal: AbortSignal): Promise<LoginVerdict> => {
  if (target.kind === 'websocket') {
    const stream = target.hasTls ? await startTls(socket, signal) : socket;
    stream.write(websocketHandshake(target));
    await readUntil(stream, /INFO \{/, signal);
    stream.write(websocketFrame(anonymousLogin));
    return readVerdict(stream, signal);
  }
  const info = await readServerInfo(socket, signal);
  if (info === undefined) return 'unknown';
  // Routes have no anonymous user, so the announcement is reliable there.
  if (target.kind === 'route') return info.auth_required ? 'rejects' : 'admits';
  const stream = info.tls_required ? await startTls(socket, signal) : socket;
  stream.write(anonymousLogin);
  return readVerdict(stream, signal);
};

const startTls = async (socket: Socket, signal: AbortSignal): Promise<Socket> => {
  const stream = connectTls({ socket, rejectUnauthorized: false });
  stream.on('error', () => undefined);
  await once(stream, 'secureConnect', { signal });
  return stream;
};

const readVerdict = async (stream: Socket, signal: AbortSignal): Promise<LoginVerdict> =>
  (await readUntil(stream, /PONG|Authorization Violation/, signal)) === 'PONG' ? 'admits' : 'rejects';

/** Resolves with the first match. Rejects if the connection closes first, or the signal aborts. */
const readUntil = (stream: Socket, pattern: RegExp, signal: AbortSignal): Promise<string> =>
  new Promise((resolve, reject) => {
    let text = '';
    const fail = (): void => reject(new Error('the server sent no verdict'));
    stream.on('data', (chunk: Buffer) => {
      text += chunk.toString('latin1');
      const [match] = pattern.exec(text) ?? [];
      if (match !== undefined) resolve(match);
      else if (text.length > responseLengthMax) fail();
    });
    stream.once('close', fail);
    signal.addEventListener('abort', fail, { once: true });
  });

/** The opening handshake of RFC 6455. The key only has to be 16 bytes in base64. */
const websocketHandshake = ({ host, port }: ServerPort): string =>
  [
    'GET / HTTP/1.1',
    `Host: ${host}:${port}`,
    'Upgrade: websocket',
    'Connection: Upgrade',
    `Sec-WebSocket-Key: ${Buffer.alloc(16).toString('base64')}`,
    'Sec-WebSocket-Version: 13',
    '\r\n',
  ].join('\r\n');

const finalBinaryFrame = 0x82;
const maskedBit = 0x80;

/** Encodes a text of up to 125 bytes as one frame. A client must mask it, and a mask of zeros leaves it unchanged. */
const websocketFrame = (text: string): Buffer =>
  Buffer.concat([Buffer.from([finalBinaryFrame, maskedBit | text.length, 0, 0, 0, 0]), Buffer.from(text)]);
