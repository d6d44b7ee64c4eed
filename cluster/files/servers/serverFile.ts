/**
 * Reads a validator's `server.json` and builds the configuration of its NATS server, which is clustered with the other
 * validators' servers.
 *
 * The file is `nodes/<name>/server.json`, and every `isochron.json` lists all server URLs in `nats.servers`. Without
 * them, the cluster has a single server at `nats.url`. The length of `routes.others` tells how many servers the cluster
 * was created with. A server added later has at most one entry there, and its address is in the membership.
 *
 * JetStream data is in `jetstream/` next to `nats.conf`, in nats-server's own format. The account is `STORE` (`$G` in
 * 0.1). A server that joined an existing cluster uses `jetstream-<rank>/`. Releases up to 0.7 kept spare servers in
 * `spare/<name>/`.
 */

import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { z } from 'zod';
import type { ServerConfig, ServerTls, ServerUser } from '../../../bus/nats/serverConfig.ts';
import { isLoopback } from '../../../bus/nats/servers.ts';
import { utf8 } from '../../../protocol/bytes.ts';
import { sha256 } from '../../../protocol/crypto.ts';
import { type Nkey, nkeyOf } from '../../../protocol/identity/identity.ts';
import { keepAliveIntervalMs, supportsSlowLinks } from '../../../protocol/intervals.ts';
import { toServerUrls } from '../../../protocol/membership/multiaddr.ts';
import type { Logins, Snapshot } from '../../../protocol/membership/types.ts';
import { decodeNkeySeed } from '../../../protocol/nkeys.ts';
import type { Parameters } from '../../../protocol/parameters.ts';
import { type ClusterFiles, clusterPaths, resolveTlsFiles } from '../clusterFiles.ts';
import { type ClusterConfigJson, natsUrlSchema, port, publicKeySchema } from '../configSchema.ts';
import { parseJsonText, readValidatedJson, validateFileJson } from '../read.ts';
import { jsonText, type PendingFile, secretFile } from '../write.ts';
import { defaultRoutePort, hostAndPort, resolveListenAddress } from './addresses.ts';

const invalidSecretMessage = 'expected 64 hexadecimal digits';
const invalidAddressMessage = 'expected host:port';

const serverSchema = z.strictObject({
  url: natsUrlSchema,
  websocketPort: port.optional(),
  /** The connections between the servers. `secret` authenticates them, and is the same in every validator's file. */
  routes: z.strictObject({
    port,
    secret: z.string(invalidSecretMessage).regex(/^[0-9a-f]{64}$/, invalidSecretMessage),
    /** The route addresses of the other servers. */
    others: z.array(z.string(invalidAddressMessage).regex(/^\S+:\d{1,5}$/, invalidAddressMessage)),
  }),
  /** The public keys of the NATS users that are not cluster members. */
  logins: z.strictObject({ host: publicKeySchema, operator: publicKeySchema, viewer: publicKeySchema }),
});
export type ServerJson = z.infer<typeof serverSchema>;

export const serverFilePath = (nodeDir: string): string => join(nodeDir, 'server.json');

/**
 * Returns undefined for a node without its own server.
 * @throws FileError
 */
export const readServerFile = (nodeDir: string): ServerJson | undefined => {
  const file = serverFilePath(nodeDir);
  return existsSync(file) ? readValidatedJson(file, serverSchema) : undefined;
};

/** @throws FileError */
export const parseServerFile = (file: string, text: string): ServerJson =>
  validateFileJson(file, parseJsonText(file, text), serverSchema);

export const prepareServerFile = (nodeDir: string, server: ServerJson): PendingFile =>
  secretFile(serverFilePath(nodeDir), jsonText(server));

/** The member fields needed to create its NATS users. */
type MemberCredentials = Pick<ServerUser, 'name' | 'role' | 'natsKey'> & {
  readonly peerId: string;
  /** The addresses of the member's server. */
  readonly addresses?: readonly string[];
};

/**
 * Builds a member's NATS user. A validator authenticates to JetStream with its member key, which every server knows
 * from the membership.
 */
const memberUser = ({ name, role, natsKey, peerId }: MemberCredentials): ServerUser => ({
  name,
  role,
  natsKey,
  ...(role === 'validator' ? { storeKey: peerId } : {}),
});

/**
 * Derives the key with which `host` (the `isochron up` process) authenticates to JetStream. It needs a second key
 * because a key can belong to only one NATS account.
 */
export const hostStoreKey = (hostSeed: string): Nkey =>
  nkeyOf(sha256(utf8('isochron store login'), decodeNkeySeed(hostSeed)));

/**
 * Derives the key with which a server's owner authenticates to its system account.
 * @param seed the owner's nkey seed
 */
export const deriveSystemAccountKey = (seed: string): Nkey =>
  nkeyOf(sha256(utf8('isochron system login'), decodeNkeySeed(seed)));

/** The public keys of NATS users that are not members. */
interface NonMemberKeys extends Readonly<Record<keyof Logins, string | undefined>> {
  /** The public key with which `isochron up` authenticates to JetStream, or undefined for a server run without `up`. */
  readonly store?: string | undefined;
}

/** The membership fields that determine who may connect to a server. */
export type AccessControlFields = Pick<Snapshot, 'logins' | 'revoked'> & {
  readonly members: readonly MemberCredentials[];
};

/**
 * Returns the server's users: all members, `host`, the operator and the viewer. Once the keys of the last three have
 * been rotated, they come from the membership.
 */
export const serverUsers = (
  { logins, members, revoked = [] }: AccessControlFields,
  { store, ...fileKeys }: NonMemberKeys,
): readonly ServerUser[] => [
  ...members.map(memberUser),
  ...(['host', 'operator', 'viewer'] as const).flatMap((role) => {
    const natsKey = logins?.[role] ?? fileKeys[role];
    // Releases 0.1 and 0.2 drop `logins` when they sign a membership. The keys then come from the files and may be
    // outdated, so revoked keys are filtered out.
    if (natsKey === undefined || revoked.includes(natsKey)) return [];
    return [{ name: role, role, natsKey, ...(role === 'host' && store !== undefined && { storeKey: store }) }];
  }),
];

/** Checks that a membership has neither replaced nor revoked the key of `host` with this seed. */
export const isCurrentHostKey = ({ logins, revoked = [] }: Omit<AccessControlFields, 'members'>, seed: string) => {
  const { publicKey } = nkeyOf(decodeNkeySeed(seed));
  return (logins?.host ?? publicKey) === publicKey && !revoked.includes(publicKey);
};

/** Makes the owner of a seed the server's `host`, with access to JetStream and to the system account. */
export const withHostKey = (config: ServerConfig, seed: string): ServerConfig => {
  const natsKey = nkeyOf(decodeNkeySeed(seed)).publicKey;
  const host: ServerUser = { name: 'host', role: 'host', natsKey, storeKey: hostStoreKey(seed).publicKey };
  const hasHost = config.users.some(({ role }) => role === 'host');
  const users = hasHost ? config.users.map((user) => (user.role === 'host' ? host : user)) : [...config.users, host];
  return { ...config, users, systemKey: deriveSystemAccountKey(seed).publicKey };
};

/** Updates a server configuration with the users of another membership and a new route secret. */
export const withMembership = (
  config: ServerConfig,
  membership: AccessControlFields,
  secret?: string,
): ServerConfig => {
  const keysByName = Object.fromEntries(config.users.map(({ name, natsKey }) => [name, natsKey]));
  const { host, operator, viewer } = keysByName;
  const storeKey = config.users.find(({ name }) => name === 'host')?.storeKey;
  const { routes } = config;
  return {
    ...config,
    users: serverUsers(membership, { host, operator, viewer, store: storeKey }),
    ...(routes && {
      routes: {
        ...routes,
        secret: secret ?? routes.secret,
        others: currentRoutes(membership, routes),
      },
    }),
  };
};

type Routes = NonNullable<ServerConfig['routes']>;

const isLoopbackRoute = (route: string): boolean => isLoopback(route.replace(/:\d+$/, ''));

/**
 * Returns the route addresses of the other members' servers. A route sends the secret, so none leads to another machine
 * that has left. Such a server keeps its own routes open while it hands over its data. Loopback routes are retained,
 * because the membership omits some loopback addresses, so the other end may be unable to open them.
 */
const currentRoutes = (
  { members }: AccessControlFields,
  { advertise, configured = [], others: previousRoutes, server }: Routes,
): readonly string[] => {
  const configuredNames = initialValidatorNames(configured.length + 1);
  const peerNames = configuredNames.filter((name) => name !== server);
  const validators = members.filter(({ name, role }) => role === 'validator' && name !== server);
  const memberRoutes = validators.flatMap(({ addresses = [], name }) => {
    const [url] = addresses.flatMap(toServerUrls);
    if (url !== undefined) return `${hostAndPort(url).host}:${defaultRoutePort(url)}`;
    return configured[peerNames.indexOf(name)] ?? [];
  });
  const routes = [...new Set([...memberRoutes, ...previousRoutes.filter(isLoopbackRoute)])].sort();
  // JetStream does not start in a cluster without routes, and the server ignores a route to itself.
  return routes.length === 0 && advertise !== undefined ? [advertise] : routes;
};

/** Returns the names that `init` gives to this many validators. */
export const initialValidatorNames = (count: number): readonly string[] =>
  Array.from({ length: count }, (_, index) => `validator-${index + 1}`);

interface ConfiguredDirectory {
  readonly dir: string;
  readonly config: { readonly name?: string; readonly nats: Pick<ClusterConfigJson['nats'], 'servers'> };
}

/**
 * Returns the validators whose servers `init` wrote to `isochron.json`, in a cluster or node directory. A validator
 * that was added later also finds its own server in that list.
 */
export const configuredServerNames = ({ config: { name, nats }, dir }: ConfiguredDirectory): readonly string[] => {
  const ownServer = nats.servers && readServerFile(dir);
  const routedNames = initialValidatorNames(ownServer === undefined ? 0 : ownServer.routes.others.length + 1);
  if (name !== undefined && routedNames.includes(name)) return routedNames;
  return initialValidatorNames(nats.servers?.filter((url) => url !== ownServer?.url).length ?? 0);
};

export interface KnownServer {
  /** The validator that runs the server. */
  readonly name: string;
  readonly file: ServerJson;
}

/** Lists the servers that have files in a cluster directory. */
export const listServers = (dir: string): readonly KnownServer[] => {
  const { node, nodes } = clusterPaths(dir);
  return readdirSync(nodes).flatMap((name) => {
    const file = readServerFile(node(name));
    return file === undefined ? [] : [{ name, file }];
  });
};

/** Returns the settings that follow from the cluster parameters, for a server whose files are in `dir`. */
const parameterSettings = (
  dir: string,
  {
    beaconIntervalMs,
    storeMemoryMb,
    storeFileMb,
  }: Pick<Parameters, 'beaconIntervalMs' | 'storeMemoryMb' | 'storeFileMb'>,
): Pick<ServerConfig, 'allowsSlowTransfers' | 'keepAliveMs' | 'storeDirectory' | 'storeMemoryMb' | 'storeFileMb'> => ({
  allowsSlowTransfers: supportsSlowLinks({ beaconIntervalMs }),
  keepAliveMs: keepAliveIntervalMs({ beaconIntervalMs }),
  storeDirectory: join(dir, 'jetstream'),
  storeMemoryMb,
  storeFileMb,
});

/** Builds the configuration of a validator's clustered server. */
export const clusteredServerConfig = (
  { url, websocketPort, routes, logins }: ServerJson,
  options: {
    readonly cluster: string;
    readonly name: string;
    readonly membership: AccessControlFields;
    readonly tls: ServerTls | undefined;
    /** The validator's directory. */
    readonly dir: string;
    readonly parameters: Parameters;
    readonly storeKey?: string | undefined;
  },
): ServerConfig => {
  const advertise = `${hostAndPort(url).host}:${routes.port}`;
  const fileRoutes = { ...routes, server: options.name, configured: routes.others, advertise };
  return {
    cluster: options.cluster,
    users: serverUsers(options.membership, { ...logins, store: options.storeKey }),
    ...parameterSettings(options.dir, options.parameters),
    ...resolveListenAddress(url),
    routes: { ...fileRoutes, others: currentRoutes(options.membership, fileRoutes) },
    ...(websocketPort === undefined ? {} : { websocketPort }),
    ...(options.tls === undefined ? {} : { tls: options.tls }),
  };
};

/** Returns a server's TLS files, if it has a certificate. */
export const resolveServerTls = (dir: string, files: ClusterConfigJson['nats']['tls']): ServerTls | undefined => {
  const { certFile, keyFile, caFile } = resolveTlsFiles(dir, files) ?? {};
  return certFile && keyFile ? { certFile, keyFile, ...(caFile === undefined ? {} : { caFile }) } : undefined;
};

/** The expected location of the server certificate, relative to the cluster directory. `init` does not create it. */
export const serverTls = { certFile: 'tls/cert.pem', keyFile: 'tls/key.pem' };

/**
 * Builds the configuration of a cluster's only server.
 * @param hostSeed the seed whose owner may query the server's system account
 */
export const singleServerConfig = (
  { config, dir, parameters }: ClusterFiles,
  users: readonly ServerUser[],
  hostSeed: string | undefined,
): ServerConfig => {
  const { url, websocketPort } = config.nats;
  const tls = resolveServerTls(dir, { ...(url.startsWith('tls://') && serverTls), ...config.nats.tls });
  return {
    cluster: config.cluster,
    users,
    ...(hostSeed !== undefined && { systemKey: deriveSystemAccountKey(hostSeed).publicKey }),
    ...parameterSettings(dir, parameters),
    ...resolveListenAddress(url),
    ...(websocketPort === undefined ? {} : { websocketPort }),
    ...(tls === undefined ? {} : { tls }),
  };
};
