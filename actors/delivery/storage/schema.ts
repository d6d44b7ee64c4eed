/**
 * The SQLite schema in which validators track secret sharing. A secret (`backup`) is split into shares, each share goes
 * to one holder (`client`), and a `delivery` follows that share until its holder has confirmed it. A resharing gives a
 * secret new shares for a new list of holders. "Sealed" means encrypted for one recipient, and the disk key is the key
 * with which validators encrypt stored data. Times are in Unix ms.
 *
 * The database is `nodes/<name>/delivery.sqlite`, with `user_version` 1. Release 0.1 did not have it. The entries
 * `delivery.used` and `delivery.kept` of the node's store are true once the file exists and has a key.
 *
 * The names of the database's backup files may end in `-before-restore` or `-lost-elsewhere`. A file
 * `former-<time>.key` next to them is a previous key-exchange key (`kex.key`) of the validator, which is retained until
 * everything that it decrypts has been re-encrypted.
 */
export const deliveryTablesName = 'delivery';

/**
 * The schema migrations, one per version. A released migration never changes.
 *
 * - `client`: the holders. A negative `registered_at` marks a key that no administrator has signed, and an empty
 *   `public_key` marks a removed holder.
 * - `backup`: the secrets. Any `threshold` of the `total` shares recover one.
 * - `delivery`: one row per share. `number` is the row ID, `share` the share's index, and `due_at` the deadline of its
 *   status. `kept_share` is the share under the disk key, and `encrypted_share` is the share sealed for its holder.
 *   `proof` is what the holder must return.
 * - `history`: every status that a delivery has had. `tally`: the number of deliveries in each status.
 * - `server_key`: the keys that sign replies. `seed` is the private key, encrypted with the disk key.
 * - `meta`: named values.
 *   - `disk_key.<public key>`: the disk key, sealed for one validator's key-exchange key.
 *   - `former_disk_key`: the previous disk key, while it is being rotated.
 *   - `generation`: the administrator generation to which keys approved before `signed_key` existed are attributed.
 *   - `log_at`: the last entry of the replicated log that was applied, if validators replicate the database.
 *   - `log_bypassed`: written up to 0.10, and migrated by `storage/replicatedTables/legacyDirectWrites.ts`.
 *   - `log_position`: that number, the number of entries, and each term with its first entry. It is optional, and valid
 *     only together with the same `log_at`.
 */
export const deliverySchema: readonly string[] = [
  `
  CREATE TABLE client (
    client_id TEXT PRIMARY KEY, public_key BLOB NOT NULL, registered_at INTEGER NOT NULL
  ) WITHOUT ROWID;
  CREATE TABLE backup (
    backup_id TEXT PRIMARY KEY, threshold INTEGER NOT NULL, total INTEGER NOT NULL, created_at INTEGER NOT NULL
  ) WITHOUT ROWID;
  CREATE TABLE delivery (
    number INTEGER PRIMARY KEY AUTOINCREMENT,
    delivery_id TEXT NOT NULL, client_id TEXT NOT NULL, backup_id TEXT NOT NULL, share INTEGER NOT NULL,
    status TEXT NOT NULL, created_at INTEGER NOT NULL, delivered_at INTEGER, confirmed_at INTEGER,
    retry_count INTEGER NOT NULL, last_error TEXT NOT NULL, due_at INTEGER NOT NULL,
    kept_share BLOB, encrypted_share BLOB, sealed_at INTEGER, proof BLOB
  );
  CREATE UNIQUE INDEX delivery_by_id ON delivery (delivery_id);
  CREATE UNIQUE INDEX delivery_by_backup ON delivery (backup_id, client_id);
  CREATE INDEX delivery_by_client ON delivery (client_id);
  CREATE INDEX delivery_by_status ON delivery (status);
  CREATE INDEX delivery_by_due ON delivery (due_at);
  CREATE TABLE history (
    delivery INTEGER NOT NULL, at INTEGER NOT NULL, status TEXT NOT NULL, retry_count INTEGER NOT NULL, error TEXT NOT NULL
  );
  CREATE INDEX history_by_delivery ON history (delivery);
  CREATE TABLE tally (status TEXT PRIMARY KEY, count INTEGER NOT NULL) WITHOUT ROWID;
  INSERT INTO tally VALUES ('PENDING', 0), ('DELIVERED', 0), ('CONFIRMED', 0), ('FAILED', 0);
  CREATE TRIGGER delivery_added AFTER INSERT ON delivery BEGIN
    UPDATE tally SET count = count + 1 WHERE status = new.status;
  END;
  CREATE TRIGGER delivery_moved AFTER UPDATE OF status ON delivery WHEN old.status <> new.status BEGIN
    UPDATE tally SET count = count - 1 WHERE status = old.status;
    UPDATE tally SET count = count + 1 WHERE status = new.status;
  END;
  CREATE TRIGGER delivery_deleted AFTER DELETE ON delivery BEGIN
    UPDATE tally SET count = count - 1 WHERE status = old.status;
    DELETE FROM history WHERE delivery = old.number;
  END;
  CREATE TABLE server_key (
    public_key BLOB PRIMARY KEY, seed BLOB NOT NULL, since INTEGER NOT NULL, until INTEGER NOT NULL
  ) WITHOUT ROWID;
  CREATE TABLE meta (name TEXT PRIMARY KEY, value BLOB NOT NULL) WITHOUT ROWID;
  `,
];

/**
 * Tables added in 0.3 and 0.4. They are not part of the schema version, and are created if they are missing.
 * A `place` is the index of a share, and an `envelope` is signed JSON.
 */
export const additionalTables: readonly string[] = [
  // Each secret's public commitments (`points`), which verify new shares, and the encrypted secret (`sealed`).
  'CREATE TABLE IF NOT EXISTS dealing (backup_id TEXT PRIMARY KEY, points BLOB NOT NULL, sealed BLOB NOT NULL)',
  // Resharings in progress. `clients` lists the new holders, and `next_id` is the backup ID of the new shares.
  `CREATE TABLE IF NOT EXISTS reshare (
    backup_id TEXT PRIMARY KEY, reshare_id TEXT NOT NULL, threshold INTEGER NOT NULL, clients TEXT NOT NULL, next_id TEXT
  )`,
  // Each old holder's own share, split and sealed for the new holders. A row without `sealed` was rejected.
  `CREATE TABLE IF NOT EXISTS part (
    reshare_id TEXT NOT NULL, place INTEGER NOT NULL, client_id TEXT NOT NULL, points BLOB NOT NULL, sealed BLOB,
    PRIMARY KEY (reshare_id, place)
  )`,
  // Secrets that were replaced by the backup `next_id`, or cancelled if it is null.
  'CREATE TABLE IF NOT EXISTS retired (backup_id TEXT PRIMARY KEY, at INTEGER NOT NULL, next_id TEXT)',
  // When a holder was last asked to prove that it still has its share, and when it last did.
  'CREATE TABLE IF NOT EXISTS proof (delivery INTEGER PRIMARY KEY, asked_at INTEGER, proven_at INTEGER)',
  // Shares that were sealed before they were stored, and have no `kept_share`: the holder's key, the digest that
  // verifies the confirmation, and the proof (`origin`) of which system key the secret's owner trusts.
  `CREATE TABLE IF NOT EXISTS sealing (
    delivery_id TEXT PRIMARY KEY, public_key BLOB NOT NULL, digest BLOB NOT NULL, origin BLOB NOT NULL
  )`,
  // The owner's signed description of each secret's shares. It is empty if a validator split the secret itself.
  'CREATE TABLE IF NOT EXISTS manifest (backup_id TEXT PRIMARY KEY, envelope TEXT NOT NULL)',
  // Parts of incomplete uploads.
  `CREATE TABLE IF NOT EXISTS arriving (
    backup_id TEXT NOT NULL, place INTEGER NOT NULL, share BLOB NOT NULL, at INTEGER NOT NULL, PRIMARY KEY (backup_id, place)
  )`,
  // The holder set of each resharing, as signed by an administrator. It is retained after the resharing ends.
  'CREATE TABLE IF NOT EXISTS circle (reshare_id TEXT PRIMARY KEY, next_id TEXT, envelope TEXT NOT NULL)',
  // The MACs that come with each contribution in `part`. They tell the new holders which system key to trust.
  'CREATE TABLE IF NOT EXISTS mark (reshare_id TEXT NOT NULL, place INTEGER NOT NULL, marks BLOB NOT NULL, PRIMARY KEY (reshare_id, place))',
  // Holders of reshared shares who have proved that they know the value of their share.
  'CREATE TABLE IF NOT EXISTS evidence (delivery INTEGER PRIMARY KEY, at INTEGER NOT NULL)',
  // The administrator's signature on each client's key (docs/wire.md). `replaced` is the client's previous key, and
  // `generation` increases whenever the administrator is replaced.
  `CREATE TABLE IF NOT EXISTS signed_key (
    client_id TEXT PRIMARY KEY, public_key BLOB NOT NULL, replaced BLOB NOT NULL, challenge BLOB NOT NULL,
    signature BLOB NOT NULL, admin_proof TEXT, admin TEXT NOT NULL, generation INTEGER NOT NULL
  )`,
  // The display name of each secret.
  'CREATE TABLE IF NOT EXISTS name (backup_id TEXT PRIMARY KEY, name TEXT NOT NULL)',
  // The audit log. `did` is the action, `who` is the user or holder who took it, and `more` has the details.
  `CREATE TABLE IF NOT EXISTS event (
    at INTEGER NOT NULL, did TEXT NOT NULL, client_id TEXT NOT NULL, backup_id TEXT NOT NULL, who TEXT NOT NULL,
    more TEXT NOT NULL, PRIMARY KEY (at, did, client_id, backup_id)
  ) WITHOUT ROWID`,
];
