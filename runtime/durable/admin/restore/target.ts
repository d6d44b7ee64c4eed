/** The operations of a restore that differ between a SQLite database and a NATS server. */
import { IsochronError } from '../../../../protocol/errors.ts';
import type { ActorStorage, DeadLetterLog, StorageObserver, StoredItem } from '../../../../storage/actorStorage.ts';
import type { Broker } from '../../../../storage/broker.ts';
import type { RestoreMarker } from '../../../../storage/restoreMarker.ts';
import type { Store } from '../../../../storage/store.ts';
import type { Clock } from '../../../../timing/clock.ts';
import { pollUntil } from '../../../../timing/waiting.ts';
import type { Random } from '../../../world/world.ts';
import type { ServerOptions } from '../stores.ts';
import type { Inventory } from './inventory.ts';

export interface RestoreSettings {
  /** The server URL, or the path of a database. */
  readonly location: string;
  readonly login?: ServerOptions | undefined;
  /** An open broker or store to use instead of `location`. */
  readonly broker?: Broker;
  readonly store?: Store;
  /** Whether to overwrite the target's actors with those of the backup (`--replace`). */
  readonly replaces: boolean;
  /** Whether that may delete the actors that the backup lacks. */
  readonly deletesExtra?: boolean | undefined;
  /** The shard count of all keyed definitions and job pools, instead of the counts in the backup. Only for a server. */
  readonly shards?: number | undefined;
  readonly onWarning?: (text: string) => void;
  readonly clock: Clock;
  readonly random: Random;
}

export interface RestoreTarget {
  /** Whether concurrent writes are stored in the order of their calls. */
  readonly keepsWriteOrder?: boolean;
  /** Returns the name under which this target stores a definition of the backup. */
  nameOf(actor: string): string;
  /** @throws UnsuitableTargetError, ActorsRunningError */
  check(): Promise<void>;
  /** Returns the unfinished restores that overlap this one. */
  readMarkers(): Promise<readonly RestoreMarker[]>;
  /** Marks this restore as unfinished, which keeps applications from starting. `undefined` removes the marker. */
  writeMarker(marker: RestoreMarker | undefined): Promise<void>;
  /** Returns the streams and subjects of each definition that have lost data, or undefined if there are none. */
  findLosses(): Promise<RestoreMarker['lostSources']>;
  /** Makes the streams that have lost data writable again, and sets the shard counts. */
  prepare(marker: RestoreMarker): Promise<void>;
  /** Reads what the target has in the backup's namespaces. */
  survey(): Promise<Inventory>;
  /** Whether an item was in a stream or subject that lost data (`sources`), and was not rewritten or deleted since. */
  wasLost(item: StoredItem, sources: readonly string[]): Promise<boolean>;
  openStorage(actor: string): ActorStorage | Promise<ActorStorage>;
  /** Returns the dead letters of a singleton, if the target stores them apart from those of keyed actors. */
  openSingletonDeadLetters?(actor: string): Promise<DeadLetterLog | undefined>;
  writeSingleton(item: StoredItem, restoreId: string): Promise<void>;
  deleteSingleton(actor: string, processName: string): Promise<void>;
  /** Writes the backup's entries of `world.store`. If `replaces`, it deletes all others. */
  writeEntries(replaces: boolean): void;
  close(): void;
}

export class ActorsRunningError extends IsochronError {
  constructor(location: string, actor: string) {
    const message = `processes at ${location} are running '${actor}': stop them first`;
    super('PROGRAMS_RUN', 409, message, { details: { actor } });
  }
}

export class UnsuitableTargetError extends IsochronError {
  constructor(location: string, reason: string) {
    const message = `${location} cannot hold this backup: ${reason}`;
    super('RESTORE_UNSUITABLE', 422, message, { details: { place: location } });
  }
}

export const ignore = (): void => {};
/** Storage failures need no logging here, because any that outlast their retries are thrown to the caller. */
export const noopStorageObserver: StorageObserver = { failed: ignore, succeeded: ignore, ownershipChanged: ignore };

const pollMs = 50;
/**
 * How long to wait for ownership of a partition or a lease. Acquiring it takes seconds, unless a running application
 * holds it.
 */
const claimTimeoutMs = 60_000;

/** Polls `find` until it returns a value. @throws ActorsRunningError after the timeout */
export const waitForOwnership = async <T>(
  { clock, location }: RestoreSettings,
  actor: string,
  find: () => T | undefined,
): Promise<T> => {
  const result = await pollUntil<T>(clock, find, { intervalMs: pollMs, timeoutMs: claimTimeoutMs });
  if (result === undefined) throw new ActorsRunningError(location, actor);
  return result;
};
