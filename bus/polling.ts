/**
 * Follows remote state by polling, and polls early when a broadcast suggests a change. The broadcast is only a hint, so
 * it needs no verification, and losing it merely delays the update.
 */
import type { Topic } from '../protocol/topics.ts';
import type { Bus, BusClock, Unsubscribe } from './bus.ts';

/** The delay between a hint and its poll. It limits the request rate during a burst of hints. */
const hintDelayMs = 50;

interface PollingOptions {
  readonly bus: Pick<Bus, 'hear' | 'onStatus'>;
  readonly clock: BusClock;
  readonly hintTopic: Topic;
  readonly intervalMs: number;
  /** Calls never overlap. The function must handle its own errors. */
  readonly poll: () => Promise<void>;
}

/** Polls until the returned function is called or the bus is closed. The first poll follows after one interval. */
export const startPolling = ({ bus, clock, hintTopic, intervalMs, poll }: PollingOptions): Unsubscribe => {
  let state: 'waiting' | 'polling' | 'stopped' = 'waiting';
  let hasHint = false;

  const schedule = (): object => clock.after(hasHint ? hintDelayMs : intervalMs, runPoll);
  const runPoll = (): void => {
    state = 'polling';
    hasHint = false;
    void poll().finally(() => {
      if (state === 'stopped') return;
      state = 'waiting';
      timer = schedule();
    });
  };
  let timer = schedule();

  const unsubscribeHints = bus.hear(hintTopic, () => {
    if (hasHint) return;
    hasHint = true;
    if (state !== 'waiting') return;
    clock.cancel(timer);
    timer = schedule();
  });
  const unsubscribeStatus = bus.onStatus(({ type }) => {
    if (type === 'closed') stop();
  });
  const stop = (): void => {
    state = 'stopped';
    clock.cancel(timer);
    unsubscribeHints();
    unsubscribeStatus();
  };
  return stop;
};
