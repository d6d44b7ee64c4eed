/**
 * A token is an actor's key, encoded for storage. This module finds the token in a subject or a store key. A token is
 * one dot-separated part, except that a token that starts with `==` may contain dots, because releases up to 0.5 stored
 * some long keys unescaped.
 *
 * It also derives the tokens of pages, which hold rarely changing parts of a record and are stored like records.
 */
import { crc32 } from 'node:zlib';
import type { Partition, RecordChange } from './actorStorage.ts';

/** Splits a subject or store key at its dots, but keeps the final token in one piece even if it contains dots. */
export const splitKeepingTokenIntact = (text: string): string[] => {
  const separatorIndex = text.indexOf('.==');
  return separatorIndex < 0
    ? text.split('.')
    : [...text.slice(0, separatorIndex).split('.'), text.slice(separatorIndex + 1)];
};

/**
 * The prefix of page tokens. It cannot begin an actor's token, where only `=` or an upper-case hex digit follows a
 * leading `=`.
 */
const pageTokenPrefix = '=p';

/** The bits of a token's CRC-32 that are its hash slot (distributed/layout.ts). */
const hashSlotMask = 0b11111;

/**
 * Returns the token under which one of an actor's pages is stored like a record. Release 0.11 derives a page's shard
 * from all that follows the prefix and one character. A slot above 9 is therefore appended instead, with two check
 * digits that preserve the actor's hash slot.
 */
export const pageToken = (token: string, slot: number): string => {
  if (slot <= 9) return `${pageTokenPrefix}${slot}${token}`;
  const checksum = crc32(token);
  for (let check = 0; ; check++) {
    const rest = `${token}~${slot}${String(check).padStart(2, '0')}`;
    if (((crc32(rest) ^ checksum) & hashSlotMask) === 0) return `${pageTokenPrefix}x${rest}`;
  }
};

/**
 * Whether an actor's record can have pages. It cannot if its token contains dots, because `splitKeepingTokenIntact` would split
 * the page tokens.
 */
export const canHavePages = ({ hasPages }: Partition, token: string): boolean =>
  hasPages === true && !token.includes('.');

export const isPageToken = (token: string): boolean => token.startsWith(pageTokenPrefix);

/** Returns a token with the hash slot of the actor that a page belongs to. Any other token is returned unchanged. */
export const recordTokenOf = (token: string): string =>
  isPageToken(token) ? token.slice(pageTokenPrefix.length + 1) : token;

/** Returns a change for each page, followed by the change of the record. */
export const expandPageChanges = (change: RecordChange): readonly RecordChange[] => {
  if (change.pages === undefined) return [change];
  const pages = Array.from(change.pages, ([slot, data]) => ({
    token: pageToken(change.token, slot),
    data,
    dueMs: undefined,
  }));
  return [...pages, change];
};
