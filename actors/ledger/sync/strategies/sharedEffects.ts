/**
 * The steps that the three strategies for catching up with a ledger have in common: fetching the block headers,
 * verifying the new chain tip, and reporting the result to the `sync` actor.
 */
import type { StrategyResult } from '../../../../machines/syncStrategy.ts';
import { errorText } from '../../../../protocol/errors.ts';
import type { StrategyName } from '../../../../protocol/ledger/config.ts';
import type { ActorWorld } from '../../../../runtime/core/definition/define.ts';
import type { BlockRange } from '../../chain.ts';
import { noPeerError } from '../failure.ts';
import type { SyncRun } from '../syncRun.ts';

/**
 * Called when a strategy's actor starts. If the current sync attempt depends on that actor, it reports the attempt as
 * failed, so that `sync` retries. An operator can restart one actor alone, which loses that actor's work and any
 * `strategy.start` sent in the meantime.
 */
export const failInterruptedAttempt = (
  world: ActorWorld,
  { activeStrategy }: SyncRun,
  strategy: StrategyName,
): void => {
  const isNeeded = activeStrategy === strategy || (activeStrategy === 'fast' && strategy === 'parallel');
  if (isNeeded) world.actor('sync').send({ type: 'strategy.ended', strategy: activeStrategy, code: 'CRASH' });
};

export const createSharedEffects = (world: ActorWorld, run: SyncRun, strategy: StrategyName) => {
  const { context, failures } = run;
  const reportResult = ({ code }: StrategyResult): void => {
    const { monitor, log, blocks } = context;
    const { height } = blocks;
    const isPartOfFastSync = strategy === 'parallel' && run.activeStrategy === 'fast';
    if (isPartOfFastSync) {
      world.actor('fastSync').send({ type: 'catchUp.ended', code, height });
      return;
    }
    if (code === null) log.info('sync_ended', { strategy, height });
    else {
      monitor.recordSyncError(code);
      log.warn('sync_failed', { strategy, height, code, error: errorText(failures.last) });
    }
    world.actor('sync').send({ type: 'strategy.ended', strategy, code });
  };
  return {
    linkHeaders: (_: undefined, signal: AbortSignal) => failures.track(signal, () => run.linkHeaders(signal)),
    verifyChainTip: (_: undefined, signal: AbortSignal) => failures.track(signal, () => run.verifyChainTip()),
    reportResult,
    reportNoPeer: (range: BlockRange): void => {
      const error = noPeerError(context, range);
      failures.record(error);
      reportResult({ code: error.code });
    },
  };
};

/** Returns data that an earlier state of the strategy has produced. */
export const requireDefined = <T>(data: T | undefined, description: string): T => {
  if (data === undefined) throw new Error(`the sync strategy needs ${description}, but has none`);
  return data;
};
