/**
 * Handles the streams whose only replica was on a server that is lost. If that server were simply removed from the
 * cluster, JetStream would recreate them empty. The loss could then go unnoticed, because the saved sequence numbers
 * that reveal it (watermarks) may have been on the same server.
 */
import { JetStreamApiError, jetstreamManager } from '@nats-io/jetstream';
import { type NatsConnection, TimeoutError } from 'nats';
import type { Clock } from '../../timing/clock.ts';
import { actorsBucket } from '../distributed/layout.ts';
import { listMissingStreams, recordLostStreams } from '../distributed/losses.ts';
import { JetStreamBroker } from './broker.ts';
import type { Peers } from './peers.ts';

/** `JSStreamOfflineErr` in `server/errors.json` of nats-server. */
const offlineCode = 10_118;
const timeoutMs = 5_000;
const deleteTimeoutMs = 2_000;

export class LostStreams {
  readonly #connection: NatsConnection;
  readonly #broker: JetStreamBroker;
  readonly #cluster: string;

  constructor(connection: NatsConnection, cluster: string, clock: Clock) {
    this.#connection = connection;
    this.#broker = new JetStreamBroker(connection, { replicas: 1 }, clock);
    this.#cluster = cluster;
  }

  /**
   * Lists the streams that no responding server stores.
   * @throws the server's error unless the leader confirms that all their servers are offline
   */
  async findOffline({ streams: storedStreams }: Pick<Peers, 'streams'>): Promise<readonly string[]> {
    const { streams } = await jetstreamManager(this.#connection, { timeout: timeoutMs, checkAPI: false });
    const unstoredNames: string[] = [];
    for await (const name of streams.names()) if (!storedStreams.has(name)) unstoredNames.push(name);
    const confirmOffline = (name: string): Promise<readonly string[]> =>
      streams.info(name).then(
        () => [],
        (error: unknown) =>
          error instanceof JetStreamApiError && error.code === offlineCode ? [name] : Promise.reject(error),
      );
    return (await Promise.all(unstoredNames.map(confirmOffline))).flat();
  }

  /**
   * Deletes offline streams. The loss is recorded first, so that durable actors wait for a restore or for an operator's
   * consent. Deliveries and synced folders refill their streams by themselves. Call `findOffline` to learn the result.
   */
  async discard(names: readonly string[], onDiscard: (stream: string) => void): Promise<void> {
    const broker = this.#broker;
    const { streams } = await jetstreamManager(this.#connection, { timeout: deleteTimeoutMs, checkAPI: false });
    const bucket = `KV_${actorsBucket(this.#cluster)}`;
    const discard = async (name: string): Promise<void> => {
      onDiscard(name);
      // nats-server 2.9 may delete an offline stream without replying.
      await streams.delete(name).catch((error: unknown) => {
        if (!(error instanceof TimeoutError)) throw error;
      });
    };
    if (names.includes(bucket)) await discard(bucket);
    await recordLostStreams({ broker, cluster: this.#cluster, clock: broker.clock }, names);
    await Promise.all(names.filter((name) => name !== bucket).map(discard));
  }

  /** Lists the deleted streams that have been neither restored nor accepted as lost by an operator. */
  findUnresolved(): Promise<readonly string[]> {
    return listMissingStreams({ broker: this.#broker, cluster: this.#cluster, clock: this.#broker.clock });
  }
}
