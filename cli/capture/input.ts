/** Opens the sources of `capture`, which may be several files in sequence, and filters and transforms their frames. */
import { accessSync, constants, existsSync, statSync } from 'node:fs';
import { resolve, sep } from 'node:path';
import { FileError, UsageError } from '../../cluster/errors.ts';
import type { ByteStream } from '../../hardware/csi/capture.ts';
import { ElapsedTimeTracker, unixUsOf } from '../../hardware/csi/frameTime.ts';
import { sanitisePhases } from '../../hardware/csi/phase.ts';
import { csiScaleOf } from '../../hardware/csi/scale.ts';
import { openCsi } from '../../hardware/open.ts';
import { type CaptureCounts, type CsiFrame, type CsiSource, csiFrame } from '../../hardware/ports.ts';
import { readMac } from '../../protocol/mac.ts';
import type { Arguments } from '../arguments.ts';
import type { Context } from '../context.ts';
import { parseDuration, parseTime } from '../times.ts';

/**
 * Returns true for a source that is not a file path, such as `sim:`, `tcp://host:port`, or `-?type=ci8&rate=20e6`
 * for raw samples on stdin.
 */
const isSourceUrl = (source: string): boolean => /^(sim:|rtl_tcp:|-\?|\w+:\/\/)/.test(source);

export interface CaptureInput {
  readonly input: string | ByteStream;
  /** Whether the input can be read twice. */
  readonly isFile: boolean;
}

/** @throws FileError if the file does not exist, or the system error if it is not readable */
export const resolveInput = ({ cwd, stdin }: Context, source: string): CaptureInput => {
  if (source === '-') return { input: stdin as ByteStream, isFile: false };
  if (isSourceUrl(source)) return { input: source, isFile: false };
  const path = resolve(cwd, source);
  // A path may end in reader options, such as `?rate=20e6`, which are not part of the file name.
  const file = existsSync(path) ? path : path.replace(/\?[^?]*$/, '');
  const stats = statSync(file, { throwIfNoEntry: false });
  if (stats === undefined) throw new FileError(file, '', 'expected a capture, but the file does not exist');
  if (stats.isDirectory()) throw new FileError(file, '', 'expected a capture, found a directory');
  accessSync(file, constants.R_OK);
  return { input: path, isFile: stats.isFile() };
};

// ── Several files ───────────────────────────────────────────────────────────

const sumCounts = (countsPerFile: readonly Readonly<CaptureCounts>[]): CaptureCounts => {
  const damaged: Record<string, number> = {};
  for (const counts of countsPerFile)
    for (const [reason, occurrences] of Object.entries(counts.damaged))
      damaged[reason] = (damaged[reason] ?? 0) + occurrences;
  const total = (name: 'bytes' | 'frames' | 'others'): number =>
    countsPerFile.reduce((total, counts) => total + counts[name], 0);
  return { bytes: total('bytes'), frames: total('frames'), others: total('others'), damaged };
};

/** Returns the shortest unique suffix of each path, because files from different days may have the same name. */
const shortestUniqueNames = (paths: readonly string[]): readonly string[] =>
  paths.map((path) => {
    const parts = path.split(sep);
    const names = parts.map((_, index) => parts.slice(-1 - index).join(sep));
    return (
      names.find((name) => paths.every((otherPath) => otherPath === path || !otherPath.endsWith(sep + name))) ?? path
    );
  });

/** Reads several files in sequence, and records each frame's origin in `details.file`. */
class MultiFileSource implements CsiSource {
  readonly #open: (path: string) => Promise<CsiSource>;
  readonly #paths: readonly string[];
  readonly #sources: CsiSource[];

  constructor(first: CsiSource, paths: readonly string[], open: (path: string) => Promise<CsiSource>) {
    this.#sources = [first];
    this.#paths = paths;
    this.#open = open;
  }

  get format(): CsiSource['format'] {
    return this.#sources.at(-1)?.format ?? 'array';
  }

  get counts(): CaptureCounts {
    return sumCounts(this.#sources.map(({ counts }) => counts));
  }

  /** Warnings about values that were assumed because the files' metadata is incomplete. */
  get remarks(): readonly string[] {
    return [...new Set(this.#sources.flatMap(({ remarks }) => remarks ?? []))];
  }

  get problem(): string | undefined {
    return this.#sources.at(-1)?.problem;
  }

  explainNoFrames(): string {
    return this.#sources.at(-1)?.explainNoFrames?.() ?? 'none of the files contains a readable frame';
  }

  async *frames(signal: AbortSignal): AsyncGenerator<CsiFrame, void, undefined> {
    const names = shortestUniqueNames(this.#paths);
    for (const [index, path] of this.#paths.entries()) {
      if (signal.aborted) return;
      const source = this.#sources[index] ?? (await this.#open(path));
      if (index > 0) this.#sources.push(source);
      const file = names[index] ?? path;
      for await (const frame of source.frames(signal))
        yield csiFrame({ ...frame, details: { ...frame.details, file } });
      await source.close();
    }
  }

  async close(): Promise<void> {
    for (const source of this.#sources) await source.close();
  }
}

/**
 * Opens the first source immediately and the others on demand.
 * @throws SourceError if a source is missing or its format is unknown
 */
export const openInputs = async (
  inputs: readonly CaptureInput[],
  { clock }: Pick<Context, 'clock'>,
  signal: AbortSignal,
): Promise<CsiSource> => {
  const open = (input: CaptureInput['input']): Promise<CsiSource> => openCsi(input, { clock }, signal);
  const [first] = inputs;
  if (first === undefined) throw new UsageError('missing argument <source>');
  if (inputs.length === 1) return open(first.input);
  const paths = inputs.map(({ input, isFile }) => {
    if (typeof input !== 'string' || !isFile)
      throw new UsageError('when several sources are given, they must all be files');
    return input;
  });
  return new MultiFileSource(await open(first.input), paths, open);
};

// ── Filtering and transforming frames ───────────────────────────────────────

/** Looks up a frame field by name, ignoring case. */
const findField = (frame: CsiFrame, name: string): unknown => {
  const fields: Readonly<Record<string, unknown>> = { ...frame.details, ...frame };
  const matchingName = Object.keys(fields).find((fieldName) => fieldName.toLowerCase() === name.toLowerCase());
  return matchingName === undefined ? undefined : fields[matchingName];
};

/**
 * Tests a frame against one condition of `--only`.
 * @param seconds the time since the first frame, or undefined for a frame without a timestamp
 */
type FramePredicate = (frame: CsiFrame, seconds: number | undefined) => boolean;

/**
 * Builds the predicate for `from` or `to`. A duration such as `5s` is relative to the first frame, and a date such as
 * `2026-03-01T07:30` refers to the recording computer's clock.
 * @throws UsageError
 */
const timePredicate = (name: string, text: string, nowMs: number): FramePredicate => {
  const satisfiesTimeBound = (time: number | undefined, limit: number): boolean =>
    time !== undefined && (name === 'from' ? time >= limit : time < limit);
  const durationMs = parseDuration(text);
  if (durationMs !== undefined) return (_, seconds) => satisfiesTimeBound(seconds, durationMs / 1_000);
  const timeMs = parseTime(text, nowMs);
  if (timeMs === undefined)
    throw new UsageError(
      `--only ${name}: expected a time since the first frame, such as 30s, or a date and time, got '${text}'`,
    );
  return (frame) => satisfiesTimeBound(unixUsOf(frame), 1_000 * timeMs);
};

/** Selects frames according to `--only`, such as `core=0,modulation=HE,from=5s,to=20s`. */
export class FrameFilter {
  readonly #predicates: readonly FramePredicate[];
  readonly #elapsed = new ElapsedTimeTracker();
  /** The fields named in the filter that have not appeared in any frame yet. */
  readonly unknownFields = new Set<string>();
  /** The fields seen in frames so far, listed in the error message for an unknown field. */
  readonly knownFields = new Set<string>();

  /** Parses the comma-separated conditions. ¶ @throws UsageError if a condition is malformed */
  constructor(text: string, nowMs: number) {
    this.#predicates = text.split(',').map((condition) => {
      const [name = '', value = ''] = condition.split('=', 2).map((part) => part.trim());
      if (value === '')
        throw new UsageError(`--only: expected name=value, such as core=0 or from=5s, got '${condition}'`);
      return name === 'from' || name === 'to' ? timePredicate(name, value, nowMs) : this.#fieldPredicate(name, value);
    });
  }

  #fieldPredicate(name: string, text: string): FramePredicate {
    const expectedValue = (readMac(text) ?? text).toLowerCase();
    this.unknownFields.add(name);
    return (frame) => {
      const value = findField(frame, name);
      if (value !== undefined) this.unknownFields.delete(name);
      else for (const field of Object.keys(frame.details)) this.knownFields.add(field);
      return String(value).toLowerCase() === expectedValue;
    };
  }

  accepts(frame: CsiFrame): boolean {
    const seconds = this.#elapsed.at(frame);
    // `filter` avoids short-circuiting: each predicate must run, because it records the field names that it sees.
    return this.#predicates.filter((predicate) => !predicate(frame, seconds)).length === 0;
  }
}

/**
 * Returns a function that applies `--scaled` and `--phase` to a frame.
 * @throws UsageError
 */
export const createFrameTransform = (args: Arguments<'capture'>): ((frame: CsiFrame) => CsiFrame) => {
  const { scaled: isScaled, phase: removesPhaseSlope } = args;
  let isFirstFrame = true;
  return (originalFrame) => {
    let frame = originalFrame;
    if (isScaled) {
      const scale = csiScaleOf(frame);
      if (scale === undefined && isFirstFrame)
        throw new UsageError('--scaled: this capture does not record per-frame RSSI');
      isFirstFrame = false;
      // A later frame without an RSSI cannot be scaled, so its values become NaN.
      frame = csiFrame({ ...frame, csi: frame.csi.map((value) => value * (scale ?? Number.NaN)) });
    }
    return removesPhaseSlope ? csiFrame({ ...frame, csi: sanitisePhases(frame) }) : frame;
  };
};
