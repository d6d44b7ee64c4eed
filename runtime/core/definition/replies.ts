/** The types of requests to keyed actors: reply declarations, request options and outcomes. */
import type { AnyStateMachine, EventFromLogic, InputFrom } from 'xstate';
import type { View } from '../machine/view.ts';
import type { DeadLetterReason } from '../messaging/deadLetters.ts';
import type { StatePathOf } from './machineNames.ts';

/** Why a request was refused or has failed. It is plain data, so that it can be stored and sent as JSON. */
export interface RequestError {
  /** A stable identifier of the refusal, such as `OUT_OF_STOCK`. */
  readonly code: string;
  /** An explanation for humans. */
  readonly message?: string;
  /** An HTTP status code. */
  readonly status?: number;
  /** Further data for the caller. */
  readonly details?: unknown;
}

/** The argument of a function in `replies` or `errors`: an event, and the state right after it. */
export interface ReplyArguments<M extends AnyStateMachine = AnyStateMachine, Type = string>
  extends Pick<View<M>, 'value' | 'context' | 'output'> {
  /** The event that the request sent. */
  readonly event: EventFromLogic<M> & { readonly type: Type };
}

/**
 * A function type that is derived from a method, because TypeScript checks method parameters less strictly
 * (bivariantly). Otherwise an existing definition could not be spread into `defineActor`.
 */
type ReplyFunction<Arguments, Result> = { compute(args: Arguments): Result }['compute'];

/**
 * One function for each event type. The conditional type makes TypeScript resolve it while `M` is still being inferred.
 */
export type ReplyFunctions<M extends AnyStateMachine, Result> = M extends AnyStateMachine
  ? { readonly [Type in EventFromLogic<M>['type']]?: ReplyFunction<ReplyArguments<M, Type>, Result> }
  : never;

/**
 * An error returned by a function in `errors`. Including `''` stops TypeScript from widening each `code` to `string`.
 */
export type DeclaredError = Omit<RequestError, 'code'> & { readonly code: '' | (string & {}) };

/** The replies of a definition whose event types are unknown. */
export type AnyReplies = Readonly<Record<string, unknown>>;
/** The errors of a definition whose event types are unknown. */
export type AnyErrors = Readonly<Record<string, RequestError | undefined>>;

/** The part of a definition that answers requests. The type parameters map event types to results. */
export interface Replying<out Replies = AnyReplies, out Errors = AnyErrors> {
  /**
   * Computes the reply to a `request` from the state that its event produced: `{ add: ({ context }) => context.total }`.
   * The reply is stored with the request's `id`, and may take up to 32 KB. Only keyed actors reply.
   */
  readonly replies?: { readonly [Type in keyof Replies]?: (args: never) => Replies[Type] };
  /**
   * Explains why a `request` is refused, because the state has no transition for its event or all guards fail:
   * `{ add: ({ context }) => ({ code: 'FULL', limit: context.limit }) }`. The error is stored like a reply.
   */
  readonly errors?: { readonly [Type in keyof Errors]?: (args: never) => Errors[Type] };
}

/** The type of the reply that the actor definition `D` returns for an event of type `Type`. */
export type ReplyOf<D, Type extends string> =
  D extends Replying<infer Replies, infer _Errors> ? (Replies & AnyReplies)[Type] : unknown;
/** The type of the error that the actor definition `D` returns when it rejects an event of type `Type`. */
export type RefusalOf<D, Type extends string> =
  D extends Replying<infer _Replies, infer Errors> ? (Errors & AnyErrors)[Type] : RequestError;

export interface RequestOptions<M extends AnyStateMachine = AnyStateMachine> {
  /**
   * An idempotency key, like the HTTP header `Idempotency-Key`. The actor handles each `id` once, and a retry gets the
   * first outcome, reply and error. Each actor remembers its last 1,000 ids, and all ids of the last two minutes.
   * Another event with the same `id` fails.
   */
  readonly id?: string | undefined;
  /** The timeout in milliseconds, which includes the wait for `until`. The default is about 20 seconds. */
  readonly withinMs?: number | undefined;
  /** The machine's input, if this request creates the actor, which only a handled one does. It replaces the definition's `input`. */
  readonly input?: InputFrom<M> | undefined;
  /**
   * After the event has been handled, waits for this state or for this predicate to hold. The wait also ends when the
   * actor finishes, so `'done'` waits for its `output`. It can miss a state that the actor leaves quickly.
   */
  readonly until?: StatePathOf<M> | 'done' | ((view: View<M>) => boolean) | undefined;
}

/**
 * The outcome of a request.
 * - `handled`: the new state is committed.
 * - `refused`: the current state has no transition for the event, every guard rejected it, or an action threw a
 * business error.
 * - `failed`: the event was not delivered, or the actor failed on it, and the state is unchanged.
 * - `unknown`: there was no reply in time, but the event may still be handled. If there is a `view`, the event was
 * handled and only the wait for `until` timed out.
 *
 * `view` is the state that the event produced, or a later one after a retry. It is not enumerable, so that forwarding
 * an outcome to a client does not expose the context.
 */
export type RequestOutcome<
  M extends AnyStateMachine = AnyStateMachine,
  Reply = unknown,
  Refusal = RequestError | undefined,
> =
  | Outcome<{ readonly outcome: 'handled'; readonly view: View<M>; readonly reply: Reply }>
  | Outcome<{ readonly outcome: 'refused'; readonly view?: View<M>; readonly error?: Refusal }>
  | Outcome<{ readonly outcome: 'failed'; readonly reason: DeadLetterReason; readonly error?: RequestError }>
  | Outcome<{ readonly outcome: 'unknown'; readonly view?: View<M> }>;

/**
 * Adds the fields that an outcome lacks as `undefined`, so that callers can destructure any outcome without narrowing
 * it.
 */
type Outcome<Fields> = Fields & {
  readonly [Absent in Exclude<'view' | 'reply' | 'error' | 'reason', keyof Fields>]?: undefined;
};

/** A handle for sending requests to one keyed actor. */
export interface Requestable<
  M extends AnyStateMachine = AnyStateMachine,
  out Replies = AnyReplies,
  out Errors = AnyErrors,
> {
  /**
   * Sends an event to a keyed actor, and resolves with its outcome, the resulting `view`, and the `reply` or `error`.
   * Requests with an `id` are deduplicated, so they are safe to retry.
   * @throws TypeError if an argument is invalid; UnitStateError if the actor is not keyed; an error with the code
   * `REPLY_EXPIRED` if an earlier attempt was handled, but its reply is no longer stored
   */
  request<Type extends string = EventFromLogic<M>['type']>(
    // Without the condition, a mistyped event would make the intersection `never`, and the error unreadable.
    event: EventFromLogic<M> & {
      readonly type: [Type] extends [EventFromLogic<M>['type']] ? Type : EventFromLogic<M>['type'];
    },
    options?: RequestOptions<M>,
  ): Promise<RequestOutcome<M, (Replies & AnyReplies)[Type], (Errors & AnyErrors)[Type]>>;
}
