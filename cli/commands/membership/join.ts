/** `isochron join` generates a new node's keys on its own machine, and prints a join request for an administrator. */

import { basename, resolve } from 'node:path';
import { splitPemCertificates } from '../../../bus/nats/certificateChain.ts';
import { commandText } from '../../../cluster/commandText.ts';
import { UsageError } from '../../../cluster/errors.ts';
import {
  dnsServerSchema,
  invalidBootstrapMessage,
  invalidDnsServerMessage,
  invalidNatsUrlMessage,
  type NodeConfigJson,
  normalizeServerUrl,
} from '../../../cluster/files/configSchema.ts';
import { writeJoiningNode } from '../../../cluster/files/newNode.ts';
import { tlsFiles } from '../../../cluster/files/nodeFiles.ts';
import { readText } from '../../../cluster/files/read.ts';
import { clusterNameOf, probeServerInfo, type ServerInfoMessage } from '../../../cluster/host/servers/serverInfo.ts';
import { findServers } from '../../../cluster/membership/discovery.ts';
import { fromHex } from '../../../protocol/bytes.ts';
import { isBootstrapAddress } from '../../../protocol/membership/multiaddr.ts';
import { isNkeyPublic } from '../../../protocol/nkeys.ts';
import { isName, reservedNames } from '../../../protocol/roles.ts';
import type { Arguments } from '../../arguments.ts';
import type { Context } from '../../context.ts';
import { selectCaFile } from '../../loginOptions.ts';
import { parseMacOption } from '../../manifest/values.ts';
import { parameterChanges } from '../cluster/parameterChanges.ts';

export const run = async (context: Context, args: Arguments<'join'>): Promise<undefined> => {
  const { cwd, output, random } = context;
  const dir = resolve(cwd, args.dir);
  const ca = selectCaFile(context.globals, args);
  const trust = { caFile: ca && resolve(cwd, ca), fingerprints: args.fingerprint.map(parseFingerprint) };
  const config = await buildNodeConfig(context, args, dir, trust);
  const mac = parseMacOption('--mac', args.mac);
  const joiningNode = { dir, config, ...trust, mac: mac === undefined ? undefined : fromHex(mac) };
  const { cluster, name, role } = config;
  const request = writeJoiningNode(joiningNode, (length) => random.bytes(length));
  output.result({ dir, cluster, name, role, request }, () =>
    [
      `Generated keys for ${name}, a ${role} for cluster ${cluster}, in ${dir}. They never leave this machine.`,
      'Ask a cluster administrator to run:',
      `  ${commandText(['membership', 'add', request])}`,
      'You can start the node now. It waits until it has been added:',
      `  ${commandText(['node', dir])}`,
    ].join('\n'),
  );
};

const requiredOption = (
  option: string,
  text: string | undefined,
  isValid: (text: string) => boolean,
  expected: string,
): string => {
  if (text !== undefined && isValid(text)) return text;
  throw new UsageError(`--${option}: expected ${expected}, ${text === undefined ? 'found nothing' : `got '${text}'`}`);
};

type ServerTrust = { readonly caFile: string | undefined; readonly fingerprints: readonly string[] };

const buildNodeConfig = async (
  context: Context,
  args: Arguments<'join'>,
  dir: string,
  trust: ServerTrust,
): Promise<NodeConfigJson> => {
  const { preset } = args;
  const name = args.name ?? basename(dir);
  if (!isName(name) || reservedNames.has(name))
    throw new UsageError(
      `--name: expected [a-z0-9-]{1,32} and none of ${[...reservedNames].join(', ')}, got '${name}'`,
    );
  const systemKey = requiredOption(
    'system-pubkey',
    args.systemPubkey,
    isNkeyPublic,
    "the cluster's public system key (U…)",
  );
  const bootstrap = validateAll(args.bootstrap, isBootstrapAddress, `--bootstrap: ${invalidBootstrapMessage}`);
  const dnsServers = validateAll(
    args.dnsServer,
    (text) => dnsServerSchema.safeParse(text).success,
    `--dns-server: ${invalidDnsServerMessage}`,
  );
  const servers = await resolveServers(context, bootstrap, dnsServers);
  const [url = ''] = servers;
  const serverInfos = await probeVerifiedServers(context, servers, trust);
  const cluster =
    args.cluster === undefined
      ? findClusterName(serverInfos, servers)
      : requiredOption('cluster', args.cluster, isName, 'the cluster name, [a-z0-9-]{1,32}');
  return {
    cluster,
    name,
    role: 'device',
    preset,
    parameters: parameterChanges(preset, args.set),
    systemKey,
    nats: {
      url,
      ...(servers.length > 1 ? { servers } : {}),
      ...(trust.caFile === undefined ? {} : { tls: { caFile: tlsFiles.caFile } }),
    },
    ...(bootstrap.length === 0 ? {} : { bootstrap }),
    ...(dnsServers.length === 0 ? {} : { dnsServers }),
  };
};

const serverInfoTimeoutMs = 3_000;

/**
 * Reads the cluster name from the servers' INFO greeting. It is verified later against the membership.
 * @throws UsageError
 */
const findClusterName = (serverInfos: readonly ServerInfoMessage[], servers: readonly string[]): string => {
  const name = serverInfos.map(clusterNameOf).find(Boolean);
  if (name !== undefined && isName(name)) return name;
  throw new UsageError(
    `no cluster server responded at ${servers.join(', ')}; start one, or specify the cluster with --cluster`,
  );
};

/** Parses a fingerprint, including the form that `openssl x509 -fingerprint -sha256` prints. */
const parseFingerprint = (text: string): string => {
  const hex = text.replace(/^\s*sha-?256( fingerprint)?[=:]/i, '').replace(/[\s:]/g, '');
  if (/^[0-9a-f]{64}$/i.test(hex)) return hex.toLowerCase();
  throw new UsageError(`--fingerprint: expected a SHA-256 fingerprint of 64 hex digits, got '${text}'`);
};

/**
 * Returns the greetings of the running servers that `--ca` or `--fingerprint` verifies. The node verifies them again
 * when it connects.
 * @throws UsageError if servers respond but none is verified, or if a server with TLS cannot be verified
 */
const probeVerifiedServers = async ({ clock, output }: Context, servers: readonly string[], trust: ServerTrust) => {
  const { caFile, fingerprints } = trust;
  const hasFingerprints = fingerprints.length > 0;
  if (hasFingerprints && caFile !== undefined)
    throw new UsageError('--fingerprint and --ca are alternatives; pass only one of them');
  if (hasFingerprints && !servers.every((url) => url.startsWith('tls:')))
    throw new UsageError('--fingerprint needs tls:// servers');
  const caCertificates = caFile === undefined ? [] : splitPemCertificates(readText(caFile));
  const probes = await Promise.all(
    servers.map((url) => probeServerInfo(url, clock, serverInfoTimeoutMs, caCertificates)),
  );
  const infos = probes.filter((info) => info !== undefined);
  if (caFile === undefined && !hasFingerprints) {
    if (!servers.some((url) => url.startsWith('tls:')) && !infos.some((info) => info.tls_required)) return infos;
    throw new UsageError(
      "the node must verify the servers: pass --ca with a copy of the cluster's ca.pem, or --fingerprint with the fingerprint of a server's certificate",
    );
  }
  if (infos.length === 0 && hasFingerprints)
    output.warn(
      'no server responded, so the fingerprint has not been checked yet; the node checks it when it connects',
    );
  const verifiedInfos = infos.filter(
    ({ fingerprint = '', isFromCa }) => isFromCa || fingerprints.includes(fingerprint),
  );
  if (infos.length === 0 || verifiedInfos.length > 0) return verifiedInfos;
  throw new UsageError(
    hasFingerprints
      ? `--fingerprint: no server at ${servers.join(', ')} has this certificate; check that the fingerprint is that of a validator's ${tlsFiles.certFile}, and not of the CA`
      : `--ca: no server at ${servers.join(', ')} has a valid certificate from this CA; use a current copy of the cluster's ca.pem`,
  );
};

const validateAll = (texts: readonly string[], isValid: (text: string) => boolean, expected: string): string[] => {
  const invalidText = texts.find((text) => !isValid(text));
  if (invalidText !== undefined) throw new UsageError(`${expected}, got '${invalidText}'`);
  return [...texts];
};

/**
 * Returns the server URLs from `--nats`, or looks them up from the `--bootstrap` address. The node repeats that lookup
 * at every start.
 */
const resolveServers = async (
  { globals }: Context,
  bootstrap: readonly string[],
  dnsServers: readonly string[],
): Promise<string[]> => {
  if (globals.nats !== undefined)
    return globals.nats.split(',').map((text) => {
      const url = normalizeServerUrl(text);
      if (url === undefined) throw new UsageError(`--nats: ${invalidNatsUrlMessage}, got '${text}'`);
      return url;
    });
  if (bootstrap.length === 0)
    throw new UsageError(
      'no cluster servers specified: use --nats with a URL, or --bootstrap with a domain or multiaddr',
    );
  const { nodes, problems } = await findServers({
    from: bootstrap,
    dnsServers: dnsServers.length === 0 ? undefined : dnsServers,
  });
  const servers = nodes.flatMap((node) => node.servers);
  if (servers.length > 0) return servers;
  throw new UsageError(
    `--bootstrap: no server found: ${problems.join('; ') || 'there are only WebSocket addresses for browsers'}`,
  );
};
