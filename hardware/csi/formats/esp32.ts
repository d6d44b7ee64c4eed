/**
 * Reads the lines that an ESP32 prints on its serial port with ESP32-CSI-Tool
 * (github.com/StevenMHernandez/ESP32-CSI-Tool, _components/csi_component.h) or esp-csi (github.com/espressif/esp-csi).
 * Serial ports drop characters at any speed, so incomplete lines are rejected. Lines that are not in the tools' native
 * format fall back to `esp32Rows.ts`.
 *
 * A line starts with the marker `CSI_DATA`, continues with comma-separated metadata columns, and ends with the *list*
 * of CSI values in brackets. The *legacy field* is the part of that list measured on the legacy training field (L-LTF).
 */
import { readMac } from '../../../protocol/mac.ts';
import { splitLines } from '../../../protocol/text.ts';
import { type CsiFrame, csiFrame } from '../../ports.ts';
import { areAmplitudes, explainAmplitudeTable } from '../otherText.ts';
import {
  type CaptureBytes,
  type CaptureFormat,
  type CaptureRecordReader,
  damagedRecord,
  headerRecord,
  incompleteRecord,
  measuredDbm,
  nonCsiRecord,
  outOfSyncRecord,
  type ParsedRecord,
  signedDbm,
} from '../records.ts';
import { ColumnFinder, type ColumnIndices, type ColumnLayout } from './esp32Columns.ts';
import {
  type Esp32Row,
  findTimestampInCells,
  findTimestampInText,
  joinNumberCells,
  markerPattern,
  parseClockColumnTimestamp,
  parseFractionalCells,
  parseLeadingTimestamp,
  parseLocaleNumber,
  parseNumberList,
  splitRow,
} from './esp32Rows.ts';
import { mapEsp32Tones } from './esp32Tones.ts';

const lineMarker = 'CSI_DATA,';
/** Maximum line length in bytes. The columns plus 612 numbers of up to five characters need 4 kB. */
const lineBytesMax = 16_384;
const valuesPerLineMax = 2048;
const csiValueMax = 32_767;
/**
 * Number of values from the legacy training field. ESP32-CSI-Tool may print only these, while reporting a larger
 * length.
 */
const legacyFieldValueCount = 128;
const columnsMax = 64;
export const columnsMissingReason = 'columns are missing';
export const listTruncatedReason = 'the list was shortened';
export const amplitudesOnlyReason = 'amplitudes instead of channel values';

const markerFirstByte = lineMarker.charCodeAt(0);
export const lineFeed = 0x0a;
export const carriageReturn = 0x0d;
const decimalPoint = 0x2e;
const comma = 0x2c;
const space = 0x20;
const minus = 0x2d;
const digitZero = 0x30;
const digitNine = 0x39;
const continuationBytes = [comma, carriageReturn, lineFeed];
const openBracket = 0x5b;
const closeBracket = 0x5d;

/**
 * Returns the offset after the next LF, CRLF or CR, or `undefined` if the line is still incomplete. A logging script may
 * append a column after the board's CR, or another CRLF. The line then continues.
 */
const findLineEnd = ({ buffer, end, isAtEnd }: CaptureBytes, offset: number): number | undefined => {
  const rest = buffer.subarray(offset, end);
  const lineFeedIndex = rest.indexOf(lineFeed);
  const line = lineFeedIndex < 0 ? rest : rest.subarray(0, lineFeedIndex + 1);
  for (let index = line.indexOf(carriageReturn); index >= 0; index = line.indexOf(carriageReturn, index + 1)) {
    const next = line[index + 1];
    if (next === undefined ? isAtEnd : !continuationBytes.includes(next)) return offset + index + 1;
  }
  return lineFeedIndex < 0 ? undefined : offset + line.length;
};

/** Parses the integer between two offsets, or returns `undefined`. */
const parseInteger = (buffer: Buffer, from: number, to: number): number | undefined => {
  let offset = from;
  const isNegative = buffer[offset] === minus;
  if (isNegative) offset++;
  if (offset >= to || to - offset > 10) return undefined;
  let value = 0;
  for (; offset < to; offset++) {
    const digit = (buffer[offset] ?? 0) - digitZero;
    if (digit < 0 || digit > 9) return undefined;
    value = value * 10 + digit;
  }
  return isNegative ? -value : value;
};

/**
 * Maximum length of a plain line ending after the value list (a quote, CR and LF). Longer text is searched for a
 * timestamp.
 */
const lineSuffixBytesMax = 8;
const macTextBytes = 17;
/** Minimum length of a timestamp added by the recording computer. Unix time in seconds has ten digits. */
const timestampLengthMin = 10;

/**
 * Whether the text before the `CSI_DATA` marker is the remainder of another line. A valid prefix has at most a row
 * number and a timestamp.
 */
const isPreviousLineRemainder = (prefix: string): boolean =>
  !/^[\s"\d,;\u00EF\u00BB\u00BF]*$/.test(prefix) && findTimestampInText(prefix) === undefined;

/** A parsed line, independent of its original formatting. */
interface ParsedLine {
  readonly columns: ColumnIndices;
  /** Real and imaginary parts alternate. */
  readonly csi: Float64Array;
  readonly sender: string | undefined;
  readonly pcTime: string | undefined;
  /** Returns the integer in a column, or `undefined` if the column does not exist. */
  integerAt(column: number): number | undefined;
}

/**
 * Indices of the unused (null) subcarriers in the legacy training field. The first list is for a 20 MHz channel, and
 * the second for a 40 MHz channel.
 */
const nullToneIndices: readonly (readonly number[])[] = [
  Array.from({ length: 22 }, (_, i) => 54 + i),
  // The first four values are skipped, because they may be invalid.
  [4, 5, 6, 7, 8, 9, 10, 11, 118, 119, 120, 121, 122, 123, 124, 125, 126, 127],
];

/**
 * Whether a list that is half as long as declared holds amplitudes or phases instead of complex values. A list with
 * zeros at the null subcarriers does not: it is a valid legacy training field.
 */
const holdsAmplitudesOrPhases = (csi: Float64Array): boolean => {
  if (csi.some((value) => !Number.isInteger(value))) return true;
  const isLegacyField =
    csi.length === legacyFieldValueCount &&
    nullToneIndices.some((indices) => indices.every((index) => csi[index] === 0));
  return !isLegacyField && csi.every((value) => value >= 0);
};

const validateNumbers = ({ columns, csi, integerAt }: ParsedLine): string | undefined => {
  const count = csi.length;
  const length = columns.length < 0 ? count : integerAt(columns.length);
  if (2 * count === length && holdsAmplitudesOrPhases(csi)) return amplitudesOnlyReason;
  const isComplete =
    count === length || (count === legacyFieldValueCount && length !== undefined && length > legacyFieldValueCount);
  return isComplete && count > 0 && count % 2 === 0 ? undefined : 'numbers are missing';
};

const readDetails = ({ columns, pcTime, integerAt }: ParsedLine): CsiFrame['details'] => {
  const details: Record<string, number | string> = {};
  for (const { column, name } of columns.details) {
    const value = integerAt(column);
    if (value !== undefined) details[name] = value;
  }
  if (pcTime !== undefined) details.pcTime = pcTime;
  return details;
};

/** Whether a column exists but does not contain a number. */
const isInvalidColumn = (column: number, value: number | undefined): boolean => column >= 0 && value === undefined;

const toFrame = (line: ParsedLine): CsiFrame | string => {
  const problem = validateNumbers(line);
  if (problem !== undefined) return problem;
  const { columns, csi, integerAt } = line;
  const rssi = integerAt(columns.rssi);
  const noise = integerAt(columns.noise);
  const time = integerAt(columns.time);
  if (
    isInvalidColumn(columns.rssi, rssi) ||
    isInvalidColumn(columns.noise, noise) ||
    isInvalidColumn(columns.time, time)
  )
    return 'columns are damaged';
  if (columns.mac >= 0 && line.sender === undefined) return 'columns are damaged';
  const is40Mhz = integerAt(columns.bandwidth) === 1;
  const isPreWifi6 = columns.bandwidth >= 0 || columns.signalMode >= 0;
  const mapping = mapEsp32Tones(csi, { secondary: integerAt(columns.secondary), isWide: is40Mhz, isPreWifi6 });
  if (typeof mapping === 'string') return mapping;
  return csiFrame({
    format: 'esp32',
    // Some tools print the unsigned 32-bit timestamp as a signed number.
    timeUs: time !== undefined && time < 0 ? time + 2 ** 32 : time,
    sender: line.sender,
    rssiDbm: rssi === undefined ? undefined : signedDbm(rssi),
    noiseDbm: measuredDbm(noise),
    channel: integerAt(columns.channel),
    bandwidthMhz: is40Mhz || mapping.isWide ? 40 : 20,
    tones: mapping.tones,
    csi: mapping.csi,
    details: readDetails(line),
  });
};

/** Finds a timestamp that a script has added to a row. The firmware's own columns are never searched. */
const findAddedTimestamp = ({ cells, listIndex }: Esp32Row, { addedColumns, start }: ColumnLayout) => {
  if (addedColumns === undefined)
    return findTimestampInCells(cells.slice(listIndex + 1)) ?? findTimestampInCells(cells.slice(0, start));
  const candidates = addedColumns.filter(
    ({ index, mayHoldUnixTime }) => mayHoldUnixTime || !/^\d{10}$/.test(cells[index] ?? ''),
  );
  return findTimestampInCells(candidates.map(({ index }) => cells[index] ?? ''));
};

const parseRow = (row: Esp32Row, layout: ColumnLayout, numbers: Float64Array): ParsedLine => {
  const { cells } = row;
  const { columns, start } = layout;
  const cell = (column: number): string | undefined => (column < 0 ? undefined : cells[start + column]);
  const hasDecimals = /[.,]/.test(cell(columns.length) ?? '');
  const sender = cell(columns.mac);
  const clockColumnTimestamp = parseClockColumnTimestamp(cell(columns.time));
  return {
    columns: clockColumnTimestamp === undefined ? columns : { ...columns, time: -1 },
    // The ESP32 prints the imaginary part first, so `i ^ 1` swaps each pair.
    csi: numbers.map((_, i) => numbers[i ^ 1] ?? 0),
    sender: sender === undefined ? undefined : readMac(sender),
    pcTime: clockColumnTimestamp ?? findAddedTimestamp(row, layout) ?? parseLeadingTimestamp(cell(columns.pcTime)),
    integerAt: (column) => {
      const value = parseLocaleNumber(cell(column), hasDecimals || column !== columns.time);
      // The tools write whole microseconds, so a value with a fraction is in seconds.
      return column === columns.time && value !== undefined && !Number.isInteger(value)
        ? Math.round(1e6 * value)
        : value;
    },
  };
};

class Esp32Reader implements CaptureRecordReader {
  readonly headerBytes = lineMarker.length;
  readonly #columnFinder = new ColumnFinder();
  readonly #commaOffsets = new Int32Array(columnsMax);
  readonly #numbers = new Float64Array(valuesPerLineMax);
  /** The last parsed MAC address, cached because most lines come from the same sender. */
  #lastSender: { readonly text: string; readonly mac: string | undefined } = { text: '', mac: undefined };

  isRecordStart({ buffer, end }: CaptureBytes, offset: number): boolean {
    return (
      offset + lineMarker.length <= end &&
      buffer[offset] === markerFirstByte &&
      buffer.toString('latin1', offset, offset + lineMarker.length) === lineMarker
    );
  }

  read(bytes: CaptureBytes, offset: number): ParsedRecord {
    const { buffer, end, isAtEnd } = bytes;
    const nextLineOffset = findLineEnd(bytes, offset);
    if (nextLineOffset === undefined && !isAtEnd && end - offset <= lineBytesMax)
      return incompleteRecord(end - offset + 1);
    const lineEnd = nextLineOffset ?? end;
    // Fast path: nearly all lines are in the native format and end with the number list.
    if (
      this.isRecordStart(bytes, offset) &&
      buffer.lastIndexOf(closeBracket, lineEnd - 1) > lineEnd - lineSuffixBytesMax
    ) {
      const frame = this.#readLine(buffer, offset, offset, lineEnd);
      if (typeof frame === 'object') return { kind: 'frame', bytes: lineEnd - offset, frame };
    }
    const text = buffer.toString('latin1', offset, Math.min(lineEnd, offset + lineBytesMax));
    const from = text.indexOf(lineMarker);
    const hasUnexpectedPrefix = from > 0 && !this.#columnFinder.hasLeadingColumns && text.includes('[', from);
    if (hasUnexpectedPrefix && isPreviousLineRemainder(text.slice(0, from))) return nonCsiRecord(from);
    // If the serial port dropped the end of a line, a second marker follows in the same line, and this record ends
    // there.
    const nextOffset = from < 0 ? -1 : text.indexOf(lineMarker, from + lineMarker.length);
    const recordBytes = nextOffset < 0 ? lineEnd - offset : nextOffset;
    if (recordBytes > lineBytesMax)
      return from < 0 ? outOfSyncRecord('line is too long') : damagedRecord(recordBytes, 'line is too long');
    const fastResult = from < 0 ? undefined : this.#readLine(buffer, offset, offset + from, offset + recordBytes);
    if (typeof fastResult === 'object') return { kind: 'frame', bytes: recordBytes, frame: fastResult };
    return this.#readSlowPath(bytes, offset, recordBytes, fastResult);
  }

  /**
   * The slow path for lines that are not in the native format.
   * @param fastPathError why the fast path rejected the line
   */
  #readSlowPath(
    bytes: CaptureBytes,
    offset: number,
    recordBytes: number,
    fastPathError: string | undefined,
  ): ParsedRecord {
    const totalBytes = lengthWithContinuation(bytes, offset, recordBytes);
    if (totalBytes === undefined) return incompleteRecord(bytes.end - offset + 1);
    const text = bytes.buffer.toString('utf8', offset, offset + totalBytes);
    if (text.trim() === '') return headerRecord(totalBytes);
    const slowResult = this.#readText(text);
    if (typeof slowResult === 'object') return { kind: 'frame', bytes: totalBytes, frame: slowResult };
    if (slowResult === 'header') return { ...nonCsiRecord(recordBytes), headerPart: 'first' };
    const shouldReportSlowPathError =
      fastPathError === columnsMissingReason ||
      slowResult === amplitudesOnlyReason ||
      slowResult === listTruncatedReason;
    const reason = shouldReportSlowPathError ? slowResult : (fastPathError ?? slowResult);
    return reason === undefined ? nonCsiRecord(recordBytes) : damagedRecord(recordBytes, reason);
  }

  /** Returns a frame, the reason why the line is invalid, or `undefined` for a line without CSI. */
  #readText(text: string): CsiFrame | string | undefined {
    const hasMarker = markerPattern.test(text);
    if (!hasMarker && !this.#columnFinder.hasHeader && !/mac|rssi/i.test(text)) return undefined;
    const parsedRow = splitRow(text);
    const numberCells =
      parsedRow.listIndex < 0 && parsedRow.markerIndex >= 0
        ? this.#columnFinder.findNumberCells(parsedRow.cells, parsedRow.markerIndex)
        : undefined;
    const row = numberCells === undefined ? parsedRow : joinNumberCells(parsedRow, numberCells);
    if (row.listIndex < 0) {
      if (this.#columnFinder.readHeader(row.cells)) return 'header';
      if (!hasMarker) return undefined;
      return areAmplitudes(parseFractionalCells(row.cells)) ? amplitudesOnlyReason : 'numbers are missing';
    }
    const layout = this.#columnFinder.find(row.cells, row.markerIndex, row.listIndex);
    if (layout === undefined) return hasMarker ? columnsMissingReason : undefined;
    const numbers = parseNumberList(row.cells[row.listIndex] ?? '');
    if (numbers === undefined)
      return row.cells[row.listIndex]?.includes('...') ? listTruncatedReason : 'numbers are damaged';
    return areAmplitudes(numbers) ? amplitudesOnlyReason : toFrame(parseRow(row, layout, numbers));
  }

  /**
   * Parses a native-format line whose marker starts at `from`. Returns a frame, or the reason why the line is invalid.
   */
  #readLine(buffer: Buffer, lineStart: number, from: number, to: number): CsiFrame | string {
    const listOffset = buffer.indexOf(openBracket, from);
    if (listOffset < 0 || listOffset >= to) return 'numbers are missing';
    const columns = this.#findColumns(buffer, from, listOffset);
    if (columns === undefined) return columnsMissingReason;
    const listEnd = this.#readNumbers(buffer, listOffset + 1, to);
    if (listEnd === undefined) return 'numbers are damaged';
    const macOffset = (this.#commaOffsets[columns.mac - 1] ?? 0) + 1;
    return toFrame({
      columns,
      csi: this.#numbers.slice(0, listEnd.count),
      sender:
        buffer[macOffset + macTextBytes] === comma
          ? this.#parseSender(buffer.toString('latin1', macOffset, macOffset + macTextBytes))
          : undefined,
      pcTime:
        findPcTimestamp(buffer, lineStart, from, listEnd.offset, to) ?? this.#readHostTimestamp(buffer, columns.pcTime),
      integerAt: (column) => this.#integerAt(buffer, from, column),
    });
  }

  #parseSender(text: string): string | undefined {
    if (text !== this.#lastSender.text) this.#lastSender = { text, mac: readMac(text) };
    return this.#lastSender.mac;
  }

  #findColumns(buffer: Buffer, from: number, to: number): ColumnIndices | undefined {
    let count = 0;
    for (let offset = from; offset < to; offset++) {
      if (buffer[offset] !== comma) continue;
      if (count === columnsMax) return undefined;
      this.#commaOffsets[count++] = offset;
    }
    return this.#columnFinder.nativeLayout(count);
  }

  #integerAt(buffer: Buffer, from: number, column: number): number | undefined {
    if (column < 0) return undefined;
    const cellStart = column === 0 ? from : (this.#commaOffsets[column - 1] ?? 0) + 1;
    return parseInteger(buffer, cellStart, this.#commaOffsets[column] ?? 0);
  }

  #readHostTimestamp(buffer: Buffer, column: number): string | undefined {
    const from = (this.#commaOffsets[column - 1] ?? 0) + 1;
    const to = this.#commaOffsets[column] ?? 0;
    return column < 1 || to - from < timestampLengthMin
      ? undefined
      : parseLeadingTimestamp(buffer.toString('latin1', from, to));
  }

  /**
   * Parses numbers up to the closing bracket. Returns their count and the bracket's offset, or `undefined` on a syntax
   * error.
   */
  #readNumbers(
    buffer: Buffer,
    from: number,
    to: number,
  ): { readonly count: number; readonly offset: number } | undefined {
    const numbers = this.#numbers;
    let count = 0;
    let offset = from;
    while (offset < to) {
      let byte = buffer[offset++] as number;
      if (byte === space || byte === comma) continue;
      if (byte === closeBracket) return { count, offset: offset - 1 };
      const isNegative = byte === minus;
      if (isNegative) byte = buffer[offset++] as number;
      let value = byte - digitZero;
      if (value < 0 || value > 9) return undefined;
      for (byte = buffer[offset] as number; byte >= digitZero && byte <= digitNine; byte = buffer[++offset] as number)
        value = value * 10 + byte - digitZero;
      // Reject implausibly large values. The chip produces 8 or 12 bits, which some firmware multiplies by the gain.
      if (
        value > csiValueMax ||
        count === valuesPerLineMax ||
        (byte !== space && byte !== comma && byte !== closeBracket)
      )
        return undefined;
      // The ESP32 prints the imaginary part first, so `^ 1` swaps each pair.
      numbers[count++ ^ 1] = isNegative ? -value : value;
    }
    return undefined;
  }
}

/** Returns the timestamp that a PC appended or prepended to a line. */
const findPcTimestamp = (
  buffer: Buffer,
  lineStart: number,
  from: number,
  listEnd: number,
  to: number,
): string | undefined => {
  const suffixTime =
    to - listEnd > lineSuffixBytesMax ? findTimestampInText(buffer.toString('latin1', listEnd + 1, to)) : undefined;
  return (
    suffixTime ??
    (from - lineStart > lineSuffixBytesMax
      ? findTimestampInText(buffer.toString('latin1', lineStart, from))
      : undefined)
  );
};

/** Whether a byte can belong to a list that continues on the next line, as NumPy prints it. */
const isListByte = (byte: number): boolean =>
  byte <= comma || byte === minus || byte === decimalPoint || (byte >= digitZero && byte <= digitNine);

/**
 * Returns the length of a line including the continuation lines of its list, or `undefined` if they have not arrived
 * yet.
 */
const lengthWithContinuation = (bytes: CaptureBytes, offset: number, recordBytes: number): number | undefined => {
  const { buffer, end, isAtEnd } = bytes;
  const line = buffer.subarray(offset, offset + recordBytes);
  const listOffset = line.lastIndexOf(openBracket);
  const hasLineEnd = line.at(-1) === lineFeed || line.at(-1) === carriageReturn;
  if (listOffset < 0 || line.includes(closeBracket, listOffset) || !hasLineEnd) return recordBytes;
  let nextOffset = offset + recordBytes;
  while (nextOffset < end && nextOffset - offset < lineBytesMax && isListByte(buffer[nextOffset] ?? 0)) nextOffset++;
  if (nextOffset === end && !isAtEnd) return undefined;
  if (buffer[nextOffset] !== closeBracket) return recordBytes;
  const lineEnd = findLineEnd(bytes, nextOffset);
  if (lineEnd !== undefined) return lineEnd - offset;
  return isAtEnd ? end - offset : undefined;
};

/** Matches `CSI_DATA` with its first columns, but not the same word in JSON, in prose or in binary data. */
const lineStartPattern =
  /csi_data["']?\s*[,;\t|](?![^\n]{0,60}(?:"\s*:|(?![\s\x80-\x9f])\p{Cc}(?!\[)))(?:[^,;\t|\n]{0,40}[,;\t|]){3}/iu;

/** Number of lines searched for a header, because a title or comments may precede it. */
const headerSearchLinesMax = 10;

/** The ESP32 format. Detection searches for the first CSI line, because the chip may print other text before it. */
export const esp32: CaptureFormat = {
  format: 'esp32',
  name: 'ESP32 (ESP32-CSI-Tool, esp-csi)',
  open({ buffer, end }, offset) {
    const text = splitLines(buffer.toString('latin1', offset, end)).join('\n');
    const lines = text.slice(0, lineBytesMax).split('\n', headerSearchLinesMax);
    const [title = ''] = lines;
    const isHeader = (line: string): boolean => new ColumnFinder().readHeader(splitRow(line).cells);
    const isEsp32 = lineStartPattern.test(text)
      ? explainAmplitudeTable(title) === undefined || isHeader(title)
      : lines.some((line) => /mac|rssi/i.test(line) && !line.includes('{') && isHeader(line));
    return isEsp32 ? new Esp32Reader() : undefined;
  },
};
