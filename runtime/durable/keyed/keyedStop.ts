/**
 * The graceful stop of a keyed child. It has two steps, so that a stopping system can take the first one for all its
 * children together: `drain` lets the running work finish, and `finish` settles the last events and releases the actors.
 */
import type { Placement } from '../../../storage/actorStorage.ts';
import type { Clock } from '../../../timing/clock.ts';
import { deferred } from '../../../timing/promises.ts';
import { settlesWithin } from '../../../timing/waiting.ts';
import { whenStalled } from '../../clock/virtualClock.ts';
import { type DrainRequest, jobRank, type RunningWork, stalledClockTimeoutMs } from '../../core/child/draining.ts';
import { Drain, type DrainLimits, graceMsOf } from '../activation/drain.ts';
import type { BlockedCall } from '../activation/outgoingCalls.ts';
import type { LocalActors } from './localActors.ts';
import type { KeyedSettings } from './options.ts';
import type { KeyedRouter } from './router.ts';

export interface KeyedStopOptions {
  readonly clock: Clock;
  readonly settings: KeyedSettings;
  readonly router: KeyedRouter;
  readonly actors: LocalActors;
  readonly placement: Placement;
  /** The requests that are waiting for their actor to reach a state (`until`). */
  readonly waitingRequests: ReadonlySet<BlockedCall & RunningWork>;
}

export class KeyedStop {
  acceptsCalls = true;
  readonly #options: KeyedStopOptions;
  readonly #requests: Drain;
  readonly #clockStalled = deferred<void>();
  #limits: DrainLimits;
  /** The wait for the events that were accepted before the stop, whose tasks still start in this process. */
  #acceptedEvents: Promise<void> | undefined;
  #isHandingOver = false;

  constructor(options: KeyedStopOptions) {
    const { clock, settings, router, waitingRequests } = options;
    const { tasksMs } = settings;
    const closeAtMs = clock.elapsed() + graceMsOf(tasksMs);
    const tasks = { listRunning: () => [...waitingRequests], review: () => {} };
    const listActors = () => [{ tasks, calls: { blocked: waitingRequests } }];
    this.#options = options;
    this.#limits = { closeAtMs, deadlineMs: Number.POSITIVE_INFINITY };
    this.#requests = new Drain({ clock, tasksMs, listActors });
    this.#requests.limit({ ...this.#limits, closeAtMs: clock.elapsed() });
    this.#acceptedEvents = this.#waitUntil(closeAtMs, router.whenDrained())?.then(() => {
      this.#acceptedEvents = undefined;
      this.#limits.group?.report(this, undefined);
    });
  }

  /** See `ChildHandle.drain`. */
  drain(request: DrainRequest): Promise<unknown> | undefined {
    const { actors, placement, settings } = this.#options;
    this.#limits = { ...this.#limits, ...request, deadlineMs: Math.min(request.deadlineMs, this.#limits.deadlineMs) };
    if (this.#acceptedEvents !== undefined) {
      // This wait delays the stop like running work does, so the other children must not hold their tasks yet.
      const rank = settings.runner === undefined ? Number.MAX_VALUE : jobRank;
      this.#limits.group?.report(this, { slowestMs: 0, horizonMs: 0, rank });
      return this.#acceptedEvents;
    }
    // A request may wait for a person, so only tasks get the caller's time.
    this.#requests.limit({ ...this.#limits, tasksMs: 0 });
    const work = [...actors.drains.drainAll(this.#limits), this.#requests.whenIdle() ?? []].flat();
    // `finish` awaits the same handovers.
    if (!this.#isHandingOver) void placement.handOver?.({ adoptsOrphans: true });
    this.#isHandingOver = true;
    return work.length === 0 ? undefined : Promise.all(work);
  }

  /** Waits for the running tasks, then for the pending events, and then for the handover of the partitions. */
  async finish(): Promise<void> {
    const { clock, settings, router, actors, placement } = this.#options;
    const { tasksMs, drainMs = Number.POSITIVE_INFINITY } = settings;
    const startedAtMs = clock.elapsed();
    const stopWatching = whenStalled(clock, stalledClockTimeoutMs, () => {
      this.drain({ deadlineMs: startedAtMs });
      this.#clockStalled.resolve();
    });
    // The supervisor's timeout is running, so a task that started later would not get its full time.
    this.#limits = { ...this.#limits, closeAtMs: startedAtMs };
    const drain = () => this.drain({ deadlineMs: startedAtMs + tasksMs });
    for (let work = drain(); work !== undefined; work = drain()) await work;
    this.acceptsCalls = false;
    await this.#waitUntil(startedAtMs + drainMs, router.whenDrained());
    actors.drains.allowRelease();
    await this.#waitUntil(startedAtMs + drainMs, placement.handOver?.());
    // Wait for the events sent during the handover, if there is another process that can serve them.
    if (placement.handOver !== undefined) await this.#waitUntil(startedAtMs + drainMs, router.whenDrained());
    await this.#requests.whenIdle();
    stopWatching();
  }

  #waitUntil(endMs: number, work: Promise<unknown> | undefined): Promise<unknown> | undefined {
    if (work === undefined) return undefined;
    const { clock } = this.#options;
    const finishedOrStalled = Promise.race([work, this.#clockStalled.promise]);
    return Number.isFinite(endMs)
      ? settlesWithin(clock, Math.max(0, endMs - clock.elapsed()), finishedOrStalled)
      : finishedOrStalled;
  }
}
