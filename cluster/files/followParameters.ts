/** Keeps the unedited parameters in a cluster directory's `isochron.json` equal to those of its membership. */
import { isDeepStrictEqual } from 'node:util';
import { mergeParameters } from '../../protocol/membership/nextParameters.ts';
import { canStartWith, signedSource } from '../../protocol/membership/signedParameters.ts';
import type { Settings } from '../../protocol/membership/types.ts';
import { FileError } from '../errors.ts';
import { clusterPaths, readMembership } from './clusterFiles.ts';
import { clusterConfigSchema } from './configSchema.ts';
import { parseJsonText, readText, validateFileJson } from './read.ts';
import { jsonText, type PendingFile, readableFile } from './write.ts';

/**
 * Prepares `isochron.json` for a membership that is about to replace the stored one. Every command needs a valid file,
 * so edits that contradict the signed values are discarded, and invalid signed values are not copied.
 * @param pendingFiles pending files whose content takes precedence over the file on disk
 */
export const prepareFollowedParameters = (
  dir: string,
  signed: Settings | undefined,
  pendingFiles: readonly PendingFile[],
): readonly PendingFile[] => {
  const { config: file, membership } = clusterPaths(dir);
  try {
    const text = pendingFiles.findLast((pending) => pending.file === file)?.content.toString() ?? readText(file);
    const json = parseJsonText(file, text);
    const config = validateFileJson(file, json, clusterConfigSchema);
    const { deltaTMs, settings: stored } = readMembership(membership, config).snapshot;
    const merged = mergeParameters(config, stored, signed);
    if (isDeepStrictEqual(merged, config)) return [];
    const next = [merged, signedSource(config, signed)].find((source) => canStartWith(source, deltaTMs));
    if (next === undefined) return [];
    return [readableFile(file, jsonText({ ...(json as object), preset: next.preset, parameters: next.parameters }))];
  } catch (error) {
    // A new directory has no membership yet. A damaged file must not block a revocation, and the next command reports it.
    if (error instanceof FileError) return [];
    throw error;
  }
};
