/** Model of the delivery statechart: its timeouts, and retries up to and beyond the limit. */
import { isDeepStrictEqual } from 'node:util';
import {
  applyDeliveryEvent,
  type DeliveryContext,
  type DeliveryStatus,
  deliveryMachine,
  type ShareEvent,
} from '../../../machines/delivery.ts';
import { model } from './model.ts';
import { matchesPrediction, type Prediction } from './predictions.ts';

const failed = (lastError: string): Prediction<DeliveryContext> => ({ state: 'FAILED', context: { lastError } });

export const delivery = model<typeof deliveryMachine>({
  machine: deliveryMachine,
  inputs: [undefined],
  events: () => [
    { type: 'share.requested' },
    { type: 'share.proven' },
    { type: 'share.rejected', reason: 'unreadable' },
    { type: 'delivery.cancelled', reason: 'removed' },
    { type: 'retry.requested' },
    { type: 'retry.forced' },
  ],
  outcomes: () => ({}),
  equivalenceClass: ({ retryCount }) => `${Math.min(retryCount, 6)}`,
  tags: {},
  invariants: [
    matchesPrediction('an attempt is confirmed or fails, and a holder may retry five times', (state, trigger, step) => {
      const { retryCount } = step.before.context;
      const retried = { state: 'PENDING', context: { retryCount: retryCount + 1 }, delayMs: 30 * 86_400_000 };
      const results: Record<string, Prediction<DeliveryContext>> = {
        'PENDING share.requested': { state: 'DELIVERED', delayMs: 300_000 },
        'PENDING delivery.cancelled': failed('removed'),
        'PENDING after': failed('nobody asked for it within 30 days'),
        'DELIVERED share.proven': { state: 'CONFIRMED' },
        'DELIVERED share.rejected': failed('unreadable'),
        'DELIVERED delivery.cancelled': failed('removed'),
        'DELIVERED after': failed('not confirmed within 5 minutes'),
        'FAILED retry.requested': retryCount < 5 ? retried : {},
        'FAILED retry.forced': retried,
      };
      return results[`${state} ${trigger}`] ?? {};
    }),
    {
      description: 'a stored row takes the same transition as an actor',
      holds: ({ before, event, after }) => {
        const row = applyDeliveryEvent(before.at[0] as DeliveryStatus, before.context, event as ShareEvent);
        return isDeepStrictEqual(row, { value: after.at[0], context: after.context });
      },
    },
  ],
});
