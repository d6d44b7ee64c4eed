/** `isochron backup` and `restore` save a cluster directory or keyed actors to a single file, and restore them. */
import { existsSync } from 'node:fs';
import { basename, dirname, resolve, sep } from 'node:path';
import { BusDeniedError } from '../../../bus/errors.ts';
import { withoutCredentials } from '../../../bus/nats/servers.ts';
import { UsageError } from '../../../cluster/errors.ts';
import { type Backup, openBackup, restoreBackup, writeBackup } from '../../../cluster/files/backup.ts';
import {
  type ClusterFiles,
  clusterPaths,
  readClusterMembership,
  readNkey,
  realDir,
} from '../../../cluster/files/clusterFiles.ts';
import { refuseOverwriteError } from '../../../cluster/files/read.ts';
import { commandFor } from '../../../cluster/findCluster.ts';
import { type Membership, openMembership, saveNewestMembership } from '../../../cluster/membership/members.ts';
import type { Snapshot } from '../../../protocol/membership/types.ts';
import { isBackup, readBackup, writeActorBackup } from '../../../runtime/durable/admin/backup.ts';
import { restoreItems } from '../../../runtime/durable/admin/restoreRecords.ts';
import { isServerUrl, openItemSource } from '../../../runtime/durable/admin/stores.ts';
import type { Arguments, Context } from '../../command.ts';
import { askNewPassphrase, askPassphrase } from '../../passphrase.ts';
import { count } from '../../render/text.ts';
import { resolveStoreLocation, throwWithLoginAdvice } from '../../storedActors.ts';

export const backup = async (context: Context, args: Arguments): Promise<undefined> => {
  const from = args.text('from');
  if (from !== undefined) return backupActors(context, args.required('file'), from);
  const { clock, cwd, output, random } = context;
  const requestedPath = resolve(cwd, args.required('file'));
  const file = resolve(realDir(dirname(requestedPath)), basename(requestedPath));
  const membership = await openMembership(context);
  const { files } = membership;
  saveNewestMembership(membership);
  const passphrase = await askNewPassphrase(context, basename(file));
  const isForDeputies = args.flag('for-deputies');
  const plan = { file, passphrase, isForDeputies, nowMs: clock.now() };
  const written = writeBackup(files, plan, random);
  if (written.leftOut.length > 0)
    output.message(`skipped files that are not part of a cluster: ${written.leftOut.join(', ')}`);
  if (file.startsWith(files.dir + sep))
    output.message('The backup is inside the cluster directory. Move it somewhere else.');
  output.result({ ...written, encrypted: passphrase !== undefined }, () =>
    [
      `Wrote ${count(written.files, 'file')} of cluster ${written.cluster} to ${file} (membership version ${written.seq}).`,
      encryptionNote(isForDeputies, passphrase !== undefined),
    ].join('\n'),
  );
  return undefined;
};

const missedCutWarning =
  'Warning: the actors did not pause, so their states are from different moments, and a restore may lose or repeat ' +
  'events between them. Upgrade any process of version 0.5 or earlier, and allow this user to publish to ' +
  'iso.v1.local.keyed.*.hold.';

/** Backs up the keyed actors in a database or on a NATS server. */
const backupActors = async (context: Context, name: string, from: string): Promise<undefined> => {
  const { clock, cwd, output } = context;
  const file = resolve(cwd, name);
  if (existsSync(file) && !(await isBackup(file))) throw refuseOverwriteError(file, 'this backup');
  const { place, login } = resolveStoreLocation(context, from);
  let consistent = true;
  const onMissed = (): void => {
    consistent = false;
    output.message(missedCutWarning);
  };
  const storage = await openItemSource(place, login, { cut: { onMissed } }).catch(throwWithLoginAdvice);
  try {
    const actors = await writeActorBackup(file, storage.items(), clock.now(), ({ actor, name: token, damage }) =>
      output.message(`Warning: the backup of ${actor} '${token}' is incomplete: ${damage}.`),
    );
    output.result(
      { file, actors, ...(consistent ? {} : { consistent }) },
      () => `Wrote ${count(actors, 'actor')} to ${file}. It is not encrypted.`,
    );
  } finally {
    await storage.close();
  }
};

const encryptionNote = (isForDeputies: boolean, hasPassphrase: boolean): string => {
  if (hasPassphrase) return 'It cannot be restored without its passphrase.';
  return isForDeputies
    ? 'Its keys are encrypted, and only a quorum of deputies can decrypt them.'
    : 'It is not encrypted: anyone who can read it has the cluster keys.';
};

// ── Restore ─────────────────────────────────────────────────────────────────

export const restoreCluster = async (context: Context, args: Arguments): Promise<undefined> => {
  const { cwd, output } = context;
  const file = resolve(cwd, args.required('file'));
  if (existsSync(file) && (await isBackup(file))) return restoreActors(context, file, args);
  const opened = await openBackup(file, () => askPassphrase(context, basename(file)));
  const dir = resolve(cwd, args.text('to') ?? basename(opened.dir));
  const files = restoreBackup(file, opened, dir);
  const before = readClusterMembership(files).snapshot;
  const isSealed = existsSync(clusterPaths(files.dir).sealed);
  const membership = isSealed ? undefined : await fetchCurrentMembership(context, files);
  const isNewer = membership?.connection !== undefined && saveNewestMembership(membership);
  const { snapshot } = membership?.present ?? { snapshot: before };
  const isReached = membership?.connection !== undefined;
  output.result(
    { cluster: opened.cluster, dir: files.dir, madeAt: opened.madeAt, seq: snapshot.seq, reached: isReached },
    () =>
      [
        `Restored cluster ${opened.cluster} to ${files.dir} from the backup dated ${backupTimeText(opened)}.`,
        ...(isSealed
          ? encryptedKeysNotice(context, files)
          : [
              isReached ? membershipVersionText(snapshot, isNewer) : unreachableText(context, files, opened),
              ...rotatedKeysAdvice(context, files, before, snapshot),
            ]),
      ].join('\n'),
  );
  return undefined;
};

const restoreActors = async (context: Context, file: string, args: Arguments): Promise<undefined> => {
  const { clock, output, random } = context;
  const to = args.text('to');
  if (to === undefined)
    throw new UsageError(
      'specify where to restore the actors: a database file (isochron restore FILE shop.db) or a NATS server URL',
    );
  const { place, login } = resolveStoreLocation(context, to);
  const server = login && { ...login, maxBytes: args.number('max-bytes') };
  const replaces = args.flag('replace');
  const actors = await restoreItems(() => readBackup(file), { place, login: server, replaces, clock, random }).catch(
    throwWithLoginAdvice,
  );
  const shown = isServerUrl(to) ? withoutCredentials(to) : to;
  output.result({ place: shown, actors }, () => `Restored ${count(actors, 'actor')} to ${shown}.`);
};

const encryptedKeysNotice = (context: Context, { dir }: ClusterFiles): readonly string[] => [
  'Its keys are encrypted. To decrypt them, run a command with a quorum of deputy files:',
  `  ${commandFor(context, dir, ['membership', 'hand-over', '--deputy', 'FILE', '--deputy', 'FILE'])}`,
];

const backupTimeText = ({ madeAt }: Pick<Backup, 'madeAt'>): string => `${madeAt.slice(0, 16).replace('T', ' ')} UTC`;

/** Fetches the membership from the running nodes. Returns undefined if they reject all keys in the backup. */
const fetchCurrentMembership = async (context: Context, { dir }: ClusterFiles): Promise<Membership | undefined> => {
  const { globals } = context;
  try {
    return await openMembership({ ...context, globals: { ...globals, dir } });
  } catch (error) {
    if (error instanceof BusDeniedError) return undefined;
    throw error;
  }
};

const membershipVersionText = ({ seq }: Snapshot, isNewer: boolean): string =>
  isNewer
    ? `The membership has changed since the backup. Version ${seq} was fetched from the running nodes.`
    : `The running nodes have the same membership (version ${seq}).`;

const unreachableText = (context: Context, { dir }: ClusterFiles, backup: Backup): string =>
  [
    `No node responded, so the membership is the one in the backup (version ${backup.seq}). Nodes that were removed or revoked later`,
    'are members again until this directory is updated. If any node is still running, contact it before you start this cluster:',
    `  ${commandFor(context, dir, ['membership', 'show'])}    # add --nats URL if the servers have moved`,
  ].join('\n');

/** Returns advice if administrator or operator keys were rotated after the backup. */
const rotatedKeysAdvice = (
  context: Context,
  { dir }: ClusterFiles,
  before: Snapshot,
  { adminProof, logins }: Snapshot,
): readonly string[] => {
  const { key } = clusterPaths(dir);
  const wasAdminRotated = (adminProof.generation ?? 0) > (before.adminProof.generation ?? 0);
  if (wasAdminRotated)
    return [
      'The administrator keys were rotated after the backup. Obtain the current keys/admin.nk and keys/operator.nk, or generate new ones with the system key:',
      `  ${commandFor(context, dir, ['membership', 'hand-over'])}`,
    ];
  const isReplaced =
    logins !== undefined && existsSync(key('operator')) && readNkey(key('operator')).publicKey !== logins.operator;
  return isReplaced
    ? [
        'The operator and viewer keys were rotated after the backup. Obtain the current keys, or generate new ones:',
        `  ${commandFor(context, dir, ['membership', 'new-logins'])}`,
      ]
    : [];
};
