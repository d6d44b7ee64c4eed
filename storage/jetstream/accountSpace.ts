/**
 * Keeps writes away from an account's storage limit on servers before 2.10.14. Those servers store a message, which
 * removes the previous message of its subject, and only then check the limit and remove the new message too. A refused
 * write would therefore erase an actor's state, so this class refuses it before it is sent.
 *
 * Trade-off: a tenth of the limit stays unused. Other writers can still fill that reserve between two measurements.
 */
import type { JetStreamManager } from '@nats-io/jetstream';
import type { NatsConnection } from 'nats';
import { hasFix, serverProblems } from '../../bus/nats/versions.ts';
import type { Clock } from '../../timing/clock.ts';
import { BrokerError, type StorageUsage } from '../broker.ts';

const reserveFraction = 0.1;
/**
 * Writes up to this size, such as claims, leases and deletions, may use the reserve, so that a full account can still
 * be read and cleaned up.
 */
const reserveWriteBytesMax = 128;
/** The estimated size per message of the subject, the headers and the server's framing. */
const overheadBytes = 256;
/** The usage is measured again after this time, because other processes write too. */
const usageCacheMs = 1_000;

export class AccountSpace {
  readonly #connection: NatsConnection;
  readonly #manager: Promise<JetStreamManager>;
  readonly #clock: Pick<Clock, 'elapsed'>;
  readonly #replicas: number;
  #version = '';
  #isServerAffected = false;
  /** The bytes that may still be written. It is infinite if the account has no limit. */
  #freeBytes = 0;
  #measuredMs = Number.NEGATIVE_INFINITY;
  #pendingMeasurement: Promise<void> | undefined;

  constructor(
    connection: NatsConnection,
    manager: Promise<JetStreamManager>,
    clock: Pick<Clock, 'elapsed'>,
    replicas: number,
  ) {
    this.#connection = connection;
    this.#manager = manager;
    this.#clock = clock;
    this.#replicas = replicas;
  }

  /**
   * Returns undefined if a message of this size may be sent at once, and otherwise a promise to wait for.
   * @throws BrokerError `full`, through the promise
   */
  admit(dataBytes: number): Promise<void> | undefined {
    if (dataBytes <= reserveWriteBytesMax || !this.#hasServerLimitBug()) return undefined;
    const bytes = (dataBytes + overheadBytes) * this.#replicas;
    const isCurrent = this.#clock.elapsed() < this.#measuredMs + usageCacheMs;
    if (isCurrent && this.#tryReserve(bytes)) return undefined;
    this.#pendingMeasurement ??= this.#measureUsage();
    // If the account had no limit at the last measurement, write at once while the new measurement runs in the
    // background.
    if (this.#freeBytes === Number.POSITIVE_INFINITY) return undefined;
    return this.#pendingMeasurement.then(() => {
      if (!this.#tryReserve(bytes))
        throw new BrokerError('full', `the account is too close to its JetStream storage limit for ${dataBytes} bytes`);
    });
  }

  #hasServerLimitBug(): boolean {
    const { version = this.#version } = this.#connection.info ?? {};
    if (version !== this.#version) this.#isServerAffected = !hasFix(version, serverProblems.lossyStorageLimit);
    this.#version = version;
    return this.#isServerAffected;
  }

  #tryReserve(bytes: number): boolean {
    if (bytes > this.#freeBytes) return false;
    this.#freeBytes -= bytes;
    return true;
  }

  async fetchUsage(): Promise<StorageUsage> {
    const account = await (await this.#manager).getAccountInfo();
    const tiers: Partial<Record<string, Pick<typeof account, 'storage' | 'limits'>>> = account.tiers ?? {};
    const { storage, limits } = tiers[`R${this.#replicas}`] ?? account;
    const limit = limits.max_storage > 0 ? limits.max_storage : Number.POSITIVE_INFINITY;
    return { bytes: storage / this.#replicas, maxBytes: limit / this.#replicas };
  }

  async #measureUsage(): Promise<void> {
    try {
      const { bytes, maxBytes } = await this.fetchUsage();
      this.#freeBytes = (maxBytes * (1 - reserveFraction) - bytes) * this.#replicas;
    } catch {
      // The metadata leader may be unreachable while streams still work. The last measurement then remains in effect.
      if (this.#measuredMs === Number.NEGATIVE_INFINITY) this.#freeBytes = Number.POSITIVE_INFINITY;
    } finally {
      this.#measuredMs = this.#clock.elapsed();
      this.#pendingMeasurement = undefined;
    }
  }
}
