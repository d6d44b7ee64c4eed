/**
 * Measures, truncates and wraps text by its width on a terminal. string-width, wrap-ansi and cli-truncate are not used,
 * because loading them takes 85 ms of CPU time, which would add a third to the start of `isochron ps`.
 *
 * `Output`, screens and tables escape control characters, but they cannot distinguish line breaks in user text from
 * intended ones. Call `plain` on user text before measuring it or joining it into lines.
 */
export { plain } from '../../protocol/text.ts';

// biome-ignore lint/suspicious/noControlCharactersInRegex: the escape character is what is looked for
const colourCodePattern = /(\u001b\[[0-9;]*m)/g;

/** East Asian wide characters and emoji occupy two columns. */
const wideCharacterPattern =
  /[\u1100-\u115f\u2e80-\ua4cf\uac00-\ud7a3\uf900-\ufaff\ufe30-\ufe6f\uff00-\uff60\uffe0-\uffe6\p{Emoji_Presentation}]/u;

const zeroWidthPattern = /[\p{Mark}\u200b-\u200d\ufeff]/u;

const ellipsis = '…';

export const withoutColours = (text: string): string => text.replace(colourCodePattern, '');

const characterWidth = (character: string): number => {
  if (zeroWidthPattern.test(character)) return 0;
  return wideCharacterPattern.test(character) ? 2 : 1;
};

const asciiPattern = /^[\x20-\x7e]*$/;

/** Returns the number of terminal columns that `text` occupies, ignoring colour codes. */
export const displayWidth = (text: string): number => {
  if (asciiPattern.test(text)) return text.length;
  let columns = 0;
  for (const character of withoutColours(text)) columns += characterWidth(character);
  return columns;
};

/** Truncates `text` to `width` columns with a trailing `…`. Colours are preserved and reset at the end. */
export const clip = (text: string, width: number): string => {
  if (displayWidth(text) <= width) return text;
  if (width <= 0) return '';
  let clippedText = '';
  let columns = 0;
  for (const part of text.split(colourCodePattern)) {
    if (part.startsWith('\u001b[')) {
      clippedText += part;
      continue;
    }
    for (const character of part) {
      const nextWidth = columns + characterWidth(character);
      if (nextWidth > width - 1) return `${clippedText}${ellipsis}${text.includes('\u001b[') ? '\u001b[0m' : ''}`;
      clippedText += character;
      columns = nextWidth;
    }
  }
  return clippedText;
};

/** Wraps `text` between words into lines of at most `width` columns; a longer word gets a line of its own. */
export const wrap = (text: string, width: number): readonly string[] => {
  const lines: string[] = [];
  let line = '';
  for (const word of text.split(' ')) {
    const candidate = line === '' ? word : `${line} ${word}`;
    if (line === '' || displayWidth(candidate) <= width) {
      line = candidate;
      continue;
    }
    lines.push(line);
    line = word;
  }
  return [...lines, line];
};

/** Text is never wrapped to less than this width. The terminal wraps it instead. */
export const wrapWidthMin = 24;

/** Wraps `text` with a hanging indent. The continuation prefix may be wider than the prefix of the first line. */
export const wrapHanging = (
  text: string,
  width: number,
  firstPrefix: string,
  continuationPrefix: string,
): readonly string[] =>
  wrap(text, Math.max(wrapWidthMin, width - displayWidth(continuationPrefix))).map(
    (line, i) => `${i === 0 ? firstPrefix : continuationPrefix}${line}`,
  );

export const padEnd = (text: string, width: number): string =>
  text + ' '.repeat(Math.max(0, width - displayWidth(text)));

export const padStart = (text: string, width: number): string =>
  ' '.repeat(Math.max(0, width - displayWidth(text))) + text;

/** Formats a table value, using `-` for a missing one. */
export const orDash = (value: string | number | null | undefined): string =>
  value === null || value === undefined ? '-' : String(value);

// ── Numbers ─────────────────────────────────────────────────────────────────

/** Formats a count with its noun, such as `1 device` or `2 validators`. */
export const formatCount = (amount: number, noun: string): string => `${amount} ${noun}${amount === 1 ? '' : 's'}`;

/** Formats a size such as `850 B`, `12 KB` or `3.4 MB`, in powers of 1,000 as file managers do. */
export const bytesText = (bytes: number): string => {
  const units = ['B', 'KB', 'MB', 'GB', 'TB'];
  const power = Math.min(units.length - 1, Math.floor(Math.log10(Math.max(1, bytes)) / 3));
  const size = bytes / 1_000 ** power;
  return `${power > 0 && size < 10 ? size.toFixed(1) : Math.round(size)} ${units[power]}`;
};

const partialBlocks = ['', '▏', '▎', '▍', '▌', '▋', '▊', '▉'] as const;

const fullBlock = '█';
const emptyBlock = '░';

/** Renders a progress bar. `fraction` is clamped to the range 0 to 1. */
export const progressBar = (fraction: number, width: number): string => {
  const filledEighths = Math.round(Math.min(1, Math.max(0, fraction)) * width * 8);
  const fullBlocks = Math.floor(filledEighths / 8);
  const partialBlock = partialBlocks[filledEighths % 8] ?? '';
  return (
    fullBlock.repeat(fullBlocks) + partialBlock + emptyBlock.repeat(width - fullBlocks - (partialBlock === '' ? 0 : 1))
  );
};
