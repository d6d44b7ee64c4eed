/**
 * Addresses with which an actor's code sends events to other actors in the same system.
 *
 * A durable actor sends through a transactional outbox: an "outbox event" is stored with the sender's state and retried
 * until it is acknowledged. An "inline" actor runs on the main thread, rather than in a worker thread or a child
 * process.
 */

import type { AnyEventObject, AnyStateMachine, EventFromLogic } from 'xstate';
import type { FencingToken } from '../../../storage/actorStorage.ts';
import type { JobDefinition, Pool } from '../definition/job.ts';
import type { Requestable, RequestOptions, RequestOutcome } from '../definition/replies.ts';
import { exposeCaller } from './caller.ts';
import { checkEvent, checkNoSendOptions, type SendResult } from './mailbox.ts';
import { rejectSend } from './sendResult.ts';

/** The address of another actor. The actor may run in another thread or process, or may not be running at all. */
export interface Recipient<M extends AnyStateMachine = AnyStateMachine> {
  /** The actor's id, `<node>/<name>`. It is a plain string, so an event can carry it as a reply address. */
  readonly id: string;
  /**
   * Sends an event, like `ActorRef.send`. The result is always a promise when the sender runs in a thread or process.
   *
   * Events from one actor to another arrive in order. An event that is sent during a dispatch is delivered after that
   * dispatch.
   * @throws TypeError if `event` is not an event or, from a thread or process, is not plain data; an error if
   * the address lacks its key or names a definition that is not in the tree
   */
  send(event: EventFromLogic<M>): SendResult;
}

/** Returns the pool that runs a job. Pass `name` if the pool runs under another name. */
export type PoolFinder = <Input, Output>(job: JobDefinition<Input, Output>, name?: string) => Pool<Input, Output>;

/** What addressing needs to know about a definition. */
export interface NamedDefinition {
  readonly name: string;
  readonly durable?: unknown;
}

/** @internal The calls of durable tasks and jobs. Each waits while its durable receiver is starting or stopped. */
export interface DurableRouter extends Required<Pick<ActorRouter, 'send' | 'request' | 'pool'>> {
  /** See `KeyedActors.expedite`. */
  expedite(id: string, depth: number): void;
  /** Returns the id of the child through which an actor is reached, if calls to it have to wait. */
  findUnavailableHost(id: string): string | undefined;
}

/** Routes events to the other actors in a tree. */
export interface ActorRouter {
  /** Returns the id of the actor with this name on this node. */
  idOf(name: string): string;
  /** Returns the id of one instance of a definition: a keyed actor, or a child that was given a name of its own. */
  idOfOwn(definition: string, nameOrKey: string): string;
  /**
   * Returns the id of a durable definition's actor. If the system does not define it, it counts as a keyed actor or a
   * singleton of another version. Outbox events then wait for it, and a key is not mistaken for another child's name.
   */
  idOfDurable?(definition: string, nameOrKey?: string): string;
  /** @param definition the name of the definition from which `id` was derived, so that a wrong address can throw */
  send(id: string, event: AnyEventObject, definition?: string): SendResult;
  /** Available to inline actors only. */
  readonly pool?: PoolFinder;
  /** Sends a request to a keyed actor. Available to inline actors only. */
  readonly request?: (id: string, event: AnyEventObject, options?: RequestOptions) => Promise<RequestOutcome>;
  /** @internal */
  readonly durableRouter?: DurableRouter | undefined;
  /** @internal See `KeyedActors.expedite`. Only the router of an outbox has this method. */
  expedite?(id: string, depth: number): void;
  /** Sends without an acknowledgement, which halves the number of messages between threads. Default: `send`. */
  post?(id: string, event: AnyEventObject): void;
  /**
   * Returns an actor's location-independent address, for delivering outbox events. Only actors that outlive their
   * process (keyed actors and singletons) have such an address.
   */
  lastingPlace?(id: string): string | undefined;
  /**
   * Checks an event that an action is about to send. Only the router of an outbox has this method.
   * @throws UnstorableError, RecordTooLargeError, StateTooLargeError if the receiver is durable and the outbox cannot hold the event
   */
  checkSendable?(id: string, event: AnyEventObject): void;
  /**
   * Delivers outbox events in order. Returns for each event whether it was handled, or undefined if the outcome is
   * unknown and the event must be retried.
   * @throws UnitNotFoundError if this process currently has no actor with that address
   */
  bring?(address: string, events: readonly StoredEvent[]): Promise<readonly (boolean | undefined)[]>;
}

/** Identifies an outbox event, so that the receiver can discard duplicates. */
export interface EventOrigin {
  /** Identifies the sender's run. `number` is the event's sequence number within that run. */
  readonly from: string;
  readonly number: number;
}

/** An outbox event, which its sender has stored and retries until it is acknowledged. */
export interface StoredEvent {
  /**
   * `isSettled` becomes true once the sender has stored the acknowledgement. After that, the sender never resends the
   * event.
   */
  readonly origin: EventOrigin & { readonly isSettled: boolean };
  readonly event: AnyEventObject;
  /** Whether the event was read from its sender's record, so that an earlier process may have died of it. */
  readonly isRedelivered?: boolean;
  /**
   * Whether this process may still send the event. After a long pause, another process may have taken over the sender.
   */
  readonly mayLeave: boolean;
  /**
   * Lets the receiver reject events from a former owner of the sending actor. Undefined if that actor cannot move to
   * another process.
   */
  readonly fence: FencingToken | undefined;
  /** The W3C trace context in which the event was sent. */
  readonly traceparent?: string | undefined;
  /** Set if a task awaits the event. An inbox, at which the delivery ends, passes it the promise of the event's result. */
  readonly onQueued?: ((result: Promise<boolean>) => void) | undefined;
}

/** The router for an instance outside any tree. Every send fails. */
export const nullRouter: ActorRouter = {
  idOf: (name) => name,
  idOfOwn: (_, name) => name,
  idOfDurable: (definition, name = definition) => name,
  send: () => false,
};

export const throwRequestUnavailable = (): never => {
  throw new TypeError('`request` is available to jobs and inline actors only: from a thread or process, use `send`');
};

/** The sending actor, for one incarnation: a run from its start to its exit. */
interface SendingIncarnation {
  readonly id: string;
  readonly router: ActorRouter;
  /** Closed when the incarnation exits. Later sends are dropped. */
  readonly scope: { readonly open: boolean };
  /** Counts sends that happen after the exit. */
  readonly incarnation: { onLateResult(): void };
  /** Whether an action of a keyed actor or a singleton is running. */
  readonly isInTransaction?: () => boolean;
}

const requestInActionMessage =
  '`request` is not allowed in an action of a keyed actor or a singleton, because a crash could lose it. Call `send`, which uses the outbox, or await the request in a task';

class ActorAddress implements Recipient {
  readonly id: string;
  readonly #sender: SendingIncarnation;
  readonly #definitionName: string | undefined;

  constructor(id: string, sender: SendingIncarnation, definitionName?: string) {
    this.#definitionName = definitionName;
    this.id = id;
    this.#sender = sender;
  }

  send(event: AnyEventObject, options?: unknown, collection?: unknown): SendResult {
    checkEvent(event);
    checkNoSendOptions(options, collection);
    const { scope, router, incarnation } = this.#sender;
    if (scope.open) return router.send(this.id, exposeCaller(event), this.#definitionName);
    incarnation.onLateResult();
    return router.lastingPlace?.(this.id) === undefined ? false : rejectSend(this.id, 'stopped');
  }

  /** This method is not async, so that an action fails even if it ignores the result. */
  request<Reply, Refusal>(event: AnyEventObject, options?: RequestOptions) {
    if (this.#sender.isInTransaction?.()) throw new TypeError(requestInActionMessage);
    return this.#request<Reply, Refusal>(event, options);
  }

  async #request<Reply, Refusal>(
    event: AnyEventObject,
    options?: RequestOptions,
  ): Promise<RequestOutcome<AnyStateMachine, Reply, Refusal>> {
    const { scope, router, incarnation } = this.#sender;
    checkEvent(event);
    if (scope.open)
      return (router.request ?? throwRequestUnavailable)(this.id, exposeCaller(event), options) as Promise<never>;
    incarnation.onLateResult();
    return { outcome: 'failed', reason: 'stopped' };
  }

  post(event: AnyEventObject): void {
    const { scope, router, incarnation } = this.#sender;
    if (!scope.open) incarnation.onLateResult();
    else if (router.post === undefined) void router.send(this.id, exposeCaller(event));
    else router.post(this.id, exposeCaller(event));
  }
}

/** Sends an event without waiting for an acknowledgement. */
export const post = (to: Recipient, event: AnyEventObject): void => {
  if (to instanceof ActorAddress) to.post(event);
  else void to.send(event);
};

export const throwPoolUnavailable = (): never => {
  throw new TypeError('pools are available to jobs and inline actors only: run the job from an inline actor');
};

/** Returns the `self`, `actor` and `pool` members of an incarnation's World. */
export const createRecipients = (sender: SendingIncarnation) => ({
  self: new ActorAddress(sender.id, sender) as Recipient,
  actor: (target: string | NamedDefinition, name?: string): Recipient & Requestable => {
    const { router } = sender;
    if (typeof target === 'string')
      return new ActorAddress(target.includes('/') ? target : router.idOf(target), sender);
    if (target.durable !== undefined && router.idOfDurable !== undefined)
      return new ActorAddress(router.idOfDurable(target.name, name), sender, target.name);
    return new ActorAddress(
      name === undefined ? router.idOf(target.name) : router.idOfOwn(target.name, name),
      sender,
      target.name,
    );
  },
  pool: (sender.router.pool ?? throwPoolUnavailable) as PoolFinder,
});

/**
 * The sender of each event, for inspection tools. It is stored separately, because the event's fields belong to the
 * application.
 */
const eventSources = new WeakMap<AnyEventObject, string>();

export const recordEventSource = (event: AnyEventObject, source: string | undefined): void => {
  if (source !== undefined) eventSources.set(event, source);
};

/** Returns the sender of an event, such as `epoch` on this node or `validator-1/beacon` on another, if it is known. */
export const eventSourceOf = (event: AnyEventObject): string | undefined => eventSources.get(event);
