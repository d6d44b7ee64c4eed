/**
 * The server interface through which replicas sync: an ordered message stream, key-value entries and a
 * content-addressed blob store. This file also has its JetStream implementation.
 *
 * Storage format (added after version 0.1). Each share has a stream, a key-value bucket and an object store named
 * `replication-<share>`:
 * - A message is a 64-byte signature followed by a CBOR list of changes.
 * - `state.<region>` entries are JSON, as defined in messages/regionState.ts. Older releases omit the optional fields.
 * A missing `turn` counts as 0. Without `sequence`, `mark` and `seen`, nothing is garbage-collected until that replica
 * counts as inactive.
 * - Blobs are standard NATS objects. `metadata.parts` holds the sequences of their parts, `sums` a 16-byte hash of each
 * part, and `from` and `isShared` record which objects share parts.
 * - `replication.<share>.<region>` subjects that end in `.announced`, `.offered` or `.asked` are never stored.
 * - In an encrypted share, entries are named `encrypted.<key>`, and `strategy` starts with a notice for replicas that
 * lack the key. `invitation.<id>` holds the share key encrypted with an invitation secret, and blobs are encrypted as
 * in seal.ts.
 */
import {
  DiscardPolicy,
  JetStreamApiCodes,
  JetStreamApiError,
  type JetStreamManager,
  jetstream,
  jetstreamManager,
  type StoredMsg,
  type StreamInfo,
} from '@nats-io/jetstream';
import { Kvm } from '@nats-io/kv';
import { type Msg, type NatsConnection, TimeoutError } from 'nats';
import { BusDeniedError, BusUnavailableError } from '../../bus/errors.ts';
import { isBrokerFailure } from '../../storage/broker.ts';
import { type JetStreamAccess, jetStreamOptions } from '../../storage/jetstream/connection.ts';
import {
  deleteMessages,
  ignoreMissing,
  isWriteConflict,
  publishIdempotent,
} from '../../storage/jetstream/jetStream.ts';
import { fetchLeaderInfo } from '../../storage/jetstream/leaderInfo.ts';
import { bucketConfig, Provisioner, type StreamPlan } from '../../storage/jetstream/provisioning.ts';
import { QuorumWatch } from '../../storage/jetstream/quorumWatch.ts';
import { hostDiskFullError, ReplicationError } from '../messages/errors.ts';
import type { AccessLevel, HostReply, HostRequest } from '../messages/hosting.ts';
import { type BlobStoreHandles, type InfoOptions, mapConcurrently, NatsBlobStore } from './contentsNats.ts';
import { invitationPrefix } from './coordinatorEncrypted.ts';
import {
  isStalled,
  mayIndicateFullDisk,
  noQuorumError,
  rethrowStreamCreationError,
  rethrowWithAdvice,
  stalledError,
} from './explain.ts';
import { askHost } from './hostLink.ts';
import { LanPeers, PeerListener } from './lanTransfer.ts';
import { type PeerSource, type PeerTransferStatus, peerRequestHandler, requestFromPeer } from './peerProtocol.ts';

/** The identity and sequence range of the change stream. */
export interface StreamState {
  /** Changes when the stream is recreated. */
  readonly id: string;
  /** Sequence of the first retained message, or `last + 1` if the stream is empty. */
  readonly first: number;
  readonly last: number;
  /** Set by `open` if it had to recreate the blob store of an existing share. */
  readonly hasLostContents?: boolean;
}

export interface StoredMessage {
  readonly sequence: number;
  /** The sender, according to the subject. */
  readonly region: string;
  readonly data: Uint8Array;
  /** When the server stored the message, in Unix ms. */
  readonly storedMs: number;
}

export interface ShareEntry {
  readonly text: string;
  readonly revision: number;
  readonly storedMs: number;
}

/** `message` signals a new message. `away` and `back` signal a disconnect and a reconnect. */
export type CoordinatorEvent = 'message' | 'away' | 'back';
export type AnnouncementKind = 'announced' | 'offered';
/** An ephemeral message, delivered only to the replicas that are currently subscribed. */
export type Announcement = Pick<StoredMessage, 'region' | 'data'>;

/** A share on a server. Every method rejects while the server is unreachable. */
export interface Coordinator {
  /** The server's size limit for one message, in bytes, if it has one. */
  readonly maxPayload?: number | undefined;
  /** Creates the stream and buckets if they do not exist. */
  open(): Promise<StreamState>;
  state(): Promise<StreamState>;
  /** Returns the messages in an inclusive sequence range, omitting deleted ones. */
  read(from: number, to: number): Promise<readonly StoredMessage[]>;
  /** Stores a message and resolves to its sequence. Messages are deduplicated by `id`. */
  publish(region: string, id: string, data: Uint8Array): Promise<number>;
  /** Deletes these messages. */
  deleteMessages(sequences: readonly number[]): Promise<void>;
  /** Calls the listeners until the returned function is called. */
  watch(listener: (event: CoordinatorEvent) => void, onAnnouncement?: (one: Announcement) => void): () => void;
  /** Sends an ephemeral message of the given kind. Older releases receive only the kind `announced`. */
  announce?(region: string, data: Uint8Array, kind?: AnnouncementKind): Promise<void>;
  /** Serves content to peers until the returned function is called. */
  serve?(region: string, peerSource: PeerSource): () => void;
  /** Fetches a blob from a peer, as a delta against `deltaBase`. The caller must verify the hash. */
  fetchFromPeer?(from: string, hash: string, deltaBase?: Uint8Array): Promise<Uint8Array | undefined>;
  /** Reports the progress or outcome of a download to the peer that serves it. */
  acknowledge?(from: string, region: string, hash: string, outcome: PeerTransferStatus): Promise<void>;

  entry(key: string): Promise<ShareEntry | undefined>;
  /** Returns the entry keys with this prefix. */
  keys(prefix: string): Promise<readonly string[]>;
  /**
   * Writes an entry. With `over`, it is a compare-and-set on that revision, where 0 means that the entry must not
   * exist.
   */
  setEntry(key: string, text: string, over?: number): Promise<void>;
  /** Deletes an entry if it has this revision. Only one of several concurrent callers gets `true`. */
  removeEntry(key: string, revision: number): Promise<boolean>;

  /** Whether a blob exists. This also gives it a new revision, which protects it from a pending garbage collection. */
  has(hash: string): Promise<boolean>;
  /** Returns the hashes of all blobs. */
  contents(): Promise<readonly string[]>;
  revisionOf(hash: string): Promise<number | undefined>;
  /** Deletes a blob, unless its revision has changed. */
  removeContent(hash: string, revision: number): Promise<void>;
  /** Stores a blob. `deltaBase` names a stored blob whose identical parts are reused. */
  store(hash: string, content: Uint8Array, deltaBase?: string): Promise<void>;
  /** Returns the IDs of uploads that have parts but no metadata. They are in progress or were interrupted. */
  unnamed(): Promise<readonly string[]>;
  /**
   * Deletes the given uploads if they still have no metadata. Also deletes the parts of deleted blobs that no other
   * blob uses.
   */
  removeUnnamed(ids: readonly string[]): Promise<void>;
  /** Downloads a blob, reusing identical parts from `deltaBase`. The caller must verify the hash. */
  load(hash: string, deltaBase?: Uint8Array): Promise<Uint8Array | undefined>;
  /** Sends a request to `isochron replicate serve`. Undefined for any other server. */
  readonly askHost?: RequestHost | undefined;
  /** For an encrypted share, returns the public keys of the replicas that hold or will receive the current key. */
  members?(): Promise<ReadonlyMap<string, string>>;
  /**
   * Rotates the key of an encrypted share and distributes it to these replicas. Resolves to false if another rotation
   * won the race.
   */
  rotateKey?(members: ReadonlyMap<string, string>): Promise<boolean>;
  close(): Promise<void>;
}

export type RequestHost = <Q extends HostRequest>(request: Q) => Promise<HostReply<Q['ask']>>;

// ── JetStream implementation: one stream, key-value bucket and object store per share

/** Request timeout. The server may have to write to a slow disk. */
const timeoutMs = 10_000;
/**
 * With this unit, the connection leaves a server after 11 s without a quorum. On a slow link, the reply to a probe may
 * be queued behind six seconds of file contents, which must not count as a partition.
 */
const quorumTickMs = 1_400;
/** The stream's deduplication window, in ns. */
const deduplicationWindowNs = 120_000_000_000;
/** The fraction of the account's storage that file contents reserve, if the account requires `max_bytes`. */
const contentStorageFraction = 0.5;

const toStoredMessage = ({ data, seq, subject, time }: StoredMsg): StoredMessage => ({
  sequence: seq,
  region: subject.slice(subject.lastIndexOf('.') + 1),
  data,
  storedMs: time.getTime(),
});

class NatsCoordinator extends NatsBlobStore implements Coordinator {
  readonly askHost: RequestHost | undefined;
  readonly #access: JetStreamAccess;
  readonly #share: string;
  readonly #lanPeers = new LanPeers();
  #connection: NatsConnection | undefined;
  #opening: Promise<BlobStoreHandles> | undefined;
  #provisioner: Provisioner | undefined;
  #quorum: QuorumWatch | undefined;
  #hasLostContents = false;
  #session = '';

  constructor(access: JetStreamAccess, share: string, isHosted: boolean) {
    super(`replication-${share}`);
    this.#access = access;
    this.#share = share;
    if (isHosted) this.askHost = async (request) => askHost((await this.opened()).connection, request);
  }

  get maxPayload(): number | undefined {
    return this.#connection?.info?.max_payload;
  }

  async open(): Promise<StreamState> {
    // Reopen the buckets, because the server may have lost its data.
    this.#opening = undefined;
    await this.opened();
    const state = { ...(await this.state()), hasLostContents: this.#hasLostContents };
    this.#hasLostContents = false;
    return state;
  }

  async state(): Promise<StreamState> {
    try {
      const { created, state } = await this.infoOf(this.stream);
      return { id: created, first: state.messages === 0 ? state.last_seq + 1 : state.first_seq, last: state.last_seq };
    } catch (error) {
      if (!(error instanceof JetStreamApiError) || error.code !== JetStreamApiCodes.StreamNotFound)
        return this.explain(error);
      return { id: '', first: 1, last: 0 };
    }
  }

  async read(from: number, to: number): Promise<readonly StoredMessage[]> {
    const { manager } = await this.opened();
    const sequences = Array.from({ length: to - from + 1 }, (_, i) => from + i);
    const found = await mapConcurrently(sequences, (seq) => manager.streams.getMessage(this.stream, { seq }));
    await this.#checkDeleted(sequences.filter((_, i) => found[i] === null));
    return found.filter((message) => message !== null).map(toStoredMessage);
  }

  /**
   * Verifies that missing messages were really deleted. Before 2.11, a server also replies "not found" if it cannot
   * read a message or has not replicated it yet.
   */
  async #checkDeleted(missing: readonly number[]): Promise<void> {
    if (missing.length === 0) return;
    const { state } = await this.infoOf(this.stream, { deleted_details: true });
    const deleted = new Set(state.deleted);
    const unread = missing.find((seq) => seq >= state.first_seq && !deleted.has(seq));
    if (unread !== undefined)
      throw new BusUnavailableError(`the NATS server is temporarily unable to read message ${unread}`);
  }

  async publish(region: string, id: string, data: Uint8Array): Promise<number> {
    const { js } = await this.opened();
    return publishIdempotent(js, `replication.${this.#share}.${region}`, data, id).catch((error) =>
      this.explain(error),
    );
  }

  async deleteMessages(sequences: readonly number[]): Promise<void> {
    await deleteMessages((await this.opened()).manager, this.stream, sequences);
  }

  async announce(region: string, data: Uint8Array, kind: AnnouncementKind = 'announced'): Promise<void> {
    const { connection } = await this.opened();
    connection.publish(`replication.${this.#share}.${region}.${kind}`, data);
  }

  serve(region: string, peerSource: PeerSource): () => void {
    const peerListener = new PeerListener((name) => peerSource.find(name));
    const handler = peerRequestHandler(peerSource, peerListener);
    let stop = (): void => undefined;
    let isStopped = false;
    const start = ({ connection }: BlobStoreHandles): void => {
      if (!isStopped) stop = listen(connection, this.#peerSubject(region), handler);
    };
    this.opened().then(start, () => undefined);
    return () => {
      isStopped = true;
      stop();
      void peerListener.close();
    };
  }

  async fetchFromPeer(from: string, hash: string, deltaBase?: Uint8Array): Promise<Uint8Array | undefined> {
    return requestFromPeer((await this.opened()).connection, this.#peerSubject(from), hash, deltaBase, this.#lanPeers);
  }

  async acknowledge(from: string, region: string, hash: string, outcome: PeerTransferStatus): Promise<void> {
    const { connection } = await this.opened();
    connection.publish(this.#peerSubject(from), `${outcome} ${hash} ${region}`);
  }

  #peerSubject(region: string): string {
    return `replication.${this.#share}.${region}.asked`;
  }

  watch(listener: (event: CoordinatorEvent) => void, onAnnouncement?: (one: Announcement) => void): () => void {
    const stops: (() => void)[] = [];
    let isStopped = false;
    this.opened()
      .then(async ({ connection }) => {
        if (isStopped) return;
        const all = `replication.${this.#share}.*`;
        stops.push(...watchMessagesAndStatus(connection, all, listener));
        if (onAnnouncement !== undefined)
          for (const kind of announcementKinds)
            stops.push(listen(connection, `${all}.${kind}`, (one) => onAnnouncement(announcementOf(one))));
        await connection.flush();
        // Trigger a fetch for any messages sent before the subscription was active.
        listener('message');
      })
      .catch(() => listener('away'));
    return () => {
      isStopped = true;
      for (const stop of stops) stop();
    };
  }

  // ── Entries ───────────────────────────────────────────────────────────────

  async entry(key: string): Promise<ShareEntry | undefined> {
    const found = await (await this.opened()).entries.get(key);
    if (found === null || found.operation !== 'PUT') return undefined;
    return { text: found.string(), revision: found.revision, storedMs: found.created.getTime() };
  }

  async keys(prefix: string): Promise<readonly string[]> {
    const keys = await this.subjectSuffixes(`KV_${this.stream}`, `$KV.${this.stream}.`, prefix);
    const entries = await Promise.all(keys.map((key) => this.entry(key)));
    return keys.filter((_, index) => entries[index] !== undefined);
  }

  async setEntry(key: string, text: string, over?: number): Promise<void> {
    const { entries } = await this.opened();
    const write = (): Promise<number> => {
      if (over === undefined) return entries.put(key, text);
      return over === 0 ? entries.create(key, text) : entries.update(key, text, over);
    };
    await write().catch((error) => this.explain(error));
  }

  async removeEntry(key: string, revision: number): Promise<boolean> {
    if ((await this.entry(key))?.revision !== revision) return false;
    const { manager, entries } = await this.opened();
    // An invitation is written only once, and the server also erases its keys on disk.
    if (key.startsWith(invitationPrefix))
      return manager.streams.deleteMessage(`KV_${this.stream}`, revision).catch(ignoreMissing);
    // Without a tombstone, the value that this one replaced would return after a server crash.
    return entries.delete(key, { previousSeq: revision }).then(
      () => true,
      (error: unknown) => (isWriteConflict(error) ? false : this.explain(error)),
    );
  }

  async close(): Promise<void> {
    this.#lanPeers.close();
    await this.#opening?.catch(() => undefined);
    if (this.#connection?.isClosed() === false) await this.#connection.close();
  }

  protected async infoOf(stream: string, options?: InfoOptions): Promise<StreamInfo> {
    const { connection, manager } = await this.opened();
    const info = await fetchLeaderInfo(connection, manager, stream, options).catch((error: unknown) => {
      throw isBrokerFailure(error, 'unavailable') ? noQuorumError(error) : error;
    });
    if (this.#quorum?.isInDoubt) throw noQuorumError();
    return info;
  }

  protected async explain(error: unknown): Promise<never> {
    // In a cluster, the usual cause of a timeout is an election or a partition, and not a stalled server.
    if (error instanceof TimeoutError && this.#access.replicas > 1) throw noQuorumError(error);
    if (error instanceof TimeoutError || (this.askHost !== undefined && mayIndicateFullDisk(error)))
      await this.#diagnose(error);
    const session = connectionIdOf(this.#connection);
    const hasReconnected = session !== this.#session;
    this.#session = session;
    if (error instanceof TimeoutError && hasReconnected)
      throw new BusUnavailableError('the connection to the NATS server was briefly interrupted', { cause: error });
    return rethrowWithAdvice(error, this.#connection, this.askHost !== undefined);
  }

  /**
   * Diagnoses a failure over a new connection. A deadlocked stream blocks every connection that has used it, and only a
   * new connection detects revoked credentials.
   * @throws ReplicationError `STORE_FULL`, `LOGIN_OVER`; BusUnavailableError
   */
  async #diagnose(error: unknown): Promise<void> {
    const isHosted = this.askHost !== undefined;
    const connection = await this.#connect();
    try {
      if (isHosted && (await askHost(connection, { ask: 'state' })).isDiskFull === true) throw hostDiskFullError();
      if (error instanceof TimeoutError && (await isStalled(connection, this.#access, this.contentStream)))
        throw stalledError(isHosted);
    } finally {
      await connection.close();
    }
  }

  /** @throws ReplicationError `LOGIN_OVER` */
  #connect(): Promise<NatsConnection> {
    return this.#access.open().catch((error: unknown) => {
      if (this.askHost === undefined) throw error;
      if (error instanceof BusUnavailableError)
        throw new BusUnavailableError(
          `${error.message}. If it has a new address, start this folder once with --nats tls://<new address>`,
          { cause: error },
        );
      if (!(error instanceof BusDeniedError)) throw error;
      throw new ReplicationError(
        'LOGIN_OVER',
        `the server rejects this folder because it has been removed from '${this.#share}'. Its local files are kept`,
      );
    });
  }

  /** Opens the connection and buckets once. After a failure, the next call retries. */
  protected opened(): Promise<BlobStoreHandles> {
    this.#opening ??= this.#open().catch((error: unknown) => {
      this.#opening = undefined;
      return this.explain(error);
    });
    return this.#opening;
  }

  async #open(): Promise<BlobStoreHandles> {
    if (this.#connection?.isClosed() !== false) {
      this.#connection = await this.#connect();
      this.#provisioner = new Provisioner(this.#connection, this.#access, this.#access.clock, timeoutMs);
      this.#quorum = this.#watchQuorum(this.#connection);
    }
    const connection = this.#connection;
    for (const { config } of this.#streamPlans()) this.#quorum?.add(config.name);
    this.#session = connectionIdOf(connection);
    const js = jetstream(connection, jetStreamOptions(this.#access, timeoutMs));
    const manager = await js.jetstreamManager(true);
    const accessLevel = await this.#fetchAccessLevel(connection, manager);
    const provisioner = this.#provisioner;
    const [, wereContentsMissing, wereChangesMissing] = await Promise.all(
      this.#streamPlans().map((plan) => provisioner?.ensure({ ...plan, timeoutMs })),
    ).catch(rethrowStreamCreationError);
    this.#hasLostContents ||= wereContentsMissing === true && wereChangesMissing === false;
    const entries = await new Kvm(js).open(this.stream, { allow_direct: false });
    // Disable rollups, because a client that may write one entry could otherwise delete all others with a `Nats-Rollup`
    // header. Update the stream only if needed: an update rewrites its metadata file, which can fail on a full disk.
    const bucket = `KV_${this.stream}`;
    if (accessLevel === 'write' && (await manager.streams.info(bucket)).config.allow_rollup_hdrs)
      await manager.streams.update(bucket, { allow_rollup_hdrs: false });
    return { connection, js, manager, entries };
  }

  #watchQuorum(connection: NatsConnection): QuorumWatch | undefined {
    const { clock, onQuorumChange: onChange } = this.#access;
    if (clock === undefined) return undefined;
    const manager = jetstreamManager(connection, jetStreamOptions(this.#access, timeoutMs));
    const quorum = new QuorumWatch({ connection, manager, clock, onChange, tickMs: quorumTickMs });
    const probeAfterReconnects = async (): Promise<void> => {
      for await (const { type } of connection.status()) if (type === 'reconnect') quorum.reconnected();
    };
    void probeAfterReconnects();
    return quorum;
  }

  #streamPlans(): readonly StreamPlan[] {
    const changes = {
      name: this.stream,
      description: `changes of the files in '${this.#share}'`,
      subjects: [`replication.${this.#share}.*`],
      duplicate_window: deduplicationWindowNs,
    };
    // This is the stream of an object store (NATS ADR-20).
    const contents = {
      name: this.contentStream,
      subjects: [`$O.${this.stream}.C.>`, `$O.${this.stream}.M.>`],
      discard: DiscardPolicy.New,
      allow_direct: true,
      allow_rollup_hdrs: true,
    };
    const { maxBytes } = this.#access;
    return [
      { config: bucketConfig(this.stream) },
      { config: contents, maxBytes, share: contentStorageFraction },
      { config: changes },
    ];
  }

  /** Returns this replica's access level, or undefined if `isochron replicate serve` does not run the server. */
  async #fetchAccessLevel(connection: NatsConnection, manager: JetStreamManager): Promise<AccessLevel | undefined> {
    if (this.askHost === undefined) return undefined;
    const { may: accessLevel } = await askHost(connection, { ask: 'state' });
    if (accessLevel === 'write') return accessLevel;
    const streamExists = await manager.streams.info(this.stream).then(
      () => true,
      (error: unknown) => !(error instanceof JetStreamApiError && error.code === JetStreamApiCodes.StreamNotFound),
    );
    if (streamExists) return accessLevel;
    throw new ReplicationError(
      'SHARE_MISSING',
      `'${this.#share}' is still empty, and this folder has read-only access: syncing starts automatically when a writer joins`,
    );
  }
}

/** Identifies the current connection, to detect reconnects. Requests sent before a reconnect get no reply. */
const connectionIdOf = (connection: NatsConnection | undefined): string =>
  `${connection?.info?.server_id} ${connection?.info?.client_id}`;

/**
 * Subject suffixes of ephemeral messages: a piece is on the server (`announced`), or a file is available from its
 * sender (`offered`).
 */
const announcementKinds = ['announced', 'offered'] as const;
const announcementOf = ({ data, subject }: Msg): Announcement => ({ region: subject.split('.').at(-2) ?? '', data });

/** Calls the listener until the returned function is called. */
const listen = (connection: NatsConnection, subject: string, listener: (message: Msg) => void): (() => void) => {
  const callback = (error: Error | null, message: Msg): void => {
    if (error === null) listener(message);
  };
  const messages = connection.subscribe(subject, { callback });
  return () => {
    if (!messages.isClosed()) messages.unsubscribe();
  };
};

const watchMessagesAndStatus = (
  connection: NatsConnection,
  subject: string,
  listener: (event: CoordinatorEvent) => void,
): readonly (() => void)[] => {
  const statuses = connection.status();
  const run = async (): Promise<void> => {
    for await (const { type } of statuses) {
      if (type === 'disconnect') listener('away');
      if (type === 'reconnect') listener('back');
    }
  };
  void run();
  return [listen(connection, subject, () => listener('message')), () => (statuses as { stop?: () => void }).stop?.()];
};

/**
 * Creates the coordinator for a share. `access.open` is called on first use, and again after a failure.
 * @param isHosted whether `isochron replicate serve` runs the server
 */
export const natsCoordinator = (access: JetStreamAccess, share: string, isHosted = false): Coordinator =>
  new NatsCoordinator(access, share, isHosted);
