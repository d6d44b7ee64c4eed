/** A client of the web UI's WebSocket, which can send messages that the page never would. */
import { once } from 'node:events';
import { onTestFinished } from 'vitest';
import { WebSocket } from 'ws';
import type { ServerMessage } from '../../../cluster/webUi/tabMessages.ts';

/** Connects to a printed address, and resolves once the server has said whether it reached the bus. */
export const openTab = async (address: string) => {
  const url = new URL('bus', address);
  const socket = new WebSocket(url.href.replace(/^http/, 'ws'), { origin: url.origin });
  onTestFinished(() => socket.terminate());
  // Each pending request waits with its own listener.
  socket.setMaxListeners(0);
  const messages: ServerMessage[] = [];
  socket.on('message', (data) => messages.push(JSON.parse(String(data))));
  const next = async (matches: (message: ServerMessage) => boolean): Promise<ServerMessage> => {
    while (!messages.some(matches)) await once(socket, 'message');
    return messages.find(matches)!;
  };
  let lastId = 0;
  /** Returns the request's id. */
  const send = (request: object, id = ++lastId): number => {
    socket.send(JSON.stringify({ id, request }));
    return id;
  };
  /** Resolves with the first result, or with the error code. */
  const resultOf = async (id: number): Promise<unknown> => {
    const reply = await next((message) => 'id' in message && message.id === id);
    return reply.type === 'failure' ? reply.error.code : 'value' in reply ? reply.value : undefined;
  };
  const request = (body: object): Promise<unknown> => resultOf(send(body));
  const ask = (to: string, verb: string, payload: object = {}): Promise<unknown> =>
    request({ type: 'ask', to, verb, payload, timeoutMs: 30_000 });
  const greeting = await next(({ type }) => type === 'ready' || type === 'closing');
  return { socket, messages, greeting, next, send, resultOf, request, ask };
};
