/**
 * Counts the shares that can still be relied on to recover a secret (a `backup`).
 *
 * A confirmation shows only that a holder once had its share. The share stops counting when the holder is removed, gets
 * a new key, as after the loss of a laptop, or leaves a proof request overdue. A new proof makes it count again.
 * An uncollected share is lost when its holder gets a new key, because only the old key opens it.
 */
import { deliveriesPerReplyMax, type ShareUsability } from '../../protocol/delivery/verbs.ts';
import type { ServerContext } from './serverContext.ts';
import { overdueCondition, proofOverdueMs } from './storage/records.ts';

/**
 * Selects the shares of current secrets, with the reason why each is lost, if it is. Key changes come from the audit
 * log, because the `client` table does not distinguish a new key from a new signature on the same key.
 */
const sharesSql = `
  WITH key_change AS (
    SELECT client_id, max(at) AS changed_at FROM event WHERE did IN ('key replaced', 'removed') GROUP BY client_id
  ), held AS (
    SELECT backup_id, client_id, status, CASE
      WHEN client.public_key = x'' THEN 'removed'
      WHEN status <> 'CONFIRMED' AND sealing.public_key <> client.public_key THEN 'key_replaced'
      WHEN changed_at > coalesce(proven_at, confirmed_at) THEN 'key_replaced'
      WHEN ${overdueCondition} THEN 'proof_overdue'
    END AS loss
    FROM delivery JOIN client USING (client_id) LEFT JOIN key_change USING (client_id)
      LEFT JOIN proof ON proof.delivery = number LEFT JOIN sealing USING (delivery_id)
    WHERE ? IN ('', backup_id) AND backup_id NOT IN (SELECT backup_id FROM retired)
  )`;
const usableCountSql = "count(*) FILTER (WHERE status = 'CONFIRMED' AND loss IS NULL)";

/** Selects the secrets that have lost a share, those closest to being unrecoverable first. */
const reshareDueSql = `${sharesSql}
  SELECT backup_id, threshold, total, ${usableCountSql} AS usable,
    json_group_array(json_object('client_id', client_id, 'reason', loss)) FILTER (WHERE loss IS NOT NULL)
  FROM held JOIN backup USING (backup_id) GROUP BY backup_id HAVING count(loss) > 0
  ORDER BY usable - threshold, backup_id LIMIT ${deliveriesPerReplyMax}`;

/** @param backupId the secret to examine. Default: all secrets. */
export const countUsableShares = ({ now, tables }: ServerContext, backupId = ''): ShareUsability => {
  const parameters = [now() - proofOverdueMs, backupId];
  return {
    usable: Number(tables.row(`${sharesSql} SELECT ${usableCountSql} FROM held`, ...parameters)?.[0]),
    reshare_due: tables.rows(reshareDueSql, ...parameters).map(([id, threshold, total, usable, lost]) => ({
      backup_id: String(id),
      threshold: Number(threshold),
      total: Number(total),
      usable: Number(usable),
      lost: JSON.parse(String(lost)),
    })),
  };
};
