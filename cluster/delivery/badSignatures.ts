/**
 * Rate-limits requests for secret shares that have an invalid signature. Each one costs a signature verification and an
 * audit record. A holder is a person who is entitled to one share.
 *
 * The limit applies to connections. A limit per holder would let anyone lock that holder out, and a limit per IP
 * address would lock out all holders behind a load balancer. Once the ports have seen too many invalid signatures, a
 * connection that has sent one is refused without further work. Every further guess then costs a TLS handshake.
 */
import { DeliveryError } from '../../protocol/delivery/limits.ts';
import type { Clock } from '../../timing/clock.ts';

/** Maximum number of invalid signatures per `windowMs`, from all connections together. */
export const badSignaturesPerWindowMax = 20;
const windowMs = 60_000;

export class BadSignatureLimit {
  readonly #clock: Pick<Clock, 'elapsed'>;
  readonly #offenders = new Set<string>();
  #count = 0;
  #windowStartMs = Number.NEGATIVE_INFINITY;

  constructor(clock: Pick<Clock, 'elapsed'>) {
    this.#clock = clock;
  }

  /** @throws DeliveryError if the limit is exceeded and this connection has sent an invalid signature */
  assertAllowed(connection: string): void {
    if (this.#count <= badSignaturesPerWindowMax || this.#hasWindowEnded() || !this.#offenders.has(connection)) return;
    const message = 'too many requests had an invalid signature, including one on this connection; retry in a minute';
    throw new DeliveryError('RATE_LIMITED', message);
  }

  record(connection: string): void {
    if (this.#hasWindowEnded()) {
      this.#windowStartMs = this.#clock.elapsed();
      this.#count = 0;
      this.#offenders.clear();
    }
    this.#count++;
    this.#offenders.add(connection);
  }

  #hasWindowEnded(): boolean {
    return this.#clock.elapsed() - this.#windowStartMs >= windowMs;
  }
}
