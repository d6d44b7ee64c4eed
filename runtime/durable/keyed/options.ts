/**
 * The options of `keyed`, and the settings that result from them. Every part of a keyed child reads the same settings
 * object, so an option that needs no default or conversion is declared only in `KeyedOptions`.
 */
import type { AnyStateMachine } from 'xstate';
import type { AnyDefinition } from '../../core/definition/define.ts';
import type { Projection } from '../../core/machine/view.ts';
import type { Schema } from '../../core/messaging/userVerbs.ts';
import { withBackoffDefaults } from '../../options/backoff.ts';
import { optionTable } from '../../options/table.ts';
import type { Shutdown } from '../../supervisor/model.ts';
import { type ChildOptions, workerShutdownMs } from '../../supervisor/tree.ts';
import { taskTimeoutMsOf } from '../../supervisor/treeDrain.ts';
import type { SanitizeHistory } from '../activation/history.ts';
import { preloadMs } from './dueTimes.ts';
import type { CustomRunner } from './machineRun.ts';
import { resultLifetimeMinMs } from './retention.ts';

/** The options of `keyed`. */
export interface KeyedOptions<M extends AnyStateMachine = AnyStateMachine> extends Pick<ChildOptions, 'backoff'> {
  /**
   * The graceful shutdown timeout in milliseconds, or `kill` or `infinity`. When this process stops, running tasks
   * get 80% of this time to finish. The default is the `withinMs` of `system.stop`, or else 5,000.
   */
  readonly shutdown?: Shutdown;
  /** An actor is passivated after this many milliseconds without an event. The default is 30,000. */
  readonly idleMs?: number;
  /**
   * How long a finished actor's final state is retained, in milliseconds. By default, and with `Infinity`, it stays until
   * `system.forget`. A new value also applies to the actors that have already finished.
   */
  readonly keepMs?: number;
  /**
   * How long each event and its resulting state are retained for `system.history`, in milliseconds. By default there is no
   * history. A history adds up to about 20 KB to each actor's record, and a copy of the context unless the actor is busy.
   */
  readonly historyMs?: number;
  /** Transforms an event or a context before it enters the history, for example to remove secrets. */
  readonly sanitize?: SanitizeHistory;
  /**
   * Lets any NATS client send `operable` events on `<subject>.send`, read states on `<subject>.get` and subscribe to
   * `<subject>.changed.<key>`. By default, these subjects are not served.
   */
  readonly subject?: string;
  /**
   * Chooses what callers over HTTP and NATS see of a state: `({ context }) => ({ context: { total: context.total } })`.
   * By default, they see only the status, the state value, the tags and the version.
   */
  readonly project?: Projection<M>;
  /**
   * Lets callers over HTTP and NATS create actors without an event, and validates the `input` that they pass. It is a
   * Standard Schema, whose output the machine receives. By default, such calls are refused. With a schema, the events
   * of those callers no longer create actors.
   */
  readonly acceptsInput?: Schema<unknown, unknown>;
  /**
   * Whether this process runs some of the actors. With `false`, it only sends to actors in other processes, which
   * requires NATS. The default is `true`.
   */
  readonly runsHere?: boolean;
  /**
   * A handler that blocks the event loop for this many milliseconds counts as hung: the process is killed, and the next
   * owner stores the event as a dead letter instead of running it. `Infinity` disables this. The default is 8,000.
   */
  readonly hungAfterMs?: number;
  /**
   * How many events that this process has sent may be pending, for all keys together. Further events are refused at once
   * with the reason `overflow`, which bounds the latency under overload. By default, refusals begin at 100,000 events.
   */
  readonly capacity?: number;
  /**
   * The number of shards on NATS, and so the most processes that can run the actors: 2, 4, 8, 16 or 32. Fewer shards need fewer
   * disk writes. The first process stores the count, and `isochron migrate --shards` changes it. The default is 4.
   */
  readonly shards?: number;
}

const defaultIdleMs = 30_000;
const moveDrainMinMs = 60_000;

/**
 * Events time out after 20 seconds. This default kills a hung process early enough for a peer to take over and serve
 * the waiting events.
 */
const defaultHungAfterMs = 8_000;

/** The validated options of one definition's keyed actors, with their defaults applied. */
export type KeyedSettings = Readonly<ReturnType<typeof toKeyedSettings>>;

export const toKeyedSettings = (definition: AnyDefinition, options: KeyedOptions, runner?: CustomRunner) => {
  const { idleMs = defaultIdleMs, hungAfterMs = defaultHungAfterMs, runsHere = true } = options;
  const { shutdown = workerShutdownMs, backoff } = options;
  const tasksMs = taskTimeoutMsOf(shutdown);
  return {
    ...copyOptions(options),
    definition,
    runner,
    idleMs,
    keepMs: options.keepMs === undefined ? undefined : Math.max(options.keepMs, resultLifetimeMinMs),
    runsHere,
    backoff: withBackoffDefaults(backoff),
    hungAfterMs,
    /** How long before its timer an actor is loaded. A job's timer only moves it to the backlog, so it can be late. */
    preloadMs: runner === undefined ? preloadMs : 0,
    /** How long a stop waits for running tasks. */
    tasksMs,
    /** How long an optional move holds new work. */
    moveDrainMs: Math.max(moveDrainMinMs, typeof shutdown === 'number' ? shutdown : tasksMs),
    /** How long a stop waits for accepted events. If it is undefined, each event has its usual timeout. */
    drainMs: typeof shutdown === 'number' ? tasksMs : undefined,
  };
};

/** Unlike a spread, this also copies the options that an object inherits, such as the methods of a class. */
const copyOptions = (options: KeyedOptions): KeyedOptions =>
  Object.fromEntries(Object.keys(optionTable.keyed).map((name) => [name, options[name as keyof KeyedOptions]]));
