/** Computes what a sync would do, using a copy of the replica's database. Nothing is written or sent. */
import { rmSync } from 'node:fs';
import { resolve } from 'node:path';
import { NodeTables } from '../../storage/sqlite/tables.ts';
import type { Clock } from '../../timing/clock.ts';
import { EffectiveRules } from '../disk/ignore.ts';
import { NodeDisk } from '../disk/nodeDisk.ts';
import type { ChangeEvent, ChangeType } from '../messages/change.ts';
import { ReplicationError } from '../messages/errors.ts';
import { losingVersions } from '../messages/versions.ts';
import { resolveAllConflicts } from '../replica/conflicts.ts';
import { createReplicaContext, type ReplicaContext } from '../replica/context.ts';
import { noLimit } from '../replica/pagination.ts';
import { openReplica } from '../replica/replica.ts';
import { scanAll } from '../replica/scanning.ts';
import { checkJoinable, fetchMessages, mergeFetchedChanges } from '../replica/transfer/receiving.ts';
import { copyDatabaseToTemp } from './databaseCopy.ts';
import { createLocalWorld } from './localWorld.ts';
import { databasePathIn } from './regionFile.ts';

export interface PlannedAction {
  /** `send` is a local change, `write` a remote change, and `conflict` a file that was changed on both sides. */
  readonly would: 'send' | 'write' | 'conflict';
  readonly type: ChangeType;
  readonly path: string;
  /** The name of the replica that made the change. */
  readonly region: string;
}

interface DryRunOptions extends Pick<ReplicaContext, 'allowsManyDeletions' | 'coordinator' | 'share' | 'strategy'> {
  readonly folder: string;
  readonly region: string;
  readonly clock: Clock;
  readonly signal: AbortSignal;
}

const toPlannedAction = (action: PlannedAction['would'], { file, region, type }: ChangeEvent): PlannedAction => ({
  would: action,
  type: file.kind === 'deleted' ? 'DELETE' : type,
  path: file.path,
  region,
});

/** @throws BusUnavailableError, FileError */
export const planDryRun = async (options: DryRunOptions): Promise<readonly PlannedAction[]> => {
  const { allowsManyDeletions = false, clock, coordinator, region, share, signal, strategy } = options;
  const folder = resolve(options.folder);
  // With unreadable rules everything is ignored, so the plan would be empty.
  const { unreadableError } = new EffectiveRules(folder, undefined);
  if (unreadableError !== undefined) throw unreadableError;
  const tempDir = copyDatabaseToTemp(folder);
  const tables = new NodeTables(databasePathIn(tempDir), clock);
  try {
    const replica = openReplica(region, tables.open, clock);
    const context = {
      ...createReplicaContext({ replica, coordinator, strategy, share, allowsManyDeletions }),
      disk: new NodeDisk(folder, { isReadOnly: true }),
    };
    const world = createLocalWorld(clock);
    const isNewGroup = await checkJoinable(context).then(
      () => false,
      (error: unknown) => {
        if (error instanceof ReplicationError && error.code === 'SHARE_MISSING') return true;
        throw error;
      },
    );
    await scanAll(world, context, signal);
    for (let hasMoreWork = !isNewGroup; hasMoreWork; ) {
      ({ hasMoreWork } = await fetchMessages(world, context));
      await mergeFetchedChanges(world, context);
    }
    await resolveAllConflicts(world, context);
    const { records } = replica;
    return [
      ...records.queue.listReady(clock.now(), noLimit, 'age').map(({ change }) => toPlannedAction('send', change)),
      ...records.pendingWrites('', noLimit).map(({ versions }) => toPlannedAction('write', versions[0])),
      ...records
        .conflicts(noLimit)
        .flatMap(({ versions }) => losingVersions(versions).map((loser) => toPlannedAction('conflict', loser))),
    ];
  } finally {
    tables.close();
    rmSync(tempDir, { recursive: true, force: true });
  }
};
