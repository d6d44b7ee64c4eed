/**
 * Creates the keys and directory of a new cluster, for `init` and for the temporary cluster of `up`. The directory is
 * written atomically, and only the owner can read the secrets.
 */
import { mkdtempSync, readdirSync, realpathSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { natsConfig, type ServerTls } from '../../bus/nats/serverConfig.ts';
import { isLoopback } from '../../bus/nats/servers.ts';
import { IsochronError } from '../../protocol/errors.ts';
import { generateNkey, type Nkey } from '../../protocol/identity/identity.ts';
import { type ClusterMaterial, generateClusterMaterial, type NodeMaterial } from '../../protocol/material.ts';
import { encodeAdminBundle } from '../../protocol/membership/sign.ts';
import { parameterSettingsOf } from '../../protocol/membership/signedParameters.ts';
import { type Parameters, type Preset, parseParameters } from '../../protocol/parameters.ts';
import { isName } from '../../protocol/roles.ts';
import type { Random } from '../../runtime/world/world.ts';
import type { Clock } from '../../timing/clock.ts';
import { shortTemporaryFolder, temporaryPrefix } from '../clusterRecords.ts';
import { systemCodeOf, TargetNotEmptyError } from '../errors.ts';
import { addDemo } from '../host/demo.ts';
import { planLocalServers } from '../host/servers/ports.ts';
import { socketPathProblem } from '../service/listen.ts';
import { type ClusterKey, clusterPaths } from './clusterFiles.ts';
import type { ClusterConfigJson } from './configSchema.ts';
import { prepareMembershipFiles } from './membershipFiles.ts';
import { prepareKeyFiles, prepareNodeConfigFile } from './newNode.ts';
import { nodePaths, tlsFiles } from './nodeFiles.ts';
import { hostAndPort } from './servers/addresses.ts';
import { createCertificates } from './servers/certificateFiles.ts';
import {
  clusteredServerConfig,
  hostStoreKey,
  initialValidatorNames,
  prepareServerFile,
  type ServerJson,
  serverTls,
  serverUsers,
  singleServerConfig,
} from './servers/serverFile.ts';
import {
  createServerFiles,
  type PlannedServer,
  type PlannedServers,
  serverMultiaddrs,
  serverUrls,
} from './servers/serverPlan.ts';
import { jsonText, makeDirectory, type PendingFile, readableFile, secretFile, writeFilesAtomic } from './write.ts';

export interface NewCluster {
  /** The absolute path of the new directory. */
  readonly dir: string;
  /** Default: derived from the directory name. */
  readonly cluster?: string;
  readonly validators: number;
  readonly devices: number;
  /** The number of validators that must sign an admission token together. Default: `defaultThreshold`. */
  readonly threshold?: number | undefined;
  /** Radio MAC addresses by node name. */
  readonly macs?: ReadonlyMap<string, Uint8Array> | undefined;
  readonly preset: Preset;
  /** Parameters that differ from the preset. */
  readonly parameters?: Partial<Parameters>;
  readonly nats: PlannedServers;
}

export interface CreatedCluster {
  readonly dir: string;
  readonly cluster: string;
  readonly preset: Preset;
  readonly nats: string;
  readonly systemKey: string;
  readonly nodes: readonly string[];
}

/** @throws ParameterError; TargetNotEmptyError; FileError; system errors if writing fails */
export const makeCluster = async (plan: NewCluster, clock: Clock, random: Random): Promise<CreatedCluster> => {
  const { dir, preset, nats } = plan;
  const { parameters } = parameterSettingsOf({ preset, parameters: plan.parameters ?? {} });
  const cluster = plan.cluster ?? toClusterName(basename(dir));
  const randomBytes = (length: number): Uint8Array => random.bytes(length);
  // The cluster gets a private certificate authority that only its own nodes trust.
  const certificates =
    nats.servers !== undefined && isTls(nats) ? createCertificates(cluster, nameServers(nats.servers)) : undefined;
  const material = await generateClusterMaterial({
    cluster,
    validators: plan.validators,
    devices: plan.devices,
    threshold: plan.threshold,
    macs: plan.macs,
    // Loopback addresses are left out of the membership, because other machines cannot use them.
    addresses: nats.servers?.map((server) =>
      isLoopback(hostAndPort(server.url).host) ? [] : serverMultiaddrs(server),
    ),
    genesisMs: Math.floor(clock.now()),
    deltaTMs: parseParameters(preset, parameters).epochDurationMs,
    settings: { preset, parameters, hasBindingParameters: true, ...certificates?.settings },
    random: randomBytes,
  });
  const credentials = {
    host: generateNkey(randomBytes),
    operator: generateNkey(randomBytes),
    viewer: generateNkey(randomBytes),
  };
  const servers = createServerFiles(nats.servers ?? [], toPublicKeys(credentials), randomBytes);
  writeCluster({ dir, cluster, preset, parameters, nats, material, credentials, servers, certificates });
  const nodes = material.nodes.map(({ name }) => name);
  return { dir, cluster, preset, nats: nats.url, systemKey: material.system.publicKey, nodes };
};

// ── The temporary cluster for `up` without a directory ──

export interface TemporaryCluster {
  readonly preset: Preset;
  readonly validators: number;
  readonly devices: number;
  /** The number of nats-servers. Default: one per validator. */
  readonly servers?: number;
  /** Parameters that differ from the preset. */
  readonly parameters?: Partial<Parameters>;
}

/** Creates a cluster on free ports and returns its directory. @throws IsochronError */
export const makeTemporaryCluster = async (
  { servers, ...plan }: TemporaryCluster,
  clock: Clock,
  random: Random,
): Promise<string> => {
  const dir = createTemporaryDirectory();
  try {
    const nats = await planLocalServers(servers ?? plan.validators, random);
    const { nodes } = await makeCluster({ ...plan, dir, cluster: plan.preset, nats }, clock, random);
    addDemo(dir, nodes, plan);
    return dir;
  } catch (error) {
    removeTemporaryCluster(dir);
    throw error;
  }
};

export const removeTemporaryCluster = (dir: string): void => rmSync(dir, { recursive: true, force: true });

/** @throws IsochronError if there is no usable temporary folder; a system error if the disk is full */
const createTemporaryDirectory = (): string => {
  const folder = tmpdir();
  try {
    const prefix = join(realpathSync(folder), temporaryPrefix);
    return mkdtempSync(socketPathsFit(prefix) ? prefix : join(realpathSync(shortTemporaryFolder), temporaryPrefix));
  } catch (cause) {
    if (!unusableFolderCodes.has(systemCodeOf(cause))) throw cause;
    const message = `${folder}: expected a writable folder for temporary files; choose one with TMPDIR`;
    throw new IsochronError('TEMPORARY_FOLDER', 503, message, { cause, details: { folder } });
  }
};

/**
 * Checks that socket paths under this prefix are short enough, allowing for `mkdtemp`'s six-character suffix and the
 * longest default node name.
 */
const socketPathsFit = (prefix: string): boolean =>
  socketPathProblem(nodePaths(clusterPaths(`${prefix}XXXXXX`).node('validator-255')).serviceSocket) === undefined;

const unusableFolderCodes: ReadonlySet<string> = new Set(['ENOENT', 'ENOTDIR', 'EACCES', 'EPERM', 'EROFS']);

// ── Writing the files ──

interface ClusterToWrite extends Pick<NewCluster, 'dir' | 'preset' | 'nats'> {
  readonly cluster: string;
  readonly parameters: Partial<Parameters>;
  /** The `server.json` of each initial validator, in order. Empty if the cluster has a single server. */
  readonly servers: readonly ServerJson[];
  /** The generated keys of the cluster and its nodes, and the first signed membership. */
  readonly material: ClusterMaterial;
  /** The CA and the servers' certificates, or undefined if the cluster needs none of its own. */
  readonly certificates: ReturnType<typeof createCertificates> | undefined;
  /** NATS credentials for `up`, the operator and the viewer, which are not members. */
  readonly credentials: { readonly host: Nkey; readonly operator: Nkey; readonly viewer: Nkey };
}

/**
 * Writes a complete cluster directory, and leaves nothing behind on failure.
 * @throws TargetNotEmptyError; FileError if the path cannot be a directory; system errors if writing fails
 */
const writeCluster = (cluster: ClusterToWrite): void => {
  const { dir } = cluster;
  const createdDir = makeDirectory(dir);
  if (readdirSync(dir).length > 0) throw new TargetNotEmptyError(dir);
  try {
    const pendingFiles = prepareClusterFiles(cluster);
    makeDirectory(clusterPaths(dir).nodes);
    writeFilesAtomic(dir, pendingFiles);
  } catch (error) {
    rmSync(createdDir ?? clusterPaths(dir).nodes, { recursive: true, force: true });
    throw error;
  }
};

const prepareClusterFiles = (cluster: ClusterToWrite): readonly PendingFile[] => {
  const { dir, material, credentials } = cluster;
  const paths = clusterPaths(dir);
  const keys: Readonly<Record<ClusterKey, Nkey>> = { system: material.system, admin: material.admin, ...credentials };
  const nodeNames = material.nodes.map(({ name }) => name);
  const pendingFiles = [
    ...Object.entries(keys).map(([name, { seed }]) => secretFile(paths.key(name as ClusterKey), `${seed}\n`)),
    ...material.nodes.flatMap((node) => prepareNodeFiles(cluster, node)),
    ...cluster.servers.map((server, index) => prepareServerFile(paths.node(material.nodes[index]?.name ?? ''), server)),
    ...(cluster.certificates?.prepareFiles(dir, nodeNames) ?? []),
    secretFile(paths.natsConf, natsConfText(cluster)),
    secretFile(paths.adminBundle, `${buildAdminBundle(cluster)}\n`),
    readableFile(paths.dns, sampleDnsRecords(cluster)),
    // This `.gitignore` excludes everything, so that `git add .` in an enclosing repository does not add the keys.
    readableFile(join(dir, '.gitignore'), '*\n'),
    readableFile(paths.config, jsonText(clusterConfig(cluster))),
  ];
  return [
    ...pendingFiles,
    ...prepareMembershipFiles(dir, { members: material.nodes }, material.membership, pendingFiles),
  ];
};

const prepareNodeFiles = (cluster: ClusterToWrite, node: NodeMaterial): readonly PendingFile[] => {
  const { material, nats } = cluster;
  const dir = clusterPaths(cluster.dir).node(node.name);
  const ownUrl = nats.servers?.[material.nodes.indexOf(node)]?.url;
  const hasTls = nats.servers !== undefined && isTls(nats);
  const tls = ownUrl === undefined ? { caFile: tlsFiles.caFile } : tlsFiles;
  return [
    ...prepareKeyFiles(dir, node),
    prepareNodeConfigFile(dir, clusterConfig(cluster), node, hasTls ? tls : undefined, ownUrl),
  ];
};

const nameServers = (servers: readonly { readonly url: string }[]) =>
  initialValidatorNames(servers.length).map((name, index) => ({ name, url: servers[index]?.url ?? '' }));

const toPublicKeys = ({ host, operator, viewer }: ClusterToWrite['credentials']) => ({
  host: host.publicKey,
  operator: operator.publicKey,
  viewer: viewer.publicKey,
});

const clusterConfig = ({ cluster, preset, parameters, nats, material }: ClusterToWrite): ClusterConfigJson => ({
  cluster,
  preset,
  parameters,
  systemKey: material.system.publicKey,
  nats: {
    url: nats.url,
    websocketPort: nats.websocketPort,
    ...(nats.servers === undefined ? {} : { servers: nats.servers.map(({ url }) => url) }),
    ...(isTls(nats) ? { tls: nats.servers === undefined ? serverTls : { caFile: tlsFiles.caFile } } : {}),
  },
});

const isTls = ({ url }: Pick<PlannedServer, 'url'>): boolean => url.startsWith('tls://');

/** Generates `nats.conf`, with which the cluster's first nats-server can be run without `isochron up`. */
const natsConfText = (plan: ClusterToWrite): string => {
  const { dir, cluster, nats, material, credentials } = plan;
  const membership = {
    members: material.nodes.map(({ name, role, nats: key, member }) => ({
      name,
      role,
      natsKey: key.publicKey,
      peerId: member.publicKey,
    })),
  };
  const parameters = parseParameters(plan.preset, plan.parameters);
  const storeKey = hostStoreKey(credentials.host.seed).publicKey;
  const [firstServer] = plan.servers;
  if (firstServer !== undefined) {
    const name = membership.members[0]?.name ?? '';
    const nodeDir = clusterPaths(dir).node(name);
    return natsConfig(
      clusteredServerConfig(firstServer, {
        cluster,
        name,
        membership,
        tls: nodeTlsFiles(nodeDir, nats),
        dir: nodeDir,
        parameters,
        storeKey,
      }),
    );
  }
  const files = { dir, config: clusterConfig(plan), parameters };
  return natsConfig(
    singleServerConfig(
      files,
      serverUsers(membership, { ...toPublicKeys(credentials), store: storeKey }),
      credentials.host.seed,
    ),
  );
};

const nodeTlsFiles = (nodeDir: string, nats: PlannedServers): ServerTls | undefined => {
  const { tls } = nodePaths(nodeDir);
  return isTls(nats) ? { certFile: tls('certFile'), keyFile: tls('keyFile'), caFile: tls('caFile') } : undefined;
};

const buildAdminBundle = ({ cluster, nats, material, credentials }: ClusterToWrite): string =>
  encodeAdminBundle({
    clusterId: cluster,
    systemKey: material.system.publicKey,
    adminSeed: material.admin.seed,
    adminProof: material.adminProof,
    operatorSeed: credentials.operator.seed,
    bootstrap: (nats.servers ?? [nats]).flatMap(serverUrls).slice(0, bootstrapUrlsMax),
  });

/** The admin bundle format allows at most this many URLs. */
const bootstrapUrlsMax = 16;

/** Lists the servers' multiaddrs as libp2p `_dnsaddr` records. */
const sampleDnsRecords = ({ cluster, nats }: ClusterToWrite): string =>
  [
    `; Bootstrap records of cluster ${cluster}: replace example.com, then nodes find the server by name.`,
    ...(nats.servers ?? [nats])
      .flatMap(serverMultiaddrs)
      .map((address) => `_dnsaddr.example.com. 300 IN TXT "dnsaddr=${address}"`),
    '',
  ].join('\n');

// ── Deriving a default cluster name ──

const clusterNameLengthMax = 32;

/** Conventional ASCII transliterations. All other letters just lose their accents. */
const asciiTransliterations: Readonly<Record<string, string>> = {
  ä: 'ae',
  ö: 'oe',
  ü: 'ue',
  ß: 'ss',
  æ: 'ae',
  ø: 'oe',
  å: 'aa',
  œ: 'oe',
  ł: 'l',
  đ: 'd',
  ð: 'd',
  þ: 'th',
  ı: 'i',
  ħ: 'h',
  ŧ: 't',
  ŋ: 'n',
};

/** Converts a directory name into a cluster name that is valid in NATS subjects. */
export const toClusterName = (directoryName: string): string => {
  const name = directoryName
    .normalize('NFC')
    .toLowerCase()
    .replace(/[^\0-\x7f]/g, (letter) => asciiTransliterations[letter] ?? letter)
    .normalize('NFKD')
    .replace(/\p{Mark}/gu, '')
    .replace(/[^a-z0-9]+/g, '-')
    .replace(/^-+|-+$/g, '')
    .slice(0, clusterNameLengthMax)
    .replace(/-+$/, '');
  return isName(name) ? name : 'isochron';
};
