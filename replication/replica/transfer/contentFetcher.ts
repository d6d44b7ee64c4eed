/**
 * Fetches the content of remote changes into the staging area, from which complete files are moved into the folder. The
 * source is the change itself, a local copy, a peer or the server.
 *
 * A *blob* is content stored under its hash. A large file consists of 4 MB *pieces*, and its own hash names the list of
 * their hashes. A *streamed* file is one that a peer serves while it is still hashing it.
 */

import type { FileMetadata } from '../../messages/change.ts';
import { decodePieceList, hashOf, pieceBytes, releasePieceBuffer } from '../../messages/content.ts';
import { ReplicationError } from '../../messages/errors.ts';
import { isOnline } from '../../messages/regionState.ts';
import { type BlobTransfer, TransferPausedError } from '../../server/partialTransfers.ts';
import type { FolderContext, IncomingFile } from '../context.ts';
import { copyToStaging, type ReadPart, readAndHash, tryRead } from '../disk.ts';
import { Yielder } from '../yielder.ts';
import { type PiecePosition, runTransfer, type TransferWorld, trackProgress } from './progress.ts';
import { streamingTempName } from './streamingUpload.ts';

interface MapInOrderOptions<T> {
  /** Returns the current concurrency limit, which may change during the run. */
  readonly concurrency: () => number;
  readonly startIndex: number;
  /** Returns the exclusive end index, which may grow during the run. */
  readonly endIndex: () => number;
  /** Whether to stop starting new work. */
  readonly shouldStop: () => boolean;
  readonly work: (index: number) => Promise<T>;
  readonly onResult: (result: T, index: number) => Promise<void> | void;
}

/**
 * Processes pieces concurrently and delivers the results in order. The first piece is always started, and a
 * paused piece ends the run.
 */
export const mapInOrder = async <T>({
  concurrency,
  startIndex,
  shouldStop,
  onResult,
  endIndex,
  work,
}: MapInOrderOptions<T>): Promise<void> => {
  const pendingResults: Promise<T>[] = [];
  try {
    let nextIndex = startIndex;
    for (let index = startIndex; index < endIndex(); index++) {
      while (
        nextIndex < endIndex() &&
        pendingResults.length < concurrency() &&
        (nextIndex === startIndex || !shouldStop())
      ) {
        const result = work(nextIndex++);
        // Avoid an unhandled rejection while an earlier piece is awaited. The error is thrown below, when this piece is
        // awaited.
        result.catch(() => undefined);
        pendingResults.push(result);
      }
      const oldestResult = pendingResults[0];
      if (oldestResult === undefined) return;
      await onResult(await oldestResult, index);
      pendingResults.shift();
    }
  } catch (error) {
    if (!(error instanceof TransferPausedError)) throw error;
  } finally {
    await Promise.allSettled(pendingResults);
  }
};

/** Fetches the content for one batch of files. */
export class ContentFetcher {
  readonly #world: TransferWorld;
  readonly #context: FolderContext;
  readonly #yielder: Yielder;
  readonly #isOutOfTime: () => boolean;
  /** Downloads in flight, by hash, because several files may have the same content. */
  readonly #downloads = new Map<string, Promise<Uint8Array>>();
  readonly #archiveLookups = new Set<string>();
  #smallFileCount = 0;

  /**
   * @param isOutOfTime returns true when the time slice has ended and the remaining work must wait for the next round
   */
  constructor(world: TransferWorld, context: FolderContext, isOutOfTime: () => boolean, signal: AbortSignal) {
    this.#world = world;
    this.#context = context;
    this.#yielder = new Yielder(world.clock, signal);
    this.#isOutOfTime = isOutOfTime;
  }

  /** Stages a file's content and returns its staged name, or undefined if the next round must continue the download. */
  async stage(file: FileMetadata): Promise<string | undefined> {
    try {
      const name = await this.#stage(file);
      // An incomplete download stays on the list of missing blobs, because peers stop supplying content that is not
      // listed.
      if (name === undefined) return undefined;
      this.#context.downloads.stagedPieces.delete(file.hash);
      this.#context.downloads.missingBlobs.delete(file.hash);
      this.#context.transfers.delete(file.path);
      return name;
    } catch (error) {
      if (error instanceof TransferPausedError) return undefined;
      if (error instanceof ReplicationError) this.#context.transfers.delete(file.path);
      if (error instanceof ReplicationError && error.code === 'CONTENT_MISSING')
        this.#context.downloads.missingBlobs.set(file.hash, file.size);
      throw error;
    }
  }

  async #stage(file: FileMetadata): Promise<string | undefined> {
    const { data, hash, size } = file;
    const { disk } = this.#context;
    const isLarge = size > pieceBytes;
    const name = isLarge ? hash : `small-${this.#smallFileCount++}`;
    if (data === undefined) {
      if (await this.#takeFromArchive(file)) return hash;
      if (await this.#copyDuplicate(file, name)) return name;
      if (isLarge) return (await this.#stagePieces(file)) ? name : undefined;
    }
    await disk.stage(name, 0, data ?? (await this.#loadOnce(file)));
    if (size === pieceBytes) await disk.flushStaged(name);
    return name;
  }

  /** Archived content is staged under its hash, so only one file of a batch can take it. */
  async #takeFromArchive({ hash, size }: FileMetadata): Promise<boolean> {
    if (this.#archiveLookups.has(hash)) return false;
    this.#archiveLookups.add(hash);
    return (await this.#isArchiveIntact(hash, size)) && this.#context.disk.stageFromArchive(hash, size);
  }

  /** Whether the archived version is intact. An application that had it open may have kept writing to it. */
  async #isArchiveIntact(hash: string, size: number): Promise<boolean> {
    const read: ReadPart = (offset, length) => this.#context.disk.readArchived(hash, offset, length);
    return (await readAndHash(size, read, this.#yielder)) === hash;
  }

  /** Copies the content from an identical local file, if there is one. Returns whether it succeeded. */
  async #copyDuplicate(file: FileMetadata, name: string): Promise<boolean> {
    const { disk, replica } = this.#context;
    const duplicate = replica.records.findByContent(file.hash, file.size);
    if (duplicate === undefined) return false;
    return copyToStaging(
      disk,
      name,
      file,
      (offset, length) => disk.read(duplicate.path, offset, length),
      this.#yielder,
    );
  }

  /** Downloads a file that fits in one piece. Files with the same content share one download. */
  #loadOnce(file: FileMetadata): Promise<Uint8Array> {
    const { hash, size } = file;
    this.#context.disk.checkFreeSpace(size);
    const download = this.#downloads.get(hash) ?? this.#fetchPiece(hash, { file, offset: 0 });
    this.#downloads.set(hash, download);
    return download;
  }

  /** Downloads a large file. Returns false if the time slice ended before it was complete. */
  async #stagePieces(file: FileMetadata): Promise<boolean> {
    const { hash } = file;
    const { disk, downloads } = this.#context;
    const hashes = [...decodePieceList(await this.#loadVerified(hash, { file }))];
    const peerOffer = [...downloads.incoming.values()].find(
      (transfer) => transfer.sourcePeer !== undefined && transfer.file.hash === hash,
    );
    if ((await this.downloadPieces(peerOffer ?? { file, hashes })) < hashes.length) return false;
    await disk.flushStaged(hash);
    return true;
  }

  /** Downloads pieces until the time slice ends. Returns the number of pieces staged so far. */
  async downloadPieces(incomingFile: IncomingFile, isReplaced = () => false): Promise<number> {
    const { concurrency, coordinator, disk, downloads, replica } = this.#context;
    const { file, sourcePeer, hashes, isStreaming } = incomingFile;
    const { hash, path, size } = file;
    const stagedHashes = isStreaming
      ? this.#streamedPieces(incomingFile)
      : await this.#verifyStagedPieces(incomingFile);
    downloads.stagedPieces.set(hash, stagedHashes);
    await mapInOrder({
      concurrency: () => concurrency.receiving,
      startIndex: stagedHashes.length,
      endIndex: () => hashes.length,
      shouldStop: () => isReplaced() || this.#isOutOfTime(),
      work: async (index) => {
        disk.checkFreeSpace(pieceBytes);
        const pieceId = hashes[index] ?? '';
        const piece = await (isStreaming
          ? this.#fetchStreamedPiece(pieceId, index * pieceBytes, incomingFile)
          : this.#fetchPiece(pieceId, { file, offset: index * pieceBytes }, sourcePeer));
        // A streamed piece is requested before its hash is known. Any other piece's ID is its hash.
        return { piece, pieceHash: isStreaming ? hashOf(piece) : pieceId };
      },
      onResult: async ({ pieceHash, piece }, index) => {
        await this.#yielder.yieldIfDue();
        await disk.stage(hash, index * pieceBytes, piece);
        releasePieceBuffer(piece);
        stagedHashes.push(pieceHash);
        if (sourcePeer !== undefined && !isStreaming)
          await coordinator.reportToPeer?.(sourcePeer, replica.region, hash, 'pieceReceived');
        trackProgress(this.#context, {
          doing: 'receiving',
          path,
          bytes: Math.min(size, (index + 1) * pieceBytes),
          of: size,
        });
      },
    });
    return stagedHashes.length;
  }

  async #fetchStreamedPiece(
    name: string,
    offset: number,
    { file, sourcePeer = '' }: IncomingFile,
  ): Promise<Uint8Array> {
    const fetchFromPeer = async () => this.#context.coordinator.fetchFromPeer?.(sourcePeer, name);
    const piece = await runTransfer(
      this.#world,
      this.#context,
      { direction: 'receiving', file, offset },
      fetchFromPeer,
      (result) => result?.length === pieceBytes,
    );
    if (piece === undefined)
      throw new ReplicationError('CONTENT_MISSING', `${file.path}: ${sourcePeer} stopped sending the file`);
    return piece;
  }

  /** Returns the hashes of the pieces already staged, including those from before a restart. */
  async #verifyStagedPieces({ file: { hash, size }, hashes }: IncomingFile): Promise<string[]> {
    const { disk, downloads } = this.#context;
    if (disk.stagedBytes(hash) === 0) await this.#adoptStreamedPieces(hash, hashes[0]);
    const cachedHashes = downloads.stagedPieces.get(hash) ?? [];
    const stagedHashes: string[] = [];
    const stagedBytes = disk.stagedBytes(hash);
    const count = stagedBytes === size ? hashes.length : Math.min(hashes.length, Math.floor(stagedBytes / pieceBytes));
    for (let index = 0; index < count; index++) {
      const pieceHash = cachedHashes[index] ?? this.#hashStagedPiece(hash, index * pieceBytes);
      if (pieceHash !== hashes[index]) break;
      stagedHashes.push(pieceHash);
      await this.#yielder.yieldIfDue();
    }
    return stagedHashes;
  }

  /**
   * Returns the pieces staged from a streaming transfer. They are discarded after a restart, because it is then unknown
   * which file they belong to.
   */
  #streamedPieces({ file: { hash } }: IncomingFile): string[] {
    const { disk, downloads } = this.#context;
    return (downloads.stagedPieces.get(hash) ?? []).slice(0, Math.floor(disk.stagedBytes(hash) / pieceBytes));
  }

  /** Resumes from pieces that were streamed before the content hash was known. */
  async #adoptStreamedPieces(hash: string, firstPieceHash: string | undefined): Promise<void> {
    const { disk, downloads, peers } = this.#context;
    const { stagedPieces } = downloads;
    for (const stagedName of [...peers.keys()].map(streamingTempName)) {
      if (disk.stagedBytes(stagedName) < pieceBytes) continue;
      const cachedHashes = stagedPieces.get(stagedName);
      if ((cachedHashes?.[0] ?? this.#hashStagedPiece(stagedName, 0)) !== firstPieceHash) continue;
      await disk.renameStaged(stagedName, hash);
      if (cachedHashes !== undefined) stagedPieces.set(hash, cachedHashes);
      stagedPieces.delete(stagedName);
      return;
    }
  }

  #hashStagedPiece(stagedName: string, offset: number): string {
    const piece = this.#context.disk.readStaged(stagedName, offset, pieceBytes);
    const pieceHash = hashOf(piece);
    releasePieceBuffer(piece);
    return pieceHash;
  }

  /** Fetches a piece as a delta against the old version at `path`, which usually has most of the data. */
  async #fetchPiece(hash: string, position: Required<PiecePosition>, sourcePeer?: string): Promise<Uint8Array> {
    const { offset } = position;
    const { path } = position.file;
    const { disk } = this.#context;
    // Read only regular files, because opening a pipe would block until it has a writer.
    const oldPiece = disk.stat(path)?.kind === 'file' ? tryRead(() => disk.read(path, offset, pieceBytes)) : undefined;
    if (oldPiece === undefined || oldPiece.length === 0)
      return this.#loadVerified(hash, position, undefined, sourcePeer);
    if (hashOf(oldPiece) === hash) return oldPiece;
    const piece = await this.#loadVerified(hash, position, oldPiece, sourcePeer);
    releasePieceBuffer(oldPiece);
    return piece;
  }

  /**
   * Loads a blob from `sourcePeer`, the server or a read-only replica, in that order, and checks its hash. If a delta
   * yields the wrong content, the blob is loaded again in full.
   */
  async #loadVerified(
    hash: string,
    position: PiecePosition,
    deltaBase?: Uint8Array,
    sourcePeer?: string,
  ): Promise<Uint8Array> {
    const { path } = position.file;
    const isFullPiece = (result: Uint8Array | undefined) => result?.length === pieceBytes && deltaBase === undefined;
    const { coordinator } = this.#context;
    const load = async (transfer: BlobTransfer) =>
      (sourcePeer === undefined ? undefined : await coordinator.fetchFromPeer?.(sourcePeer, hash, deltaBase)) ??
      (await coordinator.loadBlob(hash, deltaBase, transfer)) ??
      this.#fetchFromReadOnlyReplicas(hash, deltaBase);
    const piece = await runTransfer(
      this.#world,
      this.#context,
      { ...position, direction: 'receiving' },
      load,
      isFullPiece,
    );
    if (piece === undefined)
      throw new ReplicationError('CONTENT_MISSING', `${path}: the server does not have its content yet`);
    if (hashOf(piece) === hash) return piece;
    if (deltaBase !== undefined) return this.#loadVerified(hash, position, undefined, sourcePeer);
    throw new ReplicationError('HASH_MISMATCH', `${path}: the content on the server is damaged`);
  }

  /**
   * Fetches a piece from a read-only replica. Read-only replicas cannot upload content that the server is missing, so
   * they serve it directly (serving.ts).
   */
  async #fetchFromReadOnlyReplicas(hash: string, deltaBase: Uint8Array | undefined): Promise<Uint8Array | undefined> {
    const { coordinator, host, peers } = this.#context;
    for (const { may: accessLevel, region } of host?.people ?? []) {
      const state = peers.get(region);
      if (accessLevel !== 'read' || state === undefined || !isOnline(state, this.#world.clock.now())) continue;
      const piece = await coordinator.fetchFromPeer?.(region, hash, deltaBase);
      // Keep trying other replicas if this one sends wrong data.
      if (piece !== undefined && hashOf(piece) === hash) return piece;
    }
    return undefined;
  }
}
