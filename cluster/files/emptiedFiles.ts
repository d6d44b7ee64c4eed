/**
 * Recovers from state files that a power cut has emptied or truncated, as happens on cheap flash storage. A device can
 * fetch the content from the validators again, so it renames the damaged files and starts without an operator. A
 * validator must not do this, because with an empty store it could claim a term or cast a ledger vote a second time.
 */
import { copyFileSync, statSync } from 'node:fs';
import { FileError } from '../errors.ts';
import { clusterFileBytesMax, parseJsonText, readText } from './read.ts';
import { jsonText, readableFile, writeFileAtomic } from './write.ts';

/**
 * Returns the name for a damaged file. The name is fixed, so each damaged file replaces the previous one and repeated
 * power cuts cannot fill the disk.
 */
export const quarantinePath = (file: string): string => `${file}.damaged`;

/** Checks whether a file exists but does not contain complete JSON. */
export const isBrokenJson = (file: string): boolean => {
  const stat = statSync(file, { throwIfNoEntry: false });
  if (stat?.isFile() !== true || stat.size > clusterFileBytesMax) return false;
  try {
    parseJsonText(file, readText(file));
    return false;
  } catch (error) {
    if (!(error instanceof FileError)) throw error;
    // A read error, such as a denied permission, does not count as damage, because the content may be intact.
    return !(error.cause instanceof Error && 'syscall' in error.cause);
  }
};

/** Saves a copy of a damaged `membership.json`, then atomically replaces it with the verified membership. */
export const restoreMembership = (file: string, envelope: unknown): void => {
  copyFileSync(file, quarantinePath(file));
  writeFileAtomic(readableFile(file, jsonText(envelope)));
};
