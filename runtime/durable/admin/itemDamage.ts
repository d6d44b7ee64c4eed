/** Checks a stored item against the checksums that its entries contain (storage/entries.ts). */
import { decodeCbor } from '../../../bus/codec.ts';
import type { SingletonItem, StoredItem } from '../../../storage/actorStorage.ts';
import { withoutNamespace } from '../../../storage/distributed/layout.ts';
import { isEntryIntact } from '../../../storage/entries.ts';
import { tryDecodeRecord } from '../record.ts';

const areIntact = (entries: Readonly<Record<string, Uint8Array>>): boolean =>
  Object.entries(entries).every(([key, entry]) => isEntryIntact(key, entry));

const findRecordDamage = ({ actor, name, data }: StoredItem): string | undefined => {
  const record = tryDecodeRecord(data);
  if (record === undefined) return 'its record is damaged';
  if (!areIntact(record.entries)) return 'its state is damaged';
  // The line's own fields have no checksum, but the keys of the entries repeat them.
  const actorKeys = Object.keys(record.entries).filter((key) => key.startsWith('actor.'));
  const stateKey = `actor.${withoutNamespace(actor)}/${name}`;
  return actorKeys.length === 0 || actorKeys.some((key) => key.startsWith(stateKey))
    ? undefined
    : 'its record belongs to another actor';
};

const isSingletonIntact = (data: Uint8Array): boolean => {
  try {
    const { entries, inbox } = decodeCbor(data) as SingletonItem;
    return Array.isArray(inbox) && areIntact(entries);
  } catch {
    // The bytes are not a singleton's state, which the caller reports.
    return false;
  }
};

/** Describes what is wrong with an item. History segments and dead letters have no checksums of their own. */
export const findDamage = (item: StoredItem): string | undefined => {
  const { kind, name, data } = item;
  if (kind === 'record') return findRecordDamage(item);
  if (kind === 'singleton') return isSingletonIntact(data) ? undefined : 'its state is damaged';
  if (kind === 'entry') return isEntryIntact(name, data) ? undefined : 'this entry of the store is damaged';
  return undefined;
};
