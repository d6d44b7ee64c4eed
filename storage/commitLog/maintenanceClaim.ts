/**
 * Moves the logged changes of a shard that no process owns to the record stream (a checkpoint), for a secure erasure or
 * a change of the shard count.
 */

import { randomId } from '../../protocol/bytes.ts';
import { delay } from '../../timing/waiting.ts';
import type { LayoutContext } from '../distributed/layoutContext.ts';
import { challengeMs, sendChallenge } from '../distributed/ownership/challenges.ts';
import { ServerClock } from '../distributed/ownership/serverClock.ts';
import { relaySignal } from '../distributed/relay.ts';
import { Watermarks } from '../distributed/watermarks.ts';
import { LogShard } from './logShard.ts';
import { checkpointSubject, streamPairNumber } from './names.ts';
import { createStreamPair } from './streamPair.ts';

interface MaintenanceOptions {
  /** The shard's number. */
  readonly number: number;
  readonly timeoutMs: number;
  /** Whether to seal the log after the checkpoint, so that no process can claim it with the current shard count. */
  readonly seals?: boolean;
  /**
   * Whether the owner may be alive behind a failed route. It is then asked for the checkpoint by way of the stream's
   * leader, and its reply makes the claim fail.
   */
  readonly challengesOwner?: boolean;
}

/**
 * Claims a shard and checkpoints its log. The claim keeps the previous owner's id, so that the next real owner can
 * still tell whether that process crashed.
 */
export const checkpointUnowned = async (
  settings: Omit<LayoutContext, 'watermarks'>,
  { number, timeoutMs, seals, challengesOwner }: MaintenanceOptions,
): Promise<void> => {
  const clock = new ServerClock(settings.clock);
  const context = { ...settings, watermarks: new Watermarks(settings) };
  const endMs = clock.elapsed() + timeoutMs;
  let shard: LogShard | undefined;
  try {
    shard = await LogShard.open(context, {
      number,
      clock,
      pair: createStreamPair(context, streamPairNumber(number)),
      keepMs: 0,
      claimId: randomId(settings.random),
      mayWrite: () => clock.elapsed() < endMs,
      // No handler is needed, because losing the shard also rejects one of the calls below.
      onLost: () => {},
    });
    const { owner, mayHoldReadLease } = shard.previousClaim;
    if (challengesOwner && owner !== '' && settings.broker.mayBeClustered) {
      relaySignal(shard, checkpointSubject(settings.address, number));
      sendChallenge(settings.address, number, shard);
      await delay(clock, challengeMs);
    }
    await clock.measure(shard.stream, shard.setOwner.bind(shard, owner, mayHoldReadLease));
    await shard.load();
    await shard.checkpoint();
    if (seals) await shard.seal();
  } finally {
    shard?.end();
    await context.watermarks.close();
  }
};
