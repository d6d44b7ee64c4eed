/**
 * A request table remembers the IDs and outcomes of an actor's recent requests, so that a retry has no second effect. A
 * large table is stored in separate pages (storedRequests.ts). This module moves it back into the actor's record, so
 * that a backup can be restored to any storage. Archived requests do not fit there, so their pages accompany the record.
 */
import type { StoredItem } from '../../../../storage/actorStorage.ts';
import { withoutNamespace } from '../../../../storage/distributed/layout.ts';
import { decodeEntry, encodeValidEntry } from '../../../../storage/entries.ts';
import type { StoreValue } from '../../../../storage/store.ts';
import { encodeRecord, tryDecodeRecord } from '../../record.ts';
import type { PageReader } from './pagedQueue.ts';
import { archiveSuffix, type StoredArchive, slotsOfArchive } from './requestArchive.ts';
import { type PagedTable, RequestTable } from './requestTable.ts';
import {
  detailsSuffix,
  mayReferToPages,
  outcomesSuffix,
  pagedTableKeySuffix,
  pageLossReasons,
} from './storedRequests.ts';

/** A missing or damaged page is left to the restored actor, which needs it only while its requests are young. */
const withArchivePages = (
  item: StoredItem,
  key: string,
  entry: Uint8Array | undefined,
  readPage: PageReader,
): StoredItem => {
  const archive = entry && (decodeEntry(key, entry, () => {}) as StoredArchive | undefined);
  const pages = (archive === undefined ? [] : slotsOfArchive(archive)).flatMap((slot) => {
    const page = readPage(slot);
    return page === undefined ? [] : [[slot, page] as const];
  });
  return pages.length === 0 ? item : { ...item, pages };
};

const inlinePages = ({ readPage, ...bareItem }: StoredItem): StoredItem => {
  if (readPage === undefined || !mayReferToPages(bareItem.data)) return bareItem;
  const record = tryDecodeRecord(bareItem.data);
  const stateKey = `actor.${withoutNamespace(bareItem.actor)}/${bareItem.name}`;
  const archiveKey = stateKey + archiveSuffix;
  const item = withArchivePages(bareItem, archiveKey, record?.entries[archiveKey], readPage);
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
