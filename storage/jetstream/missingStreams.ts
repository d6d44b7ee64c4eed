/**
 * Tells a deleted stream from one that a single server lacks. A server that has returned with an empty disk may answer
 * "stream not found" until it has recreated its replicas. Callers take a missing stream for empty or lost, so only the
 * metadata leader's list of streams counts as proof.
 */
import type { Clock } from '../../timing/clock.ts';
import { delay } from '../../timing/waiting.ts';
import { BrokerError, isBrokerFailure } from '../broker.ts';

/**
 * Maximum attempts to read a stream that is listed but not found, as happens just after another process has created it.
 */
const attemptsMax = 4;
const retryMs = 100;

/** @throws BrokerError `missing` only if `isListed` confirms it, and otherwise `unavailable` */
export const readConfirmingAbsence = async <T>(
  clock: Clock,
  read: () => Promise<T>,
  isListed: () => Promise<boolean>,
): Promise<T> => {
  for (let attempt = 1; ; attempt++) {
    try {
      return await read();
    } catch (error) {
      if (!isBrokerFailure(error, 'missing') || !(await isListed())) throw error;
    }
    if (attempt === attemptsMax) throw new BrokerError('unavailable', 'a server has not restored its replica yet');
    await delay(clock, retryMs);
  }
};
