/**
 * Measures every implementation once per round, in rotating order. Results vary by a third between runs even on an idle
 * machine, so limits apply to the median of the per-round ratios. Some processes are consistently faster than others,
 * so the processes are replaced several times.
 */

import { type ChildProcess, fork } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { BenchError, median } from '../report.ts';
import type { ContestantOptions } from './contestant.ts';
import type { Kind, ParticipantReply, ParticipantRequest, Task, Tasks } from './participant.ts';

interface Plan<K extends Kind, S> {
  readonly kinds: readonly K[];
  readonly peers: string;
  /** Number of sets of processes. */
  readonly generations: number;
  /** Number of rounds per set of processes. */
  readonly rounds: number;
  /** Runs until the optimising compiler has compiled every path. */
  readonly warmUp: (guest: Guest, kind: K) => Promise<unknown>;
  readonly measure: (guest: Guest, kind: K) => Promise<S>;
}

export type Samples<K extends Kind, S> = Readonly<Record<K, readonly S[]>>;

export const alternate = async <K extends Kind, S>(
  { kinds, peers, generations, rounds, warmUp, measure }: Plan<K, S>,
  say: (generation: number) => void,
): Promise<Samples<K, S>> => {
  const samples = Object.fromEntries(kinds.map((kind) => [kind, []])) as unknown as Record<K, S[]>;
  for (let generation = 1; generation <= generations; generation++) {
    await withGuests(kinds, peers, async (guests) => {
      for (const [kind, guest] of guests) await warmUp(guest, kind);
      for (let round = 0; round < rounds; round++) {
        for (const kind of rotated(kinds, round)) samples[kind].push(await measure(guests.get(kind) as Guest, kind));
      }
    });
    say(generation);
  }
  return samples;
};

/** Rotates the order of the items, so that each implementation gets a turn in every position. */
export const rotated = <T>(items: readonly T[], offset: number): readonly T[] =>
  items.map((_, i) => items[(i + offset) % items.length] as T);

/** Returns the ratio within each round. On a busy machine, values from different rounds are not comparable. */
export const ratios = (samples: readonly number[], baseline: readonly number[]): readonly number[] =>
  samples.map((value, round) => value / (baseline[round] ?? Number.NaN));

export const pairedRatio = (samples: readonly number[], baseline: readonly number[]): number =>
  median(ratios(samples, baseline));

const script = fileURLToPath(new URL(`./participant${import.meta.url.slice(-3)}`, import.meta.url));

/** A handle to a participant process, which runs one implementation. */
export class Guest {
  readonly kind: Kind;
  readonly #process: ChildProcess;

  private constructor(kind: Kind) {
    this.kind = kind;
    this.#process = fork(script, { execArgv: ['--expose-gc'] });
  }

  /**
   * Starts a participant process.
   * @throws BenchError if it cannot load its implementation
   */
  static async open(kind: Kind, options: ContestantOptions): Promise<Guest> {
    const guest = new Guest(kind);
    try {
      await guest.ask('open', kind, options);
      return guest;
    } catch (error) {
      // A running child process would keep the benchmark from exiting.
      guest.close();
      throw error;
    }
  }

  /**
   * Runs a task in the process.
   * @throws BenchError if the task fails or the process exits
   */
  ask<T extends Task>(task: T, ...args: Parameters<Tasks[T]>): Promise<ReturnType<Tasks[T]>> {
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
const withGuests = async <K extends Kind>(
  kinds: readonly K[],
  peers: string,
  use: (guests: ReadonlyMap<K, Guest>) => Promise<void>,
): Promise<void> => {
  const guests = new Map<K, Guest>();
  try {
    for (const kind of kinds) guests.set(kind, await Guest.open(kind, { peers }));
    await use(guests);
  } finally {
    for (const guest of guests.values()) guest.close();
  }
};
