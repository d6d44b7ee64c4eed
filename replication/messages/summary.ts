/** States how far a replica has synced. The CLI and the web UI share these functions, so they import no other code. */
import type { AccessLevel } from './hosting.ts';
import type { ReplicaState } from './regionState.ts';

/** Only the local replica's status has the access level. */
type Counts = ReplicaState & { readonly may?: AccessLevel };

/** The part of the local replica's status that decides whether its changes leave this computer. */
interface LocalStatus extends Counts {
  readonly isRunning: boolean;
  readonly isScanning?: boolean;
  readonly failures: readonly string[];
  readonly troubles: readonly { readonly code: string }[];
}

/** The code of the sync error for a move out of the selection. */
export const selectionExitCode = 'LEFT_SELECTION';

export const countOutgoing = ({ may, queued }: Counts): number => (may === 'read' ? 0 : queued);

const withPlural = (count: number, noun: string): readonly [number, string] => [count, count === 1 ? noun : `${noun}s`];

/** Lists everything that a replica has not synced, such as `3 to send` and `1 conflict`. */
export const listUnsynced = (replica: Counts): readonly string[] => {
  const { blocked = 0, conflicts, doubted = 0, due, ignored = 0, localOnly = 0, may, queued, refused } = replica;
  const counts: readonly (readonly [number, string])[] = [
    [ignored, 'ignored'],
    [countOutgoing(replica), 'to send'],
    [may === 'read' ? queued : 0, 'changed only here'],
    [localOnly, 'changed only there'],
    withPlural(doubted, 'unconfirmed deletion'),
    [due, 'to receive'],
    [replica.unstored ?? 0, 'not on the server yet'],
    withPlural(conflicts, 'conflict'),
    withPlural(refused + blocked, 'problem'),
  ];
  return counts.filter(([count]) => count > 0).map(([count, label]) => `${count} ${label}`);
};

/** Whether a replica is known to have every change that the local replica has made or seen. */
export const hasLatestChanges = (replica: Counts, local: LocalStatus): boolean =>
  local.isRunning &&
  local.isScanning !== true &&
  local.failures.length + countOutgoing(local) + replica.lagSeconds === 0 &&
  (replica.sequence ?? 0) >= (local.sequence ?? 0);

/** Says what is known about another replica's connection. */
export const presenceOf = (peer: Counts & { readonly isRunning: boolean; readonly isUnconfirmed?: boolean }) => {
  if (peer.isStopped) return 'stopped';
  if (peer.isUnconfirmed) return 'not seen';
  return peer.isRunning ? 'connected' : 'offline';
};

/** Returns the number of sync errors that `troubles` leaves out. */
export const countOmittedProblems = ({ refused, troubles }: LocalStatus): number =>
  refused - troubles.filter(({ code }) => code !== selectionExitCode).length;

/** Says what becomes of a change that was just made on the local replica. */
export const describeDelivery = ({ due, failures, isRunning, may }: LocalStatus): string => {
  if (may === 'read') return 'this computer has read-only access, so no other computer gets the change';
  const unwritten = due === 0 ? '' : `, and ${withPlural(due, 'file').join(' ')} here cannot be updated until then`;
  if (!isRunning) return `this folder is stopped, so the change is not synced until you start it${unwritten}`;
  return failures.length > 0
    ? 'syncing is held up, so other computers may not get the change until that is fixed'
    : 'other computers get the change when they next sync';
};

/** Explains the files in `RestoreResult.unsynced`. */
export const unsyncedRestoreText = 'ignored or outside the synced selection, so restored only on this computer';
