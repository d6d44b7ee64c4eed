/**
 * Keeps the live actors of deliveries in step with the database. A delivery tracks one secret share on its way to its
 * holder, and its live actor (`liveDeliveries.ts`) only mirrors that state, so that operators can watch it.
 */
import { applyDeliveryEvent, type ShareEvent, timerForStatus } from '../../machines/delivery.ts';
import type { DeliveryStep } from '../../protocol/delivery/verbs.ts';
import type { NodeActorWorld } from '../world.ts';
import { liveDeliveries, liveDeliveriesMax } from './liveDeliveries.ts';
import type { Delivery, DeliveryFilter, DeliveryRecords } from './storage/records.ts';

interface ProgressSource {
  readonly world: NodeActorWorld;
  readonly records: DeliveryRecords;
}

/** Finds an event that leads from one stored step to the next. The history stores only the states. */
const inferTransitionEvent = (previousStep: DeliveryStep, { status, error }: DeliveryStep): ShareEvent => {
  const timer = timerForStatus(previousStep.status);
  const candidates: readonly ShareEvent[] = [
    ...(timer === undefined ? [] : [timer.event]),
    { type: 'share.requested' },
    { type: 'share.proven' },
    { type: 'share.rejected', reason: error },
    { type: 'retry.requested' },
    { type: 'retry.forced' },
  ];
  const producesStoredState = (event: ShareEvent): boolean => {
    const nextState = applyDeliveryEvent(
      previousStep.status,
      { retryCount: previousStep.retry_count, lastError: '' },
      event,
    );
    return nextState.value === status && nextState.context.lastError === error;
  };
  return candidates.find(producesStoredState) ?? { type: 'delivery.cancelled', reason: error };
};

const reconstructEvents = (history: readonly DeliveryStep[]): readonly ShareEvent[] =>
  history.slice(1).map((step, index) => inferTransitionEvent(history[index] ?? step, step));

/** Updates the delivery's live actor. Call it after the change has been committed. */
export const updateLiveDelivery = ({ world, records }: ProgressSource, delivery: Delivery): void => {
  const { deliveryId, status } = delivery;
  const events = (): readonly ShareEvent[] => reconstructEvents(records.history(delivery));
  if (liveDeliveries.of(world)?.update({ deliveryId, status, events }))
    void world.self.send({ type: 'delivery.changed', deliveryId, status });
};

/** Starts live actors for the newest matching deliveries, as far as capacity allows. */
export const startLiveDeliveries = (source: ProgressSource, filter: DeliveryFilter): void => {
  if (liveDeliveries.of(source.world)?.canAdd() !== true) return;
  for (const delivery of source.records.list(filter, liveDeliveriesMax).toReversed())
    updateLiveDelivery(source, delivery);
};

/**
 * Synchronises all live actors with the database, for example after a failover. Any spare capacity goes to unfinished
 * deliveries.
 */
export const refreshLiveDeliveries = (source: ProgressSource): void => {
  const { records, world } = source;
  const liveActors = liveDeliveries.of(world);
  if (liveActors === undefined) return;
  liveActors.removeFinished();
  for (const deliveryId of liveActors.deliveryIds) {
    const delivery = records.findDelivery(deliveryId);
    if (delivery === undefined) liveActors.remove(deliveryId);
    else updateLiveDelivery(source, delivery);
  }
  for (const status of ['DELIVERED', 'PENDING'] as const)
    for (const delivery of records.list({ status }, liveDeliveriesMax))
      if (liveActors.deliveryIds.length < liveDeliveriesMax) updateLiveDelivery(source, delivery);
};
