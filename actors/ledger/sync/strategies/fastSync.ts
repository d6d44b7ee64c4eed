/**
 * The `fastSync` actor (effects of `machines/fastSync.ts`), which catches up with a ledger by installing a state
 * snapshot. It holds the offers, which are the snapshots that peers can supply, and the download of the chosen one.
 */
import { fastSyncMachine } from '../../../../machines/fastSync.ts';
import { defineActor } from '../../../../runtime/core/definition/define.ts';
import { findOffers, SnapshotDownload, type SnapshotOffer } from '../snapshots.ts';
import type { GetSyncRun } from '../syncRun.ts';
import { createSharedEffects, failInterruptedAttempt, requireDefined } from './sharedEffects.ts';

export const defineFastSync = (getRun: GetSyncRun) =>
  defineActor({
    name: 'fastSync',
    machine: fastSyncMachine,
    input: (world) => {
      const { state, config } = getRun(world).context;
      return { supportsSnapshots: state?.restore !== undefined, replayedBlocksMax: config.strategySwitchThreshold };
    },
    effects: (world) => {
      const run = getRun(world);
      failInterruptedAttempt(world, run, 'fast');
      const { context, failures } = run;
      let provenOffers: readonly SnapshotOffer[] = [];
      let download: SnapshotDownload | undefined;
      const currentDownload = (): SnapshotDownload => requireDefined(download, 'a snapshot');
      return {
        ...createSharedEffects(world, run, 'fast'),
        listOffers: (_, signal) =>
          failures.track(signal, async () => {
            provenOffers = await findOffers(context, signal);
            return {
              offers: provenOffers.map(({ id, proven, peers }) => ({ id, height: proven.header.height, peers })),
              height: context.blocks.height,
              isNextBlockPruned: run.isNextBlockPruned,
            };
          }),
        downloadSnapshot: ({ offer }, signal) =>
          failures.track(signal, async () => {
            const provenOffer = provenOffers.find(({ id }) => id === offer?.id);
            download = new SnapshotDownload(context, requireDefined(provenOffer, 'an offer'));
            const onProgress = (downloadedPercent: number): void =>
              void world.self.send({ type: 'chunk.staged', downloadedPercent });
            return { isComplete: await download.fetch(signal, onProgress) };
          }),
        verifySnapshot: (_, signal) => failures.track(signal, () => ({ isValid: currentDownload().verify() })),
        installSnapshot: (_, signal) =>
          failures.track(signal, () => {
            currentDownload().install();
            return { height: context.blocks.height };
          }),
        demoteOfferingPeers: () => currentDownload().demotePeers(),
        discardChunks: () => currentDownload().discard(),
        startCatchUp: (heights) => {
          // Do not start `parallelSync` after this attempt was cancelled. That actor may already have received the
          // cancellation (`strategy.reset`), so nothing would stop it again.
          if (run.activeStrategy === 'fast') world.actor('parallelSync').send({ type: 'strategy.start', ...heights });
        },
      };
    },
  });
