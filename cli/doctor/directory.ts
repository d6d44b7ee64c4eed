/** Checks a cluster directory: the files that `up` and `node` read, their permissions, the membership and the ports. */

import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { deliverySchema, deliveryTablesName } from '../../actors/delivery/storage/schema.ts';
import { debianServerHint } from '../../bus/errors.ts';
import { isLoopback } from '../../bus/nats/servers.ts';
import { commandText } from '../../cluster/commandText.ts';
import { messageOf } from '../../cluster/errors.ts';
import { findOutdatedBackup } from '../../cluster/files/backup.ts';
import {
  type ClusterFiles,
  clusterPaths,
  readClusterFiles,
  readClusterMembership,
  readMembership,
} from '../../cluster/files/clusterFiles.ts';
import { readDiskSpace } from '../../cluster/files/diskSpace.ts';
import { listKeyFiles } from '../../cluster/files/keyFiles.ts';
import { checkClusterModules } from '../../cluster/files/modules.ts';
import { nodePaths, readNodeFiles } from '../../cluster/files/nodeFiles.ts';
import { readBytes } from '../../cluster/files/read.ts';
import { mergeClusterConfig } from '../../cluster/files/readCluster.ts';
import { hostAndPort } from '../../cluster/files/servers/addresses.ts';
import { certificatesNeedRenewal, linksOf } from '../../cluster/files/servers/certificateFiles.ts';
import { readServerFile } from '../../cluster/files/servers/serverFile.ts';
import { thresholdAdvice } from '../../cluster/files/tokenKey.ts';
import { isPortFree } from '../../cluster/host/servers/ports.ts';
import { socketPathProblem } from '../../cluster/service/listen.ts';
import { isNodeRunning } from '../../cluster/status/localNode.ts';
import { equalBytes } from '../../protocol/crypto.ts';
import { IsochronError } from '../../protocol/errors.ts';
import { isRenewalDue } from '../../protocol/membership/expiry.ts';
import { MembershipError, revokedKeysMax, type Snapshot } from '../../protocol/membership/types.ts';
import { readShareHeader } from '../../protocol/tokens/groupKey.ts';
import { openStore } from '../../storage/sqlite/store.ts';
import { openTables } from '../../storage/sqlite/tables.ts';
import type { Clock } from '../../timing/clock.ts';
import { nodeCommandFormatter } from '../healthReport.ts';
import { type CheckResult, fail, ok, warn } from './checkResult.ts';
import { deployedKeysChecks } from './deployedKeys.ts';

/** Minimum free space for a node's store and logs. */
const freeBytesMin = 256 * 1_048_576;

/**
 * Runs all checks on a cluster directory.
 * @param reachableUrl the URL of the cluster's server if it responded, in which case its ports need not be free
 */
export const directoryChecks = async (
  dir: string,
  reachableUrl: string | undefined,
  clock: Clock,
): Promise<readonly CheckResult[]> => {
  let files: ClusterFiles;
  try {
    files = readClusterFiles(dir);
    await checkClusterModules(files);
  } catch (error) {
    return [fail('isochron.json', messageOf(error))];
  }
  const { snapshot } = tryRead(() => readClusterMembership(files)) ?? {};
  return [
    ok('isochron.json', `cluster ${files.config.cluster}, preset ${files.config.preset}`),
    membershipCheck(files, clock.now()),
    ...certificatesCheck(files),
    ...chainCheck(dir, snapshot),
    ...revokedKeysCheck(files),
    ...backupCheck(files),
    await keysCheck(dir),
    ...(await nodeChecks(files, clock)),
    ...formerValidatorChecks(files),
    ...clusterThresholdCheck(files),
    clusterSecretsCheck(files, locallyRunningNodes(files)),
    ...(snapshot === undefined ? [] : deployedKeysChecks(files, snapshot, reachableUrl !== undefined)),
    diskCheck(dir),
    ...(reachableUrl !== undefined && isClusterServer(files, reachableUrl) ? [] : await portChecks(files)),
  ];
};

/**
 * Checks the directory of a single node. Membership expiry is not checked, because the node's store may have a newer
 * membership than its file.
 */
export const nodeDirectoryChecks = async (dir: string, name: string, clock: Clock): Promise<readonly CheckResult[]> => [
  await keysCheck(dir),
  await nodeCheck(name, dir, undefined),
  ...(await storeChecks(name, dir, clock)),
  ...socketCheck(name, dir),
  ...thresholdCheck(tryReadShareHeader(dir), nodeCommandFormatter(dir)),
  diskCheck(dir),
];

const membershipCheck = (files: ClusterFiles, nowMs: number): CheckResult => {
  const { dir } = files;
  try {
    return expiryCheck(readClusterMembership(files, nowMs).snapshot, nowMs, dir);
  } catch (error) {
    const { cause } = error as Error;
    const hasExpired = cause instanceof MembershipError && cause.code.endsWith('_EXPIRED');
    return fail('membership', `${messageOf(error)}${hasExpired ? renewalHint(dir) : ''}`);
  }
};

const renewalHint = (dir: string): string =>
  `; renew it on the machine that has keys/system.nk: ${commandText(['membership', 'renew', '--dir', dir])}`;

/**
 * Checks the expiry date, which is that of the snapshot or of the administrator authorisation, whichever is earlier.
 */
const expiryCheck = (snapshot: Snapshot, nowMs: number, dir: string): CheckResult => {
  const { seq, members, expiresAtNs, adminProof } = snapshot;
  const expiryTimesMs = [adminProof.validToNs, ...(expiresAtNs === undefined ? [] : [expiresAtNs])].map((ns) =>
    Number(ns / 1_000_000n),
  );
  const expiresAtMs = Math.min(...expiryTimesMs);
  const detail = `version ${seq}, ${members.length} members, valid until ${new Date(expiresAtMs).toISOString()}`;
  return isRenewalDue(expiresAtMs, nowMs)
    ? warn('membership', `${detail}${renewalHint(dir)}`)
    : ok('membership', detail);
};

/** Warns if strict TLS clients would reject the certificates. */
const certificatesCheck = (files: ClusterFiles): readonly CheckResult[] => {
  if (!tryRead(() => certificatesNeedRenewal(files))) return [];
  const command = commandText(['upgrade', '--certificates', '--dir', files.dir]);
  return [warn('certificates', `strict clients such as Python 3.13 reject them; renew them with: ${command}`)];
};

/** rustls accepts at most six intermediate certificates, and other TLS libraries accept more. */
const linksBeforeWarning = 5;

const chainCheck = (dir: string, snapshot: Snapshot | undefined): readonly CheckResult[] => {
  const { length } = linksOf(snapshot?.settings ?? {});
  if (length < linksBeforeWarning) return [];
  const command = commandText(['upgrade', '--certificates', '--keep-links', '2', '--dir', dir]);
  const risk = `it has ${length} links to earlier CAs, and some TLS clients reject more than 6`;
  return [warn('certificate chain', `${risk}; give all clients the current ca.pem, and then run: ${command}`)];
};

/** Warns when the list of revoked keys approaches its limit. */
const revokedKeysCheck = (files: ClusterFiles): readonly CheckResult[] => {
  const { envelope, snapshot } = tryRead(() => readClusterMembership(files)) ?? {};
  const revokedCount = snapshot?.revoked?.length ?? 0;
  // The membership is distributed in one message, so members and revoked keys share its size limit.
  const bytesLeft = messageBytesMax - JSON.stringify(envelope ?? '').length;
  const capacity = Math.min(revokedKeysMax, revokedCount + Math.floor(bytesLeft / revokedKeyBytes));
  if (revokedCount < revokedWarningRatio * capacity) return [];
  const handOverCommand = commandText(['membership', 'hand-over', '--dir', files.dir]);
  return [warn('revoked keys', `${revokedCount} of at most ${capacity}; trim the list with: ${handOverCommand}`)];
};

/** The size available for the membership: the 1 MiB limit of a NATS message, less some space for framing. */
const messageBytesMax = 1_000_000;
/** The size of one revoked key in the base64-encoded membership. */
const revokedKeyBytes = 79;
const revokedWarningRatio = 0.7;

/** Warns if a backup exists but predates the current membership. */
const backupCheck = (files: ClusterFiles): readonly CheckResult[] => {
  const { snapshot } = tryRead(() => readClusterMembership(files)) ?? {};
  const lastBackup = snapshot && findOutdatedBackup(files.dir, snapshot);
  if (lastBackup === undefined) return [];
  const backupCommand = commandText(['backup', lastBackup.file, '--dir', files.dir]);
  return [
    warn(
      'backup',
      `the membership has changed since the last backup (${lastBackup.madeAt.slice(0, 10)}); update it with: ${backupCommand}`,
    ),
  ];
};

const keysCheck = async (dir: string): Promise<CheckResult> => {
  const keys = await listKeyFiles(dir);
  const brokenKey = keys.find(({ problem }) => problem !== null);
  if (brokenKey !== undefined) return fail('keys', brokenKey.problem ?? brokenKey.file);
  const insecureKeyFiles = keys.filter((key) => !key.private).map(({ file, mode }) => `${file} (${mode})`);
  if (insecureKeyFiles.length > 0)
    return fail('keys', `other users can read ${insecureKeyFiles.join(', ')}; run chmod 600 on them`);
  return ok('keys', `${keys.length} files, readable only by their owner`);
};

const nodeChecks = async (files: ClusterFiles, clock: Clock): Promise<readonly CheckResult[]> => {
  const { dir, config, parameters } = files;
  const paths = clusterPaths(dir);
  const { snapshot } = tryRead(() => readMembership(paths.membership, config)) ?? { snapshot: undefined };
  // `membershipCheck` already reports a mismatched epoch length. To avoid repeating that error for every node, the
  // nodes are then checked without the cluster's configuration.
  const isConsistent = snapshot?.deltaTMs === parameters.epochDurationMs;
  const names = (snapshot?.members ?? []).map(({ name }) => name).filter((name) => existsSync(paths.node(name)));
  const results = names.map(async (name) => [
    await nodeCheck(name, paths.node(name), isConsistent ? files : undefined),
    ...(await storeChecks(name, paths.node(name), clock)),
    ...socketCheck(name, paths.node(name)),
  ]);
  return (await Promise.all(results)).flat();
};

/** Warns about former validators whose local directories show that they still know a cluster secret. */
const formerValidatorChecks = ({ dir, config }: ClusterFiles): readonly CheckResult[] => {
  const { membership, node: nodeDir, nodes: nodesDir } = clusterPaths(dir);
  const { snapshot } = tryRead(() => readMembership(membership, config)) ?? {};
  if (snapshot === undefined) return [];
  const isMember = (name: string): boolean => snapshot.members.some((member) => member.name === name);
  const readRouteSecret = (name: string) => tryRead(() => readServerFile(nodeDir(name)))?.routes.secret;
  const names = readdirSync(nodesDir);
  const secrets = new Set(names.filter(isMember).map(readRouteSecret));
  return names
    .filter((name) => !isMember(name))
    .flatMap((name) => {
      const secret = readRouteSecret(name);
      const isLocal = isLoopback(hostAndPort(config.nats.url).host);
      const knowsRouteSecret = !isLocal && secret !== undefined && secrets.has(secret);
      return [
        ...(hasCurrentKeyShare(nodeDir(name), snapshot)
          ? [warn(name, `was removed, but its key share can still sign tokens${keyRotationHint(dir)}`)]
          : []),
        ...(knowsRouteSecret
          ? [warn(name, `was removed, but still knows the nats-server route secret${keyRotationHint(dir)}`)]
          : []),
      ];
    });
};

const keyRotationHint = (dir: string): string => `; rotate the secrets with: ${commandText(['mat', 'redeal', dir])}`;

/** Returns whether the node directory holds a readable share of the current token signing key. */
const hasCurrentKeyShare = (dir: string, { groupKey }: Snapshot): boolean => {
  const share = tryReadShareHeader(dir);
  return share !== undefined && equalBytes(share.groupKey, groupKey);
};

const tryReadShareHeader = (dir: string) => tryRead(() => readShareHeader(readBytes(nodePaths(dir).matShare)));

const clusterThresholdCheck = (files: ClusterFiles): readonly CheckResult[] => {
  const { snapshot } = tryRead(() => readClusterMembership(files)) ?? {};
  const dirs = snapshot?.members.map(({ name }) => clusterPaths(files.dir).node(name)) ?? [];
  const shareDir = snapshot && dirs.find((dir) => hasCurrentKeyShare(dir, snapshot));
  if (shareDir === undefined) return [];
  return thresholdCheck(tryReadShareHeader(shareDir), (words) => commandText([...words, '--dir', files.dir]));
};

const thresholdCheck = (
  share: ReturnType<typeof tryReadShareHeader>,
  formatCommand: (words: readonly string[]) => string,
): readonly CheckResult[] => {
  const advice = share && thresholdAdvice(share, formatCommand);
  return advice === undefined ? [] : [warn('token threshold', advice)];
};

/** @param files the cluster's files, so that the node is checked with the configuration that `up` gives it */
const nodeCheck = async (name: string, dir: string, files: ClusterFiles | undefined): Promise<CheckResult> => {
  const { kexKey, memberKey } = nodePaths(dir);
  const lacksKeys = !existsSync(memberKey) && !existsSync(kexKey);
  if (lacksKeys && files !== undefined && existsSync(join(clusterPaths(files.dir).sealedKeys, name)))
    return ok(name, 'its keys are sealed for the system key');
  // Missing keys are only a warning, because a backup for recovery-key custodians (deputies) omits node keys.
  if (lacksKeys)
    return warn(
      name,
      'its keys are stored only on its own machine; if they are lost, isochron replace generates new ones',
    );
  try {
    const { config } = await readNodeFiles(dir, files && mergeClusterConfig(dir, name, files).config);
    if (config.name !== name) return fail(name, `${dir} contains the files of another node, ${config.name}`);
    return ok(name, `${config.role}, its keys match the membership`);
  } catch (error) {
    return fail(name, messageOf(error));
  }
};

const socketCheck = (name: string, dir: string): readonly CheckResult[] => {
  const problem = socketPathProblem(nodePaths(dir).serviceSocket);
  return problem === undefined ? [] : [warn(`${name} socket`, `service.sock cannot be created here: ${problem}`)];
};

/**
 * Checks the integrity of the database files. It skips missing files, and files in use, which their node has already
 * checked.
 */
const storeChecks = async (name: string, dir: string, clock: Clock): Promise<readonly CheckResult[]> => {
  const { store, tables } = nodePaths(dir);
  const deliveriesFile = tables(deliveryTablesName);
  const detectCorruption = async (): Promise<string | undefined> => {
    const database = openTables(deliveriesFile, { clock, schema: deliverySchema });
    return database.findDamage().finally(() => database.close());
  };
  const openAndCloseStore = async (): Promise<undefined> => {
    openStore(store).close();
  };
  const results = [
    await fileCheck(`${name} store`, store, openAndCloseStore),
    await fileCheck(`${name} deliveries`, deliveriesFile, detectCorruption),
  ];
  return results.flat();
};

const fileCheck = async (checkName: string, file: string, detectCorruption: () => Promise<string | undefined>) => {
  if (!existsSync(file)) return [];
  try {
    const damage = await detectCorruption();
    return [damage === undefined ? ok(checkName, 'intact') : fail(checkName, `${file}: ${damage}`)];
  } catch (error) {
    if (error instanceof IsochronError && error.code === 'STORE_LOCKED') return [ok(checkName, 'in use by its node')];
    return [fail(checkName, messageOf(error))];
  }
};

/**
 * Calls `read`, and returns undefined if it throws. The error is ignored because another check reports unreadable
 * files.
 */
const tryRead = <T>(read: () => T): T | undefined => {
  try {
    return read();
  } catch {
    return undefined;
  }
};

/** Returns the nodes that are running on this machine from the cluster directory. */
export const locallyRunningNodes = ({ dir }: Pick<ClusterFiles, 'dir'>): readonly string[] => {
  const { node: nodeDir, nodes: nodesDir } = clusterPaths(dir);
  return (tryRead(() => readdirSync(nodesDir)) ?? []).filter((name) => isNodeRunning(nodeDir(name)));
};

/** Checks where the system and administrator keys are stored. They belong on an admin workstation that runs no node. */
const clusterSecretsCheck = ({ dir, config }: ClusterFiles, runningNodes: readonly string[]): CheckResult => {
  const localKeys = (['system', 'admin'] as const).filter((name) => existsSync(clusterPaths(dir).key(name)));
  if (localKeys.length === 0) return ok('admin keys', 'stored elsewhere');
  const detail = `${localKeys.map((name) => `keys/${name}.nk`).join(' and ')} ${localKeys.length === 1 ? 'is' : 'are'} here`;
  if (config.preset !== 'field') return ok('admin keys', `${detail}, which is fine for a lab`);
  const [runningNode] = runningNodes;
  if (runningNode === undefined) return ok('admin keys', `${detail}, and no node is running on this machine`);
  return warn(
    'admin keys',
    `${detail}, but ${runningNode} is running on this machine; move them to an admin workstation`,
  );
};

const diskCheck = (dir: string): CheckResult => {
  const { freeBytes } = readDiskSpace(dir);
  if (!Number.isFinite(freeBytes)) return ok('disk', 'the file system does not report its free space');
  const text = `${Math.floor(freeBytes / 1_048_576)} MiB free on this machine`;
  return freeBytes < freeBytesMin ? warn('disk', `${text}: stores and logs may soon fill the disk`) : ok('disk', text);
};

const isClusterServer = ({ config }: ClusterFiles, url: string): boolean => {
  const target = hostAndPort(url);
  return [config.nats.url, ...(config.nats.servers ?? [])]
    .map(hostAndPort)
    .some(
      ({ host, port }) =>
        port === target.port && (host === target.host || (isLoopback(host) && isLoopback(target.host))),
    );
};

const debianServerPort = 4222;

/** Checks that the server ports are free, if the server runs on this machine. */
const portChecks = async ({ config }: ClusterFiles): Promise<readonly CheckResult[]> => {
  const { host, port } = hostAndPort(config.nats.url);
  if (!isLoopback(host)) return [];
  const serverPorts = (config.nats.servers ?? []).map((url) => hostAndPort(url).port);
  const { websocketPort } = config.nats;
  const ports = new Set([port, ...serverPorts, ...(websocketPort === undefined ? [] : [websocketPort])]);
  const check = async (portNumber: number): Promise<CheckResult> => {
    if (await isPortFree(portNumber)) return ok(`port ${portNumber}`, 'free');
    const hint = portNumber === debianServerPort ? `. ${debianServerHint}` : '';
    return fail(`port ${portNumber}`, `in use by another process; change nats in isochron.json${hint}`);
  };
  return Promise.all([...ports].map(check));
};
