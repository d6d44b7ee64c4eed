/**
 * Detects the integers in JSON text that `JSON.parse` would round, such as 64-bit IDs. An integer counts as exact if
 * JavaScript prints it back with the same value. This file also runs in the browser.
 */

/** Every number with up to 15 digits and a short exponent is exact, so most texts need no closer look. */
const candidatePattern = /\d{16}|\d[eE]\+?\d\d|\.\d+[eE]/;
const stringOrNumberPattern = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/gs;
/** C programs commonly print a float with this many digits (`%.17g`), instead of in its shortest form. */
const longFloatDigits = 17;
const shownCharsMax = 40;

const significantDigits = (literal: string): string => {
  const digits = literal.replace(/[eE].*|\D/g, '');
  let end = digits.length;
  while (digits[end - 1] === '0') end--;
  return digits.slice(0, end).replace(/^0+/, '');
};

const isRounded = (literal: string): boolean => {
  const value = Number(literal);
  if (Math.abs(value) <= Number.MAX_SAFE_INTEGER) return false;
  if (!Number.isFinite(value)) return true;
  const digits = significantDigits(literal);
  if (digits === significantDigits(String(value))) return false;
  // A literal without an exponent is meant as an integer, so every one of its digits matters.
  const isLongFloat = /[eE]/.test(literal) && digits === significantDigits(value.toPrecision(longFloatDigits));
  return !isLongFloat;
};

/** Returns an error message about the first integer that would be rounded, if there is one. `json` must be valid. */
export const checkForRoundedInteger = (json: string): string | undefined => {
  if (!candidatePattern.test(json)) return undefined;
  for (const [token] of json.matchAll(stringOrNumberPattern)) {
    if (token.startsWith('"') || !isRounded(token)) continue;
    const shown = token.length > shownCharsMax ? `${token.slice(0, shownCharsMax)}…` : token;
    return `the number ${shown} would be read back as ${Number(token)}; write it as a string, in quotation marks`;
  }
  return undefined;
};
