/**
 * Advisory locking: warns users that a colleague has a document open.
 *
 * Lock files are not synced as normal files. They would conflict, clutter the history, and lock a document indefinitely
 * when a laptop is suspended. Instead, each replica lists its locks in its published state. The others create copies
 * next to the document, so that the office application shows its own warning. The copies are removed when the document
 * is closed, the application crashes, or the machine has been offline for a day.
 */
import { encodeCbor } from '../../bus/codec.ts';
import { fromBase64, toBase64 } from '../../protocol/bytes.ts';
import type { ActorWorld } from '../../runtime/core/definition/define.ts';
import type { World } from '../../runtime/world/world.ts';
import { signBody } from '../messages/change.ts';
import { hashOf } from '../messages/content.ts';
import { parseLockOwner } from '../messages/lockFiles.ts';
import { joinPath, parentOf } from '../messages/paths.ts';
import type { OpenDocumentLock, ReplicaState } from '../messages/regionState.ts';
import type { FolderContext, ReplicaContext } from './context.ts';

/** An open document, as shown to users. */
export interface OpenDocument {
  readonly path: string;
  /** The replica on which the document is open. */
  readonly region: string;
  /** The user name configured in the application, or empty if unknown. */
  readonly by: string;
  readonly sinceMs: number;
  /**
   * `left` means that the application exited without releasing the lock. `silent` means that the machine is offline.
   */
  readonly state: 'open' | 'left' | 'silent';
}

/** Maximum number of open documents that a replica publishes. */
const openDocumentsMax = 100;
/**
 * Metadata key for the hashes of the lock file copies, by path. A lock file with any other content belongs to a local
 * application.
 */
const mirroredLocksKey = 'lockCopies';
type MirroredLockHashes = Readonly<Record<string, string>>;

/** `disk` is undefined for a replica without a folder, which has no open documents. */
type LockContext = Pick<ReplicaContext, 'replica' | 'disk'>;

/** Returns the documents that are open on this machine. */
export const listLocalLocks = ({ disk, replica }: LockContext, nowMs: number): readonly OpenDocumentLock[] => {
  const mirroredLockHashes = (replica.records.metadata(mirroredLocksKey) ?? {}) as MirroredLockHashes;
  return (disk?.locks.list(nowMs) ?? [])
    .filter(({ data, document, name }) => mirroredLockHashes[joinPath(parentOf(document), name)] !== hashOf(data))
    .filter(({ document }) => disk?.isIgnored(document) === false)
    .slice(0, openDocumentsMax)
    .map(({ data, document, isStale, name, sinceMs }) => ({
      path: document,
      lock: name,
      data: toBase64(data),
      sinceMs,
      ...(isStale ? { isLeft: isStale } : {}),
    }));
};

/** Prompts the other replicas to reload this replica's state. */
export const announceStateChange = async (
  { identity }: Pick<World, 'identity'>,
  { coordinator, replica: { region }, share }: ReplicaContext,
) => {
  const message = signBody(share, region, encodeCbor([]), (bytes) => identity.sign(bytes));
  await coordinator.announce?.(region, message);
};

const dayMs = 86_400_000;

/** Mirrors the other replicas' lock files into this folder. */
export const mirrorRemoteLocks = ({ clock }: ActorWorld, context: FolderContext): Promise<void> => {
  const activePeers = [...context.peers.values()].filter(({ atMs }) => atMs > clock.now() - dayMs);
  return mirrorLocks(
    context,
    activePeers.flatMap((peer) => peer.locks ?? []).filter(({ isLeft: isStale }) => isStale !== true),
  );
};

/**
 * Creates and removes lock file copies so that they match `remoteLocks`. Lock files of local applications are left
 * alone.
 */
export const mirrorLocks = async (
  { disk, replica }: Pick<FolderContext, 'disk' | 'replica'>,
  remoteLocks: readonly OpenDocumentLock[],
): Promise<void> => {
  const { records, tables } = replica;
  const previousHashes = (records.metadata(mirroredLocksKey) ?? {}) as MirroredLockHashes;
  const mirroredLocks = new Map(
    remoteLocks
      .filter(({ path }) => disk.stat(path)?.kind === 'file' && !disk.isIgnored(path))
      .map(({ data, lock, path }) => [joinPath(parentOf(path), lock), fromBase64(data)]),
  );
  const currentHashes = Object.fromEntries([...mirroredLocks].map(([path, data]) => [path, hashOf(data)]));
  for (const [path, hash] of Object.entries(previousHashes)) {
    const existingContent = currentHashes[path] === hash ? undefined : disk.locks.read(path);
    if (existingContent !== undefined && hashOf(existingContent) === hash) disk.locks.remove(path);
  }
  // Record the copies before creating them, so that after a crash they are not mistaken for local locks.
  if (JSON.stringify(previousHashes) !== JSON.stringify(currentHashes))
    await tables.write(() => records.setMetadata(mirroredLocksKey, currentHashes));
  for (const [path, data] of mirroredLocks) if (disk.locks.read(path) === undefined) disk.locks.put(path, data);
};

export const listOpenDocuments = (
  context: LockContext,
  peers: readonly (ReplicaState & { readonly isRunning: boolean })[],
  nowMs: number,
): readonly OpenDocument[] => {
  const documents = [
    ...listLocalLocks(context, nowMs).map((lock) => toOpenDocument(lock, context.replica.region, { isRunning: true })),
    ...peers.flatMap(({ isRunning, locks = [], region }) =>
      locks.map((lock) => toOpenDocument(lock, region, { isRunning })),
    ),
  ];
  // Remove duplicates, because some applications write two lock files for one document.
  const isFirstOccurrence = (document: OpenDocument, index: number): boolean =>
    documents.findIndex(({ path, region }) => path === document.path && region === document.region) === index;
  return documents.filter(isFirstOccurrence);
};

const documentState = (isStale: boolean, isRunning: boolean): OpenDocument['state'] => {
  if (isStale) return 'left';
  return isRunning ? 'open' : 'silent';
};

const toOpenDocument = (
  { data, isLeft: isStale, lock, path, sinceMs }: OpenDocumentLock,
  region: string,
  { isRunning }: { readonly isRunning: boolean },
): OpenDocument => ({
  path,
  region,
  sinceMs,
  by: parseLockOwner(lock, fromBase64(data)).userName,
  state: documentState(isStale === true, isRunning),
});
