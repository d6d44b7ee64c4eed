/**
 * Keyed actors (virtual actors, as in Orleans) are addressed by a key, such as an order number. The first event
 * activates one, it is passivated when it is idle, and it runs in one of the processes that have `keyed(…)` in their tree.
 *
 * Keyed actors have no durable inbox. The owner acknowledges an event once the resulting state is committed, which takes
 * one write instead of two. In exchange, a sender retries an event until it is acknowledged, and the record deduplicates
 * the retries.
 */
import type { AnyStateMachine } from 'xstate';
import { checkCustomSubject } from '../../../bus/subjects.ts';
import type { ChildHandle, ChildHooks, ProgramContext } from '../../core/child/child.ts';
import { type ActorDefinition, anyDefinition } from '../../core/definition/define.ts';
import type { Projection } from '../../core/machine/view.ts';
import { withBackoffDefaults } from '../../options/backoff.ts';
import { checkOptions } from '../../options/check.ts';
import { DefinitionError } from '../../options/definitionError.ts';
import { optionTable } from '../../options/table.ts';
import type { Shutdown } from '../../supervisor/model.ts';
import { type ChildDefinition, type ChildOptions, childRulesOf, program } from '../../supervisor/tree.ts';
import type { SanitizeHistory } from '../activation/history.ts';
import { taskTimeoutMsOf } from './draining.ts';
import { KeyedUnit } from './keyedUnit.ts';

/** The options of `keyed`. */
export interface KeyedOptions<M extends AnyStateMachine = AnyStateMachine> extends Pick<ChildOptions, 'backoff'> {
  /**
   * The graceful shutdown timeout in milliseconds, or `kill` or `infinity`. When this process stops, or actors move to a
   * new one, running tasks get 80% of this time to finish. The default is 5,000.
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
   * history. A history adds about 20 KB and a copy of the context to each actor's record.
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
   * By default, they see everything except the fields in `durable.except`.
   */
  readonly project?: Projection<M>;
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
/**
 * Events time out after 20 seconds. This default kills a hung process early enough for a peer to take over and serve
 * the waiting events.
 */
const defaultHungAfterMs = 8_000;
/** The name is part of the keys in the store, whose length is limited. */
const nameLengthMax = 64;
/** These fields of a definition need an actor that is always running, but keyed actors are passivated. */
const unsupportedFields = ['receives', 'answers', 'hears', 'serves', 'states', 'defers'] as const;

/**
 * Returns a supervised child that runs the actors of one definition by key. `system.actor(definition, key)` addresses one.
 * @throws DefinitionError if the actors could not be passivated, or an option is invalid
 */
export const keyed = <M extends AnyStateMachine>(
  definition: ActorDefinition<M>,
  options: KeyedOptions<NoInfer<M>> = {},
): ChildDefinition => {
  checkOptions(definition.name, options, optionTable.keyed);
  const { name, durable, restore } = definition;
  const { idleMs = defaultIdleMs, hungAfterMs = defaultHungAfterMs, runsHere = true } = options;
  const { historyMs, keepMs, sanitize, backoff, shutdown, subject, capacity } = options;
  const definitionError = (field: string, message: string) => new DefinitionError(name, field, message);
  if (durable === undefined)
    throw definitionError('durable', 'is missing: a passivated actor resumes from its stored state');
  if (name.length > nameLengthMax)
    throw definitionError('name', `must have at most ${nameLengthMax} characters for keyed actors`);
  if (historyMs !== undefined && sanitize !== undefined && typeof sanitize !== 'function')
    throw definitionError('sanitize', optionTable.keyed.sanitize.expected);
  if (subject !== undefined) checkCustomSubject(`${subject}.send`);
  const unsupportedField = unsupportedFields.find((field) => definition[field] !== undefined);
  if (unsupportedField !== undefined)
    throw definitionError(
      unsupportedField,
      'is not supported: a passivated actor receives nothing except its own events',
    );
  const actor = {
    ...anyDefinition(definition),
    // Timers must keep their wall-clock deadlines, because time passes while an actor is passivated.
    restore: { ...restore, delays: { '*': 'deadline' } as const },
    // By default, refuse an unreadable state instead of starting from scratch, so that a faulty deployment destroys no
    // data.
    durable: { ...durable, unreadable: durable.unreadable ?? 'refuse' },
  };
  const settings = {
    definition: actor,
    idleMs,
    keepMs,
    historyMs: historyMs && Number(historyMs),
    sanitize,
    subject,
    project: options.project as Projection | undefined,
    runsHere,
    hungAfterMs: Number(hungAfterMs),
    capacity,
    shards: options.shards,
    backoff: withBackoffDefaults(backoff),
  };
  const start = (hooks: ChildHooks, _incarnation: number, context?: ProgramContext): ChildHandle => {
    const shutdownMs = childRulesOf(child).shutdown;
    const tasksMs = taskTimeoutMsOf(shutdownMs);
    const drainMs = typeof shutdownMs === 'number' ? tasksMs : undefined;
    return new KeyedUnit({ ...settings, drainMs, tasksMs }, context as ProgramContext, hooks);
  };
  const child = program({ name, start, hasKeys: true }, shutdown === undefined ? {} : { shutdown });
  return child;
};
