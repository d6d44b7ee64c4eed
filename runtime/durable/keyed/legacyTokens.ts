/**
 * Reads the local stores of releases up to 0.5, in which a keyed actor may be stored under the wrong *token*, which is
 * the escaped or hashed form of a key. Those releases used a long key that starts with `==` as its own token, even if a
 * subject cannot contain it. This migration moves such an actor to the token that its key has now.
 */

import { deadLetterPrefix } from '../../../storage/embedded/deadLetterLog.ts';
import { historyPrefix } from '../../../storage/embedded/historyLog.ts';
import { recordPrefix } from '../../../storage/embedded/partition.ts';
import { decodeEntry, encodeEntry } from '../../../storage/entries.ts';
import type { Store, StoreValue } from '../../../storage/store.ts';
import { duePrefix } from '../../../storage/store.ts';
import { splitKeepingTokenIntact } from '../../../storage/tokens.ts';
import { decodeRecord, encodeRecord, hashPrefix, resolveIdPart } from '../record.ts';

export const migrateLegacyTokens = (store: Store, actor: string): void => {
  const prefix = `${recordPrefix}${actor}.`;
  for (const recordKey of store.keys(prefix + hashPrefix)) {
    const legacyToken = recordKey.slice(prefix.length);
    const { token } = resolveIdPart(actor, legacyToken);
    if (token !== legacyToken) moveActor(store, actor, legacyToken, token);
  }
};

/**
 * Moves an actor to its new token. The old record is deleted last, so an interrupted move is repeated at the next
 * start.
 */
const moveActor = (store: Store, actor: string, oldToken: string, newToken: string): void => {
  const recordKey = `${recordPrefix}${actor}.${oldToken}`;
  const segmentPrefix = `${historyPrefix}${actor}.${oldToken}.`;
  const keys = [
    ...store.keys(segmentPrefix).filter((key) => !key.includes('.', segmentPrefix.length)),
    ...store.keys(`${deadLetterPrefix}${actor}.`).filter((key) => splitKeepingTokenIntact(key).at(-1) === oldToken),
    `${duePrefix}${actor}.${oldToken}`,
    recordKey,
  ];
  const movedEntries: Record<string, StoreValue> = {};
  for (const key of keys) {
    const value = store.get(key);
    if (value === undefined) continue;
    movedEntries[key.replace(oldToken, newToken)] =
      key === recordKey ? withToken(value as Uint8Array, oldToken, newToken) : value;
  }
  // The CLI of release 0.5 could create a second actor for this key, under its hash. That actor must not be overwritten.
  const newKey = recordKey.replace(oldToken, newToken);
  const existingRecord = store.get(newKey) as Uint8Array | undefined;
  const record = movedEntries[newKey] as Uint8Array | undefined;
  if (record === undefined || (existingRecord !== undefined && Buffer.compare(existingRecord, record) !== 0)) return;
  store.putAll(movedEntries);
  for (const key of keys) store.delete(key);
};

/**
 * Rewrites a record for a new token. Each entry is re-encoded, because its name contains the token and its checksum
 * covers the name.
 */
const withToken = (data: Uint8Array, oldToken: string, newToken: string): Uint8Array => {
  const record = decodeRecord(data);
  const entries = Object.entries(record.entries).map(([name, entry]) => {
    const newName = name.replace(`/${oldToken}`, `/${newToken}`);
    // A damaged entry stays as it is, and is reported when the actor starts.
    const value = decodeEntry(name, entry, () => {});
    return [newName, value === undefined ? entry : encodeEntry(newToken, newName, value)];
  });
  return encodeRecord({ ...record, entries: Object.fromEntries(entries) });
};
