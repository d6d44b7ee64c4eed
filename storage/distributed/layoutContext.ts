/** The dependencies of the commit log for one named kind of actor. */

import type { BusRandom } from '../../bus/bus.ts';
import type { Clock } from '../../timing/clock.ts';
import type { StorageObserver } from '../actorStorage.ts';
import type { Broker } from '../broker.ts';
import type { FailureReporter } from '../retry.ts';
import type { ActorAddress } from './layout.ts';
import type { Watermarks } from './watermarks.ts';

export interface LayoutContext {
  readonly broker: Broker;
  readonly address: ActorAddress;
  readonly clock: Clock;
  readonly random: Pick<BusRandom, 'bytes'>;
  readonly reporter: FailureReporter & Pick<StorageObserver, 'logFillChanged'>;
  /** The highest acknowledged sequence number of each stream, which reveals a deleted or rolled-back stream. */
  readonly watermarks: Watermarks;
}
