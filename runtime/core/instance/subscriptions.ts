/**
 * Sets up the subscriptions that an actor's definition declares, for one incarnation (one run of the actor): bus
 * topics, verbs (RPC methods), facts (values published by other local actors) and notices (their starts and exits).
 *
 * Remote input cannot crash the actor: an invalid message is rejected, and a failing request gets an error reply.
 */
import type { AnyEventObject } from 'xstate';
import type { BusMessage, BusRequest } from '../../../bus/bus.ts';
import type { TopicSpec } from '../../../protocol/declaration.ts';
import { errorText, IsochronError } from '../../../protocol/errors.ts';
import { type Topic, topics } from '../../../protocol/topics.ts';
import type { Clock, Timer } from '../../../timing/clock.ts';
import { isPromiseLike } from '../../../timing/promises.ts';
import { deadline } from '../../../timing/waiting.ts';
import { runInEmptyContext } from '../../base/asyncContext.ts';
import { type BurstLog, createBurstLog } from '../../observability/log/logBurst.ts';
import { DefinitionError } from '../../options/definitionError.ts';
import { type ActorWorld, type AnyDefinition, type HearsEntry, type Refusal, refuse } from '../definition/define.ts';
import { UnitStateError } from '../errors.ts';
import type { Engine } from '../machine/engine.ts';
import type { MachineView } from '../machine/view.ts';
import { recordEventSource } from '../messaging/recipient.ts';
import {
  type ActorRuntimeInfo,
  type HandlerBinding,
  handlerBuilder,
  type MessageType,
  type RpcMethod,
  validateBySchema,
} from '../messaging/userVerbs.ts';
import type { RuntimeWorld } from '../runtimeWorld.ts';
import { type AttributionTarget, runAttributedTo } from './attribution.ts';
import type { Scope } from './scope.ts';

type AnyReceiver = (message: BusMessage, snapshot: MachineView) => ReceiverResult;
type AnyRequestHandler = (snapshot: MachineView, request: BusRequest, runtimeInfo: ActorRuntimeInfo) => unknown;
interface AnyEventBasedHandler {
  readonly event: (request: BusRequest) => AnyEventObject;
  readonly reply: (snapshot: MachineView, request: BusRequest) => unknown;
  readonly withinMs: number;
}
type ReceiverResult = AnyEventObject | Refusal | undefined;

/** The parts of a running incarnation. */
export interface SubscriberParts {
  readonly scope: Scope;
  readonly world: ActorWorld & Pick<RuntimeWorld, 'bus' | 'facts' | 'notices' | 'isStopping'>;
  readonly engine: Engine;
}

/** The incarnation that subscribes. */
export interface Subscriber extends AttributionTarget {
  readonly definition: AnyDefinition;
  /** Runs the actor's code, so that an error crashes this incarnation. */
  guard(run: () => void): void;
  /** Accepts an event from a subscription. */
  accept(event: AnyEventObject): void;
  /** Returns how long the machine has been in its current state, in milliseconds. */
  stateMs(): number;
  /** Whether the incarnation has crashed, in which case its latest state may not have been stored. */
  readonly hasCrashed: boolean;
  /** The system's clock, which outlives the incarnation. */
  readonly clock: Clock;
}

/**
 * Repeated rejections with the same reason are logged as one burst, which ends after this long without another one. The
 * period spans several repeats of a periodic message, such as a cluster leader's time beacon.
 */
const rejectionBurstMs = 10_000;

/**
 * How long a running request handler may still reply when the whole system stops. The bus closes after five seconds.
 */
const shutdownGraceMs = 4_500;

const nameOf = (actor: string | { readonly name: string }): string => (typeof actor === 'string' ? actor : actor.name);

/** Returns the prefix of a fact or topic name, which is the name of the actor that publishes it. */
const publisherNameOf = (name: string): string => name.slice(0, name.indexOf('.'));

export class Subscriptions {
  readonly #subscriber: Subscriber;
  readonly #parts: SubscriberParts;
  #rejectionLog: BurstLog | undefined;

  constructor(subscriber: Subscriber, parts: SubscriberParts) {
    this.#subscriber = subscriber;
    this.#parts = parts;
  }

  /** @throws any error thrown by the definition's code; DefinitionError for an unknown topic or verb */
  start(): void {
    const { definition } = this.#subscriber;
    for (const [topic, receiver] of Object.entries(definition.receives?.(this.#parts.world) ?? {})) {
      this.#subscribeToTopic(topic as Topic, receiver as AnyReceiver);
    }
    for (const [verb, requestHandler] of Object.entries(definition.answers?.(this.#parts.world) ?? {})) {
      this.#serveMethod(verb, requestHandler as AnyRequestHandler | AnyEventBasedHandler);
    }
    for (const binding of definition.serves?.(handlerBuilder as never, this.#parts.world) ?? []) this.#serve(binding);
    for (const subscription of definition.hears?.(this.#parts.world) ?? []) this.#subscribeLocally(subscription);
  }

  /** Subscribes to a fact, or to the notices of another actor in the same system. */
  #subscribeLocally(subscription: HearsEntry<AnyEventObject>): void {
    const { scope, world } = this.#parts;
    const source =
      'fact' in subscription ? publisherNameOf(subscription.fact.name) : world.actor(nameOf(subscription.of)).id;
    const deliver = (value: unknown): void => {
      const event = subscription.event(value);
      if (event === undefined) return;
      recordEventSource(event, source);
      this.#subscriber.accept(event);
    };
    const deliverSoon = (value: unknown): void => scope.soon(() => deliver(value));
    const release =
      'fact' in subscription
        ? world.facts.hear(subscription.fact, deliverSoon)
        : world.notices?.hear(source, deliverSoon);
    if (release !== undefined) scope.addCleanup(release);
  }

  /** Sets up one entry of `serves`, which is an application-defined RPC method or message type. */
  #serve(binding: HandlerBinding): void {
    if ('verb' in binding)
      this.#serveMethod(binding.verb.name, binding.answer as AnyRequestHandler | AnyEventBasedHandler, binding.verb);
    else this.#subscribeToMessage(binding.message, binding.event as AnyReceiver);
  }

  #subscribeToMessage(message: MessageType, receiver: AnyReceiver): void {
    const { name, subject, payload: schema } = message;
    const { bus } = this.#parts.world;
    const handler = (busMessage: BusMessage): void => {
      if (!this.#parts.scope.open) return;
      this.#subscriber.guard(() =>
        this.#receive(
          name,
          (rawMessage, snapshot) => {
            const payload = validateBySchema(schema, rawMessage.payload);
            if (isPromiseLike(payload)) throw new TypeError('a message schema must validate synchronously');
            return receiver({ ...rawMessage, payload }, snapshot);
          },
          busMessage,
        ),
      );
    };
    // The message may be broadcast (`hear`) or addressed to this node (`receive`).
    this.#parts.scope.addCleanup(runInEmptyContext(() => bus.hear(name, handler, { subject })));
    this.#parts.scope.addCleanup(runInEmptyContext(() => bus.receive(name, handler)));
  }

  /**
   * Subscribes to a built-in topic. The subscription is made outside this actor's error context, because other actors
   * share the bus's receive loop, and its errors must not crash this one.
   */
  #subscribeToTopic(topic: Topic, receiver: AnyReceiver): void {
    const { bus } = this.#parts.world;
    const spec: TopicSpec | undefined = topics[topic];
    if (spec === undefined)
      throw new DefinitionError(this.#subscriber.definition.name, 'receives', `'${topic}' is not a topic`);
    const handler = (message: BusMessage): void => {
      if (this.#parts.scope.open) this.#subscriber.guard(() => this.#receive(topic, receiver, message));
    };
    // A topic with the mode `say` is broadcast, and any other is addressed to this node.
    const listen = () => (spec.mode === 'say' ? bus.hear(topic, handler) : bus.receive(topic, handler));
    this.#parts.scope.addCleanup(runInEmptyContext(listen));
  }

  /** Lets a receiver map a message to an event for the actor. The receiver may also skip or reject the message. */
  #receive(topic: string, receiver: AnyReceiver, message: BusMessage): void {
    const event = this.#callReceiver(receiver, message);
    if (event === undefined) return;
    if ('type' in event) {
      recordEventSource(event, `${message.from}/${publisherNameOf(topic)}`);
      this.#subscriber.accept(event);
    } else this.#reject(topic, message.from, event.refused);
  }

  /**
   * Passes a message to its receiver. If the receiver throws, the message is rejected, because remote input must not
   * crash an actor.
   */
  #callReceiver(receiver: AnyReceiver, message: BusMessage): ReceiverResult {
    try {
      return receiver(message, this.#parts.engine.view());
    } catch (error) {
      const { topic, from } = message;
      if (error instanceof IsochronError) return refuse(error.code);
      this.#burstLog().warn('receiver_failed', { reason: topic, topic, from, error: errorText(error) });
      return refuse('receiver_failed');
    }
  }

  #reject(topic: string, from: string, reason: string): void {
    this.#parts.world.metrics.count('messages_refused_total', { topic, reason });
    this.#burstLog().warn('message_refused', { topic, from, reason });
  }

  #burstLog(): BurstLog {
    const { clock, log } = this.#parts.world;
    if (this.#rejectionLog === undefined) {
      const rejectionLog = createBurstLog(log, clock, rejectionBurstMs);
      this.#rejectionLog = rejectionLog;
      this.#parts.scope.addCleanup(() => rejectionLog.end());
    }
    return this.#rejectionLog;
  }

  /** Serves an RPC method. If the handler throws, the caller gets an error reply and the actor keeps running. */
  #serveMethod(
    verb: string,
    requestHandler: AnyRequestHandler | AnyEventBasedHandler,
    methodOptions: Partial<RpcMethod> = {},
  ): void {
    const handle = (request: BusRequest): unknown => {
      if (typeof requestHandler !== 'function') return this.#handleViaEvent(verb, requestHandler, request);
      const stateMs = this.#subscriber.stateMs();
      return runAttributedTo(this.#subscriber, () => requestHandler(this.#parts.engine.view(), request, { stateMs }));
    };
    const validateAndHandle = (request: BusRequest): unknown => {
      if (methodOptions.request === undefined) return handle(request);
      const payload = validateBySchema(methodOptions.request, request.payload);
      if (!isPromiseLike(payload)) return handle({ ...request, payload });
      return payload.then((validPayload) => handle({ ...request, payload: validPayload }));
    };
    const handleUntilExit = (request: BusRequest): unknown => {
      const reply = validateAndHandle(request);
      return isPromiseLike(reply) ? this.#rejectOnExit(reply) : reply;
    };
    const { subject, summary } = methodOptions;
    const subscribe = () => this.#parts.world.bus.answer(verb, handleUntilExit, { subject, summary });
    this.#parts.scope.addCleanup(runInEmptyContext(subscribe));
  }

  /**
   * Rejects a pending reply when the actor exits. The exit cancels the actor's timers and effects, so the reply might
   * otherwise never settle.
   */
  #rejectOnExit(reply: PromiseLike<unknown>): Promise<unknown> {
    const { scope, world } = this.#parts;
    const { id, clock } = this.#subscriber;
    return new Promise((resolve, reject) => {
      let timer: Timer | undefined;
      const onExit = (): void => {
        // Reject from a timer even if the delay is 0, so that a reply that is already available, such as one from the
        // final state, wins the race.
        const graceMs = world.isStopping?.() && !this.#subscriber.hasCrashed ? shutdownGraceMs : 0;
        timer = runInEmptyContext(() =>
          clock.after(graceMs, () => reject(new UnitStateError(id, 'exited before it could reply'))),
        );
      };
      scope.addCleanup(onExit);
      void Promise.resolve(reply)
        .then(resolve, reject)
        .then(() => {
          scope.removeCleanup(onExit);
          if (timer !== undefined) clock.cancel(timer);
        });
    });
  }

  /** Sends the request through the mailbox as an event, and waits for a state that provides the reply. */
  async #handleViaEvent(verb: string, requestHandler: AnyEventBasedHandler, request: BusRequest): Promise<unknown> {
    const { scope } = this.#parts;
    const event = runAttributedTo(this.#subscriber, () => requestHandler.event(request));
    // Register the request like an effect, so that the caller gets an error immediately if the incarnation exits.
    const requestController = new AbortController();
    scope.beginEffect(requestController);
    const waitForReply = (signal: AbortSignal) => this.#deliverAndAwaitReply(requestHandler, request, event, signal);
    try {
      const reply = await deadline(scope, requestHandler.withinMs, waitForReply, {
        what: verb,
        signal: requestController.signal,
      });
      if (!this.#subscriber.hasCrashed) return reply;
      throw new UnitStateError(
        this.#subscriber.id,
        'crashed before it could store the state that this reply is based on',
      );
    } catch (error) {
      throw requestController.signal.aborted
        ? new UnitStateError(this.#subscriber.id, 'exited before it could reply')
        : error;
    } finally {
      scope.endEffect(requestController);
    }
  }

  /** Delivers the event, and resolves with the first value other than undefined that the handler's `reply` returns. */
  #deliverAndAwaitReply(
    requestHandler: AnyEventBasedHandler,
    request: BusRequest,
    event: AnyEventObject,
    signal: AbortSignal,
  ): Promise<unknown> {
    const { engine } = this.#parts;
    return new Promise((resolve, reject) => {
      const checkReply = (): void => {
        try {
          const reply = runAttributedTo(this.#subscriber, () => requestHandler.reply(engine.view(), request));
          if (reply === undefined) return;
          resolve(reply);
        } catch (error) {
          reject(error);
        }
        unsubscribe();
      };
      const unsubscribe = engine.onEvent(checkReply);
      signal.addEventListener('abort', unsubscribe, { once: true });
      recordEventSource(event, request.from);
      this.#subscriber.accept(event);
    });
  }
}
