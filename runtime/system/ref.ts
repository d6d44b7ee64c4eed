/** Actor references: typed handles with which an application reaches an actor, in any isolation and across restarts. */
import type { AnyEventObject, AnyStateMachine, EmittedFrom, EventFromLogic } from 'xstate';
import { toSynchronous } from '../core/definition/synchronous.ts';
import { UnitStateError } from '../core/errors.ts';
import { wholeView } from '../core/machine/lazyView.ts';
import { type MachineView, publicView, type View } from '../core/machine/view.ts';
import type { ActorRef, EmittedEvent, WaitOptions } from '../core/messaging/actorRef.ts';
import { checkNoSendOptions, type SendResult } from '../core/messaging/mailbox.ts';
import type { Notice, NoticeListener } from '../core/messaging/notices.ts';
import { assertNoMissingParts } from '../isolation/serialization.ts';
import { checkOptions } from '../options/check.ts';
import { optionTable } from '../options/table.ts';
import { isInTransaction, refuseInAction } from './callsFromActions.ts';
import { request } from './keyedRequest.ts';
import { watchLives } from './lives.ts';
import type { RunningTree } from './runningTree.ts';
import { ask, waitFor, withTimeout } from './waits.ts';

const notKeyedMessage =
  "is not a keyed actor: pass a key, as in `system.actor(order, 'A 7')`, or use `ask` for an actor without a key";

/**
 * Implements `ActorRef`. It is a class so that its methods are shared, because there may be as many references as
 * actors.
 */
class TreeActorRef<M extends AnyStateMachine> implements ActorRef<M> {
  readonly id: string;
  readonly #tree: RunningTree;
  readonly #definitionName: string | undefined;

  constructor(tree: RunningTree, id: string, definitionName: string | undefined) {
    this.#definitionName = definitionName;
    this.#tree = tree;
    this.id = id;
  }

  send(event: EventFromLogic<M>, options?: unknown, collection?: unknown): SendResult {
    checkNoSendOptions(options, collection);
    this.#refuseInAction('send');
    return this.#tree.send(this.id, event as AnyEventObject, this.#definitionName);
  }

  #refuseInAction(call: string): void {
    if (isInTransaction() && this.#tree.isOutboxReceiver(this.id)) refuseInAction(call);
  }

  request(event: AnyEventObject, options: object = {}): Promise<never> {
    refuseInAction('request');
    return this.#request(event, options);
  }

  async #request(event: AnyEventObject, options: object): Promise<never> {
    const target = this.#tree.byKey(this.id);
    // An id with a key has three parts. Its keyed child is restarting, or is not in the tree.
    const hasKey = this.id.split('/').length > 2;
    if (target === undefined) throw new UnitStateError(this.id, hasKey ? 'is not running' : notKeyedMessage);
    // The types of the reply and the error come from the definition, and exist only for the compiler.
    return request(this.#tree, this.id, target, event, options) as Promise<never>;
  }

  async snapshot(): Promise<View<M>> {
    const view = publicView<M>(await this.#tree.look(this.id));
    assertNoMissingParts(view.context);
    return view;
  }

  subscribe(listener: (view: View<M>) => void, onDeleted?: () => void): () => void {
    const onView = (view: MachineView): void => listener(publicView(view));
    if (onDeleted !== undefined && this.#tree.hostIdOf(this.id) !== this.id)
      return watchLives(this.#tree, this.id, onView, onDeleted);
    return this.#tree.watch(this.id, (_event, view) => onView(view));
  }

  waitFor(predicate: (view: View<M>) => boolean, options?: WaitOptions): Promise<View<M>> {
    checkOptions('waitFor', options, optionTable.wait);
    const isMatch = toSynchronous('the predicate of `waitFor`', predicate);
    const matchView = (view: MachineView) => (isMatch(publicView(view)) ? publicView<M>(wholeView(view)) : undefined);
    return withTimeout(this.#tree.clock, `waiting for '${this.id}'`, options, matchView, (check, signal) =>
      waitFor(this.#tree, this.id, check, signal),
    );
  }

  ask<T>(event: EventFromLogic<M>, reply: (view: View<M>) => T | undefined, options?: WaitOptions): Promise<T> {
    checkOptions('ask', options, optionTable.wait);
    this.#refuseInAction('ask');
    const matchView = (view: MachineView) => reply(publicView(view));
    return withTimeout(this.#tree.clock, `the reply from '${this.id}'`, options, matchView, (check, signal) =>
      ask(this.#tree, this.id, event as AnyEventObject, check, signal),
    );
  }

  on<T extends EmittedFrom<M>['type'] | '*'>(type: T, listener: (event: EmittedEvent<M, T>) => void): () => void {
    const onEmitted = (event: AnyEventObject): unknown =>
      (type === '*' || type === event.type) && listener(event as EmittedEvent<M, T>);
    return this.#tree.watch(this.id, onEmitted, /* wantsEmitted */ true);
  }

  onNotice(listener: (notice: Notice<M>) => void): () => void {
    return this.#tree.notices.hear(this.id, listener as NoticeListener);
  }
}

/** Returns a reference to the actor with this id. */
export const createActorRef = <M extends AnyStateMachine>(
  tree: RunningTree,
  id: string,
  definitionName?: string,
): ActorRef<M> => new TreeActorRef<M>(tree, id, definitionName);
