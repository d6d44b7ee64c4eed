/**
 * Keeps a running node connected to its cluster. While no server is reachable, it looks for servers that have moved. It
 * also detects a one-way connection, on which the node can send requests but other members cannot reach it, and leaves
 * a server through which the leader's broadcasts (beacons) do not arrive.
 */
import { membersFact, receivesBeaconsFact } from '../actors/facts.ts';
import { currentSnapshot } from '../actors/membership/currentSnapshot.ts';
import type { NodeWorld } from '../actors/world.ts';
import { askVerb } from '../bus/askVerb.ts';
import type { Bus } from '../bus/bus.ts';
import { isServerNamed, serverName } from '../bus/nats/serverConfig.ts';
import { withoutCredentials } from '../bus/nats/servers.ts';
import { IsochronError, ignoreIsochronError } from '../protocol/errors.ts';
import { routineProbeIntervalMs } from '../protocol/intervals.ts';
import { toServerUrls } from '../protocol/membership/multiaddr.ts';
import type { System } from '../runtime/system/system.ts';
import type { Log, Random } from '../runtime/world/world.ts';
import { backoffMs } from '../timing/backoff.ts';
import type { Clock } from '../timing/clock.ts';
import { every, sleepUnlessAborted } from '../timing/waiting.ts';
import type { NodeConfigJson } from './files/configSchema.ts';
import { withoutFormerServers } from './files/servers/currentServers.ts';
import { probeServerInfo } from './host/servers/serverInfo.ts';
import { resolveServers } from './membership/joining.ts';
import { watchService } from './serviceWatch.ts';

interface ConnectionContext {
  readonly bus: Pick<Bus, 'ask' | 'status'>;
  readonly clock: Clock;
  readonly log: Log;
  /** Reconnects to the first of these servers that responds. */
  readonly reconnect: (servers: readonly string[]) => void;
}

// ── Servers that have moved ─────────────────────────────────────────────────

/**
 * Interval between server lookups while disconnected. A server that is merely restarting comes back within this time.
 */
const discoveryIntervalMs = 10_000;

interface DiscoveryContext extends ConnectionContext {
  /** The servers that the bus currently tries. */
  readonly servers: readonly string[];
  /** Looks up the current server addresses. */
  readonly discoverServers: () => Promise<readonly string[]>;
}

/** While the node is disconnected, periodically looks up the servers and tries any new addresses. */
export const rediscoverServers = async (
  { bus, clock, discoverServers, log, reconnect, servers }: DiscoveryContext,
  signal: AbortSignal,
): Promise<void> => {
  let knownServers = servers;
  const isDisconnected = (): boolean => bus.status().type === 'reconnecting';
  while (!signal.aborted) {
    await sleepUnlessAborted(clock, discoveryIntervalMs, signal);
    if (!isDisconnected()) continue;
    const discoveredServers = await discoverServers();
    const hasNewServer = discoveredServers.some((url) => !knownServers.includes(url));
    if (!hasNewServer || !isDisconnected() || signal.aborted) continue;
    knownServers = discoveredServers;
    log.info('servers_found', { servers: discoveredServers.map(withoutCredentials).join(', ') });
    reconnect(discoveredServers);
  }
};

// ── Inbound reachability ──

/** Interval between reachability probes. It grows with the number of members, to keep the total load small. */
const probeIntervalMs = 10_000;
const probeIntervalPerMemberMs = 20;
/** Interval after a failed probe. */
const probeRetryMs = 2_000;
/** Number of consecutive failures after which the node reconnects. */
const failuresMax = 3;
/** The same limit for a missing route. It outlasts the gap while two servers renew their routes one after the other. */
const missingRouteFailuresMax = 5;
/**
 * A peer's report that it cannot reach this node is trusted only if it arrives within this time. This includes the
 * peer's 2 s ping timeout. A later report may just mean that the peer is overloaded.
 */
const unreachableReportTimeoutMs = 3_000;
const probeTimeoutMs = 5_000;
const pingTimeoutMs = 1_000;
/** A failed probe is ignored if this node's event loop was blocked for this long, since it may have missed the ping. */
const eventLoopLagMs = 1_000;
const lagCheckIntervalMs = 500;
/** Minimum interval between reconnects. If one reconnect does not help, more would only disturb the other members. */
const reconnectBackoff = { minMs: 60_000, maxMs: 30 * 60_000 };

interface ProbeContext extends ConnectionContext {
  readonly random: Pick<Random, 'fraction'>;
  /** The members to probe: the other validators, because each has a server. */
  readonly peerNames: () => readonly string[];
  readonly servers: () => readonly string[];
  /** Whether messages have waited behind other data since this monotonic time. A failed probe then proves nothing. */
  readonly wasCongestedSince?: (sinceMs: number) => boolean;
  /** Whether the node runs its own server, which it must keep connected to all other servers. */
  readonly hasServer?: boolean;
  /** The interval between probes once every validator has been probed on this connection. Devices set it. */
  readonly restIntervalMs?: number | undefined;
  /** Returns a validator's server URL if that server is running. It is set if servers can miss a membership change. */
  readonly findRunningServer?: ((validator: string) => Promise<string | undefined>) | undefined;
}

/**
 * Asks each validator in turn to ping this node, and reconnects if the pings do not arrive. Reconnecting fixes both
 * likely causes. First, nats-server 2.9 sometimes loses its clients' subscriptions. Second, some servers may have missed
 * a change of the secret between the servers, and have routes only to each other. A validator that is absent although
 * its server is running is a sign of that. This node then moves to that server, where the two sides exchange the
 * membership that contains the secret. A device does so too, if it may be on the server of a revoked validator.
 */
export const monitorReachability = async (context: ProbeContext, signal: AbortSignal): Promise<void> => {
  const { bus, clock, log, peerNames, random, reconnect, servers } = context;
  let peerIndex = Math.floor(random.fraction() * peerNames().length);
  let failures = 0;
  let reconnects = 0;
  let nextReconnectMs = 0;
  /** The validator that caused the last reconnect. Only its reply shows that reconnecting has helped. */
  let lastFailedPeer: string | undefined;
  /** The validators that have replied, or whose server this node has tried, since its last outage. */
  const contactedPeers = new Set<string>();
  let lastProbe = { atMs: 0, server: '', countOnServer: 0 };
  while (!signal.aborted) {
    const names = peerNames();
    const intervalMs = Math.max(probeIntervalMs, names.length * probeIntervalPerMemberMs);
    await sleepUnlessAborted(clock, failures > 0 ? probeRetryMs : intervalMs * (0.5 + random.fraction()), signal);
    const name = names[peerIndex % names.length];
    const status = bus.status();
    if (name === undefined || status.type !== 'connected' || signal.aborted) {
      failures = 0;
      contactedPeers.clear();
      lastProbe.countOnServer = 0;
      continue;
    }
    const countOnServer = status.server === lastProbe.server ? lastProbe.countOnServer : 0;
    const mayRest = failures === 0 && countOnServer >= names.length;
    if (mayRest && clock.elapsed() - lastProbe.atMs < (context.restIntervalMs ?? 0)) continue;
    lastProbe = { atMs: clock.elapsed(), server: status.server, countOnServer: countOnServer + 1 };
    const { outcome, wasDelayed } = await probeAndWatchLag(context, name);
    const mayReconnect = clock.elapsed() >= nextReconnectMs;
    if (outcome === 'reachable') contactedPeers.add(name);
    const peerServer =
      outcome === 'noResponders' && mayReconnect ? await findServerToTry(context, name, contactedPeers) : undefined;
    const isRouteMissing = peerServer !== undefined;
    const isProbeFailed = (outcome === 'unreachable' || outcome === 'timeout' || isRouteMissing) && !wasDelayed;
    failures = isProbeFailed ? failures + 1 : 0;
    // A fault that may concern only this peer is confirmed by probing it again. A peer that timed out may be hung, so
    // move on to the next.
    if (outcome !== 'unreachable' && !isRouteMissing) peerIndex++;
    if (outcome === 'reachable' && name === lastFailedPeer && mayReconnect) reconnects = 0;
    if (failures < (isRouteMissing ? missingRouteFailuresMax : failuresMax) || !mayReconnect || signal.aborted)
      continue;
    log.warn('not_heard', { by: name, server: status.server, advice: 'reconnecting' });
    nextReconnectMs = clock.elapsed() + backoffMs(reconnects++, reconnectBackoff);
    failures = 0;
    lastFailedPeer = name;
    contactedPeers.add(name);
    reconnect(moveCurrentToEnd([...new Set([...(isRouteMissing ? [peerServer] : []), ...servers()])], status.server));
  }
};

/**
 * Returns the server of an absent validator, if moving there may bring a missed membership. A node without a server
 * moves only until it has contacted a majority of the validators. Otherwise, it could leave the working side of a
 * network partition, or alternate between two sides.
 */
const findServerToTry = async (
  { bus, findRunningServer, hasServer, peerNames }: ProbeContext,
  absentPeer: string,
  contactedPeers: Set<string>,
): Promise<string | undefined> => {
  if (findRunningServer === undefined || hasServer) return findRunningServer?.(absentPeer);
  const names = peerNames();
  const hasMajority = (): boolean => names.filter((name) => contactedPeers.has(name)).length * 2 > names.length;
  if (contactedPeers.has(absentPeer) || hasMajority()) return undefined;
  const ping = async (name: string): Promise<void> => {
    await askVerb(bus, name, 'presence.ping', {}, { timeoutMs: pingTimeoutMs });
    contactedPeers.add(name);
  };
  await Promise.all(names.map((name) => ping(name).catch(ignoreIsochronError)));
  return hasMajority() ? undefined : findRunningServer(absentPeer);
};

const isServerUrl = (server: string, url: string): boolean => url.endsWith(`/${server}`);

/** Moves the current server, which failed to deliver the pings, to the end of the list. */
const moveCurrentToEnd = (servers: readonly string[], currentServer: string): readonly string[] => {
  const isCurrent = (url: string): boolean => isServerUrl(currentServer, url);
  return [...servers.filter((url) => !isCurrent(url)), ...servers.filter(isCurrent)];
};

/** Whether the peer could reach this node, or why the peer itself did not reply. */
type ProbeResult = 'reachable' | 'unreachable' | 'timeout' | 'noResponders' | 'unknown';

const probe = async ({ bus, clock }: Pick<ProbeContext, 'bus' | 'clock'>, name: string): Promise<ProbeResult> => {
  const startMs = clock.elapsed();
  try {
    const { heard: wasPingAnswered } = await askVerb(
      bus,
      name,
      'presence.ping',
      { back: true },
      { timeoutMs: probeTimeoutMs },
    );
    if (wasPingAnswered === undefined) return 'unknown';
    if (wasPingAnswered) return 'reachable';
    return clock.elapsed() - startMs > unreachableReportTimeoutMs ? 'unknown' : 'unreachable';
  } catch (error) {
    if (!(error instanceof IsochronError)) throw error;
    if (error.code === 'ASK_TIMEOUT') return 'timeout';
    return error.code === 'NO_RESPONDERS' ? 'noResponders' : 'unknown';
  }
};

/** Probes a validator, and reports whether this node's event loop or link has delayed the probe. */
const probeAndWatchLag = async (context: Pick<ProbeContext, 'bus' | 'clock' | 'wasCongestedSince'>, name: string) => {
  const { clock } = context;
  const controller = new AbortController();
  const startMs = clock.elapsed();
  let lastCheckMs = startMs;
  let wasBlocked = false;
  const checkLag = (): void => {
    wasBlocked ||= clock.elapsed() - lastCheckMs > lagCheckIntervalMs + eventLoopLagMs;
    lastCheckMs = clock.elapsed();
  };
  every(clock, lagCheckIntervalMs, checkLag, controller.signal);
  const outcome = await probe(context, name).finally(() => controller.abort());
  checkLag();
  return { outcome, wasDelayed: wasBlocked || context.wasCongestedSince?.(startMs) === true };
};

// ── Network partitions ──

/**
 * Moves the bus to the server on which JetStream has found a quorum, unless another validator is reachable. A validator
 * that stayed on its cut-off server could hold the lease for delivering secret shares while no other can reach it.
 * @param quorumServer the `host:port` of the server with the quorum
 */
export const reconnectToQuorumServer = async (
  context: Omit<ProbeContext, 'random'>,
  quorumServer: string,
): Promise<void> => {
  const { bus, log, peerNames, reconnect, servers } = context;
  const names = peerNames();
  const pings = names.map((name) => askVerb(bus, name, 'presence.ping', {}, { timeoutMs: pingTimeoutMs }));
  const isPeerReachable = await Promise.any(pings).then(
    () => true,
    () => false,
  );
  const status = bus.status();
  const quorumUrl = servers().find((url) => isServerUrl(quorumServer, url));
  if (isPeerReachable || status.type !== 'connected' || status.server === quorumServer || quorumUrl === undefined)
    return;
  log.warn('not_heard', { by: names.join(), server: status.server, advice: 'reconnecting' });
  reconnect([...new Set([quorumUrl, ...moveCurrentToEnd(servers(), status.server)])]);
};

// ── Running all of these for a node ──

interface NodeConnection {
  /** The node's configuration, whose `nats` section lists the initial servers. */
  readonly config: NodeConfigJson;
  readonly world: NodeWorld;
  readonly system: System;
  /** The servers that the bus currently tries. */
  readonly servers: readonly string[];
  /** Whether to discover further servers. This is false if the user specified the servers explicitly. */
  readonly mayFind: boolean;
  readonly reconnect: ConnectionContext['reconnect'];
  readonly wasCongestedSince: (sinceMs: number) => boolean;
  readonly onQuorumRegained: (listener: (server: string) => void) => void;
  /** Whether the node runs its own server. */
  readonly hasServer: boolean;
  /** Whether `isochron up` runs the node. It gives every membership to all servers itself. */
  readonly hasParent: boolean;
}

/** The reply to the membership change must be sent before the connection closes. */
const leaveDelayMs = 1_000;

/**
 * Returns a function that receives the servers of each membership, and moves the node off a server that is no longer
 * listed. That server keeps accepting the node, but loses its routes as soon as the route secret is replaced.
 */
export const leaveUnlistedServers = (
  { bus, clock, reconnect, servers }: Pick<ProbeContext, 'bus' | 'clock' | 'reconnect' | 'servers'>,
  signal: AbortSignal,
) => {
  const seenUrls = new Set<string>();
  let listedUrls: readonly string[] = [];
  const isUnlisted = (url: string): boolean => seenUrls.has(url) && !listedUrls.includes(url);
  return async (urls: readonly string[]): Promise<void> => {
    listedUrls = urls;
    for (const url of urls) seenUrls.add(url);
    await sleepUnlessAborted(clock, leaveDelayMs, signal);
    const status = bus.status();
    if (signal.aborted || status.type !== 'connected') return;
    const formerUrl = [...seenUrls].find((url) => isUnlisted(url) && isServerUrl(status.server, url));
    // The server stays as the last resort, because a sole validator may not have moved yet.
    if (formerUrl !== undefined) reconnect([...servers().filter((url) => !isUnlisted(url)), formerUrl]);
  };
};

const serverInfoTimeoutMs = 2_000;

/** Starts all of the above for a node. They run until the signal aborts. */
export const maintainConnection = (connection: NodeConnection, signal: AbortSignal): void => {
  const { config, hasServer, mayFind: allowsDiscovery, onQuorumRegained, reconnect, system, world } = connection;
  const { bus, clock, log, random } = world;
  let { servers } = connection;
  const discoverServers = async (): Promise<readonly string[]> => {
    servers = await resolveServers(config, currentSnapshot(system)?.snapshot, () => undefined);
    // No listed server responds, so this node may know the current ones under other addresses, as it does behind NAT.
    servers = [...new Set([...servers, ...(config.nats.servers ?? [])])];
    return servers;
  };
  const peerNames = (): readonly string[] =>
    (system.facts.get(membersFact)?.all ?? []).flatMap(({ name, role }) =>
      role === 'validator' && name !== config.name ? [name] : [],
    );
  const context = { bus, clock, log, reconnect, wasCongestedSince: connection.wasCongestedSince };
  if (allowsDiscovery) void rediscoverServers({ ...context, servers, discoverServers }, signal);
  const probeServer = async (url: string): Promise<boolean> =>
    (await probeServerInfo(url, clock, serverInfoTimeoutMs)) !== undefined;
  // A validator that has moved or was added since this node started is listed only in the membership.
  const memberServers = (): readonly string[] =>
    (system.facts.get(membersFact)?.validators ?? []).flatMap(({ addresses }) => addresses.flatMap(toServerUrls));
  const knownServers = (): readonly string[] => {
    if (!allowsDiscovery) return servers;
    const members = system.facts.get(membersFact)?.validators ?? [];
    const currentUrls = withoutFormerServers(config, { members }, servers);
    return [...new Set([...currentUrls, ...memberServers(), ...servers])];
  };
  const findRunningServer = async (validator: string): Promise<string | undefined> => {
    const listedUrls = system.facts.get(membersFact)?.byName(validator)?.addresses.flatMap(toServerUrls) ?? [];
    // Probing only the listed address spares the other servers a TLS handshake with every device.
    const urls = allowsDiscovery && listedUrls.length > 0 ? listedUrls : knownServers();
    const infos = await Promise.all(urls.map((url) => probeServerInfo(url, clock, serverInfoTimeoutMs)));
    const expectedName = serverName(config.cluster, validator);
    return urls.find((_, index) => isServerNamed(expectedName, infos[index]?.server_name ?? ''));
  };
  const probeContext = { ...context, peerNames, servers: () => servers };
  const canMissChanges = !connection.hasParent && config.nats.servers !== undefined;
  const restIntervalMs = config.role === 'device' ? routineProbeIntervalMs(world.config.parameters) : undefined;
  void monitorReachability(
    { ...probeContext, hasServer, random, restIntervalMs, ...(canMissChanges && { findRunningServer }) },
    signal,
  );
  if (canMissChanges && allowsDiscovery) {
    const onListedServers = leaveUnlistedServers({ ...context, servers: knownServers }, signal);
    system.facts.hear(membersFact, (members) => members && void onListedServers(memberServers()));
  }
  const serviceWatch = {
    ...context,
    beaconTimeoutMs: world.config.parameters.beaconTimeoutMs,
    receivesBeacons: () => system.facts.get(receivesBeaconsFact) === true,
    servers: knownServers,
    isServerUp: probeServer,
  };
  void watchService(serviceWatch, signal);
  onQuorumRegained((quorumServer) => void reconnectToQuorumServer(probeContext, quorumServer));
};
