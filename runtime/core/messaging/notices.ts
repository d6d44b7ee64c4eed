/**
 * Notices report actor lifecycle events and dead letters to the application and to other actors, like Erlang's
 * monitors. An `incarnation` is the number of one run of an actor, and increases with each restart.
 */
import type { AnyEventObject, AnyStateMachine, EventFromLogic } from 'xstate';
import { guardListener } from '../../base/asyncContext.ts';
import type { ExitReason } from '../child/exitReason.ts';

/** An actor has started. An `incarnation` above 1 means that it was restarted. */
export interface StartedNotice {
  /** Identifies the kind of notice. */
  readonly type: 'started';
  /** The id of the actor that started. */
  readonly id: string;
  /** The number of the new incarnation, which increases with each start. */
  readonly incarnation: number;
}

/** An actor has exited. */
export interface EndedNotice {
  /** Identifies the kind of notice. */
  readonly type: 'ended';
  /** The id of the actor that exited. */
  readonly id: string;
  /** The number of the incarnation that exited. */
  readonly incarnation: number;
  /** Why the actor exited. */
  readonly reason: ExitReason;
  /** Whether the actor's supervisor will restart it. */
  readonly restarts: boolean;
  /** Set if the supervisor is exiting too. The actor starts again if the supervisor is restarted. */
  readonly withSupervisor?: boolean;
}

/** An event for this actor has become a dead letter. */
export interface DeadLetterNotice<E extends AnyEventObject = AnyEventObject> {
  /** Identifies the kind of notice. */
  readonly type: 'deadLetter';
  /** The id of the actor that the event was sent to. */
  readonly id: string;
  /** The number of the actor's incarnation, which increases with each start. */
  readonly incarnation: number;
  /** The event that was not handled. */
  readonly event: E;
  /** A `DeadLetterReason`, or a custom reason from a `program` child. */
  readonly reason: string;
}

/** A lifecycle event of an actor: a start, an exit or a dead letter. */
export type Notice<M extends AnyStateMachine = AnyStateMachine> =
  | StartedNotice
  | EndedNotice
  | DeadLetterNotice<EventFromLogic<M>>;

export type NoticeListener = (notice: Notice) => void;

/** The key for listeners that subscribe to all children. */
const allChildren = '';

export class Notices {
  readonly #listeners = new Map<string, Set<NoticeListener>>();
  readonly #onListenerError: (id: string, error: unknown) => void;

  /** `onListenerError` is called when a listener throws. */
  constructor(onListenerError: (id: string, error: unknown) => void) {
    this.#onListenerError = onListenerError;
  }

  /**
   * Calls `listener` with every notice about one child, or about all if `id` is undefined. Returns a function that
   * unsubscribes.
   */
  hear(id: string | undefined, listener: NoticeListener): () => void {
    const key = id ?? allChildren;
    const listeners = this.#listeners.get(key) ?? new Set();
    this.#listeners.set(key, listeners);
    const subscription: NoticeListener = guardListener(listener, (error, notice) =>
      this.#onListenerError(notice.id, error),
    );
    listeners.add(subscription);
    return () => this.#removeListener(key, listeners, subscription);
  }

  publish(notice: Notice): void {
    if (this.#listeners.size === 0) return;
    for (const key of [notice.id, allChildren])
      for (const listener of [...(this.#listeners.get(key) ?? [])]) listener(notice);
  }

  /** Removes all listeners of a child that will produce no more notices. */
  forget(id: string): void {
    this.#listeners.delete(id);
  }

  #removeListener(key: string, listeners: Set<NoticeListener>, listener: NoticeListener): void {
    listeners.delete(listener);
    if (listeners.size === 0 && this.#listeners.get(key) === listeners) this.#listeners.delete(key);
  }
}
