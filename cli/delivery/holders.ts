/** `isochron delivery register`, and the connection that operator commands use to reach the delivery service. */

import { existsSync, rmSync } from 'node:fs';
import { resolve } from 'node:path';
import { RemoteError } from '../../bus/errors.ts';
import { isRetryable } from '../../bus/hedgedRequests.ts';
import { keyToText, publicKeyFromLine, publicKeyToLine } from '../../client/delivery/key.ts';
import { DeliveryRouter, withRetries } from '../../client/delivery/transport.ts';
import { callerName, connectOperator, type OperatorConnection } from '../../cluster/connect.ts';
import { ClusterUnavailableError, FileError, UsageError } from '../../cluster/errors.ts';
import { clusterPaths, readClusterFiles, readMembership } from '../../cluster/files/clusterFiles.ts';
import { type Administrator, extractAdminProof, readAdministrator } from '../../cluster/files/nextMembership.ts';
import { fromBase64, toBase64 } from '../../protocol/bytes.ts';
import { openCurve } from '../../protocol/delivery/curve.ts';
import { clientName } from '../../protocol/delivery/fields.ts';
import { keyBytes } from '../../protocol/delivery/limits.ts';
import { approvalBytes } from '../../protocol/delivery/seal.ts';
import type { Approval } from '../../protocol/delivery/verbs.ts';
import { Members, type Snapshot } from '../../protocol/membership/types.ts';
import { nkeySigner } from '../../protocol/nkeys.ts';
import type { VerbReply, VerbRequest } from '../../protocol/verbs.ts';
import type { Arguments, Handler } from '../arguments.ts';
import type { Context } from '../command.ts';
import { type ExitCode, exitCodes } from '../exitCodes.ts';
import { plain } from '../render/text.ts';
import { confirmRisk } from '../terminal.ts';
import { assertNotExists, requireOutputPath, writeSecret } from './files.ts';

/** @throws UsageError if the text is not a valid client name */
export const parseClientName = (text: string): string => {
  const { data, error } = clientName.safeParse(text.trim());
  if (data === undefined) throw new UsageError(`client name: ${error?.issues[0]?.message}, got '${text}'`);
  return data;
};

/** Returns the clients listed in `--to`. */
export const parseRecipients = (args: Arguments<'delivery'>): readonly string[] =>
  (args.to?.split(',') ?? []).filter((name) => name.trim() !== '').map(parseClientName);

/** Registers a holder's public key, generates a key for the holder, or signs the key that is already registered. */
export const register: Handler<'delivery'> = async (context, args) => {
  const clientId = parseClientName(onlyArgument(args, 'a client name'));
  const line = args.key;
  if (line !== undefined && args.output !== undefined)
    throw new UsageError(
      'delivery register takes --key or -o, not both: --key registers an existing key, and -o generates one',
    );
  if (line === undefined && args.output === undefined) return confirmKey(context, args, clientId);
  const file = line === undefined ? requireOutputPath(context, args) : undefined;
  if (file !== undefined) assertNotExists(file);
  const secret = context.random.bytes(keyBytes);
  const key = line === undefined ? openCurve().publicKey(secret) : publicKeyFromLine(line);
  const connection = await connectServer(context);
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
  const { held = [], names } = await ask('delivery.register', () => request).catch(async (error: unknown) => {
    if (file === undefined) throw error;
    if (await isCertainlyUnregistered(ask, request, error)) rmSync(file);
    else
      context.output.message(
        `${file} was kept, because its key may have been registered; to finish, run: isochron delivery register ${clientId} --key ${publicKeyToLine(key)}${request.replace ? ' --replace' : ''}`,
      );
    throw error;
  });
  const { output } = context;
  output.confirmation({ client_id: clientId, public_key, file, held }, () => `${clientId} is registered`);
  for (const backup of held)
    output.message(
      `${clientId} had a share of backup ${formatBackupId(backup, names)}; if that file was lost or stolen, create new shares with isochron delivery reshare`,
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
  ask: ServerConnection['ask'],
  { client_id, public_key }: VerbRequest<'delivery.register'>,
  error: unknown,
): Promise<boolean> => {
  if (!(error instanceof RemoteError) || isRetryable(error)) return false;
  return ask('delivery.list', () => ({ client_id, limit: 1 })).then(
    ({ client }) => client !== undefined && client.public_key !== public_key,
    () => false,
  );
};

/** Formats a backup id with its name, if it has one. */
export const formatBackupId = (id: string, names: Readonly<Record<string, string>> = {}): string =>
  names[id] === undefined ? id : `${id} (${plain(names[id])})`;

/** Signs a client's existing key, which an operator registered or a former administrator signed. */
const confirmKey = async (context: Context, args: Arguments<'delivery'>, clientId: string): Promise<ExitCode> => {
  const { output } = context;
  const connection = await connectServer(context);
  const { ask, cluster, dir } = connection;
  const { client } = await ask('delivery.list', () => ({ client_id: clientId, limit: 1 }));
  if (client?.public_key === undefined)
    throw new UsageError(
      `${clientId} has no key yet: pass --key <line> (the output of 'isochron delivery key'), or generate a key with -o <file>`,
    );
  const key = fromBase64(client.public_key);
  output.message(
    `${clientId} has the key ${publicKeyToLine(key)}\nCompare it with the key that the holder gets from isochron delivery key.`,
  );
  if (!(await confirmRisk(context, 'delivery register confirms this key', `Is this ${clientId}'s key?`)))
    return exitCodes.failure;
  const admin = loadAdministratorKey(context, args, connection);
  if (admin === undefined)
    throw new FileError(clusterPaths(dir).key('admin'), '', 'an administrator key is required to sign a holder key');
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
  const signed = approvalBytes(cluster, clientId, key, fromBase64(public_key), fromBase64(challenge));
  return { signature: toBase64(nkeySigner(seed).sign(signed)), ...(proof === undefined ? {} : { admin_proof: proof }) };
};

// ── Connecting to the delivery service ──────────────────────────────────────

export interface ServerConnection extends Pick<OperatorConnection, 'bus' | 'cluster' | 'dir' | 'login'> {
  readonly server: DeliveryServer;
  /** The names of all validators. */
  readonly names: readonly string[];
  readonly ask: DeliveryRouter['ask'];
}

export const connectServer = async (context: Context): Promise<ServerConnection> => {
  const { bus, cluster, dir, login } = await connectOperator(context);
  const server = readDeliveryServer(dir);
  const names = server.all.map(({ name }) => name);
  const router = new DeliveryRouter(bus, names);
  const { clock, random, signal } = context;
  const retryOptions = { clock, random, signal, ...retryBudget, onRetry: () => undefined };
  const ask: DeliveryRouter['ask'] = (...request) => withRetries(() => router.ask(...request), retryOptions);
  return { bus, cluster, dir, login, server, names, ask };
};

/**
 * Loads the administrator key from `--admin-key` or `keys/admin.nk`. An unauthorised `keys/admin.nk` is ignored unless
 * `--replace` is set, in which case the server reports the problem.
 * @throws FileError
 */
export const loadAdministratorKey = (
  { clock, cwd }: Context,
  args: Arguments<'delivery'>,
  { dir }: Pick<ServerConnection, 'dir'>,
): Administrator | undefined => {
  const { key, membership } = clusterPaths(dir);
  const keyFile = args.adminKey;
  if (keyFile === undefined && !existsSync(key('admin'))) return undefined;
  const { envelope, snapshot } = readMembership(membership, readClusterFiles(dir).config);
  const { peerId, validToNs } = snapshot.adminProof;
  const loadedAdmin = readAdministrator(keyFile === undefined ? key('admin') : resolve(cwd, keyFile));
  // The proof lets others verify later who signed.
  const proof =
    loadedAdmin.proof ?? (peerId === loadedAdmin.publicKey ? extractAdminProof(membership, envelope) : undefined);
  const admin = proof === undefined ? loadedAdmin : { ...loadedAdmin, proof };
  if (keyFile !== undefined) return admin;
  const isAuthorised = peerId === admin.publicKey && Number(validToNs / 1_000_000n) > clock.now();
  return isAuthorised || args.replace ? admin : undefined;
};

/** Retries last long enough for another validator to take over the delivery service. */
const retryBudget = { retries: 0, totalMs: 10_000 };

/**
 * Returns the only argument after the subcommand.
 * @throws UsageError if it is missing or there are more
 */
export const onlyArgument = (args: Arguments<'delivery'>, what: string): string => {
  const [first, second] = args.operands;
  const { action } = args;
  if (first === undefined) throw new UsageError(`delivery ${action} needs ${what}`);
  if (second !== undefined) throw new UsageError(`delivery ${action} takes only ${what}, but also got '${second}'`);
  return first;
};

// ── Finding the delivery server ─────────────────────────────────────────────

interface DeliveryServer {
  readonly name: string;
  /** The X25519 key to which secrets are encrypted in transit. */
  readonly kexKey: Uint8Array;
  /** The member keys (`U…`) of all validators. */
  readonly validators: readonly string[];
  /** All validators, starting with this one. One of them runs the delivery service. */
  readonly all: readonly Pick<DeliveryServer, 'name' | 'kexKey'>[];
}

/** Returns the validator with the lowest rank. Ranks are never reused, so a later member cannot displace it. */
export const deliveryServerOf = (snapshot: Pick<Snapshot, 'members'>): DeliveryServer => {
  const { validators } = new Members(snapshot);
  const server = validators.at(-1);
  if (server === undefined) throw new ClusterUnavailableError('this cluster has no validator to store shares');
  const all = validators.map(({ name, kexKey }) => ({ name, kexKey })).reverse();
  return { name: server.name, kexKey: server.kexKey, validators: validators.map(({ peerId }) => peerId), all };
};

/** @throws FileError */
export const readDeliveryServer = (dir: string): DeliveryServer => {
  const { config } = readClusterFiles(dir);
  return deliveryServerOf(readMembership(clusterPaths(dir).membership, config).snapshot);
};
