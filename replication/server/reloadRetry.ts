/**
 * The server of `isochron replicate serve` reloads its configuration whenever a member joins or leaves, and its
 * JetStream has no responders during that time. Such a request was not executed, so it is safe to repeat.
 */
import type { Clock } from '../../timing/clock.ts';
import { delay } from '../../timing/waiting.ts';

const retryMs = 100;
/** A full disk also stops JetStream, and must be reported soon. */
const reloadMsMax = 3_000;

/** Runs a JetStream request, and repeats it while the server may be reloading. */
export const retryWhileReloading = async <T>(clock: Clock, request: () => Promise<T>): Promise<T> => {
  const deadlineMs = clock.elapsed() + reloadMsMax;
  for (;;) {
    try {
      return await request();
    } catch (error) {
      const hasNoResponders = error instanceof Error && error.name === 'JetStreamNotEnabled';
      if (!hasNoResponders || clock.elapsed() >= deadlineMs) throw error;
    }
    await delay(clock, retryMs);
  }
};
