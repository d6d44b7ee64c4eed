/** What a restore needs from its replica and from its caller. */
import type { Clock } from '../../../timing/clock.ts';
import type { ReplicaContext } from '../context.ts';
import type { Disk } from '../disk.ts';
import type { Replica } from '../replica.ts';

/** The dependencies of a restore. The optional fields are present only while the replica is running. */
export interface RestoreContext
  extends Partial<
    Pick<ReplicaContext, 'coordinator' | 'downloads' | 'peers' | 'dirtyPaths' | 'link' | 'deletionGuard'>
  > {
  readonly replica: Replica;
  readonly disk: Disk;
  /** Makes the replica publish the list of content that it is missing. */
  readonly publishMissingBlobs?: () => void;
}

export interface OperationContext {
  readonly clock: Clock;
  readonly signal: AbortSignal;
}
