/** `isochron replay` steps through a simulation trace, or verifies that the run is reproducible. */
import { resolve } from 'node:path';
import { unreadableFileError } from '../../cluster/files/read.ts';
import { IsochronError } from '../../protocol/errors.ts';
import { version } from '../../runtime/version.ts';
import { SimulationPool } from '../../simulation/pool.ts';
import { TraceReader } from '../../simulation/traceFile.ts';
import { sleepUnlessAborted } from '../../timing/waiting.ts';
import type { Arguments } from '../arguments.ts';
import type { Context } from '../context.ts';
import { type ExitCode, exitCodes } from '../exitCodes.ts';
import { type FullScreen, runFullScreen } from '../render/fullScreen.ts';
import { plain } from '../render/text.ts';
import { resolveActorsModule } from '../sim/actorsModule.ts';
import { findRecord, type LoadedTrace, openTrace, type SearchableRecordKind, statesAt } from '../sim/loadedTrace.ts';
import { entriesThatFit, recordColour, recordLine, replayLines } from '../sim/replayView.ts';
import type { Screen } from '../terminal.ts';
import { parseSimulationTime } from '../times.ts';

export const run = async (context: Context, args: Arguments<'replay'>): Promise<ExitCode | undefined> => {
  const path = args.file;
  const file = resolve(context.cwd, path);
  try {
    if (args.verify) return await verifyTrace(context, file, args.actors);
    if (context.output.interactive && context.stdin.isTTY === true) return await browseTrace(context, file);
    return await printTrace(context, file);
  } catch (error) {
    if (error instanceof IsochronError || !(error instanceof Error && 'syscall' in error)) throw error;
    throw unreadableFileError(path, error);
  }
};

const browseTrace = async (context: Context, file: string): Promise<ExitCode> => {
  const trace = await openTrace(file);
  if (trace.records.length === 0) throw trace.truncationError ?? new Error('the trace has no entries');
  return runFullScreen(context, createReplayScreen(context, trace));
};

const printTrace = async ({ output, signal }: Context, file: string): Promise<undefined> => {
  const reader = await TraceReader.open(file);
  output.beginStream();
  for await (const { record, text } of reader.records()) {
    if (signal.aborted) break;
    const colour = recordColour(record);
    if (output.json) output.document(`${text}\n`);
    else output.result(record, (paint) => (colour ? paint(colour, recordLine(record)) : recordLine(record)));
  }
};

const verifyTrace = async ({ cwd, output, onExit }: Context, file: string, actors?: string): Promise<ExitCode> => {
  const reader = await TraceReader.open(file);
  // The whole file is read first, because a damaged or truncated trace proves nothing.
  for await (const _ of reader.records());
  const { scenario, traceHash: expectedHash, isochron: recordedVersion } = reader.header;
  const pool = new SimulationPool(1, await resolveActorsModule(cwd, actors));
  onExit(() => pool.close());
  const { result } = await pool.run({ type: 'run', scenario, shrink: false });
  const { traceHash } = result;
  const isSame = traceHash === expectedHash;
  output.result(
    { same: isSame, traceHash, expected: expectedHash, isochron: version, tracedBy: recordedVersion },
    (paint) =>
      isSame
        ? `${paint('green', 'identical')}: ${result.entries} entries, ${traceHash}`
        : `${paint('red', 'different')}: isochron ${version} produced ${traceHash}, but the file has ${expectedHash} from ${plain(recordedVersion)}`,
  );
  return isSame ? exitCodes.ok : exitCodes.failure;
};

// ── Interactive replay ──────────────────────────────────────────────────────

/** How long each record is shown during playback. */
const playIntervalMs = 200;

/** Returns the node states at `index`, and as many surrounding records as fit on the screen. */
const traceViewAt = (trace: LoadedTrace, index: number, screen: Screen) => {
  const { header, records } = trace;
  const recordCount = records.length;
  const states = statesAt(trace, index);
  const visibleCount = entriesThatFit(states.nodes.length, screen);
  const centredStart = index - Math.floor(visibleCount / 2);
  const firstVisibleIndex = Math.max(0, Math.min(centredStart, recordCount - visibleCount));
  const visibleRecords = records.slice(firstVisibleIndex, firstVisibleIndex + visibleCount);
  const truncationError = trace.truncationError?.message;
  return { header, index, recordCount, states, visibleRecords, firstVisibleIndex, truncationError };
};

const createReplayScreen =
  ({ clock, output }: Context, trace: LoadedTrace) =>
  (screen: Screen, quitController: AbortController): FullScreen => {
    const { records } = trace;
    const recordCount = records.length;
    let index = 0;
    let isPlaying = false;
    /** The time typed after `g`, or undefined if the prompt is not open. */
    let promptInput: string | undefined;
    let note: string | undefined;
    const draw = (): void => {
      const prompt =
        promptInput === undefined ? note : `go to: ${promptInput}█   (such as 2m30s or 1:02:30, then Enter)`;
      screen.draw(replayLines({ ...traceViewAt(trace, index, screen), isPlaying, prompt }, screen, output.paint));
    };
    const goToIndex = (targetIndex: number): void => {
      index = Math.max(0, Math.min(recordCount - 1, targetIndex));
    };
    const goToTime = (text: string): void => {
      const atMs = parseSimulationTime(text);
      if (atMs !== undefined) goToIndex(records.findLastIndex((record) => record.atMs <= atMs));
      else if (text !== '') note = `expected a time such as 2m30s or 1:02:30, got '${text}'`;
    };
    const createSearchAction = (kind: SearchableRecordKind, step: 1 | -1) => (): void => {
      const recordIndex = findRecord(trace, kind, index, step);
      if (recordIndex < 0) note = `no ${kind} ${step === 1 ? 'after' : 'before'} this entry`;
      else goToIndex(recordIndex);
    };
    const openPrompt = (): void => {
      promptInput = '';
    };
    const stepForward = () => goToIndex(index + 1);
    const stepBack = () => goToIndex(index - 1);
    const quit = () => quitController.abort();
    const commands: Readonly<Record<string, () => void>> = {
      q: quit,
      Q: quit,
      n: stepForward,
      next: stepForward,
      p: stepBack,
      back: stepBack,
      start: () => goToIndex(0),
      end: () => goToIndex(recordCount - 1),
      f: createSearchAction('fault', 1),
      F: createSearchAction('fault', -1),
      v: createSearchAction('violation', 1),
      V: createSearchAction('violation', -1),
      g: openPrompt,
      '/': openPrompt,
    };
    const editPrompt = (key: string, currentInput: string): void => {
      if (/^[\w.: ]$/.test(key)) promptInput = currentInput + key;
      else if (key === '\u007f' || key === '\b') promptInput = currentInput.slice(0, -1);
      else if (key === 'escape' || key === '\r' || key === '\n') {
        promptInput = undefined;
        if (key !== 'escape') goToTime(currentInput.trim());
      }
    };
    const onKey = (key: string): void => {
      if (promptInput === undefined) {
        note = undefined;
        isPlaying = key === ' ' && !isPlaying;
        commands[key]?.();
      } else editPrompt(key, promptInput);
      draw();
    };
    const run = async (): Promise<void> => {
      while (!quitController.signal.aborted) {
        // The screen is redrawn even while paused, because the terminal may have been resized.
        draw();
        await sleepUnlessAborted(clock, playIntervalMs, quitController.signal);
        if (isPlaying) goToIndex(index + 1);
        isPlaying &&= index < recordCount - 1;
      }
    };
    return { onKey, run };
  };
