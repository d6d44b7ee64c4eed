/** `isochron backup` saves a cluster directory or keyed actors to a single file. */

import { existsSync, readFileSync } from 'node:fs';
import { basename, dirname, resolve, sep } from 'node:path';
import { assertSafeToOverwrite, isCustodianBackup, openBackup, writeBackup } from '../../../cluster/files/backup.ts';
import { clusterPaths, resolveRealDir } from '../../../cluster/files/clusterFiles.ts';
import { listPlainKeys } from '../../../cluster/files/plainKeys.ts';
import { refuseOverwriteError } from '../../../cluster/files/read.ts';
import { secretFile, writeFileAtomic } from '../../../cluster/files/write.ts';
import { openMembership, saveNewestMembership } from '../../../cluster/membership/members.ts';
import { findClustersWithActors, hasOwnActors } from '../../../cluster/storeLogin.ts';
import { ignoreIsochronError } from '../../../protocol/errors.ts';
import { isBackup, writeActorBackup } from '../../../runtime/durable/admin/backup.ts';
import { clusterOf, openItemSource } from '../../../runtime/durable/admin/stores.ts';
import type { Arguments } from '../../arguments.ts';
import type { Context } from '../../context.ts';
import { askNewPassphrase } from '../../passphrase.ts';
import { formatCount } from '../../render/text.ts';
import {
  noStoredActorsError,
  resolveStoreLocation,
  type StoreLocation,
  throwWithLoginAdvice,
  withJetStreamAdvice,
} from '../../storedActors.ts';

export const backup = async (context: Context, args: Arguments<'backup'>): Promise<undefined> => {
  const { from } = args;
  if (from !== undefined) return withJetStreamAdvice('no backup was written', backupActors(context, args.file, from));
  const { clock, cwd, output, random } = context;
  const requestedPath = resolve(cwd, args.file);
  const file = resolve(resolveRealDir(dirname(requestedPath)), basename(requestedPath));
  const membership = await openMembership(context);
  const { files } = membership;
  saveNewestMembership(membership);
  const passphrase = await askNewPassphrase(context, basename(file));
  const isForDeputies = args.forDeputies;
  const plan = { file, passphrase, isForDeputies, nowMs: clock.now() };
  const replacesCustodianBackup = !isForDeputies && isCustodianBackup(file);
  const lacksSystemKey = !existsSync(clusterPaths(files.dir).key('system'));
  if (lacksSystemKey) await keepBackupWithSystemKey(context, file, passphrase);
  const summary = writeBackup(files, plan, random);
  if (replacesCustodianBackup)
    output.warn(
      `${file} was a backup for deputies, and now opens without them. Before you hand it out, repeat this command with --for-deputies`,
    );
  if (lacksSystemKey && !isForDeputies)
    output.message(
      "This backup lacks keys/system.nk. A rebuild, a hand-over and a renewal need that key's offline copy or the deputies' files.",
    );
  if (listPlainKeys(files, membership.currentMembership.snapshot).length > 0)
    output.warn("this directory still holds validators' unencrypted keys; isochron doctor lists them");
  if (summary.leftOut.length > 0)
    output.message(`skipped files that are not part of a cluster: ${summary.leftOut.join(', ')}`);
  if (file.startsWith(files.dir + sep))
    output.message('The backup is inside the cluster directory. Move it somewhere else.');
  output.result({ ...summary, encrypted: passphrase !== undefined }, () =>
    [
      `Wrote ${formatCount(summary.files, 'file')} of cluster ${summary.cluster} to ${file} (membership version ${summary.seq}).`,
      encryptionNote({ isForDeputies, hasPassphrase: passphrase !== undefined }),
    ].join('\n'),
  );
  return undefined;
};

/**
 * Copies the backup that is about to be replaced, unless it is known to lack the system key. It may be that key's only
 * copy.
 */
const keepBackupWithSystemKey = async ({ clock, output }: Context, file: string, passphrase = ''): Promise<void> => {
  if (!existsSync(file)) return;
  assertSafeToOverwrite(file);
  const earlier = await openBackup(file, async () => passphrase).catch(ignoreIsochronError);
  if (earlier?.files.every(({ path }) => path !== 'keys/system.nk')) return;
  const keptFile = `${file}.${Math.floor(clock.now())}`;
  writeFileAtomic(secretFile(keptFile, readFileSync(file)));
  output.warn(
    `the earlier backup may hold keys/system.nk, so it was kept as ${keptFile}; delete it once that key is stored offline`,
  );
};

const inconsistentBackupWarning = (cluster: string): string =>
  'Warning: the actors did not pause, so their states are from different moments, and a restore may lose or repeat ' +
  'events between them. Allow this user to publish to ' +
  `iso.v1.${cluster}.keyed.*.hold.`;

/**
 * Chooses the store of a directory that has the actors. One backup holds one store, because it is restored into one.
 * @throws NOT_FOUND if none has any
 */
const chooseStore = async ({ clock }: Context, location: StoreLocation): Promise<StoreLocation> => {
  const { dir, login, nodeStores = [], place } = location;
  if (dir === undefined) return location;
  const hasActors =
    login === undefined
      ? hasOwnActors(dir)
      : (await findClustersWithActors({ ...login, servers: place }, [clusterOf(login)], clock)).length > 0;
  if (hasActors) return location;
  const [store, ...otherStores] = nodeStores;
  if (store === undefined || otherStores.length > 0) throw noStoredActorsError(location);
  return { place: store };
};

/** Backs up the keyed actors in a database or on a NATS server. */
const backupActors = async (context: Context, name: string, from: string): Promise<undefined> => {
  const { clock, cwd, output } = context;
  const file = resolve(cwd, name);
  if (existsSync(file) && !(await isBackup(file))) throw refuseOverwriteError(file, 'this backup');
  const location = await chooseStore(context, await resolveStoreLocation(context, from));
  const { place: storeLocation, login, nodeStores = [] } = location;
  let isConsistent = true;
  const onPauseFailed = (): void => {
    isConsistent = false;
    output.message(inconsistentBackupWarning(clusterOf(login)));
  };
  // `cut` pauses the actors briefly, so that the backup is a consistent snapshot of all of them.
  const storage = await openItemSource(storeLocation, login, { cut: { onMissed: onPauseFailed } }).catch(
    throwWithLoginAdvice,
  );
  try {
    const actors = await writeActorBackup(
      file,
      storage.items(),
      clock.now(),
      ({ actor, name: token, damage }) =>
        output.message(`Warning: the backup of ${actor} '${token}' is incomplete: ${damage}.`),
      (keptFile) => output.warn(`the store has no actors, so the earlier backup was kept as ${keptFile}`),
    );
    for (const store of nodeStores)
      output.message(`Warning: ${store} holds further actors of its node. Back them up with --from ${store}`);
    output.result(
      {
        file,
        actors,
        ...(isConsistent ? {} : { consistent: isConsistent }),
        ...(nodeStores.length > 0 && { notIncluded: nodeStores }),
      },
      () => `Wrote ${formatCount(actors, 'actor')} to ${file}. It is not encrypted.`,
    );
  } finally {
    await storage.close();
  }
};

const encryptionNote = ({
  isForDeputies,
  hasPassphrase,
}: {
  isForDeputies: boolean;
  hasPassphrase: boolean;
}): string => {
  if (hasPassphrase) return 'It cannot be restored without its passphrase.';
  return isForDeputies
    ? 'Its keys are encrypted, and only a quorum of deputies can decrypt them.'
    : 'It is not encrypted: anyone who can read it has the cluster keys.';
};
