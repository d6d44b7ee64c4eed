/**
 * Records that a cluster directory was restored while no validator responded. Its membership may then be outdated, and
 * every validator may be lost. `restored.json` holds the backup's highest rank and its administrator generation.
 */
import { existsSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { z } from 'zod';
import { generationOf } from '../../protocol/membership/rebuild.ts';
import { highestAssignedRank } from '../../protocol/membership/successor.ts';
import { type Snapshot, validatorNamesOf } from '../../protocol/membership/types.ts';
import { clusterPaths } from './clusterFiles.ts';
import { prepareInstallationFile, readInstallation } from './installation.ts';
import { readValidatedJson } from './read.ts';
import { jsonText, readableFile, writeFilesAtomic } from './write.ts';

const recordSchema = z.object({ rankMax: z.int(), generation: z.int() });

const recordPath = (dir: string): string => join(dir, 'restored.json');

/** The validators' directories are marked too, because an operator may start them without replacing them. */
export const recordUnconfirmedRestore = (dir: string, snapshot: Snapshot): void => {
  const record = { rankMax: highestAssignedRank(snapshot), generation: generationOf(snapshot) };
  const installations = validatorNamesOf(snapshot)
    .map((name) => clusterPaths(dir).node(name))
    .filter((nodeDir) => existsSync(nodeDir))
    .map((nodeDir) => prepareInstallationFile(nodeDir, { ...readInstallation(nodeDir), expectsActors: true }));
  writeFilesAtomic(dir, [readableFile(recordPath(dir), jsonText(record)), ...installations]);
};

/** Returns the backup's highest rank, unless the cluster has been rebuilt since. @throws FileError */
export const readRestoredRank = (dir: string, { rebuild }: Snapshot): number | undefined => {
  if (!wasRestoreUnconfirmed(dir)) return undefined;
  const { generation, rankMax } = readValidatedJson(recordPath(dir), recordSchema);
  return (rebuild?.generation ?? 0) > generation ? undefined : rankMax;
};

export const wasRestoreUnconfirmed = (dir: string): boolean => existsSync(recordPath(dir));

export const clearRestoreRecord = (dir: string): void => rmSync(recordPath(dir), { force: true });
