/**
 * Tells operators the states of a pool's durable jobs. A record says whether its job is delayed, retrying or has ended.
 * Whether it has a worker is not stored, because that would cost a write, so each partition's owner is asked once.
 */
import type { WorkItem } from '../../../../protocol/supervisor/verbs.ts';
import { unfinishedJobStates } from '../../../../protocol/supervisor/workText.ts';
import { CborItem } from '../../../../storage/cborItem.ts';
import { checksumBytes } from '../../../../storage/entries.ts';
import { ByteColumn, encodeText } from '../../../../storage/offHeap/byteColumn.ts';
import { Column } from '../../../../storage/offHeap/column.ts';
import { forEachRow, type Turns } from '../../../../storage/turns.ts';
import type { Clock } from '../../../../timing/clock.ts';
import type { KeyedActorSummary } from '../../../core/messaging/keyedActors.ts';
import { shortErrorText } from '../../../core/state/pendingWork.ts';
import { decodeValue } from '../../../core/state/values.ts';
import { tokenOf } from '../../record.ts';
import type { ActorTable } from './actorTable.ts';

/** The token of each running job, and when its attempt started. */
export type RunningJobs = readonly (readonly [token: string, startedMs: number])[];

export interface JobOwners {
  partitionOf(token: string): string | undefined;
  /** Lists the running jobs of this job's owner. Resolves with undefined if the owner does not say. */
  listRunning(token: string): Promise<RunningJobs | undefined>;
}

type StoredJob = Omit<WorkItem, 'kind' | 'name'>;

interface JobIndexOptions {
  readonly table: ActorTable;
  readonly owners: JobOwners;
  readonly clock: Clock;
  readonly turns: Turns;
}

/** When each running job of a partition started, by token. It is undefined if the owner did not say. */
type StartTimes = ReadonlyMap<string, number> | undefined;

/** Tells what a job is doing whose stored state is `working`. */
const detailedStateOf = (isPostponed: boolean, failedAttempts: number, isRunning: boolean | undefined): string => {
  if (isPostponed) return failedAttempts > 0 ? 'retrying' : 'delayed';
  if (isRunning === undefined) return 'working';
  return isRunning ? 'running' : 'waiting';
};

/** Adds its columns to the table of actors, and so keeps nothing for a job on the heap. */
export class JobIndex {
  readonly #name: string;
  readonly #options: JobIndexOptions;
  readonly #dueTimes: Column;
  readonly #failedAttempts: Column;
  readonly #lastErrors: ByteColumn;
  /** The id of the job's partition while its stored state is `working`, and otherwise 0. */
  readonly #partitionIds: Column;
  readonly #idsByPartition = new Map<string | undefined, number>();
  /** What the last refresh has found. The rows are valid only until the table changes. */
  #refreshed = { atMs: 0, startTimesById: [] as StartTimes[], runningRows: new Set<number | undefined>() };
  #countsByState: ReadonlyMap<string, number> = new Map();

  constructor(name: string, options: JobIndexOptions) {
    const { table } = options;
    this.#name = name;
    this.#options = options;
    this.#dueTimes = table.attach(new Column(Float64Array));
    this.#failedAttempts = table.attach(new Column(Float64Array));
    this.#lastErrors = table.attach(new ByteColumn());
    this.#partitionIds = table.attach(new Column(Uint8Array));
  }

  /** @param data the job's record, or undefined if it is unreadable */
  set(row: number, token: string, data: Uint8Array | undefined): void {
    const job = data && this.#read(token, data);
    this.#dueTimes.set(row, job?.dueMs ?? 0);
    this.#failedAttempts.set(row, job?.failedAttempts ?? 0);
    this.#lastErrors.set(row, encodeText(job?.lastError ?? ''));
    this.#partitionIds.set(row, job?.state === 'working' ? this.#partitionIdOf(token) : 0);
  }

  /** Finds out which of the indexed jobs are running, and counts the states. The table must not change meanwhile. */
  async refresh(): Promise<void> {
    const { table, clock, turns } = this.#options;
    const rowsById: number[] = [];
    await forEachRow(turns, table.size, (row) => {
      rowsById[this.#partitionIds.get(row)] = row;
    });
    const startTimesById = await Promise.all(
      rowsById.map((row, id) => (id === 0 ? undefined : this.#askOwner(table.tokenAt(row)))),
    );
    const runningTokens = startTimesById.flatMap((startTimes) => [...(startTimes?.keys() ?? [])]);
    const runningRows = new Set(runningTokens.map((token) => table.rowOf(token)));
    this.#refreshed = { atMs: clock.now(), startTimesById, runningRows };
    const counts = new Map<string, number>();
    await forEachRow(turns, table.size, (row) => {
      const state = this.#stateAt(row);
      if (state !== undefined) counts.set(state, (counts.get(state) ?? 0) + 1);
    });
    this.#countsByState = counts;
  }

  /** Returns a test for the rows in a detailed state. The table must not have changed since the last refresh. */
  matcherOf(state: string): (row: number) => boolean {
    return (row) => this.#stateAt(row) === state;
  }

  /** Describes a listed job as of the last refresh. */
  describe({ key, value }: Pick<KeyedActorSummary, 'key' | 'value'>): WorkItem {
    const { atMs, startTimesById } = this.#refreshed;
    const token = tokenOf(this.#name, key);
    const row = this.#options.table.rowOf(token);
    const job = { state: String(value ?? 'unreadable'), ...(row !== undefined && this.#detailsAt(row)) };
    return toWorkItem(token, key, job, atMs, startTimesById[this.#partitionIdOf(token)]);
  }

  /** Describes one job from its record, without the index. */
  async inspect(token: string, key: string, data: Uint8Array): Promise<WorkItem> {
    const job = this.#read(token, data);
    const startTimes = job.state === 'working' ? await this.#askOwner(token) : undefined;
    return toWorkItem(token, key, job, this.#options.clock.now(), startTimes);
  }

  /** Splits the count of `working` jobs into their real states, as of the last refresh. */
  countByState({ working: _, ...ended }: Readonly<Record<string, number>>): Readonly<Record<string, number>> {
    const counts = unfinishedJobStates.map((name) => [name, this.#countsByState.get(name) ?? 0] as const);
    return { ...Object.fromEntries(counts.filter(([, count]) => count > 0)), ...ended };
  }

  #partitionIdOf(token: string): number {
    const partition = this.#options.owners.partitionOf(token);
    const id = this.#idsByPartition.get(partition) ?? this.#idsByPartition.size + 1;
    this.#idsByPartition.set(partition, id);
    return id;
  }

  /** Returns undefined for a job that has ended. */
  #stateAt(row: number): string | undefined {
    const partitionId = this.#partitionIds.get(row);
    if (partitionId === 0) return undefined;
    const { atMs, startTimesById, runningRows } = this.#refreshed;
    const isRunning = startTimesById[partitionId] && runningRows.has(row);
    return detailedStateOf(this.#dueTimes.get(row) > atMs, this.#failedAttempts.get(row), isRunning);
  }

  #detailsAt(row: number): Omit<StoredJob, 'state'> {
    const failedAttempts = this.#failedAttempts.get(row);
    const lastError = this.#lastErrors.getText(row);
    return {
      dueMs: this.#dueTimes.get(row),
      ...(failedAttempts > 0 && { failedAttempts }),
      ...(lastError !== '' && { lastError }),
    };
  }

  async #askOwner(token: string): Promise<StartTimes> {
    const running = await this.#options.owners.listRunning(token);
    return running && new Map(running);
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

const toWorkItem = (
  token: string,
  key: string,
  { dueMs = 0, ...job }: StoredJob,
  nowMs: number,
  startTimes: StartTimes,
): WorkItem => {
  const item = { kind: 'job', name: key, ...job };
  if (job.state !== 'working') return item;
  const startedMs = startTimes?.get(token);
  const state = detailedStateOf(dueMs > nowMs, job.failedAttempts ?? 0, startTimes?.has(token));
  return { ...item, state, ...(dueMs > nowMs ? { dueMs } : startedMs !== undefined && { startedMs }) };
};

/** Whether a query's `state` is one into which this index splits `working`. */
export const isDetailedJobState = (state = ''): boolean => state !== 'working' && unfinishedJobStates.includes(state);
