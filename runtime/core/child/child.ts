/**
 * The interface between a supervisor and its running children.
 *
 * An incarnation is one run of a child, from its start to its exit. An outbox event comes from a durable actor, which
 * stores the event with its state and retries it until it is acknowledged.
 */
import type { AnyEventObject } from 'xstate';
import type { CompletionPolicy, PersistedState } from '../machine/persistedState.ts';
import type { MachineView } from '../machine/view.ts';
import type { DeadLetterSource } from '../messaging/deadLetterQueue.ts';
import type { Envelope, EventFailure, EventOutcome } from '../messaging/envelope.ts';
import type { KeyedActors } from '../messaging/keyedActors.ts';
import type { ActorRouter, StoredEvent } from '../messaging/recipient.ts';
import type { Observer, RuntimeWorld } from '../runtimeWorld.ts';
import type { StoredEntries } from '../state/pendingWork.ts';
import type { CrashSeries } from './crashSeries.ts';
import type { DrainRequest } from './draining.ts';
import type { ExitReason } from './exitReason.ts';
import type { RecordedStep } from './recordedStep.ts';

/** The context in which a `program` child starts: its id, its World and its connection to the tree. */
export interface ProgramContext {
  readonly id: string;
  readonly world: RuntimeWorld;
  /** Routes events to the other actors in the tree. */
  readonly reach: ActorRouter;
  /** Whether a durable actor that has already reached its final state runs again. Default: `repeat`. */
  readonly completion?: CompletionPolicy;
}

/** The status that a running child reports for `isochron tree` and the metrics. */
export interface ChildView {
  /** The child's current state, as text. */
  readonly state: string;
  /** The number of events that are queued inside the child, in addition to its mailbox. */
  readonly mailbox: number;
  /** Where the child runs: on the supervisor's thread, in a worker thread or in a child process. */
  readonly isolation: 'inline' | 'thread' | 'process';
  /** The ID of the child's own process, or null if it has none. */
  readonly pid: number | null;
  /** An alternative display name for the child. */
  readonly label?: string | undefined;
  /** Describes the missing data, while the child refuses events because of it. */
  readonly dataLoss?: string | undefined;
  /** @internal Names the shards whose move to another process has been called off, with the reasons. */
  readonly postponedMove?: string | undefined;
  /** @internal For a pool whose jobs are waiting for a worker: the time since an attempt last started or ended. */
  readonly stalledMs?: number | undefined;
}

/** The error text for reading the state of a child that does not run a machine. */
export const noMachineMessage = 'has no statechart: it is a process with its own actors, or a job pool';

/** One incarnation of a supervised child, as its supervisor controls it. */
export interface ChildHandle {
  /** The child's full id, such as `local/counter`. */
  readonly id: string;
  /** Returns the child's current status, as shown in the supervision tree. */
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
  /** @internal The runtime's own children receive the whole envelope instead. */
  deliverEnvelope?(envelope: Envelope): unknown;
  /**
   * The number of events that were passed to another thread or process and not handled yet. See `ChildHooks.handled`.
   */
  readonly inFlight?: number;
  /** Queues an event in external storage instead of the mailbox. Its result is the result of `send`. */
  entrust?(event: AnyEventObject): Promise<boolean>;
  /** Queues an outbox event exactly once. Resolves with undefined if the event must be resent. */
  entrust?(event: AnyEventObject, stored: StoredEvent): Promise<boolean | undefined>;
  /** @internal Like `entrust`, with the whole envelope. */
  entrustEnvelope?(envelope: Envelope): Promise<boolean>;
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
  /** @internal The entries that hold that state. */
  readonly storedEntries?: StoredEntries | undefined;
  /** Sets the observer of the machine's transitions. */
  watch?(observer: Observer | undefined): void;
  /** The keyed actors that the child hosts. */
  readonly byKey?: KeyedActors | undefined;
  /**
   * @internal Lets the running durable work finish before a stop, while the child still serves calls. Returns
   * undefined if none is running. It is called repeatedly, because the work of one child can start work in another.
   */
  drain?(request: DrainRequest): Promise<unknown> | undefined;
  /** @internal Whether a child that has been told to stop still serves the calls of durable tasks and jobs. */
  readonly acceptsCalls?: boolean;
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
  /** Reports that the child is up, so that the supervisor can start the next child. */
  started(): void;
  /** Reports that the child has exited. The supervisor decides from the reason whether to restart it. */
  exited(reason: ExitReason): void;
  /** @internal Reports that a singleton's machine has crashed, and that the child restarts it without exiting. */
  crashed?(reason: ExitReason): void;
  /** @internal Reports that one of the child's keyed actors keeps crashing. */
  crashLooped?(series: CrashSeries): void;
  /** @internal Reports that the machine is running again after `crashed`. */
  restarted?(): void;
  /** @internal Calls `listener` if the child stays down after its exit. Call it just before `exited`. */
  unlessRestarted?(listener: () => void): void;
  /** Reports that the child declined to start (OTP `ignore`) and holds no resources. */
  ignored?(): void;
  /**
   * Reports a delivered event that was not handled. `reason` is a `DeadLetterReason` or a string of your own. If the
   * event represents a failed task or timer, `cause` is the error's text and `stack` is its stack, as in an exit reason.
   * `key` identifies a keyed actor.
   */
  undelivered?(event: AnyEventObject, reason: string, cause?: string, stack?: string, key?: string): void;
  /** @internal Replaces `undelivered` between the runtime's own children and their owners. */
  eventFailed?(envelope: Envelope, failure: EventFailure): void;
  /** Reports that another thread or process has handled one more event. */
  handled?(): void;
  /** @internal Reports that the effect of an event from the mailbox is stored, or else that its dead letter is. */
  settled?(event: AnyEventObject, outcome: EventOutcome): void;
  /** Reports that the child is exiting and accepts no more events. New events are queued for the next incarnation. */
  ending?(): void;
  /** Returns unprocessed events, oldest first, so that the next incarnation receives them. Default: `undelivered`. */
  returned?(events: readonly AnyEventObject[]): void;
  /** @internal Replaces `returned` for an owner that needs the envelopes. */
  envelopesReturned?(envelopes: readonly Envelope[]): void;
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
  /**
   * @internal Reports that the current event was handled, so that it does not become a dead letter if a deferred event
   * crashes the actor next.
   */
  applied?(): void;
}

/** Reports a dead letter through whichever hook the child's owner has. */
export const reportFailedEvent = (hooks: ChildHooks, envelope: Envelope, failure: EventFailure): void => {
  if (hooks.eventFailed !== undefined) hooks.eventFailed(envelope, failure);
  else hooks.undelivered?.(envelope.event, failure.reason, failure.error, failure.stack, failure.key);
};

/** Hands back unprocessed events through whichever hook the child's owner has. */
export const returnEnvelopes = (hooks: ChildHooks, envelopes: readonly Envelope[]): void => {
  if (envelopes.length === 0) return;
  if (hooks.envelopesReturned !== undefined) hooks.envelopesReturned(envelopes);
  else if (hooks.returned !== undefined) hooks.returned(envelopes.map(({ event }) => event));
  else for (const { event } of envelopes) hooks.undelivered?.(event, 'stopped');
};

/** Where a child runs: on its supervisor's event loop (`inline`), in a worker thread, or in a child process. */
export type Isolation = 'inline' | 'thread' | 'process';
