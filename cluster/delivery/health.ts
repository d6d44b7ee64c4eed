/** The health check for load balancers: whether a client that requests its secret share here would get it now. */
import { isDeliveringSharesFact } from '../../actors/facts.ts';
import { askVerb } from '../../bus/askVerb.ts';
import type { System } from '../../runtime/system/system.ts';
import { every } from '../../timing/waiting.ts';
import { type ForwardingContext, primaryFromRedirect } from './forward.ts';

export interface DeliveryHealth {
  readonly isServing: () => Promise<boolean>;
  /** Calls `listener` now and after each change. Returns a function that unsubscribes. */
  readonly onChange: (listener: (isServing: boolean) => void) => () => void;
}

/** Timeout for querying another validator. It is short because load balancers wait only a few seconds. */
const timeoutMs = 2_000;
/** A result is cached for this long, so that not every health check queries the other validator. */
const cacheMs = 1_000;
const watchIntervalMs = 5_000;

interface HealthContext extends ForwardingContext {
  readonly system: Pick<System, 'facts'>;
}

export const createDeliveryHealth = ({ askOwnNode, system, world }: HealthContext): DeliveryHealth => {
  const { bus, clock } = world;
  let cachedProbe: { readonly result: Promise<boolean>; readonly expiresAtMs: number } | undefined;
  const probe = async (): Promise<boolean> => {
    try {
      await askOwnNode('delivery.ready', {});
      return true;
    } catch (error) {
      const primary = primaryFromRedirect(error);
      if (primary === undefined) return false;
      return askVerb(bus, primary, 'delivery.ready', {}, { timeoutMs }).then(
        () => true,
        () => false,
      );
    }
  };
  const isServing = async (): Promise<boolean> => {
    if (system.facts.get(isDeliveringSharesFact) !== true) return false;
    if (cachedProbe === undefined || clock.elapsed() > cachedProbe.expiresAtMs)
      cachedProbe = { result: probe(), expiresAtMs: clock.elapsed() + cacheMs };
    return cachedProbe.result;
  };
  const onChange: DeliveryHealth['onChange'] = (listener) => {
    const abortController = new AbortController();
    let lastResult: boolean | undefined;
    const poll = async (): Promise<void> => {
      const result = await isServing();
      if (result === lastResult || abortController.signal.aborted) return;
      lastResult = result;
      listener(result);
    };
    const unsubscribe = system.facts.hear(isDeliveringSharesFact, () => void poll());
    every(clock, watchIntervalMs, () => void poll(), abortController.signal);
    return () => {
      abortController.abort();
      unsubscribe();
    };
  };
  return { isServing, onChange };
};
