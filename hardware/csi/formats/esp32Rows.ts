/**
 * A tolerant parser for ESP32 lines that were re-saved by a spreadsheet, a script or an editor, with different
 * separators, quoted cells, decimals or multi-line lists. It also determines the column layout, from the tool and chip
 * or from the file's header row. `esp32.ts` has the fast path for the native format.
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

const splitCells = (text: string): readonly string[] => {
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
const otherBracketsPattern = /[({]((?:\s*-?[\d.]+\s*[\s,;|]){16}[^\])}]*)[)}]/;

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
    .replace(otherBracketsPattern, '[$1]');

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
export const pcTimeInClockColumn = (cell: string | undefined): string | undefined =>
  cell !== undefined && (/\D/.test(cell.replace(/^-/, '')) || cell.length > 12) ? leadingPcTime(cell) : undefined;

/** Returns the first PC timestamp in the text, verbatim. */
export const findPcTime = (text: string): string | undefined => {
  for (const pattern of timePatterns) {
    const [timestamp] = pattern.exec(text) ?? [];
    if (timestamp !== undefined) return timestamp;
  }
  return undefined;
};

/**
 * Returns a timestamp only if the cell starts with it. For example, `1,1400000000000001` is seconds since boot, not a
 * Unix time in 2014.
 */
export const leadingPcTime = (cell = ''): string | undefined => {
  const timestamp = findPcTime(cell);
  return timestamp !== undefined && cell.trimStart().startsWith(timestamp) ? timestamp : undefined;
};

// ── Columns ──────────────────────────────────────────────────────────────────

const radioColumns =
  'rssi,rate,sig_mode,mcs,bandwidth,smoothing,not_sounding,aggregation,stbc,fec_coding,sgi,noise_floor,ampdu_cnt,channel,secondary_channel,local_timestamp,ant,sig_len,rx_state';

/**
 * Column layouts of ESP32-CSI-Tool, esp-csi, esp-csi's radar tool, and the ESP32-C5 and -C6. Each has a different
 * number of columns.
 */
const layouts: readonly (readonly string[])[] = [
  `type,role,mac,${radioColumns},real_time_set,real_timestamp,len`,
  `type,id,mac,${radioColumns},len,first_word`,
  `type,seq,timestamp,target_seq,target,mac,${radioColumns},len,first_word`,
  `type,seq,timestamp,target_seq,target,mac,${radioColumns},agc_gain,fft_gain,len,first_word`,
  'type,seq,mac,rssi,rate,noise_floor,fft_gain,agc_gain,channel,local_timestamp,sig_len,rx_state,len,first_word',
  'type,seq,mac,rssi,rate,noise_floor,channel,local_timestamp,sig_len,rx_state,len,first_word',
].map((columns) => columns.split(','));

/** Index of each column, counted from the one with `CSI_DATA`; −1 if there is none. */
export interface ColumnIndices {
  readonly mac: number;
  readonly rssi: number;
  readonly noise: number;
  readonly channel: number;
  readonly secondary: number;
  readonly bandwidth: number;
  /** Only chips up to Wi-Fi 4 report the signal mode. */
  readonly signalMode: number;
  readonly time: number;
  readonly length: number;
  /**
   * The PC timestamp in files from esp-csi's radar tool. With ESP32-CSI-Tool it is the time set on the chip, or
   * otherwise the time since boot.
   */
  readonly pcTime: number;
  /** Numeric columns for display. */
  readonly details: readonly { readonly column: number; readonly name: string }[];
}

const detailColumns = ['rate', 'sig_mode', 'mcs', 'stbc', 'ant', 'agc_gain', 'fft_gain', 'first_word', 'len'];

const indexColumns = (names: readonly string[]): ColumnIndices => ({
  mac: names.indexOf('mac'),
  rssi: names.indexOf('rssi'),
  noise: names.indexOf('noise_floor'),
  channel: names.indexOf('channel'),
  secondary: names.indexOf('secondary_channel'),
  bandwidth: names.indexOf('bandwidth'),
  signalMode: names.indexOf('sig_mode'),
  time: names.indexOf('local_timestamp'),
  length: names.indexOf('len'),
  pcTime: Math.max(names.indexOf('timestamp'), names.indexOf('real_timestamp')),
  details: names.flatMap((name, column) => (detailColumns.includes(name) ? [{ column, name }] : [])),
});

const layoutsByLength = new Map(layouts.map((names) => [names.length, { names, columns: indexColumns(names) }]));
const knownColumnNames = new Set(layouts.flat());

/** Aliases that tools and users give to the standard columns. */
const columnAliases: Readonly<Record<string, string>> = {
  mac_address: 'mac',
  source_mac: 'mac',
  src_mac: 'mac',
  sender: 'mac',
  address: 'mac',
  signal: 'rssi',
  noise: 'noise_floor',
  cwb: 'bandwidth',
  channel_primary: 'channel',
  primary_channel: 'channel',
  channel_secondary: 'secondary_channel',
  secondary: 'secondary_channel',
  device_time: 'local_timestamp',
  timestamp_us: 'local_timestamp',
  time_us: 'local_timestamp',
  radio_time_us: 'local_timestamp',
  device_timestamp: 'local_timestamp',
  esp_timestamp: 'local_timestamp',
  length: 'len',
  data_length: 'len',
  data_len: 'len',
  csi_len: 'len',
  csi_length: 'len',
  first_word_invalid: 'first_word',
};
const csiColumnNames: readonly string[] = [
  'csi_data',
  'data',
  'csi',
  'csi_raw',
  'csi_raw_data',
  'raw_data',
  'csi_values',
];

/** Normalises a column title, for example `RSSI (dBm)` to `rssi`. */
const normaliseTitle = (title: string): string => {
  const columnName = title
    .toLowerCase()
    .replace(/[([].*$/, '')
    .replace(/[^\p{L}\p{N}]+/gu, '_')
    .replace(/^_+|_+$/g, '');
  return columnAliases[columnName] ?? columnName;
};

/** A header must name one of these columns, which distinguish an ESP32 table from other tables with a list. */
const essentialColumns: readonly string[] = ['mac', 'rssi'];

/** Whether a line is the header of a table with a column of CSI lists, but without any of the essential columns. */
export const lacksEssentialColumns = (line: string): boolean => {
  const names = splitCells(line).map(normaliseTitle);
  return names.some((name) => csiColumnNames.includes(name)) && !names.some((name) => essentialColumns.includes(name));
};

/** The column layout of a line. */
export interface ColumnLayout {
  readonly columns: ColumnIndices;
  /** Index of the first column. */
  readonly start: number;
}

/**
 * Determines the layout of a line from its column count, unless the most recent header row specifies a different one.
 */
export class ColumnFinder {
  #header: (ColumnLayout & { readonly length: number; readonly list: number }) | undefined;
  /** Number of columns before the list. Set only if the last header has a non-standard column order. */
  #customColumnCount: number | undefined;

  /** Returns whether these cells are a header, and if so remembers its columns. */
  readHeader(cells: readonly string[]): boolean {
    const names = cells.map(normaliseTitle);
    const listIndex = names.findLastIndex((name) => csiColumnNames.includes(name));
    if (listIndex < 0 || names.filter((name) => knownColumnNames.has(name)).length < 2) return false;
    const firstColumn = Math.max(0, names.indexOf('type'));
    const standardLayout = layoutsByLength.get(listIndex - firstColumn);
    const headerNames = names.slice(firstColumn);
    // The standard layout still applies if the header only uses unfamiliar column names. It is overridden only if a
    // standard column appears at a different position.
    const isStandard =
      standardLayout?.names.every(
        (name, index) => headerNames[index] === name || !standardLayout.names.includes(headerNames[index] ?? ''),
      ) === true;
    const hasEssentialColumn = essentialColumns.some((name) => names.includes(name));
    this.#customColumnCount = isStandard || !hasEssentialColumn ? undefined : listIndex - firstColumn;
    const standardPlacement =
      isStandard && standardLayout !== undefined ? { columns: standardLayout.columns, start: firstColumn } : undefined;
    const layout = standardPlacement ?? (hasEssentialColumn ? { columns: indexColumns(names), start: 0 } : undefined);
    this.#header = layout && { ...layout, length: names.length, list: listIndex };
    return true;
  }

  /** Returns the native layout that has this many columns before the list. */
  nativeLayout(count: number): ColumnIndices | undefined {
    return count === this.#customColumnCount ? undefined : layoutsByLength.get(count)?.columns;
  }

  /**
   * Returns the column layout of a row, or undefined if it is unknown.
   * @param markerIndex index of the cell with `CSI_DATA`, or −1 if there is none
   */
  find({ length }: readonly string[], markerIndex: number, listIndex: number): ColumnLayout | undefined {
    if (this.#header?.length === length && this.#header.list === listIndex) return this.#header;
    const columns = markerIndex < 0 ? undefined : layoutsByLength.get(listIndex - markerIndex)?.columns;
    return columns && { columns, start: markerIndex };
  }

  /**
   * Locates the numbers in a line that has one cell per number. The `len` column gives their count.
   * @param markerIndex index of the cell with `CSI_DATA`
   */
  findNumberCells(
    cells: readonly string[],
    markerIndex: number,
  ): { readonly list: number; readonly length: number } | undefined {
    for (const [count, { columns }] of layoutsByLength) {
      const list = markerIndex + count;
      const length = Number(cells[markerIndex + columns.length]);
      if (length > 0 && cells.slice(list, list + length).filter((cell) => /^-?\d/.test(cell)).length === length)
        return { list, length };
    }
    return undefined;
  }

  /** Whether a header has been seen, so that lines without `CSI_DATA` can be read. */
  get hasHeader(): boolean {
    return this.#header !== undefined;
  }
}
