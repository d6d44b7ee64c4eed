/**
 * Assembles the records, dead letters and history of one named kind of actor, on a store that a single process owns.
 */

import type { BusRandom } from '../../bus/bus.ts';
import { randomId } from '../../protocol/bytes.ts';
import type { Clock } from '../../timing/clock.ts';
import type { ActorStorage } from '../actorStorage.ts';
import type { FailureReporter } from '../retry.ts';
import type { Store } from '../store.ts';
import { LocalDeadLetterLog } from './deadLetterLog.ts';
import { GroupCommit } from './groupCommit.ts';
import { LocalHistoryLog } from './historyLog.ts';
import { LocalPartition } from './partition.ts';

export interface LocalStorageOptions {
  readonly store: Store;
  readonly name: string;
  readonly clock: Clock;
  readonly random: Pick<BusRandom, 'bytes'>;
  readonly reporter: FailureReporter;
  /** How long the actors' past steps are retained. */
  readonly historyMs?: number | undefined;
}

export const createLocalActorStorage = ({ random, ...settings }: LocalStorageOptions): ActorStorage => {
  const options = { ...settings, groupCommit: new GroupCommit(settings.store, settings.clock) };
  return {
    deadLetters: new LocalDeadLetterLog(options.store, options.name, options.clock),
    history: new LocalHistoryLog(options),
    join: async ({ listener, keepMs, deployment }) => {
      const partition = new LocalPartition({ ...options, listener, keepMs, deployment, processId: randomId(random) });
      listener.acquired(partition);
      return partition;
    },
  };
};
