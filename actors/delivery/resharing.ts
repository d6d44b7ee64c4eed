/**
 * Verifiable secret resharing: creates new shares of a secret for a different set of holders. The old holders split
 * their own shares. The server verifies what they send and stores it until each new holder has fetched its parts,
 * without ever seeing the secret. The old backup is retired when all new holders have confirmed their shares.
 *
 * A shared secret is called a backup. An old holder's contribution consists of one sealed part (sub-share) for each new
 * holder, and the commitments (`points`) that verify those parts. It may include `marks`, the MACs that tell the new
 * holders which system key to trust. `place` is the index of a share, and `circle` is the signed list of new holders.
 */

import { concatBytes, fromBase64 } from '../../protocol/bytes.ts';
import { encodeInvitation, systemKeyMacBytes } from '../../protocol/delivery/holderSet.ts';
import { DeliveryError, ShareError, sealedSubShareBytes, sharesMin } from '../../protocol/delivery/limits.ts';
import {
  areValidCommitments,
  combineCommitments,
  commitmentAt,
  encodeSubShareBundle,
  type ResharableSecret,
  resharedBackupId,
  type SubShare,
} from '../../protocol/delivery/reshare.ts';
import { sealShare } from '../../protocol/delivery/seal.ts';
import type { Contribution, ContributionReply } from '../../protocol/delivery/verbs.ts';
import type { VerbReply, VerbRequest } from '../../protocol/verbs.ts';
import type { Tables } from '../../storage/store.ts';
import { delay } from '../../timing/waiting.ts';
import { recordEvent } from './auditLog.ts';
import { checkHolderSet, readHolderSet, verifyHolderSet } from './holderSets.ts';
import { startLiveDeliveries } from './liveProgress.ts';
import { newId, type ServerContext, stateTimeoutMs, validateRecipients } from './serverContext.ts';
import { runCommand } from './storage/commands.ts';
import type { Delivery, RegisteredClient } from './storage/records.ts';
import { countUsableShares } from './usableShares.ts';

export interface Reshare {
  readonly backupId: string;
  readonly reshareId: string;
  readonly threshold: number;
  /** The new holders, in the order of their share indices. */
  readonly clients: readonly string[];
  /** The backup ID of the new shares, or null until enough holders have contributed. */
  readonly nextId: string | null;
}

/** Returns the resharings in progress. `ids` are the values for the placeholders in `whereClause`. */
export const queryReshares = (tables: Tables, whereClause = '', ...ids: readonly string[]): readonly Reshare[] =>
  tables
    .rows(`SELECT backup_id, reshare_id, threshold, clients, next_id FROM reshare ${whereClause}`, ...ids)
    .map(([backupId, reshareId, threshold, clients, nextId]) => ({
      backupId: String(backupId),
      reshareId: String(reshareId),
      threshold: Number(threshold),
      clients: String(clients).split(' '),
      nextId: nextId === null ? null : String(nextId),
    }));

/** Returns the ID of the backup's resharing, if one is still accepting contributions. */
export const findOpenReshareId = ({ tables }: ServerContext, backupId: string): string | undefined =>
  queryReshares(tables, 'WHERE backup_id = ?', backupId).find(({ nextId }) => nextId === null)?.reshareId;

/** Returns the reason why a backup was retired, or undefined if it is still active. */
export const retirementReason = ({ tables }: ServerContext, backupId: string): string | undefined => {
  const row = tables.row('SELECT next_id FROM retired WHERE backup_id = ?', backupId);
  if (row === undefined) return undefined;
  return row[0] === null ? `backup ${backupId} was cancelled` : `backup ${row[0]} has replaced ${backupId}`;
};

// ── Operator requests ──

/** Starts or cancels a resharing, or only reports its progress if the request specifies no new holders. */
export const handleReshare = async (
  server: ServerContext,
  {
    backup_id: backupId,
    by: operator,
    cancel = false,
    circle: holderSet,
    threshold,
    to: newHolders,
  }: VerbRequest<'delivery.reshare'>,
): Promise<VerbReply<'delivery.reshare'>> => {
  if (!server.records.hasBackup(backupId)) throw new DeliveryError('BACKUP_UNKNOWN', `there is no backup ${backupId}`);
  if (cancel) return cancelReshare(server, backupId, operator);
  if (threshold !== undefined && newHolders !== undefined)
    await beginReshare(server, backupId, { by: operator, circle: holderSet, threshold, to: newHolders });
  else if (threshold !== undefined || newHolders !== undefined)
    throw new ShareError('threshold', 'both a new threshold and a list of new holders are required');
  return readReshareProgress(server, backupId);
};

/**
 * Describes a resharing, or how it ended. `to` lists the new holders, and `from` the old ones that can contribute.
 * `taken` and `refused` name the holders whose contributions were accepted or rejected, and `needed` is the number
 * required. The state is `splitting` until then, and `delivering` until the new holders have confirmed their shares.
 */
const readReshareProgress = ({ tables }: ServerContext, backupId: string): VerbReply<'delivery.reshare'> => {
  const [resharing] = queryReshares(tables, 'WHERE backup_id = ?', backupId);
  const idField = { backup_id: backupId };
  if (resharing === undefined) {
    const row = tables.row('SELECT next_id FROM retired WHERE backup_id = ?', backupId);
    if (row === undefined)
      throw new DeliveryError(
        'WRONG_STATE',
        `no resharing of backup ${backupId} is in progress; start one with --threshold and --to`,
      );
    return row[0] === null
      ? { ...idField, state: 'cancelled' }
      : {
          ...idField,
          state: 'replaced',
          next_backup_id: String(row[0]),
          ...listUnprovenHolders(tables, String(row[0])),
        };
  }
  const contributions = tables.rows(
    'SELECT client_id, sealed IS NULL FROM part WHERE reshare_id = ? ORDER BY rowid',
    resharing.reshareId,
  );
  const acceptedNames = contributions.filter(([, isRefused]) => !isRefused).map(([name]) => String(name));
  const refusedNames = contributions.filter(([, isRefused]) => isRefused).map(([name]) => String(name));
  return {
    ...idField,
    threshold: resharing.threshold,
    to: [...resharing.clients],
    needed: readThreshold(tables, backupId),
    taken: acceptedNames,
    refused: refusedNames,
    from: listEligibleHolders(tables, backupId),
    ...(resharing.nextId === null
      ? { state: 'splitting' }
      : { state: 'delivering', next_backup_id: resharing.nextId, ...listUnprovenHolders(tables, resharing.nextId) }),
  };
};

/** Lists the holders that confirmed their shares with a client of release 0.3, whose proofs can be forged. */
const listUnprovenHolders = (tables: Tables, nextId: string): { unproven?: string[] } => {
  const sql = `SELECT client_id FROM delivery WHERE backup_id = ? AND status = 'CONFIRMED'
    AND number NOT IN (SELECT delivery FROM evidence) ORDER BY number`;
  const unproven = tables.rows(sql, nextId).map(([name]) => String(name));
  return unproven.length === 0 ? {} : { unproven };
};

/** Lists the holders that can contribute to a resharing: those that confirmed their share and were not removed. */
const listEligibleHolders = (tables: Tables, backupId: string): string[] =>
  tables
    .rows(
      `SELECT client_id FROM delivery WHERE backup_id = ? AND status = 'CONFIRMED'
        AND client_id IN (SELECT client_id FROM client WHERE public_key <> x'') ORDER BY number`,
      backupId,
    )
    .map(([name]) => String(name));

/** Returns the number of shares that are needed to recover a secret. */
export const readThreshold = (tables: Tables, backupId: string): number =>
  Number(tables.row('SELECT threshold FROM backup WHERE backup_id = ?', backupId)?.[0]);

/** The request's fields: the operator (`by`), and the new holders as names (`to`) and as a signed list (`circle`). */
interface ReshareParams {
  readonly by: string | undefined;
  readonly threshold: number;
  readonly to: readonly string[];
  readonly circle: unknown;
}

/** Stores a new resharing. A repeated request for the one in progress only stores its signed list of holders. */
const beginReshare = async (
  server: ServerContext,
  backupId: string,
  { by: operator, circle: holderSet, threshold, to: newHolders }: ReshareParams,
): Promise<void> => {
  const { tables } = server;
  if (threshold > newHolders.length)
    throw new ShareError(
      'threshold',
      `expected ${sharesMin} to ${newHolders.length} (the number of shares), got ${threshold}`,
    );
  // The new holders need keys signed by an administrator. Otherwise an operator could add themselves as a holder.
  validateRecipients(server, newHolders, { requireApproval: true });
  const signedHolderSet = holderSet === undefined ? undefined : verifyHolderSet(server, holderSet);
  const reshareId = signedHolderSet?.document.reshare_id ?? newId(server);
  await tables.write(() => {
    const retiredReason = retirementReason(server, backupId);
    if (retiredReason !== undefined) throw new DeliveryError('WRONG_STATE', retiredReason);
    const secret = readResharableSecret(tables, backupId);
    if (secret === undefined)
      throw new DeliveryError(
        'WRONG_STATE',
        `backup ${backupId} was made by an earlier version, whose shares cannot be split; recover the secret with 'isochron delivery combine', and share it again with 'isochron delivery create'`,
      );
    const clients = newHolders.join(' ');
    const [activeReshare] = queryReshares(tables, 'WHERE backup_id = ?', backupId);
    if (signedHolderSet !== undefined)
      checkHolderSet(server, signedHolderSet.document, {
        backupId,
        secret,
        threshold,
        to: newHolders,
        activeReshare,
      });
    if (activeReshare === undefined) {
      runCommand(tables, 'reshare.begin', backupId, reshareId, threshold, clients);
      recordEvent(server, {
        did: 'new shares begun',
        backup_id: backupId,
        who: operator,
        more: `any ${threshold} of ${newHolders.join(', ')}`,
      });
    } else if (activeReshare.threshold !== threshold || activeReshare.clients.join(' ') !== clients)
      throw new DeliveryError(
        'WRONG_STATE',
        `a resharing of backup ${backupId} is already in progress, for any ${activeReshare.threshold} of ${activeReshare.clients.join(', ')}; use --cancel to stop it`,
      );
    if (signedHolderSet !== undefined) runCommand(tables, 'circle.put', reshareId, JSON.stringify(holderSet));
  });
};

/** Returns a secret's commitments and ciphertext, or undefined if it is retired or too old to be reshared. */
export const readResharableSecret = (tables: Tables, backupId: string): ResharableSecret | undefined => {
  const row = tables.row('SELECT points, sealed FROM dealing WHERE backup_id = ?', backupId);
  return row && { points: row[0] as Uint8Array, sealed: row[1] as Uint8Array };
};

const cancelReshare = async (
  server: ServerContext,
  backupId: string,
  operator: string | undefined,
): Promise<VerbReply<'delivery.reshare'>> => {
  const nextId = await server.tables.write(() => {
    const [resharing] = queryReshares(server.tables, 'WHERE backup_id = ?', backupId);
    if (resharing === undefined)
      throw new DeliveryError('WRONG_STATE', `no resharing of backup ${backupId} is in progress`);
    deleteReshare(server, resharing);
    if (resharing.nextId !== null) retireBackup(server, resharing.nextId, null);
    recordEvent(server, { did: 'new shares given up', backup_id: backupId, who: operator });
    return resharing.nextId;
  });
  return { backup_id: backupId, state: 'cancelled', ...(nextId === null ? {} : { next_backup_id: nextId }) };
};

/** Deletes a resharing, with its contributions and their MACs. */
const deleteReshare = ({ tables }: ServerContext, { reshareId }: Reshare): void => {
  runCommand(tables, 'reshare.end', reshareId);
  runCommand(tables, 'part.end', reshareId);
  runCommand(tables, 'mark.end', reshareId);
};

/** Marks a shared secret as retired and deletes its data. Only the record of who holds its shares remains. */
const retireBackup = ({ now, tables }: ServerContext, backupId: string, nextId: string | null): void => {
  runCommand(tables, 'proof.forget', backupId);
  runCommand(tables, 'delivery.forget', backupId);
  runCommand(tables, 'dealing.forget', backupId);
  runCommand(tables, 'backup.retire', backupId, now(), nextId);
};

// ── Contributions from the old holders ──

/**
 * Builds the invitation to contribute to a resharing, which lists the new holders. It has the form of a delivery,
 * because the holder fetches it like a share. Returns undefined if there is no such resharing.
 * @throws DeliveryError if this holder's contribution is not needed
 */
export const createReshareInvitation = (
  server: ServerContext,
  client: RegisteredClient,
  reshareId: string,
): Delivery | undefined => {
  const { curve, now, records, tables, world } = server;
  const [resharing] = queryReshares(tables, 'WHERE reshare_id = ?', reshareId);
  if (resharing === undefined) return undefined;
  const { heldDelivery, points } = requireContributorShare(server, client, resharing);
  const signedHolderSet = readHolderSet(tables, 'reshare_id', reshareId);
  const holderSet = {
    ...(signedHolderSet === undefined ? {} : { signed: signedHolderSet }),
    reshare_id: reshareId,
    backup_id: resharing.backupId,
    threshold: resharing.threshold,
    place: heldDelivery.share,
    to: resharing.clients.map((name) => {
      const recipient = records.findClient(name);
      if (recipient !== undefined) return { client_id: name, public_key: recipient.publicKey };
      throw new DeliveryError('WRONG_STATE', `${name} was removed; an operator must restart the resharing`);
    }),
  };
  const invitation = encodeInvitation(holderSet, commitmentAt(points, heldDelivery.share));
  const sealedAt = now();
  const ids = { deliveryId: reshareId, backupId: reshareId };
  const context = { ...ids, clientId: client.clientId, share: heldDelivery.share, timestamp: sealedAt };
  const encryptedShare = sealShare(curve, client.publicKey, invitation, context, (length) =>
    world.random.bytes(length),
  );
  return { ...heldDelivery, ...ids, sealedAt, encryptedShare };
};

/**
 * Returns the delivery record of the share that a holder contributes to a resharing, and the secret's commitments.
 * @throws DeliveryError
 */
const requireContributorShare = (
  { records, tables }: ServerContext,
  { clientId }: RegisteredClient,
  { backupId, nextId }: Reshare,
) => {
  const heldDelivery = records.findDeliveryForClient(clientId, backupId);
  if (heldDelivery?.status !== 'CONFIRMED')
    throw new DeliveryError('DELIVERY_UNKNOWN', `'${clientId}' has no share of backup ${backupId} to split`);
  if (nextId !== null) throw new DeliveryError('WRONG_STATE', 'enough holders have already contributed');
  return { heldDelivery, points: readResharableSecret(tables, backupId)?.points ?? new Uint8Array() };
};

/**
 * Verifies and stores an old holder's contribution, and replies with how many are accepted and how many are needed.
 * @throws DeliveryError if the parts were not derived from this client's share
 */
export const contribute = async (server: ServerContext, request: Contribution): Promise<ContributionReply> => {
  const { requestVerifier, tables, world } = server;
  const { reshare_id: reshareId } = request;
  const points = fromBase64(request.points);
  const parts = request.parts.map((part) => fromBase64(part));
  const client = requestVerifier.authenticate('contribute', request, [reshareId, points, ...parts]);
  const requireReshare = (): Reshare => {
    const [activeReshare] = queryReshares(tables, 'WHERE reshare_id = ?', reshareId);
    if (activeReshare === undefined)
      throw new DeliveryError('WRONG_STATE', 'this resharing has finished or was cancelled');
    return activeReshare;
  };
  const resharing = requireReshare();
  const { heldDelivery, points: commitments } = requireContributorShare(server, client, resharing);
  if (parts.length !== resharing.clients.length)
    throw new DeliveryError(
      'WRONG_STATE',
      'these parts are for a different set of holders; request the list of holders again',
    );
  const isValid = areValidCommitments(points, resharing.threshold, commitmentAt(commitments, heldDelivery.share));
  const systemKeyMacs = fromBase64(request.marks ?? '');
  await tables.write(() => {
    // Check again inside the transaction, because the resharing may have advanced in the meantime.
    requireContributorShare(server, client, requireReshare());
    // The first valid contribution wins, because a holder that missed the reply may send another one.
    const sealed = isValid ? concatBytes(...parts) : null;
    runCommand(tables, 'part.put', reshareId, heldDelivery.share, client.clientId, points, sealed);
    if (systemKeyMacs.length === parts.length * systemKeyMacBytes)
      runCommand(tables, 'mark.put', reshareId, heldDelivery.share, systemKeyMacs);
    const { clientId } = client;
    recordEvent(server, {
      did: isValid ? 'contributed' : 'refused',
      backup_id: resharing.backupId,
      client_id: clientId,
      who: clientId,
    });
  });
  if (isValid) world.log.info('backup_part', { backupId: resharing.backupId, clientId: client.clientId });
  else
    throw new DeliveryError(
      'PROOF_INVALID',
      `the contribution from '${client.clientId}' was not derived from its share`,
    );
  const acceptedCount = Number(tables.row('SELECT count(sealed) FROM part WHERE reshare_id = ?', reshareId)?.[0]);
  const requiredCount = readThreshold(tables, resharing.backupId);
  await advanceReshares(server);
  return { taken: acceptedCount, needed: requiredCount };
};

// ── Progress ──

/**
 * Creates the new shares of each resharing that has enough contributions, and retires backups whose new shares are all
 * confirmed.
 */
export const advanceReshares = async (server: ServerContext): Promise<void> => {
  for (const resharing of queryReshares(server.tables))
    if (resharing.nextId === null) await createNewShares(server, resharing);
    else await retireIfConfirmed(server, resharing, resharing.nextId);
};

/** Once enough old holders have contributed, bundles their parts into one delivery for each new holder. */
const createNewShares = async (server: ServerContext, resharing: Reshare): Promise<void> => {
  const { keys, now, records, tables, world } = server;
  const contributions = readValidContributions(tables, resharing);
  const oldSecret = readResharableSecret(tables, resharing.backupId);
  if (oldSecret === undefined || contributions.length < readThreshold(tables, resharing.backupId)) return;
  const points = await sumCommitments(server, resharing, contributions);
  if (points === undefined) return;
  const newSecret: ResharableSecret = { points, sealed: oldSecret.sealed };
  const shareCount = resharing.clients.length;
  const holderSet = readHolderSet(tables, 'reshare_id', resharing.reshareId);
  const systemKeyMacs = new Map(
    tables
      .rows('SELECT place, marks FROM mark WHERE reshare_id = ?', resharing.reshareId)
      .map(([shareIndex, bytes]) => [Number(shareIndex), bytes as Uint8Array]),
  );
  const backupId = resharedBackupId(resharing.threshold, shareCount, newSecret);
  const newDeliveries = resharing.clients.map((clientId, index) => {
    const deliveryId = newId(server);
    const header = {
      reshare_id: resharing.reshareId,
      backup_id: resharing.backupId,
      total: shareCount,
      index: index + 1,
      sealed: oldSecret.sealed,
    };
    const signatureFields = holderSet === undefined ? {} : { circle: holderSet, system_key: world.config.systemKey };
    const holderSubShares = contributions.map(({ sealed, ...contribution }) => {
      const systemKeyMac = systemKeyMacs
        .get(contribution.place)
        ?.subarray(index * systemKeyMacBytes, (index + 1) * systemKeyMacBytes);
      return { ...contribution, sealed: sealedSubShareAt(sealed, index), ...(systemKeyMac && { mark: systemKeyMac }) };
    });
    return {
      deliveryId,
      clientId,
      backupId,
      share: index + 1,
      shareUnderDiskKey: keys.encrypt(
        encodeSubShareBundle({ ...header, ...signatureFields, parts: holderSubShares }),
        deliveryId,
      ),
    };
  });
  const isStored = await tables.write(() => {
    if (queryReshares(tables, 'WHERE reshare_id = ?', resharing.reshareId)[0]?.nextId !== null) return false;
    records.addBackup(backupId, resharing.threshold, shareCount, now());
    for (const delivery of newDeliveries) records.add(delivery, now(), now() + stateTimeoutMs('PENDING'));
    runCommand(tables, 'dealing.add', backupId, newSecret.points, newSecret.sealed);
    runCommand(tables, 'reshare.deliver', backupId, resharing.reshareId);
    runCommand(tables, 'circle.deliver', backupId, resharing.reshareId);
    records.nameBackup(backupId, records.displayNames([resharing.backupId]).names?.[resharing.backupId] ?? '');
    runCommand(tables, 'part.deliver', resharing.reshareId);
    return true;
  });
  if (!isStored) return;
  startLiveDeliveries(server, { backupId });
  world.metrics.count('delivery_steps_total', { status: 'PENDING' }, shareCount);
  world.log.info('backup_shared', {
    backupId,
    threshold: resharing.threshold,
    clients: resharing.clients.join(' '),
    from: resharing.backupId,
  });
};

/**
 * Sums the commitments of the contributions. If that fails, it marks the contributions as rejected so that new ones are
 * needed, and returns undefined.
 */
const sumCommitments = async (
  { tables, world }: ServerContext,
  resharing: Reshare,
  contributions: readonly SubShare[],
) => {
  const points: Uint8Array[] = [];
  try {
    while (points.length < resharing.threshold) {
      points.push(combineCommitments(contributions, points.length));
      // Curve arithmetic is slow, so yield to other actors after each point.
      await delay(world.clock, 0);
    }
    return concatBytes(...points);
  } catch {
    // The holders sent points that cannot be combined. The progress report lists their contributions as refused.
    await tables.write(() => runCommand(tables, 'part.refuse', resharing.reshareId));
    return undefined;
  }
};

/** Returns the first `threshold` valid contributions, because every new holder must combine the same ones. */
const readValidContributions = (tables: Tables, { backupId, reshareId }: Reshare): readonly SubShare[] =>
  tables
    .rows(
      'SELECT place, client_id, points, sealed FROM part WHERE reshare_id = ? AND sealed IS NOT NULL ORDER BY rowid LIMIT ?',
      reshareId,
      readThreshold(tables, backupId),
    )
    .map(([place, client_id, points, sealed]) => ({ place, client_id, points, sealed }) as SubShare);

/** Returns one new holder's part of a contribution, whose parts are stored concatenated. */
const sealedSubShareAt = (sealed: Uint8Array, index: number): Uint8Array =>
  sealed.subarray(index * sealedSubShareBytes, (index + 1) * sealedSubShareBytes);

/** Ends a resharing and retires the old backup, once the new holders have confirmed their shares. */
const retireIfConfirmed = async (server: ServerContext, resharing: Reshare, nextId: string): Promise<void> => {
  const { tables, world } = server;
  // Count the confirmed deliveries and the total. Removed holders will never confirm, so they are not waited for.
  const sql = `SELECT count(*) FILTER (WHERE status = 'CONFIRMED'), count(*) FROM delivery
    WHERE backup_id = ? AND (status = 'CONFIRMED' OR client_id IN (SELECT client_id FROM client WHERE public_key <> x''))`;
  const isRetired = await tables.write(() => {
    const [confirmedCount = 0, totalCount = 0] = (tables.row(sql, nextId) ?? []).map(Number);
    const isRunning = queryReshares(tables, 'WHERE reshare_id = ?', resharing.reshareId).length > 0;
    if (!isRunning || confirmedCount < totalCount) return false;
    // A holder may have been removed, or lost a key, since confirming.
    if (countUsableShares(server, nextId).usable < resharing.threshold) return false;
    deleteReshare(server, resharing);
    retireBackup(server, resharing.backupId, nextId);
    recordEvent(server, { did: 'replaced', backup_id: resharing.backupId, who: 'validators', more: `by ${nextId}` });
    return true;
  });
  if (isRetired) world.log.info('backup_replaced', { backupId: resharing.backupId, next: nextId });
};
