/**
 * Creates and parses share invitations. An invitation is one line of text: `isochron1`, then the secret, share,
 * region, servers and a checksum in base32, then `1`. For an encrypted share, the server holds the share key encrypted
 * with that secret until the invitation is used.
 *
 * The `isochron2` format adds a CA key after the secret, and is used for features added in version 0.4. If the CA key
 * is present, the server is run by `isochron replicate serve`, which accepts credentials derived from the secret.
 *
 * A `share` is a sync group, and a `region` is the name of a replica. `authority` is the CA's public key.
 * joining.ts redeems invitations.
 */

import { UsageError } from '../../cluster/errors.ts';
import { concatBytes, fromBase64, fromHex, fromUtf8, toBase64, toHex, utf8 } from '../../protocol/bytes.ts';
import { equalBytes, sha256 } from '../../protocol/crypto.ts';
import { fromBase32, toBase32 } from '../../protocol/nkeys.ts';
import type { Random } from '../../runtime/world/world.ts';
import { replicaNamePattern } from '../messages/change.ts';
import { ReplicationError } from '../messages/errors.ts';
import { generateGroupKey } from '../messages/groupKey.ts';
import { type AccessLevel, invitationCredentials, invitationLifetimeMs } from '../messages/hosting.ts';
import { Sealer } from '../messages/seal.ts';
import { replicaEntryKey } from '../replica/transfer/receiving.ts';
import type { Coordinator, RequestHost } from '../server/coordinator.ts';
import { invitationPrefix, removeOldInvitations } from '../server/coordinatorEncrypted.ts';
import { formatServerAddresses, natsUrlDefault } from './credentials.ts';
import { publishChanges } from './lateChanges.ts';
import type { ReplicaConfig } from './regionFile.ts';

export interface Invitation {
  readonly share: string;
  /** The suggested name for the new replica. The invitee may choose another. */
  readonly region?: string | undefined;
  /** The server addresses, without credentials. */
  readonly nats: string;
  /** Unlocks the key of an encrypted sync group, or derives the credentials for joining. */
  readonly secret?: Uint8Array | undefined;
  /** The pinned CA key (`extractCompressedPublicKey`) of a server run by `isochron replicate serve`. */
  readonly authority?: Uint8Array | undefined;
  /** Stops such a server from passing off an encrypted group as unencrypted. */
  readonly isEncrypted?: boolean;
}

export const secretBytes = 16;
const checksumBytes = 4;
const encryptedFlag = 'e';
export const emptyBytes = new Uint8Array();
const notAnInvitationMessage = 'this is not an invitation from isochron replicate invite';
const retryHint = 'copy the whole line again, or create a new one with: isochron replicate invite';

// ── Encoding

export const encodeInvitation = ({
  authority: caKey,
  isEncrypted = false,
  nats,
  region = '',
  secret = emptyBytes,
  share,
}: Invitation): string => {
  const fields = utf8([share, region, nats, ...(isEncrypted ? [encryptedFlag] : [])].join(' '));
  const caKeyField = caKey === undefined ? emptyBytes : withLengthPrefix(caKey);
  const body = concatBytes(withLengthPrefix(secret), caKeyField, fields);
  const version = caKey === undefined ? 1 : 2;
  return `isochron${version}${toBase32(concatBytes(body, sha256(body).subarray(0, checksumBytes))).toLowerCase()}1`;
};

const withLengthPrefix = (bytes: Uint8Array): Uint8Array => concatBytes(Uint8Array.of(bytes.length), bytes);
const readLengthPrefixed = (bytes: Uint8Array) => {
  const end = 1 + (bytes[0] ?? 0);
  return { field: bytes.slice(1, end), rest: bytes.subarray(end) };
};

/**
 * Parses an invitation, tolerating the line breaks, quotes and spaces that email and chat clients add.
 * @throws UsageError if it is incomplete or corrupt
 */
export const parseInvitation = (text: string): Invitation => {
  const [, version, line = '', terminator] = /isochron([1-9])([a-z2-7]*)(1?)/.exec(keepAlphanumerics(text)) ?? [];
  if (version === undefined) throw new UsageError(notAnInvitationMessage);
  if (Number(version) > 2)
    throw new UsageError('this invitation is from a newer version of isochron: upgrade this machine first');
  if (terminator === '') throw new UsageError(`the invitation line is truncated: ${retryHint}`);
  const bytes = fromBase32(line.toUpperCase()) ?? emptyBytes;
  const body = bytes.subarray(0, -checksumBytes);
  if (
    bytes.length <= checksumBytes ||
    !equalBytes(sha256(body).subarray(0, checksumBytes), bytes.subarray(-checksumBytes))
  )
    throw new UsageError(`a character in the invitation is missing or wrong: ${retryHint}`);
  const { field: secret, rest } = readLengthPrefixed(body);
  const { field: caKey, rest: fields } = version === '1' ? { field: emptyBytes, rest } : readLengthPrefixed(rest);
  const [share = '', region = '', nats = '', flag] = fromUtf8(fields).split(' ');
  // Validate the sync group name and the servers, because they are untrusted input that is later printed in messages.
  if (!replicaNamePattern.test(share) || !/^[!-~]+$/.test(nats)) throw new UsageError(notAnInvitationMessage);
  const undefinedIfEmpty = (bytes: Uint8Array) => (bytes.length === 0 ? undefined : bytes);
  return {
    share,
    nats,
    region: region || undefined,
    secret: undefinedIfEmpty(secret),
    authority: undefinedIfEmpty(caKey),
    ...(flag === encryptedFlag && { isEncrypted: true }),
  };
};

/** Whether a command-line argument is an invitation, rather than a path. */
export const looksLikeInvitation = (text: string): boolean => /^isochron[1-9][a-z2-7]{20,}1?$/.test(text);

/** Whether the invitation is incomplete and may continue on the next line. */
export const isIncomplete = (text: string): boolean => /isochron[12][a-z2-7]*$/.test(keepAlphanumerics(text));

const keepAlphanumerics = (text: string): string => text.toLowerCase().replace(/[^a-z0-9]/g, '');

// ── Inviting ────────────────────────────────────────────────────────────────

const keyPurpose = 'share key';
/** The current and previous keys of an encrypted sync group. */
type ShareKeys = Pick<ReplicaConfig, 'shareKey' | 'oldKeys'>;
export const createInvitationSealer = (secret: Uint8Array, share: string, random: Random): Sealer =>
  new Sealer(secret, share, (length) => random.bytes(length));
export const invitationEntryKey = (sealer: Sealer): string =>
  `${invitationPrefix}${toHex(sealer.fingerprint('invitation', emptyBytes)).slice(0, 2 * secretBytes)}`;

/** Encrypts the sync group's keys. Returns undefined for an unencrypted sync group. */
const sealKeys = (sealer: Sealer, { oldKeys = [], shareKey }: ShareKeys): string | undefined =>
  shareKey && toBase64(sealer.seal(keyPurpose, fromHex([shareKey, ...oldKeys].join(''))));

/** Generates the key for a new encrypted sync group, sealed with the secret of its first invitation. */
export const generateSealedKeys = (secret: Uint8Array, share: string, random: Random): string | undefined =>
  sealKeys(createInvitationSealer(secret, share, random), { shareKey: generateGroupKey(random) });

export const unsealKeys = (sealer: Sealer, text: string): ShareKeys => {
  const [shareKey, ...oldKeys] = toHex(sealer.open(keyPurpose, fromBase64(text))).match(/.{64}/g) ?? [];
  return { shareKey, ...(oldKeys.length === 0 ? {} : { oldKeys }) };
};

/** The invitee needs the current key and its rotation, although the inviter or the server may have missed them. */
const withCurrentKeys = async (coordinator: Coordinator, replicaConfig: ReplicaConfig): Promise<ReplicaConfig> => {
  if (coordinator.fetchKeys === undefined) return replicaConfig;
  await coordinator.fetchKeys();
  if (coordinator.isRotationLost?.() === true) await publishChanges(coordinator, replicaConfig, []);
  const [shareKey, ...oldKeys] = await coordinator.fetchKeys();
  return { ...replicaConfig, shareKey, ...(oldKeys.length > 0 && { oldKeys }) };
};

interface InviteOptions extends Pick<Invitation, 'nats' | 'region'> {
  /** The access level. Only a server run by `isochron replicate serve` can enforce it. */
  readonly may?: AccessLevel;
}

export interface IssuedInvitation {
  readonly line: string;
  /** The command that the invitee pastes into a terminal. */
  readonly command: string;
  /** The expiry time. If absent, the invitation never expires. */
  readonly untilMs?: number;
}

/** Creates an invitation for the servers that this folder uses, along with the join command. */
export const issueInvitation = async (
  coordinator: Coordinator,
  replicaConfig: ReplicaConfig,
  options: Omit<InviteOptions, 'nats'>,
  random: Random,
): Promise<IssuedInvitation> => {
  const nats =
    replicaConfig.authority === undefined
      ? (replicaConfig.nats ?? replicaConfig.lastNats ?? natsUrlDefault)
      : formatServerAddresses(replicaConfig.nats);
  const invitation = await createInvitation(coordinator, replicaConfig, { ...options, nats }, random);
  return { ...invitation, command: joinCommand(replicaConfig.share, invitation.line) };
};

export const joinCommand = (share: string, line: string): string => `isochron replicate join ~/${share} ${line}`;

/**
 * Creates an invitation and returns its line and expiry time, if it has one.
 * @throws ReplicationError `SHARE_MISSING`, `REGION_TAKEN`, `NOT_ALLOWED`
 */
export const createInvitation = async (
  coordinator: Coordinator,
  savedConfig: ReplicaConfig,
  { may: accessLevel = 'write', ...target }: InviteOptions,
  random: Random,
): Promise<{ readonly line: string; readonly untilMs?: number }> => {
  const replicaConfig = await withCurrentKeys(coordinator, savedConfig);
  const { oldKeys, share, shareKey } = replicaConfig;
  if (coordinator.askHost !== undefined)
    return createHostedInvitation(coordinator.askHost, replicaConfig, { ...target, may: accessLevel }, random);
  const secret = random.bytes(secretBytes);
  const sealer = createInvitationSealer(secret, share, random);
  if (accessLevel === 'read')
    throw new ReplicationError(
      'NOT_ALLOWED',
      `isochron does not manage the credentials at ${target.nats}, so only its owner can grant read-only access. Read-only invitations need a server run by isochron replicate serve`,
    );
  if ((await coordinator.getEntry(replicaEntryKey(replicaConfig.region))) === undefined)
    throw new ReplicationError(
      'SHARE_MISSING',
      `'${replicaConfig.region}' has not joined '${share}' at ${target.nats} yet: replicate the folder first, or specify its server with --nats`,
    );
  if (target.region !== undefined) await checkNameAvailable(coordinator, share, target.region);
  if (shareKey === undefined) return { line: encodeInvitation({ ...target, share }) };
  const key = invitationEntryKey(sealer);
  await coordinator.setEntry(key, sealKeys(sealer, replicaConfig) ?? '', 0);
  const nowMs = (await coordinator.getEntry(key))?.storedMs ?? 0;
  await removeOldInvitations(coordinator, nowMs);
  // Version 0.3 supports only one key, so a rotated sync group needs the `isochron2` format.
  const line = encodeInvitation({
    ...target,
    share,
    secret,
    authority: oldKeys === undefined ? undefined : emptyBytes,
  });
  return { line, untilMs: nowMs + invitationLifetimeMs };
};

/** Creates an invitation on a server run by `isochron replicate serve`. */
export const createHostedInvitation = async (
  askHost: RequestHost,
  replicaConfig: ShareKeys & Pick<ReplicaConfig, 'authority' | 'share'>,
  { may: accessLevel = 'write', nats, region }: InviteOptions,
  random: Random,
): Promise<{ readonly line: string; readonly untilMs: number }> => {
  const { authority: caKey = '', share } = replicaConfig;
  const secret = random.bytes(secretBytes);
  const shareKey = sealKeys(createInvitationSealer(secret, share, random), replicaConfig);
  const invitation = { key: invitationCredentials(secret).publicKey, may: accessLevel, ...(region && { region }) };
  const { untilMs } = await askHost({
    ask: 'invite',
    invitation: { ...invitation, ...(shareKey && { shareKey }) },
  });
  const isEncrypted = shareKey !== undefined;
  return { line: encodeInvitation({ nats, region, share, secret, isEncrypted, authority: fromHex(caKey) }), untilMs };
};

/**
 * Checks that a replica name is unused.
 * @param publicKey the replica's public key, if it already has one
 */
export const checkNameAvailable = async (
  coordinator: Coordinator,
  share: string,
  region: string,
  publicKey?: string,
): Promise<void> => {
  const entry = await coordinator.getEntry(replicaEntryKey(region));
  if (entry !== undefined && entry.text !== publicKey)
    throw new ReplicationError(
      'REGION_TAKEN',
      `'${share}' already has a replica named '${region}': choose another --region`,
    );
};
