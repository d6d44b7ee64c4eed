/**
 * The HTTP interface of keyed actors, as a standard fetch handler (`Request` to `Response`) that any framework can
 * mount. It holds no state, so every process can serve every key, and a load balancer needs no sticky sessions.
 */
import { setMaxListeners } from 'node:events';
import type { AnyEventObject, AnyStateMachine } from 'xstate';
import { errorReply } from '../../bus/errors.ts';
import { errorText, IsochronError } from '../../protocol/errors.ts';
import type { WireOutcome } from '../../protocol/keyed/messages.ts';
import type { AnyDefinition } from '../core/define.ts';
import { DefinitionError, NoStateError } from '../core/errors.ts';
import { checkOptions } from '../options/check.ts';
import { optionTable } from '../options/table.ts';
import type { ActorSystem } from '../system/createSystem.ts';
import { openEventStream } from './eventStream.ts';
import { checkExternalEvent, checkKey, toWireOutcome } from './externalRequest.ts';
import { parseActorAddress, readEvent, requestIdOf } from './httpRequest.ts';
import { toWireView } from './json.ts';

/** Keyed actor definitions, by the name that they have in URLs. */
export type ExposedActors = Readonly<Record<string, { readonly name: string; readonly machine: AnyStateMachine }>>;

/** What a caller wants to do. Subscribing counts as `read`. The `event` has not been validated yet. */
export type Access<Name extends string = string> = {
  readonly request: Request;
  readonly actor: Name;
  readonly key: string;
} & (
  | { readonly action: 'read'; readonly event?: undefined }
  | { readonly action: 'send'; readonly event: AnyEventObject }
);

/** The options of `httpHandler`. */
export interface HttpHandlerOptions<Name extends string = string> {
  /**
   * Returns true to allow an access. Any other result gives 403. Throw an `IsochronError` for another status, such as
   * 401. After a `send` is allowed, it is called again with `read`, to decide whether the response includes the state.
   */
  readonly authorize: (access: Access<Name>) => boolean | Promise<boolean>;
  /** The maximum size of a request body, in bytes. Default: 65,536. */
  readonly bodyBytesMax?: number;
}

const defaultBodyBytesMax = 65_536;
const notFoundMessage = 'the path must end in /<actor>/<key>, where <actor> is a name that was passed to `httpHandler`';

/**
 * Returns a fetch handler for keyed actors. `POST …/<actor>/<key>` sends an `operable` event, and `GET` reads the state
 * or, with `Accept: text/event-stream`, subscribes to it.
 * @throws DefinitionError if an option is invalid, or an actor is not in the system's tree as `keyed(…)`
 */
export const httpHandler = <Actors extends ExposedActors>(
  system: ActorSystem,
  actors: Actors,
  options: HttpHandlerOptions<keyof Actors & string>,
): ((request: Request) => Promise<Response>) => {
  const handler = new HttpHandler(system, actors, options as HttpHandlerOptions);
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
  readonly #authorize: HttpHandlerOptions['authorize'];
  readonly #bodyBytesMax: number;

  constructor(system: ActorSystem, actors: ExposedActors, options: HttpHandlerOptions) {
    checkOptions('httpHandler', options, optionTable.httpHandler);
    const { authorize, bodyBytesMax = defaultBodyBytesMax } = options;
    for (const [actor, { name }] of Object.entries(actors))
      if (!system.internals.isKeyed(name))
        throw new DefinitionError(
          'httpHandler',
          actor,
          'is not a keyed actor of this system: add `keyed(…)` to the tree',
        );
    // Every open event stream listens to this signal.
    setMaxListeners(0, system.internals.stopping);
    this.#system = system;
    this.#definitions = new Map(Object.entries(actors));
    this.#authorize = authorize;
    this.#bodyBytesMax = bodyBytesMax;
  }

  async respond(request: Request): Promise<Response> {
    try {
      const target = { request, ...parseActorAddress(request) };
      const definition = this.#definitions.get(target.actor);
      if (definition === undefined) throw new IsochronError('NOT_FOUND', 404, notFoundMessage);
      checkKey(definition, target.key);
      if (request.method === 'POST') return await this.#send(definition, target);
      if (request.method === 'GET') return await this.#read(definition, target);
      throw new IsochronError('METHOD_NOT_ALLOWED', 405, 'use GET to read an actor, or POST to send it an event');
    } catch (error) {
      // A 500 response hides its cause from the caller, so the log must have it.
      if (!(error instanceof IsochronError)) this.#logFailure(error);
      // A client that retried on the same connection would never reach another process.
      return errorResponse(error, this.#system.internals.stopping.aborted ? { connection: 'close' } : {});
    }
  }

  async #send(definition: AnyDefinition, target: RequestTarget): Promise<Response> {
    const id = requestIdOf(target.request);
    const event = await readEvent(target.request, this.#bodyBytesMax, this.#system.internals.world.clock);
    await this.#requireAccess({ ...target, action: 'send', event });
    await checkExternalEvent(definition, event);
    const mayRead = await this.#requireAccess({ ...target, action: 'read' }).then(
      () => true,
      (error: unknown) => (error instanceof IsochronError ? false : Promise.reject(error)),
    );
    const send = () => this.#system.actor(definition, target.key).request(event, { id });
    const result = await this.#withUnavailableAs503(() => this.#inTraceOf(target.request, send));
    const { view, ...outcome } = toWireOutcome(result);
    return jsonResponse(httpStatusOf(outcome), mayRead ? { ...outcome, view } : outcome);
  }

  async #read(definition: AnyDefinition, target: RequestTarget): Promise<Response> {
    const { request, actor, key } = target;
    await this.#requireAccess({ ...target, action: 'read' });
    const read = () => this.#system.peek(definition, key);
    if (!request.headers.get('accept')?.includes('text/event-stream')) {
      const view = await this.#withUnavailableAs503(read);
      if (view === undefined) throw new NoStateError(actor, key);
      return jsonResponse(200, toWireView(view));
    }
    const { world, stopping } = this.#system.internals;
    if (stopping.aborted) throw unavailableError();
    const ref = this.#system.actor(definition, key);
    const lastId = request.headers.get('last-event-id');
    const options = { clock: world.clock, lastId, signals: [request.signal, stopping] };
    const stream = await this.#withUnavailableAs503(() =>
      openEventStream({ read, subscribe: (next) => ref.subscribe(next) }, options),
    );
    return new Response(stream, { headers: streamHeaders });
  }

  /** Continues the caller's trace, unless the server's own instrumentation has already started a span. */
  #inTraceOf<T>({ headers }: Request, run: () => T): T {
    const { tracing } = this.#system.internals.world;
    if (tracing === undefined || tracing.traceparent() !== undefined) return run();
    return tracing.within(headers.get('traceparent') ?? undefined, run);
  }

  async #requireAccess(access: Access): Promise<void> {
    if ((await this.#authorize(access)) !== true)
      throw new IsochronError('FORBIDDEN', 403, `the application does not allow this ${access.action} request`);
  }

  /** Reports a restarting tree or an unreachable store as 503, so that the client retries and learns no internals. */
  async #withUnavailableAs503<T>(call: () => Promise<T>): Promise<T> {
    try {
      return await call();
    } catch (error) {
      if (!(error instanceof IsochronError) || error.code === 'REPLY_EXPIRED') throw error;
      if (!this.#system.internals.stopping.aborted) this.#logFailure(error);
      throw unavailableError();
    }
  }

  #logFailure(error: unknown): void {
    this.#system.internals.world.log.error('http_request_failed', { error: errorText(error) });
  }
}

const unavailableError = (): IsochronError =>
  new IsochronError('UNAVAILABLE', 503, 'this process cannot reach the actor at the moment; retry the request');

const commonHeaders = { 'cache-control': 'no-store, no-transform', 'x-content-type-options': 'nosniff' };
/** `X-Accel-Buffering` stops nginx from holding back messages. */
const streamHeaders = { ...commonHeaders, 'content-type': 'text/event-stream', 'x-accel-buffering': 'no' };

const jsonResponse = (status: number, body: unknown, headers: Readonly<Record<string, string>> = {}): Response =>
  Response.json(body, { status, headers: { ...commonHeaders, ...headers } });

const httpStatusOf = ({ outcome, error }: WireOutcome): number => {
  if (outcome !== 'refused') return { handled: 200, failed: 500, unknown: 504 }[outcome];
  const status = error?.status ?? 0;
  return status >= 400 && status < 500 ? status : 409;
};

const errorResponse = (error: unknown, headers: Readonly<Record<string, string>>): Response => {
  const status = error instanceof IsochronError && error.status >= 400 && error.status < 600 ? error.status : 500;
  return jsonResponse(status, errorReply(error).body, status === 405 ? { ...headers, allow: 'GET, POST' } : headers);
};
