/**
 * Creates the parts of one incarnation (one run of an actor): the scope that owns its resources, its World (the
 * injected environment), its effects, the engine that runs its machine, and the saver of its state.
 */
import type { Log } from '../../world/world.ts';
import type { ChildHooks } from '../child/child.ts';
import { type AnyDefinition, checkEffects } from '../definition/define.ts';
import { type RunOptions, withInternalOptions } from '../definition/job.ts';
import { requireSynchronous } from '../definition/synchronous.ts';
import type { Effects } from '../machine/effects.ts';
import { Engine, type EngineHost, withBoundEffects } from '../machine/engine.ts';
import { type ExecutionOwner, Executions } from '../machine/executions.ts';
import type { PersistedState } from '../machine/persistedState.ts';
import type { Envelope } from '../messaging/envelope.ts';
import { type ActorRouter, createRecipients, nullRouter, type PoolFinder } from '../messaging/recipient.ts';
import type { RuntimeWorld } from '../runtimeWorld.ts';
import { type StateToRestore, withRenewedContext } from '../state/restoration.ts';
import { StateSaver } from '../state/stateSaver.ts';
import { runAttributedTo } from './attribution.ts';
import { Scope } from './scope.ts';
import type { Subscriber, SubscriberParts } from './subscriptions.ts';
import type { KeyedTransaction, Transaction } from './transaction.ts';

export interface InstanceParts extends Omit<SubscriberParts, 'world'> {
  /** The actor's injected environment. Undefined if the definition has no code that uses it. */
  readonly world: SubscriberParts['world'] | undefined;
  readonly effects: Effects;
}

/** How an incarnation starts, and how it is connected to its tree. */
export interface StartOptions {
  /** The state to resume from, if possible. By default, a durable actor resumes from its stored state. */
  readonly restore?: PersistedState | undefined;
  /** Saves the state after every successful dispatch, for `persist` and `ChildHooks.kept`. */
  readonly keep?: boolean;
  /** Whether a durable actor stores its final state, for `applyCompletionPolicy`. A keyed actor always does. */
  readonly storesResult?: boolean | undefined;
  /**
   * The child's mailbox. Events from the incarnation's subscriptions are posted there and come back to the instance.
   */
  readonly inbox?: { post(envelope: Envelope): unknown } | undefined;
  /** Routes events to the other actors in the tree. Without it, all sends fail. */
  readonly router?: ActorRouter | undefined;
  /** Set for a singleton or a keyed actor, whose dispatches are committed atomically. */
  readonly transaction?: Transaction | undefined;
  /** When this definition took over a stored actor. New and edited schedules start then. The default is now. */
  readonly deployedAtMs?: number | undefined;
}

/** The environment in which an incarnation runs. */
export interface InstanceEnvironment extends Pick<StartOptions, 'inbox' | 'router' | 'storesResult' | 'transaction'> {
  readonly world: RuntimeWorld;
  readonly log: Log;
  /** The transaction again, if this is a keyed actor. */
  readonly keyed: KeyedTransaction | undefined;
}

type Incarnation = Subscriber &
  Omit<EngineHost, 'executions'> &
  ExecutionOwner & { executions: Executions | undefined; readonly wantsEmitted: boolean };

const noEffects: Effects = {};

export const hasSubscriptions = ({ receives, answers, hears, serves }: AnyDefinition): boolean =>
  (receives ?? answers ?? hears ?? serves) !== undefined;

/**
 * Returns whether a definition uses its World (the injected environment). Not creating one saves time and memory when
 * there are thousands of actors without effects.
 */
const needsWorld = (definition: AnyDefinition): boolean =>
  (definition.effects ?? definition.input) !== undefined || hasSubscriptions(definition);

/**
 * Creates the parts of an incarnation. If it throws, no resources are left allocated.
 * @throws any error thrown by the definition's code; UnrestorableError if the machine does not have the state to be
 * restored
 */
export const createParts = (
  owner: Incarnation,
  environment: InstanceEnvironment,
  savedState?: StateToRestore,
): InstanceParts => {
  const { definition } = owner;
  const key = environment.keyed?.key ?? '';
  const scope = new Scope<ExecutionOwner>(environment.world.clock, owner);
  const executions = takeExecutions(owner, environment);
  owner.executions = executions;
  try {
    return runAttributedTo(owner, () => {
      const provided = executions?.provided ?? provideEffects(definition, environment, executions?.scope ?? scope);
      if (executions !== undefined) executions.provided = provided;
      const { world, effects } = provided as Pick<InstanceParts, 'world' | 'effects'>;
      const input = world && requireSynchronous('`input`', definition.input?.(world, key));
      const machine = withBoundEffects(definition);
      const stateToRestore = savedState && withRenewedContext({ ...definition, machine }, savedState, input);
      const engine = new Engine(machine, input, scope, owner, stateToRestore);
      if (owner.wantsEmitted) engine.setEmitForwarding(true);
      return { scope, world, effects, engine };
    });
  } catch (error) {
    scope.close();
    executions?.close();
    throw error;
  }
};

/** Returns what the previous instance has left running, or else a new table. */
const takeExecutions = (owner: Incarnation, { transaction }: InstanceEnvironment): Executions | undefined => {
  const holder = transaction?.activation;
  if (holder?.executions?.scope.open) holder.executions.attach(owner);
  else if (holder !== undefined) holder.executions = new Executions(owner);
  return holder?.executions;
};

const provideEffects = (definition: AnyDefinition, environment: InstanceEnvironment, scope: Scope<ExecutionOwner>) => {
  const world = needsWorld(definition) ? createActorWorld(environment, scope) : undefined;
  const effects =
    (world && (definition.effects?.(world, environment.keyed?.key ?? '') as unknown as Effects)) ?? noEffects;
  checkEffects(definition, effects);
  return { world, effects };
};

/**
 * Builds an actor's World (its injected environment). The cast is safe, because definitions that use cluster-only
 * fields run only on cluster nodes, which provide those fields.
 */
const createActorWorld = ({ world, log, router = nullRouter }: InstanceEnvironment, scope: Scope<ExecutionOwner>) => {
  const isInTransaction = () => scope.owner.isInTransaction;
  const recipients = createRecipients({ id: scope.owner.id, router, scope, incarnation: scope.owner, isInTransaction });
  const actorWorld = {
    ...world,
    clock: scope,
    log,
    ...recipients,
    pool: withJobRetries(recipients.pool, scope),
    idempotencyKey: () => scope.owner.getIdempotencyKey(),
  };
  return actorWorld as unknown as SubscriberParts['world'];
};

/** A task that is retried by its dead letter would otherwise get the stored error of its durable job again. */
const withJobRetries =
  (findPool: PoolFinder, scope: Scope<ExecutionOwner>): PoolFinder =>
  (job, name) => {
    const pool = findPool(job, name);
    const withRetry = <Options extends RunOptions>(options: Options): Options =>
      options?.id !== undefined && scope.owner.claimJobRetry(`${pool.id}/${options.id}`)
        ? withInternalOptions(options, { restartsJob: true })
        : options;
    return {
      ...pool,
      run: (input, options = {}) => pool.run(input, withRetry(options)),
      submit: (input, options) => pool.submit(input, withRetry(options)),
    };
  };

/** Creates the state saver, or returns undefined if this incarnation's state is never needed. */
export const createSaver = (
  { id, definition }: Pick<Incarnation, 'id' | 'definition'>,
  { world: { clock, metrics, store }, log }: InstanceEnvironment,
  hooks: ChildHooks,
  { restore, keep: savesState }: StartOptions,
): StateSaver | undefined => {
  if (definition.durable === undefined && restore === undefined && savesState !== true) return undefined;
  const onSaved = savesState === true ? hooks.kept?.bind(hooks) : undefined;
  return new StateSaver(definition, id, { clock, metrics, store, log }, onSaved);
};
