/** Finds the content of an old version: on this disk, on the server, or in the archive of another replica. */
import { errorText } from '../../../protocol/errors.ts';
import { delay } from '../../../timing/waiting.ts';
import type { FileMetadata } from '../../messages/change.ts';
import { decodePieceList, hashOf, pieceBytes } from '../../messages/content.ts';
import { simplifyErrorText } from '../../messages/errors.ts';
import { type ReadPart, readAndHash, tryRead } from '../disk.ts';
import type { Replica } from '../replica.ts';
import { findMovedPath } from '../selectionExits.ts';
import { Yielder } from '../yielder.ts';
import type { OperationContext, RestoreContext } from './restoreContext.ts';

/** Returns the places on this machine that should have some content. The caller must verify the hash. */
export const locateContent = ({ history, records }: Replica, { data, hash, path, size }: FileMetadata) => {
  const record = records.file(path);
  const currentData = record?.versions.find(({ file }) => file.hash === hash)?.file.data;
  return {
    data: data ?? currentData ?? history.timeline.findContent(hash),
    archivedName: history.findByContent(hash)?.name,
    currentPath: record?.disk?.hash === hash ? path : records.findByContent(hash, size)?.path,
  };
};

/** Returns the path of a file that was moved out of the selection, if it still has its size. */
export const findMovedCopy = (
  { disk, replica }: Pick<RestoreContext, 'disk' | 'replica'>,
  { path, size }: FileMetadata,
): string | undefined => {
  const movedPath = findMovedPath(replica, path);
  const entry = movedPath === undefined ? undefined : disk.stat(movedPath);
  return entry?.kind === 'file' && entry.size === size ? movedPath : undefined;
};

/** Returns readers for the local copies of some content. */
export const findLocalReaders = ({ disk, replica }: RestoreContext, file: FileMetadata): readonly ReadPart[] => {
  const { archivedName, currentPath, data } = locateContent(replica, file);
  const sources: ReadPart[] = [];
  if (data !== undefined) sources.push(() => data);
  if (archivedName !== undefined) sources.push((offset, length) => disk.readArchived(archivedName, offset, length));
  if (currentPath !== undefined && disk.stat(currentPath)?.kind === 'file')
    sources.push((offset, length) => disk.read(currentPath, offset, length));
  const movedPath = sources.length === 0 ? findMovedCopy({ disk, replica }, file) : undefined;
  if (movedPath !== undefined) sources.push((offset, length) => disk.read(movedPath, offset, length));
  return sources;
};

/** Whether a version's content must come from another machine. */
const isElsewhere = (context: RestoreContext, file: FileMetadata): boolean =>
  file.kind === 'file' && findLocalReaders(context, file).length === 0;

/** Maximum size of a file that is displayed. */
const displayBytesMax = 1_048_576;

/** Loads content for display, from the local disk or the server. */
export const loadContent = async (context: RestoreContext, file: FileMetadata): Promise<Uint8Array | undefined> => {
  if (file.kind !== 'file' || file.size > displayBytesMax) return undefined;
  const matchesHash = (content: Uint8Array | undefined): boolean =>
    content !== undefined && hashOf(content) === file.hash;
  const localContent = findLocalReaders(context, file)
    .map((read) => tryRead(() => read(0, file.size)))
    .find(matchesHash);
  if (localContent !== undefined) return localContent;
  // If the server is unreachable, the version is displayed without its content.
  const serverContent = await context.coordinator?.loadBlob(file.hash).catch(() => undefined);
  return matchesHash(serverContent) ? serverContent : undefined;
};

/** Timeout for another replica to supply missing content. Each replica checks for requests at least every 30 s. */
const peerUploadTimeoutMs = 75_000;
const retryMs = 1_000;

export type WritePiece = (offset: number, piece: Uint8Array) => Promise<void>;

/** Reads the contents for one restore. */
export class OldContentReader {
  readonly #context: RestoreContext;
  readonly #operation: OperationContext;
  readonly #requestedHashes = new Set<string>();
  #deadlineMs: number | undefined;
  #uploadedPieceCount = 0;
  /** The error of a failed download. Further downloads fail at once, instead of each waiting for its own timeout. */
  #serverError: Error | undefined;

  /** Requests all missing content at once, so that the timeout for other replicas applies only once. */
  constructor(context: RestoreContext, files: readonly FileMetadata[], operation: OperationContext) {
    this.#context = context;
    this.#operation = operation;
    for (const file of files) if (isElsewhere(context, file)) this.#request(file);
  }

  /** @throws if no machine supplies the content */
  async read(file: FileMetadata, writePiece: WritePiece): Promise<void> {
    const { hash, size } = file;
    const yielder = new Yielder(this.#operation.clock, this.#operation.signal);
    for (const read of findLocalReaders(this.#context, file))
      if ((await readAndHash(size, read, yielder, writePiece)) === hash) return;
    const blob = await this.#download(file, hash);
    if (size <= pieceBytes) await writePiece(0, blob);
    else
      for (const [index, pieceHash] of decodePieceList(blob).entries())
        await writePiece(index * pieceBytes, await this.#download(file, pieceHash));
    // A replica publishes only its first requests, so a fulfilled one must make way for the next.
    this.#context.downloads?.missingBlobs.delete(hash);
  }

  /** Withdraws the requests, or other replicas would keep trying to serve them. */
  close(): void {
    for (const hash of this.#requestedHashes) this.#context.downloads?.missingBlobs.delete(hash);
  }

  #request({ hash, size }: FileMetadata): void {
    this.#requestedHashes.add(hash);
    this.#context.downloads?.missingBlobs.set(hash, size);
  }

  /** Downloads a small file, or one piece or the piece list of a large one. */
  async #download(file: FileMetadata, blobHash: string): Promise<Uint8Array> {
    const { coordinator, peers, publishMissingBlobs } = this.#context;
    if (coordinator === undefined)
      throw new Error('its content is not on this disk; retry while this folder is syncing');
    while (this.#serverError === undefined) {
      const content = await coordinator.loadBlob(blobHash).catch((cause: unknown) => {
        this.#serverError = new Error(`its content is not on this disk, and ${simplifyErrorText(errorText(cause))}`);
        throw this.#serverError;
      });
      if (content !== undefined && hashOf(content) === blobHash) {
        this.#deadlineMs = undefined;
        return content;
      }
      if (!peers?.size || this.#hasTimedOut())
        throw new Error('its content is not on this disk, and no other computer has sent it');
      this.#request(file);
      publishMissingBlobs?.();
      await delay(this.#operation.clock, retryMs, this.#operation.signal);
    }
    throw this.#serverError;
  }

  /** The timeout restarts whenever another replica uploads a piece of the requested content. */
  #hasTimedOut(): boolean {
    const nowMs = this.#operation.clock.elapsed();
    const pieceCount = [...(this.#context.downloads?.incoming.values() ?? [])]
      .filter(({ file }) => this.#requestedHashes.has(file.hash))
      .reduce((sum, { hashes }) => sum + hashes.length, 0);
    if (this.#deadlineMs === undefined || pieceCount !== this.#uploadedPieceCount)
      this.#deadlineMs = nowMs + peerUploadTimeoutMs;
    this.#uploadedPieceCount = pieceCount;
    return nowMs > this.#deadlineMs;
  }
}
