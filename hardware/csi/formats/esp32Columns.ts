/** Locates the columns of an ESP32 CSV capture, whose layout depends on the firmware. */

import { splitCells } from './esp32Rows.ts';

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
  /**
   * The `secondary_channel` column, which tells whether a 40 MHz channel extends above or below the primary channel.
   */
  readonly secondary: number;
  readonly bandwidth: number;
  /** Only chips up to Wi-Fi 4 report the signal mode. */
  readonly signalMode: number;
  readonly time: number;
  readonly length: number;
  /**
   * The timestamp column. esp-csi's radar tool writes the recording computer's time there. ESP32-CSI-Tool writes the
   * chip's clock, which counts from boot unless it has been set.
   */
  readonly pcTime: number;
  /** Numeric columns for display. */
  readonly details: readonly { readonly column: number; readonly name: string }[];
}

const detailColumns = ['rate', 'sig_mode', 'mcs', 'stbc', 'ant', 'agc_gain', 'fft_gain', 'len', 'first_word'];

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
  details: detailColumns.map((name) => ({ column: names.indexOf(name), name })).filter(({ column }) => column >= 0),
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
const normaliseColumnName = (title: string): string => {
  const columnName = title
    .toLowerCase()
    .replace(/[([].*$/, '')
    .replace(/[^\p{L}\p{N}]+/gu, '_')
    .replace(/^_+|_+$/g, '');
  return columnAliases[columnName] ?? columnName;
};

/** A CSV header must contain at least one of these columns to be recognised as an ESP32 capture. */
const essentialColumns: readonly string[] = ['mac', 'rssi'];

/** Whether a line is the header of a table with a column of CSI lists, but without any of the essential columns. */
export const lacksEssentialColumns = (line: string): boolean => {
  const names = splitCells(line).map(normaliseColumnName);
  return names.some((name) => csiColumnNames.includes(name)) && !names.some((name) => essentialColumns.includes(name));
};

/** The column layout of a line. */
export interface ColumnLayout {
  readonly columns: ColumnIndices;
  /** Index of the first column. */
  readonly start: number;
  /**
   * The columns that a script has added, and that may hold the recording computer's time, sorted by name. It is
   * undefined without a header.
   */
  readonly addedColumns?: readonly AddedColumn[];
}

interface AddedColumn {
  /** Index of the cell in its row. */
  readonly index: number;
  /** Whether a plain integer in this column can be a Unix time. A board's clock or a counter has ten digits too. */
  readonly mayHoldUnixTime: boolean;
}

const clockNamePattern = /^$|time|date|stamp|epoch|unix|clock|host|rece?i?v|zeit|(^|_)(pc|ts?|at|utc)(_|$)/;
const boardNamePattern = /(^|_)(board|boot|chip|device|esp\d*|local|uptime)(_|$)/;

/** @param isFirmwareColumn whether the position of a column shows that the firmware has written it */
const findAddedColumns = (names: readonly string[], isFirmwareColumn: (index: number) => boolean): AddedColumn[] =>
  [...names.entries()]
    .filter(([index, name]) => !isFirmwareColumn(index) && !csiColumnNames.includes(name))
    .filter(([, name]) => !knownColumnNames.has(name) || name === 'timestamp')
    .sort(([, a], [, b]) => Number(a > b) - Number(a < b))
    .map(([index, name]) => ({ index, mayHoldUnixTime: clockNamePattern.test(name) && !boardNamePattern.test(name) }));

/** Whether a standard column that is not in its place is elsewhere. Scripts add their own `timestamp` anywhere. */
const isMoved = (name: string, names: readonly string[]): boolean => name !== 'timestamp' && names.includes(name);

/**
 * Determines the layout of a line from its column count, unless the most recent header row specifies a different one.
 */
export class ColumnFinder {
  #header: (ColumnLayout & { readonly length: number; readonly list: number }) | undefined;
  /** Number of columns before the CSI values. It is set only if the header is needed to interpret them. */
  #customColumnCount: number | undefined;
  #hasLeadingColumns = false;

  /** Returns whether these cells are a header, and if so remembers its columns. */
  readHeader(cells: readonly string[]): boolean {
    const names = cells.map(normaliseColumnName);
    const listIndex = names.findLastIndex((name) => csiColumnNames.includes(name));
    if (listIndex < 0 || names.filter((name) => knownColumnNames.has(name)).length < 2) return false;
    const firstColumn = Math.max(0, names.indexOf('type'));
    const standardLayout = layoutsByLength.get(listIndex - firstColumn);
    const headerNames = names.slice(firstColumn);
    // The standard layout still applies if the header only uses unfamiliar column names. It is overridden only if a
    // standard column appears at a different position.
    const isStandard =
      standardLayout?.names.every(
        (name, index) =>
          headerNames[index] === name ||
          (!standardLayout.names.includes(headerNames[index] ?? '') && !isMoved(name, names)),
      ) === true;
    const hasEssentialColumn = essentialColumns.some((name) => names.includes(name));
    const standardPlacement =
      isStandard && standardLayout !== undefined ? { columns: standardLayout.columns, start: firstColumn } : undefined;
    const layout = standardPlacement ?? (hasEssentialColumn ? { columns: indexColumns(names), start: 0 } : undefined);
    const addedColumns = findAddedColumns(names, (index) => isStandard && index >= firstColumn && index < listIndex);
    // The fast path takes any timestamp outside the firmware's columns, which is right only for a single time column.
    const isFastPathRight = isStandard && addedColumns.length <= 1 && addedColumns[0]?.mayHoldUnixTime !== false;
    this.#customColumnCount = isFastPathRight || layout === undefined ? undefined : listIndex - firstColumn;
    this.#header = layout && { ...layout, addedColumns, length: names.length, list: listIndex };
    this.#hasLeadingColumns = layout !== undefined && firstColumn > 0;
    return true;
  }

  /** Returns the firmware's standard layout that has `count` columns before the CSI values. */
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

  /** Whether the header has columns in front of the one with `CSI_DATA`. */
  get hasLeadingColumns(): boolean {
    return this.#hasLeadingColumns;
  }

  /** Whether a header has been seen, so that lines without `CSI_DATA` can be read. */
  get hasHeader(): boolean {
    return this.#header !== undefined;
  }
}
