/**
 * Statechart of the delivery of one secret share to its holder. Each delivery is a table row, and `applyDeliveryEvent`
 * computes the row's next state inside a transaction. The chart's timers are durable: the row stores the deadline of
 * its state (`timerForStatus`). Recent deliveries also run as actors, so that they can be watched.
 */
import { assign, setup, transition } from 'xstate';
import { deliveryRetriesMax } from '../protocol/delivery/limits.ts';

export type DeliveryContext = {
  /** Number of attempts after the first one. */
  readonly retryCount: number;
  /** Reason for the most recent failure, or an empty string if no attempt has failed. */
  readonly lastError: string;
};
type TimerEvent = { readonly type: `xstate.after.${string}` };
export type ShareEvent =
  /** The holder's client has requested the share. */
  | { readonly type: 'share.requested' }
  /** The client has proved that it can decrypt the share. */
  | { readonly type: 'share.proven' }
  /** The client has reported a failure, sent a wrong proof or changed its key. */
  | { readonly type: 'share.rejected'; readonly reason: string }
  /** The holder was removed. */
  | { readonly type: 'delivery.cancelled'; readonly reason: string }
  /** The holder requests the share again after a failure. */
  | { readonly type: 'retry.requested' }
  /** An operator starts another attempt, regardless of the retry limit. */
  | { readonly type: 'retry.forced' }
  | TimerEvent;

export type DeliveryStatus = 'PENDING' | 'DELIVERED' | 'CONFIRMED' | 'FAILED';

const delays = {
  // A client has 30 days to request its share, because it may be offline for a long time.
  requestTimeout: 30 * 86_400_000,
  confirmationTimeout: 5 * 60_000,
};

const delivery = setup({
  types: { context: {} as DeliveryContext, events: {} as ShareEvent },
  actions: {
    recordError: assign((_, { reason }: { readonly reason: string }) => ({ lastError: reason })),
    countRetry: assign(({ context }) => ({ retryCount: context.retryCount + 1 })),
  },
  guards: { hasRetriesLeft: ({ context }) => context.retryCount < deliveryRetriesMax },
  delays,
});

const failWithEventReason = {
  target: 'FAILED',
  actions: { type: 'recordError', params: ({ event }: { event: { readonly reason: string } }) => event },
} as const;

const failWith = (reason: string) =>
  ({ target: 'FAILED', actions: { type: 'recordError', params: { reason } } }) as const;

export const deliveryMachine = delivery.createMachine({
  id: 'delivery',
  description:
    'Tracks one secret share until its holder has confirmed it. The state and its deadline are stored in a table row, so both survive a restart.',
  context: { retryCount: 0, lastError: '' },
  initial: 'PENDING',
  states: {
    PENDING: {
      description: 'The share waits up to 30 days for its client to request it.',
      on: { 'share.requested': 'DELIVERED', 'delivery.cancelled': failWithEventReason },
      after: { requestTimeout: failWith('nobody asked for it within 30 days') },
    },
    DELIVERED: {
      description:
        'The encrypted share was sent, and its client has 5 minutes to confirm it. A repeated request returns the same bytes.',
      on: {
        'share.proven': 'CONFIRMED',
        'share.rejected': failWithEventReason,
        'delivery.cancelled': failWithEventReason,
      },
      after: { confirmationTimeout: failWith('not confirmed within 5 minutes') },
    },
    CONFIRMED: { description: 'The client has proved that it can decrypt the share. This state is final.' },
    FAILED: {
      description: `This attempt failed. After ${deliveryRetriesMax} retries, only an operator can start another.`,
      on: {
        'retry.requested': { guard: 'hasRetriesLeft', target: 'PENDING', actions: 'countRetry' },
        'retry.forced': { target: 'PENDING', actions: 'countRetry' },
      },
    },
  },
});

/** Returns the timer that a state starts, if it has one. */
export const timerForStatus = (
  status: DeliveryStatus,
): { readonly delayMs: number; readonly event: TimerEvent } | undefined => {
  const timer = deliveryMachine.states[status]?.after[0];
  if (timer === undefined) return undefined;
  return {
    delayMs: delays[timer.delay as keyof typeof delays],
    event: { type: timer.eventType as TimerEvent['type'] },
  };
};

interface DeliveryState {
  readonly value: DeliveryStatus;
  readonly context: DeliveryContext;
}

/** Transitions are cached, because XState creates an actor for every `transition` call. */
const transitionCache = new Map<string, DeliveryState>();
/**
 * Stands in for the failure reason in cached transitions. Clients can send any reason, so caching one transition per
 * reason would let the cache grow without limit.
 */
const reasonPlaceholder = '<reason>';

const computeTransition = (value: DeliveryStatus, retryCount: number, event: ShareEvent): DeliveryState => {
  const [nextSnapshot] = transition(
    deliveryMachine,
    deliveryMachine.resolveState({ value, context: { retryCount, lastError: '' } }),
    'reason' in event ? { ...event, reason: reasonPlaceholder } : event,
  );
  return { value: nextSnapshot.value, context: nextSnapshot.context };
};

/** Applies an event to a stored delivery. The state is unchanged if it does not handle the event. */
export const applyDeliveryEvent = (
  value: DeliveryStatus,
  context: DeliveryContext,
  event: ShareEvent,
): DeliveryState => {
  const cacheKey = `${value} ${context.retryCount} ${event.type}`;
  const nextState = transitionCache.get(cacheKey) ?? computeTransition(value, context.retryCount, event);
  transitionCache.set(cacheKey, nextState);
  const { retryCount, lastError: newError } = nextState.context;
  const usesEventReason = newError === reasonPlaceholder && 'reason' in event;
  const lastError = usesEventReason ? event.reason : newError || context.lastError;
  return { value: nextState.value, context: { retryCount, lastError } };
};
