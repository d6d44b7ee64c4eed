/**
 * The local control API of a synced folder. A running replica holds the database lock and serves requests on a Unix
 * socket. If no replica is running, the client opens the database itself.
 *
 * Trade-off: each offline read request copies the database.
 */
import {
  chmodSync,
  copyFileSync,
  existsSync,
  lstatSync,
  mkdirSync,
  mkdtempSync,
  realpathSync,
  rmSync,
  statSync,
} from 'node:fs';
import { connect, createServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { isAbsolute, join, resolve } from 'node:path';
import { z } from 'zod';
import { FileError, isAccessDenied } from '../../cluster/errors.ts';
import { utf8 } from '../../protocol/bytes.ts';
import { errorText, IsochronError } from '../../protocol/errors.ts';
import { createRandom } from '../../runtime/world/random.ts';
import { StoreError } from '../../storage/errors.ts';
import { NodeTables } from '../../storage/sqlite/tables.ts';
import type { Clock } from '../../timing/clock.ts';
import { every, sleepUnlessAborted } from '../../timing/waiting.ts';
import { NodeDisk } from '../disk/nodeDisk.ts';
import { hashOf } from '../messages/change.ts';
import { ReplicationError } from '../messages/errors.ts';
import { privateDirName } from '../messages/paths.ts';
import { isDiskFull, Yielder } from '../replica/disk.ts';
import { type FolderActivity, recentActivity } from '../replica/history/activity.ts';
import { type RestoreResult, restoreVersions } from '../replica/history/restoring.ts';
import { indexArchive } from '../replica/history/retention.ts';
import {
  previewRestore,
  type RestoreContext,
  type RestorePreview,
  type TaskContext,
} from '../replica/history/rewinding.ts';
import { regionDatabaseName } from '../replica/records.ts';
import { openReplica } from '../replica/replica.ts';
import type { ReplicaContext } from '../replica/site.ts';
import {
  buildRegionStatus,
  type Conflict,
  listConflicts,
  listOldVersions,
  loadConflict,
  loadVersionText,
  type RegionStatus,
  resolveManually as resolveConflict,
  type VersionView,
} from '../replica/status.ts';
import type { IssuedInvitation } from './invitation.ts';
import type { RemovalResult, ShareMembers } from './members.ts';
import { databasePathIn, openExclusive, type RegionFile, readRegionFile } from './regionFile.ts';
import { previewOutside, restoreOutside } from './restoreOutside.ts';

export const controlRequestSchema = z.discriminatedUnion('ask', [
  z.object({ ask: z.literal('status') }),
  /** Recent additions, changes and deletions. */
  z.object({ ask: z.literal('news') }),
  z.object({ ask: z.literal('conflicts') }),
  /** One conflict, with the text of each version. */
  z.object({ ask: z.literal('conflict'), path: z.string() }),
  z.object({ ask: z.literal('resolve'), path: z.string(), take: z.string().optional() }),
  /** Old versions of a file, or of all files in a directory whose paths contain the words in `name`, newest first. */
  z.object({ ask: z.literal('versions'), path: z.string(), name: z.string().optional() }),
  /** The text of an old version, or of the current one. */
  z.object({ ask: z.literal('text'), path: z.string(), hash: z.string().optional() }),
  z.object({
    ask: z.literal('restore'),
    path: z.string(),
    atMs: z.number(),
    to: z.string().optional(),
    only: z.array(z.string()).optional(),
    removeLater: z.boolean().optional(),
  }),
  /** A dry run of `restore`. */
  z.object({ ask: z.literal('preview'), path: z.string(), atMs: z.number(), to: z.string().optional() }),
  z.object({ ask: z.literal('allowDeletions') }),
  /** The members of the share. This request and the following ones contact the server. */
  z.object({ ask: z.literal('people') }),
  z.object({ ask: z.literal('invite'), region: z.string().optional(), mayOnlyRead: z.boolean().optional() }),
  z.object({ ask: z.literal('remove'), region: z.string() }),
]);
export type ControlRequest = z.input<typeof controlRequestSchema>;

export interface ControlReplies {
  readonly status: RegionStatus;
  readonly news: readonly FolderActivity[];
  readonly conflicts: readonly Conflict[];
  readonly conflict: Conflict;
  readonly resolve: { readonly path: string; readonly region: string };
  readonly versions: readonly VersionView[];
  readonly text: { readonly text?: string };
  readonly restore: RestoreResult;
  readonly preview: RestorePreview;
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
  'people',
];

type HandlerContext = Pick<ReplicaContext, 'replica' | 'share'> & Partial<ReplicaContext>;

interface RequestContext extends TaskContext {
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

/** Whether the destination is outside the synced folder. A destination inside it is given as a relative path. */
const isOutsideFolder = ({ to = '' }: { readonly to?: string | undefined }): boolean => isAbsolute(to);

const handlers: { readonly [Q in ControlRequest['ask']]: Handler<Q> } = {
  status: (replicaContext, _request, { clock }) => buildRegionStatus(replicaContext, clock.now()),
  news: ({ replica }) => recentActivity(replica),
  conflicts: ({ replica }) => listConflicts(replica),
  conflict: (replicaContext, { path }) => loadConflict(requireDisk(replicaContext), path),
  resolve: async ({ replica }, { path, take }) => ({
    path,
    region: (await resolveConflict(replica, path, take)).region,
  }),
  versions: ({ replica }, { name, path }) => listOldVersions(replica, path, name),
  text: (replicaContext, { hash, path }) => loadVersionText(requireDisk(replicaContext), path, hash),
  restore: (replicaContext, request, context) =>
    (isOutsideFolder(request) ? restoreOutside : restoreVersions)(
      { ...requireDisk(replicaContext), publishRequests: context.onChanged },
      request,
      context,
    ),
  preview: (replicaContext, request, context) =>
    (isOutsideFolder(request) ? previewOutside : previewRestore)(requireDisk(replicaContext), request, context),
  allowDeletions: async ({ allowDeletions, others }) => {
    if (others === undefined)
      throw new ReplicationError(
        'FOLDER_AWAY',
        'this folder is not being synced right now; start it with --allow-deletions',
      );
    return { deletions: (await allowDeletions?.()) ?? 0 };
  },
  people: async (replicaContext, _request, context) => {
    const { coordinator, own, fetchMembers } = await loadMembershipModules(replicaContext, context);
    return fetchMembers(coordinator, own, context.clock);
  },
  invite: async (replicaContext, { mayOnlyRead, region }, context) => {
    const { coordinator, issueInvitation, own } = await loadMembershipModules(replicaContext, context);
    return issueInvitation(coordinator, own, { region, may: mayOnlyRead ? 'read' : 'write' }, createRandom());
  },
  remove: async (replicaContext, { region }, context) => {
    const { coordinator, own, removeRegion } = await loadMembershipModules(replicaContext, context);
    return removeRegion(coordinator, own, region, context.clock);
  },
};

/**
 * Lazily loads the modules that depend on NATS.
 * @throws ReplicationError if the replica is not running
 */
const loadMembershipModules = async ({ coordinator }: HandlerContext, { folder }: RequestContext) => {
  if (coordinator === undefined)
    throw new ReplicationError('FOLDER_AWAY', 'this folder is not being synced right now: start it first');
  const [{ issueInvitation }, people] = await Promise.all([import('./invitation.ts'), import('./members.ts')]);
  return { coordinator, issueInvitation, own: readRegionFile(folder), ...people };
};

const dispatchRequest = (replicaContext: HandlerContext, request: ControlRequest, context: RequestContext): unknown =>
  (handlers[request.ask] as Handler<ControlRequest['ask']>)(replicaContext, request as never, context);

// ── Server side, in the replica's process

/** Serves requests until the signal aborts. */
export const serveControlApi = async (
  folder: string,
  replicaContext: HandlerContext,
  others: Omit<RequestContext, 'folder'>,
): Promise<void> => {
  const context = { ...others, folder };
  // Remove the directory that an older release used for file-based requests.
  rmSync(join(folder, privateDirName, 'questions'), { recursive: true, force: true });
  await listenOnSocket(folder, async (line) => JSON.stringify(await replyTo(replicaContext, line, context)), context);
};

interface Reply {
  readonly answer?: unknown;
  readonly error?: { readonly code: string; readonly status: number; readonly message: string };
}

const replyTo = async (replicaContext: HandlerContext, text: string, context: RequestContext): Promise<Reply> => {
  try {
    const request = controlRequestSchema.parse(JSON.parse(text));
    const found = await dispatchRequest(replicaContext, request, context);
    if (!readOnlyRequests.includes(request.ask)) context.onChanged();
    return { answer: found };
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
  at: string,
  request: Q,
  { clock }: { readonly clock: Clock },
): Promise<ControlReplies[Q['ask']]> => {
  const folder = resolve(at);
  const regionFile = readRegionFile(folder);
  const endMs = clock.elapsed() + startupTimeoutMs;
  for (;;) {
    const text = await requestOverSocket(folder, JSON.stringify(request));
    const reply: Reply | undefined = text === undefined ? undefined : JSON.parse(text);
    if (reply?.error !== undefined) throw new IsochronError(reply.error.code, reply.error.status, reply.error.message);
    if (reply !== undefined) return reply.answer as ControlReplies[Q['ask']];
    try {
      return (await queryDatabase(folder, regionFile, request, clock)) as ControlReplies[Q['ask']];
    } catch (error) {
      if (!(error instanceof StoreError) || error.code !== 'STORE_LOCKED' || clock.elapsed() > endMs) throw error;
      await sleepUnlessAborted(clock, retryMs, new AbortController().signal);
    }
  }
};

const queryDatabase = async (
  folder: string,
  regionFile: RegionFile,
  request: ControlRequest,
  clock: Clock,
): Promise<unknown> => {
  const copy = readOnlyRequests.includes(request.ask) ? copyDatabaseToTemp(folder) : undefined;
  const tables = new NodeTables(databasePathIn(copy ?? folder), clock);
  try {
    const replica = openExclusive(folder, () => openReplica(regionFile.region, tables.open, clock));
    const disk = new NodeDisk(folder, { history: replica.history, isReadOnly: copy !== undefined });
    const { signal } = new AbortController();
    await indexArchive({ disk, replica }, new Yielder(clock, signal));
    const context = { clock, signal, folder, onChanged: () => undefined };
    return await dispatchRequest({ replica, disk, share: regionFile.share }, request, context);
  } finally {
    tables.close();
    if (copy !== undefined) rmSync(copy, { recursive: true, force: true });
  }
};

/**
 * Copies the database to a temporary directory for reading, even while a replica is running. This works on a full or
 * read-only disk and never blocks a replica from starting.
 */
export const copyDatabaseToTemp = (folder: string): string => {
  let failure: unknown;
  for (const dir of tempDirs)
    try {
      return copyDatabaseInto(folder, mkdtempSync(join(dir, 'isochron-ask-')));
    } catch (error) {
      if (!isDiskFull(error)) throw error;
      failure = error;
    }
  throw failure;
};

/**
 * Candidate temporary directories. The default one may be on the same full disk, so Linux falls back to shared memory.
 */
const tempDirs = [tmpdir(), '/dev/shm'].filter((dir, at) => at === 0 || existsSync(dir));

const copyDatabaseInto = (folder: string, copy: string): string => {
  const from = databasePathIn(folder)(regionDatabaseName);
  const to = databasePathIn(copy)(regionDatabaseName);
  const state = (): string =>
    databaseSuffixes
      .map((end) => statSync(`${from}${end}`, { bigint: true, throwIfNoEntry: false }))
      .map((one) => `${one?.size} ${one?.mtimeNs}`)
      .join();
  try {
    mkdirSync(join(copy, privateDirName));
    for (let before = ''; before !== state(); ) {
      before = state();
      for (const end of databaseSuffixes) {
        rmSync(`${to}${end}`, { force: true });
        if (existsSync(`${from}${end}`)) copyFileSync(`${from}${end}`, `${to}${end}`);
      }
    }
    return copy;
  } catch (error) {
    rmSync(copy, { recursive: true, force: true });
    throw error;
  }
};

/** Suffixes of the database file and of the journals that a killed process may have left. */
const databaseSuffixes = ['', '-wal', '-journal'];

// ── Socket transport: one request line and one reply line

/** Maximum length of a socket path: 103 bytes on macOS and 107 on Linux. */
const socketPathBytesMax = 103;
const nameChars = 24;
const ownerOnlyMode = 0o600;
const isWindows = process.platform === 'win32';

/**
 * Returns the candidate socket paths. The first is inside the folder. The second is a fallback for when that path is
 * too long or the file system has no sockets (exFAT). It is in the temporary directory, and its name is derived from
 * the replica's secret key.
 */
const candidateSocketPaths = (folder: string): readonly string[] => {
  const { key } = readRegionFile(folder);
  const name = `isochron-${hashOf(utf8(`${key} ${realpathSync(folder)}`)).slice(0, nameChars)}`;
  if (isWindows) return [`\\\\.\\pipe\\${name}`];
  return [join(folder, privateDirName, 'socket'), join(tmpdir(), name)].filter(
    (at) => utf8(at).length <= socketPathBytesMax,
  );
};

/** While a request is being handled, the server sends spaces at this interval as a keepalive. */
const keepAliveMs = 1_000;
const replyTimeoutMs = 10_000;

/**
 * Listens until the signal aborts. The caller must hold the database lock, which proves that any existing socket is
 * stale.
 */
const listenOnSocket = async (
  folder: string,
  answer: (line: string) => Promise<string>,
  { clock, signal }: { readonly clock: Clock; readonly signal: AbortSignal },
): Promise<void> => {
  const sockets = new Set<Socket>();
  const serve = (socket: Socket): void => {
    const closed = new AbortController();
    sockets.add(socket);
    socket
      .on('error', () => socket.destroy())
      .on('close', () => {
        sockets.delete(socket);
        closed.abort();
      });
    let line = '';
    socket.setEncoding('utf8').on('data', async (part: string) => {
      line += part;
      if (!line.endsWith('\n')) return;
      every(clock, keepAliveMs, () => void socket.write(' '), closed.signal);
      socket.end(`${await answer(line)}\n`);
    });
  };
  signal.addEventListener('abort', () => sockets.forEach((one) => void one.destroy()), { once: true });
  let failure: unknown;
  for (const address of candidateSocketPaths(folder))
    try {
      return await listen(address, serve, signal);
    } catch (error) {
      failure = error;
    }
  throw failure;
};

const listen = (address: string, serve: (socket: Socket) => void, signal: AbortSignal): Promise<void> =>
  new Promise((done, fail) => {
    if (!isWindows) rmSync(address, { force: true });
    const server = createServer(serve).on('error', fail);
    server.listen(address, done);
    if (!isWindows && existsSync(address)) chmodSync(address, ownerOnlyMode);
    signal.addEventListener('abort', () => void server.close(), { once: true });
  });

/**
 * Sends a request line and returns the reply, or undefined if no replica is running.
 * @throws FileError if the replica does not respond
 */
const requestOverSocket = async (folder: string, line: string): Promise<string | undefined> => {
  for (const address of candidateSocketPaths(folder).filter((one) => isTrustedSocket(one, folder))) {
    const socket = connect(address);
    const timeoutError = new FileError(folder, '', 'the process syncing this folder is not responding');
    socket.setTimeout(replyTimeoutMs, () => void socket.destroy(timeoutError));
    try {
      socket.write(`${line}\n`);
      let answer = '';
      for await (const part of socket.setEncoding('utf8')) answer += part;
      // An incomplete reply means that the replica stopped during the request.
      if (answer.endsWith('\n')) return answer;
    } catch (error) {
      if (error === timeoutError || isAccessDenied(error)) throw error;
    } finally {
      socket.destroy();
    }
  }
  return undefined;
};

/** Checks the socket's owner, because any user can create a socket in the temporary directory. */
const isTrustedSocket = (address: string, folder: string): boolean => {
  if (isWindows) return true;
  const owner = lstatSync(address, { throwIfNoEntry: false })?.uid;
  return owner !== undefined && [0, statSync(join(folder, privateDirName)).uid].includes(owner);
};
