/** Connects operator commands to the delivery service, and loads the administrator key that they sign with. */

import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import { DeliveryRouter, withRetries } from '../../client/delivery/transport.ts';
import { connectOperator, type OperatorConnection } from '../../cluster/connect.ts';
import { ClusterUnavailableError } from '../../cluster/errors.ts';
import { clusterPaths, readClusterFiles, readMembership } from '../../cluster/files/clusterFiles.ts';
import { type Administrator, extractAdminProof, readAdministrator } from '../../cluster/files/nextMembership.ts';
import { Members, type Snapshot } from '../../protocol/membership/types.ts';
import type { Arguments } from '../arguments.ts';
import type { Context } from '../context.ts';

export interface DeliveryConnection extends Pick<OperatorConnection, 'bus' | 'cluster' | 'dir' | 'login'> {
  readonly server: DeliveryServer;
  /** The names of all validators. */
  readonly names: readonly string[];
  /** Sends a request to the validator that runs the delivery service, with retries. */
  readonly ask: DeliveryRouter['ask'];
}

export const connectDeliveryService = async (context: Context): Promise<DeliveryConnection> => {
  const { bus, cluster, dir, login } = await connectOperator(context);
  const server = readDeliveryServer(dir);
  const { names } = server;
  const router = new DeliveryRouter(bus, names);
  const { clock, random, signal } = context;
  const retryOptions = { clock, random, signal, ...retryBudget, onRetry: () => undefined };
  const ask: DeliveryRouter['ask'] = (verb, message, options = requestOptions) =>
    withRetries(() => router.ask(verb, message, options), retryOptions);
  return { bus, cluster, dir, login, server, names, ask };
};

/**
 * Loads the administrator key from `--admin-key` or `keys/admin.nk`. If `keys/admin.nk` is no longer authorised, it is
 * ignored. With `--replace` it is used anyway, so that the server reports the problem.
 * @throws FileError
 */
export const loadAdministratorKey = (
  { clock, cwd }: Context,
  args: Arguments<'delivery'>,
  { dir }: Pick<DeliveryConnection, 'dir'>,
): Administrator | undefined => {
  const { key: keyPath, membership: membershipFile } = clusterPaths(dir);
  const keyFile = args.adminKey;
  if (keyFile === undefined && !existsSync(keyPath('admin'))) return undefined;
  const { envelope, snapshot } = readMembership(membershipFile, readClusterFiles(dir).config);
  const { peerId, validToNs } = snapshot.adminProof;
  const loadedAdmin = readAdministrator(keyFile === undefined ? keyPath('admin') : resolve(cwd, keyFile));
  // The proof is the system key's authorisation of this administrator. It is attached so that others can verify the
  // signature later.
  const proof =
    loadedAdmin.proof ?? (peerId === loadedAdmin.publicKey ? extractAdminProof(membershipFile, envelope) : undefined);
  const admin = proof === undefined ? loadedAdmin : { ...loadedAdmin, proof };
  if (keyFile !== undefined) return admin;
  const isAuthorised = peerId === admin.publicKey && Number(validToNs / 1_000_000n) > clock.now();
  return isAuthorised || args.replace ? admin : undefined;
};

/** A cluster's first request waits while the service creates its streams and its database. */
const requestOptions = { timeoutMs: 30_000 };
/** Retries last long enough for another validator to take over the delivery service. */
const retryBudget = { retries: 0, totalMs: 10_000 };

interface DeliveryServer {
  readonly name: string;
  /** The member keys (`U…`) of all validators. */
  readonly validators: readonly string[];
  /** The names of all validators, lowest rank first. One of them runs the delivery service. */
  readonly names: readonly string[];
}

/** Returns the validator with the lowest rank. Ranks are never reused, so a later member cannot displace it. */
export const selectDeliveryServer = (snapshot: Pick<Snapshot, 'members'>): DeliveryServer => {
  const { validators } = new Members(snapshot);
  const server = validators.at(-1);
  if (server === undefined) throw new ClusterUnavailableError('this cluster has no validator to store shares');
  const names = validators.map(({ name }) => name).reverse();
  return { name: server.name, validators: validators.map(({ peerId }) => peerId), names };
};

/** @throws FileError */
export const readDeliveryServer = (dir: string): DeliveryServer => {
  const { config } = readClusterFiles(dir);
  return selectDeliveryServer(readMembership(clusterPaths(dir).membership, config).snapshot);
};
