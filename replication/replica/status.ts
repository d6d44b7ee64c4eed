/**
 * Builds a replica's sync status, and defines the views and metrics in which users see it. A `region` is the name of a
 * replica, and a `share` is its sync group.
 */

import type { MetricTable } from '../../runtime/observability/metrics/metricsTable.ts';
import { explainSyncFailure, remedyFor, simplifyErrorText } from '../messages/errors.ts';
import type { AccessLevel } from '../messages/hosting.ts';
import { isOnline, isOverdue, type ReplicaState } from '../messages/regionState.ts';
import { selectionExitCode } from '../messages/summary.ts';
import type { ReplicaContext, TransferProgress } from './context.ts';
import type { ReftableConflict } from './git/reftables.ts';
import type { BranchConflict } from './git/repositories.ts';
import type { ContentLocation } from './history/availability.ts';
import { archiveBytesMax, retentionMsOf } from './history/retention.ts';
import { countHeldFiles, findMassDeletion, type MassDeletion } from './massDeletion.ts';
import { listOpenDocuments, type OpenDocument } from './openDocuments.ts';
import type { StoredRejection } from './rejections.ts';
import type { Replica } from './replica.ts';
import { listSelectionExits, restoreCommand } from './selectionExits.ts';
import { listLocalPendingUploads, type PendingUpload } from './transfer/pendingUploads.ts';
import { describeRepeatedFailure } from './transfer/progress.ts';

/** The context available to status queries. The optional fields may be absent while the replica is stopped. */
type StatusContext = Pick<ReplicaContext, 'replica' | 'share'> &
  Partial<
    Pick<
      ReplicaContext,
      | 'busyFiles'
      | 'disk'
      | 'deletionBatch'
      | 'failures'
      | 'host'
      | 'isScanned'
      | 'link'
      | 'outages'
      | 'transfers'
      | 'peers'
    >
  >;

/** Whether the replica has read-only access, in which case its local changes are never sent. */
export const isReadOnlyReplica = ({ host }: Pick<Partial<ReplicaContext>, 'host'>): boolean => host?.may === 'read';

/** Metadata key for the last known access level, which the status shows until the server has replied. */
export const accessKey = 'access';

const accessLevelOf = ({ host, replica }: StatusContext): AccessLevel =>
  host?.may ?? (replica.records.metadata(accessKey) === 'read' ? 'read' : 'write');

/** Returns the age in seconds of the oldest change still in flight in either direction. */
export const replicationLagSeconds = (context: StatusContext, nowMs: number): number => {
  const { link, replica } = context;
  const backlogSinceMs = link?.backlogSinceMs ?? nowMs;
  const queuedMs = accessLevelOf(context) === 'read' ? nowMs : (replica.records.queue.oldestMs ?? nowMs);
  return Math.max(0, nowMs - Math.min(queuedMs, backlogSinceMs)) / 1_000;
};

const outageCharsMax = 300;

/** Returns why the replica cannot sync at all, if the cause is on its own machine. */
export const findOutage = ({ disk, outages }: StatusContext): string | undefined => {
  const [outage] = outages?.values() ?? [];
  if (outage !== undefined) return simplifyErrorText(outage).slice(0, outageCharsMax);
  return disk?.hasUnreadableRules ? 'an ignore file cannot be read' : undefined;
};

export const buildReplicaState = (context: StatusContext, nowMs: number): ReplicaState => {
  const { region, records } = context.replica;
  // A read-only replica never sends its queue, so the conflict copies that every replica makes stay in it.
  const queuedCount = accessLevelOf(context) === 'read' ? records.queue.editCount : records.queue.size;
  const counts = {
    ...records.counts(),
    queued: queuedCount + (context.deletionBatch?.dates.size ?? 0),
    doubted: countHeldFiles(context.replica),
    blocked: (context.disk?.masks.length ?? 0) + listExitProblems(context).length,
    unstored: listLocalPendingUploads(context.replica).length,
  };
  const outage = findOutage(context);
  const evictedUntilMs = findEvictedUntilMs(context, nowMs);
  return {
    region,
    atMs: nowMs,
    lagSeconds: replicationLagSeconds(context, nowMs),
    ...counts,
    ...(outage && { outage }),
    ...(evictedUntilMs !== undefined && { evictedUntilMs }),
  };
};

// ── Conflicts ───────────────────────────────────────────────────────────────

export interface ConflictVersion {
  readonly region: string;
  readonly id: string;
  /** When the version was written, in Unix ms on its author's clock. */
  readonly atMs: number;
  readonly kind: string;
  readonly size: number;
  readonly isWinner: boolean;
  /** Whether the folder has a conflict copy of this losing version. */
  readonly hasCopy: boolean;
  /** The content, if it is a short text. */
  readonly text?: string;
}
export interface Conflict {
  readonly path: string;
  readonly versions: readonly ConflictVersion[];
  /** Set for a conflict on a git branch. */
  readonly git?: BranchConflict;
  /** Set for a conflict in the refs of a reftable repository. */
  readonly reftable?: ReftableConflict;
}

/** An old version of a file. `region` and `type` describe the change that replaced it. */
export interface VersionView {
  readonly path: string;
  /** When the version was replaced, in Unix ms. */
  readonly untilMs: number;
  readonly region: string;
  readonly type: string;
  readonly size: number;
  readonly hash: string;
  readonly modifiedMs: number;
  /** Whether the version's content is available on this machine. */
  readonly isHere: boolean;
  /** Where the content was found. */
  readonly content: ContentLocation;
}

export interface RegionView extends ReplicaState {
  /** Whether the replica is running. For another replica, this means that it has published its state recently. */
  readonly isRunning: boolean;
  /** Whether another replica's connection is unknown, because its state is overdue or this replica cannot sync. */
  readonly isUnconfirmed?: boolean;
}

interface FileProblem extends StoredRejection {
  /** The reason in plain language. */
  readonly text: string;
  /** A suggested fix. */
  readonly remedy?: string | undefined;
}

/** The status of one replica, as shown to users. */
export interface RegionStatus extends RegionView {
  readonly share: string;
  /** The access level. A read-only replica's changes stay local and are counted in `queued`. */
  readonly may: AccessLevel;
  /** Whether the counts may be incomplete, because the first scan is running or a file is still being written. */
  readonly isScanning: boolean;
  /** The server's remaining capacity, if `isochron replicate serve` runs it. */
  readonly server?: { readonly freeBytes: number; readonly isNearlyFull: boolean };
  /** Set if the server may know the key of this encrypted sync group. */
  readonly needsKeyRotation?: boolean;
  /** The status of the other replicas. */
  readonly others: readonly RegionView[];
  /** The progress of the files that are being transferred. */
  readonly moving: readonly TransferProgress[];
  /** The first few files that exist on replicas but have not been uploaded to the server yet. */
  readonly unstoredFiles: readonly Pick<PendingUpload, 'path' | 'size'>[];
  /** The number, size and retention period of the old versions on this disk. */
  readonly versions: {
    readonly count: number;
    readonly bytes: number;
    /** The retention period, in ms. */
    readonly keptMs: number;
    /** The size limit of the archive, if there is one. */
    readonly bytesMax?: number;
    /** A number that changes whenever a version is replaced, even if this disk keeps no file for it. */
    readonly revision: number;
  };
  /** Documents that are open on this or another machine. */
  readonly open: readonly OpenDocument[];
  /** The mass deletion that waits to be confirmed or undone. */
  readonly massDeletion?: MassDeletion;
  /** The errors that currently block syncing. */
  readonly failures: readonly string[];
  /** The files that could not be synced. Of the rejected ones, only the latest are listed. */
  readonly troubles: readonly FileProblem[];
}

/** Metadata key for the end of the newest version that was evicted from the server, in Unix ms. */
export const evictedUntilKey = 'evictedUntil';

/** Returns until when the server has lost versions that would still be within the retention period. */
const findEvictedUntilMs = ({ peers, replica }: StatusContext, nowMs: number): number | undefined => {
  const peerTimes = [...(peers?.values() ?? [])].map(({ evictedUntilMs = 0 }) => evictedUntilMs);
  const untilMs = Math.max(Number(replica.records.metadata(evictedUntilKey) ?? 0), ...peerTimes);
  return untilMs > Math.max(0, nowMs - retentionMsOf(replica)) ? untilMs : undefined;
};

/** Whether a transfer is still active. It may have been abandoned for a newer version. */
const isTransferActive = (
  { records }: Replica,
  pendingUploads: readonly PendingUpload[],
  { doing: phase, path }: TransferProgress,
): boolean =>
  phase === 'sending'
    ? records.queue.listForPath(path).length > 0 || pendingUploads.some((upload) => upload.path === path)
    : (records.file(path)?.writeState ?? 'done') !== 'done';

/** Metadata key for the reason why the sync group rejects this replica. It is shown while the replica is stopped. */
export const lockoutKey = 'lockout';

/** Describes the files and directories that were moved out of the selection, newest first. */
const listExitProblems = ({ disk, replica }: StatusContext): readonly FileProblem[] => {
  if (disk === undefined) return [];
  return listSelectionExits(disk, replica)
    .toReversed()
    .map((exit) => {
      const text = `moved to ${exit.to}, which is outside the selection, so it is no longer synced and is deleted on the other replicas`;
      const remedy = `move it back, select the new path with isochron replicate --only, or run: ${restoreCommand(disk, exit)}`;
      return {
        at: exit.atMs,
        region: replica.region,
        path: exit.from,
        code: selectionExitCode,
        reason: text,
        text,
        remedy,
      };
    });
};

const transfersShownMax = 10;
const problemsMax = 100;
const pendingUploadsShownMax = 10;
export const buildReplicaStatus = (context: StatusContext, nowMs: number): RegionStatus => {
  const { disk, replica } = context;
  const peerViews = [...(context.peers?.values() ?? [])].map((peer) => ({
    ...peer,
    isRunning: isOnline(peer, nowMs),
    isUnconfirmed: isOverdue(peer, nowMs) || context.failures?.has('link_failed') === true,
  }));
  const lockout = replica.records.metadata(lockoutKey);
  const bytesMax = archiveBytesMax({ disk, replica });
  const pendingUploads = listLocalPendingUploads(replica);
  const transfers = [...(context.transfers?.values() ?? [])]
    .filter((transfer) => isTransferActive(replica, pendingUploads, transfer))
    .sort((a, b) => b.of - a.of)
    .slice(0, transfersShownMax);
  const massDeletion = findMassDeletion(replica);
  const storedFailures = [lockout, massDeletion?.failure].filter((failure) => typeof failure === 'string');
  const failures = new Set([
    ...(context.failures?.values() ?? storedFailures),
    ...transfers.flatMap((transfer) => describeRepeatedFailure(transfer) ?? []),
  ]);
  const isSyncedFile = (path: string): boolean => disk?.stat(path) !== undefined && !disk.isIgnored(path, false);
  return {
    ...buildReplicaState(context, nowMs),
    isRunning: context.peers !== undefined,
    share: context.share,
    isScanning: context.isScanned === false || [...(context.busyFiles?.keys() ?? [])].some(isSyncedFile),
    sequence: replica.position?.sequence ?? 0,
    may: accessLevelOf(context),
    ...(context.host && { server: { freeBytes: context.host.freeBytes, isNearlyFull: context.host.isNearlyFull } }),
    others: peerViews.map(({ locks: _locks, publicKey: _publicKey, uploading: _uploading, ...view }) => view),
    unstoredFiles: pendingUploads.slice(0, pendingUploadsShownMax).map(({ path, size }) => ({ path, size })),
    versions: {
      ...replica.history.totals(),
      keptMs: retentionMsOf(replica),
      revision: replica.history.timeline.revision,
      ...(bytesMax === undefined ? {} : { bytesMax }),
    },
    open: listOpenDocuments({ disk, replica }, peerViews, nowMs),
    moving: transfers,
    ...(massDeletion && { massDeletion: { ...massDeletion, failure: simplifyErrorText(massDeletion.failure) } }),
    failures: [...failures].map(simplifyErrorText),
    troubles: [
      ...listExitProblems(context),
      ...replica.records.rejections.list(problemsMax).map((rejection) => {
        const remedy = remedyFor(rejection);
        return { ...rejection, text: explainSyncFailure(rejection), ...(remedy === undefined ? {} : { remedy }) };
      }),
    ],
  };
};

// ── Metrics ──────────────────────────────────────────────────────────────────

const replicaLabelHelp = 'region name';

export const replicationMetrics = {
  conflicts_total: {
    kind: 'counter',
    help: 'Conflicts: files that were changed concurrently on two replicas.',
    labels: { region: replicaLabelHelp, strategy: "`lww`, `fork`, or a strategy module's file name and hash" },
    isBare: true,
  },
  sync_events_total: {
    kind: 'counter',
    help: 'Changes that this replica has made or received.',
    labels: { region: replicaLabelHelp, type: ['DELETE', 'CREATE', 'UPDATE', 'METADATA'] },
    isBare: true,
  },
  sync_failures_total: {
    kind: 'counter',
    help: 'Sync steps that failed and were retried, and changes that were rejected.',
    labels: { region: replicaLabelHelp },
    isBare: true,
  },
  sync_lag_seconds: {
    kind: 'gauge',
    help: 'Replication lag: the age of the oldest change still in flight to or from this replica.',
    labels: { region: replicaLabelHelp },
    isBare: true,
  },
  sync_queue_size: {
    kind: 'gauge',
    help: 'Local changes that have not been sent yet.',
    labels: { region: replicaLabelHelp },
    isBare: true,
  },
} as const satisfies MetricTable;
