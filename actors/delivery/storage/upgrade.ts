/**
 * Upgrades the split secrets stored by releases 0.2 and 0.3, whose shares the validators could decrypt. The shares are
 * sealed (encrypted) for their holders, and the remaining copies are deleted: those in the replicated log, and those in
 * backup files of the database. In the SQL, a `backup` is a secret, not such a file.
 */
import { sealForHolder } from '../../../protocol/delivery/dealing.ts';
import { isSubShareBundle } from '../../../protocol/delivery/reshare.ts';
import { readShare } from '../../../protocol/delivery/share.ts';
import type { VerbReply } from '../../../protocol/verbs.ts';
import type { NodeActorWorld } from '../../world.ts';
import { putSealMetadata } from '../deposits.ts';
import type { ServerContext } from '../serverContext.ts';
import { listBackupNames, saveBackup } from './backups.ts';

/**
 * Lists the secrets that a validator has seen in plaintext because a 0.2 or 0.3 client shared them. Secrets that have
 * since been reshared are included.
 */
export const listExposedSecrets = ({ tables }: Pick<ServerContext, 'tables'>): string[] =>
  tables
    .rows(
      `WITH RECURSIVE
          renewed AS (SELECT backup_id, next_id FROM retired WHERE next_id IS NOT NULL
            UNION SELECT backup_id, next_id FROM reshare WHERE next_id IS NOT NULL),
          seen AS (SELECT backup_id FROM backup WHERE backup_id NOT IN (SELECT next_id FROM renewed)
              AND backup_id NOT IN (SELECT backup_id FROM manifest WHERE envelope <> '')
            UNION SELECT next_id FROM renewed JOIN seen USING (backup_id))
        SELECT backup_id FROM backup WHERE backup_id IN (SELECT backup_id FROM seen)
          AND backup_id NOT IN (SELECT backup_id FROM retired) ORDER BY created_at`,
    )
    .map(([id]) => String(id));

/** Seals every share that this node can decrypt for its holder's current key, and returns how many it sealed. */
const sealStoredShares = async (server: ServerContext): Promise<number> => {
  const { keys, now, records, world } = server;
  const random = (length: number): Uint8Array => world.random.bytes(length);
  let sealedCount = 0;
  await records.rewriteStoredShares(({ deliveryId, ciphertext }) => {
    const delivery = records.findDelivery(deliveryId);
    const plaintext = keys.decrypt(ciphertext, deliveryId);
    // Skip a reshared share, because the old holders have already sealed its parts for the new holder.
    if (delivery === undefined || isSubShareBundle(plaintext)) return;
    const client = records.findClient(delivery.clientId);
    // A removed client has no key to seal for, so its share is erased.
    if (client === undefined) records.replaceSealedShare(delivery, new Uint8Array(), now());
    else {
      const options = { systemKey: world.config.systemKey, now: now(), random };
      const sealedShare = sealForHolder(readShare(plaintext), client, deliveryId, options);
      records.replaceSealedShare(delivery, sealedShare.encryptedShare, sealedShare.sealedAt);
      putSealMetadata(server, sealedShare);
    }
    sealedCount += 1;
  });
  return sealedCount;
};

/** Deletes this validator's backups. An upgrade runs it on every validator. */
export const removeBackups = (world: NodeActorWorld): void => {
  for (const name of listBackupNames(world)) world.backups?.remove(name);
};

/**
 * Encrypts old shares for their holders, and deletes the copies that validators could decrypt.
 * @param purge recreates the log, deletes the other validators' backups, and returns the unreachable validators
 */
export const upgrade = async (
  server: ServerContext,
  purge: () => Promise<readonly string[]>,
): Promise<VerbReply<'delivery.upgrade'>> => {
  const sealedCount = await sealStoredShares(server);
  const unreachable = await purge();
  removeBackups(server.world);
  await saveBackup(server.world, server.tables);
  return { sealed: sealedCount, away: [...unreachable], seen: listExposedSecrets(server) };
};
