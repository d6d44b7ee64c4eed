/**
 * A tolerant parser for ESP32 lines that were re-saved by a spreadsheet, a script or an editor, with different
 * separators, quoted cells, decimals or multi-line lists. `esp32Columns.ts` determines the column layout, and
 * `esp32.ts` has the fast path for the native format.
 */
import Papa from 'papaparse';

export const markerPattern = /csi_data/i;

/** A line split into cells. The list of numbers is one cell, whatever separates its numbers. */
export interface Esp32Row {
  readonly cells: readonly string[];
  /** Index of the cell with `CSI_DATA`; −1 if there is none. */
  readonly markerIndex: number;
  /** Index of the cell that holds the list of CSI values, or −1 if there is none. */
  readonly listIndex: number;
}

const separators = [',', ';', '\t', '|'];

/** Returns the most frequent separator outside the number list. */
const detectSeparator = (text: string): string => {
  const columns = text.replace(/\[[^\]]*\]?/, '');
  const counts = separators.map((separator) => columns.split(separator).length);
  return separators[counts.indexOf(Math.max(...counts))] ?? ',';
};

export const splitCells = (text: string): readonly string[] => {
  const { data } = Papa.parse<readonly string[]>(text.trim(), { delimiter: detectSeparator(text) });
  const cells = data.flat().map((cell) => cell.replace(/^[\s\uFEFF]+|\s+$/g, ''));
  // A spreadsheet may have put a whole line into one cell, in which case that cell is split again.
  const isSingleCell = cells.length === 1 && cells[0] !== text.trim();
  const nestedLineIndex = isSingleCell ? 0 : cells.findIndex((cell) => /csi_data\W?[,;\t|]/i.test(cell));
  return nestedLineIndex < 0
    ? cells
    : [
        ...cells.slice(0, nestedLineIndex),
        ...splitCells(cells[nestedLineIndex] ?? ''),
        ...cells.slice(nestedLineIndex + 1),
      ];
};

const base64Pattern = /^[A-Za-z0-9+/]{64,}={0,2}$/;
/** A list encoded as hex, with two digits per 8-bit number. */
const hexPattern = /^(?:[0-9a-f]{2}){64,}$/i;
const isNumberList = (cell: string): boolean =>
  /^\[+\s*(?:-?[\d.]+(?:e[+-]?\d+)?\s*(?:[\s,;|\]]|$)|$)/i.test(cell) ||
  base64Pattern.test(cell) ||
  /^(-?\d+[\s,]+){16}/.test(cell);

/** Matches complex literals such as `(25+4j)` and `25.-4.j`. */
const complexNumberPattern = /\(?(-?[\d.]+)(?:\+|(?=-))(-?[\d.]+)[ij]\)?/g;
const nonSquareBracketListPattern = /[({]((?:\s*-?[\d.]+\s*[\s,;|]){16}[^\])}]*)[)}]/;

/** Patterns for Python representations of numbers, such as `'12'`, `np.int8(12)` and `[12, 4], [11, 8]`. */
const wrappedNumberPattern = /(?:'|np\.int\d+\()(-?\d+)(?:'|\))/g;
const pairSeparatorPattern = /(\d)\s*\]\s*,\s*\[/g;

/**
 * Normalises a list saved by a script to the native format: integers in square brackets, with the imaginary part first.
 */
const normaliseList = (text: string): string =>
  text
    .replace(wrappedNumberPattern, '$1')
    .replace(pairSeparatorPattern, '$1,')
    .replace(complexNumberPattern, '$2,$1')
    .replace(nonSquareBracketListPattern, '[$1]');

export const splitRow = (text: string): Esp32Row => {
  const cells = splitCells(normaliseList(text));
  const listIndex = cells.findIndex(isNumberList);
  // An unquoted list has been split into one cell per number, so rejoin the cells up to the closing bracket.
  const end = cells[listIndex]?.startsWith('[')
    ? cells.findIndex((cell, index) => index >= listIndex && cell.includes(']'))
    : -1;
  const joinedCells =
    end < 0
      ? cells
      : [...cells.slice(0, listIndex), cells.slice(listIndex, end + 1).join(' '), ...cells.slice(end + 1)];
  return { cells: joinedCells, markerIndex: joinedCells.findIndex((cell) => /^csi_data$/i.test(cell)), listIndex };
};

/** Joins numbers that are spread over separate cells into one list cell. */
export const joinNumberCells = (
  { cells, markerIndex }: Esp32Row,
  { list: listIndex, length }: { readonly list: number; readonly length: number },
): Esp32Row => ({
  cells: [
    ...cells.slice(0, listIndex),
    `[${cells.slice(listIndex, listIndex + length).join(' ')}]`,
    ...cells.slice(listIndex + length),
  ],
  markerIndex,
  listIndex,
});

/** Matches thousands separators: `1.000.000`, `1,000,000`, spaces and apostrophes. */
const thousandsPattern = /^-?\d{1,3}(?:([., '])\d{3})(?:\1\d{3})*$/;

/**
 * Parses a number in any common locale.
 * @param hasDecimals whether integers in this line are written with decimals, so that `1.000` means 1 rather than 1000
 */
export const parseLocaleNumber = (cell: string | undefined, hasDecimals: boolean): number | undefined => {
  const text = (cell ?? '')
    .normalize('NFKC')
    .replace(/[\u2212\u2013]/g, '-')
    .replace(/^['+]/, '')
    // Accounting formats write −5 as `(5)` or `5-`.
    .replace(/^\((.+)\)$|^([\d.,]+)-$/, '-$1$2');
  const hasThousandsSeparators =
    thousandsPattern.test(text) && (!hasDecimals || text.replace(/\d/g, '').replace('-', '').length > 1);
  const normalisedText = hasThousandsSeparators ? text.replace(/[^\d-]/g, '') : text.replace(',', '.');
  return /^-?(\d+\.?\d*|\.\d+)(e[+-]?\d+)?$/i.test(normalisedText) ? Number(normalisedText) : undefined;
};

/** The numbers of a list, or `undefined` if one is damaged. */
export const parseNumberList = (list: string): Float64Array | undefined => {
  if (hexPattern.test(list)) return Float64Array.from(new Int8Array(Buffer.from(list, 'hex')));
  if (base64Pattern.test(list)) return Float64Array.from(new Int8Array(Buffer.from(list, 'base64')));
  if (list.startsWith('[') !== list.includes(']')) return undefined;
  const numbers = (list.replace(/^\[+/, '').split(']', 1)[0] ?? '').split(/[\s,;|]+/).filter((text) => text !== '');
  const values = numbers.map((text) => parseLocaleNumber(text, true) ?? Number.NaN);
  return values.some(Number.isNaN) ? undefined : Float64Array.from(values);
};

/** Returns the cells that hold fractional numbers, such as the amplitudes in a table. */
export const parseFractionalCells = (cells: readonly string[]): readonly number[] =>
  cells.filter((cell) => /^\d+[.,]\d*[1-9]\d*$/.test(cell)).map((cell) => parseLocaleNumber(cell, true) ?? 0);

const timePatterns = [
  /\d{4}[-/.]\d{1,2}[-/.]\d{1,2}[ T,;]\d{1,2}:\d{2}(?::\d{2}(?:[.,]\d+)?)?(?: ?[AP]M)?(?:Z| ?[+-]\d{2}:?\d{2})?/i,
  /\d{1,2}[-/. ](?:\d{1,2}|[a-z]{3,9})[-/. ]\d{2,4},? \d{1,2}:\d{2}(?::\d{2}(?:[.,]\d+)?)?(?: ?[AP]M)?/i,
  /(?<![\d.:])1\d{9}(?:\d{3}|\d{6}|\d{9})?(?:[.,]\d+)?(?![\d:])/,
  /(?<![\d:])\d{1,2}:\d{2}:\d{2}(?:[.,]\d+)?(?![\d:])/,
];

/**
 * Returns the PC timestamp if a script wrote one into the device clock column, which normally holds whole microseconds
 * since boot.
 */
export const parseClockColumnTimestamp = (cell: string | undefined): string | undefined =>
  cell !== undefined && (/\D/.test(cell.replace(/^-/, '')) || cell.length > 12)
    ? parseLeadingTimestamp(cell)
    : undefined;

/** Returns the first PC timestamp in the text, verbatim. */
export const findTimestampInText = (text: string): string | undefined => {
  for (const pattern of timePatterns) {
    const [timestamp] = pattern.exec(text) ?? [];
    if (timestamp !== undefined) return timestamp;
  }
  return undefined;
};

/** Returns the first PC timestamp in some cells. The date and the time may be in separate cells, in any order. */
export const findTimestampInCells = (cells: readonly string[]): string | undefined => {
  const date = cells.find((cell) => /^\d{1,4}[-/. ](?:\d{1,2}|[a-z]{3,9})[-/. ]\d{1,4}$/i.test(cell));
  const time = cells.find((cell) => /^\d{1,2}:\d{2}/.test(cell));
  const dateAndTime = date === undefined || time === undefined ? undefined : findTimestampInText(`${date} ${time}`);
  return dateAndTime ?? findTimestampInText(cells.join(' | '));
};

/**
 * Returns the timestamp at the start of a cell, if any. Later digits are ignored, so that the decimals of
 * `1,1400000000000001` are not mistaken for a Unix time.
 */
export const parseLeadingTimestamp = (cell = ''): string | undefined => {
  const timestamp = findTimestampInText(cell);
  return timestamp !== undefined && cell.trimStart().startsWith(timestamp) ? timestamp : undefined;
};
