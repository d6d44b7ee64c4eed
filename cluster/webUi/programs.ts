/**
 * The HTTP API between the web UI and programs that use `isochron/inspect`. Programs report what their actors do, and
 * the web UI reads those reports and sends events back. A program is an application, and a run is one execution of it.
 *
 * The API uses JSON over HTTP and server-sent events, because Node.js 20 has no built-in WebSocket client. Programs
 * batch their reports for 100 ms, and serialise contexts only then, outside their transitions. Trade-off: each program
 * holds one open request, and a browser allows only six per origin. `protocol/programs/reports.ts` defines the fields.
 *
 *   web UI   GET /programs/stream              the current state, then every change (`ProgramUpdate`); `?restored` also
 *                                              includes runs from before this server started
 *            GET /programs/steps?actor=…       `{steps}`: the actor's most recent steps, oldest first
 *            POST /programs/events             sends `{actor, event}`; 404 if the actor is unknown, 409 if it has
 *                                              finished, 422 if the event would crash a simulated machine
 *            POST /programs/preview            the result that `{actor, event}` would have, like `actor.preview`
 *   program  GET /programs/inbox?program=…     events for its actors; the program counts as running while this is open
 *            POST /programs/reports            `{program, definitions, envelopes}` (`Report`); the last one has `end`
 *            POST /programs/answers            `{preview, found}`, the reply to a preview request
 *
 * The last ten runs of each program are kept in memory and on disk. In total, the server holds up to 10,000 actors, 100
 * finished runs and 64 MB of data. Any local web page may report, but only the web UI's own origin may read or send.
 * Requests from other local users get status 403. A request with the token passes all of these checks (access.ts).
 */

import type { IncomingHttpHeaders, IncomingMessage, ServerResponse } from 'node:http';
import { BadRequestError } from '../../bus/errors.ts';
import { utf8 } from '../../protocol/bytes.ts';
import {
  type PreviewReply,
  type Program,
  type ProgramMessage,
  previewReplySchema,
  programEventSchema,
  programSchema,
  type Report,
  reportSchema,
} from '../../protocol/programs/reports.ts';
import { jsonResponse } from '../../runtime/observability/http.ts';
import {
  parseQuery,
  type RequestContext,
  type RequestListener,
  type Route,
  serveRoutes,
} from '../../runtime/observability/httpRoutes.ts';
import type { Clock } from '../../timing/clock.ts';
import {
  ForeignUserError,
  isSameOrigin,
  OriginError,
  parseValidatedJson,
  toHttpErrorResponse,
} from '../service/requests.ts';
import { hasAccessToken, isLocalUrl, isOwnUser, mayReport } from './access.ts';
import { ProgramRegistry } from './programRegistry.ts';
import type { RunStore } from './runStore.ts';

/**
 * The size limit of a request. A report has at most 131 kB of contexts and events, but machine definitions add to that.
 */
const bodyBytesMax = 32 * 1_048_576;
/** The heartbeat interval, by which the browser detects a broken connection. */
const heartbeatMs = 3_000;
/** A client with this much unread data is disconnected. It then reconnects and starts from the current state. */
const unreadBytesMax = 16 * 1_048_576;

/** The server side of this API. A program is one of the user's running applications. */
export interface ProgramHub {
  /** Handles the requests under `/programs/`. */
  readonly handle: RequestListener;
  /** Adds an application that runs in this process. */
  join(program: Program, deliver: (message: ProgramMessage) => void): HubConnection;
  /** Resolves when all runs have been persisted. */
  close(): Promise<void>;
}

interface HubOptions {
  readonly clock: Pick<Clock, 'after' | 'cancel' | 'now'>;
  /** If this is omitted, runs are not persisted. */
  readonly runs?: RunStore | undefined;
}

/** What an application in this process uses instead of the HTTP routes for programs. */
export interface HubConnection {
  report(report: Omit<Report, 'program'>): void;
  resolvePreview(reply: PreviewReply): void;
  disconnect(): void;
}

export const createProgramHub = ({ clock, runs }: HubOptions): ProgramHub => {
  const registry = new ProgramRegistry({ clock, persist: (run) => runs?.save(run) });
  void restoreRuns(registry, runs);
  return {
    handle: serveRoutes({
      routes: [...createProgramRoutes(registry), ...createWebUiRoutes(registry, clock)].map(restrictToOwnUser),
      checkRequest: checkOrigin,
      bodyBytesMax,
      formatError: toHttpErrorResponse,
    }),
    join: (program, deliver) => {
      const disconnect = registry.join(program, deliver);
      return {
        report: (report) => registry.report({ program, ...report }),
        resolvePreview: (reply) => registry.resolvePreview(reply),
        disconnect,
      };
    },
    close: async () => {
      registry.close();
      await runs?.close();
    },
  };
};

const restoreRuns = async (registry: ProgramRegistry, runs: RunStore | undefined): Promise<void> => {
  for await (const run of runs?.read() ?? []) registry.restore(run);
};

// ── Access control ──────────────────────────────────────────────────────────

interface HubRoute extends Route {
  /** Whether any local origin, such as a development server, may use the route. Otherwise only the web UI may. */
  readonly allowsLocalOrigins?: true;
}

/** @throws OriginError */
const checkOrigin = ({ request }: RequestContext, route: HubRoute | undefined): void => {
  if (route === undefined || hasAccessToken(request)) return;
  const { headers } = request;
  if (!isLocalUrl(`http://${headers.host}`))
    throw new OriginError('Host', 'expected a local host name, such as localhost');
  if (route.allowsLocalOrigins && !isLocalOrigin(headers)) throw new OriginError('Origin', 'expected a local origin');
  if (!route.allowsLocalOrigins && !isSameOrigin(headers))
    throw new OriginError('Origin', 'expected the origin of this web UI');
};

/** Rejects the requests of other local users. Only an accepted request gets the CORS headers. */
const restrictToOwnUser = (route: HubRoute): HubRoute => ({
  ...route,
  handle: async (context) => {
    const { request, response } = context;
    const isSameUser = await (route.allowsLocalOrigins ? mayReport : isOwnUser)(request);
    // Stops if the client disconnected during the lookup, because a stream opened now would never see its `close`
    // event.
    if (request.socket.destroyed) return undefined;
    if (!isSameUser) throw new ForeignUserError();
    if (route.allowsLocalOrigins) allowOrigin(request, response);
    return route.handle(context);
  },
});

/**
 * Checks for a local origin. The origin `null` is rejected: local files send it, but so can a sandboxed frame on any
 * website.
 */
const isLocalOrigin = (headers: IncomingHttpHeaders): boolean =>
  isSameOrigin(headers) || isLocalUrl(headers.origin ?? '');

const allowOrigin = ({ headers: { origin } }: IncomingMessage, response: ServerResponse): void => {
  if (origin !== undefined) response.setHeader('Access-Control-Allow-Origin', origin);
  response.setHeader('Vary', 'Origin');
};

// ── Requests ────────────────────────────────────────────────────────────────

const doneResponse = jsonResponse(200, { done: true });

const createProgramRoutes = (registry: ProgramRegistry): readonly HubRoute[] => [
  {
    path: '/programs/inbox',
    methods: ['GET'],
    allowsLocalOrigins: true,
    handle: ({ request, response }): undefined => {
      const program = parseProgramParam(request);
      const deliver = startEventStream(response);
      response.once('close', registry.join(program, deliver));
    },
  },
  {
    path: '/programs/reports',
    methods: ['POST'],
    allowsLocalOrigins: true,
    handle: async ({ body }) => {
      registry.report(parseValidatedJson(reportSchema, await body()));
      return doneResponse;
    },
  },
  {
    path: '/programs/answers',
    methods: ['POST'],
    allowsLocalOrigins: true,
    handle: async ({ body }) => {
      registry.resolvePreview(parseValidatedJson(previewReplySchema, await body()));
      return doneResponse;
    },
  },
];

const createWebUiRoutes = (registry: ProgramRegistry, clock: HubOptions['clock']): readonly HubRoute[] => [
  {
    path: '/programs/stream',
    methods: ['GET'],
    handle: ({ request, response }): undefined => {
      const send = startEventStream(response);
      const unsubscribe = registry.listen(send, parseQuery(request).has('restored'));
      const heartbeat = (): void => {
        send({});
        timer = clock.after(heartbeatMs, heartbeat);
      };
      let timer = clock.after(heartbeatMs, heartbeat);
      response.once('close', () => {
        clock.cancel(timer);
        unsubscribe();
      });
    },
  },
  {
    path: '/programs/steps',
    methods: ['GET'],
    handle: ({ request }) => jsonResponse(200, { steps: registry.steps(parseQuery(request).get('actor') ?? '') }),
  },
  {
    path: '/programs/events',
    methods: ['POST'],
    handle: async ({ body }) => {
      registry.send(parseValidatedJson(programEventSchema, await body()));
      return doneResponse;
    },
  },
  {
    path: '/programs/preview',
    methods: ['POST'],
    handle: async ({ body }) => {
      const event = parseValidatedJson(programEventSchema, await body());
      return jsonResponse(200, await registry.preview(event));
    },
  },
];

/** Parses the query parameter `program`, which is JSON. @throws BadRequestError */
const parseProgramParam = (request: IncomingMessage): Program => {
  const text = parseQuery(request).get('program');
  if (text === null) throw new BadRequestError('program', 'expected the program as JSON');
  return parseValidatedJson(programSchema, utf8(text));
};

/** Starts a stream of server-sent events, and returns a function that writes one event. */
const startEventStream = (response: ServerResponse): ((data: object) => void) => {
  response.writeHead(200, {
    'Content-Type': 'text/event-stream',
    'Cache-Control': 'no-store',
    'X-Content-Type-Options': 'nosniff',
    // nginx would otherwise hold back the events.
    'X-Accel-Buffering': 'no',
  });
  response.flushHeaders();
  return (data) => {
    if (response.writableLength > unreadBytesMax) response.destroy();
    else response.write(`data: ${JSON.stringify(data)}\n\n`);
  };
};
