/**
 * The state that the actors of one replica (a synced folder) share. It is kept in memory and survives actor restarts.
 *
 * A `region` is the name of a replica, and a `share` is its sync group. A *blob* is content stored under its hash, and
 * large files consist of 4 MB *pieces*. A *stamp* is a fingerprint of a file's stat data.
 */

import type { Timeout } from '../../timing/timeout.ts';
import type { FileMetadata } from '../messages/change.ts';
import type { ReplicationError } from '../messages/errors.ts';
import type { HostState } from '../messages/hosting.ts';
import type { ReplicaState } from '../messages/regionState.ts';
import type { Coordinator } from '../server/coordinator.ts';
import type { DeletionBatch } from './deletionBatch.ts';
import { DeletionGuard } from './deletionGuard.ts';
import type { Disk } from './disk.ts';
import type { ReceivedChanges, Replica, StreamPosition } from './replica.ts';

/** One version in a conflict, as passed to a custom strategy. */
export interface ConflictSide extends Omit<FileMetadata, 'path'> {
  readonly region: string;
  /** When the version was made, in Unix ms. */
  readonly changedMs: number;
}

/** A custom conflict strategy. All replicas must use the same one, and its result must depend only on the versions. */
export interface CustomStrategy {
  readonly name: string;
  /**
   * Chooses the winner from the versions, which are ordered newest first. If it fails, takes too long or returns none
   * of them, the newest wins and `strategy_failed` is logged.
   */
  choose(path: string, versions: readonly ConflictSide[]): ConflictSide | undefined | Promise<ConflictSide | undefined>;
}

/** How conflicts are resolved. With `lww` the last writer wins, and with `fork` every version gets its own name. */
export type ConflictStrategy = 'lww' | 'fork' | CustomStrategy;

export const strategyName = (strategy: ConflictStrategy): string =>
  typeof strategy === 'string' ? strategy : strategy.name;

/** Progress of a file transfer, for display. */
export interface TransferProgress {
  /** The phase of the transfer. */
  readonly doing: 'receiving' | 'writing' | 'sending';
  readonly path: string;
  readonly bytes: number;
  /** The total size in bytes. */
  readonly of: number;
  /** The number of failed attempts since the last progress. */
  readonly failures?: number;
  /** Why the last attempt failed. */
  readonly error?: string;
}

interface ReplicaContextOptions {
  /** The folder's replicated state, which is stored in its database. */
  readonly replica: Replica;
  /** The client for the sync group's storage on the server. */
  readonly coordinator: Coordinator;
  /** Undefined for a replica that stores only metadata. */
  readonly disk?: Disk | undefined;
  readonly strategy: ConflictStrategy;
  /** The name of the sync group. Several sync groups can use one server. */
  readonly share: string;
  /** Disables the mass-deletion guard. */
  readonly allowsManyDeletions?: boolean;
  /** Whether the process exits after one sync, in which case background uploads start immediately. */
  readonly isOnce?: boolean;
  /** Minimum interval between full scans, in ms. */
  readonly rescanMinMs?: number;
  /** Interval between garbage collections on the server, in ms. */
  readonly collectIntervalMs?: number;
  /** How long a replica may be offline before the others stop waiting for it, in ms. */
  readonly inactiveAfterMs?: number;
  readonly onProgress?: (progress: TransferProgress) => void;
  /** Called after each sync round. */
  readonly onRound?: () => void;
  /** Called with an error that blocks syncing. The replica retries automatically. */
  readonly onFailure?: (error: unknown) => void;
  /** Called when the server has lost the sync group's data, which the replicas then upload again. */
  readonly onDataLost?: () => void;
  /** Called with the host's status, if `isochron replicate serve` runs the server. */
  readonly onHost?: (host: HostState) => void;
}

type FileContentRef = Pick<FileMetadata, 'hash' | 'path' | 'size'>;

// ── Outgoing transfers

/** The hashes from the scan of a large file, which let the upload skip the pieces that have not changed. */
export interface DeltaBase {
  /** The previous content of the file. */
  readonly previousContent?: Pick<FileMetadata, 'hash' | 'size'>;
  /** The piece hashes of the file's current content. */
  readonly hashes: readonly string[];
}

/** A file that this replica serves to its peers. */
interface ServedFile {
  /** The offset of each piece, by the name under which peers request it. */
  readonly offsets: ReadonlyMap<string, number>;
  /** When a peer last requested or acknowledged a piece. */
  lastActiveMs: number;
}

/** A peer-to-peer transfer of a fully hashed file (transfer/peerTransfer.ts). */
export interface PeerTransfer extends ServedFile {
  readonly file: FileContentRef;
  /**
   * `delivered` means that at least one peer has the whole file. `refused` means that the file must go through the
   * server instead.
   */
  state: 'offered' | 'delivered' | 'refused';
  /** The peers that do not have the file yet. */
  readonly pendingPeers: Set<string>;
  readonly startMs: number;
  /** Total number of pieces acknowledged by all peers. */
  acknowledgedPieces: number;
}

/** A file that is served while it is still being hashed (transfer/streamingUpload.ts). */
export interface StreamingTransfer extends ServedFile {
  readonly file: Omit<FileContentRef, 'hash'>;
}

/** The index of a file that is served to peers: each chunk's offset by hash, and the encoded list of chunk hashes. */
interface ServedBlob {
  readonly size: number;
  readonly offsets: ReadonlyMap<string, number>;
  readonly pieceList: Uint8Array | undefined;
}

/** The state of one background upload (transfer/uploading.ts). */
export interface Upload {
  /** Index of the first piece that has not been uploaded. */
  nextPiece: number;
  /** Earliest time of the next attempt, on the monotonic clock. */
  notBeforeMs: number;
  failures: number;
  /** Whether the server rejected the upload for lack of space. */
  isRejected: boolean;
  /** Whether this replica failed to read the file, in which case another replica should upload it. */
  isUnreadable: boolean;
}

interface BackgroundUploads {
  /** Background uploads by content hash. */
  readonly uploads: Map<string, Upload>;
  /** Blobs that were verified as complete on the server since this replica connected. */
  readonly verifiedHashes: Set<string>;
  /** When a peer-to-peer transfer from this replica was last active, on the monotonic clock. */
  lastServedMs: number;
  /** The timer that starts a sync round when the next upload is scheduled. */
  timer: Timeout | undefined;
}

interface OutgoingTransfers {
  /** Large uploads in progress, with the hashes of the pieces stored so far. */
  readonly uploads: Map<string, string[]>;
  /**
   * Server revisions of the pieces stored for incomplete uploads, by piece hash. A rollback deletes these revisions.
   */
  readonly unfinishedPieces: Map<string, number>;
  /** The pieces that each upload has stored or found on the server, by content hash. */
  readonly claimedPieces: Map<string, Set<string>>;
  /** Piece hashes and previous content of large files, by content hash. */
  readonly deltaBases: Map<string, DeltaBase>;
  /** The content that a read-only replica serves because others are missing it, by hash (transfer/serving.ts). */
  readonly servedBlobs: Map<string, ServedBlob>;
  peerTransfer: PeerTransfer | undefined;
  streamingTransfer: StreamingTransfer | undefined;
}

// ── Incoming transfers

/** A large file that another replica is still sending. */
export interface IncomingFile {
  readonly file: FileContentRef;
  /** Hashes of the pieces that are available so far. */
  readonly hashes: string[];
  /** The peer that serves the pieces. If absent, they are on the server. */
  readonly sourcePeer?: string;
  /**
   * Set while the sender is still hashing the file. `hashes` then holds placeholder names
   * (transfer/streamingUpload.ts).
   */
  readonly isStreaming?: true;
}

interface IncomingTransfers {
  /** The transfer that each other replica is currently sending, by replica name. */
  readonly incoming: Map<string, IncomingFile>;
  /** Partial downloads, with the hashes of the pieces received so far. */
  readonly stagedPieces: Map<string, string[]>;
  /** Sizes of the blobs that the server has lost, by hash. Any replica that has one uploads it again. */
  readonly missingBlobs: Map<string, number>;
  /** Whether a local or remote change has occurred since prefetching began. */
  hasNewChanges: boolean;
}

/** The number of concurrent piece transfers in each direction. */
export type Concurrency = Record<'sending' | 'receiving', number>;

// ── Server connection

interface FetchedBatch {
  readonly messages: readonly ReceivedChanges[];
  readonly position: StreamPosition;
  /** When the batch was requested, in Unix ms. It is set only if the batch reaches the end of the stream. */
  readonly completeAtMs?: number;
}

interface ServerLink {
  /** Cached public keys of the other replicas. */
  readonly publicKeys: Map<string, Uint8Array>;
  /** Messages that have been fetched but not merged yet. */
  unmergedBatch: FetchedBatch | undefined;
  /** The number of messages to read at once. It is undefined before the first read. */
  readCount: number | undefined;
  /** While there is a backlog, the time at which the last fetched message was stored, in Unix ms. */
  backlogSinceMs: number | undefined;
  /**
   * The offset of the local wall clock from the server's clock and from the monotonic clock, at the last comparison.
   */
  clockOffsets: { readonly aheadMs: number; readonly fromMonotonicMs: number };
  /** Set if the server is full. The replica can still read, but cannot send until it rejoins. */
  serverFullError: ReplicationError | undefined;
}

/** What to delete from the server once every replica has acknowledged the plan (transfer/garbageCollection.ts). */
export interface GarbageCollectionPlan {
  readonly id: number;
  /** The last stream sequence that the plan covers. */
  readonly sequence: number;
  /** The stream sequences of the messages that no live or retained version needs. */
  readonly messages: readonly number[];
  /** The unused blobs, each with the revision to delete. */
  readonly unusedBlobs: readonly (readonly [hash: string, revision: number])[];
  /** The retention periods on which the plan is based, as JSON. */
  readonly retention: string;
  /** Orphaned parts left by replicas that were killed during an upload. */
  readonly orphanedUploads: readonly string[];
}

// ── The context

export interface ReplicaContext extends ReplicaContextOptions {
  /** Releases the deletions that the mass-deletion guard is holding. */
  allowDeletions?: (id: string | undefined) => Promise<void> | void;
  /** Whether the initial scan is complete. It is kept here so that it survives a restart of the actors. */
  isScanned: boolean;
  /** Changed paths that are waiting to be scanned. */
  readonly dirtyPaths: Set<string>;
  /**
   * Stat fingerprints of the files that this replica has written but not yet recorded in its database, by path. They
   * stop a scan from mistaking those writes for local edits.
   */
  readonly writtenStamps: Map<string, string>;
  /** Stat fingerprints of the files that the last scan could not read, by path. */
  readonly unreadableStamps: Map<string, string>;
  /** The paths whose changes could not be recorded, since the start of the last full scan. */
  readonly skippedPaths: Set<string>;
  /**
   * Files that change too often to be read. Each entry has the monotonic time at which this was first noticed, and the
   * file size at that time.
   */
  readonly busyFiles: Map<string, { readonly sinceMs: number; readonly size: number }>;
  /** The value of `Disk.rulesRevision` at the last scan, or −1 before the first. */
  scannedRulesRevision: number;
  /** Holds back deletions for the user's confirmation when most files vanish at once. */
  readonly deletionGuard: DeletionGuard;
  /** The deletions that wait to be evaluated together. Without a batch, each scan evaluates its own. */
  deletionBatch?: DeletionBatch;
  readonly link: ServerLink;
  readonly sending: OutgoingTransfers;
  readonly backgroundUploads: BackgroundUploads;
  readonly downloads: IncomingTransfers;
  readonly concurrency: Concurrency;
  /** The published states of the other replicas, with `atMs` converted to the local clock. */
  readonly peers: Map<string, ReplicaState>;
  /** The latest status from `isochron replicate serve`, if it runs the server. */
  host: HostState | undefined;
  /**
   * The last publication of this replica's status. `atMs` is on the monotonic clock. `urgentJson` holds the fields that
   * must be republished as soon as they change.
   */
  readonly lastPublished: { atMs: number; urgentJson: string };
  /** The pending garbage collection plan, and the monotonic time of the last planning run. */
  readonly garbageCollection: { plan: GarbageCollectionPlan | undefined; atMs: number };
  /** The ID of the last plan that this process has acknowledged, by the name of its collector. */
  readonly acknowledgedPlans: Map<string, number>;
  /** The running eviction, the number of finished ones, and the monotonic time of the next check for free space. */
  readonly eviction: { running: Promise<void> | undefined; count: number; nextCheckMs: number };
  /** Progress of the partially transferred files, by path. */
  readonly transfers: Map<string, TransferProgress>;
  /** The errors that currently block syncing, by source. */
  readonly failures: Map<string, string>;
  /** The failures on this machine that stop all syncing, by source. The other replicas are told about them. */
  readonly outages: Map<string, string>;
}

/** The context of a replica that has a folder. */
export type FolderContext = ReplicaContext & { readonly disk: Disk };

/** The part of a folder's context that a scan needs. A stopped replica has no connection to the server. */
export type LocalContext = Omit<FolderContext, 'coordinator'>;

export const hasDisk = (context: ReplicaContext): context is FolderContext => context.disk !== undefined;

export const createReplicaContext = (options: ReplicaContextOptions): ReplicaContext => ({
  ...options,
  ...createSharedState(options.allowsManyDeletions),
});

export const createSharedState = (allowsManyDeletions = false): Omit<ReplicaContext, keyof ReplicaContextOptions> => ({
  isScanned: false,
  dirtyPaths: new Set(),
  writtenStamps: new Map(),
  unreadableStamps: new Map(),
  skippedPaths: new Set(),
  busyFiles: new Map(),
  scannedRulesRevision: -1,
  deletionGuard: new DeletionGuard(allowsManyDeletions),
  link: {
    publicKeys: new Map(),
    unmergedBatch: undefined,
    readCount: undefined,
    backlogSinceMs: undefined,
    clockOffsets: { aheadMs: 0, fromMonotonicMs: 0 },
    serverFullError: undefined,
  },
  sending: {
    uploads: new Map(),
    unfinishedPieces: new Map(),
    claimedPieces: new Map(),
    deltaBases: new Map(),
    servedBlobs: new Map(),
    peerTransfer: undefined,
    streamingTransfer: undefined,
  },
  backgroundUploads: {
    uploads: new Map(),
    verifiedHashes: new Set(),
    lastServedMs: Number.NEGATIVE_INFINITY,
    timer: undefined,
  },
  downloads: { incoming: new Map(), stagedPieces: new Map(), missingBlobs: new Map(), hasNewChanges: false },
  concurrency: { sending: 1, receiving: 1 },
  peers: new Map(),
  host: undefined,
  lastPublished: { atMs: Number.NEGATIVE_INFINITY, urgentJson: '' },
  garbageCollection: { plan: undefined, atMs: 0 },
  acknowledgedPlans: new Map(),
  eviction: { running: undefined, count: 0, nextCheckMs: 0 },
  transfers: new Map(),
  failures: new Map(),
  outages: new Map(),
});
