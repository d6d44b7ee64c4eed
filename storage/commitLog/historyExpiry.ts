/**
 * Periodically deletes the expired segments (batches of past steps) of actors' histories. The stream's maximum age
 * cannot do that, because the kinds of actors that share the stream have different retention periods.
 */

import { Timeout } from '../../timing/timeout.ts';
import { type StoredMessage, type Stream, undefinedIfMissing } from '../broker.ts';
import type { LayoutContext } from '../distributed/layoutContext.ts';
import { ServerClock } from '../distributed/ownership/serverClock.ts';
import { getBallast } from '../distributed/space/ballast.ts';
import { originalStoredMs } from '../distributed/space/secureErasure.ts';
import { historyOf } from './names.ts';

/** Expired segments are purged at a tenth of the retention period, clamped to this range. */
const intervalMs = { min: 1_000, max: 3_600_000 };

/** Reads the clock that stamps the segments, which may differ from the clocks of this process and of other servers. */
const readStreamTime = async (context: LayoutContext, stream: Stream, subject: string): Promise<number> => {
  const clock = new ServerClock(context.clock);
  const probe = () => getBallast(context).writeUsingReserve(() => stream.append({ subject, data: new Uint8Array() }));
  await stream.purge(subject, await clock.measure(stream, probe));
  return clock.now();
};

const purgeExpired = async (context: LayoutContext, maxAgeMs: number): Promise<void> => {
  const { broker, address } = context;
  const { config, prefix, root } = historyOf(address);
  const stream = broker.stream(config.name);
  const filter = `${prefix}>`;
  const oldestSegment = await stream.next(0, filter).catch(undefinedIfMissing);
  if (oldestSegment === undefined) return;
  const oldestMs = (await readStreamTime(context, stream, `${root}.clock`)) - maxAgeMs;
  const isExpired = (segment?: StoredMessage): segment is StoredMessage =>
    segment !== undefined && originalStoredMs(segment) < oldestMs;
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

/** Returns a function that stops the expiry. */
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
