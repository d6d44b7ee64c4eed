/** Effects of `machines/parallelSync.ts`. They hold the blocks of the ranges that are waiting to be applied. */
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

/** The downloaded ranges, keyed by their first height. */
type RangeBuffer = Map<number, DownloadedRange>;

const planRanges = ({ context, transfer }: SyncRun, { from, to, rangesMax }: PlanRequest): readonly BlockRange[] => {
  const ranges: BlockRange[] = [];
  for (let height = from; height <= to && ranges.length < rangesMax; ) {
    const count = Math.min(transfer.blocksPerReply(height, context.config.blockBatchSize), to - height + 1);
    ranges.push({ from: height, to: height + count - 1 });
    height += count;
  }
  return ranges;
};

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
  buffer.set(from, download);
  return { type: 'range.downloaded', from, to: download.to, peer: download.peer };
};

const applyRanges = async (run: SyncRun, buffer: RangeBuffer, ranges: readonly BlockRange[], signal: AbortSignal) => {
  const downloads = ranges.map(({ from }) => requireDefined(buffer.get(from), `block ${from}`));
  const result = await run.applyRanges(downloads, signal);
  for (const { from, to } of buffer.values()) if (to <= result.height) buffer.delete(from);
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
      const buffer: RangeBuffer = new Map();
      return {
        ...createSharedEffects(world, run, 'parallel'),
        runDownloads: (_, signal, send) => session.open(signal, send).finally(() => buffer.clear()),
        planRanges: (request, signal) => failures.track(signal, () => ({ ranges: planRanges(run, request) })),
        requestRange: (range) => void session.runStep((signal) => downloadRange(run, buffer, range, signal)),
        applyRanges: ({ ranges }, signal) => failures.track(signal, () => applyRanges(run, buffer, ranges, signal)),
      };
    },
  });
