/**
 * Guesses what a text file contains if it is not a capture (amplitudes, samples, JSON), and advises the user what to
 * provide instead.
 */
import { lacksEssentialColumns } from './formats/esp32Columns.ts';

const useOriginalHint = 'use the original log or capture instead';

/** Known text formats that are not captures, each with a pattern that detects it and advice for the user. */
const knownTextFormats: readonly { readonly pattern: RegExp; readonly reason: string }[] = [
  {
    pattern: /^(?:\S+ )?\d\d:\d\d:\d\d\.\d+ (?:IP6?|ARP|\S+ (?:In|Out) )/m,
    reason: 'it is tcpdump text output: record with -w capture.pcap',
  },
  { pattern: /^\s*\d+\s+[\d.]+\s+\S+ (?:→|->) \S+ /m, reason: 'it is tshark text output: record with -w capture.pcap' },
  {
    pattern: /^"?No\.?"?,"?Time"?,"?Source"?/,
    reason: 'it is a packet list exported by Wireshark: save the capture as pcapng',
  },
  { pattern: /^version https:\/\/git-lfs/, reason: 'it is a Git LFS pointer: fetch the file with git lfs pull' },
  { pattern: /^\s*<(?:!doctype|html)/i, reason: 'it is a web page: download the file itself (raw)' },
  { pattern: /^\s*\{\s*"collection"/, reason: 'it is a SigMF collection: pass one of its recordings (.sigmf-meta)' },
  { pattern: /^\{"frame":\{/, reason: `it is the output of isochron capture --json: ${useOriginalHint}` },
  { pattern: /^time_us,pc_time,sender,/, reason: `it is the output of isochron capture --csv: ${useOriginalHint}` },
  { pattern: /^\s*(?:\{\s*["}]|\[\s*(?:[[{"]|-?[\d.]+\s*[,\]]))/, reason: `it is JSON text: ${useOriginalHint}` },
];

/** Matches the titles that scripts give to per-tone amplitude or phase columns. */
const amplitudeColumnPattern =
  /^(?:.*[^a-z])?(?:amp|amplitudes?|mag|magnitudes?|phases?|sub|subcarriers?|sc)[ _-]*-?\d+\b/i;
/** Splits a line into cells. If the line has other separators, a comma is treated as a decimal separator. */
const splitCells = (line: string): readonly string[] =>
  /[;\t|]/.test(line)
    ? line
        .replaceAll(',', '.')
        .trim()
        .split(/[\s;|]+/)
    : line.trim().split(/[\s,]+/);
const sampledLinesMax = 40;
/** Maximum number of cells in a sample row: time, I and Q. */
const sampleColumnsMax = 3;
/** A row with at least this many numbers is assumed to have one per tone. */
const tonesMin = 16;

const isNumber = (cell: string): boolean => /^[-+]?(?:\d+\.?\d*|\.\d+)(?:e[-+]?\d+)?$/i.test(cell);
const isComplex = (cell: string): boolean =>
  /^\(?[-+]?[\d.]+(?:e[-+]?\d+)?[-+][\d.]+(?:e[-+]?\d+)?[ij]\)?$/i.test(cell);
const isHexWord = (cell: string): boolean => /^(?:0x)?[\da-f]{4,8}$/i.test(cell);

/** Whether the numbers look like tone amplitudes: fractional and non-negative. */
export const areAmplitudes = (numbers: readonly number[] | Float64Array): boolean =>
  numbers.length >= tonesMin &&
  numbers.some((value: number) => !Number.isInteger(value)) &&
  numbers.every((value: number) => value >= 0);

/** Matches the title of a column that holds all the amplitudes or phases of a frame. */
const listColumnPattern = /^(?:csi[ _-]?)?(?:amplitudes?|magnitudes?|phases?)\b/i;

const findAmplitudeColumn = (line: string): string | undefined => {
  const titles = line.split(/[,;\t|]/).map((title) => title.replace(/^[\s"']+|[\s"']+$/g, ''));
  const listColumnName = titles.find((title) => listColumnPattern.test(title));
  if (listColumnName !== undefined) return listColumnName;
  const subcarrierColumnNames = titles.filter((title) => amplitudeColumnPattern.test(title));
  return subcarrierColumnNames.length >= tonesMin ? subcarrierColumnNames[0] : undefined;
};

/**
 * Detects an amplitude table by its column titles, and returns the reason for rejecting it.
 * @param text the start of the file
 */
export const explainAmplitudeTable = (text: string): string | undefined => {
  const title = findAmplitudeColumn(text.trimStart().split('\n', 1)[0] ?? '');
  return (
    title && `it is a text table of amplitudes (${title.slice(0, 32)} …) without the channel values: ${useOriginalHint}`
  );
};

const textSamplesHint = 'it appears to contain samples as text: save them in binary form first, such as ci16_le';

/**
 * Returns the reason for rejecting a text file.
 * @param text the start of the file
 */
export const explainUnknownText = (text: string): string => {
  const reason = knownTextFormats.find(({ pattern }) => pattern.test(text))?.reason ?? explainAmplitudeTable(text);
  if (reason !== undefined) return reason;
  const lines = text.split('\n').filter((line) => line.trim() !== '');
  const rows = lines.slice(0, sampledLinesMax).map(splitCells);
  const numbers = rows.map((cells) => cells.filter(isNumber).map(Number));
  if (numbers.some(areAmplitudes) && numbers.flat().every((value) => value >= 0))
    return `it appears to be a text table of amplitudes without the channel values: ${useOriginalHint}`;
  if (lacksEssentialColumns(lines[0] ?? ''))
    return 'it is a table of channel values with neither a mac nor an rssi column: add one of them, or use the original ESP32 log';
  const isExportedRow = (cells: readonly string[]): boolean =>
    cells.filter(isComplex).length >= tonesMin && cells.some((cell) => cell !== '' && !isComplex(cell));
  if (rows.some(isExportedRow))
    return `it is a table of complex channel values exported by another tool, which is not supported: ${useOriginalHint}`;
  if (rows.some((cells) => cells.filter((cell) => isNumber(cell) || isComplex(cell)).length >= tonesMin))
    return 'it appears to contain channel values without the other columns: use the unmodified output of the device or its tool';
  const isSample = (cells: readonly string[]): boolean =>
    cells.length <= sampleColumnsMax && cells.every((cell) => isNumber(cell) || isComplex(cell) || isHexWord(cell));
  if (rows.length > 1 && rows.filter(isSample).length > rows.length / 2) return textSamplesHint;
  return 'it is a text file with no ESP32 lines (CSI_DATA,…)';
};
