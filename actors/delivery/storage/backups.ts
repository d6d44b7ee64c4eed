/**
 * Writes and restores backup files of the database that tracks secret shares: one per day, and one before each restore.
 * They are on the disk of the primary, the validator that serves the deliveries. Inside the database, the table
 * `backup` and every `backup_id` mean something else: a secret that was split into shares.
 *
 * A restore replaces only the deliveries. Holder, server and disk keys keep their current values. The backup is
 * modified in a copy, which then replaces the database atomically. Trade-off: it needs disk space for three copies.
 */
import { equalBytes } from '../../../protocol/crypto.ts';
import { DeliveryError } from '../../../protocol/delivery/limits.ts';
import type { VerbReply, VerbRequest } from '../../../protocol/verbs.ts';
import type { Backups } from '../../../storage/sqlite/backups.ts';
import type { Tables } from '../../../storage/store.ts';
import { clusterNow } from '../../facts.ts';
import type { NodeActorWorld } from '../../world.ts';
import { recordEvent } from '../auditLog.ts';
import { preserveResealedShares } from '../deposits.ts';
import { readKeyFiles } from '../keys.ts';
import { type ServerContext, transitionDelivery } from '../serverContext.ts';
import { eraseDeletedShares } from './deletedShares.ts';
import { createMissingTables, DeliveryRecords } from './records.ts';
import { deliverySchema, deliveryTablesName } from './schema.ts';

const dayMs = 86_400_000;
/** Number of backups to retain of each kind. The suffix of a backup's name determines its kind. */
const retainedBackupsMax = 7;
const beforeRestoreSuffix = '-before-restore';
/** Name suffix of the backup that is taken before the replicated log overwrites a validator's unreplicated changes. */
export const unreplicatedSuffix = '-lost-elsewhere';

/** After a boot in 1970, the system clock would make a new backup the oldest one, which is deleted first. */
const backupTime = (world: NodeActorWorld): number => Math.max(world.clock.now(), clusterNow(world));

/** Builds a backup name such as `delivery-20260131T120000Z.sqlite`. Names sort chronologically. */
const backupNameAt = (ms: number, suffix = ''): string =>
  `${deliveryTablesName}-${new Date(ms).toISOString().replace(/[-:]|\.\d+/g, '')}${suffix}.sqlite`;

export const listBackupNames = ({ backups }: Pick<NodeActorWorld, 'backups'>): readonly string[] =>
  (backups?.names() ?? []).filter((name) => name.startsWith(`${deliveryTablesName}-`));

/** Returns the suffix of a backup name, which is empty for a daily backup. */
const backupSuffix = (name: string): string | undefined => name.match(/Z(.*)\.sqlite$/)?.[1];

/** Writes a backup when the newest one is a day old, and deletes all but the last seven. */
export const backUpIfDue = async (server: ServerContext): Promise<void> => {
  const { records, world } = server;
  const nowMs = backupTime(world);
  // Skip the backup while there are no deliveries. Otherwise the first delivery would wait a day to be backed up.
  if (records.list({}, 1).length === 0) return;
  // Ignore backups dated in the future, so that daily backups continue after the clock was temporarily ahead.
  const dailyBackups = listBackupNames(world).filter(
    (name) => backupSuffix(name) === '' && name <= backupNameAt(nowMs),
  );
  if (world.backups === undefined || (dailyBackups.at(-1) ?? '') > backupNameAt(nowMs - dayMs)) return;
  await saveBackup(world, server.tables);
};

/** Writes a backup and returns its name, or undefined if the node has no backup directory. */
export const saveBackup = async (
  world: NodeActorWorld,
  tables: Pick<Tables, 'copy'>,
  suffix = '',
): Promise<string | undefined> => {
  const { backups, log } = world;
  if (backups === undefined) return undefined;
  // Backup names contain the time in seconds. If a name already exists, try the next second.
  let backupTimeMs = backupTime(world);
  while (backups.names().includes(backupNameAt(backupTimeMs, suffix))) backupTimeMs += 1_000;
  const name = backupNameAt(backupTimeMs, suffix);
  await backups.write(name, tables.copy());
  log.info('delivery_backup', { name });
  const backupsOfSameKind = listBackupNames(world).filter((backupName) => backupSuffix(backupName) === suffix);
  for (const expiredBackup of backupsOfSameKind.slice(0, -retainedBackupsMax)) backups.remove(expiredBackup);
  removeFormerKeys(backups);
  return name;
};

/** Removes this validator's previous key-exchange keys (`former-<time>.key`) once they are older than every backup. */
const removeFormerKeys = (backups: Backups): void => {
  const parseTimestamp = (name: string): string => /\d{8}T\d{6}Z/.exec(name)?.[0] ?? '';
  const oldestTimestamp =
    backups
      .names()
      .filter((name) => name.startsWith(`${deliveryTablesName}-`))
      .map(parseTimestamp)
      .sort()[0] ?? '';
  for (const name of backups.names())
    if (name.startsWith('former-') && parseTimestamp(name) < oldestTimestamp) backups.remove(name);
};

// ── Restore ─────────────────────────────────────────────────────────────────

/** An operator passes this instead of a backup name to continue without restoring a lost delivery database. */
const acceptDataLossKeyword = 'none';

/**
 * Lists the backups. Given a name, it backs up the current deliveries (`saved` in the reply) and then replaces them
 * with that backup. The reply's `forgotten` lists the resharings that this undoes.
 */
export const restoreDeliveries = async (
  server: ServerContext,
  { backup, by: operator }: VerbRequest<'delivery.restore'>,
): Promise<VerbReply<'delivery.restore'>> => {
  const { keys, tables, world } = server;
  const { backups, log } = world;
  const names = [...listBackupNames(world)].reverse();
  if (backup === undefined || backups === undefined) return { backups: names };
  if (backup === acceptDataLossKeyword && keys.hasDataLoss) {
    await keys.acceptDataLoss();
    log.warn('delivery_begun_anew');
    return { backups: names, restored: acceptDataLossKeyword };
  }
  if (!names.includes(backup)) {
    const hint = names.length === 0 ? 'its backups/ directory is empty' : `available backups: ${names.join(', ')}`;
    throw new DeliveryError(
      'BACKUP_UNKNOWN',
      `there is no delivery backup named ${backup} on the primary, ${world.identity.name}; ${hint}`,
    );
  }
  const stagedTables = await backups.open(backup, deliverySchema);
  try {
    await createMissingTables(stagedTables);
    // The backup may be a copy from another machine, from which nothing has been erased.
    await eraseDeletedShares(tables, stagedTables);
    await reencryptShares(server, stagedTables, await createBackupDecryptor(server, backups, backup, stagedTables));
    const lostResharings = findLostResharings(tables, stagedTables);
    await stagedTables.write(() => {
      failDeliveriesForReplacedKeys(server, stagedTables);
      preserveCurrentTables(server, stagedTables);
      preserveResealedShares(server, stagedTables);
      recordEvent({ now: server.now, tables: stagedTables }, { did: 'restored', who: operator, more: backup });
    });
    const safetyBackup = keys.hasDataLoss ? undefined : await saveBackup(world, tables, beforeRestoreSuffix);
    await tables.restore(() => stagedTables.copy());
    log.warn('delivery_restored', { name: backup, saved: safetyBackup });
    const nameFields = new DeliveryRecords(tables).displayNames(lostResharings.map((resharing) => resharing.backup_id));
    return {
      backups: [...listBackupNames(world)].reverse(),
      restored: backup,
      ...(safetyBackup === undefined ? {} : { saved: safetyBackup }),
      ...(lostResharings.length === 0 ? {} : { forgotten: lostResharings, ...nameFields }),
    };
  } finally {
    stagedTables.close();
  }
};

/** Lists the reshared backups whose new shares are missing from the database that is being restored. */
const findLostResharings = (tables: Tables, stagedTables: Tables) => {
  const sql = `SELECT backup_id, next_id FROM retired WHERE next_id IS NOT NULL
    UNION SELECT backup_id, next_id FROM reshare WHERE next_id IS NOT NULL`;
  const records = new DeliveryRecords(stagedTables);
  return tables
    .rows(sql)
    .map(([backupId, nextId]) => ({ backup_id: String(backupId), next_backup_id: String(nextId) }))
    .filter((resharing) => !records.hasBackup(resharing.next_backup_id));
};

type ShareDecryptor = (ciphertext: Uint8Array, location: string) => Uint8Array;

/** @throws DeliveryError if the backup comes from another validator whose key is not available */
const createBackupDecryptor = async (
  { keys }: ServerContext,
  backups: Backups,
  name: string,
  stagedTables: Tables,
): Promise<ShareDecryptor> => {
  const keyFiles = await readKeyFiles(backups);
  const decryptor = keys.createBackupDecryptor(stagedTables, keyFiles);
  if (decryptor !== undefined) return decryptor;
  const advice = "copy that validator's kex.key into this validator's backups/ directory, and restore again";
  throw new DeliveryError('KEY_MISMATCH', `${name} was created by another validator; ${advice}. Nothing was changed`);
};

/** Re-encrypts the shares of a backup with the current disk key. */
const reencryptShares = async (
  { keys }: ServerContext,
  stagedTables: Tables,
  decrypt: ShareDecryptor,
): Promise<void> => {
  const records = new DeliveryRecords(stagedTables);
  await records.rewriteStoredShares(({ number: rowId, deliveryId, ciphertext }) => {
    const plaintext = tryDecryptShare(decrypt, ciphertext, deliveryId);
    if (plaintext !== undefined) records.updateStoredShare(rowId, keys.encrypt(plaintext, deliveryId));
  });
};

/** Returns undefined for a corrupt share, which `repair` reports. */
const tryDecryptShare = (decrypt: ShareDecryptor, share: Uint8Array, deliveryId: string): Uint8Array | undefined => {
  try {
    return decrypt(share, deliveryId);
  } catch {
    return undefined;
  }
};

/** Tables whose contents a restore takes from the backup. The other tables keep their current rows. */
const restoredTables: readonly unknown[] = [
  'backup',
  'delivery',
  'history',
  'tally',
  'dealing',
  'reshare',
  'part',
  'retired',
  'proof',
  'sealing',
  'manifest',
  'arriving',
  'evidence',
];

/**
 * Tables whose rows are merged from both databases. A holder that appears only in the backup must be kept, because
 * restored shares belong to it.
 */
const mergedTables: readonly unknown[] = ['client', 'signed_key', 'name', 'event'];

/** Fails the restored deliveries that were sent for a key which their holder has since replaced. */
const failDeliveriesForReplacedKeys = (server: ServerContext, stagedTables: Tables): void => {
  const { tables } = server;
  const records = new DeliveryRecords(stagedTables);
  for (const [name, publicKey] of tables.rows('SELECT client_id, public_key FROM client')) {
    const restoredClient = records.findClient(String(name));
    if (restoredClient === undefined || equalBytes(restoredClient.publicKey, publicKey as Uint8Array)) continue;
    const reason = 'the client has another key now';
    for (const delivery of records.list({ clientId: restoredClient.clientId, status: 'DELIVERED' }))
      transitionDelivery({ ...server, records, tables: stagedTables }, delivery, { type: 'share.rejected', reason });
  }
};

/** Copies all tables except `restoredTables` into the database being restored, so that no key replacement is undone. */
const preserveCurrentTables = ({ tables }: ServerContext, stagedTables: Tables): void => {
  const tableNames = tables
    .rows("SELECT name FROM sqlite_schema WHERE type = 'table' AND name NOT LIKE 'sqlite_%'")
    .flat();
  for (const table of tableNames.filter((name) => !restoredTables.includes(name))) {
    if (!mergedTables.includes(table)) stagedTables.change(`DELETE FROM ${table}`);
    for (const row of tables.rows(`SELECT * FROM ${table}`))
      stagedTables.change(`INSERT OR REPLACE INTO ${table} VALUES (${row.map(() => '?').join()})`, ...row);
  }
  // This row marks a database as the empty replacement for a lost one.
  stagedTables.change("DELETE FROM meta WHERE name = 'lost'");
};
