/**
 * The types of the remote client. They are derived from the server's definitions, which the client imports as types
 * only.
 */
import type { AnyStateMachine, EventFromLogic, Observer, Subscription } from 'xstate';
import type { RefusalOf, Replying, ReplyOf } from '../../runtime/core/definition/replies.ts';
import type { View } from '../../runtime/core/machine/view.ts';
import type { DeadLetterReason } from '../../runtime/core/messaging/deadLetters.ts';

export interface Definition extends Replying {
  readonly machine: AnyStateMachine;
}

/** The type of a value after the server has converted it to JSON. */
type Json<T> = unknown extends T
  ? T
  : T extends Date | bigint | Uint8Array
    ? string
    : T extends ReadonlyMap<infer K, infer V>
      ? [Json<K>, Json<V>][]
      : T extends ReadonlySet<infer V>
        ? Json<V>[]
        : T extends object
          ? { [K in keyof T]: Json<T[K]> }
          : T;

/** Makes the fields optional at every depth. The items of a list stay defined. */
type DeepPartial<T> = unknown extends T
  ? T
  : T extends readonly unknown[]
    ? { [K in keyof T]: DeepPartial<T[K]> }
    : { [K in keyof T]?: DeepPartial<T[K]> };

/** A part of the view as it arrives. Unless `D` has the type of the server's `project`, any field may be hidden. */
type Exposed<D, Part extends string, Stored> = D extends { readonly project: (...args: never) => infer Projected }
  ? Json<Projected[Part & keyof Projected]>
  : DeepPartial<Json<Stored>>;

/**
 * The stored state of a remote actor. Dates, bigints and bytes arrive as strings, and maps and sets as arrays. The fields
 * of `context` and `output` are optional, unless `D` is a type such as `{ project: typeof project }`.
 */
export interface RemoteView<M extends AnyStateMachine = AnyStateMachine, D = unknown>
  extends Omit<View<M>, 'context' | 'output'> {
  /** The part of the context that the server exposes, in its JSON form. */
  readonly context: Exposed<D, 'context', View<M>['context']>;
  /** The machine's output in its JSON form, once the status is `done`. */
  readonly output?: Exposed<D, 'output', View<M>['output']>;
}

/**
 * The outcome of a remote request. `view` is the actor's state, if the actor exists and the caller may read it. If the
 * outcome is `unknown`, it is safe to retry with the returned `id`, and `cause` is the last network or HTTP error.
 */
export type RemoteOutcome<D extends Definition = Definition, Type extends string = string> = {
  /** The actor's state, if the response contains it. */
  readonly view?: RemoteView<D['machine'], D>;
} & (
  | { readonly outcome: 'handled'; readonly reply: Json<ReplyOf<D, Type>>; readonly error?: undefined }
  | { readonly outcome: 'refused'; readonly reply?: undefined; readonly error?: Json<RefusalOf<D, Type>> }
  | {
      readonly outcome: 'failed';
      readonly reply?: undefined;
      /** Set only if the event would have made the actor's state too large. */
      readonly error?: { readonly code: 'STATE_TOO_LARGE'; readonly status: number; readonly message: string };
      readonly reason: DeadLetterReason;
    }
  | {
      readonly outcome: 'unknown';
      readonly reply?: undefined;
      readonly error?: undefined;
      readonly id?: string;
      readonly cause?: unknown;
    }
);

export interface RemoteRequestOptions {
  /** The idempotency key, which is sent with every attempt. Default: a random one. */
  readonly id?: string | undefined;
  /** How long the request is retried before its outcome is `unknown`, in milliseconds. Default: 30,000. */
  readonly withinMs?: number | undefined;
}

/** Whether the subscribed states are current. */
export interface ConnectionState {
  /**
   * The connection status: `idle` without subscriptions or in a hidden tab, and `connecting` until the first states
   * arrive. While the client is `reconnecting`, states may be stale.
   */
  readonly status: 'idle' | 'connecting' | 'connected' | 'reconnecting';
  /** The last network or HTTP error, while the status is `reconnecting`. */
  readonly error?: unknown;
}

/** The observable connection state of a client. It works with `useSelector` from `@xstate/react`. */
export interface RemoteConnection {
  /** Reports the current state and then its changes. */
  subscribe(observer: Observer<ConnectionState> | ((state: ConnectionState) => void)): Subscription;
  /** Returns the current state. */
  getSnapshot(): ConnectionState;
}

/** A reference to a keyed actor behind `httpHandler`. It works with `useSelector` from `@xstate/react`. */
export interface RemoteRef<D extends Definition = Definition> {
  /**
   * Sends an event and resolves with its outcome. Network errors are retried, and the event is handled at most once.
   * The events of one reference are sent one at a time, in order.
   * @throws HttpError if the request is certainly rejected, for example because the event is invalid or not allowed
   * @throws TypeError if the event holds a value that JSON cannot carry, such as a `Set` or `NaN`
   */
  request<Event extends EventFromLogic<D['machine']>>(
    event: Event,
    options?: RemoteRequestOptions,
  ): Promise<RemoteOutcome<D, Event['type']>>;
  /**
   * Like `request`, but resolves with true if the event was handled, and with false if it was refused.
   * @throws HttpError, also with the code `SEND_FAILED` or `SEND_UNCONFIRMED` for the other two outcomes
   */
  send(event: EventFromLogic<D['machine']>): Promise<boolean>;
  /**
   * Creates the actor without an event, which the server allows with `acceptsInput`. The outcome is `handled` even if
   * the actor already exists, so the call is safe to repeat.
   * @throws HttpError if the request is certainly rejected
   */
  create(input?: unknown): Promise<RemoteOutcome<Pick<D, 'machine' | ('project' & keyof D)>>>;
  /**
   * Reads the stored state once. Resolves with null if the key has none, and never creates the actor.
   * @throws HttpError; the error of `fetch` if the server is unreachable
   */
  peek(): Promise<RemoteView<D['machine'], D> | null>;
  /**
   * Reports the current state and then its changes, across reconnects. States may be skipped, but the newest one always
   * arrives. If the server rejects the subscription, the observer's `error` is called.
   */
  subscribe(
    observer: Observer<RemoteView<D['machine'], D> | null> | ((view: RemoteView<D['machine'], D> | null) => void),
  ): Subscription;
  /**
   * Returns the subscribed state: undefined while it is loading or has no observers, and null if the key has none.
   * @throws HttpError while the subscription is rejected, so that React shows the nearest error boundary
   */
  getSnapshot(): RemoteView<D['machine'], D> | null | undefined;
}
