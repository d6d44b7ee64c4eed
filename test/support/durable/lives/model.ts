/** What the manual promises about one actor and one job, as plain sequential code. Times count from the start. */
import { isDeepStrictEqual } from 'node:util';
import type { Model, Operation, Period } from './linearize.ts';
import type { AccountEvent, JobCall } from './scenario.ts';

export const keepMs = 2_000;
export const ringMs = 3_000;
export const jobMs = 300;

export interface Timing {
  /** Returns when work that is due at this time must have been committed, given the faults of the run. */
  doneByMs(dueMs: number): number;
  /** Returns the earliest time at which a change that was made at this time can have been committed. */
  committedMs(changedMs: number): number;
}

const after = ({ startMs, endMs }: Period, delayMs: number): Period => ({
  startMs: startMs + delayMs - 1,
  endMs: endMs + delayMs + 1,
});

const expecting = <State>({ result }: Operation<unknown>, expected: unknown, ...next: State[]): readonly State[] =>
  result === undefined || isDeepStrictEqual(result, expected) ? next : [];

type Timers<Name extends string> = Readonly<Partial<Record<Name, Period | undefined>>>;

const toOperations = <Name extends string>(timers: Timers<Name> | undefined, { doneByMs }: Timing) =>
  (Object.entries(timers ?? {}) as [Name, Period | undefined][]).flatMap(([type, due]) =>
    due === undefined ? [] : [{ call: { type }, startMs: due.startMs, endMs: doneByMs(due.endMs) }],
  );

// ── Keyed actors and singletons ─────────────────────────────────────────────

export const initialContext = { total: 0, rings: 0, bills: 0, second: null as number | null };
export type View = { readonly value: unknown; readonly context: typeof initialContext };

export const textOf = ({ value, context: { total, rings, bills, second } }: View): string =>
  `${value} total=${total} rings=${rings} bills=${bills} second=${second}`;

/** One life of a key, from its first handled event to its deletion or expiry. */
interface Life extends View {
  readonly timers: Timers<'ring' | 'bill' | 'expire'>;
  readonly history: readonly string[];
  /** The outcomes of the requests with an id. */
  readonly outcomes: Readonly<Record<string, string>>;
  readonly changed: Period;
  /** A deletion begins with the older history. */
  readonly isBeingDeleted?: boolean;
}

interface ActorState {
  readonly life: Life | undefined;
  readonly subscribedMs: number;
  /** Whether the actor has changed or has been deleted since its listener subscribed. */
  readonly hasNews: boolean;
}

export type ActorCall =
  | { readonly type: 'event'; readonly event: AccountEvent; readonly id?: string | undefined }
  | { readonly type: 'ring' | 'bill' | 'expire' | 'beginForget' | 'forget' | 'subscribe' }
  | { readonly type: 'snapshot' | 'peek' | 'history' | 'keys' | 'tree' | 'inspector' | 'fact' | 'heard' | 'lastHeard' };

const initialView = { value: 'open', context: initialContext };
const newLife: Life = {
  ...initialView,
  timers: {},
  history: [`start: ${textOf(initialView)}`],
  outcomes: {},
  changed: { startMs: 0, endMs: 0 },
};

/** Returns the possible effects of an event, or why it has none. */
const handle = (life: Life, event: AccountEvent, period: Period): readonly Partial<Life>[] | 'refused' | 'failed' => {
  const { value, context, timers } = life;
  if (value === 'closed') return 'refused';
  switch (event.type) {
    case 'add':
      return [{ context: { ...context, total: context.total + event.amount } }];
    case 'order':
      return event.fails ? 'failed' : [{ context: { ...context, total: context.total + 100 } }];
    case 'arm':
      return value === 'armed' ? 'refused' : [{ value: 'armed', timers: { ...timers, ring: after(period, ringMs) } }];
    case 'close':
      return [{ value: 'closed', timers: { expire: after(period, keepMs) } }];
    case 'plan': {
      if (event.second === context.second) return [{}];
      const atMs = 1_000 * (event.second ?? -1);
      const planned = (bill?: Period) => ({
        context: { ...context, second: event.second },
        timers: { ...timers, bill },
      });
      // A scenario lasts less than a day, so a life gets one daily bill at most.
      if (context.bills > 0 || atMs < Math.floor(period.startMs)) return [planned()];
      return [planned({ startMs: atMs - 1, endMs: atMs + 1 }), ...(atMs <= period.endMs ? [planned()] : [])];
    }
  }
};

const applyToActor = (state: ActorState, operation: Operation<ActorCall>): readonly ActorState[] => {
  const { call, startMs, endMs, result } = operation;
  const life = state.life ?? newLife;
  const { context, timers } = life;
  const withStep = (type: string, next: Life): Life => ({
    ...next,
    history: [...next.history, `${type}: ${textOf(next)}`],
  });
  const change = (type: string, changes: Partial<Life>): ActorState => {
    const next = withStep(type, { ...life, ...changes });
    const isNews = startMs > state.subscribedMs && (state.life === undefined || textOf(next) !== textOf(life));
    return { ...state, life: { ...next, changed: { startMs, endMs } }, hasNews: state.hasNews || isNews };
  };
  switch (call.type) {
    case 'event': {
      const { event, id } = call;
      // A deadline wins over any later event.
      if (Object.values(timers).some((due) => due !== undefined && due.endMs < startMs)) return [];
      if (id !== undefined && id in life.outcomes) return expecting(operation, life.outcomes[id], state);
      const effects = handle(life, event, operation);
      const outcome = typeof effects === 'string' ? effects : 'handled';
      const outcomes = id === undefined ? life.outcomes : { ...life.outcomes, [id]: outcome };
      if (typeof effects !== 'string')
        return expecting(operation, outcome, ...effects.map((effect) => change(event.type, { ...effect, outcomes })));
      // Only a handled event creates an actor.
      const next = state.life ? { ...state, life: withStep(event.type, { ...life, outcomes }) } : state;
      return expecting(operation, outcome, next);
    }
    case 'ring': {
      const rings = context.rings + 1;
      return [change('ring', { value: 'open', context: { ...context, rings }, timers: { bill: timers.bill } })];
    }
    case 'bill':
      return [change('bill', { context: { ...context, bills: context.bills + 1 }, timers: { ring: timers.ring } })];
    case 'expire':
    case 'forget':
      return expecting(operation, state.life !== undefined, {
        ...state,
        life: undefined,
        hasNews: state.hasNews || state.life !== undefined,
      });
    case 'beginForget':
      return [state.life ? { ...state, life: { ...life, isBeingDeleted: true } } : state];
    case 'subscribe':
      return [{ ...state, subscribedMs: startMs, hasNews: false }];
    case 'lastHeard':
      return state.hasNews ? expecting(operation, state.life ? textOf(life) : null, state) : [state];
    case 'peek':
      return expecting(operation, state.life ? textOf(life) : null, state);
    case 'history': {
      const history = state.life?.history ?? [];
      const mayBePartial = life.isBeingDeleted || endMs >= (timers.expire?.startMs ?? Number.POSITIVE_INFINITY);
      const count = mayBePartial && Array.isArray(result) ? result.length : history.length;
      return expecting(operation, history.slice(history.length - count), state);
    }
    case 'keys': {
      if (state.life === undefined || !result) return expecting(operation, state.life ?? null, state);
      const { atMs } = result as { atMs: number };
      const isLastChange = atMs >= Math.floor(life.changed.startMs) && atMs <= Math.ceil(life.changed.endMs);
      return isLastChange ? expecting(operation, { value: life.value, atMs }, state) : [];
    }
    case 'tree':
      return expecting(operation, life.value, state);
    default:
      return expecting(operation, textOf(life), state);
  }
};

export const actorModel = (timing: Timing): Model<ActorState, ActorCall> => ({
  initial: { life: undefined, subscribedMs: 0, hasNews: false },
  apply: applyToActor,
  timersOf: ({ life }) => toOperations(life?.timers, timing),
  visibleMs: (before, { life }, { startMs }) =>
    life === undefined || life.changed === before.life?.changed ? startMs : timing.committedMs(startMs),
});

// ── Durable jobs ────────────────────────────────────────────────────────────

interface Job {
  readonly state: 'working' | 'done' | 'failed' | 'cancelled';
  readonly input: number;
  readonly hasRun: boolean;
  readonly timers: Timers<'finish' | 'expire'>;
}

export type PoolCall =
  | JobCall
  | { readonly type: 'finish' | 'expire' | 'forget' | 'forgetLetters' | 'statusOf' | 'keys' }
  /** The job's function was called. Only a fault may make it run twice. */
  | { readonly type: 'run'; readonly input: number; readonly mayRepeat: boolean };

interface JobState {
  readonly job: Job | undefined;
  /** A failed job and a refused submission from an outbox leave a dead letter, which outlives the job. */
  readonly hasLetter: boolean;
}

const applyToJob = (state: JobState, operation: Operation<PoolCall>): readonly JobState[] => {
  const { call, sender, endMs } = operation;
  const { job, hasLetter } = state;
  const end = (result: Job['state']): JobState => ({
    job: job && { ...job, state: result, timers: { expire: after(operation, keepMs) } },
    hasLetter: hasLetter || result === 'failed',
  });
  switch (call.type) {
    case 'submit': {
      const { input, delayMs } = call;
      const timers = { finish: after(operation, delayMs + jobMs) };
      const refused = sender === undefined ? state : { job, hasLetter: true };
      if (job === undefined)
        return expecting(operation, 'working', { job: { state: 'working', input, hasRun: false, timers }, hasLetter });
      if (job.input !== input) return expecting(operation, 'JOB_ID_REUSED', refused);
      if (job.state === 'failed' || job.state === 'cancelled') return expecting(operation, 'JOB_ID_ENDED', refused);
      return expecting(operation, job.state, state);
    }
    case 'cancel':
      return expecting(operation, job?.state === 'working', job?.state === 'working' ? end('cancelled') : state);
    case 'run': {
      const isDue = endMs >= (job?.timers.finish?.startMs ?? Number.POSITIVE_INFINITY) - jobMs;
      const mayRun = isDue && job?.input === call.input && (call.mayRepeat || !job.hasRun);
      return mayRun ? [{ job: { ...job, hasRun: true }, hasLetter }] : [];
    }
    case 'finish':
      return job?.hasRun ? [end(job.input < 0 ? 'failed' : 'done')] : [];
    case 'expire':
      return [{ job: undefined, hasLetter }];
    case 'forget':
      return expecting(operation, job !== undefined || hasLetter, { job: undefined, hasLetter });
    case 'forgetLetters':
      return [{ job, hasLetter: false }];
    default:
      return expecting(operation, job?.state ?? 'unknown', state);
  }
};

export const jobModel = (timing: Timing): Model<JobState, PoolCall> => ({
  initial: { job: undefined, hasLetter: false },
  apply: applyToJob,
  timersOf: ({ job }) => toOperations(job?.timers, timing),
  visibleMs: (before, { job }, { startMs }) =>
    job === undefined || job.state === before.job?.state ? startMs : timing.committedMs(startMs),
});
