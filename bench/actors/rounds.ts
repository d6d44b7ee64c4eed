/**
 * Measures every implementation once per round, in rotating order. Results vary by a third between runs even on an idle
 * machine, so limits apply to the median of the per-round ratios. Some processes are consistently faster than others,
 * so the processes are replaced several times.
 */

import { type ChildProcess, fork } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { BenchError, median } from '../report.ts';
import type { SubjectOptions } from './contestant.ts';
import type { SubjectKind, ParticipantReply, ParticipantRequest, Task, Tasks } from './participant.ts';

interface MeasurementPlan<K extends SubjectKind, S> {
  readonly kinds: readonly K[];
  readonly comparisonManifest: string;
  /** How many times fresh benchmark processes are started. */
  readonly generations: number;
  /** Number of rounds per set of processes. */
  readonly rounds: number;
  /** Runs until the optimising compiler has compiled every path. */
  readonly warmUp: (participant: Participant, kind: K) => Promise<unknown>;
  readonly measure: (participant: Participant, kind: K) => Promise<S>;
}

export type Samples<K extends SubjectKind, S> = Readonly<Record<K, readonly S[]>>;

export const measureInterleaved = async <K extends SubjectKind, S>(
  { kinds, comparisonManifest, generations, rounds, warmUp, measure }: MeasurementPlan<K, S>,
  logProgress: (generation: number) => void,
): Promise<Samples<K, S>> => {
  const samples = Object.fromEntries(kinds.map((kind) => [kind, []])) as unknown as Record<K, S[]>;
  for (let generation = 1; generation <= generations; generation++) {
    await withParticipants(kinds, comparisonManifest, async (participants) => {
      for (const [kind, participant] of participants) await warmUp(participant, kind);
      for (let round = 0; round < rounds; round++) {
        for (const kind of rotate(kinds, round))
          samples[kind].push(await measure(participants.get(kind) as Participant, kind));
      }
    });
    logProgress(generation);
  }
  return samples;
};

/** Rotates the order of the items, so that each implementation gets a turn in every position. */
export const rotate = <T>(items: readonly T[], offset: number): readonly T[] =>
  items.map((_, i) => items[(i + offset) % items.length] as T);

/** Divides each sample by the baseline sample of the same round, because machine load varies between rounds. */
export const ratios = (samples: readonly number[], baseline: readonly number[]): readonly number[] =>
  samples.map((value, round) => value / (baseline[round] ?? Number.NaN));

export const pairedRatio = (samples: readonly number[], baseline: readonly number[]): number =>
  median(ratios(samples, baseline));

const script = fileURLToPath(new URL(`./participant${import.meta.url.slice(-3)}`, import.meta.url));

/** A handle to a participant process, which runs one implementation. */
export class Participant {
  readonly kind: SubjectKind;
  readonly #process: ChildProcess;

  private constructor(kind: SubjectKind) {
    this.kind = kind;
    this.#process = fork(script, { execArgv: ['--expose-gc'] });
  }

  /**
   * Starts a participant process.
   * @throws BenchError if it cannot load its implementation
   */
  static async open(kind: SubjectKind, options: SubjectOptions): Promise<Participant> {
    const participant = new Participant(kind);
    try {
      await participant.runTask('open', kind, options);
      return participant;
    } catch (error) {
      // A running child process would keep the benchmark from exiting.
      participant.close();
      throw error;
    }
  }

  /**
   * Runs a task in the process.
   * @throws BenchError if the task fails or the process exits
   */
  runTask<T extends Task>(task: T, ...args: Parameters<Tasks[T]>): Promise<ReturnType<Tasks[T]>> {
    const request: ParticipantRequest = { task, args };
    return new Promise((resolve, reject) => {
      const onExit = (code: number | null): void => reject(new BenchError(`${this.kind} exited with code ${code}`));
      this.#process.once('exit', onExit);
      this.#process.once('message', (reply: ParticipantReply) => {
        this.#process.off('exit', onExit);
        if ('error' in reply) reject(new BenchError(`${this.kind}: ${reply.error}`));
        else resolve(reply.result as ReturnType<Tasks[T]>);
      });
      this.#process.send(request);
    });
  }

  close(): void {
    this.#process.kill('SIGKILL');
  }
}

/** Starts one participant of each kind, and stops them after `use`, even if it throws. */
const withParticipants = async <K extends SubjectKind>(
  kinds: readonly K[],
  comparisonManifest: string,
  use: (participants: ReadonlyMap<K, Participant>) => Promise<void>,
): Promise<void> => {
  const participants = new Map<K, Participant>();
  try {
    for (const kind of kinds) participants.set(kind, await Participant.open(kind, { comparisonManifest }));
    await use(participants);
  } finally {
    for (const participant of participants.values()) participant.close();
  }
};
