/**
 * Prevents the takeover of a singleton whose process is alive but blocked. While a slow handler blocks a singleton's
 * process, its watchdog thread sends heartbeats (jetstream/standIn.ts). The other processes then leave the lease alone.
 * Otherwise each of them would take over in turn, and run the same event again.
 *
 * Format: the key `<name>.hung` of the actors bucket holds `<lease id> <encoded actor key> <event id>` of the last
 * handler that hung.
 */
import { fromUtf8 } from '../../../protocol/bytes.ts';
import type { HungDispatch, WatchdogReportSettings } from '../../actorStorage.ts';
import type { Broker } from '../../broker.ts';
import { source } from '../../jetstream/standIn.embedded.ts';
import { Bucket, escapeKeyPart } from '../bucket.ts';
import { type ActorAddress, actorsBucket, hashSlots } from '../layout.ts';
import { leaseAddress } from './singletonHeartbeats.ts';

export class SingletonStandIn {
  /** The settings for the watchdog thread, or undefined if another thread cannot connect to the broker. */
  readonly settings: WatchdogReportSettings | undefined;
  readonly #bucket: Bucket;
  readonly #hangReportKey: string;

  constructor(broker: Broker, { cluster, name }: ActorAddress, leaseId: string) {
    const { credentials } = broker;
    this.#bucket = new Bucket(broker, actorsBucket(cluster));
    this.#hangReportKey = `${escapeKeyPart(name)}.hung`;
    const hungSubjects = hashSlots.map(() => this.#bucket.subjectOf(this.#hangReportKey));
    this.settings = credentials && {
      kind: 'shared',
      clientSource: source,
      credentials,
      ...leaseAddress({ cluster, name }),
      processId: leaseId,
      version: 1,
      hungSubjects,
    };
  }

  /** Returns the last dispatch that hung. Event ids are unique, so an outdated report cannot affect a later event. */
  async readHungDispatch(): Promise<HungDispatch | undefined> {
    const { value } = (await this.#bucket.get(this.#hangReportKey)) ?? {};
    const [, token = '', eventId = ''] = value === undefined ? [] : fromUtf8(value).split(' ');
    return eventId === '' ? undefined : { token, eventId };
  }
}
