/** `isochron keys` lists the public keys and file modes in a cluster or node directory. It never prints seeds. */

import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import { shellQuote } from '../../../cluster/commandText.ts';
import { FileError, UsageError } from '../../../cluster/errors.ts';
import { clusterPaths, readClusterFiles, resolveRealDir } from '../../../cluster/files/clusterFiles.ts';
import { type KeyFile, listKeyFiles } from '../../../cluster/files/keyFiles.ts';
import { loadSystemKey } from '../../../cluster/files/nextMembership.ts';
import { nodePaths } from '../../../cluster/files/nodeFiles.ts';
import { unsealNode } from '../../../cluster/files/unsealNode.ts';
import { commandFor, locateCluster } from '../../../cluster/findCluster.ts';
import { findExposedKeys } from '../../../cluster/membership/exposedKeys.ts';
import { fixText } from '../../../cluster/status/health.ts';
import type { Arguments } from '../../arguments.ts';
import type { Context } from '../../context.ts';
import { type ExitCode, exitCodes } from '../../exitCodes.ts';
import { wrappedTableLines } from '../../render/table.ts';
import { withRecoveredSystemKey } from './deputies.ts';

export const run = async (context: Context, args: Arguments<'keys'>): Promise<ExitCode | undefined> => {
  if (args.unseal !== undefined) unseal(await withRecoveredSystemKey(context, args), args.unseal);
  else if (args.deputy.length > 0) throw new UsageError('--deputy needs --unseal');
  const dir = findKeyDirectory(context);
  const keys = await listKeyFiles(dir);
  if (keys.length === 0) throw new FileError(dir, '', 'no cluster or node key files found');
  const width = context.output.width;
  context.output.result({ dir, keys }, (paint) =>
    wrappedTableLines(columns, keys, { paint, width }, keyColumnWidth).join('\n'),
  );
  const problemKeys = keys.filter((key) => !key.private || key.problem !== null);
  for (const { file, mode, problem } of problemKeys) {
    context.output.warn(
      problem ??
        `${file}: mode ${mode}, expected 0600: other users can read it; run: chmod 600 ${shellQuote(resolve(dir, file))}`,
    );
  }
  return problemKeys.length === 0 ? exitCodes.ok : exitCodes.failure;
};

/** @throws FileError without the system key; UsageError if the node has no sealed keys */
const unseal = (context: Context, node: string): void => {
  const files = { ...readClusterFiles(locateCluster(context).dir), system: context.system };
  if (!unsealNode({ ...files, system: loadSystemKey(files) }, node, context.clock.now()))
    throw new UsageError(
      `--unseal: expected a validator with keys in ${clusterPaths(files.dir).sealedKeys}, got '${node}'`,
    );
  context.output.message(`The keys of ${node} are now unencrypted. Delete them again once you have copied them.`);
};

export const warnAboutExposedKeys = (context: Context, dir: string): void => {
  const finding = findExposedKeys(dir);
  if (finding === undefined) return;
  context.output.warn(`${finding.cause}; ${fixText(finding.fix, (words) => commandFor(context, dir, words))}`);
};

/** Returns the given directory if it belongs to a node, and the cluster directory otherwise. */
const findKeyDirectory = (context: Context): string => {
  const dir = resolve(context.cwd, context.globals.dir ?? '.');
  return existsSync(nodePaths(dir).memberKey) ? resolveRealDir(dir) : locateCluster(context).dir;
};

/** The length of the longest public key, so that no key is truncated. */
const keyColumnWidth = 64;

const columns = [
  { title: 'FILE', text: ({ file }: KeyFile) => file },
  { title: 'KIND', text: ({ kind }: KeyFile) => kind },
  {
    title: 'MODE',
    text: ({ mode }: KeyFile) => mode,
    colour: (key: KeyFile) => (key.private ? undefined : ('red' as const)),
  },
  { title: 'PUBLIC KEY', text: ({ publicKey }: KeyFile) => publicKey ?? '-' },
];
