/**
 * Implements `capture --csv`, which writes one row per frame and one column per tone (OFDM subcarrier) and antenna
 * pair.
 */
import { measuredTones } from '../../hardware/csi/measured.ts';
import type { CsiFrame } from '../../hardware/ports.ts';
import { roundEstimate } from './formats.ts';

interface Column {
  readonly name: string;
  readonly read: (frame: CsiFrame) => number | string | undefined;
}

const defaultColumns: readonly Column[] = [
  { name: 'time_us', read: ({ timeUs }) => timeUs },
  { name: 'pc_time', read: ({ details }) => details.pcTime },
  { name: 'sender', read: ({ sender }) => sender },
  { name: 'rssi_dbm', read: ({ rssiDbm }) => rssiDbm },
  { name: 'noise_dbm', read: ({ noiseDbm }) => noiseDbm },
  { name: 'snr_db', read: ({ snrDb }) => snrDb },
  { name: 'channel', read: ({ channel }) => channel },
  { name: 'bandwidth_mhz', read: ({ bandwidthMhz }) => bandwidthMhz },
  { name: 'core', read: ({ details }) => details.core },
  { name: 'stream', read: ({ details }) => details.stream },
];
const fileColumn: Column = { name: 'file', read: ({ details }) => details.file };

/** Matches text that spreadsheets evaluate as a formula, even inside quotes or after white space. */
const formulaPattern = /^\s*[=+\-@＝＋－＠]|^[\t\r\n]/;

/** Formats one CSV cell (RFC 4180). Text that looks like a formula gets a leading apostrophe, so that it stays text. */
export const csvCell = (value: number | string = ''): string => {
  if (typeof value === 'number') return Number.isNaN(value) ? '' : String(roundEstimate(value));
  // Formulas after a separator are escaped too, because Excel splits at semicolons in some locales, even inside quotes.
  const text = (formulaPattern.test(value) ? `'${value}` : value).replace(/[;\t\r\n](?=[\s"]*[=+\-@＝＋－＠])/g, "$&'");
  return /[",;\s]/.test(text) ? `"${text.replaceAll('"', '""')}"` : text;
};

const csvRow = (cells: readonly (number | string | undefined)[]): string =>
  `${cells.map((cell) => csvCell(cell)).join(',')}\n`;

/**
 * The column suffix for 802.11ax frames. Their tones are four times denser, so the same tone number means a different
 * frequency than in other frames.
 */
const wifi6ColumnSuffix = '_ax';
/** The highest tone number per MHz of bandwidth before 802.11ax: 64 tones on each side of the carrier per 20 MHz. */
const tonesPerMhzMax = 64 / 20;
const hasWifi6ToneSpacing = ({ tones, bandwidthMhz = Number.POSITIVE_INFINITY }: CsiFrame): boolean =>
  Math.abs(tones[0] ?? 0) > tonesPerMhzMax * bandwidthMhz;

/** Returns a name for each tone. A tone that was measured more than once gets a numeric suffix. */
export const toneNames = (frame: CsiFrame): readonly string[] => {
  const suffix = hasWifi6ToneSpacing(frame) ? wifi6ColumnSuffix : '';
  const occurrences = new Map<number, number>();
  return Array.from(frame.tones, (tone) => {
    const occurrence = (occurrences.get(tone) ?? 0) + 1;
    occurrences.set(tone, occurrence);
    return `${tone}${occurrence === 1 ? '' : `_${occurrence}`}${suffix}`;
  });
};

const legacySpacingHz = 312_500;
const wifi6SpacingHz = legacySpacingHz / 4;
const iqFftSize = 64;

/** Returns the subcarrier spacing in Hz. For I/Q samples, it depends on the sample rate. */
export const subcarrierSpacingHz = (frame: CsiFrame): number => {
  if (frame.format === 'iq') return ((frame.bandwidthMhz ?? 0) * 1e6) / iqFftSize;
  return hasWifi6ToneSpacing(frame) ? wifi6SpacingHz : legacySpacingHz;
};

/** Returns the column names for a frame, such as `rx1_tx1_-26`. */
const toneColumnNames = (frame: CsiFrame): readonly string[] => {
  const { receivers, transmitters } = frame;
  const names = toneNames(frame);
  return Array.from({ length: receivers * transmitters }, (_, antennaPair) => {
    const antennaPairName = `rx${Math.floor(antennaPair / transmitters) + 1}_tx${(antennaPair % transmitters) + 1}`;
    return names.map((name) => `${antennaPairName}_${name}`);
  }).flat();
};

/** Returns a sort key that orders columns by receiver and then by transmitter. */
const antennaPairSortKey = (columnName: string): number => {
  const [, receiver, transmitter] = /^rx(\d+)_tx(\d+)/.exec(columnName) ?? [];
  return 1_000 * Number(receiver) + Number(transmitter);
};

const mapComplex = ({ csi }: CsiFrame, convert: (real: number, imaginary: number) => number): number[] =>
  Array.from({ length: csi.length / 2 }, (_, i) => convert(csi[2 * i] ?? 0, csi[2 * i + 1] ?? 0));

const phase = (real: number, imaginary: number): number => Math.atan2(imaginary, real);

export interface CsvOptions {
  /** Writes real and imaginary parts instead of amplitudes. */
  readonly withCsi: boolean;
  /** Writes phases instead of amplitudes. */
  readonly withPhases: boolean;
  /** Adds a column with each frame's source file. */
  readonly withFiles: boolean;
}

export class CsvRows {
  readonly #withCsi: boolean;
  readonly #withPhases: boolean;
  /** The metadata columns, which precede the tone columns. */
  readonly #metadataColumns: readonly Column[];
  /** Caches the column names. The keys are the `tones` array, which many frames share, and the antenna counts. */
  readonly #columnNameCache = new WeakMap<Int16Array, Map<string, readonly string[]>>();
  /** Maps each tone column's name to its index among the tone columns. */
  #toneColumnIndices = new Map<string, number>();
  #hasHeader = false;
  /** The number of header rows written. There is more than one if a stream changed its antennas or tones. */
  headerRows = 0;

  constructor({ withCsi, withPhases, withFiles }: CsvOptions) {
    this.#metadataColumns = withFiles ? [...defaultColumns, fileColumn] : defaultColumns;
    this.#withCsi = withCsi;
    this.#withPhases = withPhases;
  }

  /** Adds the columns that an upcoming frame needs. */
  addColumnsFor(frame: CsiFrame): void {
    const columnNames = this.#columnNamesOf(frame);
    if (columnNames.every((columnName) => this.#toneColumnIndices.has(columnName))) return;
    const sortedNames = [...new Set([...this.#toneColumnIndices.keys(), ...columnNames])].sort(
      (a, b) => antennaPairSortKey(a) - antennaPairSortKey(b),
    );
    this.#toneColumnIndices = new Map(sortedNames.map((columnName, column) => [columnName, column]));
    this.#hasHeader = false;
  }

  /** Returns the row for a frame, preceded by a header row if the columns have changed. */
  add(frame: CsiFrame): string {
    this.addColumnsFor(frame);
    const headerText = this.#hasHeader ? '' : this.#headerRow();
    const cellsPerTone = this.#withCsi ? 2 : 1;
    const frameValues = this.#withCsi ? frame.csi : mapComplex(frame, this.#withPhases ? phase : Math.hypot);
    const values = new Array<number | undefined>(cellsPerTone * this.#toneColumnIndices.size).fill(undefined);
    const measuredMask = measuredTones(frame);
    for (const [i, columnName] of this.#columnNamesOf(frame).entries()) {
      if (measuredMask[i % measuredMask.length] === 0) continue;
      const column = cellsPerTone * (this.#toneColumnIndices.get(columnName) ?? 0);
      for (let part = 0; part < cellsPerTone; part++) values[column + part] = frameValues[cellsPerTone * i + part];
    }
    return `${headerText}${csvRow([...this.#metadataColumns.map(({ read }) => read(frame)), ...values])}`;
  }

  #columnNamesOf(frame: CsiFrame): readonly string[] {
    const { tones, receivers, transmitters, bandwidthMhz } = frame;
    const namesByShape = this.#columnNameCache.get(tones) ?? new Map<string, readonly string[]>();
    const shapeKey = `${receivers} ${transmitters} ${bandwidthMhz}`;
    const columnNames = namesByShape.get(shapeKey) ?? toneColumnNames(frame);
    this.#columnNameCache.set(tones, namesByShape.set(shapeKey, columnNames));
    return columnNames;
  }

  #headerRow(): string {
    this.#hasHeader = true;
    this.headerRows++;
    const fullNames = [...this.#toneColumnIndices.keys()];
    // The 802.11ax suffix is only needed to tell frame types apart, so it is dropped if all columns are 802.11ax.
    const columnNames = fullNames.every((columnName) => columnName.endsWith(wifi6ColumnSuffix))
      ? fullNames.map((columnName) => columnName.slice(0, -wifi6ColumnSuffix.length))
      : fullNames;
    const columnTitles = this.#withCsi
      ? columnNames.flatMap((columnName) => [`${columnName}_re`, `${columnName}_im`])
      : columnNames;
    return csvRow([...this.#metadataColumns.map(({ name }) => name), ...columnTitles]);
  }
}
