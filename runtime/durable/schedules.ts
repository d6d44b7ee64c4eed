/**
 * Sends scheduled events to a durable actor. The definition gives a cron pattern or a date, or computes one from the
 * state. A computed time needs no list of reminders, because an event that changes the state also sets, moves or
 * cancels it. An actor that missed a time receives the event once when it runs again.
 *
 * Format: the entry `actor.<id>.every` maps each event type to the time, in Unix milliseconds, when it was last sent or
 * when the actor began to wait for it. `actor.<id>.times` holds the computed times as `[{type, at, timeZone,
 * sinceMs}]`. Release 0.3 preserves that entry.
 */

import { isDeepStrictEqual } from 'node:util';
import { Cron } from 'croner';
import type { AnyEventObject } from 'xstate';
import { errorText } from '../../protocol/errors.ts';
import { ownValue } from '../../protocol/ownValue.ts';
import type { Store, StoreValue } from '../../storage/store.ts';
import type { Clock } from '../../timing/clock.ts';
import { Timeout } from '../../timing/timeout.ts';
import { DefinitionError } from '../core/errors.ts';
import { now } from '../core/instance/attribution.ts';
import type { World } from '../world/world.ts';

/** A cron pattern such as `0 7 * * 1`, or an ISO 8601 date. The default time zone is that of the process. */
export type ScheduleTime = string | { readonly at: string; readonly timeZone: string };

/** Computes times from the state. The event for a date in the past is sent at once. */
export type TimesIn<State> = (state: State) => ScheduleTime | readonly ScheduleTime[] | undefined | false;

/** The part of a snapshot from which times are computed. */
interface ScheduleState {
  readonly value: unknown;
  readonly context: unknown;
}

/** An actor's schedules by event type. Each is a fixed time, or a function that computes times from the state. */
export type TimesFor<State> = Readonly<Record<string, ScheduleTime | TimesIn<State> | undefined>>;
export type EventSchedules = TimesFor<ScheduleState>;

/**
 * Sends a due event. If several occurrences were missed, `atMs` is the earliest, and `lateMs` is the time since the
 * latest.
 */
type ScheduledEventSender = (event: { readonly type: string; readonly atMs: number; readonly lateMs: number }) => void;

// These are type aliases, because an interface is not assignable to `StoreValue`.
type ZonedSchedule = { readonly at: string; readonly timeZone?: string };
/**
 * `sinceMs` is when the event was last sent, or when the actor began to wait for it. With 0, even a past date is due.
 */
type PendingSchedule = EventSchedule & { readonly sinceMs: number };
type EventSchedule = ZonedSchedule & { readonly type: string };

/** The wall clock is checked at least this often, because timers stop while the computer is suspended. */
const checkIntervalMs = 60_000;
/** The maximum number of schedules for one event type. It is limited because every activation evaluates all of them. */
const schedulesPerEventMax = 100;
/** A last-sent time further in the future than this came from a wrong clock, and is replaced by the current time. */
const clockAheadMaxMs = 600_000;

const toZonedSchedule = (time: ScheduleTime): ZonedSchedule => (typeof time === 'string' ? { at: time } : time);

const parseCron = ({ at, timeZone }: ZonedSchedule): Cron =>
  // croner accepts a date only with a time of day, so a bare date means the start of that day.
  new Cron(/^\d{4}-\d\d-\d\d$/.test(at) ? `${at}T00:00:00` : at, timeZone === undefined ? {} : { timezone: timeZone });

/** A cache of next occurrences. Each search takes a third of a millisecond, and one event needs it several times. */
const nextOccurrences = new Map<string, number | undefined>();
const cacheSizeMax = 10_000;

/**
 * Returns the next occurrence after `afterMs`, if there is one.
 * @throws if the time is neither a pattern nor a date
 */
const nextOccurrenceAfter = (zonedTime: ZonedSchedule, afterMs: number): number | undefined => {
  const key = `${zonedTime.at}|${zonedTime.timeZone}|${afterMs}`;
  if (nextOccurrences.has(key)) return nextOccurrences.get(key);
  if (nextOccurrences.size >= cacheSizeMax) nextOccurrences.clear();
  const next = computeNextOccurrence(zonedTime, afterMs);
  nextOccurrences.set(key, next);
  return next;
};

const computeNextOccurrence = (zonedTime: ZonedSchedule, afterMs: number): number | undefined => {
  const cron = parseCron(zonedTime);
  const date = cron.getOnce();
  if (date === null) return cron.nextRun(new Date(afterMs))?.getTime();
  // croner ignores fractions of a second, which would make the event fire early.
  const fractionalSeconds = Number(/:\d\d(\.\d+)/.exec(zonedTime.at)?.[1] ?? 0);
  const atMs = date.getTime() + Math.ceil(fractionalSeconds * 1_000);
  return atMs > afterMs ? atMs : undefined;
};

const isOneTime = (zonedTime: ZonedSchedule): boolean => parseCron(zonedTime).getOnce() !== null;

/** Returns the most recent occurrence up to `nowMs`. `firstMs` is an occurrence that is known to have passed. */
const lastPassedOccurrence = (zonedTime: ZonedSchedule, firstMs: number, nowMs: number): number =>
  Math.max(
    firstMs,
    isOneTime(zonedTime) ? 0 : (parseCron(zonedTime).previousRuns(1, new Date(nowMs))[0]?.getTime() ?? 0),
  );

/** @throws DefinitionError for an unknown event type, or a time that is neither a pattern nor a date */
export const checkSchedules = (actor: string, times: EventSchedules | undefined, events: readonly string[]): void => {
  for (const [type, time] of Object.entries(times ?? {})) {
    if (!events.includes(type)) throw new DefinitionError(actor, 'every', `'${type}' is not an event of its machine`);
    if (typeof time !== 'function')
      withDefinitionErrors(actor, type, () => nextOccurrenceAfter(toZonedSchedule(time ?? ''), 0));
  }
};

const withDefinitionErrors = <T>(actor: string, type: string, run: () => T): T => {
  try {
    return run();
  } catch (error) {
    throw new DefinitionError(actor, 'every', `${type}: ${errorText(error)}`);
  }
};

const resolveSchedules = (
  time: ScheduleTime | TimesIn<ScheduleState>,
  state: ScheduleState,
): readonly ZonedSchedule[] => {
  const times = typeof time === 'function' ? time(state) : time;
  const schedules = [times || []].flat().filter(Boolean).map(toZonedSchedule);
  if (schedules.length > schedulesPerEventMax)
    throw new RangeError(`${schedules.length} times exceed the limit of ${schedulesPerEventMax}`);
  return schedules;
};

const isSameSchedule = (a: EventSchedule, b: EventSchedule): boolean =>
  a.type === b.type && a.at === b.at && a.timeZone === b.timeZone;

const isFromWrongClock = ({ sinceMs }: PendingSchedule, nowMs: number): boolean => sinceMs > nowMs + clockAheadMaxMs;

const withoutFutureTimes = (schedules: readonly PendingSchedule[], nowMs: number): readonly PendingSchedule[] =>
  schedules.some((schedule) => isFromWrongClock(schedule, nowMs))
    ? schedules.map((schedule) => (isFromWrongClock(schedule, nowMs) ? { ...schedule, sinceMs: nowMs } : schedule))
    : schedules;

/** Returns `Infinity` if the schedule has no further occurrence. */
const nextDueMs = (schedule: PendingSchedule, nowMs: number): number =>
  nextOccurrenceAfter(schedule, isFromWrongClock(schedule, nowMs) ? nowMs : schedule.sinceMs) ??
  Number.POSITIVE_INFINITY;

const isDue = (schedule: PendingSchedule, nowMs: number): boolean => nextDueMs(schedule, nowMs) <= nowMs;

const earliestDueMs = (schedules: readonly PendingSchedule[], nowMs: number): number =>
  Math.min(...schedules.map((schedule) => nextDueMs(schedule, nowMs)));

const lastSentKey = (id: string): string => `actor.${id}.every`;
const pendingSchedulesKey = (id: string): string => `actor.${id}.times`;

const readStoredSchedules = (store: Pick<Store, 'get'>, id: string) => ({
  lastSent: (store.get(lastSentKey(id)) ?? {}) as Readonly<Record<string, number>>,
  computed: (store.get(pendingSchedulesKey(id)) ?? []) as readonly PendingSchedule[],
});

const readPendingSchedules = (
  times: EventSchedules,
  store: Pick<Store, 'get'>,
  id: string,
): readonly PendingSchedule[] => {
  const { lastSent, computed } = readStoredSchedules(store, id);
  return Object.entries(times).flatMap(([type, time = '']) => {
    if (typeof time === 'function') return computed.filter((schedule) => schedule.type === type);
    const sinceMs = ownValue(lastSent, type);
    // A schedule that was just added to the definition has no stored time, and is not pending until the actor runs.
    return sinceMs === undefined ? [] : { type, ...toZonedSchedule(time), sinceMs };
  });
};

/** Returns when a passivated actor's next scheduled event is due, if it has one. */
export const nextScheduledMs = (
  times: EventSchedules,
  store: Pick<Store, 'get'>,
  id: string,
  nowMs: number,
): number | undefined => {
  const dueMs = earliestDueMs(readPendingSchedules(times, store, id), nowMs);
  return Number.isFinite(dueMs) ? dueMs : undefined;
};

/** Returns the first scheduled event that is due. */
export const dueScheduledEvent = (
  times: EventSchedules,
  store: Pick<Store, 'get'>,
  id: string,
  nowMs: number,
): AnyEventObject | undefined => {
  const schedule = readPendingSchedules(times, store, id).find((schedule) => isDue(schedule, nowMs));
  return schedule && { type: schedule.type };
};

/** Skips the missed occurrences of an event. */
export const skipScheduledEvent = (
  store: Pick<Store, 'get' | 'put'>,
  id: string,
  type: string,
  nowMs: number,
): void => {
  const { lastSent, computed } = readStoredSchedules(store, id);
  if (Object.hasOwn(lastSent, type)) store.put(lastSentKey(id), { ...lastSent, [type]: nowMs });
  const isMissed = (schedule: PendingSchedule): boolean => schedule.type === type && isDue(schedule, nowMs);
  const updatedSchedules = computed.map((schedule) =>
    isMissed(schedule) ? { ...schedule, sinceMs: nowMs } : schedule,
  );
  if (computed.some(isMissed)) store.put(pendingSchedulesKey(id), updatedSchedules);
};

/**
 * Returns the next occurrence of each scheduled event of an actor in this state, earliest first. For example,
 * `timesOf(booking, await system.actor(booking, 'b-17').snapshot())` returns
 * `[{ type: 'remind', atMs: 1774800000000 }]`.
 */
export const timesOf = <State extends ScheduleState>(
  definition: { readonly every?: TimesFor<State> },
  state: NoInfer<State>,
  afterMs: number = now(),
): readonly { readonly type: string; readonly atMs: number }[] =>
  Object.entries((definition.every ?? {}) as EventSchedules)
    .flatMap(([type, time = '']) =>
      resolveSchedules(time, state).map((zonedTime) => ({ type, atMs: nextOccurrenceAfter(zonedTime, afterMs) ?? 0 })),
    )
    .filter(({ atMs }) => atMs > 0)
    .sort((a, b) => a.atMs - b.atMs);

interface ScheduleOwner {
  readonly definition: { readonly name: string };
  readonly id: string;
  /** Returns the machine's current snapshot. */
  look(): ScheduleState & { readonly status: string };
}

export class ScheduleRunner {
  readonly #schedules: EventSchedules;
  readonly #owner: ScheduleOwner;
  readonly #clock: Clock;
  readonly #store: Store;
  readonly #send: ScheduledEventSender;
  readonly #dependsOnState: boolean;
  /** The schedules that the actor is waiting for. Undefined until they are first computed. */
  #pendingSchedules: readonly PendingSchedule[] | undefined;
  #savedSchedules: readonly PendingSchedule[] | undefined;
  /** The state from which the times were computed. */
  #lastState: ScheduleState | undefined;
  readonly #nextCheck: Timeout;
  /** When the earliest of the saved schedules is due. */
  #dueMs = Number.POSITIVE_INFINITY;
  #hasFinished = false;

  constructor(
    times: EventSchedules,
    owner: ScheduleOwner,
    { clock, store }: Pick<World, 'clock' | 'store'>,
    send: ScheduledEventSender,
  ) {
    this.#schedules = times;
    this.#owner = owner;
    this.#clock = clock;
    this.#nextCheck = new Timeout(clock);
    this.#store = store;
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

  /** Sends the event of a due schedule, unless the state has cancelled that schedule since. */
  send(dueSchedule: PendingSchedule): void {
    if (this.#pendingSchedules?.includes(dueSchedule) !== true) return;
    const nowMs = this.#clock.now();
    this.#pendingSchedules = this.#pendingSchedules.map((schedule) =>
      schedule === dueSchedule ? { ...schedule, sinceMs: nowMs } : schedule,
    );
    this.#send(toScheduledEvent(dueSchedule, nowMs));
    // Store the new time only after sending, so that the event is sent again if the process dies in between.
    this.save();
  }

  /**
   * Computes and validates the times for the current state, and stores nothing.
   * @throws DefinitionError if the state yields an invalid time
   */
  derive(): void {
    if (!this.#dependsOnState && this.#lastState !== undefined) return;
    const state = this.#owner.look();
    if (state === this.#lastState || state.status !== 'active') return;
    const nowMs = this.#clock.now();
    const previousSchedules =
      this.#pendingSchedules ??
      withoutFutureTimes(readPendingSchedules(this.#schedules, this.#store, this.#owner.id), nowMs);
    const schedules = Object.entries(this.#schedules).flatMap(([type, time = '']) =>
      withDefinitionErrors(this.#owner.definition.name, type, () =>
        resolveSchedules(time, state).map((zonedTime) => {
          const existing = previousSchedules.find((schedule) => isSameSchedule(schedule, { type, ...zonedTime }));
          const isComputedDate = (): boolean => typeof time === 'function' && isOneTime(zonedTime);
          const schedule = existing ?? { type, ...zonedTime, sinceMs: isComputedDate() ? 0 : nowMs };
          // Only the search for an occurrence reveals an unknown time zone.
          nextDueMs(schedule, nowMs);
          return schedule;
        }),
      ),
    );
    this.#lastState = state;
    this.#pendingSchedules = schedules.filter(
      (schedule, i) => schedules.findIndex((candidate) => isSameSchedule(candidate, schedule)) === i,
    );
  }

  /** Stores the times if they have changed, and waits for the earliest. */
  save(): void {
    const schedules = this.#pendingSchedules;
    if (schedules === undefined || schedules === this.#savedSchedules || this.#hasFinished) return;
    this.#write(schedules);
    this.#savedSchedules = schedules;
    this.#waitForNext(schedules);
  }

  #waitForNext(schedules: readonly PendingSchedule[]): void {
    const nowMs = this.#clock.now();
    this.#dueMs = earliestDueMs(schedules, nowMs);
    this.#nextCheck.start(Math.min(checkIntervalMs, Math.max(0, this.#dueMs - nowMs)), () => {
      // One check sends one event, so that each event's state is validated and saved separately.
      const [dueSchedule] = this.findDue(0);
      if (dueSchedule !== undefined) return this.send(dueSchedule);
      this.#pendingSchedules = withoutFutureTimes(schedules, this.#clock.now());
      if (this.#pendingSchedules === schedules) this.#waitForNext(schedules);
      else this.save();
    });
  }

  #write(schedules: readonly PendingSchedule[]): void {
    const { id } = this.#owner;
    const isComputed = ({ type }: PendingSchedule): boolean => typeof this.#schedules[type] === 'function';
    const lastSent = Object.fromEntries(
      schedules.filter((schedule) => !isComputed(schedule)).map(({ type, sinceMs }) => [type, sinceMs]),
    );
    this.#put(lastSentKey(id), lastSent, {});
    if (!this.#dependsOnState) return;
    // Keep the schedules of event types that this version does not compute, in case the version that stored them is
    // deployed again.
    const otherVersionSchedules = readStoredSchedules(this.#store, id).computed.filter(
      (schedule) => !isComputed(schedule),
    );
    this.#put(pendingSchedulesKey(id), [...otherVersionSchedules, ...schedules.filter(isComputed)], []);
  }

  #put(key: string, value: StoreValue, empty: StoreValue): void {
    if (!isDeepStrictEqual(value, this.#store.get(key) ?? empty)) this.#store.put(key, value);
  }

  /** Deletes the stored times, because the actor has finished. */
  deleteStored(): void {
    this.#hasFinished = true;
    for (const key of [lastSentKey(this.#owner.id), pendingSchedulesKey(this.#owner.id)]) this.#store.delete(key);
  }
}

const toScheduledEvent = (schedule: PendingSchedule, nowMs: number): Parameters<ScheduledEventSender>[0] => {
  const atMs = nextDueMs(schedule, nowMs);
  return { type: schedule.type, atMs, lateMs: Math.floor(nowMs - lastPassedOccurrence(schedule, atMs, nowMs)) };
};
