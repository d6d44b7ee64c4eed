/**
 * Finds the token in a subject or a store key. A token is one dot-separated part, except that a token that starts with `==`
 * may contain dots, because releases up to 0.5 stored some long keys unescaped.
 */
import type { RecordChange } from './actorStorage.ts';

/** Splits text that ends with a token at its dots, but not at those within the token. */
export const splitWithToken = (text: string): string[] => {
  const dotAt = text.indexOf('.==');
  return dotAt < 0 ? text.split('.') : [...text.slice(0, dotAt).split('.'), text.slice(dotAt + 1)];
};

/** In an actor's token, only `=` or an upper-case hex digit can follow a leading `=`. */
const pageMark = '=p';

/** Returns the token under which one of an actor's pages is stored like a record. The slot is one digit. */
export const pageToken = (token: string, slot: number): string => `${pageMark}${slot}${token}`;

export const isPageToken = (token: string): boolean => token.startsWith(pageMark);

/** Returns the token of the actor that a page belongs to. Any other token is returned unchanged. */
export const recordTokenOf = (token: string): string => (isPageToken(token) ? token.slice(pageMark.length + 1) : token);

/** Returns a change for each page, followed by the change of the record. */
export const withPages = (change: RecordChange): readonly RecordChange[] => {
  if (change.pages === undefined) return [change];
  const pages = Array.from(change.pages, ([slot, data]) => ({
    token: pageToken(change.token, slot),
    data,
    dueMs: undefined,
  }));
  return [...pages, change];
};
