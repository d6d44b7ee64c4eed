/** A replica's selection (`--only`) as a block of ignore rules, which releases up to 0.9 read from its ignore file. */
import { splitLines } from '../../protocol/text.ts';
import { ancestorsOf, ignoreFile, isWithin } from '../messages/paths.ts';

const header = '# --only ';
const footer = '# end of --only';
/** The shared ignore file is always synced. */
const ignoreFileRule = `!/${ignoreFile}`;

/** Escapes a path for use as a pattern. Line breaks become `?`, because a pattern must fit on one line. */
const escapePattern = (path: string): string => path.replace(/[\\*?[]| $/g, '\\$&').replace(/[\r\n]/g, '?');

export const formatSelectionRules = (paths: readonly string[]): string => {
  const topLevelPaths = [...new Set(paths)].filter(
    (path, _, uniquePaths) => !uniquePaths.some((ancestor) => ancestor !== path && isWithin(path, ancestor)),
  );
  const ancestors = [...new Set(topLevelPaths.flatMap(ancestorsOf))].sort().map(escapePattern);
  const lines = [
    `${header}${topLevelPaths.map(escapePattern).join(', ')}`,
    '/*',
    ignoreFileRule,
    ...ancestors.flatMap((folder) => [`!/${folder}/`, `/${folder}/*`]),
    ...topLevelPaths.map((path) => `!/${escapePattern(path)}`),
    footer,
  ];
  return `${lines.join('\n')}\n`;
};

interface LocalRules {
  /** The selected paths, or undefined if everything is synced. */
  readonly selection: readonly string[] | undefined;
  readonly selectionRules: string;
  readonly userRules: string;
}

/**
 * Separates the block from the rules that the user has written, who may also have moved the block or saved the file
 * with other line ends.
 */
export const parseSelectionRules = (text: string): LocalRules => {
  const lines = splitLines(text);
  const start = lines.findIndex((line) => line.startsWith(header));
  const end = lines.indexOf(footer, start);
  if (start < 0 || end < 0) return { selection: undefined, selectionRules: '', userRules: text };
  const block = lines.slice(start, end);
  const selection = block
    .filter((line) => line.startsWith('!/') && !line.endsWith('/') && line !== ignoreFileRule)
    .map((line) => line.slice('!/'.length).replace(/\\(.)/gs, '$1'));
  return { selection, selectionRules: block.join('\n'), userRules: lines.toSpliced(start, end - start + 1).join('\n') };
};
