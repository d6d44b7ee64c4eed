/**
 * The web UI's HTTP server, on the loopback interface. It serves the static files, the cluster's recent history and the
 * API for inspected applications, and passes the requests of its tabs to the bus (bridge.ts).
 */

import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { join } from 'node:path';
import { IsochronError } from '../../protocol/errors.ts';
import type { Site } from '../../protocol/membership/observation.ts';
import { Connections, jsonResponse, listenOnPort } from '../../runtime/observability/http.ts';
import { parseQuery, type RequestContext, type Route, serveRoutes } from '../../runtime/observability/httpRoutes.ts';
import { withoutSecrets } from '../../runtime/observability/log/redact.ts';
import { version } from '../../runtime/version.ts';
import type { Clock } from '../../timing/clock.ts';
import { deadline } from '../../timing/waiting.ts';
import { stateDirectory } from '../clusterRecords.ts';
import { systemCodeOf } from '../errors.ts';
import { type ClusterFiles, clusterPaths, readNkey } from '../files/clusterFiles.ts';
import type { Caller, FoundCluster } from '../findCluster.ts';
import { LogReader } from '../logs/logReader.ts';
import { readSite } from '../membership/undelivered.ts';
import { toHttpErrorResponse } from '../service/requests.ts';
import { watchingDevices } from '../status/deviceViews.ts';
import type { Gatherer } from '../status/gather.ts';
import { Timeline } from '../status/timeline.ts';
import type { LogLine } from '../status/view.ts';
import { createAccessToken, finalSlashRoute, hasAccessToken, isLocalUrl, takeAccessToken } from './access.ts';
import { createProgramHub, type ProgramHub } from './programs.ts';
import { RunStore } from './runStore.ts';
import { notFoundResponse, serveStaticFile } from './staticFiles.ts';
import type { ServerInfo, UiRole } from './tabMessages.ts';
import { clusterUpstream, type Upstream } from './upstream.ts';

type WebUiCaller = Pick<Caller, 'clock' | 'env' | 'onExit'>;

interface ClusterWebUiOptions {
  readonly files: Pick<ClusterFiles, 'dir' | 'config'>;
  readonly role: UiRole;
  /** Returns the cluster's current address. It is called whenever a tab connects. */
  readonly locate: () => FoundCluster;
  /** The port to listen on. See `WebUiOptions` for the default. */
  readonly port?: number | undefined;
  /** Records a timeline, so that a browser that connects later can show earlier events. */
  readonly gatherer?: Pick<Gatherer, 'gather'>;
}

/**
 * Serves the web UI for a cluster, and returns its URL.
 * @throws FileError, or a system error if the port cannot be opened
 */
export const serveClusterWebUi = async (
  caller: WebUiCaller,
  { files, role, port, gatherer, locate }: ClusterWebUiOptions,
): Promise<string> => {
  const { clock, onExit } = caller;
  // The command fails at once if the key is unreadable, instead of printing an address that cannot work.
  readNkey(clusterPaths(files.dir).key(role));
  const { cluster: name, systemKey } = files.config;
  const recorder = gatherer === undefined ? undefined : recordTimeline(clock, gatherer);
  if (recorder !== undefined) onExit(recorder.stop);
  const timeline = async () => recorder?.history() ?? fetchTimeline(clock, locate().record?.console);
  const logs = (id: string, sinceMs: number): readonly LogLine[] =>
    readLogs(clusterPaths(files.dir).logs, id, Math.max(sinceMs, clock.now() - logWindowMs));
  const cluster = { name, systemKey, readSite: () => readSite(files), history: { timeline, logs } };
  const upstream = clusterUpstream(name, locate);
  return serveUntilExit(caller, { cluster, role, getUpstream: () => upstream, port });
};

/** Serves the web UI until the command exits, and returns its URL. @throws a system error if the port cannot be opened */
export const serveUntilExit = async (
  caller: WebUiCaller,
  options: Omit<WebUiOptions, 'clock' | 'programs'>,
  programs = createPersistentHub(caller),
): Promise<string> => {
  const { url, close } = await serveWebUi({ ...options, clock: caller.clock, programs });
  caller.onExit(close);
  // The fragment only tells people what kind of address they have. The server takes the role from its own options.
  return options.role === undefined ? `${url}/` : `${url}/#${options.role}`;
};

/** The first poll of a tab waits for the timeline, so a hung `isochron up` must not delay it for long. */
const timelineTimeoutMs = 2_000;

/** Fetches the timeline that `isochron up` records. Without it, a tab's timeline begins when the tab is opened. */
const fetchTimeline = async (clock: Clock, upAddress: string | null | undefined): Promise<object | undefined> => {
  if (upAddress == null) return undefined;
  return deadline(clock, timelineTimeoutMs, async (signal) => {
    const response = await fetch(new URL('timeline', upAddress), { signal });
    return response.ok ? ((await response.json()) as object) : undefined;
  }).catch(() => undefined);
};

/** Creates a hub that stores the runs of inspected applications on disk. All of this user's servers share those runs. */
export const createPersistentHub = ({ clock, env }: WebUiCaller): ProgramHub =>
  createProgramHub({ clock, runs: new RunStore(join(stateDirectory(env), '..', 'runs')) });

/** Logs are served for the same period as the timeline. */
const logWindowMs = 3_600_000;
const logLinesMax = 500;

const readLogs = (folder: string, id: string, sinceMs: number): readonly LogLine[] => {
  const lines = [...new LogReader(folder, { ids: [id], level: 'debug', sinceMs }).all()].slice(-logLinesMax);
  return lines.map(({ timeMs, text }) => ({ timeMs, text: withoutSecrets(text) }));
};

/** The timeline's polling interval. It grows with the cluster, because each poll queries every node. */
const pollMs = 5_000;
const pollMsPerNode = 50;

const recordTimeline = (clock: Clock, gatherer: Pick<Gatherer, 'gather'>) => {
  const timeline = new Timeline();
  let isStopped = false;
  const poll = async (): Promise<void> => {
    // A failed poll only leaves a gap in the timeline.
    const view = await gatherer
      .gather({ elections: true, trees: true, background: true, ...watchingDevices })
      .catch(() => undefined);
    if (view !== undefined) timeline.add(view);
    if (!isStopped) timer = clock.after(pollMs + pollMsPerNode * (view?.nodes.length ?? 0), poll);
  };
  let timer = clock.after(pollMs, poll);
  const stop = (): void => {
    isStopped = true;
    clock.cancel(timer);
  };
  return { history: () => timeline.history, stop };
};

/** The default port that inspected applications report to. */
const webUiPortDefault = 4290;
const host = '127.0.0.1';
/** Maximum number of open connections. It allows for several tabs, each with its own WebSocket. */
const connectionsMax = 256;
/** The time allowed for receiving a request. Streams and WebSockets stay open afterwards. */
const requestMsMax = 30_000;

/** The cluster's recent history. */
interface ClusterHistory {
  /** Returns undefined if no timeline is being recorded. */
  timeline(): Promise<object | undefined>;
  /** Returns the most recent log lines of a node or an actor, oldest first. */
  logs(id: string, sinceMs: number): readonly LogLine[];
}

/** A sub-application of the HTTP server that does its own routing. */
interface RequestHandler {
  handle(request: IncomingMessage, response: ServerResponse): Promise<unknown>;
}

interface WebUiOptions {
  readonly clock: Clock;
  /** The cluster to show, or undefined if the web UI runs without one. */
  readonly cluster?:
    | {
        readonly name: string;
        readonly systemKey: string;
        readonly readSite: () => Site;
        readonly history: ClusterHistory;
      }
    | undefined;
  /** The role of every tab. Default: `viewer`. */
  readonly role?: UiRole;
  /** Returns the bus of the cluster or of the applications, or undefined until a local application has started. */
  readonly getUpstream?: () => Upstream | undefined;
  /** The hub for inspected applications. */
  readonly programs: ProgramHub;
  /** The request handler for synced folders, if any are shown. */
  readonly folders?: RequestHandler;
  /** The default is `webUiPortDefault`, or any free port if that one is in use. */
  readonly port?: number | undefined;
}

interface WebUiServer {
  /** The base URL with the access token, such as `http://127.0.0.1:4290/<token>`. */
  readonly url: string;
  close(): Promise<void>;
}

/** @throws a system error if the port cannot be opened */
export const serveWebUi = (options: WebUiOptions): Promise<WebUiServer> => {
  const { port } = options;
  return listen(options, port ?? webUiPortDefault).catch((error: unknown) => {
    if (port !== undefined || systemCodeOf(error) !== 'EADDRINUSE') throw error;
    return listen(options, 0);
  });
};

const listen = async (options: WebUiOptions, port: number): Promise<WebUiServer> => {
  const routes = createRoutes(options);
  const server = createServer(serveRoutes({ routes, checkRequest: checkHost, formatError: toHttpErrorResponse }));
  const token = createAccessToken();
  server.prependListener('request', (request) => takeAccessToken(request, token));
  const limits = { clock: options.clock, connectionsMax, requestMsMax, responseMsMax: Number.POSITIVE_INFINITY };
  const connections = new Connections(server, limits);
  connections.watch(server);
  server.on('upgrade', (request, socket: Socket) => {
    connections.beginRequest(socket);
    takeAccessToken(request, token);
    void handleUpgrade(options, request, socket);
  });
  const close = async (): Promise<void> => {
    const programsClosed = options.programs.close();
    await connections.close();
    await programsClosed;
  };
  return { url: `${await listenOnPort(server, host, port)}/${token}`, close };
};

// ── Requests ────────────────────────────────────────────────────────────────

const newAddressAdvice = 'Run isochron viz (with --operator to make changes), and open the address that it prints.';

const checkHost = ({ request }: RequestContext): void => {
  if (hasAccessToken(request) || isLocalUrl(`http://${request.headers.host}`)) return;
  const reason = 'This address has expired, or is incomplete. Without its token, only local host names are accepted.';
  throw new IsochronError('HOST_REFUSED', 403, `${reason} ${newAddressAdvice}`);
};

const createRoutes = (options: WebUiOptions): readonly Route[] => {
  const { cluster, folders, programs } = options;
  return [
    { matches: ({ path }) => path.startsWith('/programs/'), handle: delegateTo(programs) },
    ...(folders === undefined ? [] : [requireToken({ path: '/folders', handle: delegateTo(folders) })]),
    ...(cluster === undefined ? [] : createHistoryRoutes(cluster.history).map(requireToken)),
    { path: '/about', handle: ({ request }) => jsonResponse(200, describeServer(options, request)) },
    finalSlashRoute,
    { matches: () => true, handle: serveStaticFile },
  ];
};

const delegateTo =
  (handler: RequestHandler) =>
  async ({ request, response }: RequestContext): Promise<undefined> => {
    await handler.handle(request, response);
  };

const requireToken = (route: Route): Route => ({
  ...route,
  handle: (context) => {
    if (hasAccessToken(context.request)) return route.handle(context);
    throw new IsochronError('KEY_DENIED', 403, `This address has expired. ${newAddressAdvice}`);
  },
});

const createHistoryRoutes = (history: ClusterHistory): readonly Route[] => [
  {
    path: '/timeline',
    handle: async () => {
      const timeline = await history.timeline();
      return timeline === undefined ? notFoundResponse : jsonResponse(200, timeline);
    },
  },
  {
    path: '/logs',
    handle: ({ request }) => {
      const query = parseQuery(request);
      return jsonResponse(200, history.logs(query.get('of') ?? '', Number(query.get('since'))));
    },
  },
];

const describeServer = (
  { cluster, folders, getUpstream, role = 'viewer' }: WebUiOptions,
  request: IncomingMessage,
): ServerInfo => ({
  version,
  role: hasAccessToken(request) ? role : null,
  cluster: cluster?.name ?? null,
  systemKey: cluster?.systemKey ?? null,
  site: cluster?.readSite(),
  server: getUpstream?.()?.server,
  hasFolders: folders !== undefined,
});

const handleUpgrade = async (
  { clock, getUpstream, role = 'viewer' }: WebUiOptions,
  request: IncomingMessage,
  socket: Socket,
): Promise<void> => {
  const upstream = request.url === '/bus' && hasAccessToken(request) ? getUpstream?.() : undefined;
  if (upstream === undefined)
    return void socket.end('HTTP/1.1 403 Forbidden\r\nConnection: close\r\nContent-Length: 0\r\n\r\n');
  // Many processes that serve the web UI never have a tab, so the bridge is loaded on first use.
  const { acceptTab } = await import('./bridge.ts');
  acceptTab(request, socket, { clock, role, upstream });
};
