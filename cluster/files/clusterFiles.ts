/**
 * The layout of a cluster directory, and functions that read and validate its files. Every file is checked before
 * anything starts, for unknown fields, wrong types, inconsistent parameters and mismatched keys. `isochron init` writes
 * `isochron.json`, `keys/`, `membership.json` and `nodes/<name>/`. The formats of the keys, membership and group key
 * shares are in docs/wire.md.
 */
import { existsSync, realpathSync } from 'node:fs';
import { isIP } from 'node:net';
import { join, resolve } from 'node:path';
import { z } from 'zod';
import type { BusTls } from '../../bus/nats/servers.ts';
import { parseUdpAddress, udpAddressExpected } from '../../bus/udp.ts';
import { fromHex, toHex } from '../../protocol/bytes.ts';
import { x25519Public } from '../../protocol/crypto.ts';
import { type Nkey, nkeyOf } from '../../protocol/identity/identity.ts';
import { isBootstrapAddress } from '../../protocol/membership/multiaddr.ts';
import type { Snapshot } from '../../protocol/membership/types.ts';
import { verifySnapshot } from '../../protocol/membership/verify.ts';
import { decodeNkeySeed, isNkeyPublic } from '../../protocol/nkeys.ts';
import { type Parameters, parseParameters } from '../../protocol/parameters.ts';
import { isName } from '../../protocol/roles.ts';
import { octalAddressProblem, toAsciiDomains, withoutInvisible } from '../../protocol/text.ts';
import { FileError, systemCodeOf } from '../errors.ts';
import type { VerifiedMembership } from '../membership/heldMembership.ts';
import { parseJsonText, readText, readValidatedJson, withFileErrors } from './read.ts';
import { applyPendingChange } from './write.ts';

export const clusterPaths = (dir: string) => ({
  config: join(dir, 'isochron.json'),
  keys: join(dir, 'keys'),
  key: (id: ClusterKey) => join(dir, 'keys', `${id}.nk`),
  /** The previous operator key, which is retained until the servers know the new one. */
  formerOperator: join(dir, 'keys', 'operator.before.nk'),
  /** The encrypted keys of a restored backup, until enough recovery-key custodians decrypt them (`deputies.ts`). */
  sealed: join(dir, 'keys', 'for-deputies.sealed'),
  membership: join(dir, 'membership.json'),
  natsConf: join(dir, 'nats.conf'),
  nodes: join(dir, 'nodes'),
  node: (id: string) => join(dir, 'nodes', id),
  logs: join(dir, 'logs'),
  log: (id: string) => join(dir, 'logs', `${id}.ndjson`),
  adminBundle: join(dir, 'admin-bundle.txt'),
  dns: join(dir, 'dns.txt'),
  authority: join(dir, 'ca.pem'),
  authorityKey: join(dir, 'keys', 'ca.key'),
});

const clusterKeys = ['system', 'admin', 'host', 'operator', 'viewer'] as const;
export type ClusterKey = (typeof clusterKeys)[number];

/** A string schema that reports the same message for every kind of failure. */
const stringMatching = (expectation: string, isValid: (text: string) => boolean) =>
  z.string(expectation).refine(isValid, expectation);
const nonEmptyString = (expectation: string) => z.string(expectation).min(1, expectation);
const portSchemaWithMin = (min: number, expectation = `expected a port, ${min} to 65535`) =>
  z.int(expectation).min(min, expectation).max(65_535, expectation);

const nameSchema = stringMatching('expected [a-z0-9-]{1,32}', isName);
export const port = portSchemaWithMin(1);
/** Port 0 selects any free port. */
const listeningPortSchema = portSchemaWithMin(0);
export const natsUrlExpected = 'expected nats://host:port or tls://host:port, with a port from 1 to 65535';
/** Matches a host name, an IPv4 address or a bracketed IPv6 address, with an optional port. */
const natsUrlPattern = /^(?:nats|tls):\/\/(?:[^\s/@:[\]?#,;]+|\[[0-9a-fA-F:.]+\])(?::(\d{1,5}))?$/;
const isNatsUrl = (text: string): boolean => {
  const [match, port = '4222'] = natsUrlPattern.exec(text) ?? [];
  return match !== undefined && Number(port) >= 1 && Number(port) <= 65_535 && URL.canParse(text);
};
const noOctalAddress = z.refine<string>((text) => octalAddressProblem(text) === undefined, {
  error: ({ input }) => `expected ${octalAddressProblem(String(input))}`,
});
export const natsUrl = z
  .string(natsUrlExpected)
  .transform(toAsciiDomains)
  .refine(isNatsUrl, natsUrlExpected)
  .check(noOctalAddress);

/** Normalises a server URL typed by a user, or returns undefined if it is invalid. */
export const normalizeServerUrl = (text: string): string | undefined =>
  natsUrl.safeParse(withoutInvisible(text).trim()).data;
export const publicKey = stringMatching('expected a public user nkey (U…)', isNkeyPublic);
const presetSchema = z.enum(['lab', 'field'], 'expected "lab" or "field"');
export const bootstrapExpected = 'expected a domain, or a multiaddr such as /dns4/v1.example.com/tcp/4222';
const bootstrapMax = 16;
export const dnsServerExpected = 'expected the IP address of a DNS server, with or without a port';
const isDnsServer = (text: string): boolean => isIP(text) !== 0 || /^(?:[\d.]+|\[[0-9a-fA-F:.]+\]):\d{1,5}$/.test(text);
export const dnsServer = stringMatching(dnsServerExpected, isDnsServer).check(noOctalAddress);

const commonFields = {
  cluster: nameSchema.describe('The cluster name. It is written by `init` and must not be changed.'),
  preset: presetSchema.describe('The preset that supplies the default parameters.'),
  parameters: z
    .record(z.string(), z.unknown(), 'expected an object of parameters that differ from the preset')
    .default({})
    .describe('Parameters that differ from the preset. They must be the same on all nodes.'),
  systemKey: publicKey.describe(
    'The public system key. Administrators authorised by this key may change the membership.',
  ),
  keyEngine: nonEmptyString('expected the path of a module')
    .optional()
    .describe('Path of an ES module that derives device keys (docs/identity.md), relative to this file.'),
  actors: nonEmptyString('expected the path of a module')
    .optional()
    .describe('Path of an ES module with your own actors for the nodes (docs/node-actors.md), relative to this file.'),
  bootstrap: z
    .array(stringMatching(bootstrapExpected, isBootstrapAddress), 'expected an array of domains and multiaddrs')
    .max(bootstrapMax, `expected at most ${bootstrapMax}`)
    .optional()
    .describe('Domains and multiaddrs for discovering more servers (docs/membership.md).'),
  dnsServers: z
    .array(dnsServer, 'expected an array of addresses')
    .min(1, 'expected at least one address')
    .optional()
    .describe('DNS servers used to resolve the `bootstrap` domains, instead of the system resolver.'),
};

const tlsFileSchema = nonEmptyString('expected a path');
const tlsSchema = z
  .strictObject({
    caFile: tlsFileSchema.optional().describe('The certificate authority that signed the server certificate.'),
    certFile: tlsFileSchema.optional().describe('The client certificate, for servers that require one.'),
    keyFile: tlsFileSchema.optional().describe('The private key for `certFile`.'),
  })
  .describe('Paths of PEM files, relative to this file.');

/** Rejects typos such as `127,0,0,1`, which would otherwise be treated as an unresolvable host name. */
const addressSchema = stringMatching('expected an address', (text) => /^[^\s,;/]+$/.test(text)).check(noOctalAddress);

const healthSchema = z
  .strictObject({
    host: addressSchema.optional().describe('Default: 127.0.0.1.'),
    port: listeningPortSchema.describe('The port to listen on, or 0 for any free port.'),
  })
  .describe('The address on which `/livez`, `/readyz` and `/metrics` are served (docs/health.md).');
export type HealthJson = z.infer<typeof healthSchema>;

const loopbackExpected = 'expected 127.0.0.1, ::1 or localhost, because keys must not leave the machine unencrypted';
const serviceSchema = z
  .strictObject({
    host: z
      .enum(['127.0.0.1', '::1', 'localhost'], loopbackExpected)
      .optional()
      .describe('`127.0.0.1` (default), `::1` or `localhost`.'),
    port: listeningPortSchema.describe('The port to listen on, or 0 for any free port.'),
  })
  .describe('A TCP port for local applications, in addition to the Unix socket in this directory (docs/client.md).');

const isLoopback = (host: string): boolean => host === '127.0.0.1' || host === '::1' || host === 'localhost';
const deliverySchema = z
  .strictObject({
    host: addressSchema.optional().describe('Default: 127.0.0.1. Any non-loopback address requires TLS.'),
    port: listeningPortSchema.optional().describe('The REST port.'),
    grpcPort: listeningPortSchema.optional().describe('The gRPC port.'),
    certFile: tlsFileSchema.optional().describe('The PEM certificate for these ports.'),
    keyFile: tlsFileSchema.optional().describe('The private key for `certFile`.'),
  })
  .refine(({ certFile, keyFile }) => (certFile === undefined) === (keyFile === undefined), {
    error: 'expected both certFile and keyFile, or neither',
  })
  .refine(({ host, certFile }) => host === undefined || isLoopback(host) || certFile !== undefined, {
    error: 'expected certFile and keyFile: connections from other machines require TLS',
  })
  .describe('The ports that share holders connect to (docs/delivery.md).');
export type DeliveryJson = z.infer<typeof deliverySchema>;

const udpAddressSchema = stringMatching(udpAddressExpected, (text) => parseUdpAddress(text) !== undefined);

const hardwareSchema = z
  .strictObject({
    source: nonEmptyString('expected a file, rtl_tcp://host:port or sim:').describe(
      'A device, a pipe, an ES module, `rtl_tcp://host:port` or `sim:`. Paths are relative to this file.',
    ),
    peer: nameSchema.optional().describe('The node that sends the frames, if the source does not identify the sender.'),
  })
  .describe('Radio settings (docs/hardware.md).');

const serversSchema = z
  .array(natsUrl, 'expected an array of URLs')
  .min(1, 'expected at least one URL')
  .optional()
  .describe(
    'The NATS servers of all validators. A node lists its own server first. If absent, `url` is the only server.',
  );
const firstUrlSchema = natsUrl.describe("The node's own server, or the cluster's first server.");

/** The schema of a cluster's `isochron.json`. */
export const clusterConfigSchema = z.strictObject({
  ...commonFields,
  nats: z.strictObject({
    url: firstUrlSchema,
    servers: serversSchema,
    nodeUrls: z
      .record(nameSchema, natsUrl, 'expected an object that maps node names to URLs')
      .optional()
      .describe('Server URLs by node name. They override `url` for nodes that connect through a tunnel or proxy.'),
    websocketPort: port.optional().describe('The WebSocket port for browsers. Default: the port in `url` plus 1,000.'),
    tls: tlsSchema.optional(),
  }),
  health: healthSchema.optional(),
  hardware: hardwareSchema.optional().describe('The default radio, for nodes that do not configure their own.'),
});
export type ClusterConfigJson = z.infer<typeof clusterConfigSchema>;

/** The schema of a node's `isochron.json`. A node directory is self-contained and can be copied to another machine. */
export const nodeConfigSchema = z.strictObject({
  ...commonFields,
  name: nameSchema.describe('The node name, as listed in the membership.'),
  role: z.enum(['validator', 'device'], 'expected "validator" or "device"').describe('`validator` or `device`.'),
  nats: z.strictObject({ url: firstUrlSchema, servers: serversSchema, tls: tlsSchema.optional() }),
  health: healthSchema.optional(),
  service: serviceSchema.optional(),
  delivery: deliverySchema.optional(),
  udp: udpAddressSchema
    .optional()
    .describe('The `address:port` on which beacons are sent and received over UDP (docs/time.md).'),
  hardware: hardwareSchema
    .extend({
      isolation: z
        .enum(['inline', 'thread'], 'expected "inline" or "thread"')
        .optional()
        .describe('Where the sampler runs: `thread` (default), or `inline` for a radio that delivers few frames.'),
    })
    .describe('Radio settings (docs/hardware.md).')
    .optional(),
  folder: z
    .strictObject({
      path: nonEmptyString('expected the path of a folder').describe('An existing folder, relative to this file.'),
      share: nameSchema.optional().describe('The sync group that the folder belongs to. Default: `files`.'),
    })
    .optional()
    .describe('A folder that this validator syncs through the cluster (docs/replication.md).'),
});
export type NodeConfigJson = z.infer<typeof nodeConfigSchema>;

export interface ClusterFiles {
  /** The absolute path, with symbolic links resolved. */
  readonly dir: string;
  readonly config: ClusterConfigJson;
  readonly parameters: Parameters;
  /**
   * The system key, if custodians have reconstructed it. Otherwise it is read from `keys/system.nk`, if that exists.
   */
  readonly system?: Nkey | undefined;
}

/** Checks whether `init` created this directory. */
export const isClusterDir = (dir: string): boolean => {
  const { config, keys } = clusterPaths(dir);
  return existsSync(config) && existsSync(keys);
};

/** Returns the cluster name stored in a directory, or null if it cannot be read. */
export const readClusterName = (dir: string): string | null => {
  try {
    return readClusterFiles(dir).config.cluster;
  } catch (error) {
    if (error instanceof FileError) return null;
    throw error;
  }
};

/**
 * Returns the absolute path with symbolic links resolved.
 * @throws FileError if the directory does not exist
 */
export const realDir = (dir: string): string => {
  try {
    return realpathSync(dir);
  } catch (cause) {
    const isMissing = systemCodeOf(cause) === 'ENOENT';
    throw new FileError(dir, '', isMissing ? 'expected a directory, found none' : 'cannot be read', cause);
  }
};

/**
 * Rejects the two most likely mistakes: a node directory, and a directory without `isochron.json`.
 * @throws FileError
 */
const assertClusterDirectory = (dir: string): void => {
  if (existsSync(join(dir, 'member.nk')))
    throw new FileError(dir, '', 'expected a cluster directory, found a single node directory');
  if (!existsSync(clusterPaths(dir).config))
    throw new FileError(dir, '', 'expected a cluster directory, found no isochron.json; create one with isochron init');
};

/**
 * Reads and validates a cluster's `isochron.json`.
 * @throws FileError
 */
export const readClusterFiles = (dir: string): ClusterFiles => {
  const resolvedDir = realDir(dir);
  applyPendingChange(resolvedDir);
  assertClusterDirectory(resolvedDir);
  const file = clusterPaths(resolvedDir).config;
  const config = readValidatedJson(file, clusterConfigSchema);
  return { dir: resolvedDir, config, parameters: effectiveParameters(file, config) };
};

/**
 * Returns the effective parameters of a configuration.
 * @throws FileError that identifies the parameter
 */
export const effectiveParameters = (
  file: string,
  config: Pick<ClusterConfigJson, 'preset' | 'parameters'>,
): Parameters => withFileErrors(file, () => parseParameters(config.preset, config.parameters));

/**
 * Reads a seed and its public key from an nkey file. Errors never contain the seed.
 * @throws FileError
 */
export const readNkey = (file: string): { readonly seed: string; readonly publicKey: string } => {
  const text = readText(file).trim();
  return withFileErrors(file, () => nkeyOf(decodeNkeySeed(text)));
};

/**
 * Reads an X25519 secret and derives its public key, both in hex.
 * @throws FileError
 */
export const readKexKey = (file: string): { readonly secret: string; readonly publicKey: string } => {
  const secret = readText(file).trim();
  return { secret, publicKey: withFileErrors(file, () => toHex(x25519Public(fromHex(secret, 32, 'X25519 secret')))) };
};

/**
 * Caches the last result, because all nodes in a directory share one membership and verifying 700 members takes 30 ms.
 */
let membershipCache:
  | { readonly key: string; readonly text: string; readonly membership: VerifiedMembership }
  | undefined;

/**
 * Reads and verifies `membership.json`. Without `nowMs`, it is verified as of its issue time, as a starting node does
 * before it can trust its clock.
 * @throws FileError
 */
export const readMembership = (
  file: string,
  config: { cluster: string; systemKey: string },
  nowMs?: number,
): VerifiedMembership => {
  const text = readText(file);
  const { cluster: clusterId, systemKey } = config;
  const expectation = nowMs === undefined ? { clusterId, systemKey } : { clusterId, systemKey, nowMs };
  const cacheKey = JSON.stringify(expectation);
  if (membershipCache?.key === cacheKey && membershipCache.text === text) return membershipCache.membership;
  const envelope = parseJsonText(file, text);
  const membership = { envelope, snapshot: withFileErrors(file, () => verifySnapshot(envelope, expectation)) };
  membershipCache = { key: cacheKey, text, membership };
  return membership;
};

/**
 * Reads a cluster's membership and checks that it is consistent with `isochron.json`.
 * @throws FileError
 */
export const readClusterMembership = (files: ClusterFiles, nowMs?: number): VerifiedMembership => {
  const { config, membership } = clusterPaths(files.dir);
  const verifiedMembership = readMembership(membership, files.config, nowMs);
  checkEpochDuration(config, verifiedMembership.snapshot, files.parameters);
  return verifiedMembership;
};

/**
 * Checks that the configured epoch duration matches the signed membership, which is authoritative.
 * @throws FileError
 */
export const checkEpochDuration = (
  file: string,
  { deltaTMs }: Snapshot,
  { epochDurationMs }: Pick<Parameters, 'epochDurationMs'>,
): void => {
  if (deltaTMs === epochDurationMs) return;
  const expectation = `expected ${deltaTMs}, as set in the membership (delta_t_ms), got ${epochDurationMs}`;
  throw new FileError(file, 'epochDurationMs', expectation);
};

/** Resolves a configuration's TLS files to absolute paths. */
export const resolveTlsFiles = (dir: string, files: z.infer<typeof tlsSchema> | undefined): BusTls | undefined => {
  if (files === undefined) return undefined;
  return Object.fromEntries(
    Object.entries(files).flatMap(([field, file]) => (file === undefined ? [] : [[field, resolve(dir, file)]])),
  );
};

/** Returns the `tls` connection option, or an empty object if there are no TLS files. */
export const tlsOption = (dir: string, files: z.infer<typeof tlsSchema> | undefined): { readonly tls?: BusTls } =>
  files === undefined ? {} : { tls: resolveTlsFiles(dir, files) ?? {} };

export const hostAndPort = (url: string): { readonly host: string; readonly port: number } => {
  const { hostname, port } = new URL(url);
  return { host: hostname, port: port === '' ? natsPortDefault : Number(port) };
};

const natsPortDefault = 4222;

const websocketPortOffset = 1_000;
const routePortOffset = 2_000;
const portMax = 65_535;

/** The default WebSocket port is the client port plus 1,000, following the NATS convention (4222, 5222, 6222). */
export const defaultWebsocketPort = (url: string): number => {
  const { port } = hostAndPort(url);
  return port + websocketPortOffset <= portMax ? port + websocketPortOffset : port - websocketPortOffset;
};

/** The default route port is the client port plus 2,000. */
export const defaultRoutePort = (url: string): number => {
  const { port } = hostAndPort(url);
  return port + routePortOffset <= portMax ? port + routePortOffset : port - routePortOffset;
};

/** Returns false for IP addresses and for localhost. */
const isHostName = (host: string): boolean => !/^[\d.]+$/.test(host) && !host.includes(':') && host !== 'localhost';

/**
 * Returns the address on which the server for a URL listens. A machine's own host name often resolves to the loopback
 * address, which other machines cannot reach, so a server with a host name listens on all addresses.
 */
export const resolveListenAddress = (url: string): { readonly host: string; readonly port: number } => {
  const { host, port } = hostAndPort(url);
  return { host: isHostName(host) ? '0.0.0.0' : host, port };
};

/** Puts the node's own server first in a list of URLs, adding it if necessary. */
export const withOwnServerFirst = (urls: readonly string[], ownUrl: string | undefined): string[] => [
  ...(ownUrl === undefined ? [] : [ownUrl]),
  ...urls.filter((url) => url !== ownUrl),
];
