/**
 * The protocol between host and guest. The host runs the supervisor, and the guest is the thread or process that runs
 * one incarnation (one run) of an actor. Each incarnation has its own connection, so its late messages cannot reach the
 * next one. All messages are plain data that structured clone can copy.
 */

import { serialize } from 'node:v8';
import type { MessagePort } from 'node:worker_threads';
import type { AnyEventObject } from 'xstate';
import type { BusStatus } from '../../bus/bus.ts';
import type { EventReport } from '../../protocol/supervisor/verbs.ts';
import type { ExitReason } from '../core/child/exitReason.ts';
import type { RecordedStep } from '../core/child/recordedStep.ts';
import type { PersistedState } from '../core/machine/persistedState.ts';
import type { TakenTransition } from '../core/machine/xstatePrivate.ts';
import type { Envelope, EventFailure, EventOutcome } from '../core/messaging/envelope.ts';
import type { GuestTask } from './guestTasks.ts';
import type { PassedDefinition } from './sameCode.ts';

/** The result of `encodeThrown`. */
export type SerializedError = unknown;

/** The result or the error of a call. */
export type CallResult = { readonly value: unknown } | { readonly error: SerializedError };

/** Describes an object in the host. The guest gets a copy of its data and calls its methods remotely. */
export interface RemoteObject {
  readonly data: Readonly<Record<string, unknown>>;
  readonly methods: readonly string[];
}

export interface LoadedFile {
  readonly path: string;
  readonly checksum: number;
  readonly modifiedAtMs: number;
}

/** The code that a guest has loaded, and how long that took. */
export interface LoadedCode {
  readonly files: readonly LoadedFile[];
  readonly loadMs: number;
}

/** Everything that a guest needs to start its incarnation. */
export interface GuestSpec {
  readonly incarnation: number;
  readonly id: string;
  /** The definition's name. */
  readonly name: string;
  /** The URL of the module that exports the definition. */
  readonly module: string;
  /** Set if `module` is a source whose build is outdated. */
  readonly outdatedBuild: string | undefined;
  readonly passed: PassedDefinition;
  /** The files that the definition's first guest has loaded, if there was one, and the timeout for loading the module. */
  readonly load: { readonly paths: readonly string[] | undefined; readonly timeoutMs: number };
  /** The environment variable by which the host recognises the guest's subprocesses. */
  readonly subprocessMarker: string;
  /** Whether the host has tracing. */
  readonly isTraced: boolean;
  readonly isolation: 'thread' | 'process';
  readonly hungAfterMs: number;
  /** The origin of the host's monotonic clock, so that both sides measure the same elapsed time. */
  readonly originMs: number;
  readonly identity: RemoteObject;
  /** The World's data fields, such as a node's configuration. */
  readonly data: Readonly<Record<string, unknown>>;
  readonly bus: { readonly node: string; readonly cluster: string; readonly status: BusStatus };
  /** The current values of all facts, which the actors of a node publish to each other. */
  readonly facts: readonly (readonly [name: string, value: unknown])[];
  /** Whether the host has an observer, to which the guest must report every dispatch. */
  readonly watched: boolean;
  /** The saved state to resume from. */
  readonly restore: PersistedState | undefined;
  /** The machine's input, which overrides the definition's `input`. */
  readonly input: { readonly value: unknown } | undefined;
  /** Whether to send the state after every successful dispatch. */
  readonly keep: boolean;
  /** Whether a durable actor stores its final state. */
  readonly storesResult: boolean;
  /** Whether the actor is a singleton, whose outgoing events are committed together with its state. */
  readonly isTransactional: boolean;
  /** Whether the actor is a singleton on a broker, which stores the events that it emits. */
  readonly storesEmitted: boolean;
}

/** A message from the supervisor's thread to an isolated actor. */
export type MessageToGuest =
  /** Starts the actor. `order` is its start specification. */
  | { readonly type: 'start'; readonly order: GuestSpec }
  | {
      readonly type: 'event';
      readonly incarnation: number;
      readonly event: AnyEventObject;
      /** The rest of the envelope, which is set for a singleton. */
      readonly dispatch?: Omit<Envelope, 'event'>;
      /** Whether the sender of an event from the mailbox wants to know what it did. */
      readonly wantsReport?: true;
      /** The source of such an event. Default: `external`. */
      readonly source?: Envelope['source'];
      /** The trace of the dispatch. Like the `trace` of other messages, it is a carrier (traceCarrier.ts). */
      readonly trace?: string;
    }
  | { readonly type: 'stop' }
  /** Tells a singleton which new tasks may start, and asks for its running ones. */
  | { readonly type: 'drain'; readonly admissionMs: number }
  | { readonly type: 'watch'; readonly on: boolean }
  /** Requests the machine's state, or a preview of an event. */
  | { readonly type: 'inspect'; readonly call: number; readonly preview: AnyEventObject | undefined }
  /** Reports whether an event that the guest sent to another actor was accepted, or whether its commit succeeded. */
  | { readonly type: 'sent'; readonly call: number; readonly outcome: CallResult }
  | { readonly type: 'fact'; readonly name: string; readonly value: unknown }
  /**
   * Delivers a payload (`what`) to one of the guest's listeners. If `call` is set, the guest must reply under that id.
   */
  | {
      readonly type: 'heard';
      readonly listener: number;
      readonly what: unknown;
      readonly call?: number;
      readonly trace?: string;
    }
  /** The outcome of a call. */
  | { readonly type: 'answered'; readonly call: number; readonly outcome: CallResult }
  /** The bus rejected a subscription. */
  | { readonly type: 'busRefused'; readonly error: SerializedError };

/** The reserved id of the guest's listener for bus status changes. */
export const statusListenerId = 0;

/** A method call on an object in the host's World. */
export interface RemoteCall {
  readonly method: string;
  readonly args: readonly unknown[];
  /**
   * The correlation id of a call or a subscription. The guest cancels either one by calling the method `end` with this
   * id.
   */
  readonly number?: number;
}

/** A message from an isolated actor to its supervisor's thread. */
export type MessageToHost =
  | { readonly type: 'started' }
  /** The kernel's id of the guest's thread, under which it lists that thread's subprocesses. */
  | { readonly type: 'thread'; readonly threadId: number }
  /** The guest cannot tell whether it runs the code that the host was passed. */
  | { readonly type: 'unverified'; readonly problem: string }
  | { readonly type: 'loaded'; readonly code: LoadedCode }
  | { readonly type: 'tasks'; readonly running: readonly GuestTask[] }
  /** The actor declined to start. */
  | { readonly type: 'ignored' }
  /** The guest's last message, after which the thread or process terminates itself. */
  | {
      readonly type: 'exited';
      readonly reason: ExitReason;
      /** The reason's `stack`, which structured clone omits because it is not enumerable. */
      readonly stack?: string | undefined;
      /** Whether the guest had started to handle the oldest unacknowledged event. */
      readonly began: boolean;
    }
  /** The actor's code called `process.exit()`. */
  | { readonly type: 'leaves'; readonly began: boolean }
  /** Acknowledges the oldest delivered event. A singleton adds the event's outcome, which is `handled` by default. */
  | { readonly type: 'handled'; readonly outcome?: EventOutcome; readonly report?: EventReport | undefined }
  /** The oldest delivered event was handled, and the actor is now replaying deferred events. */
  | { readonly type: 'applied' }
  /** The events that were still deferred when the actor exited. */
  | { readonly type: 'returned'; readonly envelopes: readonly Envelope[] }
  | { readonly type: 'undelivered'; readonly envelope: Envelope; readonly failure: EventFailure }
  /** The machine's state as text, with the entry for the host's flight recorder. */
  | { readonly type: 'state'; readonly state: string; readonly step?: RecordedStep }
  /** The state after a successful dispatch, from which the next incarnation may resume. */
  | { readonly type: 'kept'; readonly state: PersistedState }
  /** A dispatch or an emitted event, for the host's observer. `taken` lists the transitions that were taken. */
  | {
      readonly type: 'observed';
      readonly event: AnyEventObject;
      readonly source: string | undefined;
      readonly snapshot: SerializedView;
      readonly taken: readonly TakenTransition[];
      readonly isEmitted: boolean;
    }
  | { readonly type: 'inspected'; readonly call: number; readonly outcome: CallResult }
  | ({ readonly type: 'log' | 'bus' | 'notices'; readonly trace?: string } & RemoteCall)
  /** Metric updates are batched, because they are frequent. */
  | { readonly type: 'metrics'; readonly calls: readonly RemoteCall[] }
  | { readonly type: 'fact'; readonly name: string; readonly value: unknown }
  /**
   * An event for another actor in the tree. With `call`, the guest expects to learn whether it was accepted. `handled`
   * piggybacks an acknowledgement.
   */
  | {
      readonly type: 'send';
      readonly call?: number;
      readonly id: string;
      readonly event: AnyEventObject;
      readonly definition?: string | undefined;
      readonly handled?: boolean;
      readonly trace?: string | undefined;
    }
  /** Asks a singleton's host for a `sent` reply once everything up to now is committed. */
  | { readonly type: 'awaitCommit'; readonly call: number }
  /** The guest has spawned a subprocess, or reaped one. */
  | { readonly type: 'spawned'; readonly pid: number }
  | { readonly type: 'reaped'; readonly pid: number };

/** A serialised `MachineView`. */
export interface SerializedView {
  readonly status: 'active' | 'done' | 'error' | 'stopped';
  readonly value: unknown;
  readonly context: unknown;
  readonly tags: ReadonlySet<string>;
  readonly output?: unknown;
  /** Whether only an external event can change the state. Set only in the reply to `inspect`. */
  readonly isQuiescent?: boolean;
}

/**
 * A blocking call from the guest. It is needed because the store, the identity and actor lookup have synchronous APIs.
 */
export interface SyncCall {
  /** The object in the host whose method is called. */
  readonly port: 'store' | 'identity' | 'router' | 'outbox';
  readonly method: string;
  readonly args: readonly unknown[];
  /**
   * The outgoing events of the dispatch whose state this call stores. The host sends them only if the call succeeds.
   */
  readonly dispatchSends?: readonly OutboxSend[];
}

/** An event from a singleton to a durable actor. */
export interface OutboxSend {
  /** The call id under which the host reports whether the event was accepted. */
  readonly call: number;
  readonly id: string;
  readonly encodedEvent: unknown;
  readonly trace: string | undefined;
}

// ── The connection ──────────────────────────────────────────────────────────

/** The guest's end of the connection. */
export interface GuestPort {
  send(message: MessageToHost): void;
  onMessage(handler: (message: MessageToGuest) => void): void;
  /** Blocks the event loop until the host replies. */
  call(call: SyncCall): CallResult;
  /** Terminates this thread or process once all messages have been sent. */
  end(): void;
}

/** The `workerData` of a guest thread. Everything else arrives in messages. */
export interface ThreadData {
  /** The port for blocking calls. */
  readonly calls: MessagePort;
  /** One integer, which is set to 1 when a call's reply is ready. */
  readonly signal: SharedArrayBuffer;
  /** The activity board (activityBoard.ts) that the host monitors. */
  readonly shared: SharedArrayBuffer;
}

/** A guest process's file descriptors are `[stdin, stdout, stderr, ipc, calls, watch]`. */
export const syncCallFd = 4;
export const guestWatchFd = 5;

/** On the pipe, each blocking call and reply is a length prefix followed by a body in V8's serialisation format. */
export const frameHeaderBytes = 4;

export const encodeFrame = (value: SyncCall | CallResult): Buffer => {
  const body = serialize(value);
  const header = Buffer.alloc(frameHeaderBytes);
  header.writeUInt32LE(body.length);
  return Buffer.concat([header, body]);
};
