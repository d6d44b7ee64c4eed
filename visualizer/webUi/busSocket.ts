/** The tab's WebSocket to the web UI's server. It reconnects until the tab is closed, and restores its subscriptions. */
import type { RequestFailure, ServerMessage, TabRequest } from '../../cluster/webUi/tabMessages.ts';

export interface Receiver {
  onResult(value: unknown): void;
  onFailure(error: RequestFailure): void;
  /** Called if the connection is lost. A receiver without it is a subscription, and its request is sent again. */
  readonly onLost?: () => void;
  /** Called when a subscription has been renewed on a new connection, and may have missed results. */
  readonly onResumed?: (() => void) | undefined;
}

export interface SocketListener {
  onReady(): void;
  /** @param reason why the server has no connection to the bus, or undefined if the server itself gave no answer */
  onClosed(reason: string | undefined): void;
}

/** The shortest time between two connection attempts. */
const reconnectMs = 1_000;

export class BusSocket {
  readonly #listener: SocketListener;
  readonly #requests = new Map<number, { readonly request: TabRequest; readonly receiver: Receiver }>();
  /** The socket, while the server accepts requests on it. */
  #socket: WebSocket | undefined;
  #lastId = 0;

  constructor(listener: SocketListener) {
    this.#listener = listener;
    this.#connect();
  }

  get isReady(): boolean {
    return this.#socket !== undefined;
  }

  /** Sends a request, and passes its results to the receiver until the returned function is called. */
  start(request: TabRequest, receiver: Receiver): () => void {
    const id = ++this.#lastId;
    this.#send(id, request);
    this.#requests.set(id, { request, receiver });
    return () => {
      if (this.#requests.delete(id) && receiver.onLost === undefined) this.#send(id, { type: 'unsubscribe' });
    };
  }

  #send(id: number, request: TabRequest): void {
    this.#socket?.send(JSON.stringify({ id, request }));
  }

  #connect(): void {
    const socket = new WebSocket(new URL('bus', location.href).href.replace(/^http/, 'ws'));
    const retryAtMs = performance.now() + reconnectMs;
    let reason: string | undefined;
    socket.addEventListener('message', ({ data }) => {
      const message = JSON.parse(data) as ServerMessage;
      if (message.type === 'ready') this.#onReady(socket);
      else if (message.type === 'closing') reason = message.reason;
      else if (message.type === 'result') this.#requests.get(message.id)?.receiver.onResult(message.value);
      else this.#requests.get(message.id)?.receiver.onFailure(message.error);
    });
    socket.addEventListener('close', () => {
      this.#socket = undefined;
      for (const { receiver } of this.#requests.values()) receiver.onLost?.();
      this.#listener.onClosed(reason);
      setTimeout(() => this.#connect(), retryAtMs - performance.now());
    });
  }

  #onReady(socket: WebSocket): void {
    this.#socket = socket;
    for (const [id, { request, receiver }] of [...this.#requests]) {
      if (receiver.onLost === undefined) this.#send(id, request);
      receiver.onResumed?.();
    }
    this.#listener.onReady();
  }
}
