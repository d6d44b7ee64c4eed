/**
 * What the callers and the jobs of a scenario have observed, and what follows from it. They cannot see when a commit
 * happens, so most questions have two forms: whether something *may* have been true, and whether it *must* have been.
 */
import type { LaneLimits, LaneStatus } from '../../../../index.ts';
import type { Period } from '../lives/linearize.ts';
import type { JobPlan, LaneName, Outcome, Scenario } from './scenario.ts';

export const never = Number.POSITIVE_INFINITY;
export const retries = 2;
export const retryDelaysMs = { error: 200, retryAfter: 550 };
/** Without a fault, a change is committed and acted on within this time. */
export const latenessMs = 60;
/** A command whose outcome is unknown may still take effect for this long. */
export const lateEffectMs = 3_000;

export interface Job extends JobPlan {
  readonly number: number;
  readonly lane: LaneName | null;
  /** `fromJob` chooses its own id. */
  readonly id: string | undefined;
  /** The process or actor that made the call. */
  readonly sender: string;
  /** Whether an actor's task is waiting for the job. */
  readonly isAwaited: boolean;
  readonly calledMs: number;
  /** The job was stored by this time. */
  storedMs: number;
  /** Whether a caller was told that the job will run. */
  isConfirmed: boolean;
  readonly attempts: Attempt[];
}

export interface Attempt {
  readonly job: Job;
  readonly process: string;
  readonly startMs: number;
  abortedMs: number;
  endMs: number;
  /** An attempt that was aborted or killed has no outcome. */
  outcome?: Outcome;
  /** Whether this outcome ends the job, provided that it and all earlier ones were committed. */
  isLast?: boolean;
}

/** An unconfirmed command may have taken effect at any time in its period, or not at all. */
export interface Command {
  readonly type: 'setPaused' | 'setLimits' | 'remove' | 'resend';
  readonly lane: LaneName | null;
  /** Without a job, a removal applies to the whole lane. */
  readonly job?: Job;
  readonly process: string;
  readonly value?: boolean | LaneLimits;
  readonly startMs: number;
  endMs: number;
  isConfirmed: boolean;
}

/** A fault or a change of owner, until the runtime has recovered from it. */
export interface Disturbance {
  readonly type: 'restart' | 'storage';
  readonly startMs: number;
  endMs: number;
}

export const overlaps = ({ startMs, endMs }: Period, fromMs: number, toMs: number): boolean =>
  startMs <= toMs && endMs >= fromMs;

export class History {
  readonly scenario: Scenario;
  readonly jobs: Job[] = [];
  /** In the order of their starts. */
  readonly attempts: Attempt[] = [];
  readonly commands: Command[] = [];
  readonly disturbances: Disturbance[] = [];
  /** When each process was launched. */
  readonly launchesMs = new Map<string, number>();
  readonly statuses: (Period & { readonly lane: LaneName; readonly status: LaneStatus })[] = [];
  readonly rejections: (Period & { readonly text: string })[] = [];

  constructor(scenario: Scenario) {
    this.scenario = scenario;
  }

  isDisturbed(fromMs: number, toMs: number, type?: Disturbance['type']): boolean {
    return this.disturbances.some((one) => (type ?? one.type) === one.type && overlaps(one, fromMs - latenessMs, toMs));
  }

  commandsOf(lane: LaneName | null, type: Command['type']): Command[] {
    return this.commands.filter((command) => command.lane === lane && command.type === type);
  }

  /** Returns the values that a lane's setting may have had in a period. A later confirmed value replaces an earlier one. */
  valuesOf<T>(lane: LaneName | null, type: Command['type'], initial: T, fromMs: number, toMs = fromMs): T[] {
    const writes = this.commandsOf(lane, type).filter(({ startMs }) => startMs <= toMs);
    const replacedMs = writes.findLast(({ isConfirmed, endMs }) => isConfirmed && endMs < fromMs)?.startMs;
    const values = writes.filter(({ endMs }) => endMs >= (replacedMs ?? 0)).map(({ value }) => value as T);
    return replacedMs === undefined ? [initial, ...values] : values;
  }

  effectiveLimitsOf(lane: LaneName | null, fromMs: number, toMs: number): LaneLimits[] {
    const { ordered: _, ...defaults } = lane === null ? {} : this.scenario.lanes;
    return this.valuesOf<LaneLimits>(lane, 'setLimits', {}, fromMs, toMs).map((own) => ({ ...defaults, ...own }));
  }

  /** Returns each concurrency and each interval between starts that may have applied in a period. */
  limitsOf(lane: LaneName | null, fromMs: number, toMs = fromMs) {
    const all = this.effectiveLimitsOf(lane, fromMs, toMs);
    return {
      concurrencies: all.map(({ concurrency = never }) => (this.isOrdered(lane) ? 1 : concurrency)),
      intervalsMs: all.map(({ rateLimit }) => (rateLimit === undefined ? 0 : rateLimit.perMs / rateLimit.max)),
    };
  }

  isOrdered(lane: LaneName | null): boolean {
    return lane !== null && this.scenario.lanes.ordered === true;
  }

  removalsOf(job: Job): Command[] {
    const applies = (removal: Command) => (removal.job ?? job) === job && removal.endMs > job.calledMs;
    return this.commandsOf(job.lane, 'remove').filter(applies);
  }

  mayBeRemoved(job: Job, atMs: number): boolean {
    return this.removalsOf(job).some(({ startMs }) => startMs < atMs);
  }

  /** Whether the job may have failed, and have been resent between `fromMs` and `toMs`. */
  mayBeResent(job: Job, fromMs: number, toMs: number): boolean {
    const failure = job.attempts.find(({ isLast, outcome }) => isLast && outcome !== 'ok');
    if (failure === undefined || failure.endMs > toMs) return false;
    return this.commandsOf(job.lane, 'resend').some((one) => overlaps(one, Math.max(fromMs, failure.endMs), toMs));
  }

  mustBeRemoved(job: Job, atMs: number): boolean {
    return this.removalsOf(job).some(
      ({ isConfirmed, startMs, endMs }) =>
        isConfirmed && job.storedMs < startMs && endMs < atMs && !this.mayBeResent(job, startMs, atMs),
    );
  }

  mayHaveEnded(job: Job, atMs: number): boolean {
    return job.attempts.some(({ isLast, endMs }) => isLast && endMs < atMs) || this.mayBeRemoved(job, atMs);
  }

  mustHaveEnded(job: Job, atMs: number): boolean {
    if (this.mustBeRemoved(job, atMs)) return true;
    const last = job.attempts.findLast(({ startMs }) => startMs < atMs);
    if (!last?.isLast || last.endMs + latenessMs > atMs || this.mayBeResent(job, last.endMs, atMs)) return false;
    // After a lost outcome, the runtime counts fewer failures than the job has seen.
    return !this.isDisturbed(job.attempts[0]?.startMs ?? 0, last.endMs + latenessMs);
  }

  /** A fault can delay a timer, and so can a lack of memory, which throttles wake-ups. */
  #isOnTime(setMs: number, dueMs: number): boolean {
    return !this.scenario.evicts && !this.isDisturbed(setMs, dueMs);
  }

  /** Returns the time by which the job had joined its lane's queue. */
  joinedMs({ storedMs, delayMs }: Job): number {
    if (delayMs === 0) return storedMs;
    const dueMs = storedMs + delayMs + latenessMs;
    return this.#isOnTime(storedMs, dueMs) ? dueMs : never;
  }

  /** Whether the job was in its lane's queue for a whole period, and so was neither delayed nor in a backoff. */
  mustWait(job: Job, fromMs: number, toMs: number): boolean {
    if (this.joinedMs(job) > fromMs || this.mayHaveEnded(job, toMs)) return false;
    const last = job.attempts.findLast(({ startMs }) => startMs <= toMs);
    return last === undefined || this.#rejoinedMs(last) < fromMs;
  }

  retryDueMs({ outcome, endMs }: Attempt): number {
    return endMs + (outcome === 'error' || outcome === 'retryAfter' ? retryDelaysMs[outcome] : 0);
  }

  /** Returns the time by which an attempt's backoff had ended. */
  #rejoinedMs(attempt: Attempt): number {
    const { job, endMs, isLast } = attempt;
    const dueMs = this.retryDueMs(attempt);
    if (dueMs === endMs || isLast || this.#isOnTime(endMs, dueMs + latenessMs)) return dueMs + latenessMs;
    return job.attempts.find(({ startMs }) => startMs > endMs)?.startMs ?? never;
  }

  /** Whether a lane had a job that its rules allowed to start, for a whole period in which it started none. */
  mustBeReady(lane: LaneName, fromMs: number, toMs: number): boolean {
    const { concurrencies, intervalsMs } = this.limitsOf(lane, fromMs - latenessMs, toMs);
    const restedMs = fromMs - Math.max(...intervalsMs) - latenessMs;
    if (this.isDisturbed(restedMs, toMs) || this.valuesOf(lane, 'setPaused', false, fromMs, toMs).includes(true))
      return false;
    // A command can withdraw a job that has had its turn, but has no worker yet.
    if (this.commands.some((command) => command.lane === lane && overlaps(command, fromMs, toMs))) return false;
    const attempts = this.attempts.filter(({ job, startMs }) => job.lane === lane && startMs <= toMs);
    // A new owner reads a lane's record for its first job, and that read is throttled too.
    const restartMs = this.disturbances.findLast(({ startMs }) => startMs < toMs)?.startMs ?? 0;
    const hasRecord = this.commands.some(
      (one) => one.lane === lane && one.value !== undefined && one.startMs < restartMs,
    );
    if (this.scenario.evicts && hasRecord && !attempts.some(({ startMs }) => startMs > restartMs)) return false;
    const holdsSlot = (attempt: Attempt) =>
      (this.isOrdered(lane) ? this.#rejoinedMs(attempt) : attempt.endMs + latenessMs) > fromMs;
    if (attempts.some(({ startMs }) => startMs > restedMs)) return false;
    if (attempts.filter(holdsSlot).length >= Math.min(...concurrencies)) return false;
    return this.jobs.some((job) => job.lane === lane && this.mustWait(job, fromMs, toMs));
  }
}
