/** Downloads file content to the staging area. The source is the change itself, a local copy, a peer or the server. */
import type { Clock } from '../../../timing/clock.ts';
import { decodePieceList, type FileMetadata, hashOf, pieceBytes, releasePiece } from '../../messages/change.ts';
import { ReplicationError } from '../../messages/errors.ts';
import { isOnline } from '../../messages/regionState.ts';
import { copyToStaging, type ReadPart, readAndHash, tryRead, Yielder } from '../disk.ts';
import type { Concurrency, FolderContext, IncomingFile, ReplicaContext } from '../site.ts';
import { streamingStageName } from './streamingUpload.ts';

const concurrencyMax = 6;
/** If a piece takes longer than this, concurrency drops to one, so that a slow link still responds in time. */
const slowTransferMs = 2_000;

/**
 * Runs one transfer and adapts the concurrency. It grows by one after each fast full piece, and resets to one after a
 * slow or failed transfer.
 */
export const runTransfer = async <T>(
  { concurrency }: ReplicaContext,
  clock: Clock,
  direction: keyof Concurrency,
  work: () => Promise<T>,
  isFullPiece: (result: T) => boolean,
): Promise<T> => {
  const startMs = clock.elapsed();
  let next = 1;
  try {
    const result = await work();
    if (clock.elapsed() - startMs < slowTransferMs)
      next = Math.min(concurrencyMax, concurrency[direction] + (isFullPiece(result) ? 1 : 0));
    return result;
  } finally {
    concurrency[direction] = next;
  }
};

interface OrderedWork<T> {
  /** Returns the current concurrency limit, which may change during the run. */
  readonly concurrency: () => number;
  readonly from: number;
  readonly to: () => number;
  /** Whether to stop starting new work. */
  readonly isOver: () => boolean;
  readonly work: (at: number) => Promise<T>;
  readonly take: (result: T, at: number) => Promise<void> | void;
}

/** Processes pieces concurrently and delivers the results in order. The first piece is always started. */
export const mapInOrder = async <T>({ concurrency, from, isOver, take, to, work }: OrderedWork<T>): Promise<void> => {
  const running: Promise<T>[] = [];
  try {
    for (let next = from, at = from; at < to(); at++) {
      while (next < to() && running.length < concurrency() && (next === from || !isOver())) {
        const result = work(next++);
        // Avoid an unhandled rejection while an earlier piece is awaited. The error is thrown below, when this piece is
        // awaited.
        result.catch(() => undefined);
        running.push(result);
      }
      const first = running[0];
      if (first === undefined) return;
      await take(await first, at);
      running.shift();
    }
  } finally {
    await Promise.allSettled(running);
  }
};

/** Fetches the content for one batch of files. */
export class ContentFetcher {
  readonly #clock: Clock;
  readonly #context: FolderContext;
  readonly #yielder: Yielder;
  readonly #isOutOfTime: () => boolean;
  /** Downloads in flight, by hash, because several files may have the same content. */
  readonly #downloads = new Map<string, Promise<Uint8Array>>();
  #count = 0;

  /** @param isOver returns true when the time slice has ended and the remaining work must wait for the next round */
  constructor(clock: Clock, context: FolderContext, isOver: () => boolean, signal: AbortSignal) {
    this.#clock = clock;
    this.#context = context;
    this.#yielder = new Yielder(clock, signal);
    this.#isOutOfTime = isOver;
  }

  /** Stages a file's content and returns its staged name, or undefined if the next round must continue the download. */
  async stage(file: FileMetadata): Promise<string | undefined> {
    try {
      const name = await this.#stage(file);
      // Peers keep supplying content only for as long as this replica reports it as missing.
      if (name === undefined) return undefined;
      this.#context.downloads.arrived.delete(file.hash);
      this.#context.downloads.missing.delete(file.hash);
      return name;
    } catch (error) {
      if (error instanceof ReplicationError && error.code === 'CONTENT_MISSING')
        this.#context.downloads.missing.set(file.hash, file.size);
      throw error;
    }
  }

  async #stage(file: FileMetadata): Promise<string | undefined> {
    const { data, hash, size } = file;
    const { disk } = this.#context;
    const isLarge = size > pieceBytes;
    const name = isLarge ? hash : `small-${this.#count++}`;
    if (data === undefined) {
      if ((await this.#isArchiveIntact(hash, size)) && disk.stageFromArchive(hash, size)) return hash;
      if (await this.#copyDuplicate(file, name)) return name;
      if (isLarge) return (await this.#stagePieces(file)) ? name : undefined;
    }
    await disk.stage(name, 0, data ?? (await this.#loadOnce(file)));
    if (size === pieceBytes) await disk.flushStaged(name);
    return name;
  }

  /** Whether the archived version is intact. An application that had it open may have kept writing to it. */
  async #isArchiveIntact(hash: string, size: number): Promise<boolean> {
    const read: ReadPart = (at, length) => this.#context.disk.readArchived(hash, at, length);
    return (await readAndHash(size, read, this.#yielder)) === hash;
  }

  /** Copies the content from an identical local file, if there is one. */
  async #copyDuplicate(file: FileMetadata, name: string): Promise<boolean> {
    const { disk, replica } = this.#context;
    const duplicate = replica.records.withContent(file.hash, file.size);
    if (duplicate === undefined) return false;
    return copyToStaging(disk, name, file, (at, length) => disk.read(duplicate.path, at, length), this.#yielder);
  }

  #loadOnce({ hash, path, size }: FileMetadata): Promise<Uint8Array> {
    this.#context.disk.checkFreeSpace(size);
    const downloads = this.#downloads.get(hash) ?? this.#fetchPiece(hash, path, 0);
    this.#downloads.set(hash, downloads);
    return downloads;
  }

  async #stagePieces(file: FileMetadata): Promise<boolean> {
    const { hash, path } = file;
    const { disk, downloads } = this.#context;
    const hashes = [...decodePieceList(await this.#load(hash, path))];
    const offered = [...downloads.incoming.values()].find((one) => one.from !== undefined && one.file.hash === hash);
    if ((await this.addPieces(offered ?? { file, hashes })) < hashes.length) return false;
    await disk.flushStaged(hash);
    return true;
  }

  /** Downloads pieces until the time slice ends. Returns the number of pieces staged so far. */
  async addPieces(incoming: IncomingFile, isReplaced = () => false): Promise<number> {
    const { concurrency, coordinator, disk, downloads, onProgress, replica } = this.#context;
    const { file, from, hashes, isEarly } = incoming;
    const { hash, path, size } = file;
    const names = isEarly ? this.#streamedPieces(incoming) : await this.#stagedPieces(incoming);
    downloads.arrived.set(hash, names);
    await mapInOrder({
      concurrency: () => concurrency.receiving,
      from: names.length,
      to: () => hashes.length,
      isOver: () => isReplaced() || this.#isOutOfTime(),
      work: async (at) => {
        disk.checkFreeSpace(pieceBytes);
        const name = hashes[at] ?? '';
        const piece = await (isEarly
          ? this.#fetchStreamedPiece(name, incoming)
          : this.#fetchPiece(name, path, at * pieceBytes, from));
        return { piece, name: isEarly ? hashOf(piece) : name };
      },
      take: async ({ name, piece }, at) => {
        await this.#yielder.step();
        await disk.stage(hash, at * pieceBytes, piece);
        releasePiece(piece);
        names.push(name);
        if (from !== undefined && !isEarly) await coordinator.acknowledge?.(from, replica.region, hash, 'works');
        onProgress?.({ doing: 'receiving', path, bytes: Math.min(size, (at + 1) * pieceBytes), of: size });
      },
    });
    return names.length;
  }

  async #fetchStreamedPiece(name: string, { file: { path }, from = '' }: IncomingFile): Promise<Uint8Array> {
    const fetchFromPeer = async () => this.#context.coordinator.fetchFromPeer?.(from, name);
    const piece = await runTransfer(
      this.#context,
      this.#clock,
      'receiving',
      fetchFromPeer,
      (found) => found?.length === pieceBytes,
    );
    if (piece === undefined) throw new ReplicationError('CONTENT_MISSING', `${path}: ${from} stopped sending the file`);
    return piece;
  }

  /** Returns the hashes of the pieces already staged, including those from before a restart. */
  async #stagedPieces({ file: { hash, size }, hashes }: IncomingFile): Promise<string[]> {
    const { disk, downloads } = this.#context;
    if (disk.stagedBytes(hash) === 0) await this.#adoptStreamed(hash, hashes[0]);
    const known = downloads.arrived.get(hash) ?? [];
    const names: string[] = [];
    const stagedBytes = disk.stagedBytes(hash);
    const count = stagedBytes === size ? hashes.length : Math.min(hashes.length, Math.floor(stagedBytes / pieceBytes));
    for (let at = 0; at < count; at++) {
      const name = known[at] ?? this.#hashOfStaged(hash, at * pieceBytes);
      if (name !== hashes[at]) break;
      names.push(name);
      await this.#yielder.step();
    }
    return names;
  }

  /**
   * Returns the pieces staged from a streaming transfer. They are discarded after a restart, because it is then unknown
   * which file they belong to.
   */
  #streamedPieces({ file: { hash } }: IncomingFile): string[] {
    const { disk, downloads } = this.#context;
    return (downloads.arrived.get(hash) ?? []).slice(0, Math.floor(disk.stagedBytes(hash) / pieceBytes));
  }

  /** Resumes from pieces that were streamed before the content hash was known. */
  async #adoptStreamed(hash: string, first: string | undefined): Promise<void> {
    const { disk, downloads, others } = this.#context;
    const { arrived } = downloads;
    for (const stagedName of [...others.keys()].map(streamingStageName)) {
      if (disk.stagedBytes(stagedName) < pieceBytes) continue;
      const known = arrived.get(stagedName);
      if ((known?.[0] ?? this.#hashOfStaged(stagedName, 0)) !== first) continue;
      await disk.renameStaged(stagedName, hash);
      if (known !== undefined) arrived.set(hash, known);
      arrived.delete(stagedName);
      return;
    }
  }

  #hashOfStaged(hash: string, at: number): string {
    const piece = this.#context.disk.readStaged(hash, at, pieceBytes);
    const name = hashOf(piece);
    releasePiece(piece);
    return name;
  }

  /** Fetches a piece as a delta against the old version at `path`, which usually has most of the data. */
  async #fetchPiece(hash: string, path: string, at: number, from?: string): Promise<Uint8Array> {
    const { disk } = this.#context;
    // Read only regular files, because opening a pipe would block until it has a writer.
    const old = disk.stat(path)?.kind === 'file' ? tryRead(() => disk.read(path, at, pieceBytes)) : undefined;
    if (old === undefined || old.length === 0) return this.#load(hash, path, undefined, from);
    if (hashOf(old) === hash) return old;
    const piece = await this.#load(hash, path, old, from);
    releasePiece(old);
    return piece;
  }

  async #load(hash: string, path: string, deltaBase?: Uint8Array, from?: string): Promise<Uint8Array> {
    const isFullPiece = (found: Uint8Array | undefined) => found?.length === pieceBytes && deltaBase === undefined;
    const { coordinator } = this.#context;
    const load = async () =>
      (from === undefined ? undefined : await coordinator.fetchFromPeer?.(from, hash, deltaBase)) ??
      (await coordinator.load(hash, deltaBase)) ??
      this.#fetchFromReadOnlyReplicas(hash, deltaBase);
    const piece = await runTransfer(this.#context, this.#clock, 'receiving', load, isFullPiece);
    if (piece === undefined)
      throw new ReplicationError('CONTENT_MISSING', `${path}: the server does not have its content yet`);
    if (hashOf(piece) === hash) return piece;
    if (deltaBase !== undefined) return this.#load(hash, path, undefined, from);
    throw new ReplicationError('HASH_MISMATCH', `${path}: the content on the server is damaged`);
  }

  /**
   * Fetches a piece from a read-only replica. Read-only replicas cannot upload content that the server is missing, so
   * they serve it directly (serving.ts).
   */
  async #fetchFromReadOnlyReplicas(hash: string, deltaBase: Uint8Array | undefined): Promise<Uint8Array | undefined> {
    const { coordinator, host, others } = this.#context;
    for (const { may, region } of host?.people ?? []) {
      const state = others.get(region);
      if (may !== 'read' || state === undefined || !isOnline(state, this.#clock.now())) continue;
      const piece = await coordinator.fetchFromPeer?.(region, hash, deltaBase);
      // Keep trying other replicas if this one sends wrong data.
      if (piece !== undefined && hashOf(piece) === hash) return piece;
    }
    return undefined;
  }
}
