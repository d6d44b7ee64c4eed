/**
 * The server interface through which replicas sync: an ordered message stream, key-value entries and a
 * content-addressed blob store. natsCoordinator.ts implements it on JetStream. A `share` is a sync group, and a
 * `region` is the name of one replica in it.
 *
 * Storage format (since version 0.2). Each share has a stream, a key-value bucket and an object store named
 * `replication-<share>`:
 * - A message is a 64-byte signature followed by a CBOR list of changes.
 * - `state.<region>` entries are JSON, as defined in messages/regionState.ts. Each version writes the fields it knows.
 * A missing `turn` counts as 0. Without `sequence`, `mark` and `seen`, nothing is garbage-collected until that replica
 * counts as inactive.
 * - Blobs are standard NATS objects. `metadata.parts` holds the sequences of their parts, `sums` a 16-byte hash of each
 * part, and `from` and `isShared` record which objects share parts.
 * - `replication.<share>.<region>` subjects that end in `.announced`, `.offered` or `.asked` are never stored.
 * - In an encrypted share, entries are named `encrypted.<key>`, and `strategy` starts with a notice for replicas that
 * lack the key. `invitation.<id>` holds the share key encrypted with an invitation secret, and blobs are encrypted as
 * in seal.ts.
 */

import type { HostReply, HostRequest } from '../messages/hosting.ts';
import type { BlobTransfer } from './partialTransfers.ts';
import type { PeerSource, PeerTransferStatus } from './peerProtocol.ts';

/** The identity and sequence range of the change stream. */
export interface StreamState {
  /** Changes when the stream is recreated. */
  readonly id: string;
  /** Sequence of the first retained message, or `last + 1` if the stream is empty. */
  readonly first: number;
  readonly last: number;
  /** Whether `open` had to recreate the blob store of an existing sync group, which means that its blobs were lost. */
  readonly hasLostBlobs?: boolean;
}

export interface StoredMessage {
  readonly sequence: number;
  /** The sender, according to the subject. */
  readonly region: string;
  readonly data: Uint8Array;
  /** When the server stored the message, in Unix ms. */
  readonly storedMs: number;
  /** Whether `data` is withheld because the sender has been removed from an encrypted sync group. */
  readonly isFromFormerMember?: boolean;
}

export interface ShareEntry {
  readonly text: string;
  readonly revision: number;
  readonly storedMs: number;
}

/** `message` means that the stream has a new message. */
export type CoordinatorEvent = 'message' | 'disconnected' | 'reconnected';
/** `offered` means that a file can be fetched from its sender. Every other announcement is `announced`. */
export type AnnouncementKind = 'announced' | 'offered';
/** An ephemeral message, delivered only to the replicas that are currently subscribed. */
export type Announcement = Pick<StoredMessage, 'region' | 'data'>;

/** The server-side storage of one sync group. Every method rejects while the server is unreachable. */
export interface Coordinator {
  /** The size limit for one message, in bytes, if the server or the link has one. */
  readonly maxPayload?: number | undefined;
  /** Creates the stream and buckets if they do not exist. */
  open(): Promise<StreamState>;
  state(): Promise<StreamState>;
  /** Returns the messages in an inclusive sequence range, omitting deleted ones. */
  read(from: number, to: number): Promise<readonly StoredMessage[]>;
  /** Stores a message and resolves to its sequence. Messages are deduplicated by `id`. */
  publish(region: string, id: string, data: Uint8Array): Promise<number>;
  deleteMessages(sequences: readonly number[]): Promise<void>;
  /** Calls the listeners until the returned function is called. */
  watch(listener: (event: CoordinatorEvent) => void, onAnnouncement?: (announcement: Announcement) => void): () => void;
  /** Broadcasts a message that the server does not store. */
  announce?(region: string, data: Uint8Array, kind?: AnnouncementKind): Promise<void>;
  /** Serves content to peers until the returned function is called. */
  serveToPeers?(region: string, peerSource: PeerSource): () => void;
  /** Fetches a blob from a peer, as a delta against `deltaBase`. The caller must verify the hash. */
  fetchFromPeer?(from: string, hash: string, deltaBase?: Uint8Array): Promise<Uint8Array | undefined>;
  /** Reports the progress or outcome of a download to the peer that serves it. */
  reportToPeer?(from: string, region: string, hash: string, outcome: PeerTransferStatus): Promise<void>;

  getEntry(key: string): Promise<ShareEntry | undefined>;
  /** Returns the entry keys with this prefix. */
  listEntryKeys(prefix: string): Promise<readonly string[]>;
  /**
   * Writes an entry. With `expectedRevision`, it is a compare-and-set on that revision, where 0 means that the entry
   * must not exist.
   */
  setEntry(key: string, text: string, expectedRevision?: number): Promise<void>;
  /** Deletes an entry if it has this revision. Only one of several concurrent callers gets `true`. */
  removeEntry(key: string, revision: number): Promise<boolean>;
  /** Returns the revision of an entry's tombstone, or undefined if the entry exists or has never existed. */
  deletionRevision(key: string): Promise<number | undefined>;

  /** Whether a blob exists. This also gives it a new revision, which protects it from a pending garbage collection. */
  touchBlob(hash: string): Promise<boolean>;
  /** Returns the hashes of all blobs. */
  listBlobs(): Promise<readonly string[]>;
  /** With `writtenBeforeMs`, a blob that was stored or touched since that time on the server counts as missing. */
  blobRevision(hash: string, writtenBeforeMs?: number): Promise<number | undefined>;
  /** Deletes a blob, unless its revision has changed. */
  removeBlob(hash: string, revision: number): Promise<void>;
  /**
   * Stores a blob. `deltaBase` names a stored blob whose identical parts are reused. After a failure, the next call
   * sends only the remaining parts.
   */
  storeBlob(hash: string, content: Uint8Array, deltaBase?: string, transfer?: BlobTransfer): Promise<void>;
  /** Returns how many of a blob's bytes `storeBlob` could not share with `deltaBase`. */
  countNewBytes(hash: string, content: Uint8Array, deltaBase: string): Promise<number>;
  /** Deletes the parts of this client's interrupted uploads, which then start from scratch. */
  abandonUploads(): Promise<void>;
  /** Whether the storage is close to a limit that this client can see. */
  isNearlyFull(): Promise<boolean>;
  /**
   * Returns the IDs of uploads that have parts but no metadata. They are in progress or were interrupted.
   * With `writtenBeforeMs`, returns at most one, which is not this client's and has stored no part since that time.
   */
  listOrphanedUploads(writtenBeforeMs?: number): Promise<readonly string[]>;
  /**
   * Deletes the given uploads if they still have no metadata. Also deletes the parts of deleted blobs that no other
   * blob uses.
   */
  removeOrphanedUploads(ids: readonly string[]): Promise<void>;
  /** Downloads a blob, reusing identical parts from `deltaBase`. The caller must verify the hash. */
  loadBlob(hash: string, deltaBase?: Uint8Array, transfer?: BlobTransfer): Promise<Uint8Array | undefined>;
  /** Sends a request to `isochron replicate serve`. Undefined for any other server. */
  readonly askHost?: RequestHost | undefined;
  /** For an encrypted sync group, returns the public keys of the replicas that hold or will receive the current key. */
  members?(): Promise<ReadonlyMap<string, string>>;
  /**
   * For an encrypted sync group, returns the public keys of those named replicas that have proved their membership. The
   * server can withhold a proof, but cannot forge one.
   */
  provenMembers?(names: readonly string[]): Promise<ReadonlyMap<string, string>>;
  /**
   * Rotates the key of an encrypted sync group and distributes it to these replicas. Resolves to false if another
   * rotation won the race.
   */
  rotateKey?(members: ReadonlyMap<string, string>): Promise<boolean>;
  /** For an encrypted sync group, returns the replicas to which the latest rotation gave the key. */
  keyRecipients?(): Promise<readonly string[]>;
  /** For an encrypted sync group, whether a key rotation that cannot be verified excludes this replica. */
  mayBeRemoved?(): boolean;
  /** For an encrypted sync group, applies the latest rotation and returns the keys in hex, current key first. */
  fetchKeys?(): Promise<readonly string[]>;
  /** For an encrypted sync group, whether the server has lost the latest rotation. The next `publish` restores it. */
  isRotationLost?(): boolean;
  /** For an encrypted sync group, identifies a rotation that rejects messages which replicas may already have accepted. */
  retroactiveRemovalId?(): string | undefined;
  /** For an encrypted sync group, returns the messages of a removed replica that `read` withholds from this range. */
  readAfterRemoval?(region: string, from: number, to: number): Promise<readonly StoredMessage[]>;
  close(): Promise<void>;
}

export type RequestHost = <Q extends HostRequest>(request: Q) => Promise<HostReply<Q['ask']>>;
