/**
 * The HTTP interface of keyed actors, as a standard fetch handler (`Request` to `Response`) that any framework can
 * mount. It holds no state, so every process can serve every key, and a load balancer needs no sticky sessions.
 */
import type { AnyStateMachine } from 'xstate';
import { errorText, IsochronError } from '../../protocol/errors.ts';
import { creationSchema, eventSchema, subscribeSchema } from '../../protocol/keyed/messages.ts';
import { sharedStreamPath } from '../../protocol/keyed/sharedStream.ts';
import { inParallel } from '../../storage/distributed/readAll.ts';
import type { AnyDefinition } from '../core/definition/define.ts';
import type { RequestOutcome } from '../core/definition/replies.ts';
import { NoStateError } from '../core/errors.ts';
import { withCaller } from '../core/messaging/caller.ts';
import type { KeyedActorTarget } from '../core/messaging/keyedActors.ts';
import { type Schema, validateBySchema } from '../core/messaging/userVerbs.ts';
import { remoteScopeOf } from '../durable/activation/requestScopes.ts';
import {
  checkExternalEvent,
  checkKey,
  parseExternalInput,
  projectOutcomeView,
  toWireOutcome,
} from '../durable/external/externalRequest.ts';
import { projectView } from '../durable/external/projection.ts';
import { createKeyedActor, requestKeyedActor } from '../durable/requests.ts';
import { carrierOfHeaders } from '../observability/traceCarrier.ts';
import { checkOptions } from '../options/check.ts';
import { DefinitionError } from '../options/definitionError.ts';
import { optionTable } from '../options/table.ts';
import type { ActorSystem } from '../system/actorSystem.ts';
import { type Access, type AccessGrant, parseAccessGrant } from './access.ts';
import type { EventStream, Subscription } from './eventStream.ts';
import { parseActorAddress, parseRequestId, readJson, wantsEventStream } from './httpRequest.ts';
import { describeError, errorResponse, httpStatusOf, jsonResponse, streamResponse } from './httpResponse.ts';
import { openStreamsOf, type StreamLimits } from './openStreams.ts';

/** Keyed actor definitions, by the name that they have in URLs. */
export type ExposedActors = Readonly<Record<string, { readonly name: string; readonly machine: AnyStateMachine }>>;

/** The options of `httpHandler`. `Result` is what `authorize` returns, which may include `AccessGrant`. */
export interface HttpHandlerOptions<Name extends string = string, Result = boolean> extends StreamLimits {
  /**
   * Returns `{ caller }` or true to allow an access. Any other result gives 403. Throw an `IsochronError` for another
   * status, such as 401. After a `send` or a `create` is allowed, it is called again with `read`, to decide whether the
   * response includes the state.
   */
  readonly authorize: (access: Access<Name>) => Result | Promise<Result>;
  /**
   * The path that precedes `/<actor>/<key>` in the URLs that the handler receives, such as `/actors`. Other paths get
   * 404. By default, any path is accepted.
   */
  readonly basePath?: string;
  /** The maximum size of an event, in bytes. Default: 65,536. */
  readonly bodyBytesMax?: number;
}

type Options = HttpHandlerOptions<string, unknown>;

const defaultBodyBytesMax = 65_536;
/** The body limit of a subscribe request. It fits the maximum number of subscriptions with the longest keys. */
const subscribeBytesMax = 1_048_576;
/** How many subscriptions of a multiplexed stream are authorised and read concurrently. Each may query a database. */
const subscribeConcurrency = 32;
const notFoundMessage = 'the path must end in /<actor>/<key>, where <actor> is a name that was passed to `httpHandler`';

/**
 * Returns a fetch handler for keyed actors. `POST …/<actor>/<key>` sends an `operable` event, `PUT` creates the actor,
 * and `GET` reads the state or, with `Accept: text/event-stream`, subscribes to it.
 * @throws DefinitionError if an option is invalid, or an actor is not in the system's tree as `keyed(…)`
 */
export const httpHandler = <Actors extends ExposedActors>(
  system: ActorSystem,
  actors: Actors,
  options: HttpHandlerOptions<keyof Actors & string, boolean | AccessGrant>,
): ((request: Request) => Promise<Response>) => {
  const handler = new HttpHandler(system, actors, options as Options);
  return (request) => handler.respond(request);
};

interface RequestTarget {
  readonly request: Request;
  readonly actor: string;
  readonly key: string;
}

class HttpHandler {
  readonly #system: ActorSystem;
  readonly #definitions: ReadonlyMap<string, AnyDefinition>;
  readonly #options: Options;

  constructor(system: ActorSystem, actors: ExposedActors, options: Options) {
    checkOptions('httpHandler', options, optionTable.httpHandler);
    for (const [actor, { name }] of Object.entries(actors))
      if (!system.internals.isKeyed(name))
        throw new DefinitionError(
          'httpHandler',
          actor,
          'is not a keyed actor of this system: add `keyed(…)` to the tree',
        );
    this.#system = system;
    this.#definitions = new Map(Object.entries(actors));
    this.#options = options;
  }

  async respond(request: Request): Promise<Response> {
    try {
      const target = { request, ...parseActorAddress(request, this.#options.basePath) };
      if (request.method === 'POST' && `${target.actor}/${target.key}` === sharedStreamPath)
        return await this.#subscribeToMany(request);
      const definition = this.#requireDefinition(target);
      if (request.method === 'POST') return await this.#send(definition, target);
      if (request.method === 'PUT') return await this.#create(definition, target);
      if (request.method === 'GET') return await this.#read(definition, target);
      throw new IsochronError(
        'METHOD_NOT_ALLOWED',
        405,
        'use GET to read an actor, POST to send it an event, or PUT to create it',
      );
    } catch (error) {
      return errorResponse(this.#describeError(error), this.#system.internals.stopping.aborted);
    }
  }

  /** @throws IsochronError if the actor is not exposed, or the key is invalid */
  #requireDefinition({ actor, key }: RequestTarget): AnyDefinition {
    const definition = this.#definitions.get(actor);
    if (definition === undefined) throw new IsochronError('NOT_FOUND', 404, notFoundMessage);
    checkKey(definition, key);
    return definition;
  }

  async #send(definition: AnyDefinition, target: RequestTarget): Promise<Response> {
    const { request } = target;
    const id = parseRequestId(request);
    const rawEvent = await this.#readBody(request, eventSchema, this.#options.bodyBytesMax ?? defaultBodyBytesMax);
    // Strip any caller identity that the client put into the event, before `authorize` sees it.
    const event = withCaller(rawEvent, undefined);
    const { caller } = await this.#requireAccess({ ...target, action: 'send', event });
    await checkExternalEvent(definition, event);
    return this.#write(definition, target, (actor) => requestKeyedActor(actor, event, { id }, remoteScopeOf(caller)));
  }

  async #create(definition: AnyDefinition, target: RequestTarget): Promise<Response> {
    const body = await this.#readBody(
      target.request,
      creationSchema,
      this.#options.bodyBytesMax ?? defaultBodyBytesMax,
    );
    await this.#requireAccess({ ...target, action: 'create', input: body.input });
    const { actors } = await this.#withActor(definition, target.key, async (actor) => actor);
    const input = await parseExternalInput(actors, body.input);
    return this.#write(definition, target, (actor) => createKeyedActor(actor, input));
  }

  /** Makes an authorised call that may change an actor, and responds with its outcome. */
  async #write(
    definition: AnyDefinition,
    target: RequestTarget,
    call: (actor: KeyedActorTarget) => Promise<RequestOutcome>,
  ): Promise<Response> {
    const { request, key } = target;
    // A caller may be allowed to send but not to read. The response then omits the state.
    const readGrant = await this.#requireAccess({ ...target, action: 'read' }).catch((error: unknown) =>
      error instanceof IsochronError ? undefined : Promise.reject(error),
    );
    const { result, view } = await this.#withActor(definition, key, async (actor) => {
      const result = await this.#withCallerTrace(request, () => call(actor));
      return {
        result,
        view: readGrant && projectOutcomeView(actor, result, this.#system.internals.world.log, readGrant.audience),
      };
    });
    // Clients take any `outcome` as final, so a request that may be retried gets an error instead.
    if (result.reason === 'overflow')
      throw new IsochronError('OVERLOADED', 503, 'too many events are pending, so this one was not sent; retry it');
    const outcome = toWireOutcome(result, view);
    return jsonResponse(httpStatusOf(outcome), outcome);
  }

  async #read(definition: AnyDefinition, target: RequestTarget): Promise<Response> {
    const { request, actor, key } = target;
    const { audience } = await this.#requireAccess({ ...target, action: 'read' });
    if (wantsEventStream(request)) return this.#subscribe(definition, target, audience);
    const view = await this.#withActor(definition, key, async ({ actors, token }) => {
      const storedView = await actors.reading.peek(token);
      return storedView && projectView(actors, storedView, audience);
    });
    if (view === undefined) throw new NoStateError(actor, key);
    return jsonResponse(200, view);
  }

  async #subscribe(definition: AnyDefinition, { request, key }: RequestTarget, audience?: string): Promise<Response> {
    const stream = this.#openStream(request, 1);
    const subscription = { index: undefined, audience, lastId: request.headers.get('last-event-id') ?? undefined };
    try {
      await this.#withActor(definition, key, (actor) => stream.subscribe(actor, subscription));
    } catch (error) {
      stream.end();
      throw error;
    }
    return streamResponse(stream);
  }

  /**
   * Opens one stream for many actors. Every subscription is authorised before the response starts, because a framework
   * may discard its request context at that point.
   */
  async #subscribeToMany(request: Request): Promise<Response> {
    const { subscriptions } = await this.#readBody(request, subscribeSchema, subscribeBytesMax);
    const allowedSubscriptions: (Subscription & { readonly definition: AnyDefinition; readonly key: string })[] = [];
    const deniedSubscriptions: (Subscription & { readonly error: unknown })[] = [];
    await inParallel([...subscriptions.entries()], subscribeConcurrency, async ([index, { actor, key, lastId }]) => {
      try {
        const definition = this.#requireDefinition({ request, actor, key });
        const { caller, audience } = await this.#requireAccess({ request, actor, key, action: 'read' });
        // If `authorize` returned only `true`, the application may rely on middleware that checks the actor's own URL.
        // This request bypassed that URL, so it gets change notifications without the state.
        allowedSubscriptions.push({ index, lastId, audience, definition, key, hidesState: caller === undefined });
      } catch (error) {
        deniedSubscriptions.push({ index, lastId, audience: undefined, error });
      }
    });
    const stream = this.#openStream(request, allowedSubscriptions.length);
    for (const subscription of deniedSubscriptions) stream.reject(subscription, subscription.error);
    // End the stream if every subscription was denied, so that unauthorised callers cannot use up the stream limit.
    if (allowedSubscriptions.length === 0) stream.end();
    void inParallel(allowedSubscriptions, subscribeConcurrency, async (subscription) => {
      try {
        await this.#withActor(subscription.definition, subscription.key, (actor) =>
          stream.subscribe(actor, subscription),
        );
      } catch (error) {
        stream.reject(subscription, error);
      }
    });
    return streamResponse(stream);
  }

  #openStream({ signal }: Request, subscriptions: number): EventStream {
    if (this.#system.internals.stopping.aborted) throw unavailableError();
    const request = { subscriptions, signal, describeError: this.#describeError };
    return openStreamsOf(this.#system).open(request, this.#options);
  }

  async #readBody<T>(request: Request, schema: Schema<unknown, T>, bytesMax: number): Promise<T> {
    return validateBySchema(schema, await readJson(request, bytesMax, this.#system.internals.world.clock));
  }

  /** Continues the caller's trace, unless the server's own instrumentation has already started a span. */
  #withCallerTrace<T>({ headers }: Request, run: () => T): T {
    const { tracing } = this.#system.internals.world;
    if (tracing === undefined || tracing.traceparent() !== undefined) return run();
    return tracing.within(carrierOfHeaders(headers), run);
  }

  async #requireAccess(access: Access): Promise<Partial<AccessGrant>> {
    return parseAccessGrant(await this.#options.authorize(access), access);
  }

  /**
   * Runs an operation on a keyed actor, and reports any failure as 503, which hides internals and makes the client
   * retry. Clients take every other error status to mean that their event was not sent.
   */
  async #withActor<T>(
    definition: AnyDefinition,
    key: string,
    call: (actor: KeyedActorTarget) => Promise<T>,
  ): Promise<T> {
    const { resolveKeyed, stopping } = this.#system.internals;
    try {
      return await call(resolveKeyed(definition, key));
    } catch (error) {
      if (error instanceof IsochronError && error.code === 'REPLY_EXPIRED') throw error;
      if (!stopping.aborted) this.#logFailure(error);
      throw unavailableError();
    }
  }

  readonly #describeError = (error: unknown): ReturnType<typeof describeError> => {
    // A 500 response hides its cause from the caller, so the log must have it.
    if (!(error instanceof IsochronError)) this.#logFailure(error);
    return describeError(error);
  };

  #logFailure(error: unknown): void {
    this.#system.internals.world.log.error('http_request_failed', { error: errorText(error) });
  }
}

const unavailableError = (): IsochronError =>
  new IsochronError('UNAVAILABLE', 503, 'this process cannot reach the actor at the moment; retry the request');
