/**
 * Backs off from servers that keep refusing a key. Each TLS login transfers several kilobytes, so a revoked device
 * would otherwise use far more data than a member. The backoff is per server, because one that has missed a membership
 * change must not keep a member away from the others.
 */
import { errors } from 'nats';
import type { Clock } from '../../timing/clock.ts';
import type { BusRandom } from '../bus.ts';

/** Servers refuse a valid key while they reload, and until the membership that adds it has reached them. */
const graceMs = 20_000;
/** The wait as a multiple of the time for which the server has been refusing. */
const waitFactor = 4;
/** The longest wait grows with the number of refusing servers, so that the total rate of logins does not. */
const waitPerServerMaxMs = 240_000;
/** The wait for a server that is down while another one keeps refusing. */
const unreachableWaitMs = 20_000;

/** nats.js uses the same class for a login that timed out, which says nothing about the key. */
export const isRefusal = (error: unknown): boolean =>
  error instanceof errors.AuthorizationError && /violation/i.test(error.message);

export class RefusalBackoff {
  readonly #clock: Clock;
  readonly #random: BusRandom;
  readonly #refusingSinceMs = new Map<string, number>();
  readonly #waits = new Map<string, { readonly untilMs: number; readonly error: unknown }>();

  constructor(clock: Clock, random: BusRandom) {
    this.#clock = clock;
    this.#random = random;
  }

  /** Logs in to a server, or throws that server's last error again if it is too early. */
  async attempt<T>(server: string, logIn: () => Promise<T>): Promise<T> {
    const wait = this.#waits.get(server);
    if (wait !== undefined && this.#clock.elapsed() < wait.untilMs) throw wait.error;
    try {
      const connection = await logIn();
      this.#refusingSinceMs.clear();
      this.#waits.clear();
      return connection;
    } catch (error) {
      const waitMs = this.#waitAfter(server, error) * (0.5 + this.#random.fraction() / 2);
      if (waitMs > 0) this.#waits.set(server, { untilMs: this.#clock.elapsed() + waitMs, error });
      throw error;
    }
  }

  #waitAfter(server: string, error: unknown): number {
    if (!isRefusal(error)) return this.#waits.size > 0 ? unreachableWaitMs : 0;
    const sinceMs = this.#refusingSinceMs.get(server) ?? this.#clock.elapsed();
    this.#refusingSinceMs.set(server, sinceMs);
    const refusedMs = this.#clock.elapsed() - sinceMs;
    return refusedMs < graceMs ? 0 : Math.min(waitFactor * refusedMs, waitPerServerMaxMs * this.#refusingSinceMs.size);
  }
}
