/**
 * Compatibility shim. Versions 0.4 and 0.5 published the type of `SyncRun` as a parameter of the `SyncManager`
 * constructor, so its members of that time remain available. Isochron itself calls none of them.
 */
import type { StrategyName, SyncConfig } from '../../../protocol/ledger/config.ts';
import type { CustomFormatSync } from '../customFormat.ts';
import { FailureTracker, noPeerError } from './failure.ts';
import { fetchFromPeers } from './fetch.ts';
import { installBestSnapshot } from './snapshots.ts';
import { type SyncGoal, SyncRun } from './syncRun.ts';

type DownloadLimits = Pick<SyncConfig, 'blockBatchSize' | 'parallelDownloadLimit' | 'validationPipelineSize'>;

/** Downloads one range at a time, which stays within any concurrency limit. */
const downloadUpTo = async (run: SyncRun, goal: SyncGoal, limits: DownloadLimits, signal: AbortSignal) => {
  const { context, transfer } = run;
  let rejections = 0;
  while (context.blocks.height < goal.to) {
    const from = context.blocks.height + 1;
    const to = Math.min(goal.to, from + transfer.blocksPerReply(from, limits.blockBatchSize) - 1);
    const download = await fetchFromPeers(context, transfer.createRequest({ from, to }), signal);
    const isApplied = await transfer.applyRanges([download], goal.proven, signal);
    rejections = isApplied ? 0 : rejections + 1;
    if (rejections >= context.config.retryAttempts) throw noPeerError(context, { from, to });
  }
};

const addLegacyFormatMethods = (run: SyncRun, customFormat: CustomFormatSync) =>
  Object.assign(customFormat, {
    readHead: customFormat.verifyChainTip,
    isRow: customFormat.areConsecutive,
    takeAnnounced: customFormat.applyBufferedBlocks,
    resume: customFormat.skipToDatabase,
    download: (goal: SyncGoal, limits: DownloadLimits, signal: AbortSignal) => downloadUpTo(run, goal, limits, signal),
  });

class CompatibleFailureTracker extends FailureTracker {
  /** @deprecated Use `reset`. */
  readonly startOver = this.reset;
  /** @deprecated Use `record`. */
  readonly note = this.record;

  /** @deprecated Use `isPermanent`. */
  get areHopeless(): boolean {
    return this.isPermanent;
  }

  /** @deprecated Use `track`. */
  noting<T>(work: () => T | Promise<T>): Promise<T> {
    return this.track(new AbortController().signal, work);
  }
}

export class CompatibleSyncRun extends SyncRun {
  override readonly failures = new CompatibleFailureTracker(this.context);
  /** @deprecated Use `customFormat`. */
  readonly own = this.customFormat && addLegacyFormatMethods(this, this.customFormat);
  /** @deprecated Use `startStrategy`. */
  readonly begin: (strategy: StrategyName) => void = this.startStrategy;
  /** @deprecated Use `resumeConsensus`. */
  readonly end = this.resumeConsensus;
  /** @deprecated Use `verifyChainTip`. */
  readonly verifyState = this.verifyChainTip;

  /** @deprecated Use `pollPeers`. */
  async look({ to }: { readonly to: number | null }, signal: AbortSignal) {
    const { targetHeight, isNearTip, ...result } = await this.pollPeers(to, signal);
    return { ...result, target: targetHeight, isNear: isNearTip };
  }

  /** @deprecated Use `SyncManager.startSync` with the strategy `fast`. */
  async installSnapshot(signal: AbortSignal): Promise<void> {
    const { blocks, config, state } = this.context;
    const { proven, to } = this.goal;
    const isSnapshotFaster = to === proven.header.height && to - blocks.height > config.strategySwitchThreshold;
    if (state?.restore !== undefined && (isSnapshotFaster || this.isNextBlockPruned))
      await installBestSnapshot(this.context, signal);
    if (blocks.height < to && this.isNextBlockPruned) throw noPeerError(this.context, { from: blocks.height + 1, to });
  }

  /** @deprecated Use `SyncManager.startSync`. */
  async downloadBlocks(signal: AbortSignal, limits: DownloadLimits = this.context.config): Promise<void> {
    await downloadUpTo(this, this.goal, limits, signal);
  }
}
