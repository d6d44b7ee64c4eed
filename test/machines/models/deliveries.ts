/** Model of the statechart of the share delivery service. */
import { type DeliveriesInput, deliveriesMachine } from '../../../machines/deliveries.ts';
import { model } from './model.ts';
import { failsOrReturns, matchesPrediction } from './predictions.ts';

const maintenanceIntervalMs = 60_000;

export const deliveries = model<typeof deliveriesMachine>({
  machine: deliveriesMachine,
  inputs: [false, true].map((wasDrained) => ({ maintenanceIntervalMs, wasDrained })),
  events: () => [
    { type: 'delivery.used' },
    { type: 'delivery.changed', deliveryId: '1', status: 'PENDING' },
    { type: 'operator.drain' },
    { type: 'operator.resume' },
    { type: 'operator.rotate' },
  ],
  outcomes: () => ({ maintenance: failsOrReturns(undefined) }),
  equivalenceClass: ({ wasDrained }) => `${wasDrained}`,
  unreachable: { 'idle: always [wasDrained] → draining': 'it is taken at the start, before the first recorded step' },
  tags: { serving: ['serving'] },
  invariants: [
    {
      description: 'a drain survives a restart of the actor',
      holds: ({ before }) => before.context.wasDrained !== true || before.at.join() === 'draining',
    },
    matchesPrediction<DeliveriesInput>(
      'maintenance repeats from the first use until the node is drained',
      (state, trigger) => {
        if (state === 'draining')
          return trigger === 'operator.resume'
            ? { state: 'idle', context: { wasDrained: false }, effects: ['resumeServing', 'checkForStoredShares'] }
            : {};
        if (trigger === 'operator.drain') return { state: 'draining', effects: ['handOver'] };
        if (trigger === (state === 'idle' ? 'delivery.used' : 'after'))
          return { state: 'maintaining', effects: ['maintenance'] };
        if (trigger === 'done') return { state: 'ready', delayMs: maintenanceIntervalMs };
        if (trigger === 'error') return { state: 'ready', delayMs: maintenanceIntervalMs, effects: ['reportFailure'] };
        return trigger === 'operator.rotate' && state !== 'idle' ? { effects: ['rotateKey'] } : {};
      },
    ),
  ],
});
