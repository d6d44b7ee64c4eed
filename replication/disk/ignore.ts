/**
 * Ignore rules in gitignore syntax. `.isochronignore` applies to all replicas, and `.isochron/ignore` only to this one.
 *
 * Parsing is more lenient than git's. A line with quotes, leading spaces or Windows backslashes also ignores the name
 * that was intended, because ignoring one file too many is less harmful than leaking a key.
 */

import { join } from 'node:path';
import ignore from 'ignore';
import { FileError, systemCodeOf } from '../../cluster/errors.ts';
import { decodeText, readBytes } from '../../cluster/files/read.ts';
import { splitLines, stripInvisibleCharacters } from '../../protocol/text.ts';
import { isUtf16 } from '../../protocol/textFile.ts';
import type { Clock } from '../../timing/clock.ts';
import { ancestorsOf, ignoreFile, privateDirName, serverFolder } from '../messages/paths.ts';
import { isSelected, readSelection, type Selection, selectionFile } from './selectionFile.ts';

export const localIgnoreFile = `${privateDirName}/ignore`;

type IgnoreMatcher = (path: string, isFolder: boolean) => boolean;

export interface IgnoreRules {
  readonly isIgnored: IgnoreMatcher;
  /** Lines that can never match, each with a location such as `.isochronignore:3`. */
  readonly problems: readonly { readonly path: string; readonly reason: string }[];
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
  '**/*.git/**/fsmonitor--daemon.ipc',
  '**/*.git/objects/**/tmp_*',
];

/** Maximum line length. It is long enough for any path and bounds the parsing time. */
const lineLengthMax = 4_096;

/** Strips trailing spaces, unless they are escaped with `\`. */
const trimmedLinePattern = /^(?:\\.|\\$|[^\\ ]| +(?=[^ ]))*/s;

/** Matches a backslash used as a Windows path separator. A real escape is never needed before a letter. */
const windowsSeparatorPattern = /(?<!\\)\\(?:[\w.]|$)/;

/**
 * Returns the intended pattern for a line with quotes, leading spaces or Windows backslashes. In git such a line
 * matches nothing, which could leak a secret.
 */
const correctPatternTypos = (text: string): string => {
  const trimmedText = stripInvisibleCharacters(text).replace(/^\s+|\t+$/g, '');
  const [, unquoted = trimmedText] = /^["'`“„‘](.+)["'`”’]$/.exec(trimmedText) ?? [];
  return windowsSeparatorPattern.test(unquoted) ? unquoted.replaceAll('\\', '/') : unquoted;
};

/** Maps each UTF-8 byte to one character, because git matches bytes: `?` matches half of an `é`. */
const toByteString = (text: string): string =>
  /^[\0-\x7f]*$/.test(text) ? text : Buffer.from(text).toString('latin1');

/** Matches an escaped character, or a bracket expression such as `[!a-z[:digit:]]` with its `]`, if there is one. */
const escapeOrBracketPattern = /\\.|\[[!^]?\]?((?:\[:[^\]]*:\]|\\.|[^\]])*)(\]?)/gs;
const unknownClassPattern =
  /\[:(?!(?:alnum|alpha|blank|cntrl|digit|graph|lower|print|punct|space|upper|xdigit):)[^\]]*:\]/;

/**
 * Finds the mistakes that git and the `ignore` package accept silently, although the file that was meant is then synced.
 * @throws SyntaxError if the pattern can never match
 */
const checkPattern = (pattern: string): void => {
  if (/^!?\/{0,2}$/.test(pattern)) throw new SyntaxError('the pattern is empty');
  for (const [, members, end] of pattern.matchAll(escapeOrBracketPattern)) {
    const [unknownClass] = unknownClassPattern.exec(members ?? '') ?? [];
    if (unknownClass !== undefined) throw new SyntaxError(`${unknownClass} is not a character class`);
    if (end === '') throw new SyntaxError('it has an unclosed [');
  }
  if (/\\\/?$/.test(pattern.replaceAll('\\\\', '_'))) throw new SyntaxError('it ends with a lone \\');
};

/**
 * Spells out two uses of `**` that cross directories in git but not in the `ignore` package, which would ignore fewer
 * files: beside an escaped slash, and directly after a name (in git before 2.52, which most users have).
 */
const expandGlobstars = (pattern: string): readonly string[] => {
  const text = pattern.replace(/(?<=^[^*?[\\]*|\/)\*{2,}\\\//g, '*/**/').replace(/(?<=[^\\!])\\\/(?=\*\*)/g, '/');
  const [, negation, name, rest] = /^(!|(?!!))\/?([^*?[\\]*[^*?[\\/])\*{2,}\/(.+)/s.exec(text) ?? [];
  if (name === undefined) return [text];
  return [`${negation}${name}*/**/${rest}`, ...expandGlobstars(`${negation}/${name}${rest}`)];
};

const toLibraryPatterns = (pattern: string): readonly string[] => {
  checkPattern(pattern);
  // The package strips trailing spaces, but one that remains here was inside quotes.
  return expandGlobstars(toByteString(pattern.normalize('NFC')).replace(/(?<!\\) $/, '\\ '));
};

const parseLine = (line: string): readonly string[] => {
  if (line.startsWith('#')) return [];
  if (line.length > lineLengthMax) throw new SyntaxError(`the line is longer than ${lineLengthMax} characters`);
  const text = trimmedLinePattern.exec(line)?.[0] ?? '';
  const correctedText = correctPatternTypos(text);
  const wasCorrected = correctedText !== text && !/^[#!]/.test(correctedText) && !text.startsWith('!');
  // The line also applies as written, as it would in git, unless a trailing backslash makes it invalid.
  const verbatimPatterns = text.endsWith('\\') ? [] : [text];
  const variants = wasCorrected ? [correctedText, ...verbatimPatterns] : [text];
  return variants.filter((variant) => variant !== '').flatMap(toLibraryPatterns);
};

/** The `ignore` package caches the result for every path, so its matcher is replaced after this many lookups. */
const cachedPathsMax = 10_000;
const matcherOptions = { ignoreCase: false, allowRelativePaths: true };

/** Builds a matcher. The last matching pattern wins, and everything in an ignored directory is ignored too. */
const createIgnoreMatcher = (patterns: readonly string[]): IgnoreMatcher => {
  const rules = ignore(matcherOptions).add([...patterns, ...builtInPatterns]);
  let matcher = rules;
  let lookupCount = 0;
  return (path, isFolder) => {
    if (lookupCount++ % cachedPathsMax === 0) matcher = ignore(matcherOptions).add(rules);
    return matcher.ignores(toByteString(isFolder ? `${path}/` : path));
  };
};

/**
 * The matcher used while an ignore file is unreadable. It ignores everything except `.isochronignore`, so that another
 * replica can still deliver a repaired version.
 */
const ignoreEverything: IgnoreMatcher = (path) => path !== ignoreFile;

/**
 * Parses ignore files, given by name. Later patterns take precedence. If a file is unreadable, everything is ignored,
 * because it may list secrets.
 */
export const parseIgnore = (files: IgnoreFileTexts): IgnoreRules => {
  const patterns: string[] = [];
  const problems: IgnoreRules['problems'][number][] = [];
  const addLine = (path: string, line: string, lineNumber: number): void => {
    try {
      patterns.push(...parseLine(line));
    } catch (error) {
      if (!(error instanceof SyntaxError)) throw error;
      problems.push({ path: `${path}:${lineNumber}`, reason: `can never match: ${error.message}` });
    }
  };
  let isIgnored: IgnoreMatcher | undefined;
  for (const [path, text] of Object.entries(files)) {
    if (typeof text === 'string') for (const [i, line] of splitLines(text).entries()) addLine(path, line, i + 1);
    else {
      isIgnored = ignoreEverything;
      problems.push({ path, reason: `${text.details.expected}; this folder is not synced until that is fixed` });
    }
  }
  return { isIgnored: isIgnored ?? createIgnoreMatcher(patterns), problems };
};

type IgnoreFileTexts = Readonly<Record<string, string | FileError>>;

interface RuleFiles {
  /** An unreadable selection file is listed too, because it stops the sync as an unreadable ignore file does. */
  readonly texts: IgnoreFileTexts;
  readonly selection: Selection;
}

const readRuleFiles = (root: string): RuleFiles => {
  const texts = Object.fromEntries(
    [ignoreFile, localIgnoreFile].map((file) => [file, readIgnoreFile(join(root, file))]),
  );
  const selection = readSelection(root);
  return selection instanceof FileError
    ? { texts: { ...texts, [selectionFile]: selection }, selection: undefined }
    : { texts, selection };
};

const contentOf = ({ selection, texts }: RuleFiles): string =>
  JSON.stringify([selection, Object.values(texts).map(String)]);

/** Line breaks become `?`, because a pattern must fit on one line. */
const escapePattern = (path: string): string => path.replace(/[\\*?[]| $/g, '\\$&').replace(/[\r\n]/g, '?');

/**
 * Parses a replica's rules. The selection applies on its own, so that no `!` rule can reach beyond it. A path that the
 * user has selected by name overrides the shared ignore file, but not the local one.
 */
const parseReplicaRules = ({ selection, texts }: RuleFiles): IgnoreRules => {
  const namedPaths = (selection ?? []).flatMap((path) => [...ancestorsOf(path).map((folder) => `${folder}/`), path]);
  const exceptions = namedPaths.map((path) => `!/${escapePattern(path)}`).join('\n');
  const { isIgnored, problems } = parseIgnore({ [ignoreFile]: '', [selectionFile]: exceptions, ...texts });
  return {
    isIgnored: (path, isFolder) => !isSelected(selection, path, isFolder) || isIgnored(path, isFolder),
    problems,
  };
};

const mixedEncodingMessage =
  'expected UTF-8 text, found UTF-16 that may be mixed with another encoding: check its rules, and save it again as UTF-8';

/** Returns the file's text, an empty string if it does not exist, or the read error. */
export const readIgnoreFile = (file: string): string | FileError => {
  try {
    const bytes = readBytes(file);
    const text = decodeText(file, bytes);
    // UTF-8 rules that were appended to UTF-16 decode as characters from U+0100 upwards, and would be lost unnoticed.
    return isUtf16(bytes) && /[\u0100-\uffff]/.test(text) ? new FileError(file, '', mixedEncodingMessage) : text;
  } catch (error) {
    if (!(error instanceof FileError)) throw error;
    return systemCodeOf(error.cause) === 'ENOENT' ? '' : error;
  }
};

/**
 * Delay before a removed ignore rule stops applying. While an editor saves the ignore file, the file may briefly be
 * empty, partial or missing.
 */
const gracePeriodMs = 5_000;
/** Maximum number of superseded rule sets retained during repeated saves. */
const supersededRuleSetsMax = 20;

/**
 * The effective ignore rules of a folder. Stricter rules apply immediately. Looser rules apply only after the file has
 * been unchanged for a grace period.
 */
export class EffectiveRules {
  readonly #root: string;
  readonly #clock: Pick<Clock, 'elapsed'> | undefined;
  #files: RuleFiles;
  #rules: IgnoreRules;
  #changedAtMs = 0;
  /** Superseded rules that still apply during the grace period. */
  #supersededRules: readonly IgnoreRules[] = [];

  /** Without a clock, there is no grace period. */
  constructor(root: string, clock: Pick<Clock, 'elapsed'> | undefined) {
    this.#root = root;
    this.#clock = clock;
    this.#files = readRuleFiles(root);
    this.#rules = parseReplicaRules(this.#files);
  }

  /** Milliseconds until removed ignore rules stop applying, or 0 if no removal is pending. */
  get waitMs(): number {
    if (this.#clock === undefined || this.#supersededRules.length === 0) return 0;
    return Math.max(1, this.#changedAtMs + gracePeriodMs - this.#clock.elapsed());
  }

  get unreadableError(): FileError | undefined {
    return Object.values(this.#files.texts).find((text) => text instanceof FileError);
  }

  get problems(): IgnoreRules['problems'] {
    return this.#rules.problems;
  }

  isIgnored(path: string, isFolder: boolean): boolean {
    return (
      this.#rules.isIgnored(path, isFolder) || this.#supersededRules.some((rules) => rules.isIgnored(path, isFolder))
    );
  }

  get selection(): Selection {
    return this.#files.selection;
  }

  /** Returns a matcher for all rules except those of the selection. */
  withoutSelection(): IgnoreMatcher {
    return parseIgnore(this.#files.texts).isIgnored;
  }

  /** Reloads the ignore files. Returns whether the effective rules have changed. */
  reload(): boolean {
    const files = readRuleFiles(this.#root);
    const nowMs = this.#clock?.elapsed() ?? 0;
    if (contentOf(files) !== contentOf(this.#files)) {
      if (this.#clock !== undefined)
        this.#supersededRules = [...this.#supersededRules, this.#rules].slice(-supersededRuleSetsMax);
      this.#files = files;
      this.#rules = parseReplicaRules(files);
      this.#changedAtMs = nowMs;
      return true;
    }
    if (this.#supersededRules.length === 0 || nowMs < this.#changedAtMs + gracePeriodMs) return false;
    this.#supersededRules = [];
    return true;
  }
}
