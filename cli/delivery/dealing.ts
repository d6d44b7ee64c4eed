/**
 * `isochron delivery create` splits a secret locally. The secret leaves this machine only as shares encrypted for their
 * holders.
 */

import { existsSync, statSync } from 'node:fs';
import { resolve } from 'node:path';
import { Dealer, type HolderKey } from '../../client/delivery/dealer.ts';
import { callerName } from '../../cluster/connect.ts';
import { FileError, UsageError } from '../../cluster/errors.ts';
import { clusterPaths, readClusterFiles, readMembership } from '../../cluster/files/clusterFiles.ts';
import { readBytes } from '../../cluster/files/read.ts';
import { secretBytesMax } from '../../protocol/delivery/limits.ts';
import { fingerprintOf } from '../../protocol/delivery/signed.ts';
import { requiresSealedSecrets } from '../../protocol/membership/signedParameters.ts';
import { nkeySigner } from '../../protocol/nkeys.ts';
import type { Arguments, Handler } from '../arguments.ts';
import { confirmRisk } from '../confirm.ts';
import type { Context } from '../context.ts';
import { exitCodes } from '../exitCodes.ts';
import { connectDeliveryService, type DeliveryConnection, loadAdministratorKey } from './connection.ts';
import { parseRecipients, requiredOperand } from './operands.ts';

/**
 * The request timeout is long, because each part of a large secret may have to be written to several validators' disks.
 */
const timeout = { timeoutMs: 30_000 };

/**
 * Asks the user to confirm unsigned holder keys. A malicious validator could have substituted its own key to receive
 * the share.
 */
const confirmUnsignedKeys = (context: Context, keys: readonly HolderKey[]): Promise<boolean> => {
  const holders = keys.map(({ clientId, publicKey }) => `${clientId} (${fingerprintOf(publicKey)})`).join(', ');
  return confirmRisk(
    context,
    `this would seal shares for keys without a verifiable administrator signature: ${holders}. Have an administrator sign each key with isochron delivery register <name>, or compare the fingerprints with the holders`,
    `The key for ${holders} has no verifiable administrator signature, so a malicious validator could have substituted its own. Compare each fingerprint with the one the holder gets from isochron delivery key. Continue?`,
  );
};

/**
 * Creates the dealer, which splits secrets into shares. It signs with the administrator key if that is available, and
 * with the operator key otherwise.
 */
export const createDealer = (context: Context, args: Arguments<'delivery'>, connection: DeliveryConnection): Dealer => {
  const { ask, dir, login } = connection;
  const { clock, random } = context;
  const { cluster, systemKey } = readClusterFiles(dir).config;
  const { snapshot } = readMembership(clusterPaths(dir).membership, { cluster, systemKey });
  const admin = loadAdministratorKey(context, args, connection);
  const { proof, seed } = admin ?? { proof: undefined, seed: login.seed };
  return new Dealer({
    cluster,
    systemKey,
    clock,
    random,
    by: callerName(),
    known: [snapshot.adminProof],
    ask: (method, message) => ask(method, () => message, timeout),
    onlySigned: requiresSealedSecrets(snapshot.settings),
    believes: (keys) => confirmUnsignedKeys(context, keys),
    signer: nkeySigner(seed),
    adminProof: proof,
  });
};

/** @throws FileError */
const readSecret = (file: string): Uint8Array => {
  const wrongSizeError = (size: number): FileError =>
    new FileError(
      file,
      '',
      `expected 1 to ${secretBytesMax} bytes, got ${size}; for a larger file, encrypt it and share the key`,
    );
  const size = existsSync(file) ? statSync(file).size : 0;
  if (size > secretBytesMax) throw wrongSizeError(size);
  const secret = readBytes(file, secretBytesMax);
  if (secret.length === 0) throw wrongSizeError(0);
  return secret;
};

export const create: Handler<'delivery'> = async (context, args) => {
  const file = resolve(context.cwd, requiredOperand(args));
  const recipients = parseRecipients(args);
  const { threshold } = args;
  if (recipients.length === 0 || threshold === undefined)
    throw new UsageError('delivery create needs --threshold <number> and --to <client>,<client>,…');
  const secret = readSecret(file);
  const connection = await connectDeliveryService(context);
  const { backupId, holders } = await createDealer(context, args, connection).share(secret, threshold, recipients);
  const unsignedHolders = holders
    .filter(({ standing: signatureStatus }) => signatureStatus === 'unsigned')
    .map(({ clientId }) => clientId);
  const { output } = context;
  const document = {
    backup_id: backupId,
    deliveries: holders.map(({ clientId, deliveryId }) => ({ client_id: clientId, delivery_id: deliveryId })),
    ...(unsignedHolders.length === 0 ? {} : { unapproved: unsignedHolders }),
  };
  output.result(document, () => backupId);
  output.message(
    `any ${threshold} of ${recipients.length} shares can recover the secret; each holder downloads theirs with: isochron delivery request ${backupId} --as <key> --server <url> -o <file>`,
  );
  const formatHoldersWithStatus = (signatureStatus: string): string =>
    holders
      .filter((holder) => holder.standing === signatureStatus)
      .map(({ clientId, publicKey }) => `${clientId} (${fingerprintOf(publicKey)})`)
      .join(', ');
  if (formatHoldersWithStatus('unsigned') !== '')
    output.message(`no administrator has signed the key of ${formatHoldersWithStatus('unsigned')}`);
  if (formatHoldersWithStatus('claimed') !== '')
    output.message(
      `only the validators vouch for the administrator signature on the key for ${formatHoldersWithStatus('claimed')}; compare the fingerprint with the one the holder gets from 'isochron delivery key', then register the key again`,
    );
  // The result is printed before `--name` is applied, so that the user knows the secret was shared even if setting the
  // name fails.
  const name = args.name?.trim();
  if (name !== undefined)
    await connection.ask('delivery.name', () => ({ backup_id: backupId, name, by: callerName() }));
  return exitCodes.ok;
};

/** Migrates shares stored by 0.3 or earlier to the current end-to-end encrypted format. */
export const startUpgrade: Handler<'delivery'> = async (context) => {
  const { output } = context;
  const risk = 'delivery upgrade deletes the backups on all validators';
  const question = 'Encrypt all shares for their holders, and delete the backups that contain unencrypted shares?';
  if (!(await confirmRisk(context, risk, question))) return exitCodes.failure;
  const { ask } = await connectDeliveryService(context);
  const reply = await ask('delivery.upgrade', () => ({ by: callerName() }), { timeoutMs: 55_000 });
  output.result(
    reply,
    () => `${reply.sealed} shares are now encrypted for their holders; the log and backups were recreated`,
  );
  if (reply.away.length > 0)
    output.warn(`${reply.away.join(', ')} did not respond; run this command again once they are reachable`);
  if (reply.seen.length > 0)
    output.message(
      `validators have seen the secrets of ${reply.seen.join(', ')}. Any copy of their disks or backups, together with their kex.key, still reveals these secrets. Delete those copies and rotate the secrets`,
    );
  return exitCodes.ok;
};
