/**
 * Tells operators the states of a pool's durable jobs. A record says whether its job is delayed, retrying or has ended.
 * Whether it has a worker is not stored, because that would cost a write, so each partition's owner is asked once.
 */
import type { WorkItem } from '../../../../protocol/supervisor/verbs.ts';
import { unfinishedJobStates } from '../../../../protocol/supervisor/workText.ts';
import { CborItem } from '../../../../storage/cborItem.ts';
import { checksumBytes } from '../../../../storage/entries.ts';
import type { Clock } from '../../../../timing/clock.ts';
import type { KeyedActorSummary } from '../../../core/messaging/keyedActors.ts';
import { shortErrorText } from '../../../core/state/pendingWork.ts';
import { decodeValue } from '../../../core/state/values.ts';
import { tokenOf } from '../../record.ts';

/** The token of each running job, and when its attempt started. */
export type RunningJobs = readonly (readonly [token: string, startedMs: number])[];

export interface JobOwners {
  partitionOf(token: string): string | undefined;
  /** Lists the running jobs of this job's owner. Resolves with undefined if the owner does not say. */
  listRunning(token: string): Promise<RunningJobs | undefined>;
}

type StoredJob = Omit<WorkItem, 'kind' | 'name'>;

export class JobIndex {
  readonly #name: string;
  readonly #owners: JobOwners;
  readonly #clock: Clock;
  /** The jobs by token. Those that are simply done are left out, because there may be millions. */
  readonly #jobs = new Map<string, StoredJob>();
  readonly #startTimesByPartition = new Map<string | undefined, ReadonlyMap<string, number> | undefined>();

  constructor(name: string, owners: JobOwners, clock: Clock) {
    this.#name = name;
    this.#owners = owners;
    this.#clock = clock;
  }

  set(token: string, data: Uint8Array): void {
    const job = this.#read(token, data);
    if (job.state === 'done' && job.lastError === undefined) this.remove(token);
    else this.#jobs.set(token, job);
  }

  remove(token: string): void {
    this.#jobs.delete(token);
  }

  /** Finds out which of the indexed jobs are running. */
  async refresh(): Promise<void> {
    const tokensByPartition = new Map<string | undefined, string>();
    for (const [token, { state }] of this.#jobs)
      if (state === 'working') tokensByPartition.set(this.#owners.partitionOf(token), token);
    await Promise.all([...tokensByPartition.values()].map((token) => this.#askOwner(token)));
  }

  /** Describes a listed job as of the last refresh. */
  describe({ key, value }: Pick<KeyedActorSummary, 'key' | 'value'>): WorkItem {
    const token = tokenOf(this.#name, key);
    return this.#toWorkItem(token, key, this.#jobs.get(token) ?? { state: String(value ?? 'unreadable') });
  }

  /** Describes one job from its record, without the index. */
  async inspect(token: string, key: string, data: Uint8Array): Promise<WorkItem> {
    const job = this.#read(token, data);
    if (job.state === 'working') await this.#askOwner(token);
    return this.#toWorkItem(token, key, job);
  }

  /** Splits the count of `working` jobs into their real states. */
  countByState({ working: _, ...ended }: Readonly<Record<string, number>>): Readonly<Record<string, number>> {
    const states = Array.from(this.#jobs, ([token, job]) => this.#toWorkItem(token, '', job).state);
    const counts = unfinishedJobStates.map((name) => [name, states.filter((state) => state === name).length] as const);
    return { ...Object.fromEntries(counts.filter(([, count]) => count > 0)), ...ended };
  }

  async #askOwner(token: string): Promise<void> {
    const running = await this.#owners.listRunning(token);
    this.#startTimesByPartition.set(this.#owners.partitionOf(token), running && new Map(running));
  }

  #toWorkItem(token: string, key: string, { dueMs = 0, ...job }: StoredJob): WorkItem {
    const item = { kind: 'job', name: key, ...job };
    if (job.state !== 'working') return item;
    if (dueMs > this.#clock.now()) return { ...item, state: job.failedAttempts ? 'retrying' : 'delayed', dueMs };
    const startTimes = this.#startTimesByPartition.get(this.#owners.partitionOf(token));
    if (startTimes === undefined) return item;
    const startedMs = startTimes.get(token);
    return startedMs === undefined ? { ...item, state: 'waiting' } : { ...item, state: 'running', startedMs };
  }

  /** Decodes only a few fields of what runtime/jobs/jobRun.ts has stored, because the input can be large. */
  #read(token: string, data: Uint8Array): StoredJob {
    const record = new CborItem(data);
    const stored =
      record.field('done') ??
      record.field('entries')?.field(`actor.${this.#name}/`, token)?.within(checksumBytes)?.field('state');
    const state = String(stored?.field('value')?.decode());
    const context = stored?.field('context');
    const [timer] = stored?.field('delayed')?.items() ?? [];
    const message = (context?.field('error') ?? context?.field('lastError'))?.field('message')?.decode();
    // Only the attempts that were retried are counted in the record.
    const failedAttempts = Number(context?.field('failedAttempts')?.decode() ?? 0) + Number(state === 'failed');
    return {
      state,
      ...(timer && { dueMs: Number(timer.field('dueMs')?.decode()) }),
      ...(failedAttempts > 0 && { failedAttempts }),
      ...(message !== undefined && { lastError: shortErrorText(decodeValue(message)) }),
    };
  }
}

/** Whether a query's `state` is one into which this index splits `working`. */
export const isDetailedJobState = (state = ''): boolean => state !== 'working' && unfinishedJobStates.includes(state);
