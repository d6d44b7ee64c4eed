/**
 * Applies the deletions of shares in the current database to an older copy of it. In the SQL, a `backup` is a secret.
 *
 * A share is erased only if the current database shows that it was confirmed or replaced. Its mere absence proves
 * nothing, because that database may have been lost or restored.
 */
import type { SqlValue, Tables } from '../../../storage/store.ts';
import { runCommand } from './commands.ts';

/** Batching keeps the node responsive. */
const deliveriesPerTransactionMax = 200;
const progressColumns = 'status, delivered_at, confirmed_at, retry_count, last_error, due_at, sealed_at, proof';

/** Copies a confirmation with its history, so that a restore does not wait for the erased share. */
const copyConfirmation = (current: Tables, copy: Tables, number: SqlValue, deliveryId: SqlValue): number => {
  const sql = `SELECT number, ${progressColumns} FROM delivery WHERE delivery_id = ? AND status = 'CONFIRMED'`;
  const [currentNumber, ...progress] = current.row(sql, deliveryId) ?? [];
  if (currentNumber === undefined) return 0;
  copy.change('DELETE FROM history WHERE delivery = ?', number);
  const historySql = 'SELECT at, status, retry_count, error FROM history WHERE delivery = ? ORDER BY rowid';
  for (const step of current.rows(historySql, currentNumber)) runCommand(copy, 'delivery.step', number, ...step);
  const evidence = current.row('SELECT at FROM evidence WHERE delivery = ?', currentNumber);
  if (evidence !== undefined) runCommand(copy, 'evidence.put', number, ...evidence);
  return copy.change(
    `UPDATE delivery SET (${progressColumns}) = (${progress.map(() => '?').join()}), kept_share = NULL,
      encrypted_share = NULL WHERE number = ?`,
    ...progress,
    number,
  );
};

/** Deletes the uncollected shares of replaced secrets, and what remains of resharings and uploads that have ended. */
const eraseAbandoned = (current: Tables, copy: Tables): number => {
  let count = copy.change('DELETE FROM arriving');
  for (const [backupId = '', at = 0, nextId] of current.rows('SELECT backup_id, at, next_id FROM retired')) {
    count += runCommand(copy, 'delivery.forget', backupId);
    // Without its uncollected shares, a cancelled resharing would look complete, and would replace the old shares.
    if (nextId === null && copy.change('DELETE FROM reshare WHERE next_id = ?', backupId) > 0)
      count += runCommand(copy, 'backup.retire', backupId, at, null);
  }
  const contributedSql =
    'SELECT DISTINCT reshare_id, backup_id FROM part JOIN reshare USING (reshare_id) WHERE length(sealed) > 0';
  const hasEndedSql =
    'SELECT 1 FROM backup WHERE backup_id = ? AND NOT EXISTS (SELECT 1 FROM reshare WHERE reshare_id = ?)';
  for (const [reshareId = '', backupId = ''] of copy.rows(contributedSql))
    if (current.row(hasEndedSql, backupId, reshareId)) count += runCommand(copy, 'part.end', reshareId);
  return count;
};

/** Returns whether the copy has changed. */
export const eraseDeletedShares = async (current: Tables, copy: Tables): Promise<boolean> => {
  const unconfirmed = copy.rows("SELECT number, delivery_id FROM delivery WHERE status <> 'CONFIRMED'");
  let count = 0;
  for (let start = 0; start < unconfirmed.length; start += deliveriesPerTransactionMax)
    await copy.write(() => {
      for (const [number = 0, deliveryId = ''] of unconfirmed.slice(start, start + deliveriesPerTransactionMax))
        count += copyConfirmation(current, copy, number, deliveryId);
    });
  count += await copy.write(() => eraseAbandoned(current, copy));
  return count > 0;
};
