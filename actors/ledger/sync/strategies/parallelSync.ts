/**
 * The `parallelSync` actor (effects of `machines/parallelSync.ts`), which catches up with a ledger by downloading
 * ranges of blocks from several peers at once. It buffers the ranges until they can be applied in order.
 */
import {
  type PlanRequest,
  parallelSyncMachine,
  type RangeEvent,
  type TrackedRange,
} from '../../../../machines/parallelSync.ts';
import { defineActor } from '../../../../runtime/core/definition/define.ts';
import type { BlockRange } from '../../chain.ts';
import type { DownloadedRange } from '../download.ts';
import { deriveSignal, requestFromBestPeer, verifyReply } from '../fetch.ts';
import type { GetSyncRun, SyncRun } from '../syncRun.ts';
import { DownloadSession } from './downloadSession.ts';
import { createSharedEffects, failInterruptedAttempt, requireDefined } from './sharedEffects.ts';

/**
 * Holds the downloaded ranges until they are applied. It uses an array, because values that are deleted from a
 * long-lived Map can survive until V8's next full garbage collection, and these values hold large buffers.
 */
class RangeBuffer {
  #downloads: readonly DownloadedRange[] = [];

  /** Adds a range. It replaces an earlier download of the same range, whose blocks were rejected. */
  add(download: DownloadedRange): void {
    this.#downloads = [...this.#downloads.filter(({ from }) => from !== download.from), download];
  }

  startingAt(height: number): DownloadedRange {
    const download = this.#downloads.find(({ from }) => from === height);
    return requireDefined(download, `block ${height}`);
  }

  dropUpTo(height: number): void {
    this.#downloads = this.#downloads.filter(({ to }) => to > height);
  }

  clear(): void {
    this.#downloads = [];
  }
}

/** Splits the heights `from` to `to` into at most `rangesMax` ranges, each of which fits into one reply. */
const planRanges = ({ context, transfer }: SyncRun, { from, to, rangesMax }: PlanRequest): readonly BlockRange[] => {
  const ranges: BlockRange[] = [];
  for (let height = from; height <= to && ranges.length < rangesMax; ) {
    const count = Math.min(transfer.blocksPerReply(height, context.config.blockBatchSize), to - height + 1);
    ranges.push({ from: height, to: height + count - 1 });
    height += count;
  }
  return ranges;
};

/** Tries one peer for a range and buffers a valid reply. Returns the event that tells the statechart the result. */
const downloadRange = async (
  { context, transfer }: SyncRun,
  buffer: RangeBuffer,
  { from, to, failedPeers }: TrackedRange,
  signal: AbortSignal,
): Promise<RangeEvent> => {
  const request = transfer.createRequest({ from, to });
  const { peer, reply } = await requestFromBestPeer(context, request, failedPeers, deriveSignal(signal));
  signal.throwIfAborted();
  const download = reply && verifyReply(context, reply);
  if (download === undefined) return { type: 'range.failed', from, peer };
  buffer.add(download);
  return { type: 'range.downloaded', from, to: download.to, peer: download.peer };
};

const applyRanges = async (run: SyncRun, buffer: RangeBuffer, ranges: readonly BlockRange[], signal: AbortSignal) => {
  const downloads = ranges.map(({ from }) => buffer.startingAt(from));
  const result = await run.applyRanges(downloads, signal);
  buffer.dropUpTo(result.height);
  return result;
};

export const defineParallelSync = (getRun: GetSyncRun) =>
  defineActor({
    name: 'parallelSync',
    machine: parallelSyncMachine,
    input: (world) => {
      const { parallelDownloadLimit, validationPipelineSize, retryAttempts } = getRun(world).context.config;
      return {
        downloadsMax: parallelDownloadLimit,
        rangesPerWrite: validationPipelineSize,
        attemptsMax: retryAttempts,
      };
    },
    effects: (world) => {
      const run = getRun(world);
      failInterruptedAttempt(world, run, 'parallel');
      const { failures } = run;
      const session = new DownloadSession<RangeEvent>(failures);
      const buffer = new RangeBuffer();
      return {
        ...createSharedEffects(world, run, 'parallel'),
        runDownloads: (_, signal, send) => session.open(signal, send).finally(() => buffer.clear()),
        planRanges: (request, signal) => failures.track(signal, () => ({ ranges: planRanges(run, request) })),
        requestRange: (range) => void session.runStep((signal) => downloadRange(run, buffer, range, signal)),
        applyRanges: ({ ranges }, signal) => failures.track(signal, () => applyRanges(run, buffer, ranges, signal)),
      };
    },
  });
