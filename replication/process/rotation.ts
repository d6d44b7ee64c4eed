/**
 * Replaces the key of an encrypted sync group (`share`). A `region` is the name of a replica.
 *
 * The server supplies only the names of the candidates. A candidate receives the key if it has proved its public key
 * under the group key, so the server can shorten the list of recipients, but cannot extend or change it.
 */
import { fromHex } from '../../protocol/bytes.ts';
import { IsochronError } from '../../protocol/errors.ts';
import { nkeyOf } from '../../protocol/identity/identity.ts';
import type { Clock } from '../../timing/clock.ts';
import { ReplicationError } from '../messages/errors.ts';
import { parseReplicaState, stateKeyPrefix } from '../messages/regionState.ts';
import { inactiveAfterMsDefault } from '../replica/transfer/garbageCollection.ts';
import type { Coordinator } from '../server/coordinator.ts';
import { publishChanges } from './lateChanges.ts';
import type { ReplicaConfig } from './regionFile.ts';

type LocalIdentity = Pick<ReplicaConfig, 'key' | 'region' | 'share'>;

export interface RotationResult {
  /** The replicas that received the new key. */
  readonly recipients: readonly string[];
  /** Notes for the user on what remains to be done. */
  readonly notes: readonly string[];
}

/**
 * Gives a new key to every proven member except the removed one.
 * @throws ReplicationError `REGIONS_OUTDATED` if an active member's release cannot receive the key
 */
export const distributeNewKey = async (
  coordinator: Coordinator,
  localReplica: LocalIdentity,
  clock: Pick<Clock, 'now'>,
  removedReplica = '',
): Promise<RotationResult> => {
  // A rotation fails if another one came first, and is then repeated with the updated list of members.
  for (;;) {
    const host = await coordinator.askHost?.({ ask: 'state' });
    const names = host?.people.map(({ region }) => region) ?? [...((await coordinator.members?.())?.keys() ?? [])];
    const members = new Map(await coordinator.provenMembers?.(names));
    members.set(localReplica.region, nkeyOf(fromHex(localReplica.key)).publicKey);
    const remainingNames = names.filter((name) => name !== removedReplica);
    const outdatedNames = await findOutdated(coordinator, names, members, clock.now());
    // Two outdated replicas must not prevent each other's removal.
    const blockingNames = outdatedNames.includes(removedReplica)
      ? outdatedNames.filter((name) => name !== removedReplica && members.has(name))
      : outdatedNames;
    if (blockingNames.length > 0)
      throw new ReplicationError(
        'REGIONS_OUTDATED',
        `update isochron on ${blockingNames.join(', ')} first, and run it there once, or remove it from the group: the installed version cannot receive a new key. Nothing has been changed`,
      );
    members.delete(removedReplica);
    if ((await coordinator.rotateKey?.(members)) === false) continue;
    const notes = remainingNames.filter((name) => !members.has(name)).map(unprovenNote);
    return { recipients: [...members.keys()], notes };
  }
};

const unprovenNote = (name: string): string =>
  `The server lists '${name}', which has not proved that it is a member, so it did not get the new key. If it belongs to the group, invite it again; otherwise remove it.`;

/** Returns the active replicas that cannot learn a new key (up to 0.3), or prove their own (readers up to 0.7). */
const findOutdated = async (
  coordinator: Coordinator,
  names: readonly string[],
  members: ReadonlyMap<string, string>,
  nowMs: number,
): Promise<readonly string[]> => {
  const outdatedNames: string[] = [];
  for (const name of names) {
    const entry = await coordinator.getEntry(stateKeyPrefix + name);
    if (entry === undefined || entry.storedMs < nowMs - inactiveAfterMsDefault) continue;
    const state = parseReplicaState(entry.text);
    if (members.has(name) ? state?.learnsKeys !== true : state?.publicKey === undefined) outdatedNames.push(name);
  }
  return outdatedNames;
};

/**
 * Replaces the key without removing a member.
 * @throws ReplicationError `NOT_ALLOWED`, `REGIONS_OUTDATED`, `KEY_DIFFERS`
 */
export const rotateGroupKey = async (
  coordinator: Coordinator,
  localReplica: LocalIdentity,
  clock: Pick<Clock, 'now'>,
): Promise<RotationResult> => {
  const { share } = localReplica;
  if (coordinator.rotateKey === undefined)
    throw new ReplicationError('NOT_ALLOWED', `'${share}' is not encrypted, so it has no key`);
  if ((await coordinator.askHost?.({ ask: 'state' }))?.may === 'read')
    throw new ReplicationError(
      'NOT_ALLOWED',
      `this folder has read-only access to '${share}': ask a member with write access`,
    );
  const { notes, recipients } = await distributeNewKey(coordinator, localReplica, clock);
  // The other replicas fetch the new key when they cannot decrypt this empty message with the old one.
  await publishChanges(coordinator, localReplica, []);
  return { recipients, notes: [...notes, ...(await revokeInvitations(coordinator))] };
};

/** Revokes the open invitations, which hold the old key. Returns a note if the server is too old to do that. */
const revokeInvitations = async (coordinator: Coordinator): Promise<readonly string[]> => {
  try {
    await coordinator.askHost?.({ ask: 'revokeInvitations' });
    return [];
  } catch (error) {
    if (!(error instanceof IsochronError) || error.code !== 'INTERNAL') throw error;
    return [
      'The server could not revoke the open invitations; it may run an earlier version. They hold only the old key, so create new ones.',
    ];
  }
};
