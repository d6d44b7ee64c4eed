/**
 * The client registry of a delivery server: who may hold secret shares, with which key, and who has been removed. A
 * client that has received a share is called a holder, and a secret that was split into shares is called a backup.
 *
 * An administrator signs which key a holder has. The signature covers a challenge from the server, so it cannot be
 * replayed and does not depend on clocks. Trade-off: operators can still register new clients without that signature,
 * and give them shares of the operators' own secrets.
 *
 * An administrator handover invalidates everything that the former administrator signed. A signature asserts "this is
 * Bob's key", and that cannot be checked afterwards. Holders therefore keep their shares, but get no new ones until
 * their keys have been verified again. Keys approved before signatures were stored are attributed to the administrators
 * at the time of the upgrade, so that an upgrade alone does not lock holders out. Trade-off: every holder's key must be
 * verified again after a handover.
 */
import { fromBase64 } from '../../protocol/bytes.ts';
import { equalBytes } from '../../protocol/crypto.ts';
import { DeliveryError } from '../../protocol/delivery/limits.ts';
import type { Holder } from '../../protocol/delivery/verbs.ts';
import type { VerbReply, VerbRequest } from '../../protocol/verbs.ts';
import { recordEvent } from './auditLog.ts';
import { advanceReshares, retirementReason } from './resharing.ts';
import { isSignedByFormerAdmin, reportDelivery, type ServerContext, transitionDelivery } from './serverContext.ts';
import { runCommand } from './storage/commands.ts';
import { type Delivery, overdueCondition, proofOverdueMs, type RegisteredClient } from './storage/records.ts';

/**
 * Registers a client. Any operator may register a new name. Replacing a known client's key needs an administrator's
 * signature, because otherwise an operator could fetch other people's shares. Unconfirmed deliveries that were sealed
 * for the old key fail first, so that the client requests them again.
 * @throws CurveKeyError, DeliveryError, MembershipError
 */
export const registerClient = async (
  server: ServerContext,
  request: VerbRequest<'delivery.register'>,
): Promise<VerbReply<'delivery.register'>> => {
  const { curve, records, tables, world } = server;
  const { client_id: clientId, approval, by: operator } = request;
  const publicKey = fromBase64(request.public_key);
  // The key agreement throws if the key is not a point on the curve.
  curve.agree(new Uint8Array(32).fill(1), publicKey);
  const existingClient = records.findClient(clientId);
  const isSameKey = existingClient !== undefined && equalBytes(existingClient.publicKey, publicKey);
  if (existingClient !== undefined && !isSameKey) assertReplaceable(server, request, existingClient);
  if (existingClient === undefined && records.wasRemoved(clientId)) {
    const hint = 'an administrator can register that name again with --replace';
    if (approval === undefined || !request.replace)
      throw new DeliveryError(
        request.replace ? 'APPROVAL_NEEDED' : 'CLIENT_EXISTS',
        `'${clientId}' was removed; ${hint}`,
      );
  }
  const signedKey =
    approval && server.approvals.verify(approval, clientId, publicKey, existingClient?.publicKey ?? new Uint8Array());
  const hasCurrentApproval =
    existingClient?.isApproved === true &&
    !isSignedByFormerAdmin(server, existingClient) &&
    records.hasKeySignature(existingClient);
  if (isSameKey && (signedKey === undefined || hasCurrentApproval)) return { client_id: clientId };
  const keyAction = isSameKey ? 'key confirmed' : 'key replaced';
  const action = existingClient === undefined ? 'registered' : keyAction;
  // Each transaction marks one batch of unconfirmed deliveries as failed, and the last one also stores the key.
  for (;;) {
    const failedDeliveries: Delivery[] = [];
    const outcome = await tables.write(() => {
      if (!isKeyUnchanged(records.findClient(clientId), existingClient)) return 'conflict';
      const keyOwner = records.findOtherClientWithKey(publicKey, clientId);
      if (keyOwner !== undefined)
        throw new DeliveryError(
          'CLIENT_EXISTS',
          `${keyOwner} already uses this key; each holder needs a separate key`,
          {
            other: keyOwner,
          },
        );
      const unconfirmedDeliveries = isSameKey
        ? []
        : records.list({ clientId, status: 'DELIVERED' }, deliveriesPerTransactionMax);
      const reason = 'the client has another key now';
      failedDeliveries.push(
        ...unconfirmedDeliveries.map((delivery) =>
          transitionDelivery(server, delivery, { type: 'share.rejected', reason }),
        ),
      );
      if (unconfirmedDeliveries.length === deliveriesPerTransactionMax) return 'unfinished';
      records.putClient({ clientId, publicKey, isApproved: signedKey !== undefined }, server.now());
      if (signedKey !== undefined) records.putSignedKey(signedKey);
      recordEvent(server, {
        did: action,
        client_id: clientId,
        who: operator,
        more: signedKey === undefined ? '' : `signed by ${signedKey.admin}`,
      });
      return 'stored';
    });
    for (const delivery of failedDeliveries) reportDelivery(server, delivery);
    // Another request has registered this client in the meantime, so start again.
    if (outcome === 'conflict') return registerClient(server, request);
    if (outcome === 'stored') break;
  }
  const loggedAction = { registered: 'new client', 'key confirmed': 'key approved', 'key replaced': action }[action];
  world.log.info('audit', {
    verb: 'delivery.register',
    by: operator,
    about: clientId,
    did: loggedAction,
    admin: signedKey?.admin,
  });
  if (action !== 'key replaced') return { client_id: clientId };
  return { client_id: clientId, ...listAffectedBackups(server, clientId) };
};

/** Lists the backups whose share a client with a new key has confirmed, and those whose share it can no longer open. */
const listAffectedBackups = (server: ServerContext, clientId: string) => {
  const held = listClientBackups(server, clientId, 'CONFIRMED');
  const sql = `SELECT backup_id FROM delivery JOIN sealing USING (delivery_id) JOIN client USING (client_id)
    WHERE client_id = ? AND status <> 'CONFIRMED' AND sealing.public_key <> client.public_key`;
  const undeliverable = server.tables.rows(sql, clientId).map(([backupId]) => String(backupId));
  return {
    ...(held.length > 0 && { held }),
    ...(undeliverable.length > 0 && { undeliverable }),
    ...server.records.displayNames([...held, ...undeliverable]),
  };
};

/** Lists the active backups for which a client has a delivery with the given status. */
const listClientBackups = (server: ServerContext, clientId: string, status: 'CONFIRMED' | 'FAILED'): string[] =>
  server.records
    .list({ clientId, status })
    .map(({ backupId }) => backupId)
    .filter((backupId) => retirementReason(server, backupId) === undefined);

/**
 * Throws unless the client's key may be replaced, which requires an administrator's signature and `--replace`. The flag
 * is not needed if the old key was never approved and has no deliveries.
 */
const assertReplaceable = (
  { records }: ServerContext,
  request: VerbRequest<'delivery.register'>,
  existingClient: RegisteredClient,
): void => {
  const { approval, client_id: clientId, replace = false } = request;
  const canReplaceWithoutFlag =
    approval !== undefined && !existingClient.isApproved && records.list({ clientId }, 1).length === 0;
  if (!replace && !canReplaceWithoutFlag)
    throw new DeliveryError(
      'CLIENT_EXISTS',
      `'${clientId}' is registered with another key; use --replace to change the key`,
    );
  if (approval === undefined)
    throw new DeliveryError(
      'APPROVAL_NEEDED',
      `an administrator must sign the new key for '${clientId}'; run 'isochron delivery register' on the machine that has keys/admin.nk`,
    );
};

/** Whether a client has the same key as at an earlier read, or is still not registered. */
const isKeyUnchanged = (
  currentClient: RegisteredClient | undefined,
  existingClient: RegisteredClient | undefined,
): boolean =>
  currentClient === existingClient ||
  (currentClient !== undefined &&
    existingClient !== undefined &&
    equalBytes(currentClient.publicKey, existingClient.publicKey));

/** Maximum number of deliveries marked as failed in one transaction. The limit keeps the node responsive. */
const deliveriesPerTransactionMax = 200;

// ── Removing and listing clients ──

/**
 * Removes a client and cancels its unfinished deliveries. The reply lists the secrets whose share the client has
 * confirmed (`held`), and those whose share it has not (`waiting`).
 */
export const removeClient = async (
  server: ServerContext,
  { by: operator, client_id: clientId }: VerbRequest<'delivery.remove'>,
): Promise<VerbReply<'delivery.remove'>> => {
  const { now, records, tables } = server;
  const reply = await tables.write(() => {
    if (records.findClient(clientId) === undefined && !records.wasRemoved(clientId))
      throw new DeliveryError('CLIENT_UNKNOWN', `no client is registered as '${clientId}'`);
    const reason = 'the client was removed';
    for (const status of ['PENDING', 'DELIVERED'] as const)
      for (const delivery of records.list({ clientId, status }))
        transitionDelivery(server, delivery, { type: 'delivery.cancelled', reason });
    if (!records.wasRemoved(clientId)) records.removeClient(clientId, now());
    recordEvent(server, { did: 'removed', client_id: clientId, who: operator });
    // Cancel any outstanding proof requests to this client.
    runCommand(tables, 'proof.unask', clientId);
    const heldBackupIds = listClientBackups(server, clientId, 'CONFIRMED');
    const undeliveredBackupIds = listClientBackups(server, clientId, 'FAILED');
    return {
      client_id: clientId,
      held: heldBackupIds,
      waiting: undeliveredBackupIds,
      ...records.displayNames([...heldBackupIds, ...undeliveredBackupIds]),
    };
  });
  // A resharing may have been waiting only for the removed client's confirmation, so it may now be able to finish.
  await advanceReshares(server);
  return reply;
};

/** Decodes a `client` row: an empty key marks a removed client, and a negative registration time an unapproved key. */
const toHolderState = (
  keyLength: number,
  registeredAt: number,
  isApprovedByFormerAdmin: boolean,
): Pick<Holder, 'state' | 'is_former'> => {
  if (keyLength === 0) return { state: 'removed' };
  if (registeredAt < 0) return { state: 'registered' };
  return isApprovedByFormerAdmin ? { state: 'registered', is_former: true } : { state: 'approved' };
};

const pageSize = 500;

/**
 * Selects one page of clients. The last four columns are the numbers of confirmed shares, of shares still stored here
 * and of overdue proofs, and the time of the client's latest activity.
 */
const holdersSql = `
  SELECT client.client_id, registered_at, length(client.public_key), admin,
    coalesce(generation, (SELECT value FROM meta WHERE name = 'generation'), 0),
    count(*) FILTER (WHERE status = 'CONFIRMED' AND backup_id NOT IN (SELECT backup_id FROM retired)),
    count(coalesce(kept_share, encrypted_share)), count(*) FILTER (WHERE ${overdueCondition}),
    max(coalesce(proven_at, confirmed_at, delivered_at))
  FROM client LEFT JOIN signed_key ON signed_key.client_id = client.client_id
    LEFT JOIN delivery ON delivery.client_id = client.client_id LEFT JOIN proof ON proof.delivery = number
  WHERE client.client_id > ? GROUP BY client.client_id ORDER BY client.client_id LIMIT ${pageSize}`;

/** Returns one page of all clients, sorted by name. The reply's `next` is the `after` of the following page. */
export const listHolders = (
  { approvals, now, tables }: ServerContext,
  { after = '' }: VerbRequest<'delivery.holders'>,
): VerbReply<'delivery.holders'> => {
  const holders = tables
    .rows(holdersSql, now() - proofOverdueMs, after)
    .map(([name, registeredAt, keyLength, admin, generation, ...counts]): Holder => {
      const [heldShareCount = 0, undeliveredCount = 0, overdueProofCount = 0, lastSeenAtMs] = counts.map(Number);
      return {
        client_id: String(name),
        since: Math.abs(Number(registeredAt)),
        held: heldShareCount,
        waiting: undeliveredCount,
        overdue: overdueProofCount,
        ...toHolderState(Number(keyLength), Number(registeredAt), Number(generation) < approvals.generation),
        ...(typeof admin === 'string' ? { admin } : {}),
        ...(lastSeenAtMs ? { seen_at: lastSeenAtMs } : {}),
      };
    });
  const lastClientId = holders.length === pageSize ? holders.at(-1)?.client_id : undefined;
  return { holders, ...(lastClientId === undefined ? {} : { next: lastClientId }) };
};
