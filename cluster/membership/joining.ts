/**
 * Starts a node that is not a member yet. It discovers the cluster's servers by domain or address and waits until an
 * administrator has added it.
 *
 * A joining node takes all settings from the membership, so they cannot be mistyped. That includes the CA certificate,
 * so the first connection, which fetches the membership, cannot verify the server. This is safe because the membership
 * is signed and NATS authentication does not reveal the key. Trade-off: a man in the middle can send requests as this
 * node until that connection closes.
 */
import { Resolver } from 'node:dns/promises';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { BusDeniedError, BusUnavailableError } from '../../bus/errors.ts';
import { splitServerUrls } from '../../bus/nats/servers.ts';
import { askVerb } from '../../bus/requester.ts';
import { IsochronError } from '../../protocol/errors.ts';
import {
  type DnsaddrReferral,
  parseMultiaddr,
  parseTxtRecord,
  type ServerAddress,
} from '../../protocol/membership/multiaddr.ts';
import type { Snapshot } from '../../protocol/membership/types.ts';
import { verifyAllowingSlowClock } from '../../protocol/membership/verify.ts';
import type { Random } from '../../runtime/world/world.ts';
import type { Clock } from '../../timing/clock.ts';
import { sleepUnlessAborted } from '../../timing/waiting.ts';
import { messageOf, systemCodeOf } from '../errors.ts';
import { type NodeConfigJson, nodeConfigSchema, parametersOf, readNkey, tlsOption } from '../files/clusterFiles.ts';
import { isBrokenJson, quarantinePath, restoreMembership } from '../files/emptiedFiles.ts';
import { quarantineLostStore } from '../files/lostStore.ts';
import { nodePaths, serverUrlList, tlsFiles } from '../files/nodeFiles.ts';
import { readText, readValidatedJson } from '../files/read.ts';
import { applyPendingChange, jsonText, readableFile, writeFilesAtomic } from '../files/write.ts';
import type { VerifiedMembership } from './heldMembership.ts';
import { backoffMs } from '../../timing/backoff.ts';

/** The file that holds the join request until the node is a member. */
export const joinRequestFile = (dir: string): string => join(dir, 'join-request.txt');

/** Checks whether the node in `dir` has keys and is still waiting to become a member. */
export const isAwaitingMembership = (dir: string): boolean => {
  applyPendingChange(dir);
  return existsSync(joinRequestFile(dir)) && !existsSync(nodePaths(dir).membership);
};

/** @throws FileError */
export const readJoinRequest = (dir: string): string => readText(joinRequestFile(dir)).trim();

/** Attempts back off, because a node may wait for days. */
const joinBackoff = { minMs: 1_000, maxMs: 5_000 };
const requestTimeoutMs = 3_000;

interface JoinContext {
  /** The node directory. */
  readonly dir: string;
  readonly clock: Clock;
  readonly random: Random;
  readonly signal: AbortSignal;
  /** Called when the reason for waiting changes. */
  readonly onWait: (reason: string) => void;
}

/**
 * Resolves when this node is a member and its directory is complete, or when the signal aborts. It accepts only a
 * membership signed by an administrator of the configured system key.
 * @throws FileError
 */
export const joinCluster = async (context: JoinContext): Promise<void> => {
  const { dir } = context;
  const config = readValidatedJson(nodePaths(dir).config, nodeConfigSchema);
  const fetchedMembership = await awaitMembership(context, config, { knowsAuthority: false });
  if (fetchedMembership !== undefined) writeMembership(dir, config, fetchedMembership);
};

/**
 * If this node is a device, renames its empty or damaged state files and fetches the membership again if necessary.
 * Returns when the device can start, or when the signal aborts.
 * @param servers comma-separated URLs to use instead of those in the node's configuration
 * @throws FileError
 */
export const recoverDevice = async (context: JoinContext, servers?: string): Promise<void> => {
  const { dir, onWait } = context;
  const { config: file, membership, store } = nodePaths(dir);
  const config = readValidatedJson(file, nodeConfigSchema);
  if (config.role !== 'device') return;
  if (quarantineLostStore(store)) onWait(`${store} was empty or damaged; it was renamed to ${quarantinePath(store)}`);
  if (!isBrokenJson(membership)) return;
  onWait(`${membership} is empty or damaged; fetching it from a validator`);
  const nats = servers === undefined ? config.nats : { ...config.nats, servers: [...splitServerUrls(servers)] };
  const fetchedMembership = await awaitMembership(context, { ...config, nats }, { knowsAuthority: true });
  if (fetchedMembership !== undefined) restoreMembership(membership, fetchedMembership.envelope);
};

/** Whether the node can check the servers' certificates. A joining node learns their CA from the membership. */
type TlsTrust = { readonly knowsAuthority: boolean };

/** Retries until a validator sends a membership that lists this node. Returns undefined if the signal aborts. */
const awaitMembership = async (
  context: JoinContext,
  config: NodeConfigJson,
  trust: TlsTrust,
): Promise<VerifiedMembership | undefined> => {
  const { clock, onWait, signal } = context;
  let lastReason = '';
  for (let retries = 0; !signal.aborted; retries++) {
    try {
      return await fetchOwnMembership(context, config, trust);
    } catch (error) {
      if (!(error instanceof IsochronError)) throw error;
      const reason = describeJoinFailure(error);
      if (reason !== lastReason) onWait(reason);
      lastReason = reason;
    }
    await sleepUnlessAborted(clock, backoffMs(retries, joinBackoff), signal);
  }
  return undefined;
};

const describeJoinFailure = (error: IsochronError): string => {
  if (error instanceof BusDeniedError) return 'the servers do not recognise this node yet';
  if (error.code === 'NO_RESPONDERS') return 'no validator is ready';
  return error.message;
};

const fetchOwnMembership = async (
  { clock, dir, random }: JoinContext,
  config: NodeConfigJson,
  { knowsAuthority }: TlsTrust,
): Promise<VerifiedMembership> => {
  const problems: string[] = [];
  const servers = await resolveServers(config, undefined, (problem) => problems.push(problem));
  const { seed, publicKey } = readNkey(nodePaths(dir).natsKey);
  const { cluster, name, role, systemKey } = config;
  // Certificates cannot be verified yet, because the CA arrives with the signed membership.
  const skipsVerification =
    !knowsAuthority && config.nats.tls === undefined && servers.some((url) => url.startsWith('tls:'));
  const tlsOptions = skipsVerification
    ? { tls: { rejectUnauthorized: false } as const }
    : tlsOption(dir, config.nats.tls);
  const busOptions = { cluster, node: name, role, clock, random, ...tlsOptions };
  const { connectNats } = await import('../../bus/nats/transport.ts');
  const bus = await connectNats({ ...busOptions, servers, seed }).catch((error: unknown) => {
    if (!(error instanceof BusUnavailableError) || problems.length === 0) throw error;
    throw new BusUnavailableError([error.message, ...problems].join('; '), { cause: error });
  });
  try {
    const { envelope } = await askVerb(bus, 'any', 'membership.get', {}, { timeoutMs: requestTimeoutMs });
    const snapshot = verifyAllowingSlowClock(envelope, { systemKey, clusterId: cluster, nowMs: clock.now() });
    const isMember = snapshot.members.some((member) => member.name === name && member.natsKey === publicKey);
    if (!isMember) throw new BusDeniedError('not a member yet');
    return { envelope, snapshot };
  } finally {
    await bus.drain();
  }
};

/** Writes the membership and applies its settings to the node's configuration. */
const writeMembership = (dir: string, nodeConfig: NodeConfigJson, { envelope, snapshot }: VerifiedMembership): void => {
  const { config: file, membership, tls } = nodePaths(dir);
  const { deltaTMs, settings } = snapshot;
  const ca =
    nodeConfig.nats.tls === undefined && serverUrlList(nodeConfig).startsWith('tls:') ? settings?.ca : undefined;
  const config = {
    ...nodeConfig,
    preset: (['lab', 'field'] as const).find((preset) => preset === settings?.preset) ?? nodeConfig.preset,
    parameters: { ...settings?.parameters, ...nodeConfig.parameters },
    nats: { ...nodeConfig.nats, ...(ca === undefined ? {} : { tls: { caFile: tlsFiles.caFile } }) },
  };
  const hasSameEpochDuration = parametersOf(file, config).epochDurationMs === deltaTMs;
  const parameters = hasSameEpochDuration ? config.parameters : { ...config.parameters, epochDurationMs: deltaTMs };
  writeFilesAtomic(dir, [
    ...(ca === undefined ? [] : [readableFile(tls('caFile'), ca)]),
    readableFile(file, jsonText({ ...config, parameters })),
    readableFile(membership, jsonText(envelope)),
  ]);
};

/**
 * Returns a node's servers in the order in which it tries them: configured servers, then those discovered through
 * `bootstrap`, then those in the membership.
 * @param onProblem called for each failed lookup
 */
export const resolveServers = async (
  config: NodeConfigJson,
  snapshot: Pick<Snapshot, 'members'> | undefined,
  onProblem: (problem: string) => void,
): Promise<readonly string[]> => {
  const configuredUrls = config.nats.servers ?? [config.nats.url];
  const { bootstrap = [], dnsServers } = config;
  const bootstrapResult = await findServers({ from: bootstrap, dnsServers });
  const membershipResult = await findServers({ from: (snapshot?.members ?? []).flatMap(({ addresses }) => addresses) });
  for (const problem of bootstrapResult.problems) onProblem(problem);
  const discoveredUrls = [...bootstrapResult.nodes, ...membershipResult.nodes].flatMap(({ servers }) => servers);
  // A connection uses TLS for either all of its servers or none.
  const isTls = configuredUrls.some((url) => url.startsWith('tls:'));
  return [...new Set([...configuredUrls, ...discoveredUrls.filter((url) => url.startsWith('tls:') === isTls)])];
};

// ── Server discovery (`bootstrap` in `isochron.json`) ──

/** Timeout for each of the two DNS attempts. A starting node must not wait long for a dead resolver. */
const lookupTimeoutMs = 1_500;
const lookupAttempts = 2;
/** Maximum depth of referrals from one domain to another. */
const referralsMax = 3;
const addressesMax = 64;

interface DiscoveredNode {
  /** The node's identity, or its host if the addresses have no identity. */
  readonly id: string;
  /** The `nats://` and `tls://` URLs, for nodes. */
  readonly servers: readonly string[];
  /** The `ws://` and `wss://` URLs, for browsers. */
  readonly websockets: readonly string[];
}

interface DiscoveryOptions {
  /** Domains and multiaddrs. Multiaddrs start with a slash. */
  readonly from: readonly string[];
  /** DNS server addresses, such as `127.0.0.1:5353`. Default: the system's resolvers. */
  readonly dnsServers?: readonly string[] | undefined;
}

/** Resolves all sources. It never throws, and reports failed lookups in `problems`. */
export const findServers = async ({ from, dnsServers }: DiscoveryOptions) => {
  const finder = new ServerFinder(dnsServers);
  for (const source of from) await finder.add(source);
  return { nodes: groupByNode(finder.addresses), problems: finder.problems };
};

class ServerFinder {
  readonly addresses: ServerAddress[] = [];
  readonly problems: string[] = [];
  readonly #resolver = new Resolver({ timeout: lookupTimeoutMs, tries: lookupAttempts });
  readonly #visitedDomains = new Set<string>();

  /** @throws Error if a DNS server address is invalid */
  constructor(dnsServers: readonly string[] | undefined) {
    if (dnsServers !== undefined) this.#resolver.setServers(dnsServers);
  }

  async add(source: string): Promise<void> {
    if (!source.startsWith('/')) return this.#resolveDomain({ domain: source, node: undefined }, 0);
    try {
      await this.#collect([parseMultiaddr(source)], undefined, 0);
    } catch (error) {
      this.problems.push(messageOf(error));
    }
  }

  /** Looks up `_dnsaddr.<domain>`, and falls back to the domain itself if that lists nothing. */
  async #resolveDomain({ domain, node }: DnsaddrReferral, depth: number): Promise<void> {
    if (this.#visitedDomains.has(domain) || depth > referralsMax) return;
    this.#visitedDomains.add(domain);
    for (const name of [`_dnsaddr.${domain}`, domain]) {
      const entries = await this.#lookupRecords(name);
      if (entries === undefined) return;
      if (entries.length > 0) return this.#collect(entries, node, depth);
    }
    this.problems.push(`${domain}: no address found in the TXT records of _dnsaddr.${domain} or ${domain}`);
  }

  /** Returns undefined if the DNS server does not reply. */
  async #lookupRecords(name: string): Promise<readonly (ServerAddress | DnsaddrReferral)[] | undefined> {
    try {
      // A long TXT record is split into several strings.
      const records = (await this.#resolver.resolveTxt(name)).map((strings) => parseTxtRecord(strings.join('')));
      for (const { message } of records.flatMap(({ wrong }) => wrong)) this.problems.push(`${name}: ${message}`);
      return records.flatMap(({ found }) => found);
    } catch (error) {
      const code = systemCodeOf(error);
      if (code === 'ENOTFOUND' || code === 'ENODATA') return [];
      this.problems.push(`${name}: no answer from the DNS server (${code || messageOf(error)})`);
      return undefined;
    }
  }

  /** @param nodeFilter if set, only this node's addresses are collected */
  async #collect(
    entries: readonly (ServerAddress | DnsaddrReferral)[],
    nodeFilter: string | undefined,
    depth: number,
  ): Promise<void> {
    for (const entry of entries) {
      if (nodeFilter !== undefined && entry.node !== undefined && entry.node !== nodeFilter) continue;
      if ('domain' in entry) await this.#resolveDomain(entry, depth + 1);
      else if (this.addresses.length < addressesMax) this.addresses.push(entry);
    }
  }
}

/** Groups addresses by node, in the order in which they were found. */
const groupByNode = (addresses: readonly ServerAddress[]): readonly DiscoveredNode[] => {
  const nodes = new Map<string, Set<string>>();
  for (const { url, node } of addresses) {
    const id = node ?? new URL(url).hostname;
    nodes.set(id, (nodes.get(id) ?? new Set()).add(url));
  }
  return [...nodes].map(([id, urls]) => ({
    id,
    servers: [...urls].filter((url) => !url.startsWith('ws')),
    websockets: [...urls].filter((url) => url.startsWith('ws')),
  }));
};
