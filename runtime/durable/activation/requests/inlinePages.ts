/**
 * A request table remembers the IDs and outcomes of an actor's recent requests, so that a retry has no second effect. A
 * large table is stored in separate pages (storedRequests.ts). This module moves it back into the actor's record, so
 * that a backup can be restored to any storage.
 */
import type { StoredItem } from '../../../../storage/actorStorage.ts';
import { withoutNamespace } from '../../../../storage/distributed/layout.ts';
import { decodeEntry, encodeValidEntry } from '../../../../storage/entries.ts';
import type { StoreValue } from '../../../../storage/store.ts';
import { encodeRecord, tryDecodeRecord } from '../../record.ts';
import { type PagedTable, RequestTable } from './requestTable.ts';
import {
  detailsSuffix,
  mayReferToPages,
  outcomesSuffix,
  pagedTableKeySuffix,
  pageLossReasons,
} from './storedRequests.ts';

const inlinePages = ({ readPage, ...item }: StoredItem): StoredItem => {
  if (readPage === undefined || !mayReferToPages(item.data)) return item;
  const record = tryDecodeRecord(item.data);
  const stateKey = `actor.${withoutNamespace(item.actor)}/${item.name}`;
  const { [stateKey + pagedTableKeySuffix]: pagedEntry, ...otherEntries } = record?.entries ?? {};
  if (record === undefined || pagedEntry === undefined) return item;
  const pagedTable = decodeEntry(stateKey + pagedTableKeySuffix, pagedEntry, () => {}) as PagedTable | undefined;
  const table = new RequestTable();
  // Damaged pages lose part of the table, and `loss` says which. Without the list of pages, even the IDs are lost.
  const loss = pagedTable === undefined ? 'ids' : table.loadPages(pagedTable, readPage);
  const { outcomes, details = [] } = table.toInline();
  const entries: Record<string, Uint8Array> = otherEntries;
  const addEntry = (key: string, value: StoreValue): void => {
    entries[key] = encodeValidEntry(item.actor, key, value, Number.POSITIVE_INFINITY);
  };
  addEntry(stateKey + outcomesSuffix, outcomes);
  // Damaged pages may have left the table empty. Omit its details then, because release 0.5 could not read them.
  if (outcomes.length > 0) addEntry(stateKey + detailsSuffix, details);
  const data = encodeRecord({ ...record, entries }, Number.POSITIVE_INFINITY);
  return loss === undefined ? { ...item, data } : { ...item, data, damage: pageLossReasons[loss] };
};

export async function* withInlinePages(items: AsyncIterable<StoredItem>): AsyncGenerator<StoredItem> {
  for await (const item of items) yield inlinePages(item);
}
