/**
 * Counts a stream's consumers by filter, from their names. The server's detailed list has about 700 bytes for each
 * consumer, and a cluster leaves out those that do not respond. The list of names is short and complete.
 *
 * The consumers of `follow` have a hash of their filter in their name. The filter of any other consumer, such as those
 * of releases up to 0.9, is fetched once.
 */
import { JetStreamApiError, type JetStreamManager } from '@nats-io/jetstream';
import { type NatsConnection, nuid } from 'nats';
import { toHex, utf8 } from '../../protocol/bytes.ts';
import { sha256 } from '../../protocol/crypto.ts';
import type { ConsumerCounts } from '../broker.ts';

const hashBytes = 6;
const namePattern = /^iso-([0-9a-f]{12})-/;

const hashOf = (filter: string): string => toHex(sha256(utf8(filter)).subarray(0, hashBytes));

/** Returns a unique prefix for the name of a consumer with this filter. */
export const consumerNamePrefix = (filter = ''): string => `iso-${hashOf(filter)}-${nuid.next()}`;

/** The reply to `CONSUMER.NAMES`, for which nats.js has no method. */
interface NamesPage {
  readonly consumers?: readonly string[] | null;
  readonly total: number;
  readonly error?: ConstructorParameters<typeof JetStreamApiError>[0];
}

export class ConsumerCensus {
  readonly #connection: NatsConnection;
  readonly #stream: string;
  /** The hashes of the filters that had to be fetched, by consumer name. */
  readonly #fetchedHashes = new Map<string, readonly string[]>();

  constructor(connection: NatsConnection, stream: string) {
    this.#connection = connection;
    this.#stream = stream;
  }

  /** @throws the errors of the JetStream client, even when only one consumer does not respond */
  async count(manager: JetStreamManager): Promise<ConsumerCounts> {
    const names = await this.#listNames(manager);
    for (const name of this.#fetchedHashes.keys()) if (!names.has(name)) this.#fetchedHashes.delete(name);
    const countByHash = new Map<string, number>();
    // One request at a time leaves room for lease renewals on a slow link.
    for (const name of names)
      for (const hash of namePattern.exec(name)?.slice(1) ?? (await this.#fetchHashes(manager, name)))
        countByHash.set(hash, 1 + (countByHash.get(hash) ?? 0));
    const hashByFilter = new Map<string, string>();
    return {
      withFilter: (filter) => {
        const hash = hashByFilter.get(filter) ?? hashOf(filter);
        hashByFilter.set(filter, hash);
        return countByHash.get(hash) ?? 0;
      },
    };
  }

  async #listNames(manager: JetStreamManager): Promise<ReadonlySet<string>> {
    const { apiPrefix, timeout = 0 } = manager.getOptions();
    const subject = `${apiPrefix}.CONSUMER.NAMES.${this.#stream}`;
    const names: string[] = [];
    for (;;) {
      const reply = await this.#connection.request(subject, JSON.stringify({ offset: names.length }), { timeout });
      const { consumers, total, error } = reply.json<NamesPage>();
      if (error !== undefined) throw new JetStreamApiError(error);
      names.push(...(consumers ?? []));
      if (!consumers?.length || names.length >= total) return new Set(names);
    }
  }

  async #fetchHashes(manager: JetStreamManager, name: string): Promise<readonly string[]> {
    const knownHashes = this.#fetchedHashes.get(name);
    if (knownHashes !== undefined) return knownHashes;
    const { config } = await manager.consumers.info(this.#stream, name);
    const hashes = (config.filter_subjects ?? [config.filter_subject ?? '']).map(hashOf);
    this.#fetchedHashes.set(name, hashes);
    return hashes;
  }
}
