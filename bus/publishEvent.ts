/** Broadcasts a JSON event, such as a change of leader, for external clients. Delivery is at most once. */
import type { z } from 'zod';
import type { EventSpec } from '../protocol/declaration.ts';
import type { Clock } from '../timing/clock.ts';
import type { Bus } from './bus.ts';

export type EventBus = Pick<Bus, 'node' | 'say' | 'status'>;

export interface EventPublisher {
  readonly bus: EventBus;
  readonly clock: Pick<Clock, 'now'>;
}

/**
 * @param events the table that declares the event
 * @param fields the payload, whose `id` needs to be unique only among the events of this topic
 */
export const publishEvent = <Events extends Readonly<Record<Topic, EventSpec>>, Topic extends keyof Events & string>(
  { bus, clock }: EventPublisher,
  events: Events,
  topic: Topic,
  { id, ...fields }: Omit<z.infer<Events[Topic]['payload']>, 'type' | 'node' | 'atMs'> & { readonly id: string },
): void => {
  const { isBuffered }: EventSpec = events[topic];
  // Servers start after `host` and stop before it, so an event without a connection is not a fault worth reporting.
  if (!isBuffered && bus.status().type !== 'connected') return;
  const type = topic.slice(topic.indexOf('.') + 1);
  const payload = { id: `${type}:${id}`, type, node: bus.node, atMs: Math.round(clock.now()), ...fields };
  bus.say(topic, payload, { offline: 'keep' });
};
