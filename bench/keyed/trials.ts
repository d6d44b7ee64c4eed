/** Runs trials. Each one gets a fresh process (trial.ts) and data directory, so that no system inherits another's heap. */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { BenchError, type Figure, figure, type PartResult } from '../report.ts';
import type { FilledStore, Plan, TrialResults } from './plan.ts';
import { modulePath, networkIsolationArgs, whyFsyncUnavailable, withDirectory } from './testbed.ts';

export interface Trial {
  readonly part:
    | 'rivals'
    | 'realistic'
    | 'workflows'
    | 'scale'
    | 'overload'
    | 'capacity'
    | 'sustained'
    | 'flushes'
    | 'neighbour'
    | 'heap'
    | 'lanes'
    | 'backlog'
    | 'catchUp'
    | 'pass'
    | 'followed';
  readonly system: string;
  /** Whether the trial and its servers run in a network namespace that has only a loopback interface. */
  readonly isOffline?: boolean;
  /** The limit of the trial's heap. By default, Node.js chooses it. */
  readonly heapMb?: number;
  readonly filledStore?: FilledStore;
}

const runTrial = ({ part, system, isOffline, heapMb, filledStore }: Trial, { size }: Plan): Promise<TrialResults> =>
  withDirectory(async (directory) => {
    const child = fork(modulePath('trial'), [JSON.stringify({ part, system, directory, size, filledStore })], {
      execPath: isOffline ? 'unshare' : process.execPath,
      execArgv: [
        ...(isOffline ? [...networkIsolationArgs, process.execPath] : []),
        '--expose-gc',
        ...(heapMb === undefined ? [] : [`--max-old-space-size=${heapMb}`]),
      ],
      env: { ...process.env, NODE_ENV: 'production', DO_NOT_TRACK: '1' },
      // Standard output is reserved for the report.
      stdio: ['ignore', process.stderr, process.stderr, 'ipc'],
    });
    let results: TrialResults | undefined;
    child.once('message', (message) => (results = message as TrialResults));
    const [code, signal] = await once(child, 'close');
    if (results === undefined) throw new BenchError(`the ${part} trial of ${system} failed with ${code ?? signal}`);
    return results;
  });

/** Runs the systems in turn in each round. The figures are named `<system>: <measurement>`. */
export const runTrials = async (
  trials: readonly Trial[],
  rounds: number,
  plan: Plan,
): Promise<Record<string, Figure>> => {
  const figures: Record<string, Figure> = {};
  for (let round = 1; round <= rounds; round++) {
    for (const trial of trials) {
      const { part, system } = trial;
      plan.logProgress(`${part}, round ${round}/${rounds}: ${system}`);
      for (const [measurement, [value, unit]] of Object.entries(await runTrial(trial, plan))) {
        plan.logProgress(`  ${measurement}: ${Number(value.toPrecision(3))} ${unit}`);
        const name = `${system}: ${measurement}`;
        figures[name] = figure(unit, [...(figures[name]?.samples ?? []), value]);
      }
    }
  }
  return figures;
};

/** Runs one trial of Isochron on each storage that is available. */
export const runOnStorages = async (
  part: Trial['part'],
  plan: Plan,
  natsStorages: readonly string[] = ['NATS'],
): Promise<Omit<PartResult, 'bars'> & { storages: readonly string[] }> => {
  const skipReason = whyFsyncUnavailable();
  const storages = skipReason === undefined ? ['SQLite', ...natsStorages] : ['SQLite'];
  const trials = storages.map((system) => ({ part, system }));
  const figures = await runTrials(trials, 1, plan);
  return { storages, figures, notMeasured: skipReason === undefined ? {} : { [`${part} on NATS`]: skipReason } };
};
