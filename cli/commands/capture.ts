/** `isochron capture` shows channel measurements from a radio, a recording or a simulation. It needs no cluster. */

import { UsageError } from '../../cluster/errors.ts';
import { type CsiFrame, type CsiSource, SourceError } from '../../hardware/ports.ts';
import { Timeout } from '../../timing/timeout.ts';
import { every, sleepUnlessAborted } from '../../timing/waiting.ts';
import type { Arguments } from '../arguments.ts';
import { CsvRows } from '../capture/csv.ts';
import { captureSummaryToJson } from '../capture/formats.ts';
import { type CaptureInput, createFrameTransform, FrameFilter, openInputs, resolveInput } from '../capture/input.ts';
import { evaluateKeyAgreement, formatKeyAgreement } from '../capture/keys.ts';
import { explainNoFrames } from '../capture/noFrames.ts';
import { CaptureOutputs, filesToWrite } from '../capture/outputs.ts';
import { type ChannelRecording, surveyRecording } from '../capture/recording.ts';
import { type CaptureStats, captureSummaryLines, durationSeconds, plotBusiestSender } from '../capture/table.ts';
import { FrameTally } from '../capture/tally.ts';
import type { Context } from '../context.ts';
import { type ExitCode, exitCodes } from '../exitCodes.ts';
import { parseMacOption } from '../manifest/values.ts';
import { inlineScreen, type Screen } from '../terminal.ts';

const drawIntervalMs = 250;
/** While a long file is read, the command yields to the event loop this often, to redraw and to handle signals. */
const yieldIntervalMs = 50;
/** Plot width without a terminal. It fits into an email or a bug report. */
const plotWidthDefault = 80;
/** Maximum number of other senders to list when the requested sender was not received. */
const otherSendersMax = 5;

/** @throws UsageError for options that contradict each other */
const checkOptions = (args: Arguments<'capture'>, isJson: boolean): void => {
  const isCsv = args.csv;
  const writesArrayFile = args.npz !== undefined || args.mat !== undefined;
  if (isCsv && isJson) throw new UsageError('--csv and --json cannot be combined');
  if (args.csi && !isJson && !isCsv)
    throw new UsageError('--csi requires --json or --csv; to draw the values, use --plot');
  if (args.phase && !isCsv && !writesArrayFile && !(isJson && args.csi))
    throw new UsageError('--phase requires --csv, --npz, --mat, or --json with --csi');
  if (args.out === '-') throw new UsageError('--out: expected a file, because standard output is used for the table');
};

export const run = async (context: Context, args: Arguments<'capture'>): Promise<ExitCode | undefined> => {
  const { clock, cwd, output, signal } = context;
  checkOptions(args, output.json);
  const positionalArgs = [args.source, ...args.more];
  const files = filesToWrite(args, positionalArgs, cwd);
  const names = positionalArgs.filter((word) => !files.some(({ kind, name }) => kind === 'svg' && name === word));
  const inputs = names.map((word) => resolveInput(context, word));
  const isFile = inputs.every((input) => input.isFile);
  const readAbort = new AbortController();
  signal.addEventListener('abort', () => readAbort.abort(), { once: true });
  const durationMs = args.for;
  const durationLimit = new Timeout(clock);
  if (durationMs !== undefined) durationLimit.start(durationMs, () => readAbort.abort());
  const createFilter = (): FrameFilter | undefined => {
    const { only } = args;
    return only === undefined ? undefined : new FrameFilter(only, clock.now());
  };
  try {
    if (args.keys) return await showKeyAgreement(context, names, inputs, readAbort.signal);
    if (files.length === 0 && args.out === undefined) output.beginStream();
    const csv = args.csv
      ? new CsvRows({ withCsi: args.csi, withPhases: args.phase, withFiles: names.length > 1 })
      : undefined;
    if (csv !== undefined && isFile && durationMs === undefined)
      await readColumns(
        csv,
        await openInputs(inputs, context, readAbort.signal),
        readAbort.signal,
        args,
        createFilter(),
      );
    const source = await openInputs(inputs, context, readAbort.signal);
    const name = names.join(', ');
    const outputs = new CaptureOutputs(context, args, { files, csv, source: name, format: source.format });
    const setup = { name, source, isFile, readAbort, outputs, filter: createFilter(), showsTable: csv === undefined };
    const capture = new CaptureSession(context, args, setup);
    // The results are shown even if the command is interrupted.
    context.onExit(() => capture.end());
    return await capture.run();
  } catch (error) {
    if (!(error instanceof SourceError) || error.code !== 'CAPTURE_STOPPED') throw error;
    output.message(error.message);
    return exitCodes.failure;
  } finally {
    durationLimit.cancel();
  }
};

/** Reports whether recordings from both ends of a link would have produced keys. */
const showKeyAgreement = async (
  context: Context,
  names: readonly string[],
  inputs: readonly CaptureInput[],
  signal: AbortSignal,
): Promise<ExitCode> => {
  if (inputs.length !== 2 || inputs.some(({ isFile }) => !isFile))
    throw new UsageError('--keys: expected two files, one recording from each end of a link');
  const recordings: ChannelRecording[] = [];
  for (const [index, input] of inputs.entries()) {
    const recording = await surveyRecording(() => openInputs([input], context, signal), signal);
    if (recording === undefined) throw new UsageError(`--keys: ${names[index]} has no frames with a timestamp`);
    recordings.push(recording);
  }
  const [first, second] = recordings as [ChannelRecording, ChannelRecording];
  const stats = await evaluateKeyAgreement(first, second);
  context.output.result({ keys: stats }, () => formatKeyAgreement(stats).join('\n'));
  return stats.isEnough ? exitCodes.ok : exitCodes.failure;
};

/** Reads the file once in advance to collect all CSV columns, because antennas and tones can change within a file. */
const readColumns = async (
  csv: CsvRows,
  source: CsiSource,
  signal: AbortSignal,
  args: Arguments<'capture'>,
  filter: FrameFilter | undefined,
): Promise<void> => {
  const sender = parseMacOption('--sender', args.sender);
  let framesRemaining = args.frames ?? Number.POSITIVE_INFINITY;
  try {
    for await (const frame of source.frames(signal)) {
      // Frames from I/Q samples all have the same columns, so the rest of the file need not be read.
      if (frame.format === 'iq') return;
      if ((sender !== undefined && frame.sender !== sender) || filter?.accepts(frame) === false) continue;
      csv.addColumnsFor(frame);
      if (--framesRemaining <= 0) return;
    }
  } finally {
    await source.close();
  }
};

interface CaptureSetup {
  /** The source name shown in the table. */
  readonly name: string;
  readonly source: CsiSource;
  readonly isFile: boolean;
  readonly readAbort: AbortController;
  readonly outputs: CaptureOutputs;
  readonly filter: FrameFilter | undefined;
  /** Whether stdout shows the summary table rather than `--csv` rows. */
  readonly showsTable: boolean;
}

class CaptureSession {
  readonly #context: Context;
  readonly #args: Arguments<'capture'>;
  readonly #setup: CaptureSetup;
  readonly #tally = new FrameTally();
  readonly #startMs: number;
  readonly #screen: Screen | undefined;
  /** If set, only frames from this MAC are included. */
  readonly #sender: string | undefined;
  readonly #transform: (frame: CsiFrame) => CsiFrame;
  /** A sample of the other senders, for the error message if the requested one is missing. */
  readonly #otherSenders = new Set<string>();
  #firstFrameUs: number | undefined;
  #yieldedAtMs: number;
  #hasFailed = false;
  #endPromise: Promise<void> | undefined;

  constructor(context: Context, args: Arguments<'capture'>, setup: CaptureSetup) {
    const { clock, output } = context;
    this.#context = context;
    this.#args = args;
    this.#setup = setup;
    this.#startMs = clock.elapsed();
    this.#yieldedAtMs = this.#startMs;
    this.#sender = parseMacOption('--sender', args.sender);
    this.#transform = createFrameTransform(args);
    this.#screen = output.interactive && setup.showsTable ? inlineScreen(output) : undefined;
  }

  async run(): Promise<ExitCode> {
    const { signal } = this.#setup.readAbort;
    if (this.#screen !== undefined) every(this.#context.clock, drawIntervalMs, () => this.#draw(), signal);
    try {
      await this.#readFrames(signal);
    } finally {
      await this.end();
    }
    if (this.#tally.frames > 0) return exitCodes.ok;
    this.#context.output.message(
      explainNoFrames({ ...this.#setup, sender: this.#sender, otherSenders: this.#otherSenders }),
    );
    return exitCodes.failure;
  }

  /** Closes the source and output file, and shows the results. Later calls have no effect. */
  end(): Promise<void> {
    this.#endPromise ??= this.#end();
    return this.#endPromise;
  }

  async #end(): Promise<void> {
    const { readAbort, outputs, source } = this.#setup;
    readAbort.abort();
    await source.close();
    outputs.closeFeatures();
    this.#showSummary();
    outputs.finish(this.#tally.frames);
  }

  async #readFrames(signal: AbortSignal): Promise<void> {
    const framesMax = this.#args.frames ?? Number.POSITIVE_INFINITY;
    try {
      for await (const frame of this.#setup.source.frames(signal)) {
        if (signal.aborted) return;
        if (this.#isSelected(frame)) this.#addFrame(frame);
        if (this.#tally.frames >= framesMax) return;
        await this.#pace(frame, signal);
      }
    } catch (error) {
      if (signal.aborted) return;
      this.#hasFailed = true;
      throw error;
    }
  }

  /** Paces a simulation to real time. Other sources run at full speed, but regularly yield to the event loop. */
  async #pace({ timeUs = 0 }: CsiFrame, signal: AbortSignal): Promise<void> {
    const { clock } = this.#context;
    const nowMs = clock.elapsed();
    const isSimulated = this.#setup.name.startsWith('sim:');
    const aheadMs = isSimulated ? (timeUs - (this.#firstFrameUs ?? timeUs)) / 1_000 - (nowMs - this.#startMs) : 0;
    if (aheadMs <= 0 && nowMs - this.#yieldedAtMs < yieldIntervalMs) return;
    await sleepUnlessAborted(clock, Math.max(0, aheadMs), signal);
    this.#yieldedAtMs = clock.elapsed();
  }

  #isSelected(frame: CsiFrame): boolean {
    const { sender } = frame;
    const matchesFilter = this.#setup.filter?.accepts(frame) !== false;
    if (this.#sender === undefined || this.#sender === sender) return matchesFilter;
    if (sender !== undefined && this.#otherSenders.size < otherSendersMax) this.#otherSenders.add(sender);
    return false;
  }

  #addFrame(frame: CsiFrame): void {
    this.#firstFrameUs ??= frame.timeUs;
    const completedWindow = this.#tally.add(frame);
    this.#setup.outputs.add(this.#transform(frame), this.#tally.frames, completedWindow);
  }

  get #stats(): CaptureStats {
    const { isFile, name, source } = this.#setup;
    const { format, counts } = source;
    const elapsedMs = this.#context.clock.elapsed() - this.#startMs;
    return { source: name, format, counts, tally: this.#tally, elapsedMs, isFile };
  }

  #summaryLines(): readonly string[] {
    const { output } = this.#context;
    const stats = this.#stats;
    const { paint, width } = output;
    const table = captureSummaryLines(stats, { paint, width, seconds: durationSeconds(stats, this.#firstFrameUs) });
    return this.#args.plot && !this.#setup.outputs.hasSvgPlot
      ? [...table, '', ...plotBusiestSender(stats, width ?? plotWidthDefault)]
      : table;
  }

  #draw(): void {
    if (this.#endPromise === undefined) this.#screen?.draw(this.#summaryLines());
  }

  #showSummary(): void {
    const { output } = this.#context;
    // If reading failed before the first frame, no summary is printed, because the error message says everything.
    if (this.#hasFailed && this.#tally.frames === 0) {
      this.#screen?.close();
      return;
    }
    for (const notice of this.#setup.source.remarks ?? []) output.message(notice);
    if (!this.#setup.showsTable) {
      output.message(this.#summaryLines().join('\n'));
      return;
    }
    this.#screen?.draw(this.#summaryLines());
    this.#screen?.close();
    if (this.#screen === undefined)
      output.result(captureSummaryToJson(this.#stats), () => this.#summaryLines().join('\n'));
  }
}
