/** Folds pages back into their records, so that a backup can be restored to any storage, and by release 0.5. */
import type { StoredItem } from '../../../../storage/actorStorage.ts';
import { withoutNamespace } from '../../../../storage/distributed/layout.ts';
import { decodeEntry, encodeValidEntry } from '../../../../storage/entries.ts';
import type { StoreValue } from '../../../../storage/store.ts';
import { encodeRecord, tryDecodeRecord } from '../../record.ts';
import { type PagedTable, RequestTable } from './requestTable.ts';
import { damagedPageReason, detailsSuffix, outcomesSuffix, pagedSuffix } from './storedRequests.ts';

const inlinePages = ({ readPage, ...item }: StoredItem): StoredItem => {
  const { buffer, byteOffset, length } = item.data;
  if (readPage === undefined || !Buffer.from(buffer, byteOffset, length).includes(pagedSuffix)) return item;
  const record = tryDecodeRecord(item.data);
  const stateKey = `actor.${withoutNamespace(item.actor)}/${item.name}`;
  const { [stateKey + pagedSuffix]: pagedEntry, ...otherEntries } = record?.entries ?? {};
  if (record === undefined || pagedEntry === undefined) return item;
  const paged = decodeEntry(stateKey + pagedSuffix, pagedEntry, () => {}) as PagedTable | undefined;
  const table = new RequestTable();
  const isIntact = paged !== undefined && table.loadPages(paged, readPage);
  const { outcomes, details = [] } = table.toInline();
  const entries: Record<string, Uint8Array> = otherEntries;
  const addEntry = (key: string, value: StoreValue): void => {
    entries[key] = encodeValidEntry(item.actor, key, value, Number.POSITIVE_INFINITY);
  };
  addEntry(stateKey + outcomesSuffix, outcomes);
  // Release 0.5 cannot read the details of an empty table, which damage may leave.
  if (outcomes.length > 0) addEntry(stateKey + detailsSuffix, details);
  const data = encodeRecord({ ...record, entries }, Number.POSITIVE_INFINITY);
  return isIntact ? { ...item, data } : { ...item, data, damage: damagedPageReason };
};

export async function* withInlinePages(items: AsyncIterable<StoredItem>): AsyncGenerator<StoredItem> {
  for await (const item of items) yield inlinePages(item);
}
