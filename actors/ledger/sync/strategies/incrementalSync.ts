/**
 * The `incrementalSync` actor (effects of `machines/incrementalSync.ts`), which catches up with a ledger by requesting,
 * validating and applying one block at a time.
 */
import { type BlockEvent, incrementalSyncMachine } from '../../../../machines/incrementalSync.ts';
import { defineActor } from '../../../../runtime/core/definition/define.ts';
import type { DownloadedRange } from '../download.ts';
import { type PeerReply, requestFromBestPeer, verifyReply } from '../fetch.ts';
import type { GetSyncRun } from '../syncRun.ts';
import { DownloadSession } from './downloadSession.ts';
import { createSharedEffects, failInterruptedAttempt, requireDefined } from './sharedEffects.ts';

export const defineIncrementalSync = (getRun: GetSyncRun) =>
  defineActor({
    name: 'incrementalSync',
    machine: incrementalSyncMachine,
    input: (world) => ({ attemptsMax: getRun(world).context.config.retryAttempts }),
    effects: (world) => {
      const run = getRun(world);
      failInterruptedAttempt(world, run, 'incremental');
      const { context, failures, transfer } = run;
      const session = new DownloadSession<BlockEvent>(failures);
      let reply: PeerReply<DownloadedRange> | undefined;
      let validBlock: DownloadedRange | undefined;
      return {
        ...createSharedEffects(world, run, 'incremental'),
        runDownloads: (_, signal, send) => session.open(signal, send),
        requestBlock: ({ height, excludedPeers }) =>
          void session.runStep(async (signal) => {
            const request = transfer.createRequest({ from: height, to: height });
            const attempt = await requestFromBestPeer(context, request, excludedPeers, signal);
            signal.throwIfAborted();
            reply = attempt.reply;
            if (reply === undefined) return { type: 'request.failed', peer: attempt.peer };
            return { type: 'block.received', peer: reply.peer };
          }),
        validateBlock: () =>
          void session.runStep(() => {
            validBlock = verifyReply(context, requireDefined(reply, 'a reply'));
            return { type: validBlock === undefined ? 'block.rejected' : 'block.validated' };
          }),
        applyBlock: () =>
          void session.runStep(async (signal) => {
            const { height, isNextBlockRejected } = await run.applyRanges(
              [requireDefined(validBlock, 'a block')],
              signal,
            );
            return isNextBlockRejected ? { type: 'block.rejected' } : { type: 'block.applied', height };
          }),
      };
    },
  });
