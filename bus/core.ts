/**
 * Implements the message bus on top of any `Transport`. The NATS and in-memory buses are this class with different
 * transports.
 *
 * The methods come in pairs: `say` and `hear` for broadcasts, `tell` and `receive` for messages to one node, `ask` and
 * `answer` for RPC methods (verbs), and `live` and `watch` for inspecting actors. The address `any` stands for any
 * ready validator, which is a node that can become the cluster's leader.
 */
import type { RpcMethodTable } from '../protocol/declaration.ts';
import { libraryMethods } from '../protocol/libraryMethods.ts';
import type { Role } from '../protocol/roles.ts';
import type { Clock } from '../timing/clock.ts';
import { settlesWithin } from '../timing/waiting.ts';
import type {
  AnswerOptions,
  AskOptions,
  Bus,
  BusMessage,
  BusMetrics,
  BusRandom,
  BusRefusal,
  BusStatus,
  CustomSubject,
  Frame,
  FrameHandler,
  HeaderList,
  MessageHandler,
  RequestHandler,
  SendOptions,
  Transport,
  Unsubscribe,
} from './bus.ts';
import {
  buildHeaders,
  checkSize,
  contentTypeOf,
  decodeFrame,
  encodePayload,
  frameFormat,
  traceparentOf,
} from './codec.ts';
import { InboundQueue } from './inbound.ts';
import { Requester, randomSubjectToken } from './requester.ts';
import { Responder } from './responder.ts';
import {
  actorPathToSubject,
  checkCustomSubject,
  createAnonymousSenderReader,
  createSenderReader,
  type SenderReader,
  type Subjects,
  subjectsOf,
} from './subjects.ts';

/**
 * The default size of the inbound queue. It holds several seconds of work, after which messages are too stale to be
 * useful.
 */
const defaultInboundQueueSize = 65_536;
/** How long `drain` waits for request handlers that are still running. */
const drainTimeoutMs = 5_000;
const serviceIdLength = 22;

/** The options that are common to all transports. */
export interface BusOptions {
  readonly cluster: string;
  readonly node: string;
  /**
   * The node's cluster role, or undefined for a standalone application. Validators and standalone applications serve
   * load-balanced requests (address `any`).
   */
  readonly role?: Role;
  readonly clock: Clock;
  readonly random: BusRandom;
  readonly metrics?: BusMetrics;
  /** Called for each message that was not sent or not delivered. It is always counted in `bus_refused_total` too. */
  readonly onRefused?: (refusal: BusRefusal) => void;
  /** The version (SemVer) and description for service discovery (NATS ADR-32). */
  readonly service?: { readonly version: string; readonly description?: string };
  /**
   * Maximum number of received messages queued while the event loop is busy. Further messages are dropped.
   * Default: 65,536.
   */
  readonly pendingMax?: number;
  /** The prefix of reply subjects. Default: `_INBOX`. */
  readonly inboxPrefix?: string;
  /**
   * The built-in RPC methods, whose requests the bus validates, load-balances and retries. A bus of a cluster needs the
   * table in protocol/verbs.ts. Default: the methods of a standalone application.
   */
  readonly verbs?: RpcMethodTable;
  /**
   * The validators to try by name when a request to `any` gets no prompt reply. By default, the request is retried on
   * `any`.
   */
  readonly validators?: readonly string[];
}

interface SharedSubscription {
  readonly handlers: Set<MessageHandler>;
  readonly unsubscribe: Unsubscribe;
}

export class BusCore implements Bus {
  readonly node: string;
  readonly cluster: string;
  readonly #transport: Transport;
  readonly #subjects: Subjects;
  readonly #options: BusOptions;
  readonly #requester: Requester;
  readonly #responder: Responder;
  readonly #inboundQueue: InboundQueue;
  readonly #offlineBuffer = new OfflineBuffer();
  readonly #statusListeners = new Set<(status: BusStatus) => void>();
  readonly #subscriptions = new Map<string, SharedSubscription>();
  #drainPromise: Promise<void> | undefined;
  #isSendingSuppressed = false;

  constructor(transport: Transport, options: BusOptions) {
    this.node = options.node;
    this.cluster = options.cluster;
    this.#transport = transport;
    this.#options = options;
    this.#subjects = subjectsOf(options.cluster, options.node, options.inboxPrefix);
    const commonOptions = { transport, subjects: this.#subjects, clock: options.clock };
    this.#inboundQueue = new InboundQueue({
      clock: options.clock,
      pendingMax: options.pendingMax ?? defaultInboundQueueSize,
      onOverflow: (pending) => this.#emitStatus({ type: 'slowConsumer', pending }),
      onDropped: ({ subject }) => this.#reportFailure({ reason: 'slowConsumer', subject }),
    });
    const verbs = options.verbs ?? libraryMethods;
    this.#requester = new Requester({
      ...commonOptions,
      random: options.random,
      verbs,
      validators: options.validators ?? [],
    });
    this.#responder = new Responder({
      ...commonOptions,
      subscribe: (subject, queue, handler) => this.#subscribe(subject, queue, handler),
      verbs,
      canServeAny: options.role === undefined || options.role === 'validator',
      service: serviceIdentity(options),
      receiver: { node: options.node, role: options.role },
      reportFailure: (refusal) => this.#reportFailure(refusal),
    });
    transport.onStatus((status) => this.#onStatus(status));
  }

  status(): BusStatus {
    return this.#transport.status();
  }

  onStatus(listener: (status: BusStatus) => void): Unsubscribe {
    this.#statusListeners.add(listener);
    return () => void this.#statusListeners.delete(listener);
  }

  say(topic: string, payload: unknown, options?: SendOptions): void {
    const { subject } = options ?? {};
    this.#send(subject === undefined ? this.#subjects.say(topic) : checkCustomSubject(subject), payload, options);
  }

  tell(to: string, topic: string, payload: unknown, options?: SendOptions): void {
    this.#send(this.#subjects.tell(to, topic), payload, options);
  }

  ask(to: string, verb: string, request?: unknown, options?: AskOptions): Promise<unknown> {
    return this.#requester.ask(to, verb, request, options);
  }

  hear(topic: string, handler: MessageHandler, { subject }: CustomSubject = {}): Unsubscribe {
    // A custom subject does not contain the topic, and several topics may share it, so each handler fills in its own
    // topic.
    if (subject !== undefined)
      return this.#listen(checkCustomSubject(subject), createAnonymousSenderReader(''), (message) =>
        handler({ ...message, topic }),
      );
    return this.#listen(
      this.#subjects.broadcastPattern(topic),
      createSenderReader(`${this.#subjects.prefix}say.`.length),
      handler,
    );
  }

  receive(topic: string, handler: MessageHandler): Unsubscribe {
    return this.#listen(
      this.#subjects.unicastPattern(topic),
      createSenderReader(this.#subjects.unicastPrefix.length),
      handler,
    );
  }

  answer(verb: string, handler: RequestHandler, customSubject?: AnswerOptions): Unsubscribe {
    return this.#responder.answer(verb, handler, customSubject);
  }

  /**
   * Calls a local handler directly, as if the request had been sent to `any`. The server is bypassed, because it never
   * delivers a node's own requests back to that node.
   * @throws UnknownVerbError if no actor currently serves the verb; BadRequestError; the handler's errors
   */
  askOwnNode(verb: string, request: unknown, timeoutMs?: number): Promise<unknown> {
    return this.#responder.askOwnNode(this.node, verb, request, timeoutMs);
  }

  setReady(ready: boolean): void {
    this.#responder.setReady(ready);
  }

  answerOnly(verbs: readonly string[] | undefined): void {
    this.#isSendingSuppressed = verbs !== undefined;
    this.#responder.answerOnly(verbs);
  }

  live(actor: string, envelope: unknown): void {
    this.#send(this.#subjects.live + actorPathToSubject(actor), envelope, undefined);
  }

  watch(node: string, actor: string, handler: (actor: string, envelope: unknown) => void): Unsubscribe {
    const root = this.#subjects.inspectionPrefixOf(node);
    const subject = root + (actor === '*' ? '>' : actorPathToSubject(actor));
    return this.#subscribe(subject, undefined, (frame) => {
      const message = this.#decode(frame, 'live', node);
      const path = frame.subject.slice(root.length).replaceAll('.', '/');
      if (message !== undefined) this.#callHandler(({ payload }) => handler(path, payload), message, frame.subject);
    });
  }

  flush(): Promise<void> {
    return this.#transport.flush();
  }

  drain(): Promise<void> {
    this.#drainPromise ??= this.#drain();
    return this.#drainPromise;
  }

  #send(subject: string, payload: unknown, options: SendOptions | undefined): void {
    if (this.#isSendingSuppressed) return;
    const { data, contentType } = encodePayload(payload, options?.format);
    const headers = buildHeaders(contentType, options?.traceparent);
    checkSize(this.#transport, subject, data, headers);
    if (this.#transport.connected) this.#transport.publish(subject, data, headers, undefined);
    else if (this.#drainPromise !== undefined) this.#reportFailure({ reason: 'closed', subject });
    else if (options?.offline !== 'keep') this.#reportFailure({ reason: 'offline', subject });
    else if (!this.#offlineBuffer.add(subject, data, headers)) this.#reportFailure({ reason: 'outboxFull', subject });
  }

  /** Shares one subscription among all handlers of a subject, so that each message is decoded once. */
  #listen(subject: string, readSender: SenderReader, handler: MessageHandler): Unsubscribe {
    const subscription = this.#subscriptions.get(subject) ?? this.#openSubscription(subject, readSender);
    // Wrap the handler in a new function, so that registering the same handler twice creates two independent entries.
    const wrappedHandler: MessageHandler = (message) => handler(message);
    subscription.handlers.add(wrappedHandler);
    return () => {
      if (!subscription.handlers.delete(wrappedHandler) || subscription.handlers.size > 0) return;
      this.#subscriptions.delete(subject);
      subscription.unsubscribe();
    };
  }

  #openSubscription(subject: string, readSender: SenderReader): SharedSubscription {
    const handlers = new Set<MessageHandler>();
    const onFrame = (frame: Frame) => this.#onMessage(frame, readSender, handlers);
    const subscription = { handlers, unsubscribe: this.#subscribe(subject, undefined, onFrame) };
    this.#subscriptions.set(subject, subscription);
    return subscription;
  }

  #subscribe(subject: string, queue: string | undefined, handler: FrameHandler): Unsubscribe {
    return this.#transport.subscribe(subject, queue, (frame) => this.#inboundQueue.push(handler, frame));
  }

  #onMessage(frame: Frame, readSender: SenderReader, handlers: ReadonlySet<MessageHandler>): void {
    const sender = readSender(frame.subject);
    if (sender === undefined) {
      this.#reportFailure({ reason: 'badName', subject: frame.subject });
      return;
    }
    const message = this.#decode(frame, sender.topic, sender.from);
    if (message === undefined) return;
    for (const handler of handlers) this.#callHandler(handler, message, frame.subject);
  }

  /** Calls a handler and catches its errors, so that one failing handler cannot stop delivery to the others. */
  #callHandler(handler: MessageHandler, message: BusMessage, subject: string): void {
    try {
      handler(message);
    } catch (error) {
      this.#reportFailure({ reason: 'handlerFailed', subject, error });
    }
  }

  #decode(frame: Frame, topic: string, from: string): BusMessage | undefined {
    const { subject, headers } = frame;
    try {
      const format = frameFormat(frame, headers === undefined ? undefined : contentTypeOf(headers));
      const message = { from, topic, payload: decodeFrame(frame, format), format };
      const traceparent = headers === undefined ? undefined : traceparentOf(headers);
      return traceparent === undefined ? message : { ...message, traceparent };
    } catch (error) {
      this.#reportFailure({ reason: 'malformed', subject, error });
      return undefined;
    }
  }

  #reportFailure(refusal: BusRefusal): void {
    this.#options.metrics?.count('bus_refused_total', { reason: refusal.reason });
    this.#options.onRefused?.(refusal);
  }

  #onStatus(status: BusStatus): void {
    if (status.type === 'connected') {
      for (const { subject, data, headers } of this.#offlineBuffer.take())
        this.#transport.publish(subject, data, headers, undefined);
    } else if (status.type === 'reconnecting') this.#requester.failAll('the connection to the NATS server was lost');
    else if (status.type === 'closed') this.#requester.close();
    else if (status.type === 'denied' && status.operation === 'publish') this.#requester.failDenied(status.subject);
    this.#emitStatus(status);
  }

  #emitStatus(status: BusStatus): void {
    for (const listener of [...this.#statusListeners]) listener(status);
  }

  async #drain(): Promise<void> {
    await this.#transport.stopReceiving();
    const allHandled = this.#inboundQueue.whenIdle().then(() => this.#responder.whenIdle());
    await settlesWithin(this.#options.clock, drainTimeoutMs, allHandled);
    this.#inboundQueue.close();
    this.#requester.close();
    await this.#transport.close();
  }
}

const serviceIdentity = ({ cluster, node, role, clock, random, service }: BusOptions) => ({
  id: randomSubjectToken(random, serviceIdLength),
  version: service?.version ?? '0.0.0',
  description: service?.description ?? 'A node of an Isochron cluster.',
  // An application has no role, but must advertise `validator`, because discovery in version 0.10 filters on it.
  metadata: { cluster, node, role: role ?? 'validator' },
  started: new Date(clock.now()).toISOString(),
});

// ── Buffering while disconnected ────────────────────────────────────────────

/** Maximum number of buffered messages. */
export const offlineMessagesMax = 1_024;
/** Maximum total size of the buffered messages, in characters or bytes. */
const offlineBytesMax = 4 * 1024 * 1024;

interface BufferedMessage {
  readonly subject: string;
  readonly data: string | Uint8Array;
  readonly headers: HeaderList | undefined;
}

/** Buffers messages sent with `offline: 'keep'`, such as membership changes, until the connection is back. */
class OfflineBuffer {
  #messages: BufferedMessage[] = [];
  #bytes = 0;

  /** Returns false if the buffer is full. Dropping the newest message keeps the others in order and without gaps. */
  add(subject: string, data: string | Uint8Array, headers: HeaderList | undefined): boolean {
    if (this.#messages.length >= offlineMessagesMax || this.#bytes + data.length > offlineBytesMax) return false;
    // Copy the data, because the caller may reuse its buffer before the connection is back.
    this.#messages.push({ subject, data: typeof data === 'string' ? data : new Uint8Array(data), headers });
    this.#bytes += data.length;
    return true;
  }

  /** Empties the buffer and returns its messages, oldest first. */
  take(): readonly BufferedMessage[] {
    const messages = this.#messages;
    this.#messages = [];
    this.#bytes = 0;
    return messages;
  }
}
