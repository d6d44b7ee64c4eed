/** Records the calls, observations and faults of a run with their times, and compares them with the model. */
import { findMismatch, type Model, type Operation, type Period } from './linearize.ts';
import { type ActorCall, actorModel, jobModel, type PoolCall } from './model.ts';
import { type ActorName, type JobId, jobIds } from './scenario.ts';
import type { FaultyStore } from './stores.ts';

type Call = ActorCall | PoolCall;
type Target = ActorName | JobId;
export type Entry = { -readonly [Field in keyof Operation<Call>]: Operation<Call>[Field] } & {
  readonly target: Target;
  /** Whether the effect may come after the call has ended, as that of a queued event does. */
  isDelayed?: boolean;
  /** Whether the call is known to have had no effect. */
  isVoid?: boolean;
};

export class Recorder {
  readonly violations: string[] = [];
  readonly faults: Period[] = [];
  readonly #entries: Entry[] = [];
  readonly #calls: Entry[] = [];
  readonly #stamp: () => number;
  readonly #store: FaultyStore;

  constructor(stamp: () => number, store: FaultyStore) {
    this.#stamp = stamp;
    this.#store = store;
  }

  /** Records something that has happened now. */
  note(target: Target, call: Call, details: Partial<Entry> = {}): Entry {
    const atMs = this.#stamp();
    const entry = { target, call, startMs: atMs, endMs: atMs, ...details };
    this.#entries.push(entry);
    return entry;
  }

  /** Makes a call. `run` resolves with its result, or with undefined if the outcome is unknown. */
  perform(target: Target, call: Call, run: () => Promise<unknown>, details: Partial<Entry> = {}) {
    const entry = this.note(target, call, { endMs: Number.POSITIVE_INFINITY, ...details });
    this.#calls.push(entry);
    const toResult = (error: { code?: string; details?: { reason?: string } }): string | undefined => {
      if (error.code === undefined) this.violations.push(`${target}: ${call.type} threw ${error}`);
      if (error.code === 'SEND_FAILED' && error.details?.reason === 'crashed') return 'failed';
      entry.isVoid = error.code === 'SEND_FAILED';
      return error.code?.startsWith('JOB_ID_') ? error.code : undefined;
    };
    const onEnded = (result: unknown): void => {
      Object.assign(entry, { result, endMs: this.#stamp() });
      if (result === undefined) Object.assign(entry, { isOptional: true, isDelayed: true });
    };
    return { entry, ended: run().catch(toResult).then(onEnded) };
  }

  /** Makes a deletion, between whose steps other calls may take effect. Its second step determines the result. */
  async performInSteps(target: Target, [first, main, last]: readonly [Call, Call, Call?], run: () => Promise<unknown>) {
    const startMs = this.#stamp();
    const details = { startMs, sender: `deletion ${startMs}` };
    // A read of the history that began before a deletion may reach the older steps after it.
    const firstMs = first.type === 'beginForget' ? this.staleMs : startMs;
    const before = this.note(target, first, { ...details, startMs: firstMs });
    const { entry, ended } = this.perform(target, main, run, details);
    const steps = last === undefined ? [before] : [before, this.note(target, last, details)];
    await ended;
    const { endMs, isOptional, isDelayed } = entry;
    for (const step of steps) Object.assign(step, { endMs, isOptional, isDelayed });
  }

  #affects({ startMs, endMs }: Period, fault: Period): boolean {
    return fault.startMs <= endMs && startMs <= fault.endMs + this.#store.recoveryMs;
  }

  /** Whether a fault, or the recovery from it, overlaps a period. */
  readonly isDisturbed = (period: Period): boolean => this.faults.some((fault) => this.#affects(period, fault));

  /** See `Timing`. */
  readonly doneByMs = (startMs: number): number => {
    let endMs = startMs + this.#store.latenessMs;
    for (const fault of this.faults)
      if (this.#affects({ startMs, endMs }, fault)) endMs = Math.max(endMs, fault.endMs + this.#store.recoveryMs);
    return endMs;
  };

  /** The time of the oldest state that a listener or the tree may still show. */
  get staleMs(): number {
    const endMs = this.#stamp();
    let startMs = endMs - this.#store.latenessMs;
    for (const fault of this.faults.toReversed())
      if (this.#affects({ startMs, endMs }, fault)) startMs = Math.min(startMs, fault.startMs - this.#store.latenessMs);
    return startMs;
  }

  /** Describes each way in which the run differs from the model. */
  check(): readonly string[] {
    const { doneByMs } = this;
    const isUnanswered = (call: Entry) => call.isOptional && !this.isDisturbed(call);
    const stuck = this.#calls.filter((call) => isUnanswered(call) || call.endMs > doneByMs(call.startMs));
    for (const entry of this.#entries) if (entry.isDelayed) entry.endMs = doneByMs(entry.endMs);
    const timing = { doneByMs, committedMs: this.#store.committedMs };
    const mismatches = [...new Set(this.#entries.map(({ target }) => target))].flatMap((target) => {
      const model = jobIds.some((id) => id === target) ? jobModel(timing) : actorModel(timing);
      const entries = this.#entries.filter((entry) => entry.target === target && !entry.isVoid);
      return findMismatch(model as Model<unknown, Call>, entries) ?? [];
    });
    return [...this.violations, ...stuck.map((call) => `no result in time: ${JSON.stringify(call)}`), ...mismatches];
  }
}
