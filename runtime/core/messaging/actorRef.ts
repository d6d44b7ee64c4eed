/** The interface of an actor reference, which runtime/system/ref.ts implements. */
import type { AnyStateMachine, EmittedFrom, EventFromLogic } from 'xstate';
import type { AnyErrors, AnyReplies, Requestable } from '../definition/replies.ts';
import type { View } from '../machine/view.ts';
import type { SendResult } from './mailbox.ts';
import type { Notice } from './notices.ts';
import type { Recipient } from './recipient.ts';

export interface WaitOptions {
  /** The timeout in milliseconds. Default: 5 000. */
  readonly withinMs?: number;
  /** Cancels the wait, which then rejects with the signal's reason. */
  readonly signal?: AbortSignal;
}

/** A reference to an actor by its id. It stays valid across restarts, and the actor need not exist yet. */
export interface ActorRef<M extends AnyStateMachine = AnyStateMachine, out Replies = AnyReplies, out Errors = AnyErrors>
  extends Recipient<M>,
    Requestable<M, Replies, Errors> {
  /**
   * Sends an event. Returns true if it was handled or queued, and false if no state handles it or a plain actor's mailbox
   * has dropped it. The result is a promise if the sender has to wait, as with `backpressure`.
   *
   * For a keyed actor or a singleton, true means that the event is stored, and false that the actor has declined it.
   * Otherwise, the result rejects with `SEND_FAILED` or `SEND_UNCONFIRMED`, which only a sender that awaits it notices.
   * @throws TypeError if `event` is not an event; UnitNotFoundError or UnitStateError if the address is wrong
   */
  send(event: EventFromLogic<M>): SendResult;
  /**
   * Resolves with the actor's current state. A keyed actor that does not exist shows its initial state, and is not
   * created.
   * @throws UnitNotFoundError if there is no such actor; UnitStateError if it is not running; an error with the code
   * `NOT_CARRIED` if part of its context cannot be copied from its thread or process
   */
  snapshot(): Promise<View<M>>;
  /**
   * Calls `listener` after every event that the actor handles, across restarts. Returns a function that unsubscribes.
   * An error in a listener is logged, and the subscription continues.
   * @param onDeleted is called when a keyed actor has been deleted or has expired. Later states belong to a new actor.
   */
  subscribe(listener: (view: View<M>) => void, onDeleted?: () => void): () => void;
  /**
   * Resolves with the first state that satisfies `predicate`, starting with the current state. The wait continues
   * across restarts. If a key has no actor, the wait belongs to its next one.
   * @throws DeadlineError on timeout; ActorEndedError if the actor exits permanently, is down or deleted, or has restarted
   * and has nothing left that could change its state; UnitNotFoundError if there is no such actor
   */
  waitFor(predicate: (view: View<M>) => boolean, options?: WaitOptions): Promise<View<M>>;
  /**
   * Sends an event and waits for a reply (the ask pattern). `reply` is called with the state after that event and with
   * each later state, until it returns a value other than `undefined`.
   * @throws DeadlineError on timeout; ActorEndedError if the actor exits before replying, even if it restarts;
   * UnitStateError if the event became a dead letter
   */
  ask<T>(event: EventFromLogic<M>, reply: (view: View<M>) => T | undefined, options?: WaitOptions): Promise<T>;
  /**
   * Calls `listener` for each event of this type that the machine emits, across restarts. `*` matches all types.
   * Returns a function that unsubscribes.
   *
   * The events of a keyed actor, or of a singleton on NATS, reach listeners in every process once their state is
   * committed. They arrive in order and at most once.
   */
  on<T extends EmittedFrom<M>['type'] | '*'>(type: T, listener: (event: EmittedEvent<M, T>) => void): () => void;
  /**
   * Calls `listener` when the actor starts or exits, and for its dead letters. Returns a function that unsubscribes.
   */
  onNotice(listener: (notice: Notice<M>) => void): () => void;
}

export type EmittedEvent<M extends AnyStateMachine, T> = T extends '*'
  ? EmittedFrom<M>
  : Extract<EmittedFrom<M>, { type: T }>;
