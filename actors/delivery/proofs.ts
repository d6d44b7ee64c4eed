/**
 * Proofs of possession: checks that holders can still read the shares they have confirmed. The server does not keep a
 * confirmed share, only the data to verify its proof (docs/wire.md). On request, a holder recomputes the proof from its
 * share file.
 *
 * A delivery is confirmed by a proof that the share was read, not by a mere acknowledgement. The server then deletes
 * its copy, so a holder that lied or failed would otherwise be noticed only when the secret is needed. Trade-off: the
 * server stores a digest with which it checks the proof.
 */
import { DeliveryError } from '../../protocol/delivery/limits.ts';
import type { DeliveryRecord } from '../../protocol/delivery/verbs.ts';
import type { VerbReply, VerbRequest } from '../../protocol/verbs.ts';
import { recordEvent } from './auditLog.ts';
import { retirementReason } from './resharing.ts';
import type { ServerContext } from './serverContext.ts';
import { runCommand } from './storage/commands.ts';
import { type Delivery, overdueCondition, proofOverdueMs, toDeliveryRecord } from './storage/records.ts';

/**
 * Requests new proofs from the holders. If an earlier request is still outstanding, its timestamp is kept.
 * @throws DeliveryError
 */
export const requestProofs = async (
  server: ServerContext,
  { backup_id: backupId = '', by: operator }: VerbRequest<'delivery.verify'>,
): Promise<VerbReply<'delivery.verify'>> => {
  const { now, records, tables } = server;
  if (backupId !== '' && !records.hasBackup(backupId))
    throw new DeliveryError('BACKUP_UNKNOWN', `there is no backup ${backupId}`);
  // An empty backup ID selects all secrets. Retired secrets and removed holders, whose key is empty, are left out.
  const activeDeliveryCondition = `? IN ('', backup_id) AND backup_id NOT IN (SELECT backup_id FROM retired)
    AND client_id IN (SELECT client_id FROM client WHERE public_key <> x'')`;
  const countDeliveries = (statusCondition: string): number =>
    Number(
      tables.row(
        `SELECT count(*) FROM delivery WHERE ${statusCondition} AND ${activeDeliveryCondition}`,
        backupId,
      )?.[0],
    );
  await tables.write(() => {
    runCommand(tables, 'proof.ask', now(), backupId);
    recordEvent(server, { did: 'proofs asked', backup_id: backupId, who: operator });
  });
  return { asked: countDeliveries("status = 'CONFIRMED'"), waiting: countDeliveries("status <> 'CONFIRMED'") };
};

/**
 * Records that a holder has just proved that it still has its share. Call it inside `tables.write`.
 * @throws DeliveryError if the share is no longer needed
 */
export const recordProof = (server: ServerContext, { backupId, clientId, number }: Delivery): void => {
  const retiredReason = retirementReason(server, backupId);
  if (retiredReason !== undefined) throw new DeliveryError('WRONG_STATE', `${retiredReason}; delete this share`);
  runCommand(server.tables, 'proof.keep', number, server.now());
  recordEvent(server, { did: 'proven', backup_id: backupId, client_id: clientId, who: clientId });
};

export const countOverdueProofs = ({ now, tables }: ServerContext): number =>
  Number(tables.row(`SELECT count(*) FROM proof WHERE ${overdueCondition}`, now() - proofOverdueMs)?.[0]);

/** Returns the operator's view of a delivery. */
export const toListEntry = (server: ServerContext, delivery: Delivery): DeliveryRecord => {
  const { tables } = server;
  const [proofRequestedAt, provenAt] =
    tables.row('SELECT asked_at, proven_at FROM proof WHERE delivery = ?', delivery.number) ?? [];
  return {
    ...toDeliveryRecord(delivery),
    ...(typeof proofRequestedAt === 'number' ? { asked_at: proofRequestedAt } : {}),
    ...(typeof provenAt === 'number' ? { proven_at: provenAt } : {}),
    ...(retirementReason(server, delivery.backupId) === undefined ? {} : { is_replaced: true }),
  };
};
