/**
 * Builds a replica's sync status, which is shown to users and published to the other replicas. Also implements the
 * conflict and history queries.
 */
import type { ActorWorld } from '../../runtime/core/define.ts';
import type { MetricTable } from '../../runtime/observability/metrics/metricsTable.ts';
import type { World } from '../../runtime/world/world.ts';
import { type ChangeEvent, changeIdOf } from '../messages/change.ts';
import {
  explainSyncFailure,
  hostDiskFullError,
  ReplicationError,
  remedies,
  simplifyErrorText,
} from '../messages/errors.ts';
import { tablesListSuffix } from '../messages/gitFiles.ts';
import type { AccessLevel } from '../messages/hosting.ts';
import { joinPath } from '../messages/paths.ts';
import { isOnline, parseRegionState, type RegionState } from '../messages/regionState.ts';
import { losersOf } from '../messages/versions.ts';
import { type ReftableConflict, reftableConflictOf } from './git/reftables.ts';
import { type BranchConflict, branchConflictOf } from './git/repositories.ts';
import { loadContent } from './history/restoring.ts';
import { archiveBytesMax, retentionMsOf } from './history/retention.ts';
import type { RestoreContext } from './history/rewinding.ts';
import { announceStateChange, listOpenDocuments, localLocks, type OpenDocument } from './openDocuments.ts';
import type { FileRecord, Rejection } from './records.ts';
import type { Replica } from './replica.ts';
import type { ReplicaContext, TransferProgress } from './site.ts';
import { listLocalPendingUploads, type PendingUpload } from './transfer/pendingUploads.ts';

/** The context available to status queries. A stopped replica knows nothing about the others. */
type StatusContext = Pick<ReplicaContext, 'replica' | 'share'> &
  Partial<Pick<ReplicaContext, 'disk' | 'deletionGuard' | 'failures' | 'host' | 'link' | 'moving' | 'others'>>;

/** Whether the replica has read-only access, in which case its local changes are never sent. */
export const isReadOnlyReplica = ({ host }: Pick<Partial<ReplicaContext>, 'host'>): boolean => host?.may === 'read';

/** Refreshes the host's status, if `isochron replicate serve` runs the server. */
export const refreshHostState = async (context: ReplicaContext): Promise<void> => {
  const host = await context.coordinator.askHost?.({ ask: 'state' });
  if (host === undefined) return;
  context.host = host;
  context.onHost?.(host);
};

/**
 * Prevents writes while the host's disk is full, because a failed write can block nats-server, including reads.
 * @throws ReplicationError `STORE_FULL`
 */
export const checkHostDisk = ({ host }: ReplicaContext): void => {
  if (host?.isDiskFull === true) throw hostDiskFullError();
};

/** Returns the age in seconds of the oldest change still in flight in either direction. */
export const replicationLagSeconds = (context: StatusContext, nowMs: number): number => {
  const { link, replica } = context;
  const behindMs = link?.behindMs ?? nowMs;
  const queuedMs = isReadOnlyReplica(context) ? nowMs : (replica.records.oldestMs ?? nowMs);
  return Math.max(0, nowMs - Math.min(queuedMs, behindMs)) / 1_000;
};

export const buildRegionState = (context: StatusContext, nowMs: number): RegionState => {
  const { region, records } = context.replica;
  const counts = {
    ...records.counts(),
    queued: records.queueSize,
    unstored: listLocalPendingUploads(context.replica).length,
  };
  return { region, atMs: nowMs, lagSeconds: replicationLagSeconds(context, nowMs), ...counts };
};

/** Minimum interval between routine state exchanges. */
const publishIntervalMs = 2_000;
export const stateKeyPrefix = 'state.';

/**
 * Publishes this replica's state and reads those of the others. No upload may be in flight during the call, because
 * garbage collection relies on that (transfer/garbageCollection.ts).
 * @throws ReplicationError `REGION_TAKEN` if another folder has published under this region name
 */
export const exchangeState = async (world: ActorWorld, context: ReplicaContext, isFirst = false): Promise<void> => {
  const { clock } = world;
  const { coordinator, replica } = context;
  const everyMs = Math.min(publishIntervalMs, context.collectMs ?? publishIntervalMs);
  const urgent = urgentStateOf(context, clock.now());
  const hasUrgentChange = JSON.stringify(urgent) !== context.published.urgent;
  if (!isFirst && !hasUrgentChange && clock.elapsed() < context.published.atMs + everyMs) return;
  // Set this first, so that an announcement received during this exchange triggers another one.
  if (!isFirst) context.published.atMs = clock.elapsed();
  if (!isFirst) await refreshHostState(context);
  checkHostDisk(context);
  const turn = (replica.records.value('turn') ?? 0) as number;
  let serverTurn = 0;
  const keys = await coordinator.keys(stateKeyPrefix);
  // Drop the replicas that have been removed from the share.
  for (const region of context.others.keys())
    if (!keys.includes(`${stateKeyPrefix}${region}`)) context.others.delete(region);
  for (const key of keys) {
    const entry = await coordinator.entry(key);
    const data = parseRegionState(entry?.text);
    if (data?.region === replica.region) serverTurn = data.turn ?? 0;
    if (data === undefined || data.region === replica.region) continue;
    const atMs = entry === undefined ? data.atMs : entry.storedMs + context.link.compared.aheadMs;
    context.others.set(data.region, { ...data, atMs });
  }
  if (serverTurn > turn)
    throw new ReplicationError(
      'REGION_TAKEN',
      `the server has newer state for '${replica.region}' than this folder: it was copied, or restored from a backup. Move .isochron/ out of it, and choose another --region`,
    );
  await replica.tables.write(() => {
    replica.records.setValue('turn', serverTurn + 1);
    // A gap of one update is normal, because the last write may not have arrived. A larger gap means that the server
    // has lost data, so everything is resent.
    if (serverTurn < turn - 1) replica.records.setValue('position', { stream: '', sequence: 0 });
  });
  const state = { ...buildRegionState(context, clock.now()), ...progressOf(context), ...urgent, turn: serverTurn + 1 };
  if (isReadOnlyReplica(context)) state.queued = 0;
  await coordinator.setEntry(`${stateKeyPrefix}${replica.region}`, JSON.stringify(state));
  context.published.urgent = JSON.stringify(urgent);
  if (hasUrgentChange && !isReadOnlyReplica(context)) await announceStateChange(world, context);
};

/** Marks the published state as stopped, so that other replicas do not wait for this one. */
export const publishStopped = async (world: Pick<World, 'identity'>, context: ReplicaContext): Promise<void> => {
  const { coordinator, replica } = context;
  const key = `${stateKeyPrefix}${replica.region}`;
  const state = parseRegionState((await coordinator.entry(key))?.text);
  // A different `turn` counter means that a copy of this folder published the state.
  if (state === undefined || state.turn !== replica.records.value('turn')) return;
  await coordinator.setEntry(key, JSON.stringify({ ...state, isStopped: true }));
  if (isReadOnlyReplica(context)) return;
  await announceStateChange(world, context);
  // The announcement is still in the send buffer. A round trip flushes it before the connection closes.
  await coordinator.entry(key);
};

/** Maximum number of hashes per list in one state update. */
const hashesMax = 100;

/** Returns the part of the state that other replicas act on, which is published as soon as it changes. */
const urgentStateOf = (context: ReplicaContext, nowMs: number): Partial<RegionState> => {
  const missingBlobs = [...context.downloads.missing].slice(0, hashesMax);
  const uploading = (isReadOnlyReplica(context) ? [] : listLocalPendingUploads(context.replica))
    .map(({ hash }) => hash)
    .filter((hash) => context.background.uploads.get(hash)?.isUnreadable !== true)
    .slice(0, hashesMax);
  return {
    locks: [...localLocks(context, nowMs)],
    ...(missingBlobs.length === 0 ? {} : { lacks: Object.fromEntries(missingBlobs) }),
    ...(uploading.length === 0 ? {} : { uploading }),
  };
};

const progressOf = (context: ReplicaContext): Partial<RegionState> => {
  const { collection, coordinator, disk, others, replica } = context;
  const { plan } = collection;
  const pendingCount = (isReadOnlyReplica(context) ? 0 : replica.records.queueSize) + replica.records.counts().due;
  const planIds = [...others.values()].flatMap((one) =>
    one.mark === undefined || one.keepsShared !== true ? [] : [[one.region, one.mark] as const],
  );
  return {
    keepsShared: true,
    learnsKeys: true,
    ...(disk !== undefined && coordinator.fetchFromPeer !== undefined && { takes: true }),
    sequence: replica.position?.sequence ?? 0,
    ...(plan === undefined ? {} : { mark: plan.mark }),
    ...(pendingCount > 0 ? {} : { seen: Object.fromEntries(planIds) }),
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

/** Control characters that indicate binary data. ESC is allowed because log files contain it. */
// biome-ignore lint/suspicious/noControlCharactersInRegex: the pattern detects control characters
const binaryPattern = /[\u0000-\u0007\u000e-\u001a\u001c-\u001f]/;

const inlineText = (data: Uint8Array | undefined): { text?: string } => {
  try {
    const text = data === undefined ? undefined : new TextDecoder('utf-8', { fatal: true }).decode(data);
    return text === undefined || binaryPattern.test(text) ? {} : { text };
  } catch {
    return {};
  }
};

const describeConflict = (
  replica: Replica,
  record: FileRecord,
  contents?: readonly (Uint8Array | undefined)[],
): Conflict => {
  const { path, versions } = record;
  const git = branchConflictOf(replica, record);
  const reftable = reftableConflictOf(replica, record);
  return {
    path,
    ...(git === undefined ? {} : { git }),
    ...(reftable === undefined ? {} : { reftable }),
    versions: [versions[0], ...losersOf(versions)].map((one, at) => ({
      region: one.region,
      id: changeIdOf(one),
      atMs: one.updatedAt.ms,
      kind: one.file.kind,
      size: one.file.size,
      isWinner: at === 0,
      ...inlineText(contents?.[at] ?? one.file.data),
    })),
  };
};

const resultsMax = 1_000;
export const listConflicts = (replica: Replica): readonly Conflict[] =>
  replica.records.conflicts(resultsMax).map((record) => describeConflict(replica, record));

/**
 * Finds the conflict for a file, or for a branch of the git repository at this path.
 * @throws ReplicationError `CONFLICT_UNKNOWN`
 */
const findConflict = (replica: Replica, path: string): FileRecord => {
  const record = replica.records.file(path);
  if (record !== undefined && record.conflict !== 'none') return record;
  const lists = [path, joinPath(path, '.git')].map((directory) => directory + tablesListSuffix);
  const branch = replica.records
    .conflicts(resultsMax)
    .find((one) => lists.includes(one.path) || branchConflictOf(replica, one)?.repository === path);
  if (branch === undefined) throw new ReplicationError('CONFLICT_UNKNOWN', `${path} has no conflict`);
  return branch;
};

/**
 * Returns one conflict with the text of each version, including text that is not inlined.
 * @throws ReplicationError `CONFLICT_UNKNOWN`
 */
export const loadConflict = async (context: RestoreContext, path: string): Promise<Conflict> => {
  const record = findConflict(context.replica, path);
  const shown = [record.versions[0], ...losersOf(record.versions)];
  return describeConflict(
    context.replica,
    record,
    await Promise.all(shown.map(({ file }) => loadContent(context, file))),
  );
};

/**
 * Resolves a conflict on all replicas in favour of the version from `take`, or of the current winner. The other
 * versions remain as conflict copies.
 * @throws ReplicationError `CONFLICT_UNKNOWN`
 */
export const resolveManually = (replica: Replica, path: string, take: string | undefined): Promise<ChangeEvent> =>
  replica.tables.write(() => {
    const record = findConflict(replica, path);
    const { versions } = record;
    const chosen =
      take === undefined ? versions[0] : versions.find((one) => one.region === take || changeIdOf(one) === take);
    if (chosen === undefined) {
      const known = versions.map(({ region }) => region).join(', ');
      throw new ReplicationError('CONFLICT_UNKNOWN', `${path} has no version from '${take}', only from ${known}`);
    }
    replica.copyLosers(versions, chosen);
    replica.declare(chosen.file);
    replica.deleteConflictCopy(chosen);
    return chosen;
  });

export interface VersionView {
  readonly path: string;
  /** When the version was replaced, in Unix ms. */
  readonly untilMs: number;
  readonly region: string;
  readonly type: string;
  readonly size: number;
  readonly hash: string;
  readonly modifiedMs: number;
  /** Whether its content is available locally. */
  readonly isHere: boolean;
}

/** Returns the old versions below a path. With `name`, only paths that contain all its words are included. */
export const listOldVersions = ({ history, records }: Replica, path: string, name = ''): readonly VersionView[] =>
  history.of(path, resultsMax, name).map(({ file, name: archiveName, region, type, untilMs }) => ({
    path: file.path,
    untilMs,
    region,
    type,
    size: file.size,
    hash: file.hash,
    modifiedMs: file.modifiedMs,
    isHere:
      archiveName !== undefined || file.data !== undefined || records.withContent(file.hash, file.size) !== undefined,
  }));

/** Returns the text of an old version, or of the current file if `hash` is omitted. Binary content has no text. */
export const loadVersionText = async (
  context: RestoreContext,
  path: string,
  hash?: string,
): Promise<{ readonly text?: string }> => {
  const { history, records } = context.replica;
  const current = records.file(path)?.versions[0].file;
  const file = hash === undefined ? current : history.of(path, -1).find((one) => one.file.hash === hash)?.file;
  return file === undefined || file.kind === 'deleted' ? { text: '' } : inlineText(await loadContent(context, file));
};

export interface RegionView extends RegionState {
  /** Whether the replica is running. For another replica, this means that it has published its state recently. */
  readonly isRunning: boolean;
}

interface FileProblem extends Rejection {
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
  /** The server's remaining capacity, if `isochron replicate serve` runs it. */
  readonly server?: { readonly freeBytes: number; readonly isNearlyFull: boolean };
  readonly others: readonly RegionView[];
  /** The piecewise transfers in progress. */
  readonly moving: readonly TransferProgress[];
  /** The first few `unstored` files, which exist on replicas but not on the server. */
  readonly unstoredFiles: readonly Pick<PendingUpload, 'path' | 'size'>[];
  /** The number, size and retention period of the old versions on this disk. */
  readonly versions: {
    readonly count: number;
    readonly bytes: number;
    readonly keptMs: number;
    /** The size limit of the archive, if there is one. */
    readonly bytesMax?: number;
  };
  /** Documents that are open on this or another machine. */
  readonly open: readonly OpenDocument[];
  /** The errors that currently block syncing. */
  readonly failures: readonly string[];
  /** Number of deletions awaiting confirmation. */
  readonly doubted: number;
  readonly troubles: readonly FileProblem[];
}

export const trackProgress = ({ moving }: Pick<ReplicaContext, 'moving'>, progress: TransferProgress): void => {
  if (progress.bytes < progress.of) moving.set(progress.path, progress);
  else moving.delete(progress.path);
};

/** Whether a transfer is still active. It may have been abandoned for a newer version. */
const isTransferActive = (
  { records }: Replica,
  unstored: readonly PendingUpload[],
  { doing, path }: TransferProgress,
): boolean =>
  doing === 'sending'
    ? records.queuedFor(path).length > 0 || unstored.some((one) => one.path === path)
    : (records.file(path)?.writing ?? 'done') !== 'done';

const problemsMax = 100;
const pendingUploadsShownMax = 10;
export const buildRegionStatus = (context: StatusContext, nowMs: number): RegionStatus => {
  const { disk, replica } = context;
  const others = [...(context.others?.values() ?? [])].map((one) => ({ ...one, isRunning: isOnline(one, nowMs) }));
  const bytesMax = archiveBytesMax({ disk, replica });
  const unstored = listLocalPendingUploads(replica);
  return {
    ...buildRegionState(context, nowMs),
    isRunning: context.others !== undefined,
    share: context.share,
    may: isReadOnlyReplica(context) ? 'read' : 'write',
    ...(context.host && { server: { freeBytes: context.host.freeBytes, isNearlyFull: context.host.isNearlyFull } }),
    others: others.map(({ locks: _locks, uploading: _uploading, ...one }) => one),
    unstoredFiles: unstored.slice(0, pendingUploadsShownMax).map(({ path, size }) => ({ path, size })),
    versions: {
      ...replica.history.totals(),
      keptMs: retentionMsOf(replica),
      ...(bytesMax === undefined ? {} : { bytesMax }),
    },
    open: listOpenDocuments({ disk, replica }, others, nowMs),
    moving: [...(context.moving?.values() ?? [])].filter((one) => isTransferActive(replica, unstored, one)),
    failures: [...new Set(context.failures?.values())].map(simplifyErrorText),
    doubted: context.deletionGuard?.heldCount ?? 0,
    troubles: replica.records.refused(problemsMax).map((one) => ({
      ...one,
      text: explainSyncFailure(one),
      ...(remedies[one.code] === undefined ? {} : { remedy: remedies[one.code] }),
    })),
  };
};

// ── Metrics ──────────────────────────────────────────────────────────────────

const regionLabelHelp = 'region name';

export const replicationMetrics = {
  conflicts_total: {
    kind: 'counter',
    help: 'Conflicts: files that were changed concurrently on two replicas.',
    labels: { region: regionLabelHelp, strategy: ['lww', 'fork', 'function'] },
    isBare: true,
  },
  sync_events_total: {
    kind: 'counter',
    help: 'Changes that this replica has made or received.',
    labels: { region: regionLabelHelp, type: ['DELETE', 'CREATE', 'UPDATE', 'METADATA'] },
    isBare: true,
  },
  sync_failures_total: {
    kind: 'counter',
    help: 'Sync steps that failed and were retried, and changes that were rejected.',
    labels: { region: regionLabelHelp },
    isBare: true,
  },
  sync_lag_seconds: {
    kind: 'gauge',
    help: 'Replication lag: the age of the oldest change still in flight to or from this replica.',
    labels: { region: regionLabelHelp },
    isBare: true,
  },
  sync_queue_size: {
    kind: 'gauge',
    help: 'Local changes that have not been sent yet.',
    labels: { region: regionLabelHelp },
    isBare: true,
  },
} as const satisfies MetricTable;
