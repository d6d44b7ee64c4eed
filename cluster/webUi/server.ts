/**
 * The web UI's HTTP server, on the loopback interface. It serves the static files, the cluster's recent history and the
 * API for inspected applications, and connects the browser's WebSocket to NATS.
 */

import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { join } from 'node:path';
import type { MemoryHub } from '../../bus/memory.ts';
import type { ServerLogin } from '../../bus/nats/credentials.ts';
import { checkServers } from '../../bus/nats/servers.ts';
import { IsochronError } from '../../protocol/errors.ts';
import { Connections, jsonResponse, listenOnPort } from '../../runtime/observability/http.ts';
import { parseQuery, type RequestContext, type Route, serveRoutes } from '../../runtime/observability/httpRoutes.ts';
import { withoutSecrets } from '../../runtime/observability/log/redact.ts';
import { version } from '../../runtime/version.ts';
import type { Clock } from '../../timing/clock.ts';
import { stateDirectory } from '../clusterRecords.ts';
import { systemCodeOf } from '../errors.ts';
import { type ClusterFiles, type ClusterKey, clusterPaths, readNkey } from '../files/clusterFiles.ts';
import { configuredServerNames } from '../files/servers/serverFile.ts';
import type { Caller } from '../findCluster.ts';
import { LogReader } from '../logs/logReader.ts';
import { hasLoopbackHost, isSameOrigin, toHttpErrorResponse } from '../service/requests.ts';
import { watchingDevices } from '../status/deviceViews.ts';
import type { Gatherer } from '../status/gather.ts';
import { keyProof, Timeline } from '../status/timeline.ts';
import type { LogLine } from '../status/view.ts';
import { createAccessToken, isOwnUser, takeAccessToken } from './access.ts';
import { bridgeToHub, bridgeWebSocket } from './bridge.ts';
import { createProgramHub, type ProgramHub } from './programs.ts';
import { RunStore } from './runStore.ts';
import { notFoundResponse, serveStaticFile } from './staticFiles.ts';
import { followWebsocketAddresses, proxyWebSocket, type WebsocketAddress } from './websocketProxy.ts';

interface ClusterWebUiOptions {
  readonly files: Pick<ClusterFiles, 'dir' | 'config'>;
  /** The role whose key is put into the URL. */
  readonly role: Extract<ClusterKey, 'viewer' | 'operator'>;
  /** The port to listen on. See `WebUiOptions` for the default. */
  readonly port?: number | undefined;
  /** Records a timeline, so that a browser that connects later can show earlier events. */
  readonly gatherer?: Pick<Gatherer, 'gather'>;
  readonly onWarning: (message: string) => void;
}

/**
 * Serves the web UI for a cluster, and returns its URL. The key is in the fragment, which browsers never send.
 * @throws FileError, or a system error if the port cannot be opened
 */
export const serveClusterWebUi = async (
  { clock, env, onExit }: Pick<Caller, 'clock' | 'env' | 'onExit'>,
  { files, role, port, gatherer, onWarning }: ClusterWebUiOptions,
): Promise<string> => {
  const readSeed = (key: ClusterKey): string => readNkey(clusterPaths(files.dir).key(key)).seed;
  const { cluster: name, systemKey } = files.config;
  const recorder = gatherer === undefined ? undefined : recordTimeline(clock, gatherer);
  const isValidProof = (proof: string): boolean => {
    try {
      return [readSeed('viewer'), readSeed('operator')].some((seed) => keyProof(seed) === proof);
    } catch {
      // Access is denied if the key files are unreadable, as they are once a temporary cluster has been deleted.
      return false;
    }
  };
  const logs = (id: string, sinceMs: number): readonly LogLine[] =>
    readLogs(clusterPaths(files.dir).logs, id, Math.max(sinceMs, clock.now() - logWindowMs));
  const websockets = followWebsocketAddresses(files, onWarning);
  const history = { isValidProof, timeline: () => recorder?.history(), logs };
  const cluster = { name, systemKey, jetStreamNodes: configuredServerNames(files), websockets, history };
  const { url, close } = await serveWebUi({
    clock,
    cluster,
    port,
    programs: createProgramHub({ clock, runs: createRunStore(env) }),
  });
  onExit(() => {
    recorder?.stop();
    return close();
  });
  return `${url}/#${role}=${readSeed(role)}`;
};

/** Returns the on-disk store for runs of inspected applications. All of this user's web UI servers share it. */
export const createRunStore = (env: Caller['env']): RunStore => new RunStore(join(stateDirectory(env), '..', 'runs'));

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

/** The cluster's recent history, which is served only to clients that hold a cluster key. */
interface ClusterHistory {
  /** Whether `proof` is the `keyProof` of the viewer or operator key. */
  isValidProof(proof: string): boolean;
  /** Returns undefined if no timeline is being recorded. */
  timeline(): object | undefined;
  /** Returns the most recent log lines of a node or an actor, oldest first. */
  logs(id: string, sinceMs: number): readonly LogLine[];
}

/** A sub-application of the HTTP server that does its own authorisation and routing. */
interface RequestHandler {
  handle(request: IncomingMessage, response: ServerResponse): Promise<unknown>;
}

interface WebUiOptions {
  readonly clock: Clock;
  /** The cluster to show, or undefined if the web UI runs without one. */
  readonly cluster:
    | {
        readonly name: string;
        readonly systemKey: string;
        readonly jetStreamNodes: readonly string[];
        websockets(): readonly WebsocketAddress[];
        readonly history: ClusterHistory;
      }
    | undefined;
  /** A plain NATS server whose applications are shown instead of a cluster. */
  readonly server?: ServerLogin;
  /**
   * Returns the in-memory bus of local applications that run without NATS, or undefined until one has started. The web
   * UI shows those applications instead of a cluster.
   */
  readonly getLocalHub?: () => MemoryHub | undefined;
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

const checkHost = ({ request }: RequestContext): void => {
  if (!hasLoopbackHost(request.headers))
    throw new IsochronError('HOST_REFUSED', 403, 'the web UI accepts only local host names, such as localhost');
};

const createRoutes = (options: WebUiOptions): readonly Route[] => {
  const { cluster, folders, programs } = options;
  return [
    { matches: ({ path }) => path.startsWith('/programs/'), handle: delegateTo(programs) },
    ...(folders === undefined ? [] : [{ path: '/folders', handle: delegateTo(folders) }]),
    ...(cluster === undefined ? [] : createHistoryRoutes(cluster.history)),
    { path: '/about', handle: () => jsonResponse(200, describeServer(options)) },
    { matches: () => true, handle: serveStaticFile },
  ];
};

const delegateTo =
  (handler: RequestHandler) =>
  async ({ request, response }: RequestContext): Promise<undefined> => {
    await handler.handle(request, response);
  };

/** Creates the timeline and log routes, which respond with 404 to a client that has no cluster key. */
const createHistoryRoutes = (history: ClusterHistory): readonly Route[] => {
  const hasClusterKey = ({ headers: { authorization = '' } }: IncomingMessage): boolean =>
    history.isValidProof(authorization.replace(/^Bearer /, ''));
  return [
    {
      path: '/timeline',
      handle: ({ request }) => {
        const timeline = hasClusterKey(request) ? history.timeline() : undefined;
        return timeline === undefined ? notFoundResponse : jsonResponse(200, timeline);
      },
    },
    {
      path: '/logs',
      handle: ({ request }) => {
        if (!hasClusterKey(request)) return notFoundResponse;
        const query = parseQuery(request);
        return jsonResponse(200, history.logs(query.get('of') ?? '', Number(query.get('since'))));
      },
    },
  ];
};

const describeServer = ({ cluster, folders, getLocalHub, server }: WebUiOptions): object => ({
  version,
  cluster: cluster?.name ?? null,
  systemKey: cluster?.systemKey ?? null,
  jetStreamNodes: cluster?.jetStreamNodes ?? [],
  server: getLocalHub?.() ? 'this machine' : server && checkServers(server).servers.join(', '),
  inboxPrefix: server?.inboxPrefix,
  hasFolders: folders !== undefined,
});

// ── WebSocket proxy ─────────────────────────────────────────────────────────

const handleUpgrade = async (
  { cluster, clock, getLocalHub, server }: WebUiOptions,
  request: IncomingMessage,
  socket: Socket,
): Promise<void> => {
  const { headers, url } = request;
  const isAllowed = url === '/nats' && hasLoopbackHost(headers) && isSameOrigin(headers);
  if (isAllowed && cluster !== undefined) return proxyWebSocket(request, socket, cluster.websockets(), clock);
  // The bridge requires no key, so it is restricted to the user who runs this server.
  if (isAllowed && server !== undefined && (await isOwnUser(request)))
    return bridgeWebSocket(request, socket, server, clock);
  const localHub = getLocalHub?.();
  if (isAllowed && localHub !== undefined && (await isOwnUser(request))) return bridgeToHub(request, socket, localHub);
  socket.end('HTTP/1.1 403 Forbidden\r\nConnection: close\r\nContent-Length: 0\r\n\r\n');
};
