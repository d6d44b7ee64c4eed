/**
 * The `sync` actor (effects of `machines/sync.ts`), which keeps a node's ledger up to date. It asks the peers for the
 * chain tip, and starts one of three strategy actors to fetch the missing blocks.
 */
import { type StrategyParams, type SyncInput, type SyncPause, syncMachine } from '../../../machines/sync.ts';
import {
  type ActorWorld,
  type AnyDefinition,
  anyDefinition,
  defineActor,
} from '../../../runtime/core/definition/define.ts';
import type { AnswersOf } from '../../answers.ts';
import { conflictEvidenceKey } from './chainTips.ts';
import { defineFastSync } from './strategies/fastSync.ts';
import { defineIncrementalSync } from './strategies/incrementalSync.ts';
import { defineParallelSync } from './strategies/parallelSync.ts';
import type { GetSyncRun } from './syncRun.ts';

const strategyActors = { fast: 'fastSync', incremental: 'incrementalSync', parallel: 'parallelSync' } as const;

export type SyncTiming = Pick<SyncInput, 'pollIntervalMs' | 'retryMs' | 'peerRetryMsMax'>;

export type SyncHandlers = (world: ActorWorld) => AnswersOf<typeof syncMachine>;

/** What the cluster's ledger adds to the `sync` actor: RPC methods, and the storage of a stop or halt (a pause). */
interface SyncExtensions {
  readonly answers?: SyncHandlers;
  readonly loadPause?: (world: ActorWorld) => SyncPause | null;
  readonly storePause?: (world: ActorWorld, pause: SyncPause | null) => void;
}

const defineSync = (
  getRun: GetSyncRun,
  timing: SyncTiming,
  { answers = () => ({}), loadPause, storePause }: SyncExtensions,
) =>
  defineActor({
    answers,
    name: 'sync',
    machine: syncMachine,
    input: (world) => ({
      ...timing,
      defaultStrategy: getRun(world).context.config.defaultStrategy,
      initialPause: loadPause?.(world) ?? null,
    }),
    effects: (world) => {
      const run = getRun(world);
      const { consensus, store, blocks, config } = run.context;
      const cancelStrategy = ({ strategy }: StrategyParams): void => {
        run.activeStrategy = null;
        if (strategy !== null) world.actor(strategyActors[strategy]).send({ type: 'strategy.reset' });
        // Fast sync may have handed its remaining blocks to parallel sync.
        if (strategy === 'fast') world.actor(strategyActors.parallel).send({ type: 'strategy.reset' });
      };
      // If this actor was restarted alone, the strategy that it had started is still running, so cancel it.
      cancelStrategy({ strategy: run.activeStrategy });
      run.context.onConflict = (error) => {
        run.failures.record(error);
        world.self.send({ type: 'conflict.found' });
      };
      return {
        pollPeers: ({ requestedHeight }, signal) =>
          run.failures.track(signal, () => run.pollPeers(requestedHeight, signal)),
        startStrategy: ({ strategy }) => {
          if (strategy === null) return;
          world.actor(strategyActors[strategy]).send({ type: 'strategy.start', ...run.startStrategy(strategy) });
        },
        cancelStrategy,
        pauseConsensus: ({ targetHeight }) => {
          if (targetHeight === null || targetHeight - blocks.height > config.maxBehindBlocks) consensus?.pause();
        },
        resumeConsensus: () => run.resumeConsensus(),
        storePause: ({ pause }) => storePause?.(world, pause),
        clearConflict: () => store.delete(conflictEvidenceKey),
      };
    },
    operable: ['sync.stop'],
  });

/** Defines the sync actors. They must restart together, because they share a `SyncRun`. */
export const syncActors = (
  getRun: GetSyncRun,
  timing: SyncTiming,
  extensions: SyncExtensions = {},
): readonly AnyDefinition[] => [
  anyDefinition(defineParallelSync(getRun)),
  anyDefinition(defineFastSync(getRun)),
  anyDefinition(defineIncrementalSync(getRun)),
  anyDefinition(defineSync(getRun, timing, extensions)),
];
