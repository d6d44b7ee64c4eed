/**
 * The server side of request/reply. Each node is one NATS service (ADR-32) that validates requests against their verb's
 * schema and sends one reply to each. Replies are sent only to inboxes. Otherwise a requester could use the reply
 * subject to make this node publish on a subject that the requester has no permission for.
 *
 * A *verb* is an RPC method. A request to `any` goes to one ready validator, and a *hedge* is a copy of such a request
 * that the caller sends to a specific validator when the reply is late (hedgedRequests.ts).
 */

import type { z } from 'zod';
import type { RpcMethodSpec, RpcMethodTable } from '../protocol/declaration.ts';
import { IsochronError } from '../protocol/errors.ts';
import { ownValue } from '../protocol/ownValue.ts';
import type { Clock } from '../timing/clock.ts';
import { isPromiseLike } from '../timing/promises.ts';
import type {
  AnswerOptions,
  BusRefusal,
  Format,
  Frame,
  FrameHandler,
  HeaderList,
  RequestHandler,
  Transport,
  Unsubscribe,
} from './bus.ts';
import {
  buildHeaders,
  checkSize,
  contentTypeOf,
  decodeFrame,
  decodeFrameExactly,
  encodePayload,
  frameFormat,
  traceparentOf,
  unsupportedFormatError,
} from './codec.ts';
import {
  createEndpoint,
  discoveryPrefix,
  discoveryReply,
  type Endpoint,
  parseDiscoveryKind,
  type RequestRoute,
  type ServiceIdentity,
  validatorQueueGroup,
} from './discovery.ts';
import { BadRequestError, errorReply, UnknownVerbError } from './errors.ts';
import { parseTimeoutHeader } from './failoverRequests.ts';
import { isHedge, originalReplySubject } from './hedgedRequests.ts';
import { misdirectionAdvice, type Receiver } from './misdirected.ts';
import {
  applicationMethodPrefix,
  checkDottedName,
  createAnonymousSenderReader,
  createSenderReader,
  type SenderReader,
  type Subjects,
} from './subjects.ts';

/**
 * Maximum number of requests in progress. A higher limit would only waste memory, because callers time out within
 * seconds. Built-in and application-defined verbs are counted separately, so that an application's hanging handlers
 * cannot block keys, tokens or the command that would restart them.
 */
export const requestsInFlightMax = 1_024;
const nsPerMs = 1_000_000;

type MethodKind = 'builtIn' | 'application';

interface ServedMethod extends Readonly<Record<RequestRoute, Endpoint | undefined>> {
  readonly verb: string;
  /**
   * The declaration of a built-in RPC method. Undefined for an application's method, which validates its own requests.
   */
  readonly spec: RpcMethodSpec | undefined;
  readonly handler: RequestHandler;
  readonly decode: typeof decodeFrame;
}

/** The information needed to reply to a request, even an invalid one. */
interface ReplyContext {
  readonly subject: string;
  readonly reply: string;
  /** The reply's format. It is JSON if the request's format is unknown. */
  format: Format;
  /** Whether the request had a content type, in which case the reply has one too. */
  readonly hasContentType: boolean;
  readonly traceparent: string | undefined;
  /** The endpoint whose statistics count this request. Undefined if the verb is not served on this route. */
  readonly endpoint: Endpoint | undefined;
  /** The arrival time, on the monotonic clock. */
  readonly startedMs: number;
}

interface ResponderOptions {
  readonly transport: Transport;
  /** Subscribes through the inbound queue. */
  readonly subscribe: (subject: string, queue: string | undefined, handler: FrameHandler) => Unsubscribe;
  readonly subjects: Subjects;
  readonly clock: Clock;
  readonly verbs: RpcMethodTable;
  readonly service: ServiceIdentity;
  readonly receiver: Receiver;
  /** Whether this node serves requests to `any` when it is ready. */
  readonly canServeAny: boolean;
  readonly reportFailure: (refusal: BusRefusal) => void;
}

export class Responder {
  readonly #options: ResponderOptions;
  readonly #servedMethods = new Map<string, ServedMethod>();
  /** Whether this node has registered as a NATS service, which it does when its first request handler is added. */
  #isServiceRegistered = false;
  /** Leaves the queue group for requests to `any`. Undefined while this node is not in that group. */
  #leaveQueueGroup: Unsubscribe | undefined;
  /** If set, only these RPC methods are served. */
  #allowedMethods: ReadonlySet<string> | undefined;
  readonly #inFlight: Record<MethodKind, number> = { builtIn: 0, application: 0 };
  /** The reply subjects of requests in progress, used to recognise and drop their hedged duplicates. */
  readonly #inFlightReplySubjects = new Set<string>();
  #idleWaiters: (() => void)[] = [];

  constructor(options: ResponderOptions) {
    this.#options = options;
  }

  answer(verb: string, handler: RequestHandler, customSubject?: AnswerOptions): Unsubscribe {
    const { verbs, subjects, canServeAny, subscribe } = this.#options;
    const spec = Object.hasOwn(verbs, verb) ? verbs[verb] : undefined;
    if (spec === undefined && (customSubject === undefined || hasBuiltInPrefix(verbs, verb)))
      throw new UnknownVerbError(verb);
    if (this.#servedMethods.has(verb))
      throw new IsochronError('VERB_TAKEN', 409, `${verb} already has a handler`, { details: { verb } });
    checkDottedName('verb', verb);
    const endpointFor = (route: RequestRoute): Endpoint => createEndpoint(route, subjects, verb, customSubject);
    const customEndpoint = customSubject?.subject === undefined ? undefined : endpointFor('custom');
    const isLoadBalanced = spec?.any ?? verb.startsWith(applicationMethodPrefix);
    const any = isLoadBalanced && canServeAny ? endpointFor('any') : undefined;
    const decode = spec !== undefined || customSubject?.rejectsRoundedIntegers ? decodeFrameExactly : decodeFrame;
    const direct = endpointFor('direct');
    this.#servedMethods.set(verb, { verb, spec, handler, decode, direct, any, custom: customEndpoint });
    this.#startService();
    const unsubscribe =
      customEndpoint &&
      subscribe(customEndpoint.subject, validatorQueueGroup, (frame) =>
        this.#onRequest(frame, createAnonymousSenderReader(verb), 'custom'),
      );
    return () => {
      unsubscribe?.();
      this.#servedMethods.delete(verb);
    };
  }

  /**
   * Passes a local request directly to its handler.
   * @throws the errors of `BusCore.askOwnNode`
   */
  async askOwnNode(from: string, verb: string, request: unknown, timeoutMs?: number): Promise<unknown> {
    const servedMethod = this.#servedMethods.get(verb);
    if (servedMethod === undefined) throw new UnknownVerbError(verb);
    const payload = checkRequest(servedMethod.spec, request);
    const any = servedMethod.spec?.any ? { any: true as const } : undefined;
    return servedMethod.handler({
      from,
      verb,
      payload,
      format: 'json',
      ...any,
      ...(timeoutMs === undefined ? undefined : { timeoutMs }),
    });
  }

  setReady(ready: boolean): void {
    const { canServeAny, subscribe, subjects } = this.#options;
    if (!ready) {
      this.#leaveQueueGroup?.();
      this.#leaveQueueGroup = undefined;
    } else if (canServeAny && this.#leaveQueueGroup === undefined) {
      const readSender = createSenderReader(subjects.anyRequestPrefix.length);
      this.#leaveQueueGroup = subscribe(`${subjects.anyRequestPrefix}>`, validatorQueueGroup, (frame) =>
        this.#onRequest(frame, readSender, 'any'),
      );
    }
  }

  answerOnly(verbs: readonly string[] | undefined): void {
    this.#allowedMethods = verbs && new Set(verbs);
  }

  /** Resolves when all requests in progress have been replied to. */
  whenIdle(): Promise<void> {
    if (this.#isIdle()) return Promise.resolve();
    return new Promise((resolve) => this.#idleWaiters.push(resolve));
  }

  #isIdle(): boolean {
    return this.#inFlight.builtIn === 0 && this.#inFlight.application === 0;
  }

  /** Subscribes to direct requests and to service discovery. Only the first call has an effect. */
  #startService(): void {
    if (this.#isServiceRegistered) return;
    this.#isServiceRegistered = true;
    const { subscribe, subjects } = this.#options;
    const readSender = createSenderReader(subjects.requestPrefix.length);
    subscribe(`${subjects.requestPrefix}>`, undefined, (frame) => this.#onRequest(frame, readSender, 'direct'));
    subscribe(`${discoveryPrefix}>`, undefined, (frame) => this.#onDiscovery(frame));
  }

  #onRequest(frame: Frame, readSender: SenderReader, route: RequestRoute): void {
    const { headers, subject } = frame;
    const reply = this.#replySubjectOf(frame);
    if (reply === undefined) return;
    const sender = readSender(subject);
    if (sender === undefined) {
      this.#options.reportFailure({ reason: 'badName', subject });
      return;
    }
    const { from, topic: verb } = sender;
    if (this.#allowedMethods?.has(verb) === false) return;
    // Drop a hedge of a request that is already running here, because the caller needs only one reply.
    if (isHedge(headers) && this.#inFlightReplySubjects.has(originalReplySubject(reply))) return;
    const contentType = contentTypeOf(headers);
    const servedMethod = this.#servedMethods.get(verb);
    const context: ReplyContext = {
      subject,
      reply,
      format: 'json',
      hasContentType: contentType !== undefined && contentType !== '',
      traceparent: traceparentOf(headers),
      endpoint: servedMethod?.[route],
      startedMs: this.#options.clock.elapsed(),
    };
    try {
      context.format = requestFormat(frame, contentType);
      if (servedMethod === undefined || context.endpoint === undefined) throw this.#notServedError(verb, route);
      context.endpoint.stats.requests++;
      if (isHedge(headers) && this.#leaveQueueGroup === undefined) throw notReadyError();
      this.#invoke(servedMethod, context, from, frame);
    } catch (error) {
      this.#replyWithError(context, error);
    }
  }

  #notServedError(verb: string, route: RequestRoute): UnknownVerbError {
    const spec = ownValue(this.#options.verbs, verb);
    return new UnknownVerbError(verb, spec && misdirectionAdvice(spec, route, this.#options.receiver));
  }

  #invoke(servedMethod: ServedMethod, context: ReplyContext, from: string, frame: Frame): void {
    const { endpoint, format, traceparent } = context;
    const payload = checkRequest(servedMethod.spec, servedMethod.decode(frame, format));
    const kind = servedMethod.spec === undefined ? 'application' : 'builtIn';
    if (this.#inFlight[kind] >= requestsInFlightMax) throw busyError();
    const timeoutMs = parseTimeoutHeader(frame.headers);
    const result = servedMethod.handler({
      from,
      verb: servedMethod.verb,
      payload,
      format,
      ...(traceparent === undefined ? undefined : { traceparent }),
      ...(endpoint === servedMethod.any || isHedge(frame.headers) ? { any: true } : undefined),
      ...(timeoutMs === undefined ? undefined : { timeoutMs }),
    });
    if (!isPromiseLike(result)) {
      this.#replyWithResult(context, result);
      return;
    }
    this.#inFlight[kind]++;
    if (servedMethod.any !== undefined) this.#inFlightReplySubjects.add(originalReplySubject(context.reply));
    result.then(
      (value) => this.#finish(kind, context, () => this.#replyWithResult(context, value)),
      (error) => this.#finish(kind, context, () => this.#replyWithError(context, error)),
    );
  }

  #finish(kind: MethodKind, context: ReplyContext, reply: () => void): void {
    this.#inFlightReplySubjects.delete(originalReplySubject(context.reply));
    this.#inFlight[kind]--;
    reply();
    if (!this.#isIdle()) return;
    for (const resolve of this.#idleWaiters.splice(0)) resolve();
  }

  #replyWithResult(context: ReplyContext, value: unknown): void {
    try {
      this.#reply(context, value ?? {});
      this.#recordProcessingTime(context);
    } catch (error) {
      this.#replyWithError(context, error);
    }
  }

  #recordProcessingTime({ endpoint, startedMs }: ReplyContext): void {
    if (endpoint !== undefined) endpoint.stats.processingNs += (this.#options.clock.elapsed() - startedMs) * nsPerMs;
  }

  #replyWithError(context: ReplyContext, error: unknown): void {
    const { body, headers } = errorReply(error);
    if (context.endpoint !== undefined) {
      context.endpoint.stats.errors++;
      context.endpoint.stats.lastError = `${body.error.code}: ${body.error.message}`;
      this.#recordProcessingTime(context);
    }
    if (!(error instanceof IsochronError)) {
      this.#options.reportFailure({ reason: 'handlerFailed', subject: context.subject, error });
    }
    try {
      this.#reply(context, body, headers);
    } catch (cause) {
      this.#options.reportFailure({ reason: 'replyFailed', subject: context.subject, error: cause });
    }
  }

  #reply(
    { reply, subject, format, hasContentType, traceparent }: ReplyContext,
    value: unknown,
    extraHeaders: HeaderList = [],
  ): void {
    const { transport, reportFailure } = this.#options;
    const encoded = encodePayload(value, format === 'cbor' ? 'cbor' : 'json');
    const standardHeaders = buildHeaders(
      encoded.contentType ?? (hasContentType ? 'application/json' : undefined),
      traceparent,
    );
    const headers = extraHeaders.length === 0 ? standardHeaders : [...extraHeaders, ...(standardHeaders ?? [])];
    checkSize(transport, subject, encoded.data, headers);
    if (transport.connected) transport.publish(reply, encoded.data, headers, undefined);
    else reportFailure({ reason: 'replyFailed', subject });
  }

  /** Returns the reply subject, or undefined if it is missing or is not an inbox. */
  #replySubjectOf({ subject, reply }: Frame): string | undefined {
    if (reply !== undefined && this.#options.subjects.isInbox(reply)) return reply;
    this.#options.reportFailure({ reason: 'badReplySubject', subject });
    return undefined;
  }

  #onDiscovery(frame: Frame): void {
    const { service, transport } = this.#options;
    const kind = parseDiscoveryKind(frame.subject, service.id);
    if (kind === undefined || !transport.connected || this.#allowedMethods !== undefined) return;
    const reply = this.#replySubjectOf(frame);
    if (reply === undefined) return;
    const text = JSON.stringify(discoveryReply(kind, service, this.#endpoints()));
    transport.publish(reply, text, undefined, undefined);
  }

  #endpoints(): readonly Endpoint[] {
    const servedMethods = [...this.#servedMethods.values()];
    const queueGroupEndpoints = this.#leaveQueueGroup === undefined ? [] : servedMethods.map(({ any }) => any);
    return [...servedMethods.flatMap(({ direct, custom }) => [direct, custom]), ...queueGroupEndpoints].filter(
      (endpoint) => endpoint !== undefined,
    );
  }
}

/** The error for a hedged request that this validator cannot serve, for example because it is not synchronised yet. */
const notReadyError = (): IsochronError =>
  new IsochronError('NOT_READY', 503, 'this validator is not ready to serve requests; try another validator');

const busyError = (): IsochronError =>
  new IsochronError('BUSY', 503, `more than ${requestsInFlightMax} requests in flight`, {
    details: { limit: requestsInFlightMax },
  });

/** Returns a request's format. TLV is rejected, because it is allowed only for radio messages. */
const requestFormat = (frame: Frame, contentType: string | undefined): Format => {
  const format = frameFormat(frame, contentType);
  if (format === 'tlv') throw unsupportedFormatError(contentType ?? 'TLV');
  return format;
};

/**
 * Returns whether a built-in RPC method has the same prefix, such as `epoch.`. If so, an unknown name is probably a
 * typo rather than an application-defined method.
 */
const hasBuiltInPrefix = (verbs: RpcMethodTable, verb: string): boolean => {
  const methodPrefix = verb.slice(0, verb.indexOf('.') + 1);
  return Object.keys(verbs).some((builtInMethod) => builtInMethod.startsWith(methodPrefix));
};

const checkRequest = (spec: RpcMethodSpec | undefined, payload: unknown): unknown => {
  if (spec === undefined) return payload;
  const parseResult = spec.request.safeParse(payload);
  if (parseResult.success) return parseResult.data;
  const issue = parseResult.error.issues[0];
  const message = isUnsafeInteger(issue, payload)
    ? 'an integer beyond ±(2^53 - 1), which a JavaScript number cannot represent exactly'
    : issue?.message;
  throw new BadRequestError(issue?.path.join('.') || '(root)', message ?? 'invalid', parseResult.error);
};

/**
 * Detects a bigint where a number was expected. CBOR decodes an integer to a bigint only if it is not a safe integer.
 */
const isUnsafeInteger = (issue: z.core.$ZodIssue | undefined, payload: unknown): boolean => {
  if (issue?.code !== 'invalid_type' || issue.expected !== 'number') return false;
  const readField = (parent: unknown, key: PropertyKey): unknown =>
    (parent as Readonly<Record<PropertyKey, unknown>>)[key];
  return typeof issue.path.reduce(readField, payload) === 'bigint';
};
