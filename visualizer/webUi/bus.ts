/** The browser's NATS connection, through the WebSocket proxy of the web UI server. */
import { type NatsConnection, nkeyAuthenticator, RequestError, TimeoutError, wsconnect } from '@nats-io/nats-core';
import type { AskOptions } from '../../bus/bus.ts';
import {
  AskTimeoutError,
  BusUnavailableError,
  errorCodeHeader,
  NoRespondersError,
  readErrorReply,
} from '../../bus/errors.ts';
import { findProcesses } from '../../bus/findProcesses.ts';
import { inboxRoot, type Subjects, subjectsOf } from '../../bus/subjects.ts';
import { keyProof } from '../../cluster/status/timeline.ts';
import { SlowDevices } from './slowDevices.ts';

/** The role with which the user logged in. */
export type Role = 'viewer' | 'operator';

export interface UiCredentials {
  readonly role: Role;
  /** The NKey seed, which starts with `SU`. */
  readonly seed: string;
}

export type ConnectionState = 'up' | 'interrupted' | 'ended';

/** Selects broadcasts (`say`) or unicast messages (`tell`) between nodes. The topic may contain the wildcard `*`. */
export interface MessageFilter {
  readonly mode: 'say' | 'tell';
  readonly topic: string;
}

const requestTimeoutDefaultMs = 5_000;
const reconnectMs = 1_000;
const pingTimeoutMs = 2_000;

export class BrowserBus {
  readonly cluster: string;
  readonly role: Role;
  readonly slowDevices = new SlowDevices(Date);
  readonly #subjects: Subjects;
  readonly #connection: NatsConnection;
  readonly #bearerToken: string;
  #isConnected = true;

  private constructor(connection: NatsConnection, cluster: string, { role, seed }: UiCredentials) {
    this.#bearerToken = keyProof(seed);
    this.cluster = cluster;
    this.role = role;
    this.#connection = connection;
    this.#subjects = subjectsOf(cluster, role);
  }

  /**
   * @param onChange called when the connection is lost, restored or permanently closed
   * @throws the error of the initial connection attempt
   */
  static async connect(
    cluster: string,
    login: UiCredentials,
    onChange: (state: ConnectionState) => void,
    inboxPrefix?: string,
  ): Promise<BrowserBus> {
    const { role, seed } = login;
    const connection = await wsconnect({
      servers: new URL('nats', location.href).href.replace(/^http/, 'ws'),
      // For a standalone NATS server, the browser has no NKey seed, and the web UI server adds the credentials.
      ...(seed !== '' && { authenticator: nkeyAuthenticator(new TextEncoder().encode(seed)) }),
      inboxPrefix: inboxPrefix === undefined ? `${inboxRoot}${role}` : `${inboxPrefix}.${role}`,
      // Browsers cannot reach the advertised servers. The web UI server handles failover instead.
      ignoreClusterUpdates: true,
      maxReconnectAttempts: -1,
      reconnectTimeWait: reconnectMs,
    });
    const bus = new BrowserBus(connection, cluster, login);
    void bus.#watchStatus(onChange);
    return bus;
  }

  /** @throws the node's error reply, AskTimeoutError, NoRespondersError or BusUnavailableError */
  ask(to: string, verb: string, request: unknown = {}, options: AskOptions = {}): Promise<unknown> {
    return this.slowDevices.ask(to, verb, request, options, (sent) => this.#send(to, verb, request, sent));
  }

  async #send(to: string, verb: string, request: unknown, options: AskOptions): Promise<unknown> {
    if (!this.#isConnected) throw new BusUnavailableError('not connected to the cluster');
    const timeout = options.timeoutMs ?? requestTimeoutDefaultMs;
    try {
      const reply = await this.#connection.request(this.#subjects.ask(to, verb), JSON.stringify(request), { timeout });
      const status = reply.headers?.get(errorCodeHeader) ?? '';
      const payload = reply.data.length === 0 ? {} : reply.json();
      if (reply.headers !== undefined && status !== '') throw readErrorReply(status, reply.headers, payload);
      return payload;
    } catch (error) {
      if (error instanceof RequestError && error.isNoResponders()) throw new NoRespondersError(to, verb);
      if (error instanceof TimeoutError) throw new AskTimeoutError(to, verb, timeout);
      if (!this.#isConnected) throw new BusUnavailableError('the connection to the cluster was lost');
      throw error;
    }
  }

  /** Subscribes to the inspection events of a node's actors. Returns a function that unsubscribes. */
  watch(node: string, handler: (actor: string, envelope: unknown) => void): () => void {
    const subjectPrefix = this.#subjects.inspectionPrefixOf(node);
    const subscription = this.#connection.subscribe(`${subjectPrefix}>`, {
      callback: (error, message) => {
        if (error === null) handler(message.subject.slice(subjectPrefix.length).replaceAll('.', '/'), message.json());
      },
    });
    return () => subscription.unsubscribe();
  }

  /** Receives copies of the messages that nodes send to each other, until the bus is closed. */
  observe(
    { mode, topic }: MessageFilter,
    onMessage: (from: string, to: string | undefined, bytes: Uint8Array) => void,
    onDenied: () => void,
  ): void {
    const prefix = `${this.#subjects.prefix}${mode}.`;
    this.#connection.subscribe(`${prefix}${mode === 'say' ? '*' : '*.*'}.${topic}`, {
      callback: (error, message) => {
        if (error !== null) return onDenied();
        const [first = '', second = ''] = message.subject.slice(prefix.length).split('.');
        return mode === 'say' ? onMessage(first, undefined, message.data) : onMessage(second, first, message.data);
      },
    });
  }

  /** Whether the NATS server responds. If it does, a node that fails to reply must itself be down or hung. */
  isServerReachable(): Promise<boolean> {
    return Promise.race([
      this.#connection.flush().then(() => true),
      new Promise<false>((resolve) => setTimeout(resolve, pingTimeoutMs, false)),
    ]).catch(() => false);
  }

  /** Lists the standalone Isochron applications that are connected to the NATS server. */
  async programs(): Promise<readonly { readonly name: string; readonly role: 'validator' }[]> {
    return (await findProcesses(this.#connection)).map((name) => ({ name, role: 'validator' }));
  }

  /** Fetches history from the web UI server. Returns undefined if it is not available. */
  async fetchHistory(path: string): Promise<unknown> {
    const headers = { Authorization: `Bearer ${this.#bearerToken}` };
    const response = await fetch(path, { headers }).catch(() => undefined);
    return response?.ok ? response.json() : undefined;
  }

  close(): Promise<void> {
    return this.#connection.close();
  }

  async #watchStatus(onChange: (state: ConnectionState) => void): Promise<void> {
    for await (const { type } of this.#connection.status()) {
      if (type !== 'disconnect' && type !== 'reconnect') continue;
      this.#isConnected = type === 'reconnect';
      onChange(this.#isConnected ? 'up' : 'interrupted');
    }
    this.#isConnected = false;
    onChange('ended');
  }
}
