/**
 * Entry point of a worker thread of the simulation pool. It runs one scenario at a time and reports its progress. It
 * can also shrink a failing scenario to a smaller one that fails in the same way, or write a run's trace to a file.
 */
import { parentPort, workerData } from 'node:worker_threads';
import { errorText } from '../protocol/errors.ts';
import { shrink } from './fuzz.ts';
import type { SimulationOutcome, SimulationTask, SimulationUpdate, ThreadMessage } from './pool.ts';
import { type RunResult, runScenario } from './run.ts';
import type { Scenario } from './scenario.ts';
import type { TraceEntry } from './trace.ts';
import { TraceWriter } from './traceFile.ts';

/** Virtual time between progress reports. This gives a few reports per second of real time. */
const reportIntervalMs = 60_000;

/** An exception in a run is reported as a violation of this invariant, so that it has a seed and can be shrunk. */
const noErrorsInvariant = 'the simulation itself does not fail';

const send = (message: ThreadMessage): void => parentPort?.postMessage(message);

const run = async (scenario: Scenario, onEntry: (entry: TraceEntry) => void): Promise<RunResult> => {
  let entryCount = 0;
  let atMs = 0;
  try {
    return await runScenario(scenario, {
      actors: workerData.actorsUrl && (await import(workerData.actorsUrl)).children,
      onEntry: (entry) => {
        entryCount += 1;
        atMs = entry.atMs;
        onEntry(entry);
      },
    });
  } catch (error) {
    const message = errorText(error);
    const violations = [{ promise: noErrorsInvariant, what: message, node: '*', atMs }];
    return { scenario, violations, traceHash: '', entries: entryCount, elections: 0, epoch: 0, virtualMs: atMs };
  }
};

const reportProgress = (progress: SimulationUpdate): void => send({ type: 'progress', ...progress });

const createProgressReporter = (): ((entry: TraceEntry) => void) => {
  let reportedMs = 0;
  return ({ atMs }) => {
    if (atMs - reportedMs < reportIntervalMs) return;
    reportedMs = atMs;
    reportProgress({ virtualMs: atMs });
  };
};

const runAndShrink = async (scenario: Scenario, mayShrink: boolean): Promise<SimulationOutcome> => {
  const result = await run(scenario, createProgressReporter());
  const invariant = result.violations[0]?.promise;
  if (invariant === undefined || !mayShrink) return { result };
  const { virtualMs } = result;
  reportProgress({ virtualMs, failed: { result } });
  const failsTheSameWay = async (candidate: Scenario): Promise<boolean> =>
    (await run(candidate, () => {})).violations.some((violation) => violation.promise === invariant);
  const smallestScenario = await shrink(scenario, failsTheSameWay, (smallerScenario) => {
    reportProgress({ virtualMs, failed: { result, shortest: smallerScenario } });
  });
  return { result, shortest: smallestScenario };
};

const runWithTrace = async ({
  scenario,
  file,
  isochron: isochronVersion,
}: Extract<SimulationTask, { readonly type: 'trace' }>): Promise<SimulationOutcome> => {
  const result = await run(scenario, createProgressReporter());
  const writer = new TraceWriter(file, result, isochronVersion);
  try {
    const secondRun = await run(scenario, (entry) => writer.add(entry));
    if (secondRun.traceHash !== result.traceHash)
      throw new Error(`two runs of '${scenario.name}' with the same seed differ`);
  } finally {
    writer.close();
  }
  return { result };
};

const execute = async (task: SimulationTask): Promise<void> => {
  try {
    const outcome = task.type === 'run' ? await runAndShrink(task.scenario, task.shrink) : await runWithTrace(task);
    send({ type: 'done', outcome });
  } catch (error) {
    const code = error instanceof Error && 'code' in error ? String(error.code) : undefined;
    send({ type: 'failed', message: errorText(error), code });
  }
};

parentPort?.on('message', (task: SimulationTask) => void execute(task));
