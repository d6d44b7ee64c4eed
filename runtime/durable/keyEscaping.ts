/** Escapes keys for use in subjects and store keys. Threads and processes load this module, so it imports no package. */

export const keyLengthMax = 128;
/** A longer token would not fit into the keys of a store. */
export const tokenLengthMax = 118;

/** A key must not contain a lone surrogate, which UTF-8 cannot represent. */
export const isValidKey = (key: string): boolean =>
  typeof key === 'string' && key.length >= 1 && key.length <= keyLengthMax && !/[\ud800-\udfff]/u.test(key);

export const escapeKey = (key: string): string =>
  key.replace(/[^\w:@+~!-]/gu, (character) =>
    Array.from(Buffer.from(character), (byte) => `=${byte.toString(16).toUpperCase().padStart(2, '0')}`).join(''),
  );

export const unescapeToken = (token: string): string =>
  Buffer.from(
    token.replace(/=(..)|./gs, (character, hex) => hex ?? character.charCodeAt(0).toString(16)),
    'hex',
  ).toString();
