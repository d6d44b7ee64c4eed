/**
 * Statechart of the share delivery service, which stores the shares of split secrets on a validator and delivers them
 * to their holders.
 *
 * If the cluster has never shared a secret, the validator stays in `idle` and does not load the delivery code.
 */
import { assign, setup } from 'xstate';
import { action, task } from '../runtime/core/definition/placeholder.ts';
import type { DeliveryStatus } from './delivery.ts';

export type DeliveriesInput = {
  readonly maintenanceIntervalMs: number;
  /** Whether an operator drained the service before this actor restarted. If so, the actor starts in `draining`. */
  readonly wasDrained?: boolean;
};
export type DeliveriesEvent =
  /** This validator has stored shares, or has received a delivery request. */
  | { readonly type: 'delivery.used' }
  /** A recent delivery was created or changed its state. The event causes no transition, and only informs observers. */
  | { readonly type: 'delivery.changed'; readonly deliveryId: string; readonly status: DeliveryStatus }
  /** An operator stops this validator from delivering shares. */
  | { readonly type: 'operator.drain' }
  /** An operator ends the drain. */
  | { readonly type: 'operator.resume' }
  /** An operator rotates the delivery key. */
  | { readonly type: 'operator.rotate' };
export type FailureParams = { readonly error: unknown };

const deliveries = setup({
  types: {
    input: {} as DeliveriesInput,
    context: {} as DeliveriesInput,
    events: {} as DeliveriesEvent,
    tags: {} as 'serving',
  },
  actors: { maintenance: task() },
  actions: {
    checkForStoredShares: action(),
    handOver: action(),
    clearDrain: assign({ wasDrained: false }),
    rotateKey: action(),
    resumeServing: action(),
    reportFailure: action<FailureParams>(),
  },
  guards: { wasDrained: ({ context }) => context.wasDrained === true },
  delays: { maintenanceInterval: ({ context }) => context.maintenanceIntervalMs },
});

export const deliveriesMachine = deliveries.createMachine({
  id: 'deliveries',
  description:
    "Runs a validator's share delivery service and its periodic maintenance. The service is loaded on first use, and an operator can drain it before replacing the node.",
  context: ({ input }) => input,
  initial: 'idle',
  on: { 'delivery.changed': {} },
  states: {
    idle: {
      description: 'Share delivery has not been used on this node.',
      entry: 'checkForStoredShares',
      always: { guard: 'wasDrained', target: 'draining', actions: 'handOver' },
      on: { 'delivery.used': 'serving', 'operator.drain': { target: 'draining', actions: 'handOver' } },
    },
    serving: {
      description: 'Delivers shares to their holders.',
      tags: 'serving',
      initial: 'maintaining',
      on: {
        'operator.drain': { target: 'draining', actions: 'handOver' },
        'operator.rotate': { actions: 'rotateKey' },
      },
      states: {
        maintaining: {
          description: 'Expires overdue deliveries, rotates keys and writes backups.',
          invoke: {
            id: 'maintenance',
            src: 'maintenance',
            onDone: 'ready',
            onError: {
              target: 'ready',
              actions: { type: 'reportFailure', params: ({ event }): FailureParams => ({ error: event.error }) },
            },
          },
        },
        ready: { after: { maintenanceInterval: 'maintaining' } },
      },
    },
    draining: {
      description: 'Accepts confirmations but delivers no more shares, so that the node can be replaced.',
      on: { 'operator.resume': { target: 'idle', actions: ['clearDrain', 'resumeServing'] }, 'delivery.used': {} },
    },
  },
});
