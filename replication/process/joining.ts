/**
 * Joins a folder to a sync group (`share`) by redeeming an invitation (invitation.ts). A server run by `isochron
 * replicate serve` issues credentials to the new replica. On any other server, the invitation only supplies the
 * addresses and unlocks the key of an encrypted share. A `region` is the name of a replica.
 */
import { rmSync } from 'node:fs';
import { UsageError } from '../../cluster/errors.ts';
import { fromHex, toHex } from '../../protocol/bytes.ts';
import { IsochronError } from '../../protocol/errors.ts';
import { nkeyOf } from '../../protocol/identity/identity.ts';
import type { Random } from '../../runtime/world/world.ts';
import { NodeTables } from '../../storage/sqlite/tables.ts';
import type { Clock } from '../../timing/clock.ts';
import { withLoopbackIfLocal } from '../host/addresses.ts';
import { ReplicationError } from '../messages/errors.ts';
import { invitationLifetimeMs, toTlsUrls } from '../messages/hosting.ts';
import type { ReplicaContext } from '../replica/context.ts';
import { openReplica } from '../replica/replica.ts';
import { checkJoinable } from '../replica/transfer/receiving.ts';
import type { Coordinator } from '../server/coordinator.ts';
import { withEncryption } from './credentials.ts';
import { copyDatabaseToTemp } from './databaseCopy.ts';
import { defaultReplicaName, joinHost, waitUntilAdmitted } from './hosted.ts';
import {
  checkNameAvailable,
  createInvitationSealer,
  emptyBytes,
  generateSealedKeys,
  type Invitation,
  invitationEntryKey,
  unsealKeys,
} from './invitation.ts';
import {
  databasePathIn,
  isReplicated,
  type ReplicaConfig,
  readOrBuildReplicaConfig,
  readReplicaConfig,
  removeReplicaConfig,
  resolveHostedServers,
  writeReplicaConfig,
} from './regionFile.ts';

interface JoinOptions extends Pick<ReplicaContext, 'strategy'> {
  readonly folder: string;
  readonly invitation: Invitation;
  /** The replica name from the command line, which overrides the name in the invitation. */
  readonly region: string | undefined;
  readonly nats: string | undefined;
  readonly clock: Clock;
  readonly random: Random;
  readonly coordinator: (replicaConfig: ReplicaConfig) => Coordinator;
}

export interface PreparedJoin {
  /** The replica configuration that the folder will have after joining. */
  readonly replicaConfig: ReplicaConfig;
  /**
   * Redeems the invitation.
   * @throws ReplicationError `INVITATION_OVER` if another folder redeemed it first
   */
  readonly join: () => Promise<void>;
}

/**
 * Checks whether a folder can join with an invitation. Nothing changes until `join` is called. The command is
 * idempotent for a folder that has already joined with the same invitation.
 * @throws UsageError, and ReplicationError `INVITATION_OVER`, `REGION_TAKEN`, `STRATEGY_DIFFERS`, `KEY_DIFFERS`
 */
export const prepareJoin = async (options: JoinOptions): Promise<PreparedJoin> => {
  const { folder, invitation, random, strategy } = options;
  const { share } = invitation;
  const existingFile = isReplicated(folder) ? readReplicaConfig(folder) : undefined;
  const { authority: caKey } = invitation;
  const serverFromInvitation = { authority: caKey && toHex(caKey), nats: serverUrlsOf(invitation) };
  const nats =
    options.nats === undefined ? serverFromInvitation.nats : resolveHostedServers(options.nats, serverFromInvitation);
  const chosenReplicaName = options.region ?? (existingFile === undefined ? invitation.region : undefined);
  const region =
    chosenReplicaName ?? (existingFile === undefined && caKey !== undefined ? defaultReplicaName() : undefined);
  const replicaConfig = { ...readOrBuildReplicaConfig(folder, { region, share }, random), nats };
  if (existingFile !== undefined && hasSynced(options, existingFile)) {
    // Join again, because the folder may have been removed from the sync group and then reinvited.
    if (isSameHostedShare(existingFile, invitation))
      return prepareHostedJoin(options, { ...existingFile, nats }, { isNameExplicit: true, wasMember: true });
    if (caKey === undefined && existingFile.nats === nats)
      return { replicaConfig: existingFile, join: async () => undefined };
    throw new UsageError(`${folder} is already replicated: to leave its sync group, move .isochron/ out of it`);
  }
  if (caKey !== undefined)
    return prepareHostedJoin(
      options,
      { ...replicaConfig, authority: toHex(caKey) },
      { isNameExplicit: chosenReplicaName !== undefined },
    );
  const unencryptedCoordinator = options.coordinator({ ...replicaConfig, shareKey: undefined });
  const redemption =
    invitation.secret === undefined
      ? undefined
      : await prepareRedemption(unencryptedCoordinator, options, existingFile);
  const joinedReplicaConfig = { ...replicaConfig, ...redemption?.keys };
  const coordinator = withEncryption(unencryptedCoordinator, joinedReplicaConfig, random);
  await checkJoinable({ coordinator, share, strategy });
  if (redemption !== undefined) await checkKeyIsCurrent(coordinator, share);
  await checkNameAvailable(
    coordinator,
    share,
    joinedReplicaConfig.region,
    nkeyOf(fromHex(joinedReplicaConfig.key)).publicKey,
  );
  const join = async (): Promise<void> => {
    await redemption?.redeem();
    writeReplicaConfig(folder, joinedReplicaConfig);
    await unencryptedCoordinator.close();
  };
  return { replicaConfig: joinedReplicaConfig, join };
};

/** @throws ReplicationError `INVITATION_OVER` if a removal has replaced the key that the invitation supplied */
const checkKeyIsCurrent = async (coordinator: Coordinator, share: string): Promise<void> => {
  const isReplaced = await coordinator.keyRecipients?.().then(
    () => coordinator.mayBeRemoved?.() === true,
    (error: unknown) => {
      if (error instanceof ReplicationError && error.code === 'KEY_DIFFERS') return true;
      throw error;
    },
  );
  if (isReplaced)
    throw new ReplicationError(
      'INVITATION_OVER',
      `this invitation is no longer valid, because a member has since been removed from '${share}'. Create a new one with: isochron replicate invite`,
    );
};

/** Returns the server URLs. An invitation omits the `tls://` prefix for a hosted server. */
const serverUrlsOf = ({ authority: caKey, nats }: Invitation): string =>
  caKey === undefined ? nats : toTlsUrls(withLoopbackIfLocal(nats.split(',')));

const isSameHostedShare = (existingFile: ReplicaConfig, { authority: caKey, share }: Invitation): boolean =>
  caKey !== undefined && existingFile.share === share && existingFile.authority === toHex(caKey);

/** Prepares a join through `isochron replicate serve`, which issues credentials and any encryption keys. */
const prepareHostedJoin = (
  options: JoinOptions,
  replicaConfig: ReplicaConfig,
  { isNameExplicit, wasMember = false }: { readonly isNameExplicit: boolean; readonly wasMember?: boolean },
): PreparedJoin => {
  const { clock, coordinator, folder, invitation, random } = options;
  const { secret = emptyBytes, share } = invitation;
  const wasReplicated = isReplicated(folder);
  const firstKey = invitation.isEncrypted ? generateSealedKeys(secret, share, random) : undefined;
  const unseal = (sealedKeys: string | undefined) =>
    sealedKeys === undefined ? {} : unsealKeys(createInvitationSealer(secret, share, random), sealedKeys);
  const redeem = async () => {
    const reply = await joinHost({ replicaConfig, firstKey, isNameExplicit, secret }, clock);
    if (invitation.isEncrypted && reply.shareKey === undefined)
      throw new ReplicationError(
        'KEY_DIFFERS',
        `'${share}' is encrypted, but its server supplied no key, so nothing was synced`,
      );
    return reply;
  };
  const join = async (): Promise<void> => {
    // Persist the key first, so that the command can be retried if the reply is lost.
    // The provisional group key keeps a folder from syncing unencrypted if the join is never completed.
    if (!wasMember) writeReplicaConfig(folder, { ...unseal(firstKey), ...replicaConfig });
    const reply = await redeem().catch((error: unknown) => {
      // If the folder has synced before, ignore the failure and continue with its existing credentials.
      if (wasMember) return undefined;
      if (!wasReplicated && error instanceof IsochronError && error.status < 500) removeReplicaConfig(folder);
      throw error;
    });
    if (reply === undefined) return;
    const joinedRegionFile = { ...replicaConfig, region: reply.region, ...unseal(reply.shareKey) };
    writeReplicaConfig(folder, joinedRegionFile);
    const joinedCoordinator = coordinator(joinedRegionFile);
    await waitUntilAdmitted(joinedCoordinator, clock);
    await joinedCoordinator.close();
  };
  return { replicaConfig, join };
};

/**
 * Whether the folder has ever synced. Returns false for a folder that was rejected because it lacked the sync group
 * key. It reads a copy of the database, because a dry run must not change it, and a service may be using it.
 */
const hasSynced = ({ clock, folder }: JoinOptions, { region }: ReplicaConfig): boolean => {
  const tempDir = copyDatabaseToTemp(folder);
  const tables = new NodeTables(databasePathIn(tempDir), clock);
  try {
    return openReplica(region, tables.open, clock).position !== undefined;
  } finally {
    tables.close();
    rmSync(tempDir, { recursive: true, force: true });
  }
};

/** Returns the keys of an encrypted sync group, and a function that redeems the invitation. */
const prepareRedemption = async (
  plainCoordinator: Coordinator,
  options: JoinOptions,
  existingFile: ReplicaConfig | undefined,
) => {
  const { clock, invitation, random } = options;
  const { secret = emptyBytes, share } = invitation;
  const sealer = createInvitationSealer(secret, share, random);
  const key = invitationEntryKey(sealer);
  const expiredError = new ReplicationError(
    'INVITATION_OVER',
    `this invitation is no longer valid at ${options.nats ?? invitation.nats}: it was used, or is more than a day old. Create a new one with: isochron replicate invite`,
  );
  const entry = await plainCoordinator.getEntry(key);
  if (entry !== undefined && entry.storedMs >= clock.now() - invitationLifetimeMs) {
    const redeem = async (): Promise<void> => {
      if (!(await plainCoordinator.removeEntry(key, entry.revision))) throw expiredError;
    };
    return { keys: unsealKeys(sealer, entry.text), redeem };
  }
  // The invitation is gone. If this folder redeemed it in an earlier attempt, continue with the keys saved then.
  if (existingFile?.shareKey === undefined) throw expiredError;
  const { oldKeys, shareKey } = existingFile;
  return { keys: { shareKey, ...(oldKeys && { oldKeys }) }, redeem: async () => undefined };
};
