/** Finds comments that cite, in backticks, an identifier or a source file that does not exist. */
import { parseSync } from 'rolldown/utils';
import type { Source } from '../support/repository.ts';
import externalNamesByOrigin from './externalNames.json' with { type: 'json' };

/** Names that comments cite from other software or as examples, and that no code here contains. */
const externalNames: ReadonlySet<string> = new Set(Object.values(externalNamesByOrigin).flat());

const identifierPattern = /[A-Za-z_$][\w$]*/g;
/** Matches `name`, `#name`, `object.member` and `name()`. Other code spans are commands, values or expressions. */
const citedNamePattern = /^#?[A-Za-z_$][\w$]*(\.#?[A-Za-z_$][\w$]*)*(\(\))?$/;
const citedFilePattern = /^[\w./-]*\w\.(ts|svelte)$/;

const commentRanges = ({ path, text }: Source): readonly { start: number; end: number }[] => {
  if (!path.endsWith('.svelte')) return parseSync(path, text).comments;
  const comments = [...text.matchAll(/<!--[\s\S]*?-->|(?<=^|\s)(\/\*[\s\S]*?\*\/|\/\/.*)/g)];
  return comments.map((match) => ({ start: match.index, end: match.index + match[0].length }));
};

const separateComments = (source: Source) => {
  const comments: string[] = [];
  let code = '';
  let offset = 0;
  for (const { start, end } of commentRanges(source)) {
    code += `${source.text.slice(offset, start)} `;
    comments.push(source.text.slice(start, end));
    offset = end;
  }
  return { path: source.path, comments, code: code + source.text.slice(offset) };
};

/** Returns each stale citation as `path: name`. A name exists if any code contains it outside a comment. */
export const findStaleCitations = (sources: readonly Source[]): readonly string[] => {
  const files = sources.filter(({ path }) => /\.(m?[jt]s|svelte)$/.test(path)).map(separateComments);
  const identifiers = new Set(files.flatMap(({ code }) => code.match(identifierPattern) ?? []));
  const isStale = (citation: string): boolean => {
    if (externalNames.has(citation)) return false;
    if (citedFilePattern.test(citation)) {
      const suffix = citation.replace(/^(\.\.?\/)*/, '/');
      return !files.some(({ path }) => `/${path}`.endsWith(suffix));
    }
    if (!citedNamePattern.test(citation)) return false;
    return citation.match(identifierPattern)!.some((name) => !identifiers.has(name));
  };
  return files.flatMap(({ path, comments }) =>
    comments
      .flatMap((comment) => [...comment.matchAll(/`([^`]+)`/g)].map((match) => match[1]!))
      .filter(isStale)
      .map((citation) => `${path}: ${citation}`),
  );
};
