/**
 * Tracks the backups that are being restored on a broker. A restore stores a marker first and removes it last, so that
 * no actor starts from half-restored data. One key of the actors bucket lists the markers as JSON.
 */
import { z } from 'zod';
import { fromUtf8, utf8 } from '../../protocol/bytes.ts';
import { type Broker, undefinedIfMissing } from '../broker.ts';
import { type RestoreMarker, RestoreUnfinishedError, restoreMarkerSchema } from '../restoreMarker.ts';
import { Bucket } from './bucket.ts';
import { type ActorAddress, actorsBucket, namespaceOf } from './layout.ts';

const key = 'restores';

export class RestoreMarkers {
  readonly #broker: Broker;
  readonly #bucketName: string;
  readonly #bucket: Bucket;

  constructor(broker: Broker, cluster: string) {
    this.#broker = broker;
    this.#bucketName = actorsBucket(cluster);
    this.#bucket = new Bucket(broker, this.#bucketName);
  }

  async read(): Promise<{ readonly markers: readonly RestoreMarker[]; readonly revision: number }> {
    const { value, revision = 0 } = (await this.#bucket.get(key).catch(undefinedIfMissing)) ?? {};
    const markers = value?.length ? z.array(restoreMarkerSchema).parse(JSON.parse(fromUtf8(value))) : [];
    // The restore of an empty backup changes nothing. Its marker overlaps no namespace, so `set` would never remove it.
    return { markers: markers.filter(({ namespaces }) => namespaces.length > 0), revision };
  }

  /** Returns the unfinished restores of these namespaces, or by default of all. */
  async find(namespaces?: readonly string[]): Promise<readonly RestoreMarker[]> {
    return (await this.read()).markers.filter((marker) => namespaces === undefined || overlaps(marker, namespaces));
  }

  /** Replaces the markers of these namespaces. @throws BrokerError `conflict` during another restore's update */
  async set(namespaces: readonly string[], marker: RestoreMarker | undefined): Promise<void> {
    await this.#broker.createBucket(this.#bucketName);
    const { markers, revision } = await this.read();
    const updated = [...markers.filter((other) => !overlaps(other, namespaces)), ...(marker ? [marker] : [])];
    await this.#bucket.put(key, utf8(JSON.stringify(updated)), revision);
  }
}

const overlaps = (marker: RestoreMarker, namespaces: readonly string[]): boolean =>
  marker.namespaces.some((namespace) => namespaces.includes(namespace));

/**
 * Returns the *restore generation*, which is 0 or changes with every restore. Message ids must include it, or the server
 * would drop an event that is rightly sent again as a duplicate of one that the restore has undone.
 * @throws RestoreUnfinishedError
 */
export const checkIsRestored = async (broker: Broker, { cluster, name }: ActorAddress): Promise<number> => {
  const { markers, revision } = await new RestoreMarkers(broker, cluster).read();
  if (markers.some((marker) => overlaps(marker, [namespaceOf(name)]))) throw new RestoreUnfinishedError(`'${name}'`);
  return revision;
};
