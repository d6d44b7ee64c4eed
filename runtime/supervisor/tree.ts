/** The data types of a supervision tree, which defineSupervisor.ts creates and validates. */

import type { AnyStateMachine, InputFrom } from 'xstate';
import type { ChildHandle, ChildHooks, Isolation, ProgramContext } from '../core/child/child.ts';
import { type ActorDefinition, type AnyDefinition, anyDefinition } from '../core/definition/define.ts';
import type { MailboxOptions } from '../core/messaging/mailbox.ts';
import { type Backoff, defaultBackoff, withBackoffDefaults } from '../options/backoff.ts';
import type { AutoShutdown, ChildRules, FailureRule, Restart, Shutdown, Strategy, SupervisorRules } from './model.ts';

// ── Children ───────────────────────────────────────────────────────────────────

/** Options of a supervised child (OTP's child specification). Options that also exist in OTP have OTP's defaults. */
export interface ChildOptions {
  /** The child's name. Set it to use one definition more than once. Default: the definition's name. */
  readonly name?: string;
  /** When the child is restarted after it exits. Default: `transient` for a durable actor, and otherwise `permanent`. */
  readonly restart?: Restart;
  /**
   * The graceful shutdown timeout in milliseconds, or `kill` or `infinity`. Default: `infinity` for supervisors, and
   * 5 000 for other children.
   */
  readonly shutdown?: Shutdown;
  /**
   * The exponential backoff between restarts. Omitted fields come from the default,
   * `{ minMs: 20, maxMs: 5_000, jitter: 0.2, resetAfterMs: 10_000 }`.
   */
  readonly backoff?: Partial<Backoff>;
  /**
   * Whether the child's exit may shut down its supervisor (see `autoShutdown`). Not allowed for permanent or dynamic
   * children. Default: false.
   */
  readonly significant?: boolean;
  /** Rules that handle certain failures differently from a plain restart. The first matching rule applies. */
  readonly failures?: readonly FailureRule[];
  /**
   * Where the actor runs. `thread` and `process` require `module` in its definition. Use `process` for an actor that
   * spawns subprocesses: if a thread hangs or runs out of memory, its subprocesses are killed but remain as zombies.
   * Default: `inline`.
   */
  readonly isolation?: Isolation;
  /**
   * After this many consecutive failures, the actor moves from `inline` to `thread`, or from `thread` to `process`.
   * Default: never.
   */
  readonly promoteAfter?: number;
  /** The mailbox's capacity and overflow policy. Default: 1 024 messages and `reject`. */
  readonly mailbox?: Partial<MailboxOptions>;
  /** The heap limit for the actor's thread or process, in MB. Default: the limit of the main process. */
  readonly heapMb?: number;
  /**
   * The thread or process is killed if its event loop is blocked for this many milliseconds. Must be above 200.
   * `Infinity` disables this. Default: 10 000.
   */
  readonly hungAfterMs?: number;
}

/** Options of an actor, typed by its machine. */
export interface ActorOptions<M extends AnyStateMachine> extends ChildOptions {
  /** The machine's input, which overrides the definition's `input`. It must be plain data for a thread or process. */
  readonly input?: InputFrom<M>;
}

/**
 * Defines a supervised child that is neither an actor nor a supervisor, such as a subprocess, a server or a worker
 * pool.
 */
export interface ProgramDefinition {
  /** The child's name, which forms the last part of its id. */
  readonly name: string;
  /** Starts an incarnation. The supervisor calls this, and passes the child's context in `site`. */
  start(hooks: ChildHooks, incarnation: number, site?: ProgramContext): ChildHandle;
  /** Whether the child hosts keyed actors (`ChildHandle.byKey`). */
  readonly hasKeys?: boolean;
  /** Whether the child is a singleton, which receives outbox events exactly once. */
  readonly isSingleton?: boolean;
  /** @internal Whether the child is a job pool. */
  readonly isPool?: boolean;
  /** @internal The durable actor that the child runs, if it runs exactly one. */
  readonly actor?: AnyDefinition;
  /** @internal The definition of the keyed actors that the child hosts. */
  readonly keyedActor?: AnyDefinition;
  /**
   * Returns the error for a stop command if the child must not be stopped individually. It can still be restarted and
   * killed.
   */
  readonly refuseStop?: () => Error | undefined;
}

declare const machineTypeBrand: unique symbol;

/** The child specification of an actor. It preserves the machine's type for `startChild`. */
export interface ActorChild<M extends AnyStateMachine = AnyStateMachine> {
  /** Identifies the kind of child. */
  readonly kind: 'actor';
  /** The actor's definition. */
  readonly definition: AnyDefinition;
  /** The options that were passed to `actor`. */
  readonly options: ChildOptions & { readonly input?: unknown };
  readonly [machineTypeBrand]?: M;
}

/** A supervised child, as `actor`, `keyed`, `singleton`, `jobs`, `program` and `supervisor` return it. */
export type ChildDefinition =
  | ActorChild
  | { readonly kind: 'supervisor'; readonly definition: SupervisorDefinition; readonly options: ChildOptions }
  | { readonly kind: 'program'; readonly definition: ProgramDefinition; readonly options: ChildOptions };

/** Makes an actor a supervised child, for a supervisor's `children` or `template`. */
export const actor = <M extends AnyStateMachine>(
  definition: ActorDefinition<M>,
  options: ActorOptions<NoInfer<M>> = {},
): ActorChild<M> => ({ kind: 'actor', definition: anyDefinition(definition), options });

/** Makes a `ProgramDefinition`, such as a subprocess or a server, a supervised child. */
export const program = (definition: ProgramDefinition, options: ChildOptions = {}): ChildDefinition => ({
  kind: 'program',
  definition,
  options,
});

/** Starts a `program` child without a supervisor, as a part of another child. */
export const startProgram = (child: ChildDefinition, hooks: ChildHooks, context: ProgramContext): ChildHandle => {
  if (child.kind !== 'program') throw new TypeError('only a program child can be started without a supervisor');
  return child.definition.start(hooks, 1, context);
};

/** Makes a supervisor the child of another supervisor. */
export const supervisor = (definition: SupervisorDefinition, options: ChildOptions = {}): ChildDefinition => ({
  kind: 'supervisor',
  definition,
  options,
});

// ── Supervisors ────────────────────────────────────────────────────────────────

/** Sets `SupervisorRules.keepsStopped`. It is a symbol because it is not a public option. */
export const keepsStoppedKey = Symbol('keepsStopped');
/** Sets `SupervisorRules.retriesFirstStart`, which is not a public option either. */
export const retriesFirstStartKey = Symbol('retriesFirstStart');
/** Sets `ChildRules.isBulkhead` for a supervisor. */
export const isBulkheadKey = Symbol('isBulkhead');

/** A validated supervisor with all defaults applied, as returned by `defineSupervisor`. */
export interface SupervisorDefinition {
  /** The supervisor's name. */
  readonly name: string;
  /** Which children restart when one fails. */
  readonly strategy: Strategy;
  /** The maximum number of restarts within `periodMs`. One more failure makes the supervisor exit. */
  readonly intensity: number;
  /** The period in which restarts are counted, in milliseconds. */
  readonly periodMs: number;
  /** Whether the supervisor shuts down when its significant children have exited. */
  readonly autoShutdown: AutoShutdown;
  readonly [keepsStoppedKey]?: true;
  readonly [retriesFirstStartKey]?: true;
  readonly [isBulkheadKey]?: true;
  /** The children, in start order. */
  readonly children: readonly ChildDefinition[];
  /**
   * The definition from which a dynamic supervisor creates its children. Without it, `startChild` must supply each
   * definition.
   */
  readonly template?: ChildDefinition | undefined;
}

/** A dynamic supervisor whose children are all the same actor. */
export interface PoolDefinition<M extends AnyStateMachine = AnyStateMachine> extends SupervisorDefinition {
  /** The actor from which `startChild` creates each child. */
  readonly template: ActorChild<M>;
}

// ── Names and rules ────────────────────────────────────────────────────────────

/** OTP: a worker has five seconds to stop gracefully. */
export const workerShutdownMs = 5_000;

/** Returns a child's name within its tree. */
export const childNameOf = ({ definition, options }: ChildDefinition): string => options.name ?? definition.name;

/** Creates a dynamic child's definition from the template and the child's own name and input. */
export const fromTemplate = (template: ChildDefinition, overrides: { readonly name: string }): ChildDefinition =>
  ({ ...template, options: { ...template.options, ...overrides } }) as ChildDefinition;

/** Returns the names of a child and all its descendants. */
export const subtreeNamesOf = (child: ChildDefinition): readonly string[] =>
  child.kind === 'supervisor'
    ? [childNameOf(child), ...child.definition.children.flatMap(subtreeNamesOf)]
    : [childNameOf(child)];

/** Returns the actors and programs in a child's subtree, including the templates of dynamic supervisors. */
export const leafChildrenOf = (child: ChildDefinition): readonly ChildDefinition[] => {
  if (child.kind !== 'supervisor') return [child];
  const { children, template } = child.definition;
  return [...children, ...(template === undefined ? [] : [template])].flatMap(leafChildrenOf);
};

/** Whether a child is a plain durable actor or a singleton, whose state is stored under the child's name. */
export const isDurableActor = ({ kind, definition }: ChildDefinition): boolean =>
  (kind === 'program' ? definition.actor : kind === 'actor' ? definition : undefined)?.durable !== undefined;

/** Returns a child's restart policy. By default, a durable actor that has finished does not repeat its work. */
export const restartOf = (child: ChildDefinition): Restart =>
  child.options.restart ?? (isDurableActor(child) ? 'transient' : 'permanent');

/** Converts a child's options to rules for `decide`. As in OTP, a supervisor has no shutdown timeout by default. */
export const childRulesOf = (child: ChildDefinition): ChildRules => {
  const { kind, options } = child;
  return {
    id: childNameOf(child),
    kind: kind === 'supervisor' ? 'supervisor' : 'worker',
    restart: restartOf(child),
    shutdown: options.shutdown ?? (kind === 'supervisor' ? 'infinity' : workerShutdownMs),
    significant: options.significant ?? false,
    backoff: options.backoff === undefined ? defaultBackoff : withBackoffDefaults(options.backoff),
    failures: options.failures ?? [],
    isolation: options.isolation ?? 'inline',
    promoteAfter: options.promoteAfter,
    ...(child.kind === 'supervisor' && child.definition[isBulkheadKey] && { isBulkhead: true }),
  };
};

export const supervisorRulesOf = (definition: SupervisorDefinition): SupervisorRules => {
  const { strategy, intensity, periodMs, autoShutdown, children } = definition;
  return {
    strategy,
    intensity,
    periodMs,
    autoShutdown,
    children: children.map(childRulesOf),
    ...(definition[keepsStoppedKey] && { keepsStopped: true }),
    ...(definition[retriesFirstStartKey] && { retriesFirstStart: true }),
  };
};
