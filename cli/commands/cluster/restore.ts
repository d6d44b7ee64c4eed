/** `isochron restore` restores a cluster directory or keyed actors from a file written by `isochron backup`. */

import { existsSync } from 'node:fs';
import { basename, extname, join, resolve, sep } from 'node:path';
import { BusDeniedError } from '../../../bus/errors.ts';
import { withoutCredentials } from '../../../bus/nats/servers.ts';
import { UsageError } from '../../../cluster/errors.ts';
import { type Backup, openBackup, restoreBackup } from '../../../cluster/files/backup.ts';
import {
  type ClusterFiles,
  clusterPaths,
  readClusterFiles,
  readClusterMembership,
  readMembership,
  readNkey,
} from '../../../cluster/files/clusterFiles.ts';
import { nodePaths } from '../../../cluster/files/nodeFiles.ts';
import { recordUnconfirmedRestore } from '../../../cluster/files/restoreRecord.ts';
import { unsealNode } from '../../../cluster/files/unsealNode.ts';
import { jsonText, readableFile, writeFileAtomic } from '../../../cluster/files/write.ts';
import { commandFor } from '../../../cluster/findCluster.ts';
import { isConfirmedByNodes, type Membership, saveNewestMembership } from '../../../cluster/membership/members.ts';
import { openNewestMembership } from '../../../cluster/membership/newestMembership.ts';
import { isNodeDir } from '../../../cluster/status/localNode.ts';
import { readNodeConfig } from '../../../cluster/storeLogin.ts';
import { type Snapshot, validatorNamesOf } from '../../../protocol/membership/types.ts';
import { isBackup, readBackup } from '../../../runtime/durable/admin/backup.ts';
import { restoreItems } from '../../../runtime/durable/admin/restoreRecords.ts';
import { isServerUrl } from '../../../runtime/durable/admin/stores.ts';
import { verifyBackup } from '../../../runtime/durable/admin/verifyBackup.ts';
import type { StoredItem } from '../../../storage/actorStorage.ts';
import { namespaceOf, qualifiedName } from '../../../storage/distributed/layout.ts';
import { unknownProcessName } from '../../../storage/embedded/singletonStore.ts';
import type { Arguments } from '../../arguments.ts';
import type { Context } from '../../context.ts';
import { checkMode } from '../../modes.ts';
import { askPassphrase } from '../../passphrase.ts';
import { formatCount, plain } from '../../render/text.ts';
import {
  resolveStoreLocation,
  type StoreLocation,
  throwWithLoginAdvice,
  withJetStreamAdvice,
} from '../../storedActors.ts';

const shardsMisusedError = (): UsageError =>
  new UsageError('--shards applies only to actors that are restored to NATS');

export const restore = async (context: Context, args: Arguments<'restore'>): Promise<undefined> => {
  const { cwd, output } = context;
  const file = resolve(cwd, args.file);
  if (existsSync(file) && (await isBackup(file)))
    return withJetStreamAdvice('the restore has not finished', restoreActors(context, file, args));
  const archive = await openBackup(file, () => askPassphrase(context, basename(file)));
  if (args.shards !== undefined) throw shardsMisusedError();
  checkMode('restore', args, {
    text: 'on the backup of a cluster directory',
    refuses: ['replace', 'deleteExtra', 'acceptLoss', 'namespace', 'maxBytes'],
  });
  const dir = resolve(cwd, args.to ?? basename(archive.dir));
  const files = restoreBackup(file, archive, dir);
  const { envelope, snapshot: restoredSnapshot } = readClusterMembership(files);
  const hasEncryptedKeys = existsSync(clusterPaths(files.dir).sealed);
  const membership = hasEncryptedKeys ? undefined : await fetchCurrentMembership(context, files);
  const isNewer = membership?.connection !== undefined && saveNewestMembership(membership);
  // The newer membership may be a thief's, whose changes only a hand-over with the earlier one can undo.
  if (isNewer || membership === undefined)
    writeFileAtomic(readableFile(join(files.dir, 'membership.backup.json'), jsonText(envelope)));
  const { snapshot } = membership?.currentMembership ?? { snapshot: restoredSnapshot };
  const isClusterReachable = membership !== undefined && (await isConfirmedByNodes(membership));
  if (!isClusterReachable) recordUnconfirmedRestore(files.dir, snapshot);
  // The cluster may never have been deployed, in which case its directory is useless without the validators' keys.
  if (membership !== undefined && membership.connection === undefined)
    for (const name of validatorNamesOf(snapshot)) unsealNode(files, name, context.clock.now());
  const failureText =
    membership === undefined ? rejectedText(context, files) : unreachableText(context, files, snapshot);
  const membershipText = isClusterReachable ? membershipVersionText(snapshot, isNewer) : failureText;
  output.result(
    {
      cluster: archive.cluster,
      dir: files.dir,
      madeAt: archive.madeAt,
      seq: snapshot.seq,
      reached: isClusterReachable,
    },
    () =>
      [
        `Restored cluster ${archive.cluster} to ${files.dir} from the backup dated ${backupTimeText(archive)}.`,
        ...(hasEncryptedKeys
          ? encryptedKeysNotice(context, files)
          : [membershipText, ...rotatedKeysAdvice(context, files, restoredSnapshot, snapshot)]),
      ].join('\n'),
  );
  return undefined;
};

/** Reads the backup from its beginning. */
type ReadItems = () => AsyncIterable<StoredItem>;

const restoreActors = async (context: Context, file: string, args: Arguments<'restore'>): Promise<undefined> => {
  const { clock, output, random } = context;
  const { to } = args;
  if (to === undefined)
    throw new UsageError(
      'specify where to restore the actors: a database file (isochron restore FILE shop.db), a NATS server URL, or a cluster or node directory',
    );
  for (const warning of await verifyBackup(file, args.acceptLoss)) output.warn(plain(warning));
  const items: ReadItems = () => readBackup(file, args.acceptLoss ? { onChecksum: () => undefined } : {});
  const location = await resolveStoreLocation(context, to);
  const { place: storeLocation, login } = await chooseStore(location, items);
  const isNewFile = login === undefined && !existsSync(storeLocation);
  const isNewNodeStore = isNewFile && location.dir !== undefined;
  if (isNewFile && !isNewNodeStore && (to.endsWith('/') || to.endsWith(sep)))
    throw new UsageError(
      `there is no directory ${storeLocation}: specify an existing cluster or node directory, or a database file such as shop.db`,
    );
  const server = login && { ...login, maxBytes: args.maxBytes };
  const replacesExisting = args.replace;
  if (args.deleteExtra && !replacesExisting) throw new UsageError('--delete-extra requires --replace');
  if (args.shards !== undefined && !isServerUrl(storeLocation)) throw shardsMisusedError();
  const { namespace } = args;
  if (namespace !== undefined && !/^[\w-]{1,32}$/.test(namespace))
    throw new UsageError('--namespace must be at most 32 letters, digits or - _');
  if (!isServerUrl(storeLocation))
    checkMode('restore', args, { text: 'on a database file', refuses: ['namespace', 'maxBytes'] });
  const actors = await restoreItems(() => readInNamespace(items, namespace), {
    location: storeLocation,
    login: server,
    replaces: replacesExisting,
    deletesExtra: args.deleteExtra,
    shards: args.shards === undefined ? undefined : Number(args.shards),
    onWarning: (text) => output.warn(text),
    clock,
    random,
  }).catch(throwWithLoginAdvice);
  if (isNewNodeStore)
    output.warn(
      `no node has run from ${to} yet; if the node runs on another machine, it will not see these actors, so restore them there`,
    );
  else if (isNewFile && extname(storeLocation) === '')
    output.warn(
      `${storeLocation} is a new SQLite file, not a cluster directory. If you meant a cluster, delete this file and repeat the command with the path of the cluster directory`,
    );
  const otherNamespaces = namespace === undefined ? [] : await findOtherNamespaces(items, namespace);
  if (otherNamespaces.length > 0 && isServerUrl(storeLocation))
    output.warn(
      `--namespace applies only to actors without a namespace; the others were restored to their own: ${otherNamespaces.join(', ')}`,
    );
  const { keyedNames = [], unkeyedNames = [] } = isServerUrl(storeLocation) ? await listDatabaseActors(items) : {};
  const needNamespace = namespace === undefined && isServerUrl(to) ? keyedNames : [];
  const hints = [
    needNamespace.length > 0 &&
      `These actors have no namespace: ${plain(needNamespace.join(', '))}. If your application sets \`namespace\`, it will not find them, so restore them again with --namespace.`,
    unkeyedNames.length > 0 &&
      `These actors find their state on NATS only if they run as singletons: ${plain(unkeyedNames.join(', '))}. Any of them that is a plain durable actor starts empty, unless you wrap it in singleton() or keep its \`store\`.`,
  ].filter((hint) => hint !== false);
  const displayedLocation = isServerUrl(to) ? withoutCredentials(to) : to;
  const targetText = isNewFile ? `the new SQLite file ${storeLocation}` : displayedLocation;
  output.result(
    {
      place: displayedLocation,
      actors,
      ...(needNamespace.length > 0 && { needNamespace }),
      ...(unkeyedNames.length > 0 && { needSingleton: unkeyedNames }),
    },
    () => [`Restored ${formatCount(actors, 'actor')} to ${targetText}.`, ...hints].join('\n'),
  );
};

async function* readInNamespace(items: ReadItems, namespace = ''): AsyncGenerator<StoredItem> {
  for await (const item of items())
    yield item.actor === '' || namespaceOf(item.actor) !== ''
      ? item
      : { ...item, actor: qualifiedName(namespace, item.actor) };
}

const findOtherNamespaces = async (items: ReadItems, namespace: string): Promise<readonly string[]> => {
  const namespaces = new Set<string>();
  for await (const { actor } of items()) namespaces.add(namespaceOf(actor));
  return [...namespaces].filter((other) => other !== '' && other !== namespace);
};

/** Lists the definitions in the backup of a database, which stores singletons and plain durable actors alike. */
const listDatabaseActors = async (items: ReadItems): Promise<{ keyedNames: string[]; unkeyedNames: string[] }> => {
  const keyedNames = new Set<string>();
  const unkeyedNames = new Set<string>();
  let isFromDatabase = false;
  for await (const { kind, actor, name: processName } of items()) {
    isFromDatabase ||= kind === 'store';
    if (kind === 'record') keyedNames.add(actor);
    if (kind === 'singleton' && processName !== unknownProcessName) unkeyedNames.add(actor);
  }
  return { keyedNames: isFromDatabase ? [...keyedNames] : [], unkeyedNames: [...unkeyedNames] };
};

/**
 * Chooses the store of a directory in which its application will look for the actors. A backup of a node's own store
 * names that node, and is of no use in the store that the validators share.
 * @throws UsageError if such a backup belongs to a node with another directory
 */
const chooseStore = async (location: StoreLocation, items: ReadItems): Promise<StoreLocation> => {
  const { dir, login } = location;
  if (dir === undefined || login === undefined) return location;
  for await (const { kind, name } of items()) {
    if (kind !== 'singleton' || name === '') continue;
    if (isNodeDir(dir) && readNodeConfig(dir).name === name) return { place: nodePaths(dir).store };
    if (readMemberNames(dir).includes(name))
      throw new UsageError(
        `this backup is from the own store of ${name}; specify that node's directory on its machine`,
      );
  }
  return location;
};

const readMemberNames = (dir: string): readonly string[] => {
  const config = isNodeDir(dir) ? readNodeConfig(dir) : readClusterFiles(dir).config;
  return readMembership(clusterPaths(dir).membership, config).snapshot.members.map(({ name }) => name);
};

const encryptedKeysNotice = (context: Context, { dir }: ClusterFiles): readonly string[] => [
  'Its keys are encrypted. To decrypt them, run a command with a quorum of deputy files:',
  `  ${commandFor(context, dir, ['membership', 'hand-over', '--deputy', 'FILE', '--deputy', 'FILE'])}`,
  'If every validator is lost, pass the deputy files to isochron rebuild instead.',
];

const backupTimeText = ({ madeAt }: Pick<Backup, 'madeAt'>): string => `${madeAt.slice(0, 16).replace('T', ' ')} UTC`;

/** Fetches the membership from the running nodes. Returns undefined if they reject all keys in the backup. */
const fetchCurrentMembership = async (context: Context, { dir }: ClusterFiles): Promise<Membership | undefined> => {
  const { globals } = context;
  try {
    return await openNewestMembership({ ...context, globals: { ...globals, dir } });
  } catch (error) {
    if (error instanceof BusDeniedError) return undefined;
    throw error;
  }
};

const membershipVersionText = ({ seq }: Snapshot, isNewer: boolean): string =>
  isNewer
    ? `The membership has changed since the backup. Version ${seq} was fetched from the running nodes.`
    : `The running nodes have the same membership (version ${seq}).`;

const rejectedText = (context: Context, { dir }: ClusterFiles): string =>
  [
    'The servers rejected the keys in this backup, so its membership is outdated. Put keys/system.nk back, or add --deputy',
    "files. The next command then logs in with a validator's sealed key:",
    `  ${commandFor(context, dir, ['membership', 'show'])}`,
  ].join('\n');

const unreachableText = (context: Context, { dir }: ClusterFiles, { seq }: Snapshot): string =>
  [
    `No node responded, so the membership (version ${seq}) may be outdated. Nodes that were removed or revoked later`,
    'are members again until this directory is updated. If any node is still running, contact it before you start this cluster:',
    `  ${commandFor(context, dir, ['membership', 'show'])}    # add --nats URL if the servers have moved`,
    'If every validator is lost, rebuild the cluster:',
    `  ${commandFor(context, dir, ['rebuild'])}    # add --membership FILE with the membership.json of a surviving device`,
  ].join('\n');

/** Returns advice if administrator or operator keys were rotated after the backup. */
const rotatedKeysAdvice = (
  context: Context,
  { dir }: ClusterFiles,
  restoredSnapshot: Snapshot,
  { adminProof, logins }: Snapshot,
): readonly string[] => {
  const { key: keyPath } = clusterPaths(dir);
  const wasAdminRotated = (adminProof.generation ?? 0) > (restoredSnapshot.adminProof.generation ?? 0);
  if (wasAdminRotated)
    return [
      'The administrator keys were rotated after the backup. Obtain the current keys/admin.nk and keys/operator.nk, or generate new ones with the system key:',
      `  ${commandFor(context, dir, ['membership', 'hand-over'])}`,
    ];
  const wasOperatorRotated =
    logins !== undefined &&
    existsSync(keyPath('operator')) &&
    readNkey(keyPath('operator')).publicKey !== logins.operator;
  return wasOperatorRotated
    ? [
        'The operator and viewer keys were rotated after the backup. Obtain the current keys, or generate new ones:',
        `  ${commandFor(context, dir, ['membership', 'new-logins'])}`,
      ]
    : [];
};
