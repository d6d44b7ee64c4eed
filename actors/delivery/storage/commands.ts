/**
 * The named SQL statements that change the database of secret shares, in which a `backup` is a split secret and a
 * `client` is the holder of a share. Validators replicate a change by logging the command's name and values, never SQL.
 * A change that needs an administrator carries their signature, which every validator verifies again.
 */

import { toBase64 } from '../../../protocol/bytes.ts';
import { equalBytes } from '../../../protocol/crypto.ts';
import { DeliveryError } from '../../../protocol/delivery/limits.ts';
import { findApprovingAdmin } from '../../../protocol/delivery/signed.ts';
import type { CommandChecks, Commands } from '../../../storage/replicatedTables/commands.ts';
import type { SqlValue, Tables } from '../../../storage/store.ts';
import { additionalTables } from './schema.ts';

/**
 * Each command has a signature with one letter per value: `t` for text, `i` for an integer, `b` for bytes and `*` for
 * any type. A question mark marks a nullable value. The names are stored in the log, so they must never change.
 */
const commands = {
  'backup.add': ['tiii', 'INSERT INTO backup VALUES (?, ?, ?, ?)'],
  'backup.retire': ['tit?', 'INSERT INTO retired VALUES (?, ?, ?)'],
  'backup.name': ['tt', 'INSERT OR REPLACE INTO name (backup_id, name) VALUES (?, ?)'],
  'backup.unname': ['t', 'DELETE FROM name WHERE backup_id = ?'],
  'client.put': ['tbi', 'REPLACE INTO client VALUES (?, ?, ?)'],
  'client.remove': ['it', "UPDATE client SET public_key = x'', registered_at = ? WHERE client_id = ?"],
  'client.sign': [
    'tbbbbt?ti',
    'INSERT OR REPLACE INTO signed_key (client_id, public_key, replaced, challenge, signature, admin_proof, admin, generation) VALUES (?, ?, ?, ?, ?, ?, ?, ?)',
  ],
  'client.unsign': ['t', 'DELETE FROM signed_key WHERE client_id = ?'],
  'delivery.add': [
    'tttiiib',
    "INSERT INTO delivery (delivery_id, client_id, backup_id, share, status, created_at, retry_count, last_error, due_at, kept_share) VALUES (?, ?, ?, ?, 'PENDING', ?, 0, '', ?, ?)",
  ],
  'delivery.addSealed': [
    'tttiiibi',
    "INSERT INTO delivery (delivery_id, client_id, backup_id, share, status, created_at, retry_count, last_error, due_at, encrypted_share, sealed_at) VALUES (?, ?, ?, ?, 'PENDING', ?, 0, '', ?, ?, ?)",
  ],
  // Writes the first row of a delivery's history. `delivery.step` writes the later ones.
  'delivery.begin': [
    'it',
    "INSERT INTO history SELECT number, ?, 'PENDING', 0, '' FROM delivery WHERE delivery_id = ?",
  ],
  'delivery.move': [
    'titii',
    'UPDATE delivery SET status = ?, retry_count = ?, last_error = ?, due_at = ? WHERE number = ?',
  ],
  'delivery.send': [
    'titiibib?i',
    'UPDATE delivery SET status = ?, retry_count = ?, last_error = ?, due_at = ?, delivered_at = ?, encrypted_share = ?, sealed_at = ?, proof = ? WHERE number = ?',
  ],
  'delivery.confirm': [
    'titiib?b?i',
    'UPDATE delivery SET status = ?, retry_count = ?, last_error = ?, due_at = ?, confirmed_at = ?, kept_share = ?, encrypted_share = ? WHERE number = ?',
  ],
  'delivery.step': ['iitit', 'INSERT INTO history VALUES (?, ?, ?, ?, ?)'],
  'delivery.setProof': ['bi', 'UPDATE delivery SET proof = ? WHERE number = ?'],
  // Extends the expiry of a delivery's current state.
  'delivery.keep': ['ii', 'UPDATE delivery SET due_at = ? WHERE number = ?'],
  // Replaces the copy of a share that is encrypted with the validators' own key.
  'delivery.keepShare': ['bi', 'UPDATE delivery SET kept_share = ? WHERE number = ?'],
  'delivery.reseal': [
    'bii',
    'UPDATE delivery SET encrypted_share = ?, sealed_at = ?, kept_share = NULL WHERE number = ?',
  ],
  'delivery.forget': ['t', "DELETE FROM delivery WHERE backup_id = ? AND status <> 'CONFIRMED'"],
  'delivery.delete': ['i', 'DELETE FROM delivery WHERE number = ?'],
  // The `sealing` table holds the key for which a share was encrypted, and the data that verifies its confirmation.
  'sealing.put': ['tbbb', 'REPLACE INTO sealing VALUES (?, ?, ?, ?)'],
  'manifest.add': ['tt', 'INSERT INTO manifest VALUES (?, ?)'],
  // The `dealing` table holds each encrypted secret and the commitments that verify its shares.
  'dealing.add': ['tbb', 'INSERT INTO dealing VALUES (?, ?, ?)'],
  'dealing.forget': ['t', 'DELETE FROM dealing WHERE backup_id = ?'],
  // The `arriving` table holds the parts of incomplete uploads.
  'arriving.put': ['tibi', 'REPLACE INTO arriving VALUES (?, ?, ?, ?)'],
  'arriving.end': ['t', 'DELETE FROM arriving WHERE backup_id = ?'],
  'arriving.trim': ['i', 'DELETE FROM arriving WHERE backup_id IN (SELECT backup_id FROM arriving WHERE at < ?)'],
  // A resharing gives a secret new shares for new holders. `next_id` is the backup ID of those shares.
  'reshare.begin': ['ttit', 'INSERT INTO reshare VALUES (?, ?, ?, ?, NULL)'],
  'reshare.deliver': ['tt', 'UPDATE reshare SET next_id = ? WHERE reshare_id = ?'],
  'reshare.end': ['t', 'DELETE FROM reshare WHERE reshare_id = ?'],
  // The `circle` table holds the signed list of new holders for each resharing.
  'circle.put': ['tt', 'REPLACE INTO circle VALUES (?, NULL, ?)'],
  'circle.deliver': ['tt', 'UPDATE circle SET next_id = ? WHERE reshare_id = ?'],
  // The `part` table holds the old holders' contributions to a resharing. A null `sealed` marks a rejected one.
  'part.put': [
    'titbb?',
    'INSERT INTO part VALUES (?, ?, ?, ?, ?) ON CONFLICT DO UPDATE SET points = excluded.points, sealed = excluded.sealed WHERE sealed IS NULL',
  ],
  // Erases the sub-shares once they have been bundled for the new holders.
  'part.deliver': ['t', "UPDATE part SET sealed = x'' WHERE reshare_id = ? AND sealed IS NOT NULL"],
  'part.refuse': ['t', 'UPDATE part SET sealed = NULL WHERE reshare_id = ?'],
  'part.end': ['t', 'DELETE FROM part WHERE reshare_id = ?'],
  // The `mark` table holds the MACs that tell new holders which system key to trust.
  'mark.put': ['tib', 'REPLACE INTO mark VALUES (?, ?, ?)'],
  'mark.end': ['t', 'DELETE FROM mark WHERE reshare_id = ?'],
  // Asks the holders of one secret, or of all, to prove that they still have their shares.
  'proof.ask': [
    'it',
    "INSERT INTO proof (delivery, asked_at) SELECT number, ? FROM delivery WHERE status = 'CONFIRMED' AND ? IN ('', backup_id) AND backup_id NOT IN (SELECT backup_id FROM retired) AND client_id IN (SELECT client_id FROM client WHERE public_key <> x'') ON CONFLICT DO UPDATE SET asked_at = excluded.asked_at WHERE asked_at IS NULL OR proven_at >= asked_at",
  ],
  // Records when a holder last proved that it still has its share.
  'proof.keep': [
    'ii',
    'INSERT INTO proof VALUES (?, NULL, ?) ON CONFLICT DO UPDATE SET proven_at = excluded.proven_at',
  ],
  // Cancels the outstanding proof requests to a client.
  'proof.unask': [
    't',
    'UPDATE proof SET asked_at = NULL WHERE delivery IN (SELECT number FROM delivery WHERE client_id = ?)',
  ],
  'proof.forget': ['t', 'DELETE FROM proof WHERE delivery IN (SELECT number FROM delivery WHERE backup_id = ?)'],
  // Records that a holder has proved that it knows the value of a reshared share.
  'evidence.put': ['ii', 'REPLACE INTO evidence VALUES (?, ?)'],
  // The `event` table is the audit log. `did` is the action, and `more` has its details.
  'event.add': [
    'ittttt',
    'INSERT OR REPLACE INTO event (at, did, client_id, backup_id, who, more) VALUES (?, ?, ?, ?, ?, ?)',
  ],
  'event.trimHolders': ['i', 'DELETE FROM event WHERE at <= ? AND who = client_id'],
  // Deletes operators' old audit events.
  'event.trimPeople': ['i', 'DELETE FROM event WHERE at <= ? AND who <> client_id'],
  'meta.add': ['t*', 'INSERT INTO meta VALUES (?, ?)'],
  'meta.diskKey': ['b', "INSERT INTO meta VALUES ('disk_key', ?)"],
  'meta.generation': ['i', "INSERT OR IGNORE INTO meta VALUES ('generation', ?)"],
  'meta.remove': ['t', 'DELETE FROM meta WHERE name = ?'],
  'serverKey.add': ['bbii', 'INSERT INTO server_key VALUES (?, ?, ?, ?)'],
  'serverKey.keep': ['bb', 'UPDATE server_key SET seed = ? WHERE public_key = ?'],
  'serverKey.trim': ['i', 'DELETE FROM server_key WHERE until < ?'],
  'repair.confirmed': ['', "UPDATE delivery SET kept_share = NULL, encrypted_share = NULL WHERE status = 'CONFIRMED'"],
  'repair.history': ['', 'DELETE FROM history WHERE delivery NOT IN (SELECT number FROM delivery)'],
  'repair.tally': ['', 'UPDATE tally SET count = (SELECT count(*) FROM delivery WHERE delivery.status = tally.status)'],
} as const satisfies Commands['commands'];

export type CommandName = keyof typeof commands;

/** One command `table.<name>` for each `CREATE TABLE IF NOT EXISTS <name>` statement. */
const createTableCommands: Commands['commands'] = Object.fromEntries(
  additionalTables.map((sql) => [`table.${/EXISTS (\w+)/.exec(sql)?.[1]}`, ['', sql]]),
);

/**
 * Runs a command. All changes to the tables must go through this function, because replicas accept only known commands.
 * Call it inside `tables.write`.
 */
export const runCommand = (
  tables: Pick<Tables, 'change'>,
  name: CommandName,
  ...sqlValues: readonly SqlValue[]
): number => tables.change(commands[name][1], ...sqlValues);

/**
 * Returns the checks that each replica applies to logged commands. Replacing a known client's key requires an
 * administrator's signature, but registering a new name does not.
 */
const createCommandChecks = (cluster: string, systemKey: string): CommandChecks => {
  const rejectUnsignedKey = (name: SqlValue | undefined): never => {
    throw new DeliveryError('APPROVAL_NEEDED', `no administrator has signed the key of '${name}'`);
  };
  const isSigned = (tables: Tables, clientId: string, publicKey: Uint8Array): boolean => {
    const sql = `SELECT replaced, challenge, signature, admin_proof FROM signed_key WHERE client_id = ? AND public_key = ?`;
    const [replaced, challenge, signature, proof] = tables.row(sql, clientId, publicKey) ?? [];
    if (typeof proof !== 'string') return false;
    const encode = (cell: SqlValue | undefined): string => toBase64(cell as Uint8Array);
    const signedFields = { replaced: encode(replaced), challenge: encode(challenge), signature: encode(signature) };
    try {
      const approval = { ...signedFields, admin_proof: JSON.parse(proof) };
      return findApprovingAdmin({ cluster, systemKey }, { clientId, publicKey }, approval) !== undefined;
    } catch {
      // A malformed or invalid approval counts as no signature, so the command is rejected.
      return false;
    }
  };
  return {
    'client.put': (tables, [name = '', key, registeredAt]) => {
      const [storedKey] = tables.row('SELECT public_key FROM client WHERE client_id = ?', name) ?? [];
      const clientId = String(name);
      const publicKey = key as Uint8Array;
      const replacesKey = storedKey !== undefined && !equalBytes(storedKey as Uint8Array, publicKey);
      // A negative registration time marks a key that does not claim an administrator's approval.
      if (!replacesKey && Number(registeredAt) < 0) return undefined;
      return () => (isSigned(tables, clientId, publicKey) ? undefined : rejectUnsignedKey(name));
    },
  };
};

export const deliveryCommands = (cluster: string, systemKey: string): Commands => ({
  commands: { ...commands, ...createTableCommands },
  checks: createCommandChecks(cluster, systemKey),
});
