/**
 * Opens a CSI capture from a file or stream, detects its format and reads it record by record.
 *
 * The format is detected from the content, never from the file name, the magic number or one field alone, because
 * firmware and tools change their layouts silently. For example, Nexmon has four headers with one magic number, and an
 * ESP32-C6 prints its rows under another chip's header. Input that matches no known layout is rejected with a reason,
 * because plausible but wrong values do more harm than none.
 *
 * Text lines go through a fast parser for the tools' native output first, and fall back to a CSV parser that is five
 * times slower.
 */
import { createReadStream } from 'node:fs';
import { errorText } from '../../protocol/errors.ts';
import { byteOrderMarkBytesMax, createTextDecoder, isUtf16, wrongEncodingMessage } from '../../protocol/textFile.ts';
import { type CsiFrame, type CsiSource, SourceError } from '../ports.ts';
import { isArrayFile, openArrayFile } from '../saved/open.ts';
import { binaryFormatHint, describeUnsupportedFile, withUtf8Text } from './firstBytes.ts';
import { atheros } from './formats/atheros.ts';
import { carriageReturn, esp32, lineFeed } from './formats/esp32.ts';
import { feitcsi } from './formats/feitcsi.ts';
import { intel5300 } from './formats/intel5300.ts';
import { pcap, pcapng } from './formats/pcap.ts';
import { picoscenes } from './formats/picoscenes.ts';
import type { CaptureBytes, CaptureFormat, CaptureRecordReader } from './records.ts';
import { ReadBuffer, RecordScanner } from './scanner.ts';
import { type HeaderListener, type HeaderStore, saveHeadersTo } from './streamHeader.ts';

/** Read size in bytes. Larger reads are no faster. */
const chunkBytes = 65_536;

/** A stream of bytes, such as a pipe, a serial port or standard input. */
export type ByteStream = AsyncIterable<Uint8Array>;

const neverAborted = new AbortController().signal;

/**
 * Opens a capture and reads until its format is recognised. For a live stream, this waits for the first frame.
 * @param headers stores the header of a live stream, so that the stream can be reopened midway
 * @throws SourceError if it cannot be read or its format is unknown
 */
export const openCapture = async (
  input: string | ByteStream,
  signal: AbortSignal = neverAborted,
  headers?: HeaderStore,
): Promise<CsiSource> => {
  const name = typeof input === 'string' ? input : 'the stream';
  const file = typeof input === 'string' ? createReadStream(input, { highWaterMark: chunkBytes }) : undefined;
  const chunks = new ChunkReader(name, file ?? (input as ByteStream));
  const close = (): void => {
    file?.destroy();
    chunks.close();
  };
  const readBuffer = new ReadBuffer();
  try {
    const savedHeader = headers?.load();
    while (readBuffer.end < detectionBytesMax && !readBuffer.isAtEnd) {
      const chunk = await chunks.next(signal);
      if (signal.aborted) throw new SourceError('CAPTURE_STOPPED', `${name}: stopped before its format was detected`);
      if (chunk === undefined) readBuffer.isAtEnd = true;
      else readBuffer.append(chunk);
      const detectedFormat =
        savedHeader === undefined ? detectFormat(readBuffer) : detectResumedFormat(readBuffer, savedHeader);
      if (detectedFormat !== undefined) {
        readBuffer.isAtEnd = false;
        return new CaptureSource(detectedFormat, readBuffer, chunks, close, headers && saveHeadersTo(headers));
      }
    }
  } catch (error) {
    close();
    throw error;
  }
  close();
  if (typeof input === 'string' && isArrayFile(readBuffer.buffer.subarray(0, readBuffer.end)))
    return openArrayFile(input);
  throw unknownFormatError(name, readBuffer);
};

const rawSamplesHint = "For raw samples, add the type and rate: '…?type=ci16_le&rate=20e6'";

/**
 * Builds the error for an unrecognised file. The message suggests that the file may hold raw IQ samples, which have no
 * header and cannot be detected.
 */
const unknownFormatError = (name: string, { buffer, end }: ReadBuffer): SourceError => {
  const details = { bytes: end };
  if (end === 0) return new SourceError('CAPTURE_EMPTY', `${name} is empty`, details);
  const reason =
    describeUnsupportedFile(buffer.subarray(0, end)) ??
    `unknown capture format (supported: ${formatNames.join(', ')}). Save a text log as UTF-8. ${rawSamplesHint}`;
  return new SourceError('CAPTURE_UNKNOWN_FORMAT', `${name}: ${reason}`, details);
};

/** Maximum number of bytes without a line break or a frame: 256 times the longest supported line. */
const lineBytesMax = 4 * 2 ** 20;

class CaptureSource implements CsiSource {
  readonly format: CsiSource['format'];
  readonly counts: CsiSource['counts'];
  remarks: readonly string[] = [];
  #hasCheckedWarnings = false;
  #bytesSinceLineBreak = 0;
  readonly #reader: CaptureRecordReader;
  readonly #scanner: RecordScanner;
  readonly #chunks: ChunkReader;
  readonly #close: () => void;

  constructor(
    { format, reader }: DetectedFormat,
    readBuffer: ReadBuffer,
    chunks: ChunkReader,
    close: () => void,
    onHeader?: HeaderListener,
  ) {
    this.format = format;
    this.#reader = reader;
    this.#scanner = new RecordScanner(reader, readBuffer, onHeader);
    this.counts = this.#scanner.counts;
    this.#chunks = chunks;
    this.#close = close;
  }

  async *frames(signal: AbortSignal): AsyncGenerator<CsiFrame, void, undefined> {
    let chunk: Uint8Array | undefined = new Uint8Array();
    while (chunk !== undefined) {
      const newFrames = this.#scanner.add(chunk, this.#chunks.bytes);
      if (this.format === 'esp32') this.#checkLineLength(chunk, newFrames.length > 0);
      // A loop is faster than `yield*`, which creates an extra promise for each frame.
      for (const frame of this.#finalizeFrames(newFrames, false)) yield frame;
      chunk = await this.#chunks.next(signal);
      if (signal.aborted) return;
    }
    for (const frame of this.#finalizeFrames(this.#scanner.finish(), true)) yield frame;
  }

  /**
   * Stops the search for frames in a single line that could be gigabytes long.
   * @throws SourceError if the line exceeds the limit
   */
  #checkLineLength(chunk: Uint8Array, hasFrames: boolean): void {
    this.#bytesSinceLineBreak =
      hasFrames || chunk.includes(lineFeed) || chunk.includes(carriageReturn)
        ? 0
        : this.#bytesSinceLineBreak + chunk.length;
    if (this.#bytesSinceLineBreak <= lineBytesMax) return;
    const { bytes, name } = this.#chunks;
    const reason = `a line is too long: there is no line break in the 4 MB before byte ${bytes}. An ESP32 log has one line per packet`;
    throw new SourceError('CAPTURE_UNKNOWN_FORMAT', `${name}: ${reason}`, { bytes });
  }

  #finalizeFrames(newFrames: readonly CsiFrame[], isFinal: boolean): readonly CsiFrame[] {
    const frames = this.#reader.releaseFrames?.(newFrames, isFinal) ?? newFrames;
    const [firstFrame] = this.#hasCheckedWarnings ? [] : frames;
    if (firstFrame === undefined) return frames;
    this.#hasCheckedWarnings = true;
    const remark = this.#reader.warningFor?.(firstFrame);
    if (remark !== undefined) this.remarks = [remark];
    return frames;
  }

  async close(): Promise<void> {
    this.#close();
  }
}

// ── Format detection

/** Formats with a magic number come first, because their detection is the most reliable. */
const binaryFormats: readonly CaptureFormat[] = [pcap, pcapng, picoscenes, intel5300, feitcsi, atheros];

/** Formats that have a magic number, and so cannot be confused with an archive or another known file type. */
const formatsWithMagicNumber: readonly CaptureFormat[] = [pcap, pcapng, picoscenes];

const formatNames: readonly string[] = [...binaryFormats, esp32].map(({ name }) => name);

/** Number of leading bytes searched for a format. An ESP32 prints a few kB of boot messages first. */
const detectionBytesMax = 65_536;

interface DetectedFormat {
  readonly format: CaptureFormat['format'];
  readonly reader: CaptureRecordReader;
}

/** Detects the format of a capture whose first record is intact. */
const detectFormatAtStart = (bytes: CaptureBytes): DetectedFormat | undefined => {
  const isOtherFileType = binaryFormatHint(bytes.buffer.subarray(0, bytes.end)) !== undefined;
  for (const candidate of isOtherFileType ? formatsWithMagicNumber : [...binaryFormats, esp32]) {
    const reader = candidate.open(bytes, 0);
    if (reader !== undefined) return { format: candidate.format, reader };
  }
  return undefined;
};

/** Whether a file that begins with these bytes is a capture, whatever its name. */
export const isCapture = (firstBytes: Buffer): boolean => {
  const readBuffer = new ReadBuffer();
  readBuffer.append(withUtf8Text(firstBytes));
  return detectFormatAtStart(readBuffer) !== undefined;
};

/**
 * Detects the format, or returns `undefined` if there is no match so far. If the first record is damaged, a later one
 * is used, but only after the whole search window has arrived.
 */
export const detectFormat = (bytes: CaptureBytes): DetectedFormat | undefined => {
  const formatAtStart = detectFormatAtStart(bytes);
  if (formatAtStart !== undefined) return formatAtStart;
  if (!bytes.isAtEnd && bytes.end < detectionBytesMax) return undefined;
  if (describeUnsupportedFile(bytes.buffer.subarray(0, bytes.end)) !== undefined) return undefined;
  // Search the whole window for one format before trying the next. A PicoScenes frame contains data that looks like
  // FeitCSI, which could otherwise match at an earlier offset.
  for (const candidate of binaryFormats) {
    for (let offset = 1; offset < Math.min(bytes.end, detectionBytesMax); offset++) {
      const reader = candidate.open(bytes, offset);
      if (reader !== undefined) return { format: candidate.format, reader };
    }
  }
  return undefined;
};

/** Returns a reader that has already read this header. */
const createReaderFromHeader = (header: Uint8Array): DetectedFormat | undefined => {
  const bytes = new ReadBuffer();
  bytes.append(header);
  const detectedFormat = detectFormatAtStart(bytes);
  if (detectedFormat !== undefined) new RecordScanner(detectedFormat.reader, bytes).finish();
  return detectedFormat;
};

/** Detects the format of a reopened stream. The saved header is ignored if the writer now uses another format. */
const detectResumedFormat = (bytes: CaptureBytes, header: Uint8Array): DetectedFormat | undefined => {
  const detectedFormat = detectFormat(bytes);
  const savedFormat = createReaderFromHeader(header);
  if (savedFormat === undefined) return detectedFormat;
  // For ESP32 captures, prefer the reader that has parsed the saved CSV header, because only it knows a custom column
  // order.
  if (detectedFormat?.format === 'esp32' && savedFormat.format === 'esp32') return savedFormat;
  const frames = new RecordScanner(savedFormat.reader, new ReadBuffer()).add(bytes.buffer.subarray(0, bytes.end));
  return frames.length > 0 ? createReaderFromHeader(header) : detectedFormat;
};

// ── The stream ───────────────────────────────────────────────────────────────

/** Splits a stream into chunks of at most `chunkBytes`, until the signal aborts. */
class ChunkReader {
  readonly name: string;
  readonly #iterator: AsyncIterator<Uint8Array>;
  #remainingBytes: Uint8Array = new Uint8Array();
  /** Set only for UTF-16. Other input stays bytes, because it may be binary, or a log with noise from a serial line. */
  #decoder: ReturnType<typeof createTextDecoder> | undefined;
  /** Bytes received so far, counted before any conversion. */
  bytes = 0;

  constructor(name: string, stream: ByteStream) {
    this.name = name;
    this.#iterator = stream[Symbol.asyncIterator]();
  }

  /** @throws SourceError if the stream fails, or has invalid UTF-16 */
  async next(signal: AbortSignal): Promise<Uint8Array | undefined> {
    while (this.#remainingBytes.length === 0) {
      const result = await this.#read(signal);
      if (result === undefined) return undefined;
      this.#remainingBytes = this.bytes === 0 ? await this.#detectEncoding(result, signal) : this.#convert(result);
      this.bytes += result.length;
    }
    const chunk = this.#remainingBytes.subarray(0, chunkBytes);
    this.#remainingBytes = this.#remainingBytes.subarray(chunkBytes);
    return chunk;
  }

  /**
   * Reads the byte order mark, if there is one.
   * @param firstChunk the first chunk, which may be shorter than the mark
   */
  async #detectEncoding(firstChunk: Uint8Array, signal: AbortSignal): Promise<Uint8Array> {
    let firstBytes = firstChunk;
    while (firstBytes.length < byteOrderMarkBytesMax) {
      const nextChunk = await this.#read(signal);
      if (nextChunk === undefined) break;
      this.bytes += nextChunk.length;
      firstBytes = Buffer.concat([firstBytes, nextChunk]);
    }
    if (isUtf16(firstBytes)) this.#decoder = createTextDecoder(firstBytes);
    return this.#convert(firstBytes);
  }

  #convert(chunk: Uint8Array): Uint8Array {
    try {
      return this.#decoder === undefined ? chunk : Buffer.from(this.#decoder.decode(chunk, { stream: true }));
    } catch {
      throw new SourceError('CAPTURE_UNKNOWN_FORMAT', `${this.name}: ${wrongEncodingMessage}. ${rawSamplesHint}`);
    }
  }

  /** Reads the next chunk. The stream may stay silent indefinitely, so the signal can cancel the wait. */
  #read(signal: AbortSignal): Promise<Uint8Array | undefined> {
    return new Promise((resolve, reject) => {
      if (signal.aborted) return resolve(undefined);
      const stop = (): void => resolve(undefined);
      signal.addEventListener('abort', stop, { once: true });
      this.#iterator
        .next()
        .then(({ done, value }) => resolve(done === true ? undefined : value))
        .catch((error: unknown) => reject(this.#readError(error)))
        .finally(() => signal.removeEventListener('abort', stop));
    });
  }

  #readError(error: unknown): SourceError {
    return new SourceError('CAPTURE_UNREADABLE', `${this.name}: ${errorText(error)}`);
  }

  /** Closes the stream without awaiting `return()`, which never resolves on a silent stream. */
  close(): void {
    this.#iterator.return?.().catch(() => undefined);
  }
}
