/** `isochron join` generates a new node's keys on its own machine, and prints a join request for an administrator. */

import { basename, resolve } from 'node:path';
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
import { probeServerInfo } from '../../../cluster/host/servers/serverInfo.ts';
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
  const config = await buildNodeConfig(context, args, dir);
  const mac = parseMacOption('--mac', args.mac);
  const joiningNode = {
    dir,
    config,
    caFile: ca && resolve(cwd, ca),
    fingerprints: await checkFingerprints(context, args.fingerprint, config),
    mac: mac === undefined ? undefined : fromHex(mac),
  };
  const { cluster, name, nats, role } = config;
  const usesTls = (nats.servers ?? [nats.url]).some((url) => url.startsWith('tls:'));
  if (usesTls && ca === undefined && joiningNode.fingerprints.length === 0)
    throw new UsageError(
      "the node must verify the servers: pass --ca with a copy of the cluster's ca.pem, or --fingerprint with the fingerprint of a server's certificate",
    );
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

const buildNodeConfig = async (context: Context, args: Arguments<'join'>, dir: string): Promise<NodeConfigJson> => {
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
  const cluster =
    args.cluster === undefined
      ? await fetchClusterName(context, servers)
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
      ...(selectCaFile(context.globals, args) === undefined ? {} : { tls: { caFile: tlsFiles.caFile } }),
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
const fetchClusterName = async ({ clock }: Context, servers: readonly string[]): Promise<string> => {
  const serverInfos = await Promise.all(servers.map((url) => probeServerInfo(url, clock, serverInfoTimeoutMs)));
  const names = serverInfos.flatMap((info) => (info === undefined ? [] : [info.cluster || info.server_name]));
  const name = names.find((text) => text.startsWith('isochron-'))?.slice('isochron-'.length);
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
 * Returns the fingerprints, after comparing them with the servers that are running. The node compares them again when
 * it connects.
 * @throws UsageError
 */
const checkFingerprints = async ({ clock, output }: Context, texts: readonly string[], { nats }: NodeConfigJson) => {
  const fingerprints = texts.map(parseFingerprint);
  if (fingerprints.length === 0) return fingerprints;
  const { servers = [nats.url], tls } = nats;
  if (tls !== undefined) throw new UsageError('--fingerprint and --ca are alternatives; pass only one of them');
  if (!servers.every((url) => url.startsWith('tls:'))) throw new UsageError('--fingerprint needs tls:// servers');
  const serverInfos = await Promise.all(servers.map((url) => probeServerInfo(url, clock, serverInfoTimeoutMs)));
  const presented = serverInfos.flatMap((info) => (info === undefined ? [] : [info.fingerprint ?? '']));
  if (presented.length === 0)
    output.warn(
      'no server responded, so the fingerprint has not been checked yet; the node checks it when it connects',
    );
  if (presented.length === 0 || presented.some((fingerprint) => fingerprints.includes(fingerprint)))
    return fingerprints;
  throw new UsageError(
    `--fingerprint: no server at ${servers.join(', ')} has this certificate; check that the fingerprint is that of a validator's ${tlsFiles.certFile}, and not of the CA`,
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
