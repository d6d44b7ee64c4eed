/**
 * A keep-alive for slow or metered links. Any received byte proves that the connection works, so it pings only after a
 * silent interval, and never drops a connection whose pong is merely queued behind other data.
 */
import type { Clock } from '../../timing/clock.ts';
import { everyAligned } from '../../timing/waiting.ts';

const silentIntervalsMax = 3;

interface WatchedConnection {
  /** Returns undefined while the connection is down. */
  readonly receivedBytes: () => number | undefined;
  readonly ping: () => void;
  readonly reconnect: () => void;
}

export const keepAlive = (
  clock: Clock,
  intervalMs: number,
  connection: WatchedConnection,
  signal: AbortSignal,
): void => {
  let lastBytes: number | undefined;
  // Counting intervals instead of time keeps a blocked event loop from looking like a dead connection.
  let silentIntervals = 0;
  const check = (): void => {
    const bytes = connection.receivedBytes();
    silentIntervals = bytes !== undefined && bytes === lastBytes ? silentIntervals + 1 : 0;
    lastBytes = bytes;
    if (silentIntervals === 1) connection.ping();
    if (silentIntervals >= silentIntervalsMax) connection.reconnect();
  };
  everyAligned(clock, intervalMs, check, signal);
};
