/**
 * The routes between the three servers of the in-memory broker. Each direction of a link fails separately. As in NATS,
 * a server does not forward messages from one route to another.
 */
import type { Clock } from '../../../timing/clock.ts';

export const serverNumbers = [0, 1, 2] as const;

/** One direction of a link, which delivers its messages in order. */
export class Link {
  isCut = false;
  delayMs = 0;
  readonly #clock: Clock;
  readonly #queue: (() => void)[] = [];

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Delivers at once if the link is healthy and empty. */
  carry(arrive: () => void): void {
    if (this.isCut) return;
    if (this.delayMs === 0 && this.#queue.length === 0) arrive();
    else {
      this.#queue.push(arrive);
      this.#clock.after(this.delayMs, () => this.#queue.shift()?.());
    }
  }

  heal(): void {
    this.isCut = false;
    this.delayMs = 0;
  }
}

export class Routes {
  /** The server that leads every stream. */
  leader = 0;
  readonly #links: readonly (readonly Link[])[];

  constructor(clock: Clock) {
    this.#links = serverNumbers.map(() => serverNumbers.map(() => new Link(clock)));
  }

  link(from: number, to: number): Link {
    const link = this.#links[from]?.[to];
    if (link === undefined) throw new RangeError(`there is no route from the server ${from} to the server ${to}`);
    return link;
  }

  /** Closes a route. Its servers then forget each other's subscriptions, so that requests get "no responders". */
  close(one: number, other: number): void {
    this.link(one, other).isCut = true;
    this.link(other, one).isCut = true;
  }

  isClosed(one: number, other: number): boolean {
    return this.link(one, other).isCut && this.link(other, one).isCut;
  }

  /** Whether messages flow in both directions. */
  connects(one: number, other: number): boolean {
    return !this.link(one, other).isCut && !this.link(other, one).isCut;
  }

  heal(): void {
    for (const link of this.#links.flat()) link.heal();
  }
}
