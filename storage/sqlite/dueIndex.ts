/**
 * A SQLite index of the times at which keyed actors must next be activated, so that a start reads only what is due
 * soon. It covers the entries `keyed-due.<kind of actor>.<encoded key>`, and sorts them by kind and time.
 *
 * SQLite maintains it, even while release 0.5 or earlier writes the file. It relies on the CBOR of positive numbers:
 * 32-bit integers sort before floats, and each type sorts by value.
 */
import type Database from 'libsql';
import { checksumBytes } from '../entries.ts';
import { type DueIndex, duePrefix } from '../store.ts';
import { queryValues } from './database.ts';

/** Extracts `keyed-due.<actor>.` from a key. */
const prefixSql = `substr(key, 1, ${duePrefix.length} + instr(substr(key, ${duePrefix.length + 1}), '.'))`;
/** Extracts the CBOR-encoded time, which follows the entry's checksum. */
const timeSql = `substr(value, ${checksumBytes + 1})`;
/** Selects the due-time entries, except cleared ones, whose value is CBOR null (0xf6). */
const isDueTimeSql = `key > '${duePrefix}' AND key < '${duePrefix}' || char(127) AND ${timeSql} <> x'f6'`;

export const createDueIndexSql = `CREATE INDEX entry_due ON entry (${prefixSql}, ${timeSql}, key) WHERE ${isDueTimeSql}`;

const fromIndexSql = 'FROM entry INDEXED BY entry_due';
const dueAfterClauseSql = `${fromIndexSql} WHERE ${isDueTimeSql} AND ${prefixSql} = ? AND ${timeSql} > ?`;
/** SQLite seeks by the first lower bound for `key` that it finds, so the cursor must precede the index's condition. */
const sameTimeClauseSql = `${fromIndexSql} WHERE key > ? AND ${isDueTimeSql} AND ${prefixSql} = ? AND ${timeSql} = ?`;
const keysPerPage = 500;

type IndexRow = readonly [key: string, timeHex: string];

const floatMarker = 0xfb;

const encodeFloat = (value: number): Buffer => {
  const bytes = Buffer.alloc(1 + Float64Array.BYTES_PER_ELEMENT, floatMarker);
  bytes.writeDoubleBE(value, 1);
  return bytes;
};

/**
 * Returns undefined if the file has no such index.
 * @param runQuery runs a query, and translates its errors
 */
export const openDueIndex = (db: Database.Database, runQuery: <T>(query: () => T) => T): DueIndex | undefined => {
  if (queryValues(db, "SELECT 1 FROM sqlite_schema WHERE name = 'entry_due'").length === 0) return undefined;
  const preparePage = (clauseSql: string) => {
    const select = db.prepare(`SELECT key, hex(${timeSql}) ${clauseSql} LIMIT ${keysPerPage}`).raw();
    return (...parameters: readonly unknown[]) => runQuery(() => select.all(parameters)) as readonly IndexRow[];
  };
  const readLater = preparePage(`${dueAfterClauseSql} AND ${timeSql} <= ? ORDER BY ${timeSql}, key`);
  // A schedule gives all actors the same time.
  const readSameTime = preparePage(`${sameTimeClauseSql} ORDER BY key`);
  const selectAt = db
    .prepare(`SELECT key ${dueAfterClauseSql} AND ${timeSql} <= ? ORDER BY ${timeSql} LIMIT 1 OFFSET ?`)
    .raw();
  const selectAnyDueAfter = db.prepare(`SELECT 1 ${dueAfterClauseSql} LIMIT 1`).raw();
  return {
    *keysBetween(prefix, afterMs, untilMs) {
      const until = encodeFloat(untilMs);
      let rows = readLater(prefix, afterMs === undefined ? Buffer.alloc(0) : encodeFloat(afterMs), until);
      for (let last = rows.at(-1); last !== undefined; last = rows.at(-1)) {
        yield rows.map(([key]) => key);
        const [key, timeHex] = last;
        const time = Buffer.from(timeHex, 'hex');
        rows = readSameTime(key, prefix, time);
        if (rows.length === 0) rows = readLater(prefix, time, until);
      }
    },
    keyAt: (prefix, afterMs, untilMs, index) =>
      runQuery(() => selectAt.all([prefix, encodeFloat(afterMs), encodeFloat(untilMs), index]))
        .flat()
        .map(String)[0],
    hasAfter: (prefix, afterMs) => runQuery(() => selectAnyDueAfter.all([prefix, encodeFloat(afterMs)])).length > 0,
  };
};
