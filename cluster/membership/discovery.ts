/** Discovers servers from the domains and multiaddrs in `bootstrap`, through DNS TXT records (libp2p `dnsaddr`). */
import { Resolver } from 'node:dns/promises';
import {
  type DnsaddrReferral,
  parseMultiaddr,
  parseTxtRecord,
  type ServerAddress,
} from '../../protocol/membership/multiaddr.ts';
import { messageOf, systemCodeOf } from '../errors.ts';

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
export const findServers = async ({ from: sources, dnsServers }: DiscoveryOptions) => {
  const finder = new ServerFinder(dnsServers);
  for (const source of sources) await finder.add(source);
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
      // DNS splits a long TXT record into several strings, which are joined before parsing.
      const records = (await this.#resolver.resolveTxt(name)).map((strings) => parseTxtRecord(strings.join('')));
      for (const { message } of records.flatMap(({ errors }) => errors)) this.problems.push(`${name}: ${message}`);
      return records.flatMap(({ addresses: entries }) => entries);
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
