/**
 * Saves messages by combining heartbeats. A process sends a heartbeat for each definition (named kind of actor) that it
 * runs, and this module sends those of one namespace as one message. Each line is the name of a definition, a tab and
 * its heartbeat. Definitions in the commit log of release 0.5 send separate heartbeats, because release 0.10 reads no
 * combined ones for them.
 */

import { utf8 } from '../../../protocol/bytes.ts';
import type { Clock } from '../../../timing/clock.ts';
import { Timeout } from '../../../timing/timeout.ts';
import type { Broker, Subscription } from '../../broker.ts';
import type { ActorAddress } from '../layout.ts';
import { combinedHeartbeatSubject } from '../layout.ts';

export const heartbeatMs = 500;

/** One definition whose heartbeats are combined with others. */
interface Member {
  readonly name: string;
  /** Called at each interval, before any member's heartbeat is read. */
  readonly onTick: () => void;
  readonly heartbeat: () => string;
  readonly receive: (heartbeat: string) => void;
}

export const subscribeToCombinedHeartbeats = (
  broker: Broker,
  address: ActorAddress,
  receive: (name: string, heartbeat: string) => void,
): Subscription =>
  broker.subscribe(combinedHeartbeatSubject(address), ({ data }) => {
    for (const line of Buffer.from(data).toString().split('\n')) {
      const [name = '', heartbeat] = line.split('\t');
      if (heartbeat !== undefined) receive(name, heartbeat);
    }
  });

class CombinedHeartbeats {
  readonly #broker: Broker;
  readonly #address: ActorAddress;
  readonly #timeout: Timeout;
  readonly #members = new Set<Member>();
  #subscription: Subscription | undefined;

  constructor(broker: Broker, address: ActorAddress, clock: Clock) {
    this.#broker = broker;
    this.#address = address;
    this.#timeout = new Timeout(clock);
  }

  add(member: Member): () => void {
    this.#members.add(member);
    this.#subscription ??= subscribeToCombinedHeartbeats(this.#broker, this.#address, (definition, heartbeat) => {
      for (const { name, receive } of this.#members) if (name === definition) receive(heartbeat);
    });
    if (!this.#timeout.isPending) this.#timeout.start(heartbeatMs, () => this.#tick());
    return () => this.#remove(member);
  }

  #remove(member: Member): void {
    this.#members.delete(member);
    if (this.#members.size > 0) return;
    this.#timeout.cancel();
    this.#subscription?.unsubscribe();
    this.#subscription = undefined;
  }

  #tick(): void {
    this.#timeout.start(heartbeatMs, () => this.#tick());
    for (const { onTick } of this.#members) onTick();
    const lines = Array.from(this.#members, ({ name, heartbeat }) => `${name}\t${heartbeat()}`);
    const lineBytesMax = 1 + Math.max(0, ...lines.map(({ length }) => length));
    const linesPerMessage = Math.max(1, Math.floor(this.#broker.maxPayload / lineBytesMax));
    while (lines.length > 0)
      this.#broker.publish(combinedHeartbeatSubject(this.#address), utf8(lines.splice(0, linesPerMessage).join('\n')));
  }
}

const sendersByBroker = new WeakMap<Broker, Map<string, CombinedHeartbeats>>();

/** Adds a definition to this process's combined heartbeats, and returns a function that removes it. */
export const joinCombinedHeartbeats = (
  broker: Broker,
  address: ActorAddress,
  clock: Clock,
  member: Omit<Member, 'name'>,
): (() => void) => {
  const subject = combinedHeartbeatSubject(address);
  const senders = sendersByBroker.get(broker) ?? new Map<string, CombinedHeartbeats>();
  const sender = senders.get(subject) ?? new CombinedHeartbeats(broker, address, clock);
  sendersByBroker.set(broker, senders.set(subject, sender));
  return sender.add({ ...member, name: address.name });
};
