/**
 * The status that each replica publishes about itself, as a JSON key-value entry on the server.
 *
 * The field names are part of the stored format, so each comment gives the standard term. A `region` is the name of a
 * replica.
 */
import { z } from 'zod';
import { isLockForDocument, lockBytesMax } from './lockFiles.ts';
import { pathProblem } from './paths.ts';

/** Prefix of the entries that hold the replicas' states. */
export const stateKeyPrefix = 'state.';

const baseNameOf = (path: string): string => path.slice(path.lastIndexOf('/') + 1);

/** A document that is open in an application on the replica's machine. */
const openDocumentSchema = z
  .object({
    /** Path of the document. */
    path: z.string().refine((path) => pathProblem(path) === undefined),
    /** The name of the lock file, whose content is in `data`. */
    lock: z.string(),
    data: z.base64().max(2 * lockBytesMax),
    sinceMs: z.number(),
    /** Whether the lock is stale, because its application exited without removing it. */
    isLeft: z.boolean().optional(),
  })
  .refine(({ lock, path }) => isLockForDocument(lock, baseNameOf(path)));
export type OpenDocumentLock = z.infer<typeof openDocumentSchema>;

const replicaStateSchema = z.object({
  region: z.string(),
  /** When the state was published, in Unix ms. */
  atMs: z.number(),
  /** Number of live (not deleted) files and links. Release 0.10 counts directories too. */
  files: z.number(),
  /** Number of local changes not yet sent. */
  queued: z.number(),
  /** Number of a read-only replica's local changes. It publishes them here, because peers wait for `queued`. */
  localOnly: z.number().optional(),
  /** Number of deleted files that await the user's confirmation. */
  doubted: z.number().optional(),
  /** Number of remote changes not yet written to disk. */
  due: z.number(),
  conflicts: z.number(),
  /** Number of changes and files that were rejected. */
  refused: z.number(),
  /** Number of paths that are hidden by a mount or a link, or were moved out of the selection. */
  blocked: z.number().optional(),
  /** Number of files in the sync group that this replica skips because of an ignore rule or `--only`. */
  ignored: z.number().optional(),
  /** Number of large files that this replica has but the server does not have yet. */
  unstored: z.number().optional(),
  /** Hashes of the files that the server lacks and this replica can upload (uploading.ts). */
  uploading: z.array(z.string()).optional(),
  /** Set when the replica's process has exited cleanly. */
  isStopped: z.boolean().optional(),
  /** Why the replica cannot sync at all, although it can reach the server. */
  outage: z.string().optional(),
  /** The replica's public key. In an encrypted sync group, it proves the key of a reader, which cannot register. */
  publicKey: z.string().optional(),
  lagSeconds: z.number(),
  /** The last stream sequence that the replica has read. */
  sequence: z.number().optional(),
  /** ID of the replica's pending garbage collection plan, which it executes once the others have acknowledged it. */
  mark: z.number().optional(),
  /**
   * IDs of the other replicas' garbage collection plans that this replica has acknowledged. It acknowledges a plan only
   * when it has nothing to send or write.
   */
  seen: z.record(z.string(), z.number()).optional(),
  /** Always set, because a replica of 0.10 acknowledges no garbage collection plan without it. */
  keepsHistory: z.boolean().optional(),
  /** The replica's retention period in ms, if its user has set one. */
  keepMs: z.number().optional(),
  /** The versions that were replaced up to this time (Unix ms) have been evicted from the server to make space. */
  evictedUntilMs: z.number().optional(),
  /** Sizes of the blobs that this replica needs but the server has lost, by hash. */
  lacks: z.record(z.string(), z.number()).optional(),
  /** Whether the replica supports peer-to-peer transfers (peerTransfer.ts). */
  takes: z.boolean().optional(),
  /** Always set, because a replica of 0.10 refuses to rotate the group key without it. */
  learnsKeys: z.boolean().optional(),
  /** Whether the replica tells a group's file from a private one (readers.ts). */
  knowsGroups: z.boolean().optional(),
  /** Documents that are open on the replica's machine. */
  locks: z.array(openDocumentSchema).optional().catch(undefined),
  /**
   * Number of times that the state has been published. It is used to detect that the server or folder was restored from
   * a backup.
   */
  turn: z.number().optional(),
});
export type ReplicaState = z.infer<typeof replicaStateSchema>;

/** A replica counts as offline if its state is older than this. A connected replica publishes at least every 30 s. */
const offlineAfterMs = 90_000;

/** Whether the replica is running and connected. */
export const isOnline = ({ atMs, isStopped }: Pick<ReplicaState, 'atMs' | 'isStopped'>, nowMs: number): boolean =>
  isStopped !== true && atMs > nowMs - offlineAfterMs;

/** The longest interval between two states of an idle replica, including the duration of a sync round. */
const overdueAfterMs = 35_000;

/** Whether a replica has missed its last heartbeat, but does not count as offline yet. */
export const isOverdue = (state: ReplicaState, nowMs: number): boolean =>
  isOnline(state, nowMs) && state.atMs <= nowMs - overdueAfterMs;

/** Parses a state entry. Returns undefined if it is missing or malformed. */
export const parseReplicaState = (text = ''): ReplicaState | undefined => {
  try {
    return replicaStateSchema.parse(JSON.parse(text));
  } catch {
    // The entry comes from another machine, and a malformed entry must not stop this replica from syncing.
    return undefined;
  }
};
