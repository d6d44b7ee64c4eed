/** What `capture` reads: one source or several files one after another, of which it takes the frames that were asked for. */
import { accessSync, constants, existsSync, statSync } from 'node:fs';
import { resolve, sep } from 'node:path';
import { FileError, UsageError } from '../../cluster/errors.ts';
import type { ByteStream } from '../../hardware/csi/capture.ts';
import { Elapsed, unixUsOf } from '../../hardware/csi/frameTime.ts';
import { turnedFlat } from '../../hardware/csi/phase.ts';
import { csiScaleOf } from '../../hardware/csi/scale.ts';
import { openCsi } from '../../hardware/open.ts';
import { type CaptureCounts, type CsiFrame, type CsiSource, csiFrame } from '../../hardware/ports.ts';
import { readMac } from '../../protocol/bytes.ts';
import type { Arguments, Context } from '../command.ts';
import { parseDuration, parseTime } from '../times.ts';

/** `-?type=ci8&rate=20e6` stands for raw samples on standard input. */
const isAddress = (word: string): boolean => /^(sim:|rtl_tcp:|-\?)/.test(word);

export interface Input {
  readonly input: string | ByteStream;
  /** Whether it can be read twice. */
  readonly isFile: boolean;
}

/** @throws FileError when the file does not exist, the system's error when it may not be read */
export const inputOf = ({ cwd, stdin }: Context, word: string): Input => {
  if (word === '-') return { input: stdin as ByteStream, isFile: false };
  if (isAddress(word)) return { input: word, isFile: false };
  const path = resolve(cwd, word);
  const file = existsSync(path) ? path : path.replace(/\?[^?]*$/, '');
  const found = statSync(file, { throwIfNoEntry: false });
  if (found === undefined) throw new FileError(file, '', 'expected a capture, found nothing of that name');
  if (found.isDirectory()) throw new FileError(file, '', 'expected a capture, found a directory');
  accessSync(file, constants.R_OK);
  return { input: path, isFile: found.isFile() };
};

// ── Several files ───────────────────────────────────────────────────────────

const sum = (all: readonly Readonly<CaptureCounts>[]): CaptureCounts => {
  const damaged: Record<string, number> = {};
  for (const counts of all)
    for (const [reason, times] of Object.entries(counts.damaged)) damaged[reason] = (damaged[reason] ?? 0) + times;
  const total = (name: 'bytes' | 'frames' | 'others'): number => all.reduce((so, counts) => so + counts[name], 0);
  return { bytes: total('bytes'), frames: total('frames'), others: total('others'), damaged };
};

/** The shortest end of each path that no other one has: files of several days may have the same name. */
const namesOf = (paths: readonly string[]): readonly string[] =>
  paths.map((path) => {
    const parts = path.split(sep);
    const names = parts.map((_, at) => parts.slice(-1 - at).join(sep));
    return names.find((name) => paths.every((one) => one === path || !one.endsWith(sep + name))) ?? path;
  });

/** Each frame tells in `details.file` where it is from. */
class FilesSource implements CsiSource {
  readonly #open: (path: string) => Promise<CsiSource>;
  readonly #paths: readonly string[];
  readonly #opened: CsiSource[];

  constructor(first: CsiSource, paths: readonly string[], open: (path: string) => Promise<CsiSource>) {
    this.#opened = [first];
    this.#paths = paths;
    this.#open = open;
  }

  get format(): CsiSource['format'] {
    return this.#opened.at(-1)?.format ?? 'array';
  }

  get counts(): CaptureCounts {
    return sum(this.#opened.map(({ counts }) => counts));
  }

  get remarks(): readonly string[] {
    return [...new Set(this.#opened.flatMap(({ remarks }) => remarks ?? []))];
  }

  async *frames(signal: AbortSignal): AsyncGenerator<CsiFrame, void, undefined> {
    const names = namesOf(this.#paths);
    for (const [at, path] of this.#paths.entries()) {
      if (signal.aborted) return;
      const source = this.#opened[at] ?? (await this.#open(path));
      if (at > 0) this.#opened.push(source);
      const file = names[at] ?? path;
      for await (const frame of source.frames(signal))
        yield csiFrame({ ...frame, details: { ...frame.details, file } });
      await source.close();
    }
  }

  async close(): Promise<void> {
    for (const source of this.#opened) await source.close();
  }
}

/** @throws SourceError if a source is missing or its format is unknown; of several, the first is opened at once */
export const openInputs = async (
  inputs: readonly Input[],
  { clock }: Pick<Context, 'clock'>,
  signal: AbortSignal,
): Promise<CsiSource> => {
  const open = (input: Input['input']): Promise<CsiSource> => openCsi(input, { clock }, signal);
  const [first] = inputs;
  if (first === undefined) throw new UsageError('missing argument <source>');
  if (inputs.length === 1) return open(first.input);
  const paths = inputs.map(({ input, isFile }) => {
    if (typeof input !== 'string' || !isFile) throw new UsageError('several sources: expected files only');
    return input;
  });
  return new FilesSource(await open(first.input), paths, open);
};

// ── Which frames, and how ───────────────────────────────────────────────────

/** A value that any frame has, without regard to letter case. */
const fieldOf = (frame: CsiFrame, name: string): unknown => {
  const fields: Readonly<Record<string, unknown>> = { ...frame.details, ...frame };
  const found = Object.keys(fields).find((one) => one.toLowerCase() === name.toLowerCase());
  return found === undefined ? undefined : fields[found];
};

/** @param seconds since the first frame; undefined for a frame without a time */
type Test = (frame: CsiFrame, seconds: number | undefined) => boolean;

/** `from=5s` counts from the first frame, `from=2026-03-01T07:30` by the clock of the PC. @throws UsageError */
const timeTest = (name: string, text: string, nowMs: number): Test => {
  const isWithin = (time: number | undefined, limit: number): boolean =>
    time !== undefined && (name === 'from' ? time >= limit : time < limit);
  const durationMs = parseDuration(text);
  if (durationMs !== undefined) return (_, seconds) => isWithin(seconds, durationMs / 1_000);
  const timeMs = parseTime(text, nowMs);
  if (timeMs === undefined)
    throw new UsageError(
      `--only ${name}: expected a time since the first frame, such as 30s, or one of the calendar, got '${text}'`,
    );
  return (frame) => isWithin(unixUsOf(frame), 1_000 * timeMs);
};

/** Chooses frames by what `--only` names, such as `core=0,modulation=HE,from=5s,to=20s`. */
export class FrameFilter {
  readonly #tests: readonly Test[];
  readonly #elapsed = new Elapsed();
  /** Names that no frame has had so far. */
  readonly unknown = new Set<string>();
  /** What frames have, to name it where a name is unknown. */
  readonly known = new Set<string>();

  /** @throws UsageError */
  constructor(text: string, nowMs: number) {
    this.#tests = text.split(',').map((one) => {
      const [name = '', value = ''] = one.split('=', 2).map((part) => part.trim());
      if (value === '') throw new UsageError(`--only: expected name=value, such as core=0 or from=5s, got '${one}'`);
      return name === 'from' || name === 'to' ? timeTest(name, value, nowMs) : this.#fieldTest(name, value);
    });
  }

  #fieldTest(name: string, text: string): Test {
    const wanted = (readMac(text) ?? text).toLowerCase();
    this.unknown.add(name);
    return (frame) => {
      const value = fieldOf(frame, name);
      if (value !== undefined) this.unknown.delete(name);
      else for (const field of Object.keys(frame.details)) this.known.add(field);
      return String(value).toLowerCase() === wanted;
    };
  }

  takes(frame: CsiFrame): boolean {
    const seconds = this.#elapsed.at(frame);
    // All are asked, so that each learns which names there are.
    return this.#tests.filter((test) => !test(frame, seconds)).length === 0;
  }
}

/** Changes the values of a frame as `--scaled` and `--phase` ask. @throws UsageError */
export const valuesAsAsked = (args: Arguments): ((frame: CsiFrame) => CsiFrame) => {
  const [isScaled, isFlat] = [args.flag('scaled'), args.flag('phase')];
  let isFirst = true;
  return (given) => {
    let frame = given;
    if (isScaled) {
      const scale = csiScaleOf(frame);
      if (scale === undefined && isFirst)
        throw new UsageError('--scaled: this capture does not tell the RSSI of its frames');
      isFirst = false;
      // A single frame without an RSSI has no values that could be compared.
      frame = csiFrame({ ...frame, csi: frame.csi.map((value) => value * (scale ?? Number.NaN)) });
    }
    return isFlat ? csiFrame({ ...frame, csi: turnedFlat(frame) }) : frame;
  };
};
