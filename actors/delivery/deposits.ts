/**
 * Receives and stores deposits: secrets that their owner has split into shares and encrypted (sealed) for the holders.
 * The validators know only who gets which share, and how to check that the holder has read it. Nothing in this file
 * decrypts a share.
 *
 * A shared secret is called a backup. Its dealing is the result of the split: the shares, the commitments that verify
 * them (`points`) and the encrypted secret (`sealed`). The manifest is the client's signed description of the dealing.
 */

import { fromBase64, fromUtf8, toBase64, utf8 } from '../../protocol/bytes.ts';
import { equalBytes, sha256 } from '../../protocol/crypto.ts';
import type { ClientKey } from '../../protocol/delivery/dealerVerbs.ts';
import { type DealtSecret, pairManifestWithShares, type SealedShare } from '../../protocol/delivery/dealing.ts';
import { DeliveryError, ShareError } from '../../protocol/delivery/limits.ts';
import { type Manifest, type VerifiedDocument, verifyDocument } from '../../protocol/delivery/signed.ts';
import type { VerbReply, VerbRequest } from '../../protocol/verbs.ts';
import type { Tables } from '../../storage/store.ts';
import { recordEvent } from './auditLog.ts';
import { readHolderSet } from './holderSets.ts';
import { startLiveDeliveries } from './liveProgress.ts';
import { queryReshares, readResharableSecret, readThreshold } from './resharing.ts';
import { requiresSealing, type ServerContext, stateTimeoutMs, validateRecipients } from './serverContext.ts';
import { runCommand } from './storage/commands.ts';
import type { Delivery } from './storage/records.ts';

/** Metadata of a share that was sealed for its holder before it was deposited. */
export interface SealMetadata {
  /** The key for which the share was sealed. */
  readonly publicKey: Uint8Array;
  /** The digest against which the holder's confirmation proof is checked. */
  readonly digest: Uint8Array;
  /** Proves to the holder which system key the secret's owner trusts. It is sent as `system_key_proof`. */
  readonly origin: Uint8Array;
}

export const readSealMetadata = (tables: Tables, deliveryId: string): SealMetadata | undefined => {
  const row = tables.row('SELECT public_key, digest, origin FROM sealing WHERE delivery_id = ?', deliveryId);
  if (row === undefined) return undefined;
  const [publicKey, digest, origin] = row as unknown as readonly Uint8Array[];
  return { publicKey: publicKey ?? emptyBytes, digest: digest ?? emptyBytes, origin: origin ?? emptyBytes };
};

const emptyBytes = new Uint8Array();

/** Stores a share's metadata. Call it inside `tables.write`. */
export const putSealMetadata = (
  { tables }: ServerContext,
  share: Pick<SealedShare, 'deliveryId' | keyof SealMetadata>,
): void => {
  const sqlValues = [share.deliveryId, share.publicKey, share.digest, share.origin];
  runCommand(tables, 'sealing.put', ...sqlValues);
};

interface SecretProvenance {
  /** The manifest exactly as it was signed. */
  readonly manifest: string;
  /** The user who shared the secret. */
  readonly by: string | undefined;
}

/** Stores a secret whose shares are sealed for its holders. Call it inside `tables.write`. */
const storeSplitSecret = (
  server: ServerContext,
  splitSecret: Omit<DealtSecret, 'shares'>,
  { by: operator, manifest }: SecretProvenance,
): void => {
  const { now, records, tables } = server;
  const { backupId, deliveries, points: commitments, sealed: encryptedSecret, threshold } = splitSecret;
  records.addBackup(backupId, threshold, deliveries.length, now());
  for (const [index, share] of deliveries.entries()) {
    records.addSealed({ ...share, backupId, share: index + 1 }, now(), now() + stateTimeoutMs('PENDING'));
    putSealMetadata(server, share);
  }
  runCommand(tables, 'dealing.add', backupId, commitments, encryptedSecret);
  runCommand(tables, 'manifest.add', backupId, manifest);
  const names = deliveries.map(({ clientId }) => clientId).join(', ');
  recordEvent(server, { did: 'shared', backup_id: backupId, who: operator, more: `any ${threshold} of ${names}` });
};

/** Reports a new secret to the log and metrics. Call it after the transaction has committed. */
const reportSecretShared = (
  server: ServerContext,
  backupId: string,
  threshold: number,
  clients: readonly string[],
): void => {
  const { world } = server;
  startLiveDeliveries(server, { backupId });
  world.metrics.count('delivery_steps_total', { status: 'PENDING' }, clients.length);
  world.log.info('backup_shared', { backupId, threshold, clients: clients.join(' ') });
};

/**
 * Returns the public data of a shared secret and of any resharing (a split for new holders) in progress. In the reply,
 * `sealed` is only the hash of the encrypted secret, and `circle` is the signed list of a reshared secret's holders.
 * Throws `BACKUP_UNKNOWN` for an unknown ID.
 */
export const handleSecretRequest = (
  { records, tables }: ServerContext,
  { backup_id: backupId }: VerbRequest<'delivery.secret'>,
): VerbReply<'delivery.secret'> => {
  if (!records.hasBackup(backupId)) throw new DeliveryError('BACKUP_UNKNOWN', `there is no backup ${backupId}`);
  const dealing = readResharableSecret(tables, backupId);
  const manifest = String(tables.row('SELECT envelope FROM manifest WHERE backup_id = ?', backupId)?.[0] ?? '');
  const holderSet = readHolderSet(tables, 'next_id', backupId);
  const [activeReshare] = queryReshares(tables, 'WHERE backup_id = ?', backupId);
  const { clients = [], reshareId = '', threshold = 0 } = activeReshare ?? {};
  const isSigned = readHolderSet(tables, 'reshare_id', reshareId) !== undefined;
  return {
    threshold: readThreshold(tables, backupId),
    points: toBase64(dealing?.points ?? new Uint8Array()),
    sealed: toBase64(sha256(dealing?.sealed ?? new Uint8Array())),
    ...(manifest === '' ? {} : { manifest: JSON.parse(manifest) }),
    ...(holderSet === undefined ? {} : { circle: JSON.parse(holderSet) }),
    ...(activeReshare && { reshare: { reshare_id: reshareId, threshold, to: [...clients], signed: isSigned } }),
  };
};

// ── Multi-part uploads ──

/** The table `arriving` holds the shares of incomplete uploads, and each one's manifest under this share index. */
const manifestIndex = -1;
/** An incomplete upload is deleted if no further part arrives for this long. */
const uploadTimeoutMs = 3_600_000;

/**
 * Stores one part of an upload, and replies with the number of shares that are still missing. The last part creates the
 * deliveries.
 */
export const handleDeposit = async (
  server: ServerContext,
  { backup_id: backupId, by: operator, from: firstIndex, manifest, shares }: VerbRequest<'delivery.deposit'>,
): Promise<VerbReply<'delivery.deposit'>> => {
  const { records, tables, world } = server;
  const receivedShares = shares.map((share) => fromBase64(share));
  const receivedManifest = manifest === undefined ? undefined : JSON.stringify(manifest);
  const verifiedManifest =
    receivedManifest === undefined ? undefined : verifyManifest(server, backupId, receivedManifest);
  const { missing: missingCount, completedManifest } = await tables.write(() => {
    // The secret is already complete, so the client must have missed the reply to its last part.
    if (records.hasBackup(backupId)) return { missing: 0, completedManifest: undefined };
    const uploadedParts = new Map(readUploadedParts(tables, backupId));
    const manifestText = receivedManifest ?? fromUtf8(uploadedParts.get(manifestIndex) ?? emptyBytes);
    if (manifestText === '')
      throw new DeliveryError('WRONG_STATE', 'the first part of this secret is missing; send all parts again');
    const { document } = verifiedManifest ?? verifyManifest(server, backupId, manifestText);
    checkRecipients(server, document);
    const parts: [number, Uint8Array][] = receivedShares.map((share, index) => [firstIndex + index, share]);
    for (const [index, share] of parts) {
      // In the manifest, `seal` is the hash of the sealed share.
      if (!equalBytes(sha256(share), fromBase64(document.shares[index]?.seal ?? '')))
        throw new ShareError('shares', `share ${index + 1} does not match the signed manifest`);
      uploadedParts.set(index, share);
    }
    const missingCount = document.shares.filter((_, index) => !uploadedParts.has(index)).length;
    if (missingCount === 0)
      return {
        missing: missingCount,
        completedManifest: completeDeposit(server, document, { by: operator, manifest: manifestText }, uploadedParts),
      };
    const rows = receivedManifest === undefined ? parts : [[manifestIndex, utf8(receivedManifest)] as const, ...parts];
    for (const row of rows) runCommand(tables, 'arriving.put', backupId, ...row, server.now());
    return { missing: missingCount, completedManifest: undefined };
  });
  if (completedManifest === undefined) return { missing: missingCount };
  reportSecretShared(
    server,
    backupId,
    completedManifest.threshold,
    completedManifest.shares.map(({ client_id }) => client_id),
  );
  world.log.info('audit', { verb: 'delivery.deposit', by: operator, about: backupId, did: 'new backup' });
  return { missing: missingCount };
};

const verifyManifest = ({ world }: ServerContext, backupId: string, text: string): VerifiedDocument<Manifest> => {
  const { config, identity } = world;
  const trustAnchor = { cluster: identity.cluster, systemKey: config.systemKey };
  const verifiedManifest = verifyDocument('manifest', JSON.parse(text), trustAnchor);
  if (verifiedManifest.document.backup_id !== backupId)
    throw new ShareError('manifest', 'it belongs to another secret');
  return verifiedManifest;
};

/**
 * Checks that each recipient still has the key for which its share was sealed. Keys that no administrator has signed
 * are accepted only if an operator shares the secret and `onlySealedSecrets` is off.
 */
const checkRecipients = (server: ServerContext, { admin_proof, shares, threshold }: Manifest): void => {
  const names = shares.map(({ client_id }) => client_id);
  if (threshold > names.length)
    throw new ShareError('threshold', `expected at most ${names.length} (the number of shares), got ${threshold}`);
  validateRecipients(server, names, { requireApproval: admin_proof !== undefined || requiresSealing(server) });
  const mismatchedShare = shares.find(
    ({ client_id, public_key }) =>
      !equalBytes(server.records.findClient(client_id)?.publicKey ?? emptyBytes, fromBase64(public_key)),
  );
  if (mismatchedShare !== undefined)
    throw new DeliveryError(
      'KEY_MISMATCH',
      `'${mismatchedShare.client_id}' is registered with another key; share the secret again`,
    );
};

/** Returns the parts of an incomplete upload, as pairs of share index and bytes. */
const readUploadedParts = (tables: Tables, backupId: string): readonly (readonly [number, Uint8Array])[] =>
  tables.rows('SELECT place, share FROM arriving WHERE backup_id = ?', backupId) as never;

/** Turns a complete upload into a stored secret with one delivery per share, and deletes the uploaded parts. */
const completeDeposit = (
  server: ServerContext,
  manifest: Manifest,
  provenance: SecretProvenance,
  uploadedParts: ReadonlyMap<number, Uint8Array>,
): Manifest => {
  const { backup_id: backupId, points, sealed, shares, threshold } = manifest;
  const deliveries = pairManifestWithShares(
    manifest,
    shares.map((_, index) => uploadedParts.get(index) ?? emptyBytes),
  );
  const dealing = { backupId, deliveries, threshold, points: fromBase64(points), sealed: fromBase64(sealed) };
  storeSplitSecret(server, dealing, provenance);
  runCommand(server.tables, 'arriving.end', backupId);
  return manifest;
};

/** Deletes abandoned uploads. Call it inside `tables.write`. */
export const deleteAbandonedUploads = ({ now, tables }: ServerContext): void => {
  const cutoffMs = now() - uploadTimeoutMs;
  if (tables.row('SELECT 1 FROM arriving WHERE at < ? LIMIT 1', cutoffMs) === undefined) return;
  runCommand(tables, 'arriving.trim', cutoffMs);
};

// ── Keys ────────────────────────────────────────────────────────────────────

/** Returns the registered public keys of the named clients, for which the secret's owner seals the shares. */
export const listClientKeys = ({ records, tables }: ServerContext, { clients }: VerbRequest<'delivery.keys'>) => {
  const keys = clients.flatMap((clientId): ClientKey[] => {
    const client = records.findClient(clientId);
    if (client === undefined) return [];
    const { isApproved, publicKey } = client;
    const keySignature = readKeySignature(tables, clientId, publicKey);
    const clientKey = { client_id: clientId, public_key: toBase64(publicKey), approved: isApproved };
    return [{ ...clientKey, ...(keySignature === undefined ? {} : { signed: keySignature }) }];
  });
  return { clients: keys };
};

/** Returns the administrator's signature for a client, or undefined if there is none for this key. */
const readKeySignature = (tables: Tables, clientId: string, publicKey: Uint8Array): ClientKey['signed'] => {
  const sql =
    'SELECT replaced, challenge, signature, admin_proof FROM signed_key WHERE client_id = ? AND public_key = ?';
  const row = tables.row(sql, clientId, publicKey);
  if (row === undefined) return undefined;
  const [previousKey = '', challenge = '', signature = ''] = row
    .slice(0, 3)
    .map((columnValue) => toBase64(columnValue as Uint8Array));
  const proof = row[3];
  return {
    replaced: previousKey,
    challenge,
    signature,
    ...(typeof proof === 'string' ? { admin_proof: JSON.parse(proof) } : {}),
  };
};

/**
 * Copies the shares that release 0.10 or earlier has re-encrypted into a backup that is being restored. If a holder's
 * key was replaced after the backup was taken, the share in the backup is still encrypted for the old key.
 */
export const preserveResealedShares = ({ tables }: ServerContext, restoredTables: Tables): void => {
  const sql = `SELECT public_key, digest, origin, encrypted_share, sealed_at, sealing.delivery_id
    FROM sealing JOIN delivery USING (delivery_id) WHERE encrypted_share IS NOT NULL`;
  for (const row of tables.rows(sql)) {
    const [publicKey = null, digest = null, origin = null, share = null, sealedAt = null, id = null] = row;
    const metadata = readSealMetadata(restoredTables, String(id));
    if (metadata === undefined || equalBytes(metadata.publicKey, publicKey as Uint8Array)) continue;
    runCommand(restoredTables, 'sealing.put', id, publicKey, digest, origin);
    restoredTables.change(
      'UPDATE delivery SET encrypted_share = ?, sealed_at = ? WHERE delivery_id = ?',
      share,
      sealedAt,
      id,
    );
  }
};

/**
 * Returns the sealed share to send for a request, or undefined if the share was not stored sealed.
 * @throws DeliveryError if the holder's key has changed since it was sealed
 */
export const readSealedShare = ({ tables }: ServerContext, delivery: Delivery, publicKey: Uint8Array) => {
  const metadata = readSealMetadata(tables, delivery.deliveryId);
  if (metadata === undefined || delivery.encryptedShare === null) return undefined;
  if (!equalBytes(metadata.publicKey, publicKey)) {
    const reason = `this share was sealed for a previous key of '${delivery.clientId}', and no server can open it`;
    const hint = 'the other holders must reshare the secret, or its owner must share it again';
    throw new DeliveryError('WRONG_STATE', `${reason}; ${hint}`, { status: delivery.status });
  }
  return { encryptedShare: delivery.encryptedShare, sealedAt: delivery.sealedAt ?? 0, proof: null };
};

/** Returns the reply fields that tell a share's holder which system key (root of trust) the secret's owner uses. */
export const systemKeyFields = ({ tables, world }: ServerContext, { deliveryId }: Pick<Delivery, 'deliveryId'>) => {
  const metadata = readSealMetadata(tables, deliveryId);
  return metadata === undefined
    ? {}
    : { system_key: world.config.systemKey, system_key_proof: toBase64(metadata.origin) };
};
