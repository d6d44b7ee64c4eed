/**
 * The interfaces between a storage layout, which arranges records in streams, and `Shards`, which decides the ownership
 * of shards in the same way for all layouts. `storage/streamPerShard/streamPerShard.ts` is the layout of versions 0.3
 * and 0.4, and `../commitLog/` is the current one.
 */

import type { Clock } from '../../timing/clock.ts';
import type { RecordChange, RecordSource, StoredRecord } from '../actorStorage.ts';
import type { Stream } from '../broker.ts';
import type { DueRange } from '../dueTimes.ts';
import type { CommitPause } from './commitPause.ts';
import type { Relay } from './relay.ts';
import type { SpaceReserve } from './space/spaceReserve.ts';
import type { FencedWriter, FencedWriterOptions } from './writer.ts';

/** The stored data of one definition (a named kind of actor), as one process uses it. */
export interface Layout {
  /** Delays commits while a backup takes its snapshot. */
  readonly commitPause: CommitPause;
  readonly records: RecordSource;
  /** For each shard, the subject on which a watchdog records a hung dispatch. */
  readonly hungSubjects: readonly string[];
  /** Creates the record streams. A lost stream is not recreated. */
  createStreams(): Promise<void>;
  /**
   * Opens a shard in preparation for a claim, without writing to it.
   * @throws StorageLostError
   */
  openShard(options: ShardStoreOptions): Promise<ShardStore>;
  /** Stops the background work. It resolves when the work in progress has ended. */
  close(): Promise<void>;
}

export interface ShardStoreOptions extends Pick<FencedWriterOptions, 'mayWrite' | 'sharedAcks'> {
  /** The shard's number. */
  readonly number: number;
  /** A unique id, which differs even between two claims by the same process. */
  readonly claimId: string;
  /** The shard's clock, which follows the leader of `ShardStore.stream`. */
  readonly clock: Clock;
  /** Called when the shard has to be claimed again. */
  readonly onLost: () => void;
}

/** What the store says about a shard's owner. */
export interface StoredClaim {
  /** The owner's process id. It is empty after a graceful release. */
  readonly owner: string;
  /** The shard's position: the sequence number on which the next write's compare-and-set depends. */
  readonly seq: number;
  /** Whether the owner may be serving reads without further writes. Releases up to 0.9 always may. */
  readonly mayHoldReadLease: boolean;
}

/** The stored data of one shard, for the duration of one claim (one period of ownership). */
export interface ShardStore extends Relay {
  /** The stream that `setOwner` writes to. */
  readonly stream: Stream;
  readonly writer: Pick<FencedWriter, 'hasEnded' | 'lastSeq' | 'checkNotFenced' | 'findUnfencedTime'>;
  /** Refuses ordinary writes while `stream` still has space for deletions and claims. */
  readonly reserve: SpaceReserve;
  /** The name in this shard's fencing tokens. Only tokens with the same name can be compared. */
  readonly fenceName: string;
  /** The claim that was stored when the shard was opened. */
  readonly previousClaim: StoredClaim;
  /** Returns the last message on the shard's subject in `Layout.hungSubjects`. */
  readHangReport(): Promise<Uint8Array | undefined>;
  /**
   * Stores the owner's id by compare-and-set, and returns the sequence number. The first call fences all earlier
   * owners.
   */
  setOwner(processId: string, mayHoldReadLease: boolean): Promise<number>;
  /** Prepares for reads and commits, after the first `setOwner`. */
  load(): Promise<void>;
  /**
   * Checks for lost data in streams other than `stream`, where a successful `setOwner` would not reveal it.
   * @throws StorageLostError
   */
  verify?(): Promise<void>;
  /**
   * Checks that `stream` has the commits of all owners. A rollback can undo a takeover, so that `setOwner` succeeds.
   * @throws StorageLostError
   */
  verifyWatermark(): Promise<unknown>;
  /** Reads an actor's record by its token, which is its encoded key. */
  get(token: string): Promise<StoredRecord | undefined>;
  commit(change: RecordChange): Promise<void>;
  /** Whether `dueTimes` returns only the range, instead of all times. */
  readonly hasDueIndex?: boolean;
  /** Returns the time of each actor's next activation, by token. */
  dueTimes(range: DueRange): Promise<ReadonlyMap<string, number>>;
  /** See `Partition.findDueBatchEnd`. */
  findDueBatchEnd?(afterMs: number, untilMs: number): number | undefined;
  /** Whether this process's retention period has been applied to all finished actors in the shard. */
  readonly isRetentionApplied?: boolean;
  markRetentionApplied?(): Promise<void>;
  /** Whether all actors in the shard follow this process's deployment: its schedules and migration. */
  readonly isDeploymentApplied?: boolean;
  markDeploymentApplied?(): Promise<void>;
  /** When an earlier owner began to apply this deployment, if it did not finish. */
  readonly resumedRolloutMs?: number | undefined;
  /** Resolves when a requested secure erasure has finished, or is certain to finish later. */
  erased(): Promise<void>;
  /** Ends the background work before a graceful release. */
  finish(): Promise<void>;
  /** Stops writing at once. */
  end(): void;
}
