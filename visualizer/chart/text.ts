/** Text of the drawing: what it says of transitions, how wide that is, and how it breaks into lines. */
import { letters, widths } from './letters.ts';
import type { Transition } from './statechart.ts';

/** Size and weight of each tone, px. Colours are in `chartSvg.ts`. */
export const tones = {
  machine: [15, 600],
  state: [14, 600],
  event: [13, 500],
  delay: [13, 500],
  error: [13, 500],
  /** The guard of a transition without event. */
  condition: [13, 500],
  target: [12, 500],
  plain: [12, 400],
} as const;
export type Tone = keyof typeof tones;

interface Run {
  readonly text: string;
  readonly tone: Tone;
}
/** Runs that stay on one line. */
export type Word = readonly Run[];
export type Line = readonly Run[];

/** Distance between the baselines of two lines, px. */
export const lineHeight = 17;

export const textRun = (text: string, tone: Tone = 'plain'): Run => ({
  text: text.length > lengthMax ? `${text.slice(0, lengthMax - 1)}…` : text,
  tone,
});

// ── What is said of transitions ──────────────────────────────────────────────

/** Transitions on the same condition. */
interface Phrase {
  readonly transitions: readonly Transition[];
  readonly condition: string | undefined;
}

/**
 * The phrases of transitions that lead the same way. Branches of one event are joined: `a or b`, or no condition if the
 * event leads there in any case. `all` are the transitions of the state.
 */
export const phrasesOf = (transitions: readonly Transition[], all: readonly Transition[]): readonly Phrase[] => {
  const joined = groupBy(transitions, triggerOf).map((branches) => {
    const [first] = branches;
    const isAll = all.filter((one) => isSameTrigger(one, first)).length === branches.length;
    const conditions = new Set(branches.map(conditionOf).filter((one) => one !== undefined));
    const isInAnyCase = isAll && branches.some(({ guard }) => guard === undefined);
    return { first, condition: isInAnyCase ? undefined : [...conditions].join(' or ') || undefined };
  });
  return groupBy(joined, ({ condition }) => condition ?? '').map((group) => ({
    transitions: group.map(({ first }) => first),
    condition: group[0].condition,
  }));
};

const triggerOf = ({ kind, event }: Transition): string => `${kind} ${event}`;
const isSameTrigger = (a: Transition, b: Transition): boolean => triggerOf(a) === triggerOf(b);

const conditionOf = ({ guard, isElse }: Transition): string | undefined => guard ?? (isElse ? 'else' : undefined);

/** Groups in the order of their first members. */
export const groupBy = <T>(items: readonly T[], keyOf: (item: T) => string): readonly (readonly [T, ...T[]])[] => {
  const groups = new Map<string, [T, ...T[]]>();
  for (const item of items) {
    const group = groups.get(keyOf(item));
    if (group === undefined) groups.set(keyOf(item), [item]);
    else group.push(item);
  }
  return [...groups.values()];
};

export const phraseWords = ({ transitions, condition }: Phrase): readonly Word[] => {
  const triggers = transitions.map(triggerRun).filter((one) => one !== undefined);
  if (condition !== undefined) {
    const guard = textRun(`[${condition}]`, triggers.length === 0 ? 'condition' : 'plain');
    return [...withCommas(triggers.map((one) => [one])), [guard]];
  }
  const isAlways = transitions.some(({ kind }) => kind === 'always');
  return withCommas([...triggers.map((one) => [one]), ...(isAlways ? [[textRun('always')]] : [])]);
};

const triggerRun = ({ kind, text }: Transition): Run | undefined => {
  if (kind === 'event') return textRun(text, 'event');
  if (kind === 'after') return textRun(`after ${text}`, 'delay');
  if (kind === 'always' || kind === 'history') return undefined;
  return textRun(`${kind} ${text}`.trim(), kind === 'error' ? 'error' : 'event');
};

/** Puts a comma after all words but the last. */
export const withCommas = (words: readonly Word[]): readonly Word[] =>
  words.map((word, i) => (i < words.length - 1 ? [...word, textRun(',')] : word));

/** `/ a, b` */
export const actionWords = (actions: readonly string[]): readonly Word[] =>
  withCommas(actions.map((action, i) => [textRun(`${i === 0 ? '/ ' : ''}${action}`)]));

// ── Widths and lines ─────────────────────────────────────────────────────────

/** Fonts round their widths and draw pairs of letters closer or wider. */
const slack = 1.03;
/** Letters of other alphabets; other signs, such as Chinese ones and emoji, are as wide as high. */
const letterWidthEm = 0.66;
const signWidth = 1.05;
/** Longer texts end in an ellipsis: one text must not widen the whole drawing. */
const lengthMax = 72;

const tableOf = (row: string): ReadonlyMap<string, number> => {
  const known = row.split(' ').map(Number);
  return new Map([...letters].map((letter, i) => [letter, (known[i] ?? 0) / 1_000]));
};
const tables = { 400: tableOf(widths[400]), 500: tableOf(widths[500]), 600: tableOf(widths[600]) };

const letterWidth = (letter: string): number =>
  /\p{Mark}|\p{Format}/u.test(letter)
    ? 0
    : /(?!\p{Lo})\p{L}|\p{Script=Arabic}|\p{Script=Hebrew}/u.test(letter)
      ? letterWidthEm
      : signWidth;

const runWidth = ({ text, tone }: Run): number => {
  const [size, weight] = tones[tone];
  const table = tables[weight];
  return [...text].reduce((sum, letter) => sum + (table.get(letter) ?? letterWidth(letter)), 0) * size;
};

/** Width of a line as it is drawn, px. */
export const drawnWidth = (line: Line): number => line.reduce((sum, one) => sum + runWidth(one), 0);

/** Space that a line needs, px. */
export const widthOf = (line: Line): number => drawnWidth(line) * slack;

/** Whether all widths are known exactly, not estimated. */
export const isMeasured = (line: Line): boolean =>
  line.every(({ text }) => [...text].every((one) => tables[400].has(one)));

/** Breaks words into lines of at most `max` px, then as narrow as the same number of lines allows. */
export const wrapWords = (words: readonly Word[], max: number, indent = 0): readonly Line[] => {
  const step = 8;
  let lines = broken(words, max, indent);
  for (let narrower = max - step; lines.length > 1 && narrower > 0; narrower -= step) {
    const next = broken(words, narrower, indent);
    if (next.length > lines.length || next.some((line) => widthOf(line) > narrower)) break;
    lines = next;
  }
  return lines;
};

const space = textRun(' ');

const broken = (words: readonly Word[], max: number, indent: number): readonly Line[] => {
  const lines: Run[][] = [];
  let width = 0;
  for (const word of words) {
    const line = lines.at(-1);
    const added = widthOf([space, ...word]);
    if (line !== undefined && width + added <= max) {
      line.push(space, ...word);
      width += added;
    } else {
      width = widthOf(word) + (lines.length === 0 ? 0 : indent);
      lines.push([...word]);
    }
  }
  return lines;
};
