/**
 * Lets a backup pause the commits of a definition for a moment. The backup verifies its own cut, so a lost request or an
 * expired hold only makes it try again.
 */
import type { Clock } from '../../timing/clock.ts';
import type { Broker, Subscription } from '../broker.ts';
import { type ActorAddress, baseSubject } from './layout.ts';

/** A hold ends by itself after this time, in case the backup has died. Events are retried for twice as long. */
const holdMaxMs = 10_000;

const holdSubject = (address: ActorAddress): string => `${baseSubject(address)}.hold`;

export const requestHold = (broker: Broker, address: ActorAddress, isHeld: boolean): void =>
  broker.publish(holdSubject(address), Uint8Array.of(Number(isHeld)));

export class CommitHold {
  readonly #clock: Clock;
  readonly #requests: Subscription;
  readonly #waiting: (() => void)[] = [];
  #timer: object | undefined;

  constructor({
    broker,
    address,
    clock,
  }: { readonly broker: Broker; readonly address: ActorAddress; readonly clock: Clock }) {
    this.#clock = clock;
    this.#requests = broker.subscribe(holdSubject(address), ({ data }) => {
      if (data[0] === 1) this.#timer ??= clock.after(holdMaxMs, () => this.#release());
      else this.#release();
    });
  }

  run<T>(commit: () => Promise<T>): Promise<T> {
    if (this.#timer === undefined) return commit();
    return new Promise<void>((resolve) => this.#waiting.push(resolve)).then(commit);
  }

  close(): void {
    this.#requests.unsubscribe();
    this.#release();
  }

  #release(): void {
    if (this.#timer !== undefined) this.#clock.cancel(this.#timer);
    this.#timer = undefined;
    for (const resume of this.#waiting.splice(0)) resume();
  }
}
