/**
 * Sends scheduled events to a durable actor. The definition gives a cron pattern or a date, or computes one from the
 * state. A computed time needs no list of reminders, because an event that changes the state also sets, moves or
 * cancels it. An actor that missed a time receives the event once when it runs again.
 *
 * Format: the entry `actor.<id>.every` maps each event type to the time, in Unix milliseconds, when it was last sent or
 * when the actor began to wait for it. `actor.<id>.times` holds the computed times as `[{type, at, timeZone,
 * sinceMs}]`. Releases without computed times preserve that entry.
 */
import { isDeepStrictEqual } from 'node:util';
import { Cron } from 'croner';
import type { AnyEventObject } from 'xstate';
import { errorText } from '../../protocol/errors.ts';
import type { Store, StoreValue } from '../../storage/store.ts';
import type { Clock, Timer } from '../../timing/clock.ts';
import { now } from '../core/attribution.ts';
import { DefinitionError } from '../core/errors.ts';
import type { World } from '../world/world.ts';

/** A cron pattern such as `0 7 * * 1`, or an ISO 8601 date. The default time zone is that of the process. */
export type CalendarTime = string | { readonly at: string; readonly timeZone: string };

/** Computes times from the state. The event for a date in the past is sent at once. */
export type TimesIn<State> = (state: State) => CalendarTime | readonly CalendarTime[] | undefined | false;

/** The part of a snapshot from which times are computed. */
interface AnyState {
  readonly value: unknown;
  readonly context: unknown;
}

export type TimesFor<State> = Readonly<Record<string, CalendarTime | TimesIn<State> | undefined>>;
export type Times = TimesFor<AnyState>;

/**
 * Receives a due event. If several times have passed, `atMs` is the first of them, and `lateMs` is the time since the
 * last.
 */
type SendScheduled = (event: { readonly type: string; readonly atMs: number; readonly lateMs: number }) => void;

// These are type aliases, because an interface is not assignable to `StoreValue`.
type ZonedSchedule = { readonly at: string; readonly timeZone?: string };
/**
 * `sinceMs` is when the event was last sent, or when the actor began to wait for it. With 0, even a past date is due.
 */
type PendingSchedule = EventSchedule & { readonly sinceMs: number };
type EventSchedule = ZonedSchedule & { readonly type: string };

/** The clock is checked at least this often, because timers stop while the machine is suspended. */
const checkIntervalMs = 60_000;
/** The maximum number of times for one event type. Each is computed at every activation. */
const schedulesPerEventMax = 100;
/**
 * The clock may have been ahead when the last event was sent. If that is further in the future than this, it counts as
 * now.
 */
const clockAheadMaxMs = 600_000;

const toZonedSchedule = (time: CalendarTime): ZonedSchedule => (typeof time === 'string' ? { at: time } : time);

const cronOf = ({ at, timeZone }: ZonedSchedule): Cron =>
  // croner accepts a date only with a time of day, so a bare date means the start of that day.
  new Cron(/^\d{4}-\d\d-\d\d$/.test(at) ? `${at}T00:00:00` : at, timeZone === undefined ? {} : { timezone: timeZone });

/** A cache of next occurrences. Each search takes a third of a millisecond, and one event needs it several times. */
const nextOccurrences = new Map<string, number | undefined>();
const cacheSizeMax = 10_000;

/**
 * Returns the next occurrence after `afterMs`, if there is one.
 * @throws if the time is neither a pattern nor a date
 */
const nextOccurrenceAfter = (local: ZonedSchedule, afterMs: number): number | undefined => {
  const key = `${local.at}|${local.timeZone}|${afterMs}`;
  if (nextOccurrences.has(key)) return nextOccurrences.get(key);
  if (nextOccurrences.size >= cacheSizeMax) nextOccurrences.clear();
  const next = computeNextOccurrence(local, afterMs);
  nextOccurrences.set(key, next);
  return next;
};

const computeNextOccurrence = (local: ZonedSchedule, afterMs: number): number | undefined => {
  const cron = cronOf(local);
  const once = cron.getOnce();
  if (once === null) return cron.nextRun(new Date(afterMs))?.getTime();
  // croner ignores fractions of a second, which would make the event fire early.
  const atMs = once.getTime() + Math.ceil(Number(/:\d\d(\.\d+)/.exec(local.at)?.[1] ?? 0) * 1_000);
  return atMs > afterMs ? atMs : undefined;
};

const isDate = (local: ZonedSchedule): boolean => cronOf(local).getOnce() !== null;

/** Returns the last occurrence that has passed, given that `firstMs` has. */
const lastPassedOccurrence = (local: ZonedSchedule, firstMs: number, nowMs: number): number =>
  Math.max(firstMs, isDate(local) ? 0 : (cronOf(local).previousRuns(1, new Date(nowMs))[0]?.getTime() ?? 0));

/** @throws DefinitionError for an unknown event type, or a time that is neither a pattern nor a date */
export const checkSchedules = (actor: string, times: Times | undefined, events: readonly string[]): void => {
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

const resolveSchedules = (time: CalendarTime | TimesIn<AnyState>, state: AnyState): readonly ZonedSchedule[] => {
  const times = typeof time === 'function' ? time(state) : time;
  const local = [times || []].flat().filter(Boolean).map(toZonedSchedule);
  if (local.length > schedulesPerEventMax)
    throw new RangeError(`${local.length} times exceed the limit of ${schedulesPerEventMax}`);
  return local;
};

const isSameSchedule = (a: EventSchedule, b: EventSchedule): boolean =>
  a.type === b.type && a.at === b.at && a.timeZone === b.timeZone;

/** Returns `Infinity` if the schedule has no further occurrence. */
const nextDueMs = (wait: PendingSchedule, nowMs: number): number =>
  nextOccurrenceAfter(wait, wait.sinceMs > nowMs + clockAheadMaxMs ? nowMs : wait.sinceMs) ?? Number.POSITIVE_INFINITY;

const isDue = (wait: PendingSchedule, nowMs: number): boolean => nextDueMs(wait, nowMs) <= nowMs;

const earliestDueMs = (waits: readonly PendingSchedule[], nowMs: number): number =>
  Math.min(...waits.map((wait) => nextDueMs(wait, nowMs)));

const lastSentKey = (id: string): string => `actor.${id}.every`;
const pendingSchedulesKey = (id: string): string => `actor.${id}.times`;

const readStored = (store: Pick<Store, 'get'>, id: string) => ({
  lastSent: (store.get(lastSentKey(id)) ?? {}) as Readonly<Record<string, number>>,
  computed: (store.get(pendingSchedulesKey(id)) ?? []) as readonly PendingSchedule[],
});

const readPendingSchedules = (times: Times, store: Pick<Store, 'get'>, id: string): readonly PendingSchedule[] => {
  const { lastSent, computed } = readStored(store, id);
  return Object.entries(times).flatMap(([type, time = '']) => {
    if (typeof time === 'function') return computed.filter((wait) => wait.type === type);
    const sinceMs = lastSent[type];
    // This schedule may be new in the definition.
    return sinceMs === undefined ? [] : { type, ...toZonedSchedule(time), sinceMs };
  });
};

/** Returns when a passivated actor's next scheduled event is due, if it has one. */
export const nextScheduledMs = (
  times: Times,
  store: Pick<Store, 'get'>,
  id: string,
  nowMs: number,
): number | undefined => {
  const dueMs = earliestDueMs(readPendingSchedules(times, store, id), nowMs);
  return Number.isFinite(dueMs) ? dueMs : undefined;
};

/** Returns the first scheduled event that is due. */
export const dueScheduledEvent = (
  times: Times,
  store: Pick<Store, 'get'>,
  id: string,
  nowMs: number,
): AnyEventObject | undefined => {
  const wait = readPendingSchedules(times, store, id).find((one) => isDue(one, nowMs));
  return wait && { type: wait.type };
};

/** Skips the missed occurrences of an event. */
export const skipScheduledEvent = (
  store: Pick<Store, 'get' | 'put'>,
  id: string,
  type: string,
  nowMs: number,
): void => {
  const { lastSent, computed } = readStored(store, id);
  if (lastSent[type] !== undefined) store.put(lastSentKey(id), { ...lastSent, [type]: nowMs });
  const isPast = (wait: PendingSchedule): boolean => wait.type === type && isDue(wait, nowMs);
  const skipped = computed.map((wait) => (isPast(wait) ? { ...wait, sinceMs: nowMs } : wait));
  if (computed.some(isPast)) store.put(pendingSchedulesKey(id), skipped);
};

/**
 * Returns the next occurrence of each scheduled event of an actor in this state, earliest first. For example,
 * `timesOf(booking, await system.actor(booking, 'b-17').snapshot())` returns `[{ type: 'remind', atMs: 1774800000000
 * }]`.
 */
export const timesOf = <State extends AnyState>(
  definition: { readonly every?: TimesFor<State> },
  state: NoInfer<State>,
  afterMs: number = now(),
): readonly { readonly type: string; readonly atMs: number }[] =>
  Object.entries((definition.every ?? {}) as Times)
    .flatMap(([type, time = '']) =>
      resolveSchedules(time, state).map((local) => ({ type, atMs: nextOccurrenceAfter(local, afterMs) ?? 0 })),
    )
    .filter(({ atMs }) => atMs > 0)
    .sort((a, b) => a.atMs - b.atMs);

interface ScheduleOwner {
  readonly definition: { readonly name: string };
  readonly id: string;
  look(): AnyState & { readonly status: string };
}

export class ScheduleRunner {
  readonly #schedules: Times;
  readonly #owner: ScheduleOwner;
  readonly #clock: Clock;
  readonly #store: Store;
  readonly #send: SendScheduled;
  readonly #dependsOnState: boolean;
  /** It is undefined until the times have been computed. */
  #pending: readonly PendingSchedule[] | undefined;
  #saved: readonly PendingSchedule[] | undefined;
  /** The state from which the times were computed. */
  #lastState: AnyState | undefined;
  #timer: Timer | undefined;
  #isSending = false;
  #hasFinished = false;

  constructor(
    times: Times,
    owner: ScheduleOwner,
    { clock, store }: Pick<World, 'clock' | 'store'>,
    send: SendScheduled,
  ) {
    this.#schedules = times;
    this.#owner = owner;
    this.#clock = clock;
    this.#store = store;
    this.#send = send;
    this.#dependsOnState = Object.values(times).some((time) => typeof time === 'function');
  }

  /**
   * Sends the due events, and schedules the next check.
   * @throws DefinitionError if the state yields an invalid time
   */
  look(): void {
    const nowMs = this.#clock.now();
    const waits = this.#computePending(nowMs);
    const due = waits.filter((wait) => isDue(wait, nowMs));
    if (due.length > 0) {
      this.#pending = waits.map((wait) => (due.includes(wait) ? { ...wait, sinceMs: nowMs } : wait));
      this.#isSending = true;
      for (const wait of due) this.#send(toScheduledEvent(wait, nowMs));
      this.#isSending = false;
    }
    // This follows the events, so that they are sent again if the process dies in between.
    this.#reschedule(nowMs);
  }

  /**
   * Recomputes the times if the state has changed.
   * @throws DefinitionError if the state yields an invalid time
   */
  follow(): void {
    if (this.#dependsOnState && !this.#isSending && this.#lastState !== this.#owner.look())
      this.#reschedule(this.#clock.now());
  }

  #reschedule(nowMs: number): void {
    const waits = this.#computePending(nowMs);
    if (this.#hasFinished) return;
    this.#save(waits);
    if (this.#timer !== undefined) this.#clock.cancel(this.#timer);
    const waitMs = Math.min(checkIntervalMs, Math.max(0, earliestDueMs(waits, nowMs) - this.#clock.now()));
    this.#timer = this.#clock.after(waitMs, () => this.look());
  }

  /** Returns the times that the actor waits for in its current state. */
  #computePending(nowMs: number): readonly PendingSchedule[] {
    const state = this.#owner.look();
    const before = this.#pending ?? readPendingSchedules(this.#schedules, this.#store, this.#owner.id);
    if (state === this.#lastState || state.status !== 'active') return before;
    const waits = Object.entries(this.#schedules).flatMap(([type, time = '']) =>
      withDefinitionErrors(this.#owner.definition.name, type, () =>
        resolveSchedules(time, state).map((local) => {
          const known = before.find((wait) => isSameSchedule(wait, { type, ...local }));
          const firesIfPast = (): boolean => typeof time === 'function' && isDate(local);
          return known ?? { type, ...local, sinceMs: firesIfPast() ? 0 : nowMs };
        }),
      ),
    );
    this.#lastState = state;
    this.#pending = waits.filter((wait, i) => waits.findIndex((other) => isSameSchedule(other, wait)) === i);
    return this.#pending;
  }

  #save(waits: readonly PendingSchedule[]): void {
    if (waits === this.#saved) return;
    this.#saved = waits;
    const { id } = this.#owner;
    const isOwn = ({ type }: PendingSchedule): boolean => typeof this.#schedules[type] === 'function';
    const lastSent = Object.fromEntries(
      waits.filter((wait) => !isOwn(wait)).map(({ type, sinceMs }) => [type, sinceMs]),
    );
    this.#put(lastSentKey(id), lastSent, {});
    if (!this.#dependsOnState) return;
    // Times of events that only another version of the definition knows are preserved, in case that version returns.
    const others = readStored(this.#store, id).computed.filter((wait) => !isOwn(wait));
    this.#put(pendingSchedulesKey(id), [...others, ...waits.filter(isOwn)], []);
  }

  #put(key: string, value: StoreValue, empty: StoreValue): void {
    if (!isDeepStrictEqual(value, this.#store.get(key) ?? empty)) this.#store.put(key, value);
  }

  /** Deletes the stored times, because the actor has finished. */
  forget(): void {
    this.#hasFinished = true;
    for (const key of [lastSentKey(this.#owner.id), pendingSchedulesKey(this.#owner.id)]) this.#store.delete(key);
  }
}

const toScheduledEvent = (wait: PendingSchedule, nowMs: number): Parameters<SendScheduled>[0] => {
  const atMs = nextDueMs(wait, nowMs);
  return { type: wait.type, atMs, lateMs: Math.floor(nowMs - lastPassedOccurrence(wait, atMs, nowMs)) };
};
