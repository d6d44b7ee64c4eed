/** `isochron init` creates the keys, membership and configuration of a cluster. */

import { basename, resolve } from 'node:path';
import { isLoopback } from '../../../bus/nats/servers.ts';
import { recommendedServerVersion } from '../../../bus/nats/versions.ts';
import { readNetworkInterfaces } from '../../../bus/networkInterfaces.ts';
import { cliProgramName, commandText } from '../../../cluster/commandText.ts';
import { UsageError } from '../../../cluster/errors.ts';
import { clusterPaths, readClusterFiles } from '../../../cluster/files/clusterFiles.ts';
import { invalidNatsUrlMessage, normalizeServerUrl } from '../../../cluster/files/configSchema.ts';
import { type CreatedCluster, makeCluster, type NewCluster } from '../../../cluster/files/makeCluster.ts';
import { sealPlainKeys } from '../../../cluster/files/plainKeys.ts';
import { readText } from '../../../cluster/files/read.ts';
import { hostAndPort } from '../../../cluster/files/servers/addresses.ts';
import { planServer, type ServerEndpoint } from '../../../cluster/files/servers/serverPlan.ts';
import { websocketListenersOf } from '../../../cluster/files/servers/websocketListeners.ts';
import { planLocalServers, publicAddress } from '../../../cluster/host/servers/ports.ts';
import { fromHex } from '../../../protocol/bytes.ts';
import { macWithColons, readMac, validateSenderMac } from '../../../protocol/mac.ts';
import { findAddressClash } from '../../../protocol/membership/servers.ts';
import { fieldParameters, type Parameters, type Preset, parseParameters } from '../../../protocol/parameters.ts';
import { isName } from '../../../protocol/roles.ts';
import type { Arguments } from '../../arguments.ts';
import type { Context } from '../../context.ts';
import { isNetworkUrl, localServerChecks } from '../../doctor/serverVersion.ts';
import { formatCount, plain } from '../../render/text.ts';
import { parameterChanges } from './parameterChanges.ts';

export const run = async (context: Context, args: Arguments<'init'>): Promise<undefined> => {
  const { clock, cwd, globals, output, random } = context;
  const { validators, websocket: hasWebsocket } = args;
  const nats =
    globals.nats === undefined
      ? await planLocalServers(validators, random, resolveListenAddress(args.network), { hasWebsocket })
      : parseServers(globals.nats, validators, { hasWebsocket });
  const { preset } = args;
  const epochDurationMs = args.epochDuration;
  const parameters = {
    ...(epochDurationMs === undefined ? {} : { epochDurationMs }),
    ...parameterChanges(preset, args.set),
  };
  const { devices } = args;
  const cluster = args.name;
  if (cluster !== undefined && !isName(cluster))
    throw new UsageError(`--name: expected up to 32 characters from a-z, 0-9 and -, got '${cluster}'`);
  const newCluster = await makeCluster(
    {
      dir: resolve(cwd, args.dir),
      ...(cluster === undefined ? {} : { cluster }),
      validators,
      devices,
      threshold: args.matThreshold,
      macs: parseMacOptions(args.mac, { validator: validators, device: devices }),
      preset,
      nats,
      parameters,
    },
    clock,
    random,
  );
  sealPlainKeys(readClusterFiles(newCluster.dir), random);
  const isLocal = globals.nats === undefined || isLoopback(hostAndPort(newCluster.nats).host);
  const folder = basename(newCluster.dir);
  if (cluster === undefined && newCluster.cluster !== folder.toLowerCase())
    output.message(
      `the cluster is named ${newCluster.cluster}, after ${plain(folder)}; use --name to choose another name`,
    );
  await warnAboutLocalServer(context, nats, isLocal);
  output.confirmation(newCluster, () =>
    [
      describeCluster(newCluster, nats),
      timingText(preset, parameters),
      ...(isLocal ? localNextSteps(newCluster.dir) : remoteNextSteps(newCluster.dir, nats)),
    ].join('\n'),
  );
};

/**
 * Warns if this machine's nats-server is too old for the new cluster. Other machines often have the same package, so
 * the version matters even if the servers will run there. A missing server is left to `up`.
 */
const warnAboutLocalServer = async (
  { env, output }: Context,
  nats: NewCluster['nats'],
  isLocal: boolean,
): Promise<void> => {
  const { servers = [nats] } = nats;
  const websockets = servers.flatMap(websocketListenersOf);
  const use = { serverCount: servers.length, isNetworked: isNetworkUrl(nats.url), ...(isLocal && { websockets }) };
  for (const { detail, status } of await localServerChecks(env, use)) if (status === 'warn') output.warn(detail);
};

/**
 * Returns the address on which the servers listen, or undefined for loopback only.
 * @throws UsageError
 */
const resolveListenAddress = (network: Arguments<'init'>['network']): string | undefined => {
  const address = network === 'private' ? undefined : publicAddress(readNetworkInterfaces());
  if (network === 'public' && address === undefined)
    throw new UsageError('--network: this machine has no public IPv4 address; specify the servers with --nats');
  return address;
};

/** Parses one server URL, or a comma-separated URL for each validator. */
const parseServers = (
  urls: string,
  validators: number,
  options: { readonly hasWebsocket: boolean },
): NewCluster['nats'] => {
  const servers = urls.split(',').map((text) => planServer(parseServerUrl(text), options));
  const [{ url, websocketPort } = planServer(urls)] = servers;
  if (servers.length === 1) return { url, websocketPort };
  if (servers.length > validators)
    throw new UsageError(`--nats: expected at most one server per validator (${validators} in total), got '${urls}'`);
  const clash = findAddressClash(servers.map((server, index) => ({ ...server, name: `validator-${index + 1}` })));
  if (clash !== undefined) throw new UsageError(clash);
  return { url, websocketPort, servers };
};

const parseServerUrl = (text: string): string => {
  const url = normalizeServerUrl(text);
  if (url === undefined) throw new UsageError(`--nats: ${invalidNatsUrlMessage}, got '${text}'`);
  if (url.startsWith('nats://') && !isLoopback(hostAndPort(url).host))
    throw new UsageError(`--nats: expected tls:// for a server on another machine, got '${url}'`);
  return url;
};

const describeCluster = (
  { dir, cluster, preset, nats, nodes }: CreatedCluster,
  { servers }: NewCluster['nats'],
): string => {
  const validators = nodes.filter((name) => name.startsWith('validator-')).length;
  const urls = servers?.map(({ url }) => url).join(', ') ?? nats;
  return [
    `Cluster ${cluster} (${preset}): ${formatCount(validators, 'validator')}, ${formatCount(nodes.length - validators, 'device')}, NATS at ${urls}`,
    `Written to ${dir}. Keep keys/system.nk and keys/admin.nk off the machines that run nodes.`,
    `Admin bundle for the web UI: ${clusterPaths(dir).adminBundle}. It also contains secret keys.`,
    ...(nats.startsWith('tls://') && servers === undefined
      ? ["Put the server's certificate and key in tls/cert.pem and tls/key.pem in that directory."]
      : []),
  ].join('\n');
};

/** Describes the cluster's timing parameters. They are shown because some cannot be changed later. */
const timingText = (preset: Preset, parameters: Partial<Parameters>): string => {
  const { beaconIntervalMs, epochDurationMs } = parseParameters(preset, parameters);
  const timing = `Epochs of ${epochDurationMs / 1_000} s, a beacon every ${beaconIntervalMs / 1_000} s`;
  if (preset === 'field') return `${timing}, suitable for deployed radios.`;
  const { beaconIntervalMs: beaconMs, epochDurationMs: epochMs } = fieldParameters;
  return `${timing}, suitable for one machine. For deployed radios, use init --preset field (${epochMs / 1_000} s and ${beaconMs / 1_000} s).`;
};

const localNextSteps = (dir: string): readonly string[] => [
  'Next:',
  `  ${commandText(['up', dir])}`,
  `  ${commandText(['doctor', '--dir', dir])}`,
];

const remoteNextSteps = (dir: string, { servers, ...singleServer }: NewCluster['nats']): readonly string[] => [
  `DNS records that let new nodes discover the cluster (also in ${clusterPaths(dir).dns}):`,
  ...readText(clusterPaths(dir).dns)
    .split('\n')
    .filter((line) => line.includes(' TXT '))
    .map((line) => `  ${line}`),
  'Next:',
  servers === undefined
    ? `  on the server's machine: install nats-server ${recommendedServerVersion} or later, and open port ${formatPorts(singleServer)}`
    : `  on each validator's machine: install nats-server ${recommendedServerVersion} or later, and open its ports:`,
  ...(servers ?? []).map((server, index) => `    validator-${index + 1}: ${formatPorts(server)}`),
  '  copy each directory in nodes/ to its machine and start the node there, then check the status from here:',
  `  ${cliProgramName()} node <directory>`,
  `  ${commandText(['status', '--dir', dir])}`,
  '  finally, take the keys that this command lists off this machine:',
  `  ${commandText(['doctor', '--dir', dir])}`,
];

const formatPorts = (server: ServerEndpoint & { readonly routePort?: number }): string =>
  [
    `${hostAndPort(server.url).port} for nodes`,
    ...(server.routePort === undefined ? [] : [`${server.routePort} for the other servers`]),
    ...(server.websocketPort === undefined ? [] : [`${server.websocketPort} for WebSocket clients`]),
  ].join(', ');

// ── Parsing --mac ───────────────────────────────────────────────────────────

/** The number of nodes in each role. */
type NodeCounts = Readonly<Record<'validator' | 'device', number>>;

const hasNode = (counts: NodeCounts, name: string): boolean => {
  const [, role, index] = /^(validator|device)-([1-9]\d*)$/.exec(name) ?? [];
  return role !== undefined && Number(index) <= counts[role as keyof NodeCounts];
};

/**
 * Parses the `--mac` options.
 * @throws UsageError that names the invalid MAC or node
 */
export const parseMacOptions = (
  assignments: readonly string[],
  counts: NodeCounts,
): ReadonlyMap<string, Uint8Array> => {
  const macs = new Map<string, Uint8Array>();
  const nodesByMac = new Map<string, string>();
  for (const text of assignments) {
    const [, node = '', macText = ''] = /^([^=]+)=(.*)$/.exec(text) ?? [];
    const mac = readMac(macText);
    if (mac === undefined) throw new UsageError(`--mac: expected device-1=02:00:5e:10:00:01, got '${text}'`);
    const problem = validateSenderMac(mac);
    if (problem !== undefined) throw new UsageError(`--mac: expected a unicast MAC address, got ${problem} ${text}`);
    if (!hasNode(counts, node)) throw new UsageError(`--mac: expected a node of this cluster, got '${node}'`);
    const existingOwner = nodesByMac.get(mac);
    if (macs.has(node)) throw new UsageError(`--mac: expected one MAC for ${node}, got two`);
    if (existingOwner !== undefined)
      throw new UsageError(`--mac: ${macWithColons(mac)} is assigned to both ${existingOwner} and ${node}`);
    nodesByMac.set(mac, node);
    macs.set(node, fromHex(mac));
  }
  return macs;
};
