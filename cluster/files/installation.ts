/**
 * A validator's `installation.json` records what the membership cannot: the history of this copy of its directory. The
 * machine that a validator has left receives the same membership as the one that replaces it.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { z } from 'zod';
import { readValidatedJson } from './read.ts';
import { jsonText, type PendingFile, readableFile } from './write.ts';

const installationSchema = z.object({
  /** The rank for which `replace` or `rebuild` has prepared the directory. */
  rank: z.int().optional(),
  /** Whether the cluster may have stored actors before the directory was prepared or restored. */
  expectsActors: z.boolean().optional(),
  /** The URL of this machine's server, if the membership has listed it and then dropped it. */
  formerUrl: z.string().optional(),
});
export type Installation = z.infer<typeof installationSchema>;

const installationPath = (nodeDir: string): string => join(nodeDir, 'installation.json');

/** Directories from `init` and from releases up to 0.8 have no such file. @throws FileError */
export const readInstallation = (nodeDir: string): Installation =>
  existsSync(installationPath(nodeDir)) ? readValidatedJson(installationPath(nodeDir), installationSchema) : {};

export const prepareInstallationFile = (nodeDir: string, installation: Installation): PendingFile =>
  readableFile(installationPath(nodeDir), jsonText(installation));
