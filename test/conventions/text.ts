/** Repository conventions that the linter cannot express, checked with regular expressions. */
import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { root, type Source } from '../support/repository.ts';

interface Rule {
  readonly pattern: RegExp;
  readonly message: string;
  /** The paths to which the rule applies. By default, it applies to all files. */
  readonly files?: RegExp;
  /** Whether a match violates the rule. By default, every match does. */
  readonly isViolation?: (match: string, path: string) => boolean;
}

/** The links in a page generator are relative to the page that it writes. */
const baseFolderOf = (path: string): string => (path.startsWith('scripts/reference/') ? 'docs' : dirname(path));

const isMissing = (document: string, path: string): boolean =>
  ![root, join(root, baseFolderOf(path))].some((folder) => existsSync(join(folder, document)));

const rules: readonly Rule[] = [
  {
    // The lookbehind excludes paths that are part of a URL.
    pattern: /(?<![\w./:$}-])(?:[\w.-]+\/)+[\w-]+\.(?:md|yaml)\b/g,
    message: 'the referenced file does not exist',
    isViolation: isMissing,
  },
  {
    pattern: /(?<=\]\()[\w./-]+(?=[#)])/g,
    message: 'the referenced file does not exist',
    files: /\.md$/,
    isViolation: isMissing,
  },
  {
    pattern: /\bdecisions? \d+|(?<!\[)\bADR \d{3}\b|(?<![\w.])(?:\d{3}|\d-[a-z]+) §/gi,
    message: 'this cites a document outside the repository; state the fact instead',
  },
  {
    // Type tests are exempt, because they use expected errors as assertions.
    pattern: /@ts-(?:ignore|nocheck|expect-error)\b/g,
    message: 'this suppresses type checking; fix the type error instead',
    files: /^(?!test\/types\/).*\.ts$/,
  },
  {
    pattern: /\bnew Date\(\)|\bnew Date\b(?!\()|(?<!new )\bDate\(/g,
    message: 'this reads the system clock; use the World clock instead',
    files: /^(?!(?:bench|examples|scripts|test|replication\/test|runtime\/clock)\/).*\.ts$/,
  },
  {
    pattern: /typeof import\('\.\.\/[^']*'\)|import\('\.\.\/[^']*'\)\.(?!then|catch|finally)/g,
    message: 'the import rules cannot see this import; use `import type` instead',
    files: /^(?!(?:bench|examples|scripts|test)\/).*\.ts$/,
  },
  {
    pattern: /\b(?:TODO|FIXME|XXX|HACK)\b|^(?:<{7}|>{7}) /gm,
    message: 'resolve this to-do or merge conflict marker before committing',
  },
];

/** Returns each violation in a file as `path:line: matched text: message`. */
export const violationsOf = ({ path, text }: Source): readonly string[] =>
  rules.flatMap(({ pattern, message, files = /^/, isViolation = () => true }) =>
    (files.test(path) ? [...text.matchAll(pattern)] : [])
      .filter(([match]) => isViolation(match, path))
      .map((match) => `${path}:${text.slice(0, match.index).split('\n').length}: ${match[0]}: ${message}`),
  );
