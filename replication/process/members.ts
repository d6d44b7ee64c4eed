/**
 * Lists and removes the members of a sync group (`share`). Each member is a replica, identified by its `region` name.
 */
import type { Clock } from '../../timing/clock.ts';
import { ReplicationError } from '../messages/errors.ts';
import type { AccessLevel } from '../messages/hosting.ts';
import { isOnline, parseReplicaState, stateKeyPrefix } from '../messages/regionState.ts';
import { replicaEntryKey } from '../replica/transfer/receiving.ts';
import type { Coordinator } from '../server/coordinator.ts';
import { publishChanges, republishLateChanges } from './lateChanges.ts';
import type { ReplicaConfig } from './regionFile.ts';
import { distributeNewKey } from './rotation.ts';

interface Member {
  readonly region: string;
  /** The member's access level. */
  readonly may: AccessLevel;
  readonly isSelf: boolean;
  readonly isRunning: boolean;
  /** Why the member cannot sync, although it is running. */
  readonly outage?: string;
  /** When the member last published its state, in Unix ms. Absent if it never has. */
  readonly atMs?: number;
}

export interface ShareMembers {
  readonly share: string;
  /** Whether `isochron replicate serve` runs the server. On any other server, only its owner can revoke credentials. */
  readonly isOwnServer: boolean;
  /** Whether this replica may invite and remove members. */
  readonly mayInvite: boolean;
  readonly people: readonly Member[];
}

export interface RemovalResult {
  readonly region: string;
  /** What was revoked: the member's credentials (`login`), the sync group key (`key`), or both. */
  readonly ended: readonly ('login' | 'key')[];
  /** Notes for the user on what the removed member still has and what remains to be done. */
  readonly notes: readonly string[];
}

type LocalIdentity = Pick<ReplicaConfig, 'key' | 'nats' | 'region' | 'share'>;

const listMemberNames = async (coordinator: Coordinator): Promise<readonly string[]> => {
  const prefix = replicaEntryKey('');
  return coordinator.members === undefined
    ? (await coordinator.listEntryKeys(prefix)).map((key) => key.slice(prefix.length))
    : [...(await coordinator.members()).keys()];
};

export const fetchMembers = async (
  coordinator: Coordinator,
  localReplica: LocalIdentity,
  clock: Pick<Clock, 'now'>,
): Promise<ShareMembers> => {
  const host = await coordinator.askHost?.({ ask: 'state' });
  const accessList =
    host?.people ?? (await listMemberNames(coordinator)).map((region) => ({ region, may: 'write' as const }));
  const members: Member[] = [];
  for (const { may: accessLevel, region } of accessList) {
    const entry = await coordinator.getEntry(`${stateKeyPrefix}${region}`);
    const atMs = entry?.storedMs;
    const state = parseReplicaState(entry?.text);
    const isRunning = atMs !== undefined && isOnline({ ...state, atMs }, clock.now());
    members.push({
      region,
      may: accessLevel,
      isSelf: region === localReplica.region,
      isRunning,
      ...(isRunning && state?.outage !== undefined && { outage: state.outage }),
      ...(atMs === undefined ? {} : { atMs }),
    });
  }
  return {
    share: localReplica.share,
    isOwnServer: host !== undefined,
    mayInvite: host?.may !== 'read',
    people: members,
  };
};

// ── Removing a member

/**
 * Removes a member: revokes its credentials if `isochron replicate serve` runs the server, and rotates the key of an
 * encrypted sync group.
 * @throws ReplicationError `REGION_UNKNOWN`, `NOT_ALLOWED`, `KEY_DIFFERS`
 */
export const removeRegion = async (
  coordinator: Coordinator,
  localReplica: LocalIdentity,
  region: string,
  clock: Pick<Clock, 'now'>,
): Promise<RemovalResult> => {
  const { share } = localReplica;
  const { isOwnServer: isHosted, mayInvite, people: members } = await fetchMembers(coordinator, localReplica, clock);
  if (!mayInvite)
    throw new ReplicationError(
      'NOT_ALLOWED',
      `this folder has read-only access to '${share}', so it cannot remove members`,
    );
  if (region === localReplica.region)
    throw new ReplicationError(
      'NOT_ALLOWED',
      `'${region}' is this folder's own replica: to leave the sync group, stop syncing and move .isochron/ out of the folder`,
    );
  if (!members.some((member) => member.region === region)) {
    const otherNames = members.flatMap((member) => (member.isSelf ? [] : [member.region]));
    throw new ReplicationError(
      'REGION_UNKNOWN',
      `'${share}' has no member '${region}'; other members: ${otherNames.join(', ') || 'none'}`,
    );
  }
  const isEncrypted = coordinator.rotateKey !== undefined;
  if (!isHosted && !isEncrypted)
    throw new ReplicationError(
      'NOT_ALLOWED',
      `'${share}' is not encrypted, and isochron does not manage the credentials at ${localReplica.nats ?? 'its server'}: only the owner of that server can remove '${region}', by revoking its credentials`,
    );
  // A restored server can list a member whose removal is already in effect. That member has no key here, and its
  // changes are not republished.
  const publicKey = (await coordinator.members?.())?.get(region);
  const { last: sequenceBefore } = await coordinator.state();
  const rotation = isEncrypted ? await distributeNewKey(coordinator, localReplica, region) : undefined;
  // The other replicas fetch the new key when they cannot decrypt this empty message with the old one.
  const announcementSequence = isEncrypted ? await publishChanges(coordinator, localReplica, []) : sequenceBefore;
  await coordinator.askHost?.({ ask: 'remove', region });
  await rotateAgainIfNeeded(coordinator, localReplica, region);
  // Delete the member's entries, so that other replicas stop waiting for it.
  for (const key of [`${stateKeyPrefix}${region}`, `clock.${region}`]) {
    const entry = await coordinator.getEntry(key);
    if (entry !== undefined) await coordinator.removeEntry(key, entry.revision);
  }
  if (publicKey !== undefined) {
    const removalWindow = { region, publicKey, from: sequenceBefore + 1, to: announcementSequence };
    await republishLateChanges(coordinator, localReplica, removalWindow);
  }
  return {
    region,
    ended: [...(isHosted ? (['login'] as const) : []), ...(isEncrypted ? (['key'] as const) : [])],
    notes: [...removalNotes(region, isHosted, localReplica.nats), ...(rotation?.notes ?? [])],
  };
};

const extraRotationsMax = 5;

/**
 * Ensures that only current members have the key. `isochron replicate serve` lists a member until its credentials are
 * revoked, so a concurrent removal may have given it a later key.
 * @throws ReplicationError `KEY_DIFFERS` if the rotations do not take effect
 */
const rotateAgainIfNeeded = async (
  coordinator: Coordinator,
  localReplica: LocalIdentity,
  region: string,
): Promise<void> => {
  for (let attempt = 0; await hasFormerMemberKey(coordinator); attempt++) {
    if (attempt === extraRotationsMax)
      throw new ReplicationError(
        'KEY_DIFFERS',
        `'${region}' can no longer log in, but a removed member still has the current key of '${localReplica.share}'`,
      );
    await distributeNewKey(coordinator, localReplica, region);
    await publishChanges(coordinator, localReplica, []);
  }
};

/** Whether the current key was given to a replica that `isochron replicate serve` no longer lists. */
const hasFormerMemberKey = async (coordinator: Coordinator): Promise<boolean> => {
  const recipients = (await coordinator.keyRecipients?.()) ?? [];
  const host = await coordinator.askHost?.({ ask: 'state' });
  return host !== undefined && recipients.some((name) => !host.people.some(({ region }) => region === name));
};

const removalNotes = (region: string, isHosted: boolean, nats = 'the server'): readonly string[] => [
  `'${region}' keeps its current copy of the files and can still read them; change any passwords that they contain.`,
  ...(isHosted
    ? []
    : [
        `It can still log in to ${nats}, where it can delete stored data, see who is active, and hide its removal from replicas that are offline now: ask the owner of that server to revoke its credentials.`,
      ]),
];
