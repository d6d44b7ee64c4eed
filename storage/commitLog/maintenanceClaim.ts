/** Checkpoints the log of a shard that no process owns, for a secure erasure or a migration. */

import { randomId } from '../../protocol/bytes.ts';
import type { LayoutContext } from '../distributed/layoutContext.ts';
import { Watermarks } from '../distributed/watermarks.ts';
import { LogShard } from './logShard.ts';
import { pairOf } from './names.ts';
import { createStreamPair } from './streamPair.ts';

interface MaintenanceOptions {
  readonly number: number;
  readonly timeoutMs: number;
  /** Whether the log is taken out of use afterwards. */
  readonly seals?: boolean;
}

/** Claims the shard in the name of its previous owner, so that the next owner still learns whether that one crashed. */
export const checkpointUnowned = async (
  settings: Omit<LayoutContext, 'watermarks'>,
  { number, timeoutMs, seals }: MaintenanceOptions,
): Promise<void> => {
  const { clock, random } = settings;
  const context = { ...settings, watermarks: new Watermarks(settings) };
  const endMs = clock.elapsed() + timeoutMs;
  let shard: LogShard | undefined;
  try {
    shard = await LogShard.open(context, {
      number,
      pair: createStreamPair(context, pairOf(number)),
      keepMs: 0,
      claimId: randomId(random),
      mayWrite: () => clock.elapsed() < endMs,
      // The operation that notices the loss also rejects.
      onLost: () => {},
    });
    await shard.setOwner(shard.previousOwner);
    await shard.load();
    await shard.checkpoint();
    if (seals) await shard.seal();
  } finally {
    shard?.end();
    await context.watermarks.close();
  }
};
