/**
 * Serves a browser tab's requests and subscriptions (tabMessages.ts). The server holds the key, checks the role and
 * builds every subject. Each tab has its own connection to the bus, and the two connections end together. A closed tab
 * therefore leaves no subscription behind, and a tab that reconnects gets the current key and servers.
 */
import type { IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import { type WebSocket, WebSocketServer } from 'ws';
import type { BusStatus, Transport, Unsubscribe } from '../../bus/bus.ts';
import { BusCore, type BusOptions } from '../../bus/core.ts';
import { BusDeniedError, errorReply, RemoteError } from '../../bus/errors.ts';
import { findProcesses } from '../../bus/findProcesses.ts';
import { type Subjects, subjectsOf } from '../../bus/subjects.ts';
import { toBase64, utf8 } from '../../protocol/bytes.ts';
import { errorText, IsochronError } from '../../protocol/errors.ts';
import { verbs } from '../../protocol/verbs.ts';
import { withoutSecrets } from '../../runtime/observability/log/redact.ts';
import { createRandom } from '../../runtime/world/random.ts';
import type { Clock } from '../../timing/clock.ts';
import { parseValidatedJson, validate } from '../service/requests.ts';
import {
  type MessageFilter,
  mayCall,
  type ObservedMessage,
  type ServerMessage,
  type TabRequest,
  tabMessageSchema,
  tabRequestSchema,
  type UiRole,
  type WatchedEvent,
} from './tabMessages.ts';
import type { Upstream } from './upstream.ts';

/** A tab with this much unread data is disconnected. It reconnects once it is running again. */
const unreadBytesMax = 16 * 1_048_576;
/** The size limit of a request. The largest one is a membership, which takes about a megabyte. */
const requestBytesMax = 8 * 1_048_576;

interface BridgeOptions {
  readonly upstream: Upstream;
  readonly role: UiRole;
  readonly clock: Clock;
}

/** Completes the WebSocket handshake of a tab whose token the caller has checked. */
export const acceptTab = (request: IncomingMessage, socket: Socket, options: BridgeOptions): void => {
  const server = new WebSocketServer({ noServer: true, clientTracking: false, maxPayload: requestBytesMax });
  // A browser sends nothing before the handshake is complete, so there are no bytes to pass on.
  server.handleUpgrade(request, socket, Buffer.alloc(0), (websocket) => void connectTab(websocket, options));
};

const connectTab = async (websocket: WebSocket, { clock, role, upstream }: BridgeOptions): Promise<void> => {
  websocket.on('error', () => websocket.terminate());
  const { cluster, inboxPrefix } = upstream;
  const options = { cluster, node: role, role, clock, random: createRandom(), ...(inboxPrefix && { inboxPrefix }) };
  try {
    const transport = await upstream.open(options);
    if (websocket.readyState !== websocket.OPEN) return await transport.close();
    websocket.once('close', () => void transport.close());
    new Tab(websocket, transport, options).start();
  } catch (error) {
    close(websocket, errorText(error));
  }
};

const send = (websocket: WebSocket, message: ServerMessage): void => {
  if (websocket.bufferedAmount > unreadBytesMax) websocket.terminate();
  else websocket.send(JSON.stringify(message));
};

const close = (websocket: WebSocket, reason: string): void => {
  send(websocket, { type: 'closing', reason: withoutSecrets(reason) });
  websocket.close();
};

class Tab {
  readonly #websocket: WebSocket;
  readonly #transport: Transport;
  readonly #options: BusOptions & { readonly role: UiRole };
  readonly #bus: BusCore;
  readonly #subjects: Subjects;
  readonly #subscriptions = new Map<number, { readonly subject: string; readonly unsubscribe: Unsubscribe }>();

  constructor(websocket: WebSocket, transport: Transport, options: BusOptions & { readonly role: UiRole }) {
    this.#websocket = websocket;
    this.#transport = transport;
    this.#options = options;
    this.#bus = new BusCore(transport, { ...options, verbs });
    this.#subjects = subjectsOf(options.cluster, options.node, options.inboxPrefix);
  }

  start(): void {
    this.#bus.onStatus((status) => this.#onStatus(status));
    this.#websocket.on('message', (data) => {
      // A message without an id cannot get a reply.
      this.#onMessage(String(data)).catch((error: unknown) => close(this.#websocket, errorText(error)));
    });
    send(this.#websocket, { type: 'ready' });
  }

  #onStatus(status: BusStatus): void {
    if (status.type === 'reconnecting') close(this.#websocket, 'the connection to the NATS server was lost');
    if (status.type !== 'denied' || status.operation !== 'subscribe') return;
    const denial = `the NATS server does not let these credentials act as ${this.#options.role} (${status.subject})`;
    // Without its inbox, the connection would receive no reply, and every node would seem to be down.
    if (status.subject.startsWith(this.#subjects.inbox)) close(this.#websocket, denial);
    for (const [id, { subject }] of this.#subscriptions)
      if (subject === status.subject) this.#sendFailure(id, new BusDeniedError(denial));
  }

  /** @throws BadRequestError if the message has no id */
  async #onMessage(text: string): Promise<void> {
    const { id, request } = parseValidatedJson(tabMessageSchema, utf8(text));
    try {
      await this.#handle(id, validate(tabRequestSchema, request));
    } catch (error) {
      this.#sendFailure(id, error);
    }
  }

  async #handle(id: number, request: TabRequest): Promise<void> {
    const reply = (value: unknown): void => send(this.#websocket, { type: 'result', id, value });
    const { role } = this.#options;
    this.#subscriptions.get(id)?.unsubscribe();
    this.#subscriptions.delete(id);
    switch (request.type) {
      case 'ask': {
        const { payload, timeoutMs, to, verb } = request;
        if (!mayCall(role, verb)) throw new BusDeniedError(`the ${role} address of the web UI may not call ${verb}`);
        return reply(await this.#bus.ask(to, verb, payload, { timeoutMs }));
      }
      case 'ping':
        return reply(await this.#bus.flush());
      case 'applications':
        return reply(await findProcesses(this.#transport, this.#subjects.inbox, this.#options));
      case 'watch':
        return void this.#subscriptions.set(id, this.#watch(request.node, reply));
      case 'observe':
        return void this.#subscriptions.set(id, this.#observe(request.filter, reply));
      case 'unsubscribe':
        return;
    }
  }

  #watch(node: string, deliver: (event: WatchedEvent) => void) {
    const unsubscribe = this.#bus.watch(node, '*', (actor, envelope) => deliver({ actor, envelope }));
    return { subject: `${this.#subjects.inspectionPrefixOf(node)}>`, unsubscribe };
  }

  #observe({ mode, topic }: MessageFilter, deliver: (message: ObservedMessage) => void) {
    const prefix = `${this.#subjects.prefix}${mode}.`;
    const subject = `${prefix}${mode === 'say' ? '*' : '*.*'}.${topic}`;
    const unsubscribe = this.#transport.subscribe(subject, undefined, (frame) => {
      const [first = '', second = ''] = frame.subject.slice(prefix.length).split('.');
      const names = mode === 'say' ? { from: first, to: undefined } : { from: second, to: first };
      deliver({ ...names, base64: toBase64(frame.data) });
    });
    return { subject, unsubscribe };
  }

  #sendFailure(id: number, error: unknown): void {
    const status = error instanceof IsochronError ? error.status : 500;
    const failure = { ...errorReply(error).body.error, status, isRemote: error instanceof RemoteError };
    send(this.#websocket, { type: 'failure', id, error: failure });
  }
}
