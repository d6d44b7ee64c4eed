/**
 * Sends scheduled events to a durable actor. The definition gives a cron pattern or a date, or computes one from the
 * state. A computed time needs no list of reminders, because an event that changes the state also sets, moves or
 * cancels it. An actor that missed a time receives the event once when it runs again.
 *
 * An occurrence is recorded as sent in the same write as the state that it produced. If its handler fails, it becomes an
 * ordinary timer in that write, and is retried like one (state/crashRecovery.ts).
 */
import type { Store } from '../../storage/store.ts';
import type { Clock } from '../../timing/clock.ts';
import { Timeout } from '../../timing/timeout.ts';
import type { World } from '../world/world.ts';
import type { EventSchedules, ScheduleState } from './schedules/declared.ts';
import { deriveSchedules } from './schedules/derive.ts';
import {
  adjustAllToClock,
  afterSending,
  earliestDueMs,
  findChangedEntries,
  nextDueMs,
  type PendingSchedule,
  readPendingSchedules,
  type ScheduledEvent,
  scheduledEventOf,
  scheduleKeysOf,
} from './schedules/pending.ts';
import type { DurableState } from './state/durable.ts';

/** The wall clock is checked at least this often, because timers stop while the computer is suspended. */
const checkIntervalMs = 60_000;
const pausedCheckIntervalMs = 100;

interface ScheduleOwner {
  readonly definition: { readonly name: string };
  readonly id: string;
  /** When the current definition took over, if that was before this run of the actor started. */
  readonly deployedAtMs: number | undefined;
  /** Whether events are held back, because another process may have taken over the actor. */
  readonly isPaused: boolean;
  /** Returns the machine's current snapshot. */
  look(): ScheduleState & { readonly status: string };
}

export class ScheduleRunner {
  readonly #schedules: EventSchedules;
  readonly #owner: ScheduleOwner;
  readonly #clock: Clock;
  readonly #store: Store;
  readonly #durable: DurableState;
  readonly #send: (event: ScheduledEvent) => void;
  readonly #dependsOnState: boolean;
  /** The schedules that the actor is waiting for. Undefined until they are first computed. */
  #pendingSchedules: readonly PendingSchedule[] | undefined;
  #savedSchedules: readonly PendingSchedule[] | undefined;
  /** The state from which the times were computed. */
  #lastState: ScheduleState | undefined;
  /** The schedules for a state that has not been saved yet. */
  #derived: { readonly state: ScheduleState; readonly schedules: readonly PendingSchedule[] } | undefined;
  readonly #nextCheck: Timeout;
  /** When the earliest of the saved schedules is due. */
  #dueMs = Number.POSITIVE_INFINITY;

  constructor(
    times: EventSchedules,
    owner: ScheduleOwner,
    { clock, store, durable }: Pick<World, 'clock' | 'store'> & { readonly durable: DurableState },
    send: (event: ScheduledEvent) => void,
  ) {
    this.#schedules = times;
    this.#owner = owner;
    this.#clock = clock;
    this.#nextCheck = new Timeout(clock);
    this.#store = store;
    this.#durable = durable;
    this.#send = send;
    this.#dependsOnState = Object.values(times).some((time) => typeof time === 'function');
  }

  /** Returns the schedules that are at least `lateMs` late, earliest first. */
  findDue(lateMs: number): readonly PendingSchedule[] {
    const nowMs = this.#clock.now();
    if (this.#dueMs > nowMs - lateMs) return [];
    return (this.#pendingSchedules ?? [])
      .filter((schedule) => nextDueMs(schedule, nowMs) <= nowMs - lateMs)
      .sort((a, b) => nextDueMs(a, nowMs) - nextDueMs(b, nowMs));
  }

  /** Sends the event of a due schedule, unless the state has cancelled that schedule since. Call it in a dispatch. */
  send(dueSchedule: PendingSchedule): void {
    if (this.#pendingSchedules?.includes(dueSchedule) !== true) return;
    const nowMs = this.#clock.now();
    const sent = afterSending(dueSchedule, nowMs);
    this.#pendingSchedules = this.#pendingSchedules.map((schedule) => (schedule === dueSchedule ? sent : schedule));
    this.#send(scheduledEventOf(dueSchedule, nowMs));
  }

  /**
   * Computes the times for the current state, and stages them for the write that stores this state.
   * @throws DefinitionError if the state yields an invalid time
   */
  stageForCurrentState(): void {
    this.#derive();
    this.#stage(this.#derived?.schedules ?? this.#pendingSchedules);
  }

  /** Stages the times of the last good state, in which a schedule whose handler has just failed counts as sent. */
  stageForLastGoodState(): void {
    this.#stage(this.#pendingSchedules);
  }

  #derive(): void {
    if (!this.#dependsOnState && this.#lastState !== undefined) return;
    const state = this.#owner.look();
    if (state === this.#lastState || state.status !== 'active') return;
    const nowMs = this.#clock.now();
    const previousSchedules =
      this.#pendingSchedules ??
      adjustAllToClock(readPendingSchedules(this.#schedules, this.#store, this.#owner.id), nowMs);
    const schedules = deriveSchedules(this.#schedules, {
      actorName: this.#owner.definition.name,
      state,
      previous: previousSchedules,
      nowMs,
      // The first state after a start is the one that the stored schedules were derived from.
      deployedAtMs: this.#lastState === undefined ? (this.#owner.deployedAtMs ?? nowMs) : undefined,
    });
    this.#derived = { state, schedules };
  }

  #stage(schedules: readonly PendingSchedule[] | undefined): void {
    if (schedules === undefined || schedules === this.#savedSchedules) return;
    const { id, deployedAtMs = this.#clock.now() } = this.#owner;
    const entries = findChangedEntries(this.#schedules, this.#store, id, schedules, deployedAtMs);
    if (entries !== undefined) this.#durable.stage(entries);
  }

  /** Waits for the earliest of the times, once they are stored. */
  onSaved(): void {
    const schedules = this.#derived?.schedules ?? this.#pendingSchedules;
    this.#lastState = this.#derived?.state ?? this.#lastState;
    this.#derived = undefined;
    if (schedules === undefined || schedules === this.#savedSchedules) return;
    this.#pendingSchedules = schedules;
    this.#savedSchedules = schedules;
    this.#waitForNext(schedules);
  }

  #waitForNext(schedules: readonly PendingSchedule[]): void {
    const nowMs = this.#clock.now();
    this.#dueMs = earliestDueMs(schedules, nowMs);
    this.#nextCheck.start(Math.min(checkIntervalMs, Math.max(0, this.#dueMs - nowMs)), () => this.#check(schedules));
  }

  /** Sends at most one event, so that each event's state is validated and saved separately. */
  #check(schedules: readonly PendingSchedule[]): void {
    if (this.#owner.isPaused) {
      this.#nextCheck.start(pausedCheckIntervalMs, () => this.#check(schedules));
      return;
    }
    const [dueSchedule] = this.findDue(0);
    if (dueSchedule === undefined) this.#pendingSchedules = adjustAllToClock(schedules, this.#clock.now());
    else this.send(dueSchedule);
    // Changed times are saved at the end of this dispatch, and `onSaved` then starts the next wait.
    if (this.#pendingSchedules === schedules) this.#waitForNext(schedules);
  }

  /** Deletes the stored times, because the actor has finished. */
  deleteStored(): void {
    for (const key of scheduleKeysOf(this.#owner.id)) this.#store.delete(key);
  }
}
