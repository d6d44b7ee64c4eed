/** Renders the differences between two texts, side by side on a terminal and as a unified diff otherwise. */
import { structuredPatch } from 'diff';
import type { Paint } from '../output.ts';
import { displayWidth, padEnd, plain } from './text.ts';

export interface TitledText {
  readonly title: string;
  readonly text: string;
}

/** The number of context lines around each change. */
const contextLines = 3;
/** Timeout in ms, because comparing texts that have nothing in common is slow. */
const diffTimeoutMs = 3_000;
const minColumnWidth = 20;
const tabSpaces = '    ';
const separatorWidth = ' | '.length;

export interface DifferenceOptions {
  readonly paint: Paint;
  /** The terminal width, or undefined for files and pipes. */
  readonly width: number | undefined;
}

/** Returns the rendered lines, or undefined if the comparison timed out. */
export const differenceLines = (
  left: TitledText,
  right: TitledText,
  { paint, width }: DifferenceOptions,
): readonly string[] | undefined => {
  const patch = structuredPatch(left.title, right.title, left.text, right.text, undefined, undefined, {
    context: contextLines,
    timeout: diffTimeoutMs,
  });
  if (patch === undefined) return undefined;
  const columnWidth = Math.floor(((width ?? 0) - separatorWidth) / 2);
  if (columnWidth < minColumnWidth)
    return [
      paint('bold', `--- ${left.title}`),
      paint('bold', `+++ ${right.title}`),
      ...patch.hunks.flatMap(({ lines, newLines, newStart, oldLines, oldStart }) => [
        paint('cyan', `@@ -${oldStart},${oldLines} +${newStart},${newLines} @@`),
        ...lines.map((line) => colourDiffLine(line, paint)),
      ]),
    ];
  const renderRow = createRowRenderer(columnWidth);
  return [
    ...renderRow(left.title, ' ', right.title).map((line) => paint('bold', line)),
    ...patch.hunks.flatMap(({ lines, oldStart }) => [
      paint('cyan', `line ${oldStart}`),
      ...pairLines(lines).flatMap((pair) => {
        const rowLines = renderRow(pair.left, pair.mark, pair.right);
        return pair.mark === ' ' ? rowLines : rowLines.map((line) => paint('yellow', line));
      }),
    ]),
  ];
};

const colourDiffLine = (line: string, paint: Paint): string => {
  const text = line.split('\t').map(plain).join('\t');
  if (line.startsWith('-')) return paint('red', text);
  return line.startsWith('+') ? paint('green', text) : text;
};

interface LinePair {
  readonly left: string;
  /** `|` marks a changed line, and `<` or `>` a line that exists on only one side. */
  readonly mark: ' ' | '|' | '<' | '>';
  readonly right: string;
}

const changeMark = (left: string | undefined, right: string | undefined): LinePair['mark'] => {
  if (left === undefined) return '>';
  return right === undefined ? '<' : '|';
};

/** Pairs removed lines with the lines that replaced them. */
const pairLines = (lines: readonly string[]): readonly LinePair[] => {
  const pairs: LinePair[] = [];
  let removedLines: string[] = [];
  let addedLines: string[] = [];
  const flush = (): void => {
    for (let index = 0; index < Math.max(removedLines.length, addedLines.length); index++) {
      const left = removedLines[index];
      const right = addedLines[index];
      pairs.push({ left: left ?? '', mark: changeMark(left, right), right: right ?? '' });
    }
    removedLines = [];
    addedLines = [];
  };
  for (const line of lines) {
    const text = line.slice(1);
    if (line.startsWith('-')) removedLines.push(text);
    else if (line.startsWith('+')) addedLines.push(text);
    else if (line.startsWith(' ')) {
      flush();
      pairs.push({ left: text, mark: ' ', right: text });
    }
  }
  flush();
  return pairs;
};

/**
 * Returns a function that renders one side-by-side row. Long lines are wrapped rather than truncated, so that no
 * difference is hidden.
 */
const createRowRenderer =
  (width: number) =>
  (left: string, mark: string, right: string): readonly string[] => {
    const leftLines = wrapToWidth(left, width);
    const rightLines = wrapToWidth(right, width);
    return Array.from({ length: Math.max(leftLines.length, rightLines.length) }, (_, index) =>
      `${padEnd(leftLines[index] ?? '', width)} ${mark} ${rightLines[index] ?? ''}`.trimEnd(),
    );
  };

const wrapToWidth = (text: string, width: number): readonly string[] => {
  const lines = [''];
  let columns = 0;
  for (const character of plain(text.replaceAll('\t', tabSpaces))) {
    const characterWidth = displayWidth(character);
    if (columns + characterWidth > width) {
      lines.push('');
      columns = 0;
    }
    lines.push(`${lines.pop()}${character}`);
    columns += characterWidth;
  }
  return lines;
};
