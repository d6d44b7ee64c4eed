/** Text in statechart diagrams: wording of transitions, width measurement and line wrapping. */
import { groupBy } from '../../protocol/groupBy.ts';
import { letters, widths } from './letters.ts';
import type { Transition } from './statechart.ts';

/** The font size, in pixels, and the weight of each text style. The colours are in `chartSvg.ts`. */
export const textStyles = {
  machine: { size: 14, weight: 600 },
  state: { size: 13, weight: 600 },
  event: { size: 12, weight: 500 },
  delay: { size: 12, weight: 500 },
  error: { size: 12, weight: 500 },
  /** The style for the guard of an eventless transition. */
  condition: { size: 12, weight: 500 },
  target: { size: 12, weight: 500 },
  plain: { size: 12, weight: 400 },
} as const;
export type TextStyle = keyof typeof textStyles;

/** The smallest font size that is comfortable to read on screen, in pixels. */
const legibleFontSize = 11.1;
/** A diagram never opens at a smaller scale, so that its smallest text is legible. */
export const legibleScale = legibleFontSize / Math.min(...Object.values(textStyles).map(({ size }) => size));

interface TextRun {
  readonly text: string;
  readonly tone: TextStyle;
}
/** Text runs that must not be split across lines. */
export type Word = readonly TextRun[];
export type Line = readonly TextRun[];

/** The distance between two baselines, in pixels. */
export const lineHeight = 15;

export const textRun = (text: string, tone: TextStyle = 'plain'): TextRun => ({
  text: text.length > lengthMax ? `${text.slice(0, lengthMax - 1)}…` : text,
  tone,
});

// ── Transition labels ───────────────────────────────────────────────────────

/** A part of a label, such as `A, B [isReady]`: the transitions that share a guard condition. */
interface LabelClause {
  readonly transitions: readonly Transition[];
  readonly condition: string | undefined;
}

/**
 * Groups transitions that have the same target into phrases. The guards of one event are joined as `a or b`, or omitted
 * if the event always leads to this target. `stateTransitions` holds every transition of the source state.
 */
export const groupIntoClauses = (
  transitions: readonly Transition[],
  stateTransitions: readonly Transition[],
): readonly LabelClause[] => {
  const triggerConditions = listGroups(transitions, triggerKeyOf).map((branches) => {
    const [first] = branches;
    const coversAllBranches =
      stateTransitions.filter((transition) => isSameTrigger(transition, first)).length === branches.length;
    const conditions = new Set(branches.map(conditionOf).filter((condition) => condition !== undefined));
    const isUnconditional = coversAllBranches && branches.some(({ guard }) => guard === undefined);
    return { first, condition: isUnconditional ? undefined : [...conditions].join(' or ') || undefined };
  });
  return listGroups(triggerConditions, ({ condition }) => condition ?? '').map((group) => ({
    transitions: group.map(({ first }) => first),
    condition: group[0].condition,
  }));
};

const triggerKeyOf = ({ kind, event }: Transition): string => `${kind} ${event}`;
const isSameTrigger = (a: Transition, b: Transition): boolean => triggerKeyOf(a) === triggerKeyOf(b);

const conditionOf = ({ guard, isElse }: Transition): string | undefined => guard ?? (isElse ? 'else' : undefined);

/** Lists the groups of items with the same key, in order of first appearance. */
export const listGroups = <T>(items: readonly T[], keyOf: (item: T) => string) => [...groupBy(items, keyOf).values()];

export const clauseWords = ({ transitions, condition }: LabelClause): readonly Word[] => {
  const triggers = transitions.map(triggerTextRun).filter((trigger) => trigger !== undefined);
  if (condition !== undefined) {
    // A compound guard may wrap before each operator.
    const guard = `[${condition}]`
      .split(/ (?=(?:or|and) )/)
      .map((part) => [textRun(part, triggers.length === 0 ? 'condition' : 'plain')]);
    return [...withCommas(triggers.map((trigger) => [trigger])), ...guard];
  }
  const isAlways = transitions.some(({ kind }) => kind === 'always');
  return withCommas([...triggers.map((trigger) => [trigger]), ...(isAlways ? [[textRun('always')]] : [])]);
};

export const triggerTextRun = ({ kind, text }: Transition): TextRun | undefined => {
  if (kind === 'event') return textRun(text, 'event');
  if (kind === 'after') return textRun(`after ${text}`, 'delay');
  if (kind === 'always' || kind === 'history') return undefined;
  return textRun(`${kind} ${text}`.trim(), kind === 'error' ? 'error' : 'event');
};

/** Appends a comma to every word except the last. */
export const withCommas = (words: readonly Word[]): readonly Word[] =>
  words.map((word, i) => (i < words.length - 1 ? [...word, textRun(',')] : word));

// ── Measuring and wrapping ──────────────────────────────────────────────────

/** A safety factor for kerning and rounding in the font renderer. */
const widthSafetyFactor = 1.03;
/** Estimated widths, in em, of unmeasured letters and of square glyphs such as CJK characters and emoji. */
const letterWidthEm = 0.66;
const squareGlyphWidthEm = 1.05;
/** Maximum text length. Longer text is truncated, so that one label cannot widen the whole diagram. */
const lengthMax = 72;

const parseWidthTable = (row: string): ReadonlyMap<string, number> => {
  const measuredWidths = row.split(' ').map(Number);
  return new Map([...letters].map((letter, i) => [letter, (measuredWidths[i] ?? 0) / 1_000]));
};
const widthTables = {
  400: parseWidthTable(widths[400]),
  500: parseWidthTable(widths[500]),
  600: parseWidthTable(widths[600]),
};

const estimateLetterWidth = (letter: string): number => {
  const isZeroWidth = /\p{Mark}|\p{Format}/u.test(letter);
  if (isZeroWidth) return 0;
  const isAlphabetic = /(?!\p{Lo})\p{L}|\p{Script=Arabic}|\p{Script=Hebrew}/u.test(letter);
  return isAlphabetic ? letterWidthEm : squareGlyphWidthEm;
};

const runWidth = ({ text, tone }: TextRun): number => {
  const { size, weight } = textStyles[tone];
  const table = widthTables[weight];
  return [...text].reduce((sum, letter) => sum + (table.get(letter) ?? estimateLetterWidth(letter)), 0) * size;
};

/** Returns the rendered width of a line, in pixels. */
export const drawnWidth = (line: Line): number => line.reduce((sum, run) => sum + runWidth(run), 0);

/** Returns the width to reserve for a line, in pixels. */
export const widthOf = (line: Line): number => drawnWidth(line) * widthSafetyFactor;

/** Whether every character of the line has a measured width rather than an estimate. */
export const isMeasured = (line: Line): boolean =>
  line.every(({ text }) => [...text].every((letter) => widthTables[400].has(letter)));

/**
 * Wraps words at `widthMax` pixels, then balances the lines by reducing the width while the line count is unchanged.
 */
export const wrapWords = (words: readonly Word[], widthMax: number, indent = 0): readonly Line[] => {
  const step = 8;
  let lines = wrapAt(words, widthMax, indent);
  for (let trialWidth = widthMax - step; lines.length > 1 && trialWidth > 0; trialWidth -= step) {
    const next = wrapAt(words, trialWidth, indent);
    if (next.length > lines.length || next.some((line) => widthOf(line) > trialWidth)) break;
    lines = next;
  }
  return lines;
};

const space = textRun(' ');

const wrapAt = (words: readonly Word[], widthMax: number, indent: number): readonly Line[] => {
  const lines: TextRun[][] = [];
  let width = 0;
  for (const word of words) {
    const line = lines.at(-1);
    const addedWidth = widthOf([space, ...word]);
    if (line !== undefined && width + addedWidth <= widthMax) {
      line.push(space, ...word);
      width += addedWidth;
    } else {
      width = widthOf(word) + (lines.length === 0 ? 0 : indent);
      lines.push([...word]);
    }
  }
  return lines;
};
