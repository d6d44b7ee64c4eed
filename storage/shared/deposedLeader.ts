/**
 * A stream leader that was cut off and replaced answers reads again when it returns, until it receives its successor's
 * first heartbeat. The client takes whichever reply arrives first, so a read may return outdated data during that time.
 */
import type { BusClock } from '../../bus/bus.ts';
import { sleep } from '../../bus/waiting.ts';

/** The heartbeat interval of a stream leader. */
export const stepDownMs = 1_000;
/** An isolated leader steps down by itself within 20 seconds. */
export const deposedMaxMs = 22_000;

/** Accepts a result that is older than what the caller has already seen only after a deposed leader has stepped down. */
export const rereadIfOutdated = async <T>(
  clock: Pick<BusClock, 'after'>,
  read: () => Promise<T>,
  isOutdated: (result: T) => boolean,
): Promise<T> => {
  const result = await read();
  if (!isOutdated(result)) return result;
  await sleep(clock, stepDownMs);
  return read();
};
