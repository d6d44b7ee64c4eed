import type { AnyEventObject } from 'xstate';

/** Maximum number of deferred events per actor. */
const deferredEventsMax = 1_024;

/** Holds events that the current state cannot handle until a later state can (`defers`; Akka calls this a stash). */
export class DeferredEvents {
  readonly #types: readonly string[];
  #events: AnyEventObject[] = [];

  constructor(types: readonly string[]) {
    this.#types = types;
  }

  get size(): number {
    return this.#events.length;
  }

  /** Defers an unhandled event. Returns false if its type is not deferrable or the buffer is full. */
  add(event: AnyEventObject): boolean {
    if (!this.#types.includes(event.type) || this.#events.length >= deferredEventsMax) return false;
    this.#events.push(event);
    return true;
  }

  /** Delivers the events that the actor can now handle, oldest first. */
  deliverTo(actor: { handles(type: string): boolean; deliver(event: AnyEventObject): unknown }): void {
    const next = () => this.#events.findIndex(({ type }) => actor.handles(type));
    for (let at = next(); at >= 0; at = next()) for (const event of this.#events.splice(at, 1)) actor.deliver(event);
  }

  takeAll(): readonly AnyEventObject[] {
    const all = this.#events;
    this.#events = [];
    return all;
  }
}
