/**
 * Finds the token in a subject or a store key. A token is one dot-separated part, except that a token that starts with `==`
 * may contain dots, because releases up to 0.5 stored some long keys unescaped.
 */

/** Splits text that ends with a token at its dots, but not at those within the token. */
export const splitWithToken = (text: string): string[] => {
  const dotAt = text.indexOf('.==');
  return dotAt < 0 ? text.split('.') : [...text.slice(0, dotAt).split('.'), text.slice(dotAt + 1)];
};
