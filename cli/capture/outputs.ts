/** Writes the frames of `capture` to their outputs: JSON lines, CSV rows and files. */
import { writeFileSync } from 'node:fs';
import { basename, resolve } from 'node:path';
import { UsageError } from '../../cluster/errors.ts';
import type { CsiFrame } from '../../hardware/ports.ts';
import type { Arguments } from '../arguments.ts';
import type { Context } from '../context.ts';
import { formatCount } from '../render/text.ts';
import { FrameArrays } from './arrays.ts';
import type { CsvRows } from './csv.ts';
import { FeaturesFile, guardAgainstOverwrite } from './featuresFile.ts';
import { frameToJson } from './formats.ts';
import { SvgPlot } from './picture.ts';
import type { FrameTally } from './tally.ts';

/**
 * The first ZIP header of an `.npz` written by `capture`, after its flags. NumPy writes a different header, so only a file with this one
 * is safe to overwrite.
 */
const npzHeader = `\0\0\0\0!${'\0'.repeat(13)}\x07\0\0\0csi.npy`;

/**
 * The output formats that are written after the last frame. Each maps to a marker string that identifies files written
 * by `capture`.
 */
const fileMarkers = { npz: npzHeader, mat: 'written by isochron', svg: 'data-by="isochron"' } as const;
type OutputKind = keyof typeof fileMarkers;

interface OutputFile {
  readonly kind: OutputKind;
  /** The name as the user typed it. */
  readonly name: string;
  readonly path: string;
}

/**
 * Returns the output files that the command line requests.
 * @param positionalArgs the positional arguments. They include the image file name, because `--plot` is a boolean flag.
 */
export const filesToWrite = (
  args: Arguments<'capture'>,
  positionalArgs: readonly string[],
  cwd: string,
): readonly OutputFile[] => {
  const svgFile = positionalArgs.find((argument) => /\.svg$/i.test(argument));
  if (svgFile !== undefined && !args.plot) throw new UsageError(`${svgFile} is an image; add --plot to write it`);
  const names = { npz: args.npz, mat: args.mat, svg: svgFile };
  return (Object.keys(fileMarkers) as OutputKind[]).flatMap((kind) => {
    const name = names[kind];
    if (name === undefined) return [];
    const option = kind === 'svg' ? '--plot' : `--${kind}`;
    if (name === '-') throw new UsageError(`${option}: expected a file, because standard output is used for the table`);
    const path = resolve(cwd, name);
    if (positionalArgs.some((argument) => argument !== svgFile && resolve(cwd, argument) === path))
      throw new UsageError(`${option}: ${name} is the capture itself; choose a different output file`);
    guardAgainstOverwrite(path, fileMarkers[kind], option);
    return [{ kind, name, path }];
  });
};

/** Returns the first source's base name, and the number of other sources. */
const formatHeading = (source: string): string => {
  const [first = '', ...otherNames] = source.split(', ').map((name) => basename(name));
  return otherNames.length === 0 ? first : `${first} and ${otherNames.length} more`;
};

export class CaptureOutputs {
  readonly #context: Context;
  readonly #withCsi: boolean;
  readonly #csv: CsvRows | undefined;
  readonly #features: FeaturesFile | undefined;
  readonly #featuresFileName: string | undefined;
  readonly #files: readonly OutputFile[];
  readonly #arrays: FrameArrays | undefined;
  readonly #svgPlot: SvgPlot | undefined;
  readonly #source: string;

  /** @throws the system error if `--out` cannot be written */
  constructor(
    context: Context,
    args: Arguments<'capture'>,
    {
      files,
      csv,
      source,
      format,
    }: { files: readonly OutputFile[]; csv: CsvRows | undefined; source: string; format: string },
  ) {
    this.#context = context;
    this.#withCsi = args.csi;
    this.#csv = csv;
    this.#source = source;
    this.#files = files;
    this.#featuresFileName = args.out;
    this.#features =
      this.#featuresFileName === undefined
        ? undefined
        : new FeaturesFile(resolve(context.cwd, this.#featuresFileName), { source, format });
    this.#arrays = files.some(({ kind }) => kind !== 'svg') ? new FrameArrays(args.scaled) : undefined;
    this.#svgPlot = files.some(({ kind }) => kind === 'svg') ? new SvgPlot() : undefined;
  }

  /**
   * Passes a frame to every output.
   * @param completedWindow the window that this frame completed, if any
   */
  add(frame: CsiFrame, frameNumber: number, completedWindow: ReturnType<FrameTally['add']>): void {
    const { output } = this.#context;
    if (completedWindow !== undefined) this.#features?.add(completedWindow.sender, completedWindow.window);
    if (this.#csv !== undefined) output.document(this.#csv.add(frame));
    if (output.json) output.result(frameToJson(frameNumber, frame, this.#withCsi), () => '');
    this.#arrays?.add(frame);
    this.#svgPlot?.add(frame);
  }

  /** Whether `--plot` writes to a file instead of the terminal. */
  get hasSvgPlot(): boolean {
    return this.#svgPlot !== undefined;
  }

  closeFeatures(): void {
    this.#features?.close();
  }

  /** Writes and reports the output files, unless there were no frames. */
  finish(frameCount: number): void {
    const { output } = this.#context;
    if (this.#features !== undefined)
      output.message(`${this.#featuresFileName}: ${formatCount(this.#features.windowCount, 'window')}`);
    if (this.#csv !== undefined && this.#csv.headerRows > 1)
      output.message(`the antennas or tones changed, so the CSV has ${this.#csv.headerRows} header rows`);
    if (frameCount === 0) return;
    for (const { kind, name, path } of this.#files) {
      if (kind === 'svg') writeFileSync(path, this.#svgPlot?.svg(formatHeading(this.#source)) ?? '');
      else this.#arrays?.write(path, kind);
      output.message(`${name}: ${formatCount(frameCount, 'frame')}`);
    }
  }
}
