/** Opens a dealer from the cluster directory, for applications that run on the admin workstation. */
import { existsSync } from 'node:fs';
import { connectNats } from '../../bus/nats/transport.ts';
import {
  clusterPaths,
  readClusterFiles,
  readMembership,
  readNkey,
  tlsOption,
} from '../../cluster/files/clusterFiles.ts';
import { extractAdminProof, readAdministrator } from '../../cluster/files/nextMembership.ts';
import { readCurrentServers } from '../../cluster/files/servers/currentServers.ts';
import { Members } from '../../protocol/membership/types.ts';
import { nkeySigner } from '../../protocol/nkeys.ts';
import { verbs } from '../../protocol/verbs.ts';
import { createClock } from '../../runtime/clock/clock.ts';
import { createRandom } from '../../runtime/world/random.ts';
import { Dealer } from './dealer.ts';
import { DeliveryRouter, withRetries } from './transport.ts';

/** The timeout is long, because a deposit waits for disk writes on several validators, and possibly for a failover. */
const requestOptions = { timeoutMs: 30_000 };
const retryPolicy = { retries: 0, totalMs: 60_000 };

export interface OpenedDealer {
  /** The dealer, which is connected to the cluster. */
  readonly dealer: Dealer;
  /** Closes the dealer's connection. */
  close(): Promise<void>;
}

/**
 * Connects as the operator of the cluster in `directory`, and signs with `keys/admin.nk` if it exists.
 * @throws FileError, BusUnavailableError, BusDeniedError
 */
export const openDealer = async (directory: string): Promise<OpenedDealer> => {
  const { config } = readClusterFiles(directory);
  const { cluster, nats, systemKey } = config;
  const { key, membership } = clusterPaths(directory);
  const { envelope, snapshot } = readMembership(membership, config);
  const operator = readNkey(key('operator'));
  const admin = existsSync(key('admin')) ? readAdministrator(key('admin')) : undefined;
  const isCurrentAdmin = admin?.publicKey === snapshot.adminProof.peerId;
  const seed = admin !== undefined && isCurrentAdmin ? admin.seed : operator.seed;
  const { servers, url } = readCurrentServers({ config, dir: directory });
  const clock = createClock();
  const random = createRandom();
  const bus = await connectNats({
    cluster,
    node: 'operator',
    role: 'operator',
    verbs,
    clock,
    random,
    seed: operator.seed,
    servers: servers ?? url,
    ...tlsOption(directory, nats.tls),
  });
  const router = new DeliveryRouter(
    bus,
    new Members(snapshot).validators.map(({ name }) => name),
  );
  const retryContext = { ...retryPolicy, clock, random, signal: undefined, onRetry: () => undefined };
  const dealer = new Dealer({
    cluster,
    systemKey,
    clock,
    random,
    known: [snapshot.adminProof],
    signer: nkeySigner(seed),
    onlySigned: true,
    adminProof: isCurrentAdmin ? extractAdminProof(membership, envelope) : undefined,
    ask: (verb, message) => withRetries(() => router.ask(verb, () => message, requestOptions), retryContext),
  });
  return { dealer, close: () => bus.drain() };
};
