/**
 * `isochron deputies` splits the system key (the cluster's root key) among custodians, who are called deputies. Other
 * commands recover the key from a quorum of their files with `--deputy`, which is also implemented here.
 */

import { existsSync, rmSync, writeFileSync } from 'node:fs';
import { basename, dirname, resolve } from 'node:path';
import { commandText } from '../../../cluster/commandText.ts';
import { systemCodeOf, UsageError } from '../../../cluster/errors.ts';
import { unsealCustodianFiles } from '../../../cluster/files/backup.ts';
import { clusterPaths, readClusterFiles } from '../../../cluster/files/clusterFiles.ts';
import { createCustodianFiles, recoverSystemKey } from '../../../cluster/files/deputies.ts';
import { loadSystemKey } from '../../../cluster/files/nextMembership.ts';
import { findCluster } from '../../../cluster/findCluster.ts';
import { syncFolder } from '../../../storage/sqlite/bulkFile.ts';
import type { Arguments } from '../../arguments.ts';
import type { Context } from '../../context.ts';
import { askNewPassphrase, askPassphrase } from '../../passphrase.ts';

/**
 * Returns the context with the system key recovered from the `--deputy` files. It also decrypts a restored backup's
 * keys.
 */
export const withRecoveredSystemKey = async (
  context: Context,
  args: Pick<Arguments<'membership'>, 'deputy'>,
): Promise<Context> => {
  const files = args.deputy.map((file) => resolve(context.cwd, file));
  if (files.length === 0) return context;
  const cluster = readClusterFiles(findCluster(context).dir);
  const systemKey = await recoverSystemKey(files, cluster.config, (file) => askPassphrase(context, basename(file)));
  const decryptedKeys = unsealCustodianFiles(cluster, systemKey);
  if (decryptedKeys.length > 0)
    context.output.message(
      `the keys in ${cluster.dir} are now decrypted; anyone who can read that directory can administer the cluster`,
    );
  return { ...context, system: systemKey };
};

/** Valid deputy names. They are restricted because they are also used as file names. */
const custodianNamePattern = /^[\p{L}\p{N}][\p{L}\p{N}._-]{0,63}$/u;

export const run = async (baseContext: Context, args: Arguments<'deputies'>): Promise<undefined> => {
  const context = await withRecoveredSystemKey(baseContext, args);
  const { clock, cwd, output, random } = context;
  const { names } = args;
  const invalidName = names.find((name, index) => !custodianNamePattern.test(name) || names.indexOf(name) < index);
  if (invalidName !== undefined)
    throw new UsageError(`expected distinct names made of letters, digits, dots and -, got '${invalidName}'`);
  const { needed: threshold } = args;
  if (names.length < threshold) throw new UsageError(`expected at least ${threshold} deputies, got ${names.length}`);
  const files = names.map((name) => resolve(cwd, `${name}.deputy`));
  const existingFile = files.find((file) => existsSync(file));
  if (existingFile !== undefined) throw new UsageError(`${existingFile} already exists; nothing was written`);
  const cluster = readClusterFiles(findCluster(context).dir);
  const systemKey = loadSystemKey({ ...cluster, system: context.system });
  const passphrases = [];
  for (const file of files) passphrases.push(await askNewPassphrase(context, basename(file)));
  const fileContents = await createCustodianFiles(
    { ...cluster, system: systemKey, needed: threshold, passphrases, nowMs: clock.now() },
    random,
  );
  writeAllOrNone(files, fileContents);
  output.result({ cluster: cluster.config.cluster, needed: threshold, files }, () =>
    [
      `Any ${threshold} of these files can replace the system key: ${files.map((file) => basename(file)).join(', ')}.`,
      `Give one file to each deputy, then delete the local copies. Test them with: ${commandText(['membership', 'renew', '--deputy', 'FILE', '--deputy', 'FILE'])}`,
      ...(existsSync(clusterPaths(cluster.dir).key('system'))
        ? ['After that, move keys/system.nk to offline storage.']
        : []),
      `Earlier deputy files remain valid: any ${threshold} files from the same set can still recover the key. Ask their holders to delete them.`,
    ].join('\n'),
  );
  return undefined;
};

/** Writes all files or none. */
const writeAllOrNone = (files: readonly string[], fileContents: readonly string[]): void => {
  const writtenFiles: string[] = [];
  try {
    for (const [index, file] of files.entries()) {
      writeFileSync(file, fileContents[index] ?? '', { mode: 0o600, flag: 'wx', flush: true });
      syncFolder(dirname(file));
      writtenFiles.push(file);
    }
  } catch (error) {
    // The last file may be incomplete, so it is removed too, unless another process created it.
    const partialFiles =
      systemCodeOf(error) === 'EEXIST' ? [] : files.slice(writtenFiles.length, writtenFiles.length + 1);
    for (const file of [...writtenFiles, ...partialFiles]) rmSync(file, { force: true });
    throw error;
  }
};
