/** Effects of `machines/incrementalSync.ts`. They hold the block that is being processed. */
import { incrementalSyncMachine } from '../../../../machines/incrementalSync.ts';
import { defineActor } from '../../../../runtime/core/define.ts';
import type { DownloadedRange } from '../download.ts';
import { type PeerReply, requestFromBestPeer, verifyReply } from '../fetch.ts';
import type { GetSyncRun } from '../syncRun.ts';
import { createSharedEffects, requireData } from './sharedEffects.ts';

export const defineIncrementalSync = (getRun: GetSyncRun) =>
  defineActor({
    name: 'incrementalSync',
    machine: incrementalSyncMachine,
    input: (world) => ({ attemptsMax: getRun(world).context.config.retryAttempts }),
    effects: (world) => {
      const run = getRun(world);
      const { context, failures, transfer } = run;
      let reply: PeerReply<DownloadedRange> | undefined;
      let validBlock: DownloadedRange | undefined;
      return {
        ...createSharedEffects(world, run, 'incremental'),
        requestBlock: ({ height, excludedPeers }, signal) =>
          failures.track(signal, async () => {
            const request = transfer.createRequest({ from: height, to: height });
            const attempt = await requestFromBestPeer(context, request, excludedPeers, signal);
            signal.throwIfAborted();
            reply = attempt.reply;
            return { peer: attempt.peer, hasReplied: reply !== undefined };
          }),
        validateBlock: (_, signal) =>
          failures.track(signal, () => {
            validBlock = verifyReply(context, requireData(reply, 'a reply'));
            return { isValid: validBlock !== undefined };
          }),
        applyBlock: (_, signal) =>
          failures.track(signal, () => run.applyRanges([requireData(validBlock, 'a valid block')], signal)),
      };
    },
  });
