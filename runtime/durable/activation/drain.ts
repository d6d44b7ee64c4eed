/**
 * Lets running tasks and jobs finish before their actors move to another process, or their child stops (connection
 * draining). The actors continue to handle events meanwhile, because the running work may depend on them.
 *
 * Under load, new tasks start as fast as old ones end, so a drain has to *hold* some: they are stored without being
 * started, and the next process starts them. `admissionMs` decides which:
 * 1. All tasks start while the drain is *open*, which it is at first, and also while jobs or a child with a longer
 *    timeout are draining.
 * 2. After that, a task starts if a timer of its state would fire before slower work or the drain itself has ended.
 * 3. Running work may be waiting for a held task or job, even in another process. The drain then *expedites* that
 *    actor, which lets it start work for a short time (priority inheritance).
 */
import type { Clock } from '../../../timing/clock.ts';
import { type Deferred, deferred } from '../../../timing/promises.ts';
import { Timeout } from '../../../timing/timeout.ts';
import {
  type DrainableTasks,
  DrainGroup,
  type DrainRequest,
  drainPollMs,
  jobRank,
  type RunningWork,
  timeoutExpediteDepth,
} from '../../core/child/draining.ts';
import type { BlockedCall, OutgoingCalls } from './outgoingCalls.ts';

export interface DrainableActor {
  readonly tasks: DrainableTasks | undefined;
  readonly calls: (Pick<OutgoingCalls, 'blocked'> & Partial<Pick<OutgoingCalls, 'countWaitingFor'>>) | undefined;
}

export const interruptedReason = 'the task did not finish within the shutdown time';

/** How long an expedited actor may start work. A call that is still blocked renews this in time. */
const expeditedForMs = 500;
const expediteIntervalMs = 200;
/** Limits the load when thousands of tasks are waiting for queued jobs. */
const expeditedPerPollMax = 32;
const horizonMaxMs = 3_600_000;
/** Tasks whose timers differ by less are equally slow, so that they cannot keep admitting each other. */
const equalLimitsMs = 50;
/** Work also counts as slower than a task once it has been running for this share of that task's time. */
const slowFraction = 0.25;

/**
 * Returns how long a stopping child still starts tasks, so that a sequence of short ones can finish. A task that starts
 * at the end of this period still ends within the shutdown timeout.
 */
export const graceMsOf = (tasksMs: number): number => Math.min(10_000, 0.2 * tasksMs);

export interface DrainOptions {
  readonly clock: Clock;
  /** How long each task may take, from the moment at which the drain first sees it. */
  readonly tasksMs: number;
  readonly listActors: () => readonly DrainableActor[];
  /** Jobs are expected to wait for their turn, so only expedited ones start. */
  readonly isForJobs?: boolean;
  /** Set for an optional move, which holds no task whose state would time out within this time. */
  readonly getAdmissionMinMs?: () => number;
}

/** All times are on the monotonic clock. */
export interface DrainLimits extends DrainRequest {
  /** The latest end of the drain's first open period. */
  readonly closeAtMs: number;
}

interface Sighting {
  readonly atMs: number;
  /** The work's timeout counts from this time. */
  readonly startMs: number;
  /** Whether the work began before the drain or while it was open. Other work must not keep another drain open. */
  readonly isRegular: boolean;
}

export class Drain {
  /** Whether no further work may start, because the actors are about to be released. */
  isSealed = false;
  readonly #options: DrainOptions;
  readonly #startedAtMs: number;
  readonly #nextPoll: Timeout;
  readonly #sightings = new WeakMap<RunningWork, Sighting>();
  readonly #expeditedAtMs = new WeakMap<BlockedCall, number>();
  readonly #expeditedUntilMs = new Map<string, number>();
  #limits: Required<DrainLimits>;
  /** The actors that have been running tasks since the drain began. The drain is open while there are any. */
  #busyActors: readonly DrainableActor[] | undefined;
  #lastOpenMs: number;
  /** Whether the drain has been open since its last poll. */
  #wasOpen = true;
  /** Work that starts later could not be held. It gets less time, so that a series of it cannot prolong the drain. */
  #lastStartMs = 0;
  #idle: Deferred<void> | undefined;

  constructor(options: DrainOptions) {
    const never = Number.POSITIVE_INFINITY;
    this.#options = options;
    this.#startedAtMs = options.clock.elapsed();
    this.#lastOpenMs = this.#startedAtMs;
    this.#nextPoll = new Timeout(options.clock);
    this.#limits = { closeAtMs: never, deadlineMs: never, tasksMs: 0, group: new DrainGroup(), blocks: () => false };
  }

  /** Applies these limits, except for times that are later than the current ones. */
  limit(limits: DrainLimits): void {
    const previous = this.#limits;
    const deadlineMs = Math.min(previous.deadlineMs, limits.deadlineMs);
    const closeAtMs = Math.min(previous.closeAtMs, limits.closeAtMs, deadlineMs);
    this.#limits = { ...previous, ...limits, closeAtMs, deadlineMs };
    const isNewGroup = this.#limits.group !== previous.group;
    if (isNewGroup || closeAtMs < previous.closeAtMs || deadlineMs < previous.deadlineMs) this.recheck();
  }

  // ── Admission ─────────────────────────────────────────────────────────────

  /** See `Admission`. */
  get admissionMs(): number {
    const { clock, isForJobs } = this.#options;
    const { group, deadlineMs } = this.#limits;
    const nowMs = clock.elapsed();
    if (this.isSealed || isForJobs) return 0;
    const isBehindSlowerChild = group.maxOf('rank') > this.#rank && nowMs + this.#tasksMs <= deadlineMs;
    if (this.#busyActors?.length === 0 && !isBehindSlowerChild) return this.#urgentWithinMs(nowMs);
    this.#lastOpenMs = nowMs;
    this.#wasOpen = true;
    return Number.POSITIVE_INFINITY;
  }

  admissionMsOf(token: string): number {
    const isExpedited = !this.isSealed && this.#options.clock.elapsed() < (this.#expeditedUntilMs.get(token) ?? 0);
    const { admissionMs } = this;
    return isExpedited ? Number.POSITIVE_INFINITY : admissionMs;
  }

  get #tasksMs(): number {
    return Math.max(this.#options.tasksMs, this.#limits.tasksMs);
  }

  get #rank(): number {
    return this.#options.isForJobs ? jobRank : Math.min(this.#tasksMs, Number.MAX_VALUE);
  }

  /** How long after its last open moment the drain may last: once for the slow work, and once for what that admits. */
  get #horizonMs(): number {
    return Math.min(2 * this.#tasksMs, horizonMaxMs);
  }

  get #admissionEndMs(): number {
    const { group, deadlineMs } = this.#limits;
    return Math.min(deadlineMs, this.#lastOpenMs + Math.max(this.#horizonMs, group.maxOf('horizonMs')));
  }

  #urgentWithinMs(nowMs: number): number {
    const minMs = this.#options.getAdmissionMinMs?.() ?? 0;
    return Math.max(
      minMs,
      Math.min(this.#admissionEndMs - nowMs, this.#limits.group.maxOf('slowestMs') - equalLimitsMs),
    );
  }

  /** Lets an actor start work for a short time. Returns false if it is too late for that. */
  expedite(token: string, depth: number): boolean {
    if (this.isSealed || (depth >= timeoutExpediteDepth && this.#limits.group.maxOf('rank') === 0)) return false;
    this.#lastStartMs = this.#options.clock.elapsed() + expeditedForMs;
    this.#expeditedUntilMs.set(token, this.#lastStartMs);
    return true;
  }

  seal(): void {
    this.isSealed = true;
  }

  get isOptional(): boolean {
    return this.#options.getAdmissionMinMs !== undefined;
  }

  // ── Waiting ───────────────────────────────────────────────────────────────

  /** Returns a promise that resolves when each task has finished or timed out, or undefined if that is already so. */
  whenIdle(): Promise<void> | undefined {
    if (this.#idle === undefined) this.#poll();
    return this.#idle?.promise;
  }

  /** Checks the tasks now instead of at the next poll. */
  recheck(): void {
    if (this.#idle !== undefined) this.#poll();
  }

  #poll(): void {
    const { clock, tasksMs, listActors } = this.#options;
    const nowMs = clock.elapsed();
    const actors = listActors();
    this.#busyActors = this.#findBusyActors(this.#busyActors ?? actors, nowMs);
    for (const { tasks } of actors) tasks?.review();
    const awaitedWork = actors.map((actor) => this.#listAwaited(actor, nowMs));
    const work = awaitedWork.flat();
    this.#report(work, nowMs);
    this.#wasOpen = false;
    if (work.length === 0) {
      this.#nextPoll.cancel();
      this.#idle?.resolve();
      this.#idle = undefined;
    } else {
      this.#idle ??= deferred();
      // A very short timeout needs a shorter interval, or the drain would overrun it.
      this.#nextPoll.start(Math.min(drainPollMs, Math.max(1, graceMsOf(tasksMs))), () => this.#poll());
    }
    const waitingActors = actors.filter((_, index) => awaitedWork[index]?.length);
    this.#expediteReceivers(waitingActors, nowMs);
  }

  #findBusyActors(actors: readonly DrainableActor[], nowMs: number): readonly DrainableActor[] {
    const isInGracePeriod = nowMs < this.#startedAtMs + graceMsOf(this.#options.tasksMs);
    const keepsOpen = (work: RunningWork): boolean =>
      work.limitMs > 0 && (isInGracePeriod || this.#sight(work, nowMs).atMs < this.#startedAtMs + drainPollMs);
    if (nowMs >= this.#limits.closeAtMs) return [];
    return actors.filter((actor) => this.#listAwaited(actor, nowMs).some(keepsOpen));
  }

  /** Returns an actor's running work, unless it has timed out, or is itself waiting for this stop to end. */
  #listAwaited(actor: DrainableActor, nowMs: number): readonly RunningWork[] {
    const { deadlineMs, blocks } = this.#limits;
    const work = (actor.tasks?.listRunning() ?? []).filter(
      (running) => nowMs < Math.min(this.#sight(running, nowMs).startMs + this.#tasksMs, deadlineMs),
    );
    return work.length > 0 && work.length > (actor.calls?.countWaitingFor?.(blocks) ?? 0) ? work : [];
  }

  #sight(work: RunningWork, nowMs: number): Sighting {
    const known = this.#sightings.get(work);
    if (known !== undefined) return known;
    const isRegular = this.#wasOpen;
    const hasFullTime = isRegular || nowMs + work.limitMs <= this.#admissionEndMs + drainPollMs;
    const startMs = hasFullTime ? nowMs : Math.min(nowMs, Math.max(this.#lastOpenMs, this.#lastStartMs));
    const sighting = { atMs: nowMs, startMs, isRegular };
    this.#sightings.set(work, sighting);
    return sighting;
  }

  #report(awaitedWork: readonly RunningWork[], nowMs: number): void {
    const horizonMs = this.#horizonMs;
    const pending = { slowestMs: 0, horizonMs, rank: 0 };
    for (const work of awaitedWork.filter(({ limitMs }) => limitMs > 0)) {
      const { atMs, isRegular } = this.#sight(work, nowMs);
      const observedMs = (nowMs - atMs) / slowFraction;
      // Work that was admitted later never counts as slower than its own timer, or equal tasks would admit each other.
      const slowMs = isRegular ? Math.max(work.limitMs, observedMs) : Math.min(work.limitMs, observedMs);
      pending.slowestMs = Math.max(pending.slowestMs, Math.min(slowMs, horizonMs));
      if (isRegular) pending.rank = this.#rank;
    }
    this.#limits.group.report(this, awaitedWork.length === 0 ? undefined : pending);
  }

  /** Expedites the receivers of blocked calls, beginning with those that have waited longest for that. */
  #expediteReceivers(actors: readonly DrainableActor[], nowMs: number): void {
    const expeditedAtMs = (call: BlockedCall) =>
      this.#expeditedAtMs.get(call) ?? this.#startedAtMs - 2 * expediteIntervalMs;
    const dueCalls = actors
      .flatMap(({ calls }) => [...(calls?.blocked ?? [])])
      .filter((call) => nowMs >= expeditedAtMs(call) + expediteIntervalMs)
      .sort((a, b) => expeditedAtMs(a) - expeditedAtMs(b));
    for (const call of dueCalls.slice(0, expeditedPerPollMax)) {
      this.#expeditedAtMs.set(call, nowMs);
      call.expedite();
    }
  }
}
