/**
 * The data types of a supervision tree, which defineSupervisor.ts creates and validates, and the interface between a
 * supervisor and its running children.
 *
 * An incarnation is one run of a child, from its start to its exit. An outbox event comes from a durable actor, which
 * stores the event with its state and retries it until it is acknowledged.
 */

import type { AnyEventObject, AnyStateMachine, InputFrom } from 'xstate';
import { type ActorDefinition, type AnyDefinition, anyDefinition } from '../core/definition/define.ts';
import type { CompletionPolicy, PersistedState } from '../core/machine/persistedState.ts';
import type { MachineView } from '../core/machine/view.ts';
import type { DeadLetterSource } from '../core/messaging/deadLetterQueue.ts';
import type { KeyedActors } from '../core/messaging/keyedActors.ts';
import type { MailboxOptions } from '../core/messaging/mailbox.ts';
import type { ActorRouter, StoredEvent } from '../core/messaging/recipient.ts';
import type { Observer, RuntimeWorld } from '../core/runtimeWorld.ts';
import type { RecordedStep } from '../inspect/flightRecorder.ts';
import {
  type AutoShutdown,
  type Backoff,
  type ChildRules,
  defaultBackoff,
  type ExitReason,
  type FailureRule,
  type Isolation,
  type Restart,
  type Shutdown,
  type Strategy,
  type SupervisorRules,
  withBackoffDefaults,
} from './model.ts';

// ── Children ───────────────────────────────────────────────────────────────────

/** Options of a supervised child (OTP's child specification). Options that also exist in OTP have OTP's defaults. */
export interface ChildOptions {
  /** The child's name. Set it to use one definition more than once. Default: the definition's name. */
  readonly name?: string;
  /** When the child is restarted after it exits. Default: `permanent`. */
  readonly restart?: Restart;
  /**
   * The graceful shutdown timeout in milliseconds, or `kill` or `infinity`. Default: `infinity` for supervisors, and
   * 5 000 for other children.
   */
  readonly shutdown?: Shutdown;
  /** The exponential backoff between restarts. Omitted fields come from `defaultBackoff`. */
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

/** The context in which a `program` child starts: its id, its World and its connection to the tree. */
export interface ProgramContext {
  readonly id: string;
  readonly world: RuntimeWorld;
  /** Routes events to the other actors in the tree. */
  readonly reach: ActorRouter;
  /** Whether a durable actor that has already reached its final state runs again. Default: `repeat`. */
  readonly completion?: CompletionPolicy;
}

/**
 * Defines a supervised child that is neither an actor nor a supervisor, such as a subprocess, a server or a worker
 * pool.
 */
export interface ProgramDefinition {
  readonly name: string;
  /** Starts an incarnation. The supervisor calls this, and passes the child's context in `site`. */
  start(hooks: ChildHooks, incarnation: number, site?: ProgramContext): ChildHandle;
  /** Whether the child hosts keyed actors (`ChildHandle.byKey`). */
  readonly hasKeys?: boolean;
  /** Whether the child is a singleton, which receives outbox events exactly once. */
  readonly isSingleton?: boolean;
  /** @internal The durable actor that the child runs, if it runs exactly one. */
  readonly actor?: AnyDefinition;
  /**
   * Returns the error for a stop command if the child must not be stopped individually. It can still be restarted and
   * killed.
   */
  readonly refuseStop?: () => Error | undefined;
}

declare const machineTypeBrand: unique symbol;

/** The child specification of an actor. It preserves the machine's type for `startChild`. */
export interface ActorChild<M extends AnyStateMachine = AnyStateMachine> {
  readonly kind: 'actor';
  readonly definition: AnyDefinition;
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
  readonly name: string;
  readonly strategy: Strategy;
  readonly intensity: number;
  readonly periodMs: number;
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
  readonly template: ActorChild<M>;
}

// ── Names and rules ────────────────────────────────────────────────────────────

/** OTP: a worker has five seconds to stop gracefully. */
const workerShutdownMs = 5_000;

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

/** Converts a child's options to rules for `decide`. As in OTP, a supervisor has no shutdown timeout by default. */
export const childRulesOf = (child: ChildDefinition): ChildRules => {
  const { kind, options } = child;
  return {
    id: childNameOf(child),
    kind: kind === 'supervisor' ? 'supervisor' : 'worker',
    restart: options.restart ?? 'permanent',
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

// ── A running child ────────────────────────────────────────────────────────────

/** The status that a running child reports for `isochron tree` and the metrics. */
export interface ChildView {
  readonly state: string;
  /** The number of events that are queued inside the child, in addition to its mailbox. */
  readonly mailbox: number;
  readonly isolation: 'inline' | 'thread' | 'process';
  readonly pid: number | null;
  /** An alternative display name for the child. */
  readonly label?: string | undefined;
}

/** The error text for reading the state of a child that does not run a machine. */
export const noMachineMessage = 'has no statechart: it is a process with its own actors, or a job pool';

/** One incarnation of a supervised child, as its supervisor controls it. */
export interface ChildHandle {
  readonly id: string;
  view(): ChildView;
  /**
   * Starts the incarnation, after it has been registered in the tree. A child without this method starts when it is
   * created.
   */
  start?(): void;
  /**
   * Delivers one event. A child without this method accepts no events. Report events that cannot be handled to
   * `ChildHooks.undelivered`. If the child crashes during this call, the mailbox records the dead letter itself.
   */
  deliver?(event: AnyEventObject): unknown;
  /** @internal Like `deliver`, for the resent dead letter of a task or a timer. */
  redeliver?(event: AnyEventObject): unknown;
  /**
   * The number of events that were passed to another thread or process and not handled yet. See `ChildHooks.handled`.
   */
  readonly inFlight?: number;
  /** Queues an event in external storage instead of the mailbox, and resolves with true once it is stored. */
  entrust?(event: AnyEventObject): Promise<boolean>;
  /** Queues an outbox event exactly once. Resolves with undefined if the event must be resent. */
  entrust?(event: AnyEventObject, stored: StoredEvent): Promise<boolean | undefined>;
  /** @internal Accepts an outbox event exactly once. Resolves with undefined if the event must be resent. */
  receive?(stored: StoredEvent): Promise<boolean | undefined>;
  /** @internal Queues an event in external storage, and resolves with the state that the event produced. */
  sendAndRead?(event: AnyEventObject, signal: AbortSignal): Promise<MachineView>;
  /** @internal The inner child that runs the machine, if this child is only a wrapper. */
  readonly machine?: ChildHandle | undefined;
  /** @internal The stored dead letters of a singleton. */
  readonly deadLetters?: DeadLetterSource | undefined;
  /** Returns the current state of the child's machine, if it has one. */
  look?(): MachineView | Promise<MachineView>;
  /** @internal The machine's final state, if it is stored outside this process. */
  readonly finalView?: MachineView | undefined;
  /** @internal The machine's last committed state, if it is stored outside this process. */
  readonly storedState?: PersistedState | undefined;
  /** Sets the observer of the machine's transitions. */
  watch?(observer: Observer | undefined): void;
  /** The keyed actors that the child hosts. */
  readonly byKey?: KeyedActors | undefined;
  /** Requests a graceful stop. The child must then call `ChildHooks.exited`. This is called at most once. */
  stop(): void;
  /** Terminates the child immediately. The child must then call `ChildHooks.exited`. */
  kill(): void;
}

/**
 * The callbacks with which a child reports to its supervisor. It calls `started` when it is up, and `exited` when all
 * its resources are released. Reports after that are ignored.
 */
export interface ChildHooks {
  started(): void;
  exited(reason: ExitReason): void;
  /** Reports that the child declined to start (OTP `ignore`) and holds no resources. */
  ignored?(): void;
  /**
   * Reports a delivered event that was not handled. `reason` is a `DeadLetterReason` or a string of your own. `cause` is the
   * error text if the event represents a failed task.
   */
  undelivered?(event: AnyEventObject, reason: string, cause?: string): void;
  /** Reports that another thread or process has handled one more event. */
  handled?(): void;
  /** @internal Reports that the effect of an event from the mailbox is stored, or else that its dead letter is. */
  settled?(event: AnyEventObject, isCommitted: boolean): void;
  /** Reports that the child is exiting and accepts no more events. New events are queued for the next incarnation. */
  ending?(): void;
  /** Returns unprocessed events, oldest first, so that the next incarnation receives them. Default: `undelivered`. */
  returned?(events: readonly AnyEventObject[]): void;
  /** Reports a state change, with the new state as text. */
  changed?(state: string): void;
  /** @internal An inline machine has entered a new state. This feeds the flight recorder. */
  transitioned?(state: string, event: AnyEventObject | undefined, view: MachineView): void;
  /** @internal Reports a state change of an isolated actor, as a ready-made flight recorder entry. */
  recorded?(step: RecordedStep): void;
  /**
   * Reports the state after a successful dispatch, if `StartOptions.keep` is set. The next incarnation may resume from
   * it.
   */
  kept?(state: PersistedState): void;
  /** Reports that the machine has successfully handled an event, a delay or a task result. */
  dispatched?(): void;
  /**
   * @internal Reports that the current event was handled, so that it does not become a dead letter if a deferred event
   * crashes the actor next.
   */
  applied?(): void;
  /** @internal A singleton in another thread or process has ignored the event being delivered. */
  unhandled?(): void;
  /**
   * @internal Reports that the last dispatch failed, so the events that it sent must be discarded. The child may or may
   * not exit.
   */
  discarded?(): void;
  /** @internal An inline machine has emitted an event, in a dispatch that may still fail. */
  emitted?(event: AnyEventObject): void;
  /** @internal Receives the error that ends an inline machine. Returns true if it should not be logged as a crash. */
  isExpected?(error: unknown): boolean;
}
