/**
 * Writes and reads the trace of a simulation run as NDJSON: a header (scenario and hash), then one line for each entry
 * and invariant violation in order of time. Files are processed in blocks, so memory does not grow with their length.
 *
 * The header is `{format: 'isochron-trace', version: 1, isochron, traceHash, entries, violations, virtualMs,
 * scenario}`, every other line `{atMs, node, type, …}`; `type` is `started`, `head`, `clock`, `fault` or `violation`,
 * and `node` is `*` for an entry about several nodes. `head` records the leader that a node follows. Two runs with the
 * same hash are the same run, on every version of Node.
 */
import { closeSync, openSync, writeSync } from 'node:fs';
import { type FileHandle, open } from 'node:fs/promises';
import { z } from 'zod';
import { IsochronError } from '../protocol/errors.ts';
import type { RunResult } from './run.ts';
import { faultSchema, parseScenario, type Scenario } from './scenario.ts';
import type { TraceEntry } from './trace.ts';
import type { Violation } from './watch.ts';

const formatName = 'isochron-trace';
const formatVersion = 1;

export interface TraceHeader {
  /** Identifies the file as a trace. */
  readonly format: typeof formatName;
  /** The version of the file format. */
  readonly version: typeof formatVersion;
  /** The version of isochron that ran the simulation. */
  readonly isochron: string;
  /** Hash of the entries, as in `RunResult.traceHash`. */
  readonly traceHash: string;
  /** Number of entries. It is used to detect a truncated file. */
  readonly entries: number;
  /** Number of violations, which are not counted in `entries`. */
  readonly violations: number;
  /** The duration of the run in virtual time. */
  readonly virtualMs: number;
  /** The scenario, from which the run can be repeated. */
  readonly scenario: Scenario;
}

export interface ViolationRecord extends Violation {
  /** Distinguishes a violation from the trace entries. */
  readonly type: 'violation';
}

/** A line after the header. */
export type TraceRecord = TraceEntry | ViolationRecord;

/** A record with its position in the file. */
export interface TraceLine {
  /** Line number; the header is line 1. */
  readonly line: number;
  /** Byte offset of the line in the file. */
  readonly offset: number;
  /** The parsed entry or violation. */
  readonly record: TraceRecord;
  /** The raw text of the line. */
  readonly text: string;
}

/** A line of a trace file is invalid, so the rest of the file is unreliable. `details.line` is 1-based. */
export class TraceDamagedError extends IsochronError {
  constructor(file: string, line: number, expected: string, cause?: unknown) {
    super('TRACE_DAMAGED', 422, `${file}:${line}: ${expected}`, { cause, details: { file, line } });
  }
}

/** A trace file is truncated. All lines before `details.line` are valid. */
export class TraceTruncatedError extends IsochronError {
  constructor(file: string, line: number, expectation: string) {
    super('TRACE_TRUNCATED', 422, `${file}:${line}: the file ends here; ${expectation}`, { details: { file, line } });
  }
}

const nodeSchema = z.string().min(1).max(64);
const countSchema = z.int().nonnegative();
const timeSchema = z.number().nonnegative();
const leaderSchema = z.strictObject({ name: nodeSchema, term: countSchema, self: z.boolean() });
const clockSchema = z.strictObject({
  baseMs: z.number(),
  epoch: countSchema,
  synchronized: z.boolean(),
  term: countSchema,
  head: nodeSchema.nullable(),
  rttMs: z.number(),
});
const commonFields = { atMs: timeSchema, node: nodeSchema };
const recordSchema = z.discriminatedUnion('type', [
  z.strictObject({ ...commonFields, type: z.literal('started') }),
  z.strictObject({ ...commonFields, type: z.literal('head'), value: leaderSchema.nullable() }),
  z.strictObject({ ...commonFields, type: z.literal('clock'), value: clockSchema }),
  z.strictObject({ ...commonFields, type: z.literal('fault'), phase: z.enum(['begins', 'ends']), value: faultSchema }),
  z.strictObject({ ...commonFields, type: z.literal('violation'), promise: z.string(), what: z.string() }),
]);

const headerSchema = z.object({
  format: z.literal(formatName, `expected '${formatName}'`),
  version: z.literal(formatVersion, `expected ${formatVersion}; upgrade isochron to read this trace`),
  isochron: z.string(),
  traceHash: z.string(),
  entries: countSchema,
  violations: countSchema,
  virtualMs: timeSchema,
  scenario: z.unknown(),
});

/** Writes a trace while a finished run is replayed. The result is already known, so the header can be written first. */
export class TraceWriter {
  readonly #fd: number;
  readonly #violations: readonly Violation[];
  #violationsWritten = 0;
  #bufferedText = '';

  /** @throws the system error if the file cannot be written */
  constructor(file: string, result: RunResult, isochronVersion: string) {
    const { scenario, traceHash, entries, violations, virtualMs } = result;
    this.#violations = [...violations].sort((a, b) => a.atMs - b.atMs);
    const header: TraceHeader = {
      format: formatName,
      version: formatVersion,
      isochron: isochronVersion,
      traceHash,
      entries,
      violations: violations.length,
      virtualMs,
      scenario,
    };
    this.#fd = openSync(file, 'w');
    this.#writeLine(header);
  }

  /** Writes an entry, preceded by any earlier violations. A violation comes after all entries with the same time. */
  add(entry: TraceEntry): void {
    this.#writeViolationsBefore(entry.atMs);
    this.#writeLine(entry);
  }

  /** Writes the remaining violations and closes the file. */
  close(): void {
    this.#writeViolationsBefore(Number.POSITIVE_INFINITY);
    this.#flush();
    closeSync(this.#fd);
  }

  #writeViolationsBefore(atMs: number): void {
    for (
      let violation = this.#violations[this.#violationsWritten];
      violation !== undefined && violation.atMs < atMs;
    ) {
      this.#writeLine({ ...violation, type: 'violation' } satisfies ViolationRecord);
      this.#violationsWritten += 1;
      violation = this.#violations[this.#violationsWritten];
    }
  }

  #writeLine(value: object): void {
    this.#bufferedText += `${JSON.stringify(value)}\n`;
    if (this.#bufferedText.length >= blockBytes) this.#flush();
  }

  #flush(): void {
    writeSync(this.#fd, this.#bufferedText);
    this.#bufferedText = '';
  }
}

const blockBytes = 65_536;
/** The header can be large, because a scenario may have 100,000 faults. */
const headerBytesMax = 32 * 1_048_576;
const lineBytesMax = 1_048_576;

interface RawLine {
  readonly offset: number;
  readonly text: string;
  /** Whether the line ends with a newline. The last line of a truncated file does not. */
  readonly isComplete: boolean;
}

/** Reads a trace file in blocks, starting at the beginning or at any line. */
export class TraceReader {
  /** The path of the trace file. */
  readonly file: string;
  /** The file's header. */
  readonly header: TraceHeader;
  /** Offset of the first record. */
  readonly #firstRecordOffset: number;

  private constructor(file: string, header: TraceHeader, startOffset: number) {
    this.file = file;
    this.header = header;
    this.#firstRecordOffset = startOffset;
  }

  /**
   * Opens a trace file and reads its header.
   * @throws TraceDamagedError, TraceTruncatedError, or the system error if the file does not exist
   */
  static async open(file: string): Promise<TraceReader> {
    for await (const rawLine of readRawLines(file, 0, headerBytesMax)) {
      const header = parseHeader(file, rawLine);
      return new TraceReader(file, header, Buffer.byteLength(rawLine.text) + 1);
    }
    throw new TraceTruncatedError(file, 1, 'expected a header');
  }

  /**
   * Yields all records, or resumes at `start`, the position of a previously read line.
   * @throws TraceDamagedError for an invalid line, or TraceTruncatedError after the last record if records are missing
   */
  async *records(start?: Pick<TraceLine, 'line' | 'offset'>): AsyncGenerator<TraceLine> {
    const { file } = this;
    let line = start?.line ?? 2;
    for await (const rawLine of readRawLines(file, start?.offset ?? this.#firstRecordOffset, lineBytesMax)) {
      if (rawLine.text.length > lineBytesMax) throw new TraceDamagedError(file, line, 'expected a shorter line');
      if (!rawLine.isComplete) throw new TraceTruncatedError(file, line, 'expected the rest of this line');
      yield { line, offset: rawLine.offset, text: rawLine.text, record: parseRecord(file, line, rawLine.text) };
      line += 1;
    }
    this.#checkLength(line - 2);
  }

  #checkLength(recordCount: number): void {
    const { entries, violations } = this.header;
    const expected = entries + violations;
    if (recordCount < expected)
      throw new TraceTruncatedError(this.file, recordCount + 2, `expected ${expected} records, found ${recordCount}`);
    if (recordCount > expected)
      throw new TraceDamagedError(this.file, expected + 2, `expected no more than ${expected} records`);
  }
}

const parseHeader = (file: string, rawLine: RawLine): TraceHeader => {
  if (rawLine.text.length > headerBytesMax) throw new TraceDamagedError(file, 1, 'expected a shorter header');
  if (!rawLine.isComplete) throw new TraceTruncatedError(file, 1, 'expected the rest of the header');
  const parsed = headerSchema.safeParse(parseJsonLine(file, 1, rawLine.text));
  if (!parsed.success)
    throw new TraceDamagedError(file, 1, `invalid trace header: ${describeFirstIssue(parsed.error)}`);
  try {
    return { ...parsed.data, scenario: parseScenario(parsed.data.scenario) };
  } catch (error) {
    throw new TraceDamagedError(file, 1, `scenario: ${(error as Error).message}`, error);
  }
};

const parseRecord = (file: string, line: number, text: string): TraceRecord => {
  const parsed = recordSchema.safeParse(parseJsonLine(file, line, text));
  if (parsed.success) return parsed.data;
  throw new TraceDamagedError(file, line, describeFirstIssue(parsed.error));
};

const describeFirstIssue = ({ issues: [issue] }: z.ZodError): string =>
  [issue?.path.join('.') ?? '', issue?.message ?? 'invalid'].filter((part) => part !== '').join(': ');

const parseJsonLine = (file: string, line: number, text: string): unknown => {
  try {
    return JSON.parse(text);
  } catch (error) {
    throw new TraceDamagedError(file, line, 'expected JSON', error);
  }
};

/**
 * Yields the lines of a file, starting at an offset. A line longer than `bytesMax` is truncated and ends the iteration.
 */
const readRawLines = async function* (file: string, startOffset: number, bytesMax: number): AsyncGenerator<RawLine> {
  const handle = await open(file);
  try {
    let partialLine: Buffer = Buffer.alloc(0);
    let offset = startOffset;
    for await (const block of readBlocks(handle, startOffset)) {
      const buffer = partialLine.length === 0 ? block : Buffer.concat([partialLine, block]);
      let start = 0;
      for (let end = buffer.indexOf(newlineByte); end >= 0; end = buffer.indexOf(newlineByte, start)) {
        yield { offset, text: buffer.toString('utf8', start, end), isComplete: true };
        offset += end + 1 - start;
        start = end + 1;
      }
      partialLine = buffer.subarray(start);
      if (partialLine.length > bytesMax) break;
    }
    if (partialLine.length > 0) yield { offset, text: partialLine.toString(), isComplete: false };
  } finally {
    await handle.close();
  }
};

const newlineByte = 0x0a;

const readBlocks = async function* (handle: FileHandle, startOffset: number): AsyncGenerator<Buffer> {
  for (let position = startOffset; ; ) {
    const { bytesRead, buffer } = await handle.read(Buffer.alloc(blockBytes), 0, blockBytes, position);
    if (bytesRead === 0) return;
    position += bytesRead;
    yield buffer.subarray(0, bytesRead);
  }
};
