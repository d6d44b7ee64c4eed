/**
 * The graceful stop of a keyed child. It has two steps, so that a stopping system can take the first one for all its
 * children together: `drain` lets the running work finish, and `finish` settles the last events and releases the actors.
 */
import type { Placement } from '../../../storage/actorStorage.ts';
import type { Clock } from '../../../timing/clock.ts';
import { deferred } from '../../../timing/promises.ts';
import { settlesWithin } from '../../../timing/waiting.ts';
import { whenStalled } from '../../clock/virtualClock.ts';
import type { BlockedCall } from '../activation/outgoingCalls.ts';
import { type DrainLimits, graceMsOf, stalledClockTimeoutMs, TaskDrainer } from './draining.ts';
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
  readonly waitingRequests: ReadonlySet<BlockedCall>;
}

export class KeyedStop {
  acceptsCalls = true;
  readonly #options: KeyedStopOptions;
  readonly #requests: TaskDrainer;
  readonly #clockStalled = deferred<void>();
  #limits: DrainLimits;
  /** The wait for the events that were accepted before the stop, whose tasks still start in this process. */
  #acceptedEvents: Promise<void> | undefined;
  #isHandingOver = false;

  constructor(options: KeyedStopOptions) {
    const { clock, settings, router, waitingRequests } = options;
    const { tasksMs } = settings;
    const closeAtMs = clock.elapsed() + graceMsOf(tasksMs);
    const listActors = () => [{ runningTasks: [...waitingRequests], blockedCalls: waitingRequests }];
    this.#options = options;
    this.#limits = { closeAtMs, deadlineMs: Number.POSITIVE_INFINITY };
    this.#requests = new TaskDrainer({ clock, tasksMs, listActors });
    this.#requests.limit({ closeAtMs: clock.elapsed() });
    this.#acceptedEvents = this.#waitUntil(closeAtMs, router.whenDrained())?.then(() => {
      this.#acceptedEvents = undefined;
    });
  }

  /** See `ChildHandle.drain`. */
  drain(deadlineMs: number): Promise<unknown> | undefined {
    const { actors, placement } = this.#options;
    this.#limits = { ...this.#limits, deadlineMs: Math.min(deadlineMs, this.#limits.deadlineMs) };
    if (this.#acceptedEvents !== undefined) return this.#acceptedEvents;
    this.#requests.limit(this.#limits);
    const work = [...actors.drainAll(this.#limits), this.#requests.whenIdle() ?? []].flat();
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
      this.drain(startedAtMs);
      this.#clockStalled.resolve();
    });
    // The supervisor's timeout is running, so a task that started later would not get its full time.
    this.#limits = { ...this.#limits, closeAtMs: startedAtMs };
    const drain = () => this.drain(startedAtMs + tasksMs);
    for (let work = drain(); work !== undefined; work = drain()) await work;
    this.acceptsCalls = false;
    await this.#waitUntil(startedAtMs + drainMs, router.whenDrained());
    actors.allowRelease();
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
