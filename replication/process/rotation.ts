/**
 * Replaces the key of an encrypted sync group (`share`). A `region` is the name of a replica.
 *
 * The server supplies only the names of the candidates. A candidate receives the key if it has proved its public key
 * under the group key, so the server can shorten the list of recipients, but cannot extend or change it.
 */
import { fromHex } from '../../protocol/bytes.ts';
import { nkeyOf } from '../../protocol/identity/identity.ts';
import { ReplicationError } from '../messages/errors.ts';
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

/** Gives a new key to every proven member except the removed one. */
export const distributeNewKey = async (
  coordinator: Coordinator,
  localReplica: LocalIdentity,
  removedReplica = '',
): Promise<RotationResult> => {
  // A rotation fails if another one came first, and is then repeated with the updated list of members.
  for (;;) {
    const host = await coordinator.askHost?.({ ask: 'state' });
    const names = host?.people.map(({ region }) => region) ?? [...((await coordinator.members?.())?.keys() ?? [])];
    const members = new Map(await coordinator.provenMembers?.(names));
    members.set(localReplica.region, nkeyOf(fromHex(localReplica.key)).publicKey);
    const remainingNames = names.filter((name) => name !== removedReplica);
    members.delete(removedReplica);
    if ((await coordinator.rotateKey?.(members)) === false) continue;
    const notes = remainingNames.filter((name) => !members.has(name)).map(unprovenNote);
    return { recipients: [...members.keys()], notes };
  }
};

const unprovenNote = (name: string): string =>
  `The server lists '${name}', which has not proved that it is a member, so it did not get the new key. If it belongs to the group, invite it again; otherwise remove it.`;

/**
 * Replaces the key without removing a member.
 * @throws ReplicationError `NOT_ALLOWED`, `KEY_DIFFERS`
 */
export const rotateGroupKey = async (
  coordinator: Coordinator,
  localReplica: LocalIdentity,
): Promise<RotationResult> => {
  const { share } = localReplica;
  if (coordinator.rotateKey === undefined)
    throw new ReplicationError('NOT_ALLOWED', `'${share}' is not encrypted, so it has no key`);
  if ((await coordinator.askHost?.({ ask: 'state' }))?.may === 'read')
    throw new ReplicationError(
      'NOT_ALLOWED',
      `this folder has read-only access to '${share}': ask a member with write access`,
    );
  const result = await distributeNewKey(coordinator, localReplica);
  // The other replicas fetch the new key when they cannot decrypt this empty message with the old one.
  await publishChanges(coordinator, localReplica, []);
  // The open invitations hold the old key.
  await coordinator.askHost?.({ ask: 'revokeInvitations' });
  return result;
};
