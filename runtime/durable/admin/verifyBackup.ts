/**
 * Reads a whole backup of actors before a restore changes anything. A backup from release 0.9 or earlier has no
 * checksum, so only the checksums inside its items can show that it has changed since it was written.
 */
import type { StoredItem } from '../../../storage/actorStorage.ts';
import { keyOf } from '../record.ts';
import { BackupInvalidError, checksumMismatchText, readBackup } from './backup.ts';
import { findDamage } from './itemDamage.ts';

const listedItemsMax = 5;

const describeItem = ({ kind, actor, name }: StoredItem, damage: string): string => {
  if (kind === 'record') return `${actor} '${keyOf(name)}' (${damage})`;
  return `${kind === 'entry' ? name : actor} (${damage})`;
};

const formatList = (texts: readonly string[]): string => {
  const omittedCount = texts.length - listedItemsMax;
  return texts.slice(0, listedItemsMax).join(', ') + (omittedCount > 0 ? ` and ${omittedCount} more` : '');
};

/**
 * Returns warnings about damage that does not prevent the restore, such as an actor that was already damaged in the
 * store from which the backup was taken.
 * @param acceptsLoss turns damage into a warning, as long as every line can be parsed
 * @throws BackupInvalidError
 */
export const verifyBackup = async (file: string, acceptsLoss: boolean): Promise<readonly string[]> => {
  const knownDamage: string[] = [];
  const newDamage: string[] = [];
  let lastKnownItem: StoredItem | undefined;
  let hasChanged = false;
  const items = readBackup(file, {
    onKnownDamage: (item, damage) => {
      lastKnownItem = item;
      knownDamage.push(describeItem(item, damage));
    },
    onChecksum: (result) => {
      hasChanged = result === 'differs';
    },
  });
  for await (const item of items) {
    const damage = item === lastKnownItem ? undefined : findDamage(item);
    if (damage !== undefined) newDamage.push(describeItem(item, damage));
  }
  const warnings =
    knownDamage.length === 0 ? [] : [`the store was already damaged when it was backed up: ${formatList(knownDamage)}`];
  if (!hasChanged && newDamage.length === 0) return warnings;
  const problem = newDamage.length > 0 ? `the backup is damaged: ${formatList(newDamage)}` : checksumMismatchText;
  if (acceptsLoss) return [...warnings, problem];
  throw new BackupInvalidError(
    file,
    undefined,
    `${problem}. Nothing was changed. Use another copy, or pass --accept-loss to restore this one with its damage`,
  );
};
