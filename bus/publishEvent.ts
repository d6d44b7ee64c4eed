/** Publishes the JSON events of protocol/events.ts. Delivery is at most once. */
import { type EventPayload, type EventSpec, type EventTopic, events } from '../protocol/events.ts';
import type { Clock } from '../timing/clock.ts';
import type { Bus } from './bus.ts';

export type EventBus = Pick<Bus, 'node' | 'say' | 'status'>;

export interface EventPublisher {
  readonly bus: EventBus;
  readonly clock: Pick<Clock, 'now'>;
}

/** @param fields the payload, whose `id` needs to be unique only among the events of this topic */
export const publishEvent = <Topic extends EventTopic>(
  { bus, clock }: EventPublisher,
  topic: Topic,
  { id, ...fields }: Omit<EventPayload<Topic>, 'type' | 'node' | 'atMs'> & { readonly id: string },
): void => {
  const { isBuffered }: EventSpec = events[topic];
  // Servers start after `host` and stop before it, so an event without a connection is not a fault worth reporting.
  if (!isBuffered && bus.status().type !== 'connected') return;
  const type = topic.slice(topic.indexOf('.') + 1);
  const payload = { id: `${type}:${id}`, type, node: bus.node, atMs: Math.round(clock.now()), ...fields };
  bus.say(topic, payload, { offline: 'keep' });
};
