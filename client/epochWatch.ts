/** The epoch subscription of the client library. */
import type { Bus, Unsubscribe } from '../bus/bus.ts';
import { startPolling } from '../bus/polling.ts';
import { ignoreIsochronError } from '../protocol/errors.ts';
import type { EpochReply } from '../protocol/time/verbs.ts';
import type { Clock } from '../timing/clock.ts';

const pollIntervalMs = 1_000;
const watchedFields = ['epoch', 'clusterHead', 'synchronized'] as const;

interface EpochSource {
  readonly bus: Bus;
  readonly clock: Clock;
  readonly fetchEpoch: () => Promise<EpochReply>;
  /** Whether the subscription starts even if the first request fails. */
  readonly startOffline?: boolean;
}

/** @throws the error of the first request */
export const watchEpoch = async (
  { bus, clock, fetchEpoch, startOffline = false }: EpochSource,
  listener: (epoch: EpochReply) => void,
): Promise<Unsubscribe> => {
  let current = await (startOffline ? fetchEpoch().catch(ignoreIsochronError) : fetchEpoch());
  let isSubscribed = true;
  if (current !== undefined) listener(current);

  const poll = async (): Promise<void> => {
    // An unreachable cluster is reported to the listener as not synchronised.
    const next = await fetchEpoch().catch(() => current && { ...current, synchronized: false });
    if (next === undefined) return;
    // Never report an earlier epoch. Near an epoch boundary, this validator may be slightly behind the one that replied
    // last.
    const isOutdated = next.epoch < (current?.epoch ?? 0);
    const isUnchanged = watchedFields.every((field) => next[field] === current?.[field]);
    if (!isSubscribed || bus.status().type === 'closed' || isOutdated || isUnchanged) return;
    current = next;
    listener(current);
  };
  const stopPolling = startPolling({ bus, clock, hintTopic: 'beacon.beacon', intervalMs: pollIntervalMs, poll });
  return () => {
    isSubscribed = false;
    stopPolling();
  };
};
