/** The web UI's requests and subscriptions. Its server holds the key, and decides what this tab's role may do. */
import type { AskOptions } from '../../bus/bus.ts';
import { AskTimeoutError, BusUnavailableError, NoRespondersError, RemoteError } from '../../bus/errors.ts';
import type {
  MessageFilter,
  ObservedMessage,
  RequestFailure,
  TabRequest,
  UiRole,
  WatchedEvent,
} from '../../cluster/webUi/tabMessages.ts';
import { fromBase64 } from '../../protocol/bytes.ts';
import { IsochronError } from '../../protocol/errors.ts';
import { BusSocket, type SocketListener } from './busSocket.ts';
import { notConnectedText } from './commands/outcome.ts';
import { SlowDevices } from './slowDevices.ts';

export type { MessageFilter };

interface BusListener extends SocketListener {
  /** Called after each search for applications, with the number that responded. */
  onApplications(count: number): void;
}

const requestTimeoutDefaultMs = 5_000;
const pingTimeoutMs = 2_000;

export class BrowserBus {
  readonly cluster: string;
  readonly role: UiRole;
  readonly slowDevices = new SlowDevices(Date);
  readonly #socket: BusSocket;
  readonly #listener: BusListener;

  constructor(cluster: string, role: UiRole, listener: BusListener) {
    this.cluster = cluster;
    this.role = role;
    this.#listener = listener;
    this.#socket = new BusSocket(listener);
  }

  /** @throws the node's error reply, AskTimeoutError, NoRespondersError or BusUnavailableError */
  ask(to: string, verb: string, request: unknown = {}, options: AskOptions = {}): Promise<unknown> {
    return this.slowDevices.ask(to, verb, request, options, (sent) => this.#send(to, verb, request, sent));
  }

  #send(to: string, verb: string, payload: unknown, options: AskOptions): Promise<unknown> {
    const { timeoutMs = requestTimeoutDefaultMs } = options;
    return this.#request({ type: 'ask', to, verb, payload, timeoutMs }, { to, verb, timeoutMs });
  }

  /** The tab has its own timeout, because the server or a tunnel to it may hang. */
  #request(request: TabRequest, call: Call): Promise<unknown> {
    if (!this.#socket.isReady) return Promise.reject(new BusUnavailableError(notConnectedText));
    return new Promise((resolve, reject) => {
      const settle = (finish: (outcome: unknown) => void, outcome: unknown): void => {
        clearTimeout(timer);
        end();
        finish(outcome);
      };
      const end = this.#socket.start(request, {
        onResult: (value) => settle(resolve, value),
        onFailure: (failure) => settle(reject, toError(failure, call)),
        onLost: () => settle(reject, new BusUnavailableError('the connection was lost before the reply arrived')),
      });
      const { timeoutMs, to, verb } = call;
      const timer = setTimeout(() => settle(reject, new AskTimeoutError(to, verb, timeoutMs)), timeoutMs);
    });
  }

  /** Subscribes to the inspection events of a node's actors. Returns a function that unsubscribes. */
  watch(node: string, handler: (actor: string, envelope: unknown) => void, onResumed?: () => void): () => void {
    const onResult = (value: unknown): void => {
      const { actor, envelope } = value as WatchedEvent;
      handler(actor, envelope);
    };
    // An invalid node name also fails the view's requests, which report it.
    return this.#socket.start({ type: 'watch', node }, { onResult, onResumed, onFailure: () => undefined });
  }

  /** Receives copies of the messages that nodes send to each other, until the tab is closed. */
  observe(
    filter: MessageFilter,
    onMessage: (from: string, to: string | undefined, bytes: Uint8Array) => void,
    onDenied: () => void,
  ): void {
    const onResult = (value: unknown): void => {
      const { base64, from, to } = value as ObservedMessage;
      onMessage(from, to, fromBase64(base64));
    };
    this.#socket.start({ type: 'observe', filter }, { onResult, onFailure: onDenied });
  }

  /** Whether the NATS server responds. If it does, a node that fails to reply must itself be down or hung. */
  isServerReachable(): Promise<boolean> {
    return this.#request({ type: 'ping' }, { to: '', verb: 'ping', timeoutMs: pingTimeoutMs }).then(
      () => true,
      () => false,
    );
  }

  /**
   * Lists the standalone Isochron applications that are running.
   * @throws NoRespondersError if there are none, so that their last state stays on screen
   */
  async programs(): Promise<readonly { readonly name: string; readonly role: 'validator' }[]> {
    const call = { to: '', verb: 'service discovery', timeoutMs: requestTimeoutDefaultMs };
    const names = (await this.#request({ type: 'applications' }, call)) as readonly string[];
    this.#listener.onApplications(names.length);
    if (names.length === 0) throw new NoRespondersError(call.to, call.verb);
    return names.map((name) => ({ name, role: 'validator' }));
  }

  /** Fetches history from the web UI server. Returns undefined if it is not available. */
  async fetchHistory(path: string): Promise<unknown> {
    const response = await fetch(path).catch(() => undefined);
    return response?.ok ? response.json() : undefined;
  }
}

/** What an error message says about a request. */
interface Call {
  readonly to: string;
  readonly verb: string;
  readonly timeoutMs: number;
}

/** Restores the class of an error, because callers tell an unknown outcome from a refusal by it. */
const toError = ({ code, details, isRemote, message, status }: RequestFailure, call: Call): IsochronError => {
  if (isRemote) return new RemoteError(code, status, message, details);
  if (code === 'NO_RESPONDERS') return new NoRespondersError(call.to, call.verb);
  if (code === 'ASK_TIMEOUT') return new AskTimeoutError(call.to, call.verb, call.timeoutMs);
  if (code === 'BUS_UNAVAILABLE') return new BusUnavailableError(message);
  return new IsochronError(code, status, message, { details });
};
