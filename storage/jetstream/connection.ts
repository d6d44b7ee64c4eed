/**
 * Opens and shares a process's NATS connection for JetStream, and defines the settings of its streams. This module does
 * not load the JetStream client, which most nodes never need.
 *
 * JetStream runs in a separate account, `STORE`, which has no imports or exports. nats-server 2.9 does not check where
 * a reply or a delivery goes, so in the nodes' account any JetStream user could make the server publish stored data on
 * subjects that are reserved for another node. Validators log in to `STORE` with their member key, which every server
 * learns from the membership, and `host` logs in with a key derived from its own. Streams that version 0.1.0 kept in
 * the nodes' account are moved when the server starts.
 *
 * Trade-off: a node needs a second connection. Validators can also overwrite each other's entries, so data whose author
 * matters must be signed.
 */
import type { NatsConnection } from 'nats';
import { BusDeniedError, BusOptionError, BusUnavailableError } from '../../bus/errors.ts';
import { createConnector, type ServerLogin } from '../../bus/nats/credentials.ts';
import { installReader, replaceServers, switchServer } from '../../bus/nats/natsPrivate.ts';
import { retryAcrossReloads } from '../../bus/nats/reloads.ts';
import type { Clock } from '../../timing/clock.ts';
import { delay } from '../../timing/waiting.ts';
import type { Broker } from '../broker.ts';
import type { ActorAddress } from '../distributed/layout.ts';
import type { ServerRisk } from './accountLimits.ts';

/** How streams are created and reached. */
export interface JetStreamSettings extends Pick<StreamOptions, 'domain' | 'maxBytes'> {
  /** The replica count for new streams. Unless it is configured, it is known only after `open` has resolved. */
  readonly replicas: number;
  /** Whether the count is configured. If so, a stream is never created with fewer replicas. */
  readonly isReplicasConfigured?: boolean;
  /**
   * @internal Whether the validators adjust the replica counts to the membership. A client then never changes a count,
   * and creates a stream with a majority of `replicas` if servers are missing.
   */
  readonly isPlacementManaged?: boolean | undefined;
  /** Reports a stream that has fewer replicas than `replicas`, with the reason that the server gave. */
  readonly onUnderReplicated?: ((replicas: number, reason: string) => void) | undefined;
  /** Reports a guarantee that the server's version cannot give. */
  readonly onServerRisk?: ((risk: ServerRisk & { readonly version: string }) => void) | undefined;
  /**
   * Called with false when the connection leaves a server without a quorum, and with true once writes can succeed
   * again.
   */
  readonly onQuorumChange?: ((hasQuorum: boolean, server: string) => void) | undefined;
  /** @internal The connection options, with which another thread can connect. */
  readonly credentials?: object;
}

export type OpenedDefinition = { readonly kind: 'keyed' | 'singleton'; readonly shards?: number | undefined };
type BeforeOpen = (broker: Broker, address: ActorAddress, definition: OpenedDefinition) => Promise<void>;

/** The part of the connection that actors may use, through World. */
export interface JetStreamAccess extends JetStreamSettings {
  /** The server's size limit for one message, in bytes. It is known only after `open` has resolved. */
  readonly maxPayload?: number | undefined;
  /** @internal The server that the connection uses. It is known only after `open` has resolved. */
  readonly server?: { readonly version: string; readonly isClustered: boolean } | undefined;
  /** The connection's own clock, which outlives any actor. Without it, folder sync does not watch the quorum. */
  readonly clock?: Clock | undefined;
  /** @internal Runs before a definition's streams are created, so that a validator can record that they were lost. */
  readonly beforeOpen?: BeforeOpen | undefined;
  /** Waits until a server is reachable. It always resolves with the same connection. */
  readonly open: () => Promise<NatsConnection>;
}

/** On a validator, `seed` is the seed of its member key. */
export type JetStreamOptions = Omit<ServerLogin, 'onClockBehind'> & { readonly node: string };

export interface StreamOptions {
  /**
   * The number of servers that store each stream, from 1 to 5. Existing streams are raised to this count and never
   * lowered. Default: 3 if the server is part of a cluster, otherwise 1.
   */
  readonly replicas?: number | undefined;
  /**
   * The size limit of each new stream, in bytes. A full stream refuses writes. A lower limit of an existing stream is
   * raised. Default: no limit, or a share of the account's storage if the account requires `max_bytes`.
   */
  readonly maxBytes?: number | undefined;
  /** The JetStream domain, if JetStream runs on the other side of a leaf node connection. */
  readonly domain?: string | undefined;
}

type WarningHandlers = Pick<JetStreamSettings, 'onUnderReplicated' | 'onServerRisk' | 'onQuorumChange'>;

/** Logs each warning only once, because dozens of streams report the same cause. */
export const createWarningHandlers = (log: { warn(...warning: StorageWarning): void }): WarningHandlers => {
  const reportedKeys = new Set<string | number>();
  const warnOnce = (key: string | number, ...warning: StorageWarning): void => {
    if (!reportedKeys.has(key)) log.warn(...warning);
    reportedKeys.add(key);
  };
  return {
    onUnderReplicated: (replicas, reason) => warnOnce(replicas, 'under_replicated', { replicas, reason }),
    onServerRisk: (risk) => warnOnce(risk.needs, 'server_outdated', { ...risk }),
  };
};

type StorageWarning =
  | ['under_replicated', { readonly replicas: number; readonly reason: string }]
  | ['server_outdated', Readonly<Record<'version' | 'risk' | 'needs', string>>];

interface QuorumLog {
  info(event: 'quorum_regained', fields: { readonly server: string }): void;
  warn(event: 'quorum_lost', fields: { readonly server: string }): void;
}

/** Returns an `onQuorumChange` callback that writes to a log. */
export const quorumChangesTo =
  (log: QuorumLog) =>
  (hasQuorum: boolean, server: string): void =>
    hasQuorum ? log.info('quorum_regained', { server }) : log.warn('quorum_lost', { server });

/** Returns the options of a JetStream client or manager. nats.js modifies them, so they cannot be shared. */
export const jetStreamOptions = ({ domain }: Pick<StreamOptions, 'domain'>, timeout: number) => ({
  timeout,
  checkAPI: false,
  ...(domain !== undefined && { domain }),
});

/** Returns the prefix of the connection's reply subjects. */
export const inboxPrefixOf = (connection: NatsConnection): string =>
  (connection as { readonly options?: { readonly inboxPrefix?: string } }).options?.inboxPrefix ?? '_INBOX';

const reconnectMs = 250;
/** JetStream needs a quorum, so three replicas are the fewest that tolerate the loss of a server. */
const clusterReplicas = 3;
/** The highest replica count that nats-server supports. */
const replicasMax = 5;
/** The lowest allowed `maxBytes`. A smaller stream could not hold one record of the maximum size. */
const maxBytesMin = 1_000_000;

/**
 * Returns the default replica count: three if the server reports a cluster, and otherwise one. A remote JetStream
 * domain is assumed to be a cluster, because the leaf node does not reveal it.
 */
export const defaultReplicasFor = ({ info }: Pick<NatsConnection, 'info'>, domain: string | undefined): number =>
  info?.cluster || domain !== undefined ? clusterReplicas : 1;

/** @throws BusOptionError */
export const checkStreamOptions = ({ replicas, maxBytes, domain }: StreamOptions): void => {
  if (replicas !== undefined && !(Number.isInteger(replicas) && replicas >= 1 && replicas <= replicasMax))
    throw new BusOptionError('replicas', `a whole number from 1 to ${replicasMax}`);
  if (maxBytes !== undefined && !(Number.isSafeInteger(maxBytes) && maxBytes >= maxBytesMin))
    throw new BusOptionError('maxBytes', `a whole number of bytes, at least ${maxBytesMin}`);
  if (domain !== undefined && !/^[^\s.*>]+$/.test(domain))
    throw new BusOptionError('domain', 'the name of a JetStream domain, without spaces, dots, * and >');
};

/**
 * Opens a connection that reconnects automatically when servers restart.
 * @throws BusUnavailableError, BusDeniedError, TlsRequiredError, BusOptionError
 */
export const connectJetStream = async (options: JetStreamOptions): Promise<NatsConnection> => {
  const connection = await retryAcrossReloads(createConnector({ ...options, echo: true }, () => reconnectMs));
  installReader(connection, new Map());
  return connection;
};

interface WaitForServerOption {
  /** Whether `open` waits for a server that is unreachable or rejects the credentials. Default: true. */
  readonly waitsForServer?: boolean;
}

/** One connection that all capabilities of a node share. It is opened on first use. */
export class SharedJetStream implements JetStreamAccess {
  replicas: number;
  readonly isReplicasConfigured: boolean;
  isPlacementManaged = false;
  beforeOpen: BeforeOpen | undefined;
  readonly maxBytes: number | undefined;
  readonly domain: string | undefined;
  readonly onUnderReplicated: WarningHandlers['onUnderReplicated'];
  readonly onServerRisk: WarningHandlers['onServerRisk'];
  readonly onQuorumChange: WarningHandlers['onQuorumChange'];
  readonly clock: Clock;
  #options: JetStreamOptions & WaitForServerOption;
  #connecting: Promise<NatsConnection> | undefined;
  #connection: NatsConnection | undefined;
  #isClosed = false;

  constructor(options: JetStreamOptions & StreamOptions & WarningHandlers & WaitForServerOption, clock: Clock) {
    checkStreamOptions(options);
    this.#options = options;
    this.clock = clock;
    this.replicas = options.replicas ?? 1;
    this.isReplicasConfigured = options.replicas !== undefined;
    this.maxBytes = options.maxBytes;
    this.domain = options.domain;
    this.onUnderReplicated = options.onUnderReplicated;
    this.onServerRisk = options.onServerRisk;
    this.onQuorumChange = options.onQuorumChange;
  }

  get maxPayload(): number | undefined {
    return this.#connection?.info?.max_payload;
  }

  get server(): JetStreamAccess['server'] {
    const info = this.#connection?.info;
    return info && { version: info.version, isClustered: Boolean(info.cluster) };
  }

  /** Adopts the servers and the replica count of a cluster's current membership. */
  followCluster(servers: readonly string[], replicas: number): void {
    this.isPlacementManaged = true;
    this.replicas = replicas;
    this.#options = { ...this.#options, servers };
    if (this.#connection !== undefined) replaceServers(this.#connection, servers);
  }

  /** Moves the connection to the next server, and returns the `host:port` of the one that it has left. */
  leaveServer(): string | undefined {
    const server = this.#connection?.getServer();
    if (this.#connection !== undefined) switchServer(this.#connection);
    return server;
  }

  /** The options with which another thread can open a connection of its own. */
  get credentials(): JetStreamOptions {
    const { servers, seed, creds, user, pass, token, tls, insecure, inboxPrefix, node } = this.#options;
    const definedOptions = Object.entries({ seed, creds, user, pass, token, tls, insecure, inboxPrefix }).filter(
      ([, value]) => value !== undefined,
    );
    return { ...Object.fromEntries(definedOptions), servers, node };
  }

  /** @throws TlsRequiredError, BusOptionError, BusUnavailableError once it is closed */
  readonly open = (): Promise<NatsConnection> => {
    this.#connecting ??= this.#connect();
    return this.#connecting;
  };

  close(): void {
    this.#isClosed = true;
    void this.#connecting?.then(
      (connection) => connection.close(),
      // If connecting failed, there is nothing to close, and the callers of `open` have the error.
      () => undefined,
    );
  }

  async #connect(): Promise<NatsConnection> {
    while (!this.#isClosed) {
      try {
        const connection = await connectJetStream(this.#options);
        if (!this.isReplicasConfigured) this.replicas = defaultReplicasFor(connection, this.domain);
        this.#connection = connection;
        return connection;
      } catch (error) {
        if (!isTransient(error) || this.#options.waitsForServer === false) throw error;
        await delay(this.clock, reconnectMs);
      }
    }
    throw new BusUnavailableError('cannot connect to JetStream: the node has stopped');
  }
}

/** These errors are transient: the server is unreachable, or has not yet learned about a new member. */
const isTransient = (error: unknown): boolean =>
  error instanceof BusUnavailableError || error instanceof BusDeniedError;
