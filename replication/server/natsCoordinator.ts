/**
 * The client through which a replica (named by its `region`) syncs over JetStream. Each sync group (`share`) has a
 * stream of file changes, a key-value bucket for its members' keys and states, and an object store for file contents
 * (blobs). coordinator.ts documents the methods and the stored format.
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
import type { World } from '../../runtime/world/world.ts';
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
import type { AccessLevel } from '../messages/hosting.ts';
import { AdaptiveLink } from './adaptiveLink.ts';
import type {
  Announcement,
  AnnouncementKind,
  Coordinator,
  CoordinatorEvent,
  RequestHost,
  ShareEntry,
  StoredMessage,
  StreamState,
} from './coordinator.ts';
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
import { type BlobStoreHandles, type InfoOptions, mapConcurrently, NatsBlobStore } from './natsBlobStore.ts';
import { attachLink, pausedWhileCongested } from './natsLink.ts';
import {
  encodeStatusReport,
  type PeerSource,
  type PeerTransferStatus,
  peerRequestHandler,
  requestFromPeer,
} from './peerProtocol.ts';
import { retryWhileReloading } from './reloadRetry.ts';
import { isStorageNearlyFull } from './storageLimits.ts';
import { TransferWindow } from './transferWindow.ts';

/** Request timeout. The server may have to write to a slow disk. */
const timeoutMs = 10_000;
/**
 * The tick length of the `QuorumWatch`, chosen so that it switches servers after 11 s without a quorum. On a slow link,
 * the reply to a probe may be queued behind six seconds of file contents, which must not count as a partition.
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

/** The injected dependencies that direct LAN transfers need. */
type CoordinatorWorld = Pick<World, 'clock' | 'random'>;

export interface CoordinatorAccess extends JetStreamAccess {
  /** Neither creates nor updates the group's streams. If they are missing, every call fails with `SHARE_MISSING`. */
  readonly isDryRun?: boolean;
  /** Each server's storage limit, if the caller knows it. JetStream does not reveal it to clients. */
  readonly serverBytesMax?: number | undefined;
}

class NatsCoordinator extends NatsBlobStore implements Coordinator {
  /** Sends a request to `isochron replicate serve`. Undefined if that command does not run the server. */
  readonly askHost: RequestHost | undefined;
  readonly #access: CoordinatorAccess;
  readonly #share: string;
  readonly #world: CoordinatorWorld;
  readonly #lanPeers: LanPeers;
  /** Peers have their own window, because their links may be slower than this one. */
  readonly #peerWindow: TransferWindow;
  #connection: NatsConnection | undefined;
  #handlesPromise: Promise<BlobStoreHandles> | undefined;
  #provisioner: Provisioner | undefined;
  #quorumWatch: QuorumWatch | undefined;
  #hasLostBlobs = false;
  #connectionId = '';
  /** When a reconnect was last noticed, on the monotonic clock. */
  #reconnectedAtMs = Number.NEGATIVE_INFINITY;

  constructor(access: CoordinatorAccess, share: string, world: CoordinatorWorld, isHosted: boolean) {
    super(`replication-${share}`, new AdaptiveLink(world.clock));
    this.#access = access;
    this.#share = share;
    this.#world = world;
    this.#lanPeers = new LanPeers(world.clock);
    this.#peerWindow = new TransferWindow(world.clock);
    if (isHosted) this.askHost = async (request) => askHost((await this.getHandles()).connection, request);
  }

  get maxPayload(): number | undefined {
    return Math.min(this.#connection?.info?.max_payload ?? Number.POSITIVE_INFINITY, this.link.messageBytesMax());
  }

  async isNearlyFull(): Promise<boolean> {
    const { manager } = await this.getHandles();
    const contents = await this.fetchStreamInfo(this.contentStream);
    return isStorageNearlyFull(await manager.getAccountInfo(), contents, this.#access.serverBytesMax);
  }

  async open(): Promise<StreamState> {
    // Reopen the buckets, because the server may have lost its data.
    this.#handlesPromise = undefined;
    await this.getHandles();
    const state = { ...(await this.state()), hasLostBlobs: this.#hasLostBlobs };
    this.#hasLostBlobs = false;
    return state;
  }

  async state(): Promise<StreamState> {
    try {
      const { created, state } = await this.fetchStreamInfo(this.stream);
      return { id: created, first: state.messages === 0 ? state.last_seq + 1 : state.first_seq, last: state.last_seq };
    } catch (error) {
      if (!(error instanceof JetStreamApiError) || error.code !== JetStreamApiCodes.StreamNotFound)
        return this.rethrowExplained(error);
      return { id: '', first: 1, last: 0 };
    }
  }

  async read(from: number, to: number): Promise<readonly StoredMessage[]> {
    const { manager } = await this.getHandles();
    const sequences = Array.from({ length: to - from + 1 }, (_, i) => from + i);
    const messages = await mapConcurrently(sequences, (seq) =>
      this.link.receiveUnsized(() => manager.streams.getMessage(this.stream, { seq })),
    );
    await this.#checkDeleted(sequences.filter((_, i) => messages[i] === null));
    return messages.filter((message) => message !== null).map(toStoredMessage);
  }

  /**
   * Verifies that missing messages were really deleted. Before 2.11, a server also replies "not found" if it cannot
   * read a message or has not replicated it yet.
   */
  async #checkDeleted(missingSequences: readonly number[]): Promise<void> {
    if (missingSequences.length === 0) return;
    const { state } = await this.fetchStreamInfo(this.stream, { deleted_details: true });
    const deletedSequences = new Set(state.deleted);
    const unreadableSeq = missingSequences.find((seq) => seq >= state.first_seq && !deletedSequences.has(seq));
    if (unreadableSeq !== undefined)
      throw new BusUnavailableError(`the NATS server is temporarily unable to read message ${unreadableSeq}`);
  }

  async publish(region: string, id: string, data: Uint8Array): Promise<number> {
    const { js } = await this.getHandles();
    const publish = () => publishIdempotent(js, `replication.${this.#share}.${region}`, data, id);
    return this.link.send(data.length, publish).catch((error) => this.rethrowExplained(error));
  }

  async deleteMessages(sequences: readonly number[]): Promise<void> {
    await deleteMessages((await this.getHandles()).manager, this.stream, sequences);
  }

  async announce(region: string, data: Uint8Array, kind: AnnouncementKind = 'announced'): Promise<void> {
    const { connection } = await this.getHandles();
    connection.publish(`replication.${this.#share}.${region}.${kind}`, data);
  }

  serveToPeers(region: string, peerSource: PeerSource): () => void {
    const peerListener = new PeerListener((name) => peerSource.readBlob(name), this.#world);
    const handler = peerRequestHandler(peerSource, peerListener);
    let stop = (): void => undefined;
    let isStopped = false;
    const start = ({ connection }: BlobStoreHandles): void => {
      if (!isStopped) stop = subscribe(connection, this.#peerSubject(region), handler);
    };
    // If the connection fails, the sync round reports the error, and serving restarts after the reconnect.
    this.getHandles().then(start, () => undefined);
    return () => {
      isStopped = true;
      stop();
      void peerListener.close();
    };
  }

  async fetchFromPeer(from: string, hash: string, deltaBase?: Uint8Array): Promise<Uint8Array | undefined> {
    return requestFromPeer(
      (await this.getHandles()).connection,
      this.#peerSubject(from),
      hash,
      this.#peerWindow,
      deltaBase,
      this.#lanPeers,
    );
  }

  async reportToPeer(from: string, region: string, hash: string, outcome: PeerTransferStatus): Promise<void> {
    const { connection } = await this.getHandles();
    connection.publish(this.#peerSubject(from), encodeStatusReport(outcome, hash, region));
  }

  #peerSubject(region: string): string {
    return `replication.${this.#share}.${region}.asked`;
  }

  watch(
    listener: (event: CoordinatorEvent) => void,
    onAnnouncement?: (announcement: Announcement) => void,
  ): () => void {
    const cleanups: (() => void)[] = [];
    let isStopped = false;
    this.getHandles()
      .then(async ({ connection }) => {
        if (isStopped) return;
        const changesSubject = `replication.${this.#share}.*`;
        cleanups.push(...watchMessagesAndStatus(connection, changesSubject, listener));
        if (onAnnouncement !== undefined)
          for (const kind of announcementKinds)
            cleanups.push(
              subscribe(connection, `${changesSubject}.${kind}`, (message) => onAnnouncement(toAnnouncement(message))),
            );
        await connection.flush();
        // Trigger a fetch for any messages sent before the subscription was active.
        listener('message');
      })
      .catch(() => listener('disconnected'));
    return () => {
      isStopped = true;
      for (const stop of cleanups) stop();
    };
  }

  // ── Entries ───────────────────────────────────────────────────────────────

  async getEntry(key: string): Promise<ShareEntry | undefined> {
    const { entries } = await this.getHandles();
    const entry = await entries.get(key);
    if (entry === null || entry.operation !== 'PUT') return undefined;
    return { text: entry.string(), revision: entry.revision, storedMs: entry.created.getTime() };
  }

  async listEntryKeys(prefix: string): Promise<readonly string[]> {
    const keys = await this.listSubjectSuffixes(`KV_${this.stream}`, `$KV.${this.stream}.`, prefix);
    const entries = await Promise.all(keys.map((key) => this.getEntry(key)));
    return keys.filter((_, index) => entries[index] !== undefined);
  }

  async setEntry(key: string, text: string, expectedRevision?: number): Promise<void> {
    const { entries } = await this.getHandles();
    const write = (): Promise<number> => {
      if (expectedRevision === undefined) return entries.put(key, text);
      return expectedRevision === 0 ? entries.create(key, text) : entries.update(key, text, expectedRevision);
    };
    await write().catch((error) => this.rethrowExplained(error));
  }

  async removeEntry(key: string, revision: number): Promise<boolean> {
    if ((await this.getEntry(key))?.revision !== revision) return false;
    const { manager, entries } = await this.getHandles();
    // An invitation is written only once, so it needs no tombstone. Deleting its message also erases the sync group
    // keys in it from the server's disk.
    if (key.startsWith(invitationPrefix))
      return manager.streams.deleteMessage(`KV_${this.stream}`, revision).catch(ignoreMissing);
    // Other entries need a tombstone. If only their latest message were deleted, an older value could reappear after a
    // server crash.
    return entries.delete(key, { previousSeq: revision }).then(
      () => true,
      (error: unknown) => (isWriteConflict(error) ? false : this.rethrowExplained(error)),
    );
  }

  async deletionRevision(key: string): Promise<number | undefined> {
    const { entries } = await this.getHandles();
    const entry = await entries.get(key);
    return entry?.operation === 'DEL' ? entry.revision : undefined;
  }

  async close(): Promise<void> {
    this.#lanPeers.close();
    // Wait for a pending connection attempt, so that it can be closed too. Errors go to the caller that started it.
    await this.#handlesPromise?.catch(() => undefined);
    if (this.#connection?.isClosed() === false) await this.#connection.close();
  }

  protected async fetchStreamInfo(stream: string, options?: InfoOptions): Promise<StreamInfo> {
    const { connection, manager } = await this.getHandles();
    const info = await fetchLeaderInfo(connection, manager, stream, options).catch((error: unknown) => {
      throw isBrokerFailure(error, 'unavailable') ? noQuorumError(error) : error;
    });
    if (this.#quorumWatch?.mayReadsBeStale) throw noQuorumError();
    return info;
  }

  protected async rethrowExplained(error: unknown): Promise<never> {
    // In a NATS cluster, report a timeout as a lost quorum, because an election or a partition is its usual cause.
    if (error instanceof TimeoutError && this.#access.replicas > 1) throw noQuorumError(error);
    if (error instanceof TimeoutError || (this.askHost !== undefined && mayIndicateFullDisk(error)))
      await this.#diagnose(error);
    return rethrowWithAdvice(error, this.#connection, this.askHost !== undefined, () => this.#hasJustReconnected());
  }

  /** Whether a reconnect can explain a timeout. One reconnect makes every request in flight time out. */
  #hasJustReconnected(): boolean {
    this.#trackConnection();
    return this.#world.clock.elapsed() < this.#reconnectedAtMs + 2 * timeoutMs;
  }

  #trackConnection(): void {
    const connectionId = connectionIdOf(this.#connection);
    if (this.#connectionId !== '' && connectionId !== this.#connectionId)
      this.#reconnectedAtMs = this.#world.clock.elapsed();
    this.#connectionId = connectionId;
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
      if (isHosted && (await askHost(connection, { ask: 'state' })).isDiskFull) throw hostDiskFullError();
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
  protected getHandles(): Promise<BlobStoreHandles> {
    this.#handlesPromise ??= this.#open().catch((error: unknown) => {
      this.#handlesPromise = undefined;
      return this.rethrowExplained(error);
    });
    return this.#handlesPromise;
  }

  async #open(): Promise<BlobStoreHandles> {
    if (this.#connection?.isClosed() !== false) {
      this.#connection = await this.#connect();
      attachLink(this.#connection, this.link);
      if (this.askHost !== undefined) retryWhileReloading(this.#connection, this.#world.clock);
      this.#provisioner = new Provisioner(this.#connection, this.#access, this.#world.clock, timeoutMs);
      this.#quorumWatch = this.#watchQuorum(this.#connection);
    }
    const connection = this.#connection;
    for (const { config } of this.#streamPlans()) this.#quorumWatch?.add(config.name);
    this.#trackConnection();
    const js = jetstream(connection, jetStreamOptions(this.#access, timeoutMs));
    const manager = await js.jetstreamManager(true);
    const accessLevel = await this.#fetchAccessLevel(connection, manager);
    if (this.#access.isDryRun) {
      if (!(await this.#hasStream(manager)))
        throw new ReplicationError('SHARE_MISSING', `'${this.#share}' does not exist on the server yet`);
      return { connection, js, manager, entries: await new Kvm(js).open(this.stream, { allow_direct: false }) };
    }
    const provisioner = this.#provisioner;
    const [, wasBlobStreamMissing, wasChangeStreamMissing] = await Promise.all(
      this.#streamPlans().map((plan) => provisioner?.ensure({ ...plan, timeoutMs })),
    ).catch(rethrowStreamCreationError);
    this.#hasLostBlobs ||= wasBlobStreamMissing === true && wasChangeStreamMissing === false;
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
    const quorum = new QuorumWatch({
      connection,
      manager,
      clock: pausedWhileCongested(clock, connection, this.link),
      onChange,
      tickMs: quorumTickMs,
    });
    const probeAfterReconnects = async (): Promise<void> => {
      for await (const { type } of connection.status()) if (type === 'reconnect') quorum.reconnected();
    };
    void probeAfterReconnects();
    return quorum;
  }

  #streamPlans(): readonly StreamPlan[] {
    const changeStreamConfig = {
      name: this.stream,
      description: `changes of the files in '${this.#share}'`,
      subjects: [`replication.${this.#share}.*`],
      duplicate_window: deduplicationWindowNs,
    };
    // This is the stream of an object store (NATS ADR-20).
    const blobStreamConfig = {
      name: this.contentStream,
      subjects: [`$O.${this.stream}.C.>`, `$O.${this.stream}.M.>`],
      discard: DiscardPolicy.New,
      allow_direct: true,
      allow_rollup_hdrs: true,
    };
    const { maxBytes } = this.#access;
    return [
      { config: bucketConfig(this.stream) },
      { config: blobStreamConfig, maxBytes, share: contentStorageFraction },
      { config: changeStreamConfig },
    ];
  }

  /** Any other failure is left for the next request to report. */
  #hasStream(manager: JetStreamManager): Promise<boolean> {
    return manager.streams.info(this.stream).then(
      () => true,
      (error: unknown) => !(error instanceof JetStreamApiError && error.code === JetStreamApiCodes.StreamNotFound),
    );
  }

  /** Returns this replica's access level, or undefined if `isochron replicate serve` does not run the server. */
  async #fetchAccessLevel(connection: NatsConnection, manager: JetStreamManager): Promise<AccessLevel | undefined> {
    if (this.askHost === undefined) return undefined;
    const { may: accessLevel } = await askHost(connection, { ask: 'state' });
    if (accessLevel === 'write') return accessLevel;
    if (await this.#hasStream(manager)) return accessLevel;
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
const toAnnouncement = ({ data, subject }: Msg): Announcement => ({ region: subject.split('.').at(-2) ?? '', data });

/** Calls the listener until the returned function is called. */
const subscribe = (connection: NatsConnection, subject: string, listener: (message: Msg) => void): (() => void) => {
  const callback = (error: Error | null, message: Msg): void => {
    if (error === null) listener(message);
  };
  const subscription = connection.subscribe(subject, { callback });
  return () => {
    if (!subscription.isClosed()) subscription.unsubscribe();
  };
};

const watchMessagesAndStatus = (
  connection: NatsConnection,
  subject: string,
  listener: (event: CoordinatorEvent) => void,
): readonly (() => void)[] => {
  const statuses = connection.status();
  const forwardStatuses = async (): Promise<void> => {
    for await (const { type } of statuses) {
      if (type === 'disconnect') listener('disconnected');
      if (type === 'reconnect') listener('reconnected');
    }
  };
  void forwardStatuses();
  return [
    subscribe(connection, subject, () => listener('message')),
    () => (statuses as { stop?: () => void }).stop?.(),
  ];
};

/**
 * Creates the coordinator for a sync group. `access.open` is called on first use, and again after a failure.
 * @param isHosted whether `isochron replicate serve` runs the server
 */
export const natsCoordinator = (
  access: CoordinatorAccess,
  share: string,
  world: CoordinatorWorld,
  isHosted = false,
): Coordinator => new NatsCoordinator(access, share, world, isHosted);
