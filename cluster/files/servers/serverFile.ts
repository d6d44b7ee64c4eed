/**
 * Reads a validator's `server.json` and builds the configuration of its NATS server, which is clustered with the other
 * validators' servers.
 *
 * The file is `nodes/<name>/server.json`, and every `isochron.json` lists all server URLs in `nats.servers`. Without
 * them, the cluster has a single server at `nats.url`. The length of `routes.others` tells how many servers the cluster
 * was created with. A server added later has at most one entry there, and its address is in the membership.
 *
 * JetStream data is in `jetstream/` next to `nats.conf`, in nats-server's own format. The account is `STORE` (`$G` in
 * 0.1). A validator that was added again uses `jetstream-<rank>/`, and spare servers use `spare/<name>/`.
 */
import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { z } from 'zod';
import type { ServerConfig, ServerTls, ServerUser } from '../../../bus/nats/serverConfig.ts';
import { utf8 } from '../../../protocol/bytes.ts';
import { sha256 } from '../../../protocol/crypto.ts';
import { type Nkey, nkeyOf } from '../../../protocol/identity/identity.ts';
import { toServerUrls } from '../../../protocol/membership/multiaddr.ts';
import type { Logins, Snapshot } from '../../../protocol/membership/types.ts';
import { decodeNkeySeed } from '../../../protocol/nkeys.ts';
import type { Parameters } from '../../../protocol/parameters.ts';
import { type ClusterFiles, clusterPaths, resolveTlsFiles } from '../clusterFiles.ts';
import { type ClusterConfigJson, type NodeConfigJson, natsUrlSchema, port, publicKeySchema } from '../configSchema.ts';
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
        later: addedValidatorRoutes(membership, routes),
      },
    }),
  };
};

/**
 * Returns the route addresses of the cluster's original servers. Addresses in the membership take precedence, because
 * `server.json` may be outdated.
 */
const currentRoutes = (
  { members }: AccessControlFields,
  { others: peerRoutes, server }: Pick<Routes, 'others' | 'server'>,
): string[] => {
  const names = initialValidatorNames(peerRoutes.length + 1);
  if (!names.includes(server)) return [...peerRoutes];
  const addresses = new Map(members.map((member) => [member.name, member.addresses ?? []]));
  return names
    .filter((name) => name !== server)
    .map((name, index) => {
      const url = (addresses.get(name) ?? []).flatMap(toServerUrls)[0];
      return url === undefined ? (peerRoutes[index] ?? '') : `${hostAndPort(url).host}:${defaultRoutePort(url)}`;
    });
};

/** Returns the names of the validators that the cluster was created with. Only their servers run JetStream. */
export const initialValidatorNames = (count: number): readonly string[] =>
  Array.from({ length: count }, (_, index) => `validator-${index + 1}`);

/**
 * Returns the URLs of the servers that run JetStream, reachable ones first. Unreachable servers are included because
 * the length of the list determines the replica count.
 */
export const jetStreamServers = ({ name, nats }: NodeConfigJson, dir: string, reachableUrls: readonly string[]) => {
  const ownServer = readServerFile(dir);
  const isAddedValidator =
    ownServer !== undefined && !initialValidatorNames(ownServer.routes.others.length + 1).includes(name);
  const initialUrls = nats.servers?.filter((url) => !isAddedValidator || url !== ownServer.url) ?? [];
  const preferredUrls = initialUrls.filter((url) => reachableUrls.includes(url));
  return preferredUrls.length === 0
    ? reachableUrls
    : [...preferredUrls, ...initialUrls.filter((url) => !preferredUrls.includes(url))];
};

/** Returns the replica count for a cluster with these servers. Two replicas would tolerate no failure. */
export const replicaCountFor = (servers: readonly string[]): number => (servers.length < 3 ? 1 : 3);

type Routes = NonNullable<ServerConfig['routes']>;

/** Returns the route addresses (`host:port`) of validators added later. The route ports are derived from their URLs. */
const addedValidatorRoutes = (
  { members }: AccessControlFields,
  { others: peerRoutes, server }: Pick<Routes, 'others' | 'server'>,
): readonly string[] => {
  const excludedNames = new Set([...initialValidatorNames(peerRoutes.length + 1), server]);
  return members.flatMap(({ addresses = [], name, role }) => {
    const url = role === 'validator' && !excludedNames.has(name) ? addresses.flatMap(toServerUrls)[0] : undefined;
    return url === undefined ? [] : [`${hostAndPort(url).host}:${defaultRoutePort(url)}`];
  });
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

/** Returns the JetStream settings for a server whose files are in `dir`. */
const jetStreamSettings = (
  dir: string,
  { storeMemoryMb, storeFileMb }: Pick<Parameters, 'storeMemoryMb' | 'storeFileMb'>,
): Pick<ServerConfig, 'storeDirectory' | 'storeMemoryMb' | 'storeFileMb'> => ({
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
): ServerConfig => ({
  cluster: options.cluster,
  users: serverUsers(options.membership, { ...logins, store: options.storeKey }),
  ...jetStreamSettings(options.dir, options.parameters),
  ...resolveListenAddress(url),
  routes: {
    ...routes,
    server: options.name,
    others: currentRoutes(options.membership, { ...routes, server: options.name }),
    advertise: `${hostAndPort(url).host}:${routes.port}`,
    later: addedValidatorRoutes(options.membership, { ...routes, server: options.name }),
  },
  ...(websocketPort === undefined ? {} : { websocketPort }),
  ...(options.tls === undefined ? {} : { tls: options.tls }),
});

/** Returns a server's TLS files, if it has a certificate. */
export const resolveServerTls = (dir: string, files: ClusterConfigJson['nats']['tls']): ServerTls | undefined => {
  const { certFile, keyFile, caFile } = resolveTlsFiles(dir, files) ?? {};
  return certFile && keyFile ? { certFile, keyFile, ...(caFile === undefined ? {} : { caFile }) } : undefined;
};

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
  const tls = resolveServerTls(dir, config.nats.tls);
  return {
    cluster: config.cluster,
    users,
    ...(hostSeed !== undefined && { systemKey: deriveSystemAccountKey(hostSeed).publicKey }),
    ...jetStreamSettings(dir, parameters),
    ...resolveListenAddress(url),
    ...(websocketPort === undefined ? {} : { websocketPort }),
    ...(tls === undefined ? {} : { tls }),
  };
};
