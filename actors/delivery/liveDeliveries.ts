/**
 * Runs the statechart of each recent delivery of a secret share as a supervised actor, so that `ps`, `inspect`, `tail`
 * and the web UI can show it. The database remains the source of truth: an actor receives an event only after its
 * transaction has committed, and a restarted actor replays the stored history. Stopping or killing one therefore never
 * affects the delivery.
 *
 * A validator handles over 1,000 requests per second and a share may be pending for weeks, so the number of actors is
 * limited, and so is the rate at which they are replaced.
 */
import { type DeliveryStatus, deliveryMachine, type ShareEvent } from '../../machines/delivery.ts';
import { defineActor } from '../../runtime/core/definition/define.ts';
import { defineSupervisor } from '../../runtime/supervisor/defineSupervisor.ts';
import { actor, supervisor } from '../../runtime/supervisor/tree.ts';
import type { System } from '../../runtime/system/system.ts';
import { memo } from '../../runtime/world/memory.ts';

/** Maximum number of live delivery actors. More would crowd other actors out of `ps` and the web UI. */
export const liveDeliveriesMax = 16;
/** Minimum idle time before an actor can be evicted to make room for another delivery. */
const evictAfterMs = 5_000;
/** How long the actor of a confirmed or failed delivery is retained. */
const finishedRetentionMs = 60_000;
const idPrefixLength = 8;

export const liveDeliveryName = (deliveryId: string): string => `delivery-${deliveryId.slice(0, idPrefixLength)}`;

/**
 * Timeouts are disabled, because the database row holds the deadline. A second timer could fail a delivery whose
 * confirmation is just being committed.
 */
const machineWithoutTimers = deliveryMachine.provide({
  delays: { requestTimeout: Number.MAX_SAFE_INTEGER, confirmationTimeout: Number.MAX_SAFE_INTEGER },
});

const recentDeliveriesSupervisor = defineSupervisor({
  name: 'recentDeliveries',
  strategy: 'dynamic',
  template: actor(defineActor({ name: 'delivery', machine: machineWithoutTimers })),
});

/** A delivery as it is stored. */
export interface StoredProgress {
  readonly deliveryId: string;
  readonly status: DeliveryStatus;
  /**
   * Returns all events since the delivery was created. They are loaded lazily, because most deliveries on a busy
   * validator never get an actor.
   */
  events(): readonly ShareEvent[];
}

interface LiveDelivery {
  readonly deliveryId: string;
  readonly status: DeliveryStatus;
  readonly events: readonly ShareEvent[];
  readonly changedMs: number;
}

const isFinished = ({ status }: Pick<LiveDelivery, 'status'>): boolean => status === 'CONFIRMED' || status === 'FAILED';

export class LiveDeliveries {
  readonly #system: System;
  readonly #node: string;
  /** The live deliveries, keyed by actor name and ordered from least to most recently changed. */
  readonly #entries = new Map<string, LiveDelivery>();

  constructor(system: System, node: string) {
    this.#system = system;
    this.#node = node;
  }

  get deliveryIds(): readonly string[] {
    return Array.from(this.#entries.values(), ({ deliveryId }) => deliveryId);
  }

  /**
   * Forwards new events to the delivery's actor, starting the actor first if there is capacity. Returns true if the
   * delivery has an actor and has changed.
   */
  update({ deliveryId, status, events: readEvents }: StoredProgress): boolean {
    const name = liveDeliveryName(deliveryId);
    const existingEntry = this.#entries.get(name);
    // Names contain only a prefix of the id, so the entry may belong to another delivery.
    if (existingEntry !== undefined && existingEntry.deliveryId !== deliveryId) return false;
    if (existingEntry === undefined && !this.#tryMakeRoom()) return false;
    const events = readEvents();
    const id = this.#system.idOf(name);
    const hasChanged = existingEntry?.events.length !== events.length;
    if (hasChanged) {
      this.#entries.delete(name);
      this.#entries.set(name, { deliveryId, status, events, changedMs: this.#system.clock.elapsed() });
    }
    if (!this.#system.has(id)) this.#start(name);
    // A restored database may have a shorter history, which the actor must replay from the beginning.
    else if (events.length < (existingEntry?.events.length ?? 0))
      this.#runningSupervisor()?.command('command.restart', name);
    // An actor that is restarting replays all events when it is up.
    else if (this.#system.child(id).current !== undefined) this.#send(id, events.slice(existingEntry?.events.length));
    return hasChanged;
  }

  remove(deliveryId: string): void {
    const name = liveDeliveryName(deliveryId);
    this.#entries.delete(name);
    if (this.#system.has(this.#system.idOf(name))) this.#runningSupervisor()?.command('command.stop', name);
  }

  /** Removes the actors of deliveries that finished a while ago. */
  removeFinished(): void {
    for (const entry of [...this.#entries.values()])
      if (isFinished(entry) && this.#idleMs(entry) >= finishedRetentionMs) this.remove(entry.deliveryId);
  }

  /** Removes all actors, because another validator serves the deliveries now. */
  clear(): void {
    for (const deliveryId of this.deliveryIds) this.remove(deliveryId);
  }

  /** Returns true if there is capacity for another actor, or if an existing actor can be evicted. */
  canAdd(): boolean {
    const [oldest] = this.#entries.values();
    return this.#entries.size < liveDeliveriesMax || (oldest !== undefined && this.#isEvictable(oldest));
  }

  /** Evicts an idle actor if the limit is reached. Returns false if there is no capacity for another actor. */
  #tryMakeRoom(): boolean {
    if (!this.canAdd()) return false;
    if (this.#entries.size < liveDeliveriesMax) return true;
    const evictableEntries = [...this.#entries.values()].filter((entry) => this.#isEvictable(entry));
    const entryToEvict = evictableEntries.find(isFinished) ?? evictableEntries[0];
    if (entryToEvict !== undefined) this.remove(entryToEvict.deliveryId);
    return true;
  }

  #isEvictable(entry: LiveDelivery): boolean {
    return this.#idleMs(entry) >= evictAfterMs;
  }

  #idleMs({ changedMs }: LiveDelivery): number {
    return this.#system.clock.elapsed() - changedMs;
  }

  #start(name: string): void {
    const system = this.#system;
    const root = system.supervisor(this.#node);
    // The supervisor is added with the first delivery, because most clusters never have one.
    if (!system.has(system.idOf(recentDeliveriesSupervisor.name)) && root.state.phase === 'running')
      root.add(supervisor(recentDeliveriesSupervisor));
    const parent = this.#runningSupervisor();
    if (parent === undefined) return;
    const id = system.idOf(name);
    // Replays the stored events after every start of the actor. Removing the actor also removes this listener.
    system.notices.hear(id, ({ type }) => {
      if (type === 'started') this.#send(id, this.#entries.get(name)?.events ?? []);
    });
    parent.addFromTemplate(name, {});
  }

  #send(id: string, events: readonly ShareEvent[]): void {
    for (const event of events) void this.#system.send(id, event);
  }

  /** Returns the supervisor, or undefined if an operator has stopped it or the node is shutting down. */
  #runningSupervisor() {
    const id = this.#system.idOf(recentDeliveriesSupervisor.name);
    if (!this.#system.has(id) || this.#system.child(id).current?.unit === undefined) return undefined;
    const parent = this.#system.supervisor(id);
    return ['running', 'restarting'].includes(parent.state.phase) ? parent : undefined;
  }
}

/**
 * The node's live deliveries, set by `createNode`. The value is undefined if the delivery service runs outside a node.
 */
export const liveDeliveries = memo<object, LiveDeliveries | undefined>('delivery.live', () => undefined);
