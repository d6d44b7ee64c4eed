/**
 * `isochron delivery register` registers the public key of a holder (a client that stores secret shares), with an
 * administrator's signature if possible.
 */

import { rmSync } from 'node:fs';
import { RemoteError } from '../../bus/errors.ts';
import { isRetryable } from '../../bus/hedgedRequests.ts';
import { keyToText, publicKeyFromLine, publicKeyToLine } from '../../client/delivery/key.ts';
import { callerName } from '../../cluster/connect.ts';
import { FileError, UsageError } from '../../cluster/errors.ts';
import { clusterPaths, readClusterFiles } from '../../cluster/files/clusterFiles.ts';
import type { Administrator } from '../../cluster/files/nextMembership.ts';
import { fromBase64, toBase64 } from '../../protocol/bytes.ts';
import { openCurve } from '../../protocol/delivery/curve.ts';
import { keyBytes } from '../../protocol/delivery/limits.ts';
import { approvalSigningInput } from '../../protocol/delivery/seal.ts';
import type { Approval } from '../../protocol/delivery/verbs.ts';
import { nkeySigner } from '../../protocol/nkeys.ts';
import type { VerbReply, VerbRequest } from '../../protocol/verbs.ts';
import type { Arguments, Handler } from '../arguments.ts';
import { confirmRisk } from '../confirm.ts';
import type { Context } from '../context.ts';
import { type ExitCode, exitCodes } from '../exitCodes.ts';
import { connectDeliveryService, type DeliveryConnection, loadAdministratorKey } from './connection.ts';
import { assertNotExists, requireOutputPath, writeSecret } from './files.ts';
import { formatBackupId, parseClientName, requiredOperand } from './operands.ts';

/** Registers a holder's public key, generates a key for the holder, or signs the key that is already registered. */
export const register: Handler<'delivery'> = async (context, args) => {
  const clientId = parseClientName(requiredOperand(args));
  const publicKeyLine = args.key;
  if (publicKeyLine !== undefined && args.output !== undefined)
    throw new UsageError(
      'delivery register takes --key or -o, not both: --key registers an existing key, and -o generates one',
    );
  if (publicKeyLine === undefined && args.output === undefined) return confirmKey(context, args, clientId);
  const file = publicKeyLine === undefined ? requireOutputPath(context, args) : undefined;
  if (file !== undefined) assertNotExists(file);
  const secret = context.random.bytes(keyBytes);
  const key = publicKeyLine === undefined ? openCurve().publicKey(secret) : publicKeyFromLine(publicKeyLine);
  const connection = await connectDeliveryService(context);
  const { ask, cluster, server } = connection;
  const { systemKey } = readClusterFiles(connection.dir).config;
  const admin = loadAdministratorKey(context, args, connection);
  const public_key = toBase64(key);
  const { client } = await ask('delivery.list', () => ({ client_id: clientId, limit: 1 }));
  const approval = admin && client && signClientKey(admin, cluster, clientId, key, client);
  const request = {
    client_id: clientId,
    public_key,
    replace: args.replace,
    by: callerName(),
    ...(approval === undefined ? {} : { approval }),
  };
  // The key file is written first. Otherwise, a failed write would leave a registered key that the holder does not
  // have.
  if (file !== undefined)
    writeSecret(file, keyToText({ clientId, cluster, secret, systemKey, validators: server.validators }));
  const reply = await ask('delivery.register', () => request).catch(async (error: unknown) => {
    if (file === undefined) throw error;
    if (await isCertainlyUnregistered(ask, request, error)) rmSync(file);
    else
      context.output.message(
        `${file} was kept, because its key may have been registered; to finish, run: isochron delivery register ${clientId} --key ${publicKeyToLine(key)}${request.replace ? ' --replace' : ''}`,
      );
    throw error;
  });
  const { held: heldBackupIds = [], undeliverable = [], names: backupNames } = reply;
  const { output } = context;
  output.confirmation(
    { client_id: clientId, public_key, file, held: heldBackupIds, undeliverable },
    () => `${clientId} is registered`,
  );
  for (const backupId of heldBackupIds)
    output.message(
      `${clientId} had a share of backup ${formatBackupId(backupId, backupNames)}; if that file was lost or stolen, create new shares with isochron delivery reshare`,
    );
  for (const backupId of undeliverable)
    output.warn(
      `${clientId}'s uncollected share of backup ${formatBackupId(backupId, backupNames)} is sealed for a previous key; run isochron delivery reshare, or share the secret again`,
    );
  if (file !== undefined) output.message(`${file} contains ${clientId}'s key: keep it secret and back it up`);
  if (approval === undefined)
    output.message(
      `no administrator has signed this key yet; to sign it, run this on the machine that has keys/admin.nk: isochron delivery register ${clientId}`,
    );
  return exitCodes.ok;
};

/**
 * Checks whether a failed registration has certainly had no effect. A rejection alone does not prove that, because it
 * may be the reply to a retry of a request that succeeded.
 */
const isCertainlyUnregistered = async (
  ask: DeliveryConnection['ask'],
  { client_id, public_key }: VerbRequest<'delivery.register'>,
  error: unknown,
): Promise<boolean> => {
  if (!(error instanceof RemoteError) || isRetryable(error)) return false;
  return ask('delivery.list', () => ({ client_id, limit: 1 })).then(
    ({ client }) => client !== undefined && client.public_key !== public_key,
    () => false,
  );
};

/** Signs a client's existing key, which an operator registered or a former administrator signed. */
const confirmKey = async (context: Context, args: Arguments<'delivery'>, clientId: string): Promise<ExitCode> => {
  const { output } = context;
  const connection = await connectDeliveryService(context);
  const { ask, cluster, dir } = connection;
  const { client } = await ask('delivery.list', () => ({ client_id: clientId, limit: 1 }));
  if (client?.public_key === undefined)
    throw new UsageError(
      `${clientId} has no key yet: pass --key <line> (the output of 'isochron delivery key'), or generate a key with -o <file>`,
    );
  const admin = loadAdministratorKey(context, args, connection);
  if (admin === undefined)
    throw new FileError(clusterPaths(dir).key('admin'), '', 'an administrator key is required to sign a holder key');
  const key = fromBase64(client.public_key);
  output.message(
    `${clientId} has the key ${publicKeyToLine(key)}\nCompare it with the key that the holder gets from isochron delivery key.`,
  );
  if (!(await confirmRisk(context, 'delivery register confirms this key', `Is this ${clientId}'s key?`)))
    return exitCodes.failure;
  const { public_key } = client;
  const approval = signClientKey(admin, cluster, clientId, key, client);
  await ask('delivery.register', () => ({ client_id: clientId, public_key, approval, by: callerName() }));
  output.confirmation({ client_id: clientId, public_key }, () => `${clientId}'s key is confirmed`);
  return exitCodes.ok;
};

/** Creates the administrator's signature that binds a key to a client. */
const signClientKey = (
  { proof, seed }: Administrator,
  cluster: string,
  clientId: string,
  key: Uint8Array,
  { challenge, public_key = '' }: NonNullable<VerbReply<'delivery.list'>['client']>,
): Approval => {
  const signedBytes = approvalSigningInput(cluster, clientId, key, fromBase64(public_key), fromBase64(challenge));
  return {
    signature: toBase64(nkeySigner(seed).sign(signedBytes)),
    ...(proof === undefined ? {} : { admin_proof: proof }),
  };
};
