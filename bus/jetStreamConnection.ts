/**
 * A connection to the account of JetStream. It loads nothing of JetStream itself, which most nodes never need.
 *
 * JetStream has an account of its own, `STORE`, without imports and exports. nats-server 2.9 does not check where a
 * reply or a delivery goes: in the account of the nodes, whoever may use JetStream could have the server publish what
 * it stored on any subject, even on those that only another node may use. From `STORE` nothing reaches them.
 * Validators log in there with their member key, which the membership tells every server, and `host` with a key made
 * from its own. Price: a second connection; and validators can write each other's entries there, so what needs an
 * author must be signed. Streams that version 0.1.0 kept in the account of the nodes are moved when the server starts.
 */
import type { NatsConnection } from 'nats';
import type { BusClock } from './bus.ts';
import { BusDeniedError, BusUnavailableError } from './errors.ts';
import { connectorOf, type ServerLogin } from './natsLogin.ts';
import { installReader } from './natsPrivate.ts';
import { despiteReloads } from './reloads.ts';
import { checkServers } from './servers.ts';
import { sleep } from './waiting.ts';

/** The part of it that actors may use, through World. */
export interface JetStreamAccess {
  /** How many servers should hold what must survive one of them; 1 where none can be lost. */
  readonly replicas: number;
  /** Waits until a server is there; always the same connection. */
  readonly open: () => Promise<NatsConnection>;
}

/** `seed` is that of the member key of a validator. */
export type JetStreamOptions = Omit<ServerLogin, 'onClockBehind'> & { readonly node: string };

const reconnectMs = 250;
const replicasMax = 3;

/** JetStream needs a majority of the servers, so that two of them cannot lose one. */
export const replicasOn = (options: JetStreamOptions): number =>
  checkServers(options).servers.length < replicasMax ? 1 : replicasMax;

/**
 * The connection survives restarts of the servers.
 * @throws BusUnavailableError, BusDeniedError, TlsRequiredError, BusOptionError
 */
export const connectJetStream = async (options: JetStreamOptions): Promise<NatsConnection> => {
  const connection = await despiteReloads(connectorOf({ ...options, echo: true }, () => reconnectMs));
  installReader(connection, new Map());
  return connection;
};

/** One connection for all capabilities of a node, made when the first of them needs it. */
export class SharedJetStream implements JetStreamAccess {
  readonly replicas: number;
  readonly #options: JetStreamOptions;
  readonly #clock: BusClock;
  #opened: Promise<NatsConnection> | undefined;
  #isClosed = false;

  constructor(options: JetStreamOptions, clock: BusClock) {
    this.#options = options;
    this.#clock = clock;
    this.replicas = replicasOn(options);
  }

  /** @throws TlsRequiredError, BusOptionError, BusUnavailableError once it is closed */
  readonly open = (): Promise<NatsConnection> => {
    this.#opened ??= this.#connect();
    return this.#opened;
  };

  close(): void {
    this.#isClosed = true;
    void this.#opened?.then(
      (connection) => connection.close(),
      () => undefined,
    );
  }

  async #connect(): Promise<NatsConnection> {
    while (!this.#isClosed) {
      try {
        return await connectJetStream(this.#options);
      } catch (error) {
        if (!isPassing(error)) throw error;
        await sleep(this.#clock, reconnectMs);
      }
    }
    throw new BusUnavailableError('the node has ended');
  }
}

/** Errors that may pass: the server is away, or has not heard of a new member yet. */
const isPassing = (error: unknown): boolean => error instanceof BusUnavailableError || error instanceof BusDeniedError;
