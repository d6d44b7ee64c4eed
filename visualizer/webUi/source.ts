/** The interface through which the actor view reads actors, implemented for clusters and for inspected programs. */
import type { LogLine } from '../../cluster/status/view.ts';
import type { EventReport, Interruption, PendingWork } from '../../protocol/supervisor/verbs.ts';
import type { ReportedTransition } from '../chart/activity.ts';

/** An actor's state at one point in time. */
export interface ActorSnapshot {
  readonly value: unknown;
  readonly tags: readonly string[];
  readonly context: unknown;
  /** One of `active`, `done`, `error` and `stopped`. */
  readonly status: string;
  /** The output and the error are set only after the actor has finished. */
  readonly output?: unknown;
  readonly error?: unknown;
  /** The error's stack, if a supervised actor has crashed. */
  readonly stack?: string | undefined;
  /** The original types of the step's values by path, such as `Date` for `event.at`, or `lost` if one was redacted. */
  readonly types?: Readonly<Record<string, string>> | undefined;
}

/** A message published by a watched actor. Nodes on other versions may omit or add fields. */
export interface InspectionEnvelope {
  /** The kind of message, such as `@xstate.actor`, `@xstate.event` or `@xstate.snapshot`. */
  readonly type: string;
  readonly atMs: number;
  readonly event?: ActorEvent;
  readonly snapshot?: ActorSnapshot;
  readonly taken?: readonly ReportedTransition[];
  /** The error that caused a simulated machine to reject the event. */
  readonly refusal?: string;
  /** The number of steps skipped before this one because of throttling. */
  readonly dropped?: number;
  /** The id of the sending actor, if it is known. */
  readonly source?: string;
  /** The sender's display name. Only steps stored by the web UI server have it. */
  readonly sender?: string;
  readonly number?: number;
  /** Set by the web UI on steps that come from the flight recorder. */
  readonly isRecorded?: boolean;
}

export interface ActorEvent {
  readonly type: string;
  readonly [field: string]: unknown;
}

export interface ActorInfo {
  readonly id: string;
  /** The display name, such as `validator-1/election`, or `checkout.mjs/cart` in a program. */
  readonly title: string;
  /** The name by which the actor appears as a sender, such as `validator-1/election`, or `cart` in a program. */
  readonly name: string;
  /** The name of the actor's definition, such as `election`. */
  readonly actor: string;
  /** The machine config as plain data, or undefined for an actor without a statechart. */
  readonly definition: unknown;
  /** The event types that an operator may send. */
  readonly operable: readonly string[];
  readonly snapshot: ActorSnapshot;
  /** Whether the actor is durable, so that the `pending` method can list its stored timers and tasks. */
  readonly isStored?: boolean;
  readonly isJob?: boolean;
  /** Why the actor's stored state cannot be resumed. */
  readonly unreadable?: string | undefined;
  /** Whether the machine is simulated from a file, so that it can be restarted with different input. */
  readonly isSimulated?: boolean;
  /** The most recent steps, oldest first, if the source keeps a history. */
  readonly recentSteps?: readonly InspectionEnvelope[];
}

/** The result that an event would have in the current state. */
export interface EventPreview {
  readonly value: unknown;
  readonly changed: boolean;
  readonly needsPayload?: boolean;
  readonly taken: readonly ReportedTransition[];
}

/** Whether an actor is running. Every "Live" indicator is derived from this. */
export type ActorLiveness =
  /** `isPolled` is set if only the actor's state is read from time to time, and its events are not shown. */
  | { readonly kind: 'live'; readonly isPolled?: boolean }
  /** The actor is not running. `text` gives the reason, and `subject` names what is down. */
  | { readonly kind: 'down'; readonly text: string; readonly isFailure: boolean; readonly subject?: string }
  /** The status is unknown, because the connection was lost. */
  | { readonly kind: 'lost' };

/** One run of an inspected program. */
export interface ProgramRun {
  readonly id: string;
  readonly program: string;
  readonly startedAtMs: number;
  readonly endedAtMs: number | undefined;
  /** The last state of the run's failed actor, or otherwise of its first actor. */
  readonly state: string;
  /** How the run ended, or an empty string while it is running. */
  readonly cause: string;
  readonly isFailure: boolean;
  /** The id of the actor that `state` refers to, if the run had any. */
  readonly actor: string | undefined;
}

export interface ActorDataSource {
  /** Whether the user may send events and stop actors. */
  readonly mayControl: boolean;
  /** Whether to offer one-click event buttons, which suit development but not a production cluster. */
  readonly hasQuickEvents: boolean;
  /** @throws Error if the actor cannot be inspected */
  fetchInfo(id: string): Promise<ActorInfo>;
  livenessOf(id: string): ActorLiveness;
  /** Returns the stored runs of the actor's program, newest first. */
  runsOf?(id: string): readonly ProgramRun[];
  /** Subscribes to an actor's envelopes, and survives reconnects. Returns a function that unsubscribes. */
  watch(id: string, listener: (envelope: InspectionEnvelope) => void): () => void;
  /** Resolves with what the event did, if the source knows that. Controls call `sendEvent` instead. */
  send(id: string, event: ActorEvent, requestId?: string): Promise<EventReport | undefined>;
  /** Returns the log lines of an actor or a node since a time, oldest first. Applications write their own logs. */
  readonly logs?: ((id: string, sinceMs: number) => Promise<readonly LogLine[]>) | undefined;
  /** Returns the pending work of a durable actor or job. */
  pending?(id: string): Promise<PendingWork | undefined>;
  /** Makes a running task fail, and resolves with what that did. */
  interrupt?(id: string, task: string): Promise<Interruption>;
  /** Resolves with undefined if the actor does not support previews. */
  preview(id: string, event: ActorEvent): Promise<EventPreview | undefined>;
}
