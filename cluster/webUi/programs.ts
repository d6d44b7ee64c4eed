/**
 * The HTTP API between the web UI and programs that use `isochron/inspect`. Programs report what their actors do, and
 * the web UI reads those reports and sends events back.
 *
 * The API uses JSON over HTTP and server-sent events, because Node.js 20 has no built-in WebSocket client. Programs
 * batch their reports for 100 ms, and serialise contexts only then, outside their transitions. Trade-off: each program
 * holds one open request, and a browser allows only six per origin. `protocol/programs/reports.ts` defines the fields.
 *
 *   web UI   GET /programs/stream              the current state, then every change (`ProgramNews`); `?restored` also
 *                                              includes runs from before this server started
 *            GET /programs/steps?actor=…       `{steps}`: the actor's most recent steps, oldest first
 *            POST /programs/events             sends `{actor, event}`; 404 if the actor is unknown, 409 if it has
 *                                              finished, 422 if the event would crash a simulated machine
 *            POST /programs/preview            the result that `{actor, event}` would have, like `actor.preview`
 *   program  GET /programs/inbox?program=…     events for its actors; the program counts as running while this is open
 *            POST /programs/reports            `{program, definitions, envelopes}` (`Report`); the last one has `end`
 *            POST /programs/answers            `{preview, found}`, the reply to a preview request
 *
 * The last ten runs of each program are kept in memory and on disk. In total, the server holds up to 10,000 actors, 100 finished
 * runs and 64 MB of data. Any local web page may report, but only the web UI's own origin may read or send. Requests from
 * other local users get status 403.
 */
import type { IncomingHttpHeaders, IncomingMessage, ServerResponse } from 'node:http';
import { BadRequestError } from '../../bus/errors.ts';
import { isLoopback } from '../../bus/nats/servers.ts';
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
import { jsonResponse, writeResponse } from '../../runtime/observability/http.ts';
import type { Clock } from '../../timing/clock.ts';
import {
  BodyTooLargeError,
  HttpMethodError,
  hasLoopbackHost,
  isOwnUser,
  isSameOrigin,
  NoSuchPathError,
  OriginError,
  parseValidatedJson,
  readBody,
  toHttpErrorResponse,
  UserError,
} from '../service/requests.ts';
import { ProgramRegistry } from './programRegistry.ts';
import type { RunStore } from './runStore.ts';

/** A report holds up to 131 kB of contexts and events, plus any new machine definitions. */
const bodyBytesMax = 32 * 1_048_576;
/** The heartbeat interval, by which the browser detects a broken connection. */
const heartbeatMs = 3_000;
/** A client with this much unread data is disconnected. It then reconnects and starts from the current state. */
const unreadBytesMax = 16 * 1_048_576;

export interface ProgramHub {
  /** Handles requests under `/programs/`, and resolves with false for any other path. */
  handle(request: IncomingMessage, response: ServerResponse): Promise<boolean>;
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

export interface HubConnection {
  report(part: Omit<Report, 'program'>): void;
  answer(answer: PreviewReply): void;
  leave(): void;
}

export const createProgramHub = ({ clock, runs }: HubOptions): ProgramHub => {
  const registry = new ProgramRegistry({ clock, persist: (run) => runs?.save(run) });
  void restoreRuns(registry, runs);
  return {
    handle: async (request, response) => {
      const path = (request.url ?? '').split('?', 1)[0] ?? '';
      if (!path.startsWith('/programs/')) return false;
      try {
        const route = resolveRoute(path, request);
        const isOwn = await isOwnUser(request.socket);
        if (request.socket.destroyed) return true;
        if (!isOwn) throw new UserError();
        if (route.forPrograms) allowOrigin(request, response);
        await route.run(registry, request, response, clock);
      } catch (error) {
        writeResponse(request, response, toHttpErrorResponse(error));
      }
      return true;
    },
    join: (program, deliver) => {
      const leave = registry.join(program, deliver);
      return { report: (part) => registry.report({ program, ...part }), answer: (one) => registry.answer(one), leave };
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

interface Route {
  readonly method: 'GET' | 'POST';
  /** Whether any local origin, such as a development server, may use the route. Otherwise only the web UI may. */
  readonly forPrograms: boolean;
  run(
    registry: ProgramRegistry,
    request: IncomingMessage,
    response: ServerResponse,
    clock: HubOptions['clock'],
  ): Promise<void>;
}

/** @throws NoSuchPathError, OriginError, HttpMethodError */
const resolveRoute = (path: string, { headers, method }: IncomingMessage): Route => {
  const route = routes[path];
  if (route === undefined) throw new NoSuchPathError(Object.keys(routes));
  if (!hasLoopbackHost(headers)) throw new OriginError('Host', 'expected a local host name, such as localhost');
  if (route.forPrograms && !isLocalOrigin(headers)) throw new OriginError('Origin', 'expected a local origin');
  if (!route.forPrograms && !isSameOrigin(headers))
    throw new OriginError('Origin', 'expected the origin of this web UI');
  if (method !== route.method) throw new HttpMethodError(path, route.method);
  return route;
};

/**
 * Checks for a local origin. The origin `null` is rejected: local files send it, but so can a sandboxed frame on any
 * website.
 */
const isLocalOrigin = (headers: IncomingHttpHeaders): boolean => {
  const { origin } = headers;
  return (
    isSameOrigin(headers) || (origin !== undefined && URL.canParse(origin) && isLoopback(new URL(origin).hostname))
  );
};

const allowOrigin = ({ headers: { origin } }: IncomingMessage, response: ServerResponse): void => {
  if (origin !== undefined) response.setHeader('Access-Control-Allow-Origin', origin);
  response.setHeader('Vary', 'Origin');
};

// ── Requests ────────────────────────────────────────────────────────────────

const routes: Readonly<Record<string, Route>> = {
  '/programs/inbox': {
    method: 'GET',
    forPrograms: true,
    run: async (registry, request, response) => {
      const program = parseProgramParam(request);
      const deliver = startEventStream(response);
      response.once('close', registry.join(program, deliver));
    },
  },
  '/programs/reports': {
    method: 'POST',
    forPrograms: true,
    run: async (registry, request, response) => {
      registry.report(parseValidatedJson(reportSchema, await readFullBody(request)));
      writeResponse(request, response, jsonResponse(200, { done: true }));
    },
  },
  '/programs/answers': {
    method: 'POST',
    forPrograms: true,
    run: async (registry, request, response) => {
      registry.answer(parseValidatedJson(previewReplySchema, await readFullBody(request)));
      writeResponse(request, response, jsonResponse(200, { done: true }));
    },
  },
  '/programs/stream': {
    method: 'GET',
    forPrograms: false,
    run: async (registry, request, response, clock) => {
      const send = startEventStream(response);
      const end = registry.listen(send, queryOf(request).has('restored'));
      const heartbeat = (): void => {
        send({});
        timer = clock.after(heartbeatMs, heartbeat);
      };
      let timer = clock.after(heartbeatMs, heartbeat);
      response.once('close', () => {
        clock.cancel(timer);
        end();
      });
    },
  },
  '/programs/steps': {
    method: 'GET',
    forPrograms: false,
    run: async (registry, request, response) => {
      const actor = queryOf(request).get('actor') ?? '';
      writeResponse(request, response, jsonResponse(200, { steps: registry.steps(actor) }));
    },
  },
  '/programs/events': {
    method: 'POST',
    forPrograms: false,
    run: async (registry, request, response) => {
      registry.send(parseValidatedJson(programEventSchema, await readFullBody(request)));
      writeResponse(request, response, jsonResponse(200, { done: true }));
    },
  },
  '/programs/preview': {
    method: 'POST',
    forPrograms: false,
    run: async (registry, request, response) => {
      const found = await registry.preview(parseValidatedJson(programEventSchema, await readFullBody(request)));
      writeResponse(request, response, jsonResponse(200, found));
    },
  },
};

/** @throws BodyTooLargeError */
const readFullBody = async (request: IncomingMessage): Promise<Uint8Array> => {
  const body = await readBody(request, bodyBytesMax);
  if (body === undefined) throw new BodyTooLargeError(bodyBytesMax);
  return body;
};

const queryOf = ({ url = '' }: IncomingMessage): URLSearchParams => new URL(url, 'http://localhost').searchParams;

/** Parses the query parameter `program`, which is JSON. @throws BadRequestError */
const parseProgramParam = (request: IncomingMessage): Program => {
  const text = queryOf(request).get('program');
  if (text === null) throw new BadRequestError('program', 'expected the program as JSON');
  return parseValidatedJson(programSchema, utf8(text));
};

/** Starts a stream of server-sent events, and returns a function that writes one event. */
const startEventStream = (response: ServerResponse): ((data: object) => void) => {
  response.writeHead(200, {
    'Content-Type': 'text/event-stream',
    'Cache-Control': 'no-store',
    'X-Content-Type-Options': 'nosniff',
  });
  response.flushHeaders();
  return (data) => {
    if (response.writableLength > unreadBytesMax) response.destroy();
    else response.write(`data: ${JSON.stringify(data)}\n\n`);
  };
};
