/**
 * Request handlers of the folder server, for share members and for join requests.
 *
 * A `share` is a sync group, and a `region` is the name of a member. In stored and sent data, `people` holds the
 * members, and `may` is an access level.
 */
import { ownValue } from '../../protocol/ownValue.ts';
import type { Clock } from '../../timing/clock.ts';
import { ReplicationError } from '../messages/errors.ts';
import {
  type AccessLevel,
  type HostInvitation,
  type HostReply,
  type HostRequest,
  type HostState,
  hostRequestSchema,
  invitationExpiredText,
  invitationLifetimeMs,
  joinSchema,
} from '../messages/hosting.ts';
import type { HostedSyncGroup, HostFile } from './hostFile.ts';

export interface Host {
  readonly file: HostFile;
  readonly clock: Clock;
  readonly addresses: () => readonly string[];
  readonly freeSpace: Pick<HostState, 'freeBytes' | 'isDiskFull' | 'isNearlyFull'>;
  /** Persists the new configuration and reloads nats-server. */
  reconfigure(file: HostFile): void;
}

const emptyShare: HostedSyncGroup = { people: {}, invitations: [] };

const updateShare = (host: Host, share: string, changes: Partial<HostedSyncGroup>): void => {
  const { file } = host;
  const currentShare = ownValue(file.shares, share) ?? emptyShare;
  host.reconfigure({ ...file, shares: { ...file.shares, [share]: { ...currentShare, ...changes } } });
};

// ── Members ─────────────────────────────────────────────────────────────────

/**
 * Handles a request from a sync group member.
 * @param accessLevel the caller's access level, derived from its credentials
 */
export const handleMemberRequest = (
  host: Host,
  share: string,
  accessLevel: AccessLevel,
  payload: unknown,
): HostReply<HostRequest['ask']> => {
  const request = hostRequestSchema.parse(payload);
  if (request.ask === 'state') return buildHostState(host, share, accessLevel);
  if (accessLevel === 'read')
    throw new ReplicationError(
      'NOT_ALLOWED',
      `this folder has read-only access to '${share}': ask a member with write access`,
    );
  if (request.ask === 'revokeInvitations') {
    updateShare(host, share, { invitations: [], secret: undefined });
    return {};
  }
  return request.ask === 'invite'
    ? handleInvite(host, share, request.invitation)
    : handleRemove(host, share, request.region);
};

const buildHostState = (host: Host, share: string, accessLevel: AccessLevel): HostReply<'state'> => ({
  may: accessLevel,
  addresses: [...host.addresses()],
  people: Object.entries(ownValue(host.file.shares, share)?.people ?? {}).flatMap(([region, member]) =>
    member.isRemoved ? [] : [{ region, may: member.may, key: member.key }],
  ),
  ...host.freeSpace,
});

/**
 * Registers an invitation and creates the sync group if necessary. Only the server's operator can create an invitation
 * for a group that does not exist yet.
 */
export const handleInvite = (
  host: Host,
  share: string,
  invitation: Omit<HostInvitation, 'untilMs'>,
  settings: Partial<HostedSyncGroup> = {},
): HostReply<'invite'> => {
  const { people: members, invitations } = ownValue(host.file.shares, share) ?? emptyShare;
  const { region } = invitation;
  if (region !== undefined && ownValue(members, region) !== undefined) throw replicaNameTakenError(share, region);
  const nowMs = host.clock.now();
  const expiresAtMs = nowMs + invitationLifetimeMs;
  const validInvitations = invitations.filter((candidate) => candidate.untilMs > nowMs);
  updateShare(host, share, {
    ...settings,
    invitations: [...validInvitations, { ...invitation, untilMs: expiresAtMs }],
  });
  return { untilMs: expiresAtMs };
};

/** Erases the secrets and sealed group keys of expired invitations. Their entries stay, to explain a refused join. */
export const eraseExpiredSecrets = (host: Host): void => {
  const isValid = ({ untilMs }: HostInvitation): boolean => untilMs > host.clock.now();
  for (const [share, { invitations, secret }] of Object.entries(host.file.shares)) {
    const isSecretExpired = secret !== undefined && !invitations.some((entry) => entry.isForAll && isValid(entry));
    if (isSecretExpired) updateShare(host, share, { secret: undefined });
    if (invitations.some((entry) => entry.shareKey !== undefined && !isValid(entry)))
      updateShare(host, share, {
        invitations: invitations.map((entry) => (isValid(entry) ? entry : { ...entry, shareKey: undefined })),
      });
  }
};

const handleRemove = (host: Host, share: string, region: string): HostReply<'remove'> => {
  const { people: members = {} } = ownValue(host.file.shares, share) ?? {};
  const member = ownValue(members, region);
  if (member === undefined || member.isRemoved) throw unknownReplicaError(share, region, Object.keys(members));
  // Revoke all open invitations, because the removed member may have seen one.
  updateShare(host, share, {
    people: { ...members, [region]: { ...member, isRemoved: true } },
    invitations: [],
    secret: undefined,
  });
  return {};
};

const unknownReplicaError = (share: string, region: string, replicaNames: readonly string[]): ReplicationError =>
  new ReplicationError(
    'REGION_UNKNOWN',
    `'${share}' has no replica named '${region}'; its replicas are: ${replicaNames.join(', ') || 'none'}`,
  );

// ── Join requests

const replicaNameTakenError = (share: string, region: string): ReplicationError =>
  new ReplicationError(
    'REGION_TAKEN',
    `'${share}' already has or once had a replica named '${region}': choose another --region`,
  );

/**
 * Handles a join request.
 * @param invitationKey the public key derived from the invitation secret
 */
export const handleJoin = (host: Host, invitationKey: string, payload: unknown): HostReply<'join'> => {
  const { firstKey, isChosen: isNameExplicit, key, region: requestedName } = joinSchema.parse(payload);
  const nowMs = host.clock.now();
  for (const [share, { invitations, isEncrypted, people: members }] of Object.entries(host.file.shares)) {
    const invitation = invitations.find((candidate) => candidate.key === invitationKey && candidate.untilMs > nowMs);
    if (invitation === undefined) continue;
    const { isForAll: isReusable = false, usedBy } = invitation;
    if (usedBy !== undefined && usedBy !== key) break;
    const shareKey = invitation.shareKey ?? (isEncrypted ? firstKey : undefined);
    if (isEncrypted && shareKey === undefined)
      throw new ReplicationError('NOT_ALLOWED', `the first member of '${share}' must generate its key`);
    const region = assignMemberName(share, members, key, requestedName, isNameExplicit);
    // Never downgrade an existing member's access, because any invitee could send that member's public key as `key`.
    const member = ownValue(members, region);
    const accessLevel = member?.may === 'write' && !member.isRemoved ? 'write' : invitation.may;
    const redeemedInvitation = { ...invitation, ...(shareKey && { shareKey }), ...(isReusable ? {} : { usedBy: key }) };
    updateShare(host, share, {
      people: { ...members, [region]: { key, may: accessLevel, sinceMs: nowMs } },
      invitations: invitations.map((candidate) => (candidate === invitation ? redeemedInvitation : candidate)),
    });
    return { region, share, ...(shareKey === undefined ? {} : { shareKey }) };
  }
  throw new ReplicationError('INVITATION_OVER', invitationExpiredText);
};

const nameCharsMax = 32;

/**
 * Returns the existing name of a returning member. A new member gets the requested name, with a numeric suffix if it is
 * taken.
 */
const assignMemberName = (
  share: string,
  members: HostedSyncGroup['people'],
  key: string,
  requestedName: string,
  isNameExplicit: boolean,
): string => {
  const existingName = Object.entries(members).find(([, member]) => member.key === key)?.[0];
  if (existingName !== undefined) return existingName;
  if (ownValue(members, requestedName) === undefined) return requestedName;
  if (isNameExplicit) throw replicaNameTakenError(share, requestedName);
  for (let suffix = 2; ; suffix++) {
    const name = `${requestedName.slice(0, nameCharsMax - `-${suffix}`.length)}-${suffix}`;
    if (ownValue(members, name) === undefined) return name;
  }
};
