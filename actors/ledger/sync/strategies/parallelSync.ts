/** Effects of `machines/parallelSync.ts`. They hold the blocks of the ranges that are waiting to be applied. */
import {
  type PlanRequest,
  parallelSyncMachine,
  type RangeEvent,
  type TrackedRange,
} from '../../../../machines/parallelSync.ts';
import { defineActor } from '../../../../runtime/core/define.ts';
import type { BlockRange } from '../../chain.ts';
import type { DownloadedRange } from '../download.ts';
import { requestFromBestPeer, verifyReply } from '../fetch.ts';
import type { GetSyncRun, SyncRun } from '../syncRun.ts';
import { createSharedEffects, requireData } from './sharedEffects.ts';

/** The resources of one stay in the state `downloading`. */
interface DownloadSession {
  readonly signal: AbortSignal;
  /** The downloaded ranges, keyed by their first height. */
  readonly buffer: Map<number, DownloadedRange>;
  readonly send: (event: RangeEvent) => void;
  /** Ends the strategy with an error that is not a peer's fault. */
  readonly fail: (error: unknown) => void;
}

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
  { signal, buffer, send }: DownloadSession,
  { from, to, failedPeers }: TrackedRange,
): Promise<void> => {
  const { peer, reply } = await requestFromBestPeer(context, transfer.createRequest({ from, to }), failedPeers, signal);
  const download = reply && verifyReply(context, reply);
  if (download === undefined) {
    send({ type: 'range.failed', from, peer });
    return;
  }
  buffer.set(from, download);
  send({ type: 'range.downloaded', from, to: download.to, peer: download.peer });
};

const applyRanges = async (run: SyncRun, { buffer, signal }: DownloadSession, ranges: readonly BlockRange[]) => {
  const downloads = ranges.map(({ from }) => requireData(buffer.get(from), `block ${from}`));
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
      const { failures } = run;
      let session: DownloadSession | undefined;
      const currentSession = (): DownloadSession => requireData(session, 'a download session');
      const runSession = (signal: AbortSignal, send: DownloadSession['send']): Promise<void> =>
        new Promise((resolve, fail) => {
          session = { signal, send, fail, buffer: new Map() };
          signal.addEventListener('abort', () => {
            session = undefined;
            resolve();
          });
        });
      return {
        ...createSharedEffects(world, run, 'parallel'),
        runDownloads: (_, signal, send) => failures.track(signal, () => runSession(signal, send)),
        planRanges: (request, signal) => failures.track(signal, () => ({ ranges: planRanges(run, request) })),
        requestRange: (range) => void downloadRange(run, currentSession(), range).catch(currentSession().fail),
        applyRanges: ({ ranges }, signal) => failures.track(signal, () => applyRanges(run, currentSession(), ranges)),
      };
    },
  });
