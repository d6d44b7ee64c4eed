/** Removes stack traces from the errors and events in table cells, and formats them for display below a table. */
import { toSingleLine } from '../../protocol/text.ts';
import type { Paint } from '../output.ts';
import { displayWidth, plain } from './text.ts';

const stackFramePattern = /\n[ \t]+at [^\n]*/g;

/** Returns an error message on one line. A message includes a trace if it quotes another error or a process's output. */
export const withoutStackTrace = (message: string): string => toSingleLine(message.replace(stackFramePattern, ''));

export const stackLines = (stack: string, indent: string): readonly string[] =>
  stack.split('\n').map((line) => indent + plain(line));

/** Breaks a line at any character, because a file path has no spaces and must not be cut off. */
const breakLine = (line: string, width: number): readonly string[] => {
  const lines = [''];
  for (const character of line) {
    const last = lines.pop() ?? '';
    lines.push(...(displayWidth(last + character) <= width ? [last + character] : [last, `      ${character}`]));
  }
  return lines;
};

/** The number of dead letters that are named above their stack. */
const labelsMax = 5;

/** Lists each distinct stack once, below the labels of the dead letters that have it. */
export const distinctStackLines = <Letter extends { readonly stack?: string | undefined }>(
  letters: readonly Letter[],
  labelOf: (letter: Letter) => string,
  paint: Paint,
  width = Number.POSITIVE_INFINITY,
): readonly string[] => {
  const labelsByStack = new Map<string, Set<string>>();
  for (const letter of letters)
    if (letter.stack !== undefined)
      labelsByStack.set(letter.stack, (labelsByStack.get(letter.stack) ?? new Set<string>()).add(labelOf(letter)));
  return [...labelsByStack].flatMap(([stack, labels]) => {
    const omittedText = labels.size > labelsMax ? ` and ${labels.size - labelsMax} more` : '';
    const heading = `Error of ${[...labels].slice(0, labelsMax).join(', ')}${omittedText}:`;
    return ['', paint('bold', plain(heading)), ...stackLines(stack, '  ').flatMap((line) => breakLine(line, width))];
  });
};

/** Formats an event as JSON. The event for a failed task contains the error. */
export const eventJson = (event: unknown): string =>
  JSON.stringify(event, (name, value: unknown) => {
    if (typeof value !== 'string') return value;
    const text = value.replace(stackFramePattern, '');
    return name === 'stack' && text !== value ? undefined : text;
  }) ?? '';
