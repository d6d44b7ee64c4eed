/**
 * Ignore rules in gitignore syntax. `.isochronignore` applies to all replicas, and `.isochron/ignore` only to this one.
 *
 * The matcher is implemented here, byte by byte and with bounded work. The `ignore` package compares characters, so
 * `q?e` matches `qée`, and it backtracks: a path of 100 directories took it more than 100 s. Double stars
 * behave as in git before 2.52.
 *
 * Parsing is more lenient than git's. A line with quotes, leading spaces or Windows backslashes also ignores the name
 * that was intended, because ignoring one file too many is less harmful than leaking a key.
 */
import { join, resolve } from 'node:path';
import { FileError, systemCodeOf, UsageError } from '../../cluster/errors.ts';
import { readText } from '../../cluster/files/read.ts';
import { readableFile, writeFileAtomic } from '../../cluster/files/write.ts';
import { withoutInvisible } from '../../protocol/text.ts';
import type { Clock } from '../../timing/clock.ts';
import { isWithin, parentOf, pathProblem, privateDirName, serverFolder } from '../messages/paths.ts';
import { toReplicatedPath } from '../process/regionFile.ts';

const ignoreFile = '.isochronignore';
const localIgnoreFile = `${privateDirName}/ignore`;

type IgnoreMatcher = (path: string, isFolder: boolean) => boolean;

export interface Rules {
  readonly isIgnored: IgnoreMatcher;
  /** Lines that can never match, each with a location such as `.isochronignore:3`. */
  readonly faults: readonly { readonly path: string; readonly reason: string }[];
}

/** Built-in patterns for keys, application scratch files and incomplete downloads. `!` cannot override them. */
const builtInPatterns = [
  // The private directory of a nested synced folder, even if it has been renamed with a suffix.
  `${privateDirName}*/`,
  `${serverFolder}/`,
  '.DS_Store',
  'Thumbs.db',
  'desktop.ini',
  '*.crdownload',
  '*.part',
  '.~lock.*#',
  '~$*',
  '.nfs*',
  // A replicated lock file would block git on the other machines.
  '**/.git/**/*.lock',
  ...['refs', 'reftable', 'objects'].map((name) => `**/*.git/${name}/**/*.lock`),
  // Match only git's own lock files here. A directory named `*.git` may also hold a package manager's lock file, which
  // must be synced.
  ...['HEAD', 'config', 'gc.pid', 'index', 'packed-refs', 'shallow'].map((name) => `**/*.git/${name}.lock`),
  '**/*.git/gc.pid',
  '**/*.git/objects/**/tmp_*',
];

/** A literal byte, a set of bytes (`?`, `[a-z]`), or one of the wildcards below. */
type Token = string | ReadonlySet<string>;
/** The three wildcard tokens, spelled as the equivalent regular expressions. */
const [inName, folders, anything] = ['[^/]*', '(.*/)?', '.*'];

interface Pattern {
  readonly isNegated: boolean;
  readonly isForFolders: boolean;
  /** A pattern without `/` is matched against the base name only. */
  readonly isName: boolean;
  readonly tokens: readonly Token[];
  /** The literal prefix and suffix of the pattern. They rule out most names without running the matcher. */
  readonly start: string;
  readonly end: string;
}

/** Maps each UTF-8 byte to one character, because git matches bytes: `?` matches half of an `é`. */
const toByteString = (text: string): string =>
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
const allBytes = '\x01\xff';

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
const parseBracket = (text: string, at: number): { readonly bytes: ReadonlySet<string>; readonly end: number } => {
  const isInverted = /[!^]/.test(text[at + 1] ?? '');
  const first = at + (isInverted ? 2 : 1);
  const found = new Set<string>();
  bracketMemberPattern.lastIndex = first;
  while (text[bracketMemberPattern.lastIndex] !== ']' || bracketMemberPattern.lastIndex === first) {
    const [, name, from = '', to = from] = bracketMemberPattern.exec(text) ?? [];
    if (name === undefined && from === '') throw new SyntaxError('it has an unclosed [');
    const ranges = name === undefined ? `${from}${from}${from}${to}` : characterClasses.get(name);
    if (ranges === undefined) throw new SyntaxError(`[:${name}:] is not a character class`);
    for (const byte of expandByteRanges(ranges)) found.add(byte);
  }
  const end = bracketMemberPattern.lastIndex + 1;
  const bytes = new Set(isInverted ? expandByteRanges(allBytes).filter((byte) => !found.has(byte)) : found);
  bytes.delete('/');
  return { bytes, end };
};

const noWildcard = /^[^*?[\\]*$/;
const anyByte = new Set(expandByteRanges(allBytes).filter((byte) => byte !== '/'));

/** @throws SyntaxError if the pattern can never match */
const tokenize = (text: string): readonly Token[] => {
  const tokens: Token[] = [];
  for (let at = 0; at < text.length; ) {
    const byte = text[at] ?? '';
    if (byte === '*') {
      const end = at + (/^\*+/.exec(text.slice(at))?.[0].length ?? 1);
      const next = text.slice(end, end + 2);
      // Git before 2.52, which most users have, also treats the stars in `a**/b` as matching across directories.
      const startsComponent = text[at - 1] === '/' || noWildcard.test(text.slice(0, at));
      const isDeep = end - at > 1 && startsComponent && (next === '' || next.startsWith('/') || next === '\\/');
      const isWithSlash = isDeep && next.startsWith('/');
      tokens.push(isWithSlash ? folders : isDeep ? anything : inName);
      at = isWithSlash ? end + 1 : end;
    } else if (byte === '[') {
      const { bytes, end } = parseBracket(text, at);
      tokens.push(bytes);
      at = end;
    } else if (byte === '\\') {
      const escaped = text[at + 1];
      if (escaped === undefined) throw new SyntaxError('it ends with a lone \\');
      tokens.push(escaped);
      at += 2;
    } else {
      tokens.push(byte === '?' ? anyByte : byte);
      at++;
    }
  }
  return tokens;
};

const isByte = (token: Token): token is string => typeof token === 'string' && token.length === 1;

/** @throws SyntaxError if the pattern can never match */
const parsePattern = (line: string): Pattern => {
  const isNegated = line.startsWith('!');
  const text = isNegated ? line.slice(1) : line;
  const isForFolders = text.endsWith('/');
  const body = isForFolders ? text.slice(0, -1) : text;
  const tokens = tokenize(body.replace(/^\//, ''));
  if (tokens.length === 0) throw new SyntaxError('the pattern is empty');
  const from = tokens.findIndex((token) => !isByte(token));
  const to = tokens.findLastIndex((token) => !isByte(token));
  return {
    isNegated,
    isForFolders,
    isName: !body.includes('/'),
    tokens,
    start: (from < 0 ? tokens : tokens.slice(0, from)).join(''),
    end: tokens.slice(to + 1).join(''),
  };
};

/**
 * Whether the tokens match the whole text. Only the last wildcard of each kind is backtracked, because it can absorb
 * whatever an earlier one could. The work is therefore bounded by the lengths of pattern and text.
 */
const matchTokens = (tokens: readonly Token[], text: string): boolean => {
  let at = 0;
  let position = 0;
  let star = -1;
  let starPosition = 0;
  let deep = -1;
  let deepPosition = 0;
  while (at < tokens.length || position < text.length) {
    const token = tokens[at];
    const byte = text[position];
    if (token === inName) {
      star = at++;
      starPosition = position;
    } else if (token === folders || token === anything) {
      deep = at++;
      deepPosition = position;
      star = -1;
    } else if (byte !== undefined && (token === byte || (typeof token === 'object' && token.has(byte)))) {
      at++;
      position++;
    } else if (star >= 0 && starPosition < text.length && text[starPosition] !== '/') {
      starPosition++;
      position = starPosition;
      at = star + 1;
    } else {
      const next = tokens[deep] === folders ? text.indexOf('/', deepPosition) + 1 : deepPosition + 1;
      if (deep < 0 || next === 0 || next > text.length) return false;
      at = deep + 1;
      deepPosition = next;
      position = next;
      star = -1;
    }
  }
  return true;
};

const matches = ({ end, isName, start, tokens }: Pattern, path: string, name: string): boolean => {
  const text = isName ? name : path;
  if (!text.startsWith(start) || !text.endsWith(end)) return false;
  return start.length === tokens.length ? text === start : matchTokens(tokens, text);
};

/** Maximum line length. It is long enough for any path and bounds the parsing time. */
const lineLengthMax = 4_096;

/** Strips trailing spaces, unless they are escaped with `\`. */
const withoutTrailingSpaces = /^(?:\\.|\\$|[^\\ ]| +(?=[^ ]))*/s;

/** Matches a backslash used as a Windows path separator. A real escape is never needed before a letter. */
const windowsSeparator = /(?<!\\)\\(?:[\w.]|$)/;

/**
 * Returns the intended pattern for a line with quotes, leading spaces or Windows backslashes. In git such a line
 * matches nothing, which could leak a secret.
 */
const intendedPattern = (text: string): string => {
  const plain = withoutInvisible(text).replace(/^\s+|\t+$/g, '');
  const [, unquoted = plain] = /^["'`“„‘](.+)["'`”’]$/.exec(plain) ?? [];
  return windowsSeparator.test(unquoted) ? unquoted.replaceAll('\\', '/') : unquoted;
};

const parseLine = (line: string): readonly Pattern[] => {
  if (line.startsWith('#')) return [];
  if (line.length > lineLengthMax) throw new SyntaxError(`the line is longer than ${lineLengthMax} characters`);
  const text = withoutTrailingSpaces.exec(line)?.[0] ?? '';
  const intended = intendedPattern(text);
  const hasIntendedForm = intended !== text && !/^[#!]/.test(intended) && !text.startsWith('!');
  const read = hasIntendedForm ? [intended, ...(text.endsWith('\\') ? [] : [text])] : [text];
  return read.filter((one) => one !== '').map((one) => parsePattern(toByteString(one.normalize('NFC'))));
};

const parsedBuiltIns = builtInPatterns.map(parsePattern);
/** Maximum number of cached results for directories. */
const cachedFoldersMax = 10_000;

/** Builds a matcher. The last matching pattern wins, and everything in an ignored directory is ignored too. */
const createIgnoreMatcher = (patterns: readonly Pattern[]): IgnoreMatcher => {
  const cache = new Map<string, boolean>();
  const reversedPatterns = patterns.toReversed();
  const isFolderIgnored = (path: string): boolean => {
    const result = cache.get(path) ?? isIgnored(path, true);
    if (cache.size >= cachedFoldersMax) cache.clear();
    cache.set(path, result);
    return result;
  };
  const isIgnored: IgnoreMatcher = (path, isFolder) => {
    const parent = parentOf(path);
    if (parent !== '' && isFolderIgnored(parent)) return true;
    const bytes = toByteString(path);
    const name = bytes.slice(bytes.lastIndexOf('/') + 1);
    const isMatch = (one: Pattern): boolean => (isFolder || !one.isForFolders) && matches(one, bytes, name);
    return parsedBuiltIns.some(isMatch) || reversedPatterns.find(isMatch)?.isNegated === false;
  };
  return isIgnored;
};

/** Ignores everything except the shared ignore file, so that another replica can still deliver a fixed version. */
const allIgnored: IgnoreMatcher = (path) => path !== ignoreFile;

/**
 * Parses ignore files, given by name. Later patterns take precedence. If a file is unreadable, everything is ignored,
 * because it may list secrets.
 */
export const parseIgnore = (files: IgnoreFileTexts): Rules => {
  const patterns: Pattern[] = [];
  const faults: Rules['faults'][number][] = [];
  const read = (path: string, line: string, number: number): void => {
    try {
      patterns.push(...parseLine(line));
    } catch (error) {
      if (!(error instanceof SyntaxError)) throw error;
      faults.push({ path: `${path}:${number}`, reason: `can never match: ${error.message}` });
    }
  };
  let isIgnored: IgnoreMatcher | undefined;
  for (const [path, text] of Object.entries(files)) {
    if (typeof text === 'string') for (const [i, line] of text.split(/\r\n?|\n/).entries()) read(path, line, i + 1);
    else {
      isIgnored = allIgnored;
      faults.push({ path, reason: `${text.details.expected}; this folder is not synced until that is fixed` });
    }
  }
  return { isIgnored: isIgnored ?? createIgnoreMatcher(patterns), faults };
};

type IgnoreFileTexts = Readonly<Record<string, string | FileError>>;

const readIgnoreFiles = (root: string): IgnoreFileTexts =>
  Object.fromEntries([ignoreFile, localIgnoreFile].map((file) => [file, tryRead(join(root, file))]));

/** Reads the ignore rules of a folder. */
export const readIgnore = (root: string): Rules => parseIgnore(readIgnoreFiles(root));

/** Returns the file's text, an empty string if it does not exist, or the read error. */
const tryRead = (file: string): string | FileError => {
  try {
    return readText(file);
  } catch (error) {
    if (!(error instanceof FileError)) throw error;
    return systemCodeOf(error.cause) === 'ENOENT' ? '' : error;
  }
};

/** Grace period for relaxed rules. While an editor saves the file, it may briefly be empty, partial or missing. */
const gracePeriodMs = 5_000;
/** Maximum number of superseded rule sets retained during repeated saves. */
const supersededMax = 20;

/**
 * The effective ignore rules of a folder. Stricter rules apply immediately. Looser rules apply only after the file has
 * been unchanged for a grace period.
 */
export class EffectiveRules {
  readonly #root: string;
  readonly #clock: Pick<Clock, 'elapsed'> | undefined;
  #texts: IgnoreFileTexts;
  #rules: Rules;
  #readMs = 0;
  /** Superseded rules that still apply during the grace period. */
  #superseded: readonly Rules[] = [];

  /** Without a clock, there is no grace period. */
  constructor(root: string, clock: Pick<Clock, 'elapsed'> | undefined) {
    this.#root = root;
    this.#clock = clock;
    this.#texts = readIgnoreFiles(root);
    this.#rules = parseIgnore(this.#texts);
  }

  /** Milliseconds until looser rules take effect, or 0 if none are pending. */
  get waitMs(): number {
    if (this.#clock === undefined || this.#superseded.length === 0) return 0;
    return Math.max(1, this.#readMs + gracePeriodMs - this.#clock.elapsed());
  }

  get faults(): Rules['faults'] {
    return this.#rules.faults;
  }

  isIgnored(path: string, isFolder: boolean): boolean {
    return this.#rules.isIgnored(path, isFolder) || this.#superseded.some((one) => one.isIgnored(path, isFolder));
  }

  /** Reloads the ignore files. Returns whether the effective rules have changed. */
  check(): boolean {
    const texts = readIgnoreFiles(this.#root);
    const nowMs = this.#clock?.elapsed() ?? 0;
    if (Object.entries(texts).some(([file, text]) => String(text) !== String(this.#texts[file]))) {
      if (this.#clock !== undefined) this.#superseded = [...this.#superseded, this.#rules].slice(-supersededMax);
      this.#texts = texts;
      this.#rules = parseIgnore(texts);
      this.#readMs = nowMs;
      return true;
    }
    if (this.#superseded.length === 0 || nowMs < this.#readMs + gracePeriodMs) return false;
    this.#superseded = [];
    return true;
  }
}

// ── --only ──────────────────────────────────────────────────────────────────

const onlyBlockStart = '# --only ';
const onlyBlockEnd = '# end of --only\n';

/** Escapes a path for use as a pattern. Line breaks become `?`, because a pattern must fit on one line. */
const escapePattern = (path: string): string => path.replace(/[\\*?[]| $/g, '\\$&').replace(/[\r\n]/g, '?');

/**
 * Restricts this replica to the given subfolders, preserving the other lines of its ignore file.
 * @throws UsageError
 */
export const restrictToSubfolders = (root: string, given: readonly string[]): void => {
  const paths = given.map((one) => toReplicatedPath(root, resolve(root, one)));
  const isAll = paths.includes('');
  for (const path of isAll ? [] : paths) {
    const fault = pathProblem(path);
    if (fault !== undefined) throw new UsageError(`--only ${path}: expected a folder in ${root}; the path ${fault}`);
  }
  const file = join(root, localIgnoreFile);
  const text = tryRead(file);
  if (typeof text !== 'string') throw text;
  const [old = '', more] = text.split(onlyBlockEnd);
  const own = more ?? old;
  writeFileAtomic(readableFile(file, `${isAll ? '' : formatOnlyBlock(paths)}${own}`));
};

const formatOnlyBlock = (paths: readonly string[]): string => {
  const selected = [...new Set(paths)].filter(
    (path, _, all) => !all.some((one) => one !== path && isWithin(path, one)),
  );
  const ancestorsOf = (path: string): readonly string[] => {
    const parent = parentOf(path);
    return parent === '' ? [] : [...ancestorsOf(parent), parent];
  };
  const ancestors = [...new Set(selected.flatMap(ancestorsOf))].sort().map(escapePattern);
  const lines = [
    `${onlyBlockStart}${selected.map(escapePattern).join(', ')}`,
    '/*',
    `!/${ignoreFile}`,
    ...ancestors.flatMap((folder) => [`!/${folder}/`, `/${folder}/*`]),
    ...selected.map((path) => `!/${escapePattern(path)}`),
  ];
  return `${lines.join('\n')}\n${onlyBlockEnd}`;
};

/** Returns the subfolders selected by `--only` as text, or undefined if everything is synced. */
export const selectedSubfolders = (root: string): string | undefined => {
  const [first = ''] = String(tryRead(join(root, localIgnoreFile))).split('\n');
  return first.startsWith(onlyBlockStart) ? first.slice(onlyBlockStart.length) : undefined;
};
