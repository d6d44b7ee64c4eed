/**
 * The API through which the CLI and the web UI query and control a synced folder (a replica, whose name is its
 * `region`). A running replica holds the database lock and serves requests on a Unix socket. If it is not running, the
 * client opens the database itself.
 *
 * Trade-off: each offline read request copies the database.
 */

import { rmSync } from 'node:fs';
import { isAbsolute, join, resolve } from 'node:path';
import { z } from 'zod';
import { errorText, IsochronError } from '../../protocol/errors.ts';
import { createRandom } from '../../runtime/world/random.ts';
import { StoreError } from '../../storage/errors.ts';
import { NodeTables } from '../../storage/sqlite/tables.ts';
import type { Clock } from '../../timing/clock.ts';
import { pollUntil } from '../../timing/waiting.ts';
import { NodeDisk } from '../disk/nodeDisk.ts';
import { ReplicationError } from '../messages/errors.ts';
import { privateDirName } from '../messages/paths.ts';
import { createSharedState, type ReplicaContext } from '../replica/context.ts';
import { type FolderActivity, recentActivity } from '../replica/history/activity.ts';
import type { OperationContext, RestoreContext } from '../replica/history/restoreContext.ts';
import { type RestoreResult, restoreVersions } from '../replica/history/restoring.ts';
import { indexArchive } from '../replica/history/retention.ts';
import { previewRestore, type RestorePreview } from '../replica/history/rewinding.ts';
import { previewUndo, undoDeletion } from '../replica/history/undoDeletion.ts';
import { confirmDeletions, countHeldFiles, findMassDeletion, holdsAnyOf } from '../replica/massDeletion.ts';
import { openReplica } from '../replica/replica.ts';
import { withCurrentPeers } from '../replica/stateExchange.ts';
import { buildReplicaStatus, type Conflict, type RegionStatus, type VersionView } from '../replica/status.ts';
import {
  findGroupRestore,
  listConflicts,
  listOldVersions,
  loadConflict,
  loadVersionText,
  resolveManually as resolveConflict,
} from '../replica/versionQueries.ts';
import { Yielder } from '../replica/yielder.ts';
import { listenOnSocket, requestOverSocket } from './controlSocket.ts';
import { copyDatabaseToTemp } from './databaseCopy.ts';
import type { IssuedInvitation } from './invitation.ts';
import type { RemovalResult, ShareMembers } from './members.ts';
import {
  databasePathIn,
  isReplicated,
  needsKeyRotation,
  openExclusive,
  type ReplicaConfig,
  readReplicaConfig,
} from './regionFile.ts';
import { previewExternalRestore, restoreToExternalPath } from './restoreOutside.ts';

/** A request to a replica. The `ask` field holds the request type. */
export const controlRequestSchema = z.discriminatedUnion('ask', [
  z.object({ ask: z.literal('status') }),
  /** Recent additions, changes and deletions. */
  z.object({ ask: z.literal('news') }),
  z.object({ ask: z.literal('conflicts') }),
  /** One conflict, with the text of each version. */
  z.object({ ask: z.literal('conflict'), path: z.string() }),
  /** Resolves a conflict. `take` selects the winning version, by replica name or version ID. */
  z.object({ ask: z.literal('resolve'), path: z.string(), take: z.string().optional() }),
  /** Old versions of a file, or of all files in a directory whose paths contain the words in `name`, newest first. */
  z.object({ ask: z.literal('versions'), path: z.string(), name: z.string().optional() }),
  /** The text of an old version, or of the current one. */
  z.object({ ask: z.literal('text'), path: z.string(), hash: z.string().optional() }),
  /**
   * Restores a path to its state at `atMs`. `to` is another destination, `only` selects files in a directory, and
   * `removeLater` archives the files that were created after that time. `deleted` skips the paths that exist.
   */
  z.object({
    ask: z.literal('restore'),
    path: z.string(),
    atMs: z.number(),
    to: z.string().optional(),
    only: z.array(z.string()).optional(),
    removeLater: z.boolean().optional(),
    deleted: z.boolean().optional(),
    plan: z.object({ writes: z.string(), removals: z.string() }).optional(),
  }),
  /** A dry run of `restore`. */
  z.object({
    ask: z.literal('preview'),
    path: z.string(),
    atMs: z.number(),
    to: z.string().optional(),
    deleted: z.boolean().optional(),
  }),
  /** Restores the files that changed together with `newest`, among the versions below `path`. */
  z.object({
    ask: z.literal('restoreGroup'),
    path: z.string(),
    newest: z.object({ path: z.string(), untilMs: z.number() }),
  }),
  /** Confirms the mass deletion with this ID. Without one, it confirms the current one and the loss of hidden files. */
  z.object({ ask: z.literal('allowDeletions'), id: z.string().optional() }),
  /** Restores the files of a mass deletion that lie below `path`. */
  z.object({ ask: z.literal('undoDeletion'), id: z.string(), path: z.string() }),
  /** A dry run of `undoDeletion`. */
  z.object({ ask: z.literal('previewUndo'), id: z.string(), path: z.string() }),
  /** The members of the sync group. This request and the following ones contact the server. */
  z.object({ ask: z.literal('people') }),
  z.object({ ask: z.literal('invite'), region: z.string().optional(), mayOnlyRead: z.boolean().optional() }),
  z.object({ ask: z.literal('remove'), region: z.string() }),
]);
export type ControlRequest = z.input<typeof controlRequestSchema>;

export interface ControlReplies {
  readonly status: RegionStatus;
  /** The feed of recent file changes. */
  readonly news: readonly FolderActivity[];
  readonly conflicts: readonly Conflict[];
  readonly conflict: Conflict;
  readonly resolve: { readonly path: string; readonly region: string };
  readonly versions: readonly VersionView[];
  readonly text: { readonly text?: string; readonly hash?: string };
  readonly restore: RestoreResult;
  readonly preview: RestorePreview;
  readonly restoreGroup: RestoreResult;
  readonly undoDeletion: RestoreResult;
  readonly previewUndo: RestorePreview;
  readonly allowDeletions: { readonly deletions: number };
  readonly people: ShareMembers;
  readonly invite: IssuedInvitation;
  readonly remove: RemovalResult;
}

/** The request types that change nothing. */
export const readOnlyRequests: readonly ControlRequest['ask'][] = [
  'status',
  'news',
  'conflicts',
  'conflict',
  'versions',
  'text',
  'preview',
  'previewUndo',
  'people',
];

type HandlerContext = Pick<ReplicaContext, 'replica' | 'share'> & Partial<ReplicaContext>;

interface RequestContext extends OperationContext {
  readonly folder: string;
  /** Called when a request has changed something, or needs data from other replicas. */
  readonly onChanged: () => void;
}

type Handler<Q extends ControlRequest['ask']> = (
  replicaContext: HandlerContext,
  request: Extract<ControlRequest, { readonly ask: Q }>,
  context: RequestContext,
) => ControlReplies[Q] | Promise<ControlReplies[Q]>;

/** @throws ReplicationError */
const requireDisk = ({ disk, ...replicaContext }: HandlerContext): RestoreContext => {
  if (disk === undefined) throw new ReplicationError('FOLDER_AWAY', 'this replica has no folder');
  return { ...replicaContext, disk };
};

/** Whether a restore's destination is outside the synced folder. Only such destinations are given as absolute paths. */
const isOutsideFolder = ({ to = '' }: { readonly to?: string | undefined }): boolean => isAbsolute(to);

/** How long the reply to a restore waits for the scan that updates a mass deletion. */
const rescanTimeoutMs = 30_000;
const rescanPollMs = 200;

/** Runs a restore. If it has brought back held files, the reply waits until the status shows that. */
const runRestore = async <Request>(
  restore: (context: RestoreContext, request: Request, operation: OperationContext) => Promise<RestoreResult>,
  replicaContext: HandlerContext,
  request: Request,
  context: RequestContext,
): Promise<RestoreResult> => {
  const { peers, replica } = replicaContext;
  const restoreContext = { ...requireDisk(replicaContext), publishMissingBlobs: context.onChanged };
  const result = await restore(restoreContext, request, context);
  const isHoldCurrent = (): boolean => !holdsAnyOf(replica, result.restored);
  if (peers !== undefined && !isHoldCurrent()) {
    context.onChanged();
    await pollUntil(context.clock, isHoldCurrent, { intervalMs: rescanPollMs, timeoutMs: rescanTimeoutMs });
  }
  return result;
};

const handlers: { readonly [Q in ControlRequest['ask']]: Handler<Q> } = {
  status: async (replicaContext, _request, { clock, folder }) => ({
    ...buildReplicaStatus(await withCurrentPeers(replicaContext, clock), clock.now()),
    ...(isReplicated(folder) && needsKeyRotation(readReplicaConfig(folder)) && { needsKeyRotation: true }),
  }),
  news: ({ replica }) => recentActivity(replica),
  conflicts: ({ disk, replica }) => listConflicts(replica, disk),
  conflict: (replicaContext, { path }) => loadConflict(requireDisk(replicaContext), path),
  resolve: async ({ replica }, { path, take: winnerReplicaOrVersionId }) => ({
    path,
    region: (await resolveConflict(replica, path, winnerReplicaOrVersionId)).region,
  }),
  versions: (replicaContext, { name, path }, { clock }) =>
    listOldVersions(requireDisk(replicaContext), clock, path, name),
  text: (replicaContext, { hash, path }) => loadVersionText(requireDisk(replicaContext), path, hash),
  restore: (replicaContext, request, context) =>
    runRestore(isOutsideFolder(request) ? restoreToExternalPath : restoreVersions, replicaContext, request, context),
  restoreGroup: (replicaContext, { newest, path }, context) =>
    runRestore(restoreVersions, replicaContext, findGroupRestore(replicaContext.replica, path, newest), context),
  undoDeletion: (replicaContext, request, context) => runRestore(undoDeletion, replicaContext, request, context),
  previewUndo: (replicaContext, request, context) => previewUndo(requireDisk(replicaContext), request, context),
  preview: (replicaContext, request, context) =>
    (isOutsideFolder(request) ? previewExternalRestore : previewRestore)(requireDisk(replicaContext), request, context),
  allowDeletions: async ({ allowDeletions, replica }, { id }) => {
    const deletions = countHeldFiles(replica);
    await allowDeletions?.(id);
    return { deletions };
  },
  people: async (replicaContext, _request, context) => {
    const { coordinator, replicaConfig, fetchMembers } = await loadMembershipModules(replicaContext, context);
    return fetchMembers(coordinator, replicaConfig, context.clock);
  },
  invite: async (replicaContext, { mayOnlyRead: isReadOnly, region }, context) => {
    const { coordinator, issueInvitation, replicaConfig } = await loadMembershipModules(replicaContext, context);
    return issueInvitation(coordinator, replicaConfig, { region, may: isReadOnly ? 'read' : 'write' }, createRandom());
  },
  remove: async (replicaContext, { region }, context) => {
    const { coordinator, replicaConfig, removeRegion } = await loadMembershipModules(replicaContext, context);
    return removeRegion(coordinator, replicaConfig, region, context.clock);
  },
};

/**
 * Lazily loads the modules that depend on NATS.
 * @throws ReplicationError if the replica is not running
 */
const loadMembershipModules = async ({ coordinator }: HandlerContext, { folder }: RequestContext) => {
  if (coordinator === undefined)
    throw new ReplicationError('FOLDER_AWAY', 'this folder is not being synced right now: start it first');
  const [{ issueInvitation }, members] = await Promise.all([import('./invitation.ts'), import('./members.ts')]);
  return { coordinator, issueInvitation, replicaConfig: readReplicaConfig(folder), ...members };
};

const dispatchRequest = (replicaContext: HandlerContext, request: ControlRequest, context: RequestContext): unknown =>
  (handlers[request.ask] as Handler<ControlRequest['ask']>)(replicaContext, request as never, context);

// ── Server side, in the replica's process

/** Serves requests until the signal aborts. */
export const serveControlApi = async (
  folder: string,
  replicaContext: HandlerContext,
  options: Omit<RequestContext, 'folder'>,
): Promise<void> => {
  const context = { ...options, folder };
  // Remove the directory that version 0.2 used for file-based requests.
  rmSync(join(folder, privateDirName, 'questions'), { recursive: true, force: true });
  await listenOnSocket(
    folder,
    async (line) => JSON.stringify(await handleRequestLine(replicaContext, line, context)),
    context,
  );
};

interface Reply {
  readonly answer?: unknown;
  readonly error?: { readonly code: string; readonly status: number; readonly message: string };
}

const handleRequestLine = async (
  replicaContext: HandlerContext,
  text: string,
  context: RequestContext,
): Promise<Reply> => {
  try {
    const request = controlRequestSchema.parse(JSON.parse(text));
    const result = await dispatchRequest(replicaContext, request, context);
    if (!readOnlyRequests.includes(request.ask)) context.onChanged();
    return { answer: result };
  } catch (error) {
    const { code, status } = error instanceof IsochronError ? error : { code: 'INTERNAL', status: 500 };
    return { error: { code, status, message: errorText(error) } };
  }
};

// ── Client side

/**
 * How long the client retries while a replica is starting. A replica locks its database before it listens on the
 * socket.
 */
const startupTimeoutMs = 5_000;
const retryMs = 50;

/**
 * Sends a request to the running replica, or serves it from the database if none is running.
 * @throws FileError, StoreError, ReplicationError
 */
export const callReplica = async <Q extends ControlRequest>(
  folderPath: string,
  request: Q,
  { clock }: { readonly clock: Clock },
): Promise<ControlReplies[Q['ask']]> => {
  const folder = resolve(folderPath);
  const replicaConfig = readReplicaConfig(folder);
  let lockError: StoreError | undefined;
  const tryRequest = async (): Promise<Reply | undefined> => {
    const text = await requestOverSocket(folder, JSON.stringify(request));
    if (text !== undefined) return JSON.parse(text);
    try {
      return { answer: await queryDatabase(folder, replicaConfig, request, clock) };
    } catch (error) {
      if (!(error instanceof StoreError) || error.code !== 'STORE_LOCKED') throw error;
      lockError = error;
      return undefined;
    }
  };
  const reply = await pollUntil(clock, tryRequest, { intervalMs: retryMs, timeoutMs: startupTimeoutMs });
  if (reply === undefined) throw lockError;
  if (reply.error !== undefined) throw new IsochronError(reply.error.code, reply.error.status, reply.error.message);
  return reply.answer as ControlReplies[Q['ask']];
};

const restoreRequests: readonly ControlRequest['ask'][] = [
  'restore',
  'preview',
  'restoreGroup',
  'undoDeletion',
  'previewUndo',
];

const queryDatabase = async (
  folder: string,
  replicaConfig: ReplicaConfig,
  request: ControlRequest,
  clock: Clock,
): Promise<unknown> => {
  const isReadOnly = readOnlyRequests.includes(request.ask) || (request.ask === 'restore' && isOutsideFolder(request));
  const tempDir = isReadOnly ? copyDatabaseToTemp(folder) : undefined;
  const tables = new NodeTables(databasePathIn(tempDir ?? folder), clock);
  try {
    const replica = openExclusive(folder, () => openReplica(replicaConfig.region, tables.open, clock));
    const disk = new NodeDisk(folder, { history: replica.history, isReadOnly });
    const { signal } = new AbortController();
    await indexArchive({ disk, replica }, new Yielder(clock, signal));
    const localContext = {
      replica,
      disk,
      share: replicaConfig.share,
      strategy: 'lww',
      ...createSharedState(),
    } as const;
    const scan = async (): Promise<void> => {
      const { scanStoppedReplica } = await import('../replica/scanning.ts');
      const { createLocalWorld } = await import('./localWorld.ts');
      await scanStoppedReplica(createLocalWorld(clock), localContext, signal);
    };
    const allowDeletions = (id: string | undefined): Promise<void> => {
      // Only a running replica knows which files a missing disk or a link hides.
      if (id === undefined && findMassDeletion(replica) === undefined)
        throw new ReplicationError('FOLDER_AWAY', 'this folder is stopped and holds no mass deletion; start it first');
      confirmDeletions(localContext, id);
      return scan();
    };
    const isRestore = restoreRequests.includes(request.ask);
    // The history must include the changes that were made since the replica stopped.
    if (isRestore) await scan();
    const context = { clock, signal, folder, onChanged: () => undefined };
    const reply = await dispatchRequest(
      { replica, disk, share: replicaConfig.share, allowDeletions },
      request,
      context,
    );
    // The status must no longer offer a mass deletion whose files are back.
    if (isRestore && !isReadOnly && countHeldFiles(replica) > 0) await scan();
    return reply;
  } finally {
    tables.close();
    if (tempDir !== undefined) rmSync(tempDir, { recursive: true, force: true });
  }
};
