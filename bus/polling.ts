/**
 * Follows remote state by polling, and polls early when a broadcast suggests a change. The broadcast is only a hint, so
 * it needs no verification, and losing it merely delays the update.
 */
import type { Topic } from '../protocol/topics.ts';
import type { Clock } from '../timing/clock.ts';
import { Timeout } from '../timing/timeout.ts';
import type { Bus, Unsubscribe } from './bus.ts';

/** The delay between a change notification and the poll that it triggers. It limits the poll rate during a burst. */
const hintDelayMs = 50;

interface PollingOptions {
  readonly bus: Pick<Bus, 'hear' | 'onStatus'>;
  readonly clock: Clock;
  readonly hintTopic: Topic;
  /** The interval, or a function that returns the current one. */
  readonly intervalMs: number | (() => number);
  /** Fetches the remote state. Calls never overlap, and the function must handle its own errors. */
  readonly poll: () => Promise<void>;
}

/** Polls until the returned function is called or the bus is closed. The first poll follows after one interval. */
export const startPolling = ({ bus, clock, hintTopic, intervalMs, poll }: PollingOptions): Unsubscribe => {
  const timer = new Timeout(clock);
  let isStopped = false;
  let isEarlyPollRequested = false;

  const currentIntervalMs = (): number => (typeof intervalMs === 'number' ? intervalMs : intervalMs());
  const schedule = (): void => timer.start(isEarlyPollRequested ? hintDelayMs : currentIntervalMs(), runPoll);
  const runPoll = (): void => {
    isEarlyPollRequested = false;
    void poll().finally(() => {
      if (!isStopped) schedule();
    });
  };
  schedule();

  const unsubscribeHints = bus.hear(hintTopic, () => {
    if (isEarlyPollRequested) return;
    isEarlyPollRequested = true;
    // Bring the next poll forward. If a poll is running, it may have missed the change, and will schedule the early
    // poll when it ends.
    if (timer.isPending) schedule();
  });
  const unsubscribeStatus = bus.onStatus(({ type }) => {
    if (type === 'closed') stop();
  });
  const stop = (): void => {
    isStopped = true;
    timer.cancel();
    unsubscribeHints();
    unsubscribeStatus();
  };
  return stop;
};
