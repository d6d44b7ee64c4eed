/**
 * Periodically deletes the expired segments of actors' histories. The stream's maximum age cannot do that, because the
 * definitions that share the stream have different retention periods.
 */

import { Timeout } from '../../timing/timeout.ts';
import { type StoredMessage, undefinedIfMissing } from '../broker.ts';
import type { LayoutContext } from '../distributed/layoutContext.ts';
import { originalStoredMs } from '../distributed/space/secureErasure.ts';
import { historyOf } from './names.ts';

/** Expired segments are purged at a tenth of the retention period, clamped to this range. */
const intervalMs = { min: 1_000, max: 3_600_000 };

const purgeExpired = async ({ broker, address, clock }: LayoutContext, maxAgeMs: number): Promise<void> => {
  const { config, prefix } = historyOf(address);
  const stream = broker.stream(config.name);
  const filter = `${prefix}>`;
  const oldestMs = clock.now() - maxAgeMs;
  const isExpired = (segment?: StoredMessage): segment is StoredMessage =>
    segment !== undefined && originalStoredMs(segment) < oldestMs;
  const oldestSegment = await stream.next(0, filter).catch(undefinedIfMissing);
  if (!isExpired(oldestSegment)) return;
  let lastExpiredSeq = oldestSegment.seq;
  let upperSeq = (await stream.state()).lastSeq;
  // Segments are in the order of their age, so a binary search finds the last expired one.
  while (lastExpiredSeq < upperSeq) {
    const middleSeq = Math.floor((lastExpiredSeq + upperSeq) / 2);
    const next = await stream.next(middleSeq, filter);
    if (isExpired(next)) lastExpiredSeq = next.seq;
    else upperSeq = middleSeq;
  }
  await stream.purge(filter, lastExpiredSeq);
};

/** Returns a function that stops the expiry. The clock must follow the server's time. */
export const startHistoryExpiry = (context: LayoutContext, maxAgeMs: number): (() => void) => {
  const { clock, reporter } = context;
  const timeout = new Timeout(clock);
  let isStopped = false;
  const run = async (): Promise<void> => {
    await purgeExpired(context, maxAgeMs).then(
      () => reporter.succeeded('history'),
      (error: unknown) => isStopped || reporter.failed('history', error),
    );
    if (!isStopped) timeout.start(Math.min(intervalMs.max, Math.max(intervalMs.min, maxAgeMs / 10)), run);
  };
  timeout.start(intervalMs.min, run);
  return () => {
    isStopped = true;
    timeout.cancel();
  };
};
