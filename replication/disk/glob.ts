/**
 * Parses and matches one gitignore pattern, byte by byte and with bounded work. Double stars behave as in git before
 * 2.52.
 *
 * The `ignore` package is not used. It compares characters, so `q?e` matches `qée`, and it backtracks: a path of 100
 * directories took it more than 100 s.
 */

/** A literal byte, a set of bytes (`?`, `[a-z]`), or one of the wildcards below. */
type Token = string | ReadonlySet<string>;
/** The three wildcard tokens, spelled as the equivalent regular expressions. */
const starToken = '[^/]*';
const globstarDirsToken = '(.*/)?';
const matchAllToken = '.*';

export interface Pattern {
  readonly isNegated: boolean;
  readonly matchesOnlyDirectories: boolean;
  /** A pattern without `/` is matched against the base name only. */
  readonly matchesBaseName: boolean;
  readonly tokens: readonly Token[];
  /** The literal prefix and suffix of the pattern. They rule out most names without running the matcher. */
  readonly prefix: string;
  readonly suffix: string;
}

/** Maps each UTF-8 byte to one character, because git matches bytes: `?` matches half of an `é`. */
export const toByteString = (text: string): string =>
  /^[\0-\x7f]*$/.test(text) ? text : Buffer.from(text).toString('latin1');

/** POSIX character classes, as pairs of first and last byte. */
const characterClasses = new Map([
  ['alnum', '09AZaz'],
  ['alpha', 'AZaz'],
  ['blank', '  \t\t'],
  ['cntrl', '\x01\x1f\x7f\x7f'],
  ['digit', '09'],
  ['graph', '!~'],
  ['lower', 'az'],
  ['print', ' ~'],
  ['punct', '!/:@[`{~'],
  ['space', '  \t\n\r\r'],
  ['upper', 'AZ'],
  ['xdigit', '09AFaf'],
]);
const allBytesRange = '\x01\xff';

const expandByteRanges = (ranges: string): readonly string[] =>
  (ranges.match(/../gs) ?? []).flatMap(([from = '', to = '']) => {
    const first = from.charCodeAt(0);
    return Array.from({ length: Math.max(0, to.charCodeAt(0) - first + 1) }, (_, i) => String.fromCharCode(first + i));
  });

/** Matches one member of a bracket expression: `[:alpha:]`, `a` or `a-z`, optionally escaped with `\`. */
const bracketMemberPattern = /\[:([^\]]*):\]|\\?(.)(?:-(?!\])\\?(.))?/sy;

/**
 * Parses a bracket expression and returns its bytes and end offset.
 * @throws SyntaxError
 */
const parseBracket = (text: string, offset: number): { readonly bytes: ReadonlySet<string>; readonly end: number } => {
  const isInverted = /[!^]/.test(text[offset + 1] ?? '');
  const first = offset + (isInverted ? 2 : 1);
  const members = new Set<string>();
  bracketMemberPattern.lastIndex = first;
  while (text[bracketMemberPattern.lastIndex] !== ']' || bracketMemberPattern.lastIndex === first) {
    const [, name, from = '', to = from] = bracketMemberPattern.exec(text) ?? [];
    if (name === undefined && from === '') throw new SyntaxError('it has an unclosed [');
    // Each pair of characters is a range. The extra pair `from`-`from` makes a reversed range such as `z-a` match `z`.
    const ranges = name === undefined ? `${from}${from}${from}${to}` : characterClasses.get(name);
    if (ranges === undefined) throw new SyntaxError(`[:${name}:] is not a character class`);
    for (const byte of expandByteRanges(ranges)) members.add(byte);
  }
  const end = bracketMemberPattern.lastIndex + 1;
  const bytes = new Set(isInverted ? expandByteRanges(allBytesRange).filter((byte) => !members.has(byte)) : members);
  bytes.delete('/');
  return { bytes, end };
};

const literalTextPattern = /^[^*?[\\]*$/;
const anyByte = new Set(expandByteRanges(allBytesRange).filter((byte) => byte !== '/'));

/** @throws SyntaxError if the pattern can never match */
const tokenize = (text: string): readonly Token[] => {
  const tokens: Token[] = [];
  for (let offset = 0; offset < text.length; ) {
    const byte = text[offset] ?? '';
    if (byte === '*') {
      const end = offset + (/^\*+/.exec(text.slice(offset))?.[0].length ?? 1);
      const next = text.slice(end, end + 2);
      // Git before 2.52, which most users have, also treats the stars in `a**/b` as matching across directories.
      const startsComponent = text[offset - 1] === '/' || literalTextPattern.test(text.slice(0, offset));
      const isGlobstar = end - offset > 1 && startsComponent && (next === '' || next.startsWith('/') || next === '\\/');
      const includesSlash = isGlobstar && next.startsWith('/');
      if (includesSlash) tokens.push(globstarDirsToken);
      else tokens.push(isGlobstar ? matchAllToken : starToken);
      offset = includesSlash ? end + 1 : end;
    } else if (byte === '[') {
      const { bytes, end } = parseBracket(text, offset);
      tokens.push(bytes);
      offset = end;
    } else if (byte === '\\') {
      const escapedByte = text[offset + 1];
      if (escapedByte === undefined) throw new SyntaxError('it ends with a lone \\');
      tokens.push(escapedByte);
      offset += 2;
    } else {
      tokens.push(byte === '?' ? anyByte : byte);
      offset++;
    }
  }
  return tokens;
};

const isLiteralByte = (token: Token): token is string => typeof token === 'string' && token.length === 1;

/** @throws SyntaxError if the pattern can never match */
export const parsePattern = (line: string): Pattern => {
  const isNegated = line.startsWith('!');
  const text = isNegated ? line.slice(1) : line;
  const matchesOnlyDirectories = text.endsWith('/');
  const body = matchesOnlyDirectories ? text.slice(0, -1) : text;
  const tokens = tokenize(body.replace(/^\//, ''));
  if (tokens.length === 0) throw new SyntaxError('the pattern is empty');
  const from = tokens.findIndex((token) => !isLiteralByte(token));
  const to = tokens.findLastIndex((token) => !isLiteralByte(token));
  return {
    isNegated,
    matchesOnlyDirectories,
    matchesBaseName: !body.includes('/'),
    tokens,
    prefix: (from < 0 ? tokens : tokens.slice(0, from)).join(''),
    suffix: tokens.slice(to + 1).join(''),
  };
};

/**
 * Whether the tokens match the whole text. Only the last wildcard of each kind is backtracked, because it can absorb
 * whatever an earlier one could. The work is therefore bounded by the lengths of pattern and text.
 */
const matchTokens = (tokens: readonly Token[], text: string): boolean => {
  let tokenIndex = 0;
  let position = 0;
  let starIndex = -1;
  let starPosition = 0;
  let globstarIndex = -1;
  let globstarPosition = 0;
  while (tokenIndex < tokens.length || position < text.length) {
    const token = tokens[tokenIndex];
    const byte = text[position];
    if (token === starToken) {
      starIndex = tokenIndex++;
      starPosition = position;
    } else if (token === globstarDirsToken || token === matchAllToken) {
      globstarIndex = tokenIndex++;
      globstarPosition = position;
      starIndex = -1;
    } else if (byte !== undefined && (token === byte || (typeof token === 'object' && token.has(byte)))) {
      tokenIndex++;
      position++;
    } else if (starIndex >= 0 && starPosition < text.length && text[starPosition] !== '/') {
      starPosition++;
      position = starPosition;
      tokenIndex = starIndex + 1;
    } else {
      const next =
        tokens[globstarIndex] === globstarDirsToken ? text.indexOf('/', globstarPosition) + 1 : globstarPosition + 1;
      if (globstarIndex < 0 || next === 0 || next > text.length) return false;
      tokenIndex = globstarIndex + 1;
      globstarPosition = next;
      position = next;
      starIndex = -1;
    }
  }
  return true;
};

export const matchesPattern = (
  { suffix, matchesBaseName, prefix, tokens }: Pattern,
  path: string,
  name: string,
): boolean => {
  const text = matchesBaseName ? name : path;
  if (!text.startsWith(prefix) || !text.endsWith(suffix)) return false;
  return prefix.length === tokens.length ? text === prefix : matchTokens(tokens, text);
};
