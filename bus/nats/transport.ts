/**
 * The NATS transport, built on nats.js. It manages the connection, reconnects and permission errors. A node can start
 * and keep running while its server is unreachable.
 */
import { errors, type Msg, type NatsConnection, type Status, type Subscription } from 'nats';
import type { RpcMethodTable } from '../../protocol/declaration.ts';
import type { KnownTime } from '../../protocol/validity.ts';
import { backoffMs } from '../../timing/backoff.ts';
import type { Clock } from '../../timing/clock.ts';
import { Timeout } from '../../timing/timeout.ts';
import { settlesWithin } from '../../timing/waiting.ts';
import type { BusRandom, BusStatus, FrameHandler, Transport, Unsubscribe } from '../bus.ts';
import { BusCore, type BusOptions } from '../core.ts';
import { BusUnavailableError } from '../errors.ts';
import { createConnector, type ServerLogin } from './credentials.ts';
import { KeepAlive } from './keepAlive.ts';
import { createPublisher, installReader, takeOverLiveness, takeUncheckedExpiry } from './natsPrivate.ts';
import { isRefusal, RefusalBackoff } from './refusals.ts';
import { retryAcrossReloads } from './reloads.ts';

/** The default `max_payload` of nats-server, used until the server reports its own limit. */
const maxPayloadDefault = 1_048_576;
/**
 * The initial reconnect backoff, which doubles up to the maximum. It is short, because a local server restarts within a
 * second.
 */
const reconnectMinMs = 100;
/** The maximum backoff, which bounds how long a node misses beacons after its server is back. */
const reconnectMaxMs = 2_000;
/** How long to wait for the server's final replies when the connection is closed. */
const closeTimeoutMs = 1_500;

export interface NatsOptions extends BusOptions, ServerLogin {
  /** There is no default here, because a cluster connection without its methods would silently lose failover. */
  readonly verbs: RpcMethodTable;
  /**
   * What happens if the server is unreachable at startup. `wait` starts as `reconnecting` and keeps retrying, and
   * `fail` rejects. Default: `fail`.
   */
  readonly whenAway?: 'wait' | 'fail';
  /** @internal Pings only after this long without received data, instead of every three seconds. */
  readonly keepAliveMs?: number;
  /**
   * @internal What happens if the servers refuse the key. `backOff` retries ever more rarely, and `fail` makes a single
   * attempt, for a caller that retries by itself. By default, a refusal is retried like any other failure.
   */
  readonly whenRefused?: 'backOff' | 'fail';
  /** @internal Returns a node's cluster time, against which the servers' certificates are checked. */
  readonly knownTime?: () => KnownTime;
}

export class NatsBus extends BusCore {
  readonly #transport: NatsTransport;

  constructor(transport: NatsTransport, options: BusOptions) {
    super(transport, options);
    this.#transport = transport;
  }

  /**
   * Disconnects from the current server and switches to these servers, and to a new nkey seed if one is given.
   * @throws TlsRequiredError, BusOptionError, in which case nothing changes
   */
  reconnect(servers: readonly string[], seed?: string): void {
    this.#transport.reconnect(servers, seed);
  }

  /** @internal Whether messages have waited behind other data since this monotonic time. It needs `keepAliveMs`. */
  wasCongestedSince(sinceMs: number): boolean {
    return this.#transport.keepAlive?.wasCongestedSince(sinceMs) ?? false;
  }

  /** @internal Leaves the server if its certificate, which was accepted without knowing the time, has expired. */
  recheckCertificate(): void {
    this.#transport.recheckCertificate();
  }
}

/**
 * Connects a bus to NATS.
 * @throws BusUnavailableError, BusDeniedError (only with `whenAway: 'fail'`), TlsRequiredError, BusNameError
 */
export const connectNats = async (options: NatsOptions): Promise<NatsBus> => {
  const transport = new NatsTransport(options);
  const bus = new NatsBus(transport, options);
  try {
    await (options.whenRefused === 'fail' ? transport.open() : retryAcrossReloads(() => transport.open()));
  } catch (error) {
    if (options.whenAway !== 'wait') {
      await transport.close();
      throw error;
    }
    transport.retryUntilConnected(error);
  }
  return bus;
};

/**
 * @internal Opens a transport for a caller that needs more subjects than a bus offers.
 * @throws BusUnavailableError, BusDeniedError, TlsRequiredError
 */
export const openNatsTransport = async (options: NatsOptions): Promise<Transport> => {
  const transport = new NatsTransport(options);
  await retryAcrossReloads(() => transport.open());
  return transport;
};

/** A subscription that the bus wants, and that is created again on every new connection. */
interface DesiredSubscription {
  readonly subject: string;
  readonly queue: string | undefined;
  readonly handler: FrameHandler;
  readonly survivesDrain: boolean;
  natsSubscription: Subscription | undefined;
}

class NatsTransport implements Transport {
  readonly #clock: Clock;
  #options: NatsOptions;
  #connect: () => Promise<NatsConnection>;
  readonly #subscriptions = new Set<DesiredSubscription>();
  /** The handlers of the current connection, by subscription id. */
  #handlers = new Map<number, FrameHandler>();
  readonly #statusListeners = new Set<(status: BusStatus) => void>();
  readonly #backoff: Backoff;
  #connection: NatsConnection | undefined;
  #state: BusStatus = { type: 'reconnecting' };
  #maxPayload = maxPayloadDefault;
  readonly #retryTimer: Timeout;
  #keepAliveController: AbortController | undefined;
  keepAlive: KeepAlive | undefined;
  /** Whether the server failed to respond while the connection was being closed. */
  #isUnresponsive = false;
  connected = false;
  publish: Transport['publish'] = () => undefined;

  constructor(options: NatsOptions) {
    this.#clock = options.clock;
    this.#retryTimer = new Timeout(options.clock);
    this.#options = options;
    this.#backoff = new Backoff(options.random);
    this.#connect = this.#createConnector(options.servers);
  }

  #createConnector(servers: NatsOptions['servers']): () => Promise<NatsConnection> {
    const { keepAliveMs, random, whenRefused } = this.#options;
    const refusals = whenRefused === 'backOff' ? new RefusalBackoff(this.#clock, random) : undefined;
    const hasKeepAlive = keepAliveMs !== undefined;
    return createConnector({ ...this.#options, servers, echo: false, hasKeepAlive, refusals }, () =>
      this.#backoff.delayMs(),
    );
  }

  get maxPayload(): number {
    return this.#maxPayload;
  }

  status(): BusStatus {
    return this.#state;
  }

  onStatus(listener: (status: BusStatus) => void): Unsubscribe {
    this.#statusListeners.add(listener);
    return () => void this.#statusListeners.delete(listener);
  }

  /**
   * Makes one connection attempt.
   * @throws BusUnavailableError, BusDeniedError
   */
  async open(): Promise<void> {
    const connect = this.#connect;
    const connection = await connect();
    // Discard the new connection if the bus was closed or switched to other servers while it was being opened.
    if (this.#state.type === 'closed' || connect !== this.#connect) return connection.close();
    this.#connection = connection;
    this.#handlers = new Map();
    this.publish = createPublisher(connection);
    installReader(connection, this.#handlers);
    for (const subscription of this.#subscriptions) subscription.natsSubscription = undefined;
    for (const subscription of this.#subscriptions) this.#subscribe(connection, subscription);
    this.#markConnected(connection);
    void this.#watchStatus(connection);
    if (this.#options.keepAliveMs !== undefined) this.#startKeepAlive(connection, this.#options.keepAliveMs);
  }

  #startKeepAlive(connection: NatsConnection, intervalMs: number): void {
    const { receivedBytes, sendPong, sentBytes } = takeOverLiveness(connection);
    this.#keepAliveController?.abort();
    this.#keepAliveController = new AbortController();
    const isUp = (): boolean => this.connected && !connection.isClosed();
    const watched = {
      byteCounts: () => (isUp() ? { received: receivedBytes(), sent: sentBytes() } : undefined),
      // A ping fails only if the connection is lost, which the status reports.
      ping: () =>
        connection.flush().then(
          () => true,
          () => false,
        ),
      pong: sendPong,
      reconnect: () => void connection.reconnect(),
    };
    this.keepAlive = new KeepAlive(this.#clock, intervalMs, watched, this.#keepAliveController.signal);
  }

  recheckCertificate(): void {
    const time = this.#options.knownTime?.();
    if (!this.connected || this.#connection === undefined || time?.isSynchronized !== true) return;
    if (time.atMs > takeUncheckedExpiry(this.#connection)) void this.#connection.reconnect();
  }

  /** Retries until it connects or the bus is closed. `failure` is the error of the last attempt. */
  retryUntilConnected(failure?: unknown): void {
    if (this.#state.type === 'closed') return;
    if (failure instanceof Error) this.#setStatus({ type: 'reconnecting', reason: failure.message });
    this.#retryTimer.start(this.#backoff.delayMs(), () => {
      this.#backoff.recordAttempt();
      const connect = this.#connect;
      this.open().catch((error: unknown) => {
        // If the servers were switched in the meantime, another attempt is already in progress.
        if (connect === this.#connect) this.retryUntilConnected(error);
      });
    });
  }

  reconnect(servers: readonly string[], seed?: string): void {
    if (this.#state.type === 'closed') return;
    if (seed !== undefined) this.#options = { ...this.#options, seed };
    this.#connect = this.#createConnector(servers);
    const previousConnection = this.#connection;
    this.#connection = undefined;
    void previousConnection?.close();
    this.#setStatus({ type: 'reconnecting' });
    this.#retryTimer.cancel();
    this.#backoff.reset();
    this.retryUntilConnected();
  }

  subscribe(subject: string, queue: string | undefined, handler: FrameHandler, survivesDrain = false): Unsubscribe {
    const subscription: DesiredSubscription = { subject, queue, handler, survivesDrain, natsSubscription: undefined };
    this.#subscriptions.add(subscription);
    if (this.#connection !== undefined) this.#subscribe(this.#connection, subscription);
    return () => {
      this.#subscriptions.delete(subscription);
      if (subscription.natsSubscription === undefined) return;
      this.#handlers.delete(subscription.natsSubscription.getID());
      if (!subscription.natsSubscription.isClosed()) subscription.natsSubscription.unsubscribe();
    };
  }

  async flush(): Promise<void> {
    if (!this.connected) throw new BusUnavailableError('the NATS server is unreachable');
    await this.#connection?.flush();
  }

  async stopReceiving(): Promise<void> {
    if (!this.connected) return;
    const inboundSubscriptions = [...this.#subscriptions].filter(({ survivesDrain }) => !survivesDrain);
    await this.#awaitWithCloseTimeout(
      inboundSubscriptions.map(({ natsSubscription }) =>
        natsSubscription?.isClosed() === false ? natsSubscription.drain() : undefined,
      ),
    );
  }

  async close(): Promise<void> {
    if (this.#state.type === 'closed') return;
    this.#retryTimer.cancel();
    this.#keepAliveController?.abort();
    const wasConnected = this.connected;
    this.#setStatus({ type: 'closed' });
    if (this.#connection === undefined || this.#connection.isClosed()) return;
    if (wasConnected && !this.#isUnresponsive) await this.#awaitWithCloseTimeout([this.#connection.flush()]);
    await this.#awaitWithCloseTimeout([this.#connection.close()]);
  }

  /** Waits briefly for the server's final replies. A hung server must not keep this process alive. */
  async #awaitWithCloseTimeout(replies: readonly (Promise<void> | undefined)[]): Promise<void> {
    if (!(await settlesWithin(this.#clock, closeTimeoutMs, Promise.allSettled(replies)))) this.#isUnresponsive = true;
  }

  #subscribe(connection: NatsConnection, subscription: DesiredSubscription): void {
    const handler = this.#guardHandler(subscription.handler);
    const callback = (error: Error | null, message: Msg) => {
      if (error === null) handler(message);
    };
    if (subscription.natsSubscription !== undefined) this.#handlers.delete(subscription.natsSubscription.getID());
    subscription.natsSubscription = connection.subscribe(subscription.subject, {
      callback,
      ...(subscription.queue === undefined ? {} : { queue: subscription.queue }),
    });
    this.#handlers.set(subscription.natsSubscription.getID(), handler);
  }

  /**
   * Wraps a handler so that its exceptions are rethrown outside nats.js. Inside nats.js, they would silently terminate
   * the read loop.
   */
  #guardHandler(handler: FrameHandler): FrameHandler {
    return (frame) => {
      try {
        handler(frame);
      } catch (error) {
        this.#clock.soon(() => {
          throw error;
        });
      }
    };
  }

  async #watchStatus(connection: NatsConnection): Promise<void> {
    for await (const status of connection.status())
      if (connection === this.#connection) this.#onStatus(connection, status);
    // nats.js stops reconnecting when a server rejects the credentials, but the bus keeps retrying.
    if (this.#state.type === 'closed' || connection !== this.#connection) return;
    this.#connection = undefined;
    this.#setStatus({ type: 'reconnecting' });
    this.retryUntilConnected();
  }

  #onStatus(connection: NatsConnection, status: Status): void {
    switch (status.type) {
      case 'reconnecting':
        this.#backoff.recordAttempt();
        break;
      case 'disconnect':
        this.#setStatus({ type: 'reconnecting' });
        break;
      case 'reconnect':
        // Ignore duplicates: nats.js also emits `reconnect` once for each attempt that a server rejected.
        if (this.connected) break;
        for (const subscription of this.#subscriptions) {
          if (subscription.natsSubscription?.isClosed() !== false) this.#subscribe(connection, subscription);
        }
        this.#markConnected(connection);
        break;
      case 'error':
        // The reconnect loop of nats.js cannot back off from single servers, so `retryUntilConnected` takes over.
        if (this.#options.whenRefused === 'backOff' && isRefusal(status.error)) void connection.close();
        this.#onError(status.error);
        break;
    }
  }

  #onError(error: Error): void {
    if (!(error instanceof errors.PermissionViolationError)) return;
    const operation = error.operation === 'publish' ? 'publish' : 'subscribe';
    this.#emitStatus({ type: 'denied', subject: error.subject, operation });
  }

  #markConnected(connection: NatsConnection): void {
    this.#backoff.reset();
    this.#maxPayload = connection.info?.max_payload ?? maxPayloadDefault;
    this.#setStatus({ type: 'connected', server: connection.getServer() });
  }

  #setStatus(state: BusStatus): void {
    if (this.#state.type === 'closed' || isSameStatus(this.#state, state)) return;
    this.#state = state;
    this.connected = state.type === 'connected';
    this.#emitStatus(state);
  }

  #emitStatus(status: BusStatus): void {
    for (const listener of [...this.#statusListeners]) listener(status);
  }
}

const reasonOf = (status: BusStatus): string | undefined =>
  status.type === 'reconnecting' ? status.reason : undefined;

/** Returns whether the status is unchanged. Each `connected` counts as a change. */
const isSameStatus = (previous: BusStatus, current: BusStatus): boolean =>
  current.type !== 'connected' && current.type === previous.type && reasonOf(current) === reasonOf(previous);

/**
 * Exponential backoff with jitter, so that nodes do not all reconnect to a restarted server at once. Reading the delay
 * does not change it, because nats.js reads it several times per wait.
 */
class Backoff {
  readonly #random: BusRandom;
  #attempts = 0;
  #delayMs: number;

  constructor(random: BusRandom) {
    this.#random = random;
    this.#delayMs = this.#randomDelayMs();
  }

  delayMs(): number {
    return this.#delayMs;
  }

  /** Counts an attempt, which increases the next delay. */
  recordAttempt(): void {
    this.#attempts++;
    this.#delayMs = this.#randomDelayMs();
  }

  reset(): void {
    this.#attempts = 0;
    this.#delayMs = this.#randomDelayMs();
  }

  #randomDelayMs(): number {
    const ceilingMs = backoffMs(this.#attempts, { minMs: reconnectMinMs, maxMs: reconnectMaxMs });
    return ceilingMs * (0.5 + this.#random.fraction() / 2);
  }
}
