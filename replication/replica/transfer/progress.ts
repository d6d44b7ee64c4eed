/** Paces the transfers of files, and records their progress and failures for the replica's status. */
import { errorText } from '../../../protocol/errors.ts';
import type { World } from '../../../runtime/world/world.ts';
import type { FileMetadata } from '../../messages/change.ts';
import { isLarge } from '../../messages/content.ts';
import { isServerFull } from '../../messages/errors.ts';
import { type BlobTransfer, TransferPausedError } from '../../server/partialTransfers.ts';
import type { Concurrency, ReplicaContext, TransferProgress } from '../context.ts';

export type TransferWorld = Pick<World, 'clock' | 'log'>;

const concurrencyMax = 6;
/** If a piece transfer takes longer than this, concurrency drops to one, because a slow link gains nothing from more. */
const slowTransferMs = 2_000;
/**
 * A piece of a large file pauses after this time, so that small files and the replica's state get their turn. Each
 * pause costs a sync round of a few kilobytes.
 */
const pauseAfterMs = 20_000;
/** One failure is normal on a mobile link. */
const reportedFailuresMin = 2;

export const trackProgress = (
  { onProgress, transfers }: Pick<ReplicaContext, 'onProgress' | 'transfers'>,
  progress: TransferProgress,
): void => {
  if (progress.bytes < progress.of) transfers.set(progress.path, progress);
  else transfers.delete(progress.path);
  onProgress?.(progress);
};

/** Returns the warning for a transfer that keeps failing. */
export const describeRepeatedFailure = ({ doing, error, failures = 0, path }: TransferProgress): string | undefined =>
  failures < reportedFailuresMin
    ? undefined
    : `${doing} ${path} has failed ${failures} times in a row, and will be retried: ${error}`;

/** Where a piece belongs in a file. */
export interface PiecePosition {
  readonly file: Pick<FileMetadata, 'path' | 'size'>;
  /** Absent for a piece list, which does not count as progress. */
  readonly offset?: number;
}

/**
 * Transfers one piece and adapts the concurrency. It grows by one after each fast full piece, and resets to one after a
 * slow or failed transfer.
 * @throws TransferPausedError
 */
export const runTransfer = async <T>(
  world: TransferWorld,
  context: ReplicaContext,
  { direction, file, offset }: PiecePosition & { readonly direction: keyof Concurrency },
  work: (transfer: BlobTransfer) => Promise<T>,
  isFullPiece: (result: T) => boolean,
): Promise<T> => {
  const { clock } = world;
  const { concurrency, transfers } = context;
  const { path, size } = file;
  const startMs = clock.elapsed();
  const progress = { doing: direction, path, bytes: offset ?? 0, of: size };
  const earlier = transfers.get(path);
  if (earlier?.doing !== direction || earlier.of !== size) transfers.set(path, progress);
  const onProgress = (bytes: number): void => {
    if (offset === undefined) return;
    // Concurrent pieces would make the count jump back and forth. They are quick, and are counted when they finish.
    if (concurrency[direction] === 1 || clock.elapsed() - startMs >= slowTransferMs)
      trackProgress(context, { ...progress, bytes: Math.min(size, offset + bytes) });
  };
  let nextConcurrency = 1;
  try {
    const shouldPause = (): boolean => isLarge(file) && clock.elapsed() - startMs >= pauseAfterMs;
    const result = await work({ onProgress, shouldPause });
    if (clock.elapsed() - startMs < slowTransferMs)
      nextConcurrency = Math.min(concurrencyMax, concurrency[direction] + (isFullPiece(result) ? 1 : 0));
    return result;
  } catch (error) {
    // A full server has a warning of its own.
    if (isServerFull(error)) transfers.delete(path);
    else if (!(error instanceof TransferPausedError))
      recordFailure(world, context, transfers.get(path) ?? progress, earlier?.failures ?? 0, error);
    throw error;
  } finally {
    concurrency[direction] = nextConcurrency;
  }
};

/** `earlierFailures` is the count when the attempt began, so that concurrent pieces add only one failure. */
const recordFailure = (
  { log }: TransferWorld,
  { onFailure, transfers }: ReplicaContext,
  progress: TransferProgress,
  earlierFailures: number,
  cause: unknown,
): void => {
  const { path } = progress;
  const failures = Math.min(earlierFailures, progress.failures ?? 0) + 1;
  const error = errorText(cause);
  const failedProgress = { ...progress, failures, error };
  transfers.set(path, failedProgress);
  const warning = describeRepeatedFailure(failedProgress);
  if (warning === undefined) return;
  log.warn('transfer_failing', { path, failures, error });
  if (failures === reportedFailuresMin) onFailure?.(new Error(warning, { cause }));
};
