/**
 * Counts the admission tokens that were issued, verified or rejected. The counts reach the statechart of the token
 * service (`mat`) in batches, so that a verification does not cost a transition.
 */
import { type MatEvent, type TokenCounts, zeroTokenCounts } from '../../machines/mat.ts';
import { Timeout } from '../../timing/timeout.ts';
import { perIncarnation } from '../perIncarnation.ts';
import type { NodeActorWorld } from '../world.ts';

const reportDelayMs = 100;

const currentBatch = perIncarnation(({ clock }) => ({ counts: { ...zeroTokenCounts }, timeout: new Timeout(clock) }));

export const countTokens = (world: NodeActorWorld, outcome: keyof TokenCounts, count = 1): void => {
  const batch = currentBatch(world);
  batch.counts[outcome] += count;
  if (batch.timeout.isPending) return;
  batch.timeout.start(reportDelayMs, () => {
    const event: MatEvent = { type: 'tokens.counted', ...batch.counts };
    batch.counts = { ...zeroTokenCounts };
    world.self.send(event);
  });
};
