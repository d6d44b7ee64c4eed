/** The HTTP server of the web UI. It serves the static files and cluster history, and proxies the NATS WebSocket. */

import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import { connect, type Socket } from 'node:net';
import { extname, join } from 'node:path';
import { connect as connectTls } from 'node:tls';
import { fileURLToPath } from 'node:url';
import type { ServerLogin } from '../../bus/nats/credentials.ts';
import { checkServers, isIpAddress } from '../../bus/nats/servers.ts';
import { IsochronError } from '../../protocol/errors.ts';
import { Connections, errorResponse, jsonResponse, listenOnPort } from '../../runtime/observability/http.ts';
import { parseQuery, type RequestContext, type Route, serveRoutes } from '../../runtime/observability/httpRoutes.ts';
import { withoutSecrets } from '../../runtime/observability/log/redact.ts';
import { version } from '../../runtime/version.ts';
import type { Clock } from '../../timing/clock.ts';
import { systemCodeOf } from '../errors.ts';
import {
  type ClusterFiles,
  type ClusterKey,
  clusterPaths,
  hostAndPort,
  readNkey,
  resolveTlsFiles,
} from '../files/clusterFiles.ts';
import { readServerFile } from '../files/servers/serverFile.ts';
import { type Caller, stateDirectory } from '../findCluster.ts';
import { LogReader } from '../logs/logReader.ts';
import { hasLoopbackHost, isOwnUser, isSameOrigin, toHttpErrorResponse } from '../service/requests.ts';
import type { Gatherer } from '../status/gather.ts';
import { keyProof, Timeline } from '../status/timeline.ts';
import type { LogLine } from '../status/view.ts';
import { bridgeWebSocket } from './bridge.ts';
import { createProgramHub, type ProgramHub } from './programs.ts';
import { RunStore } from './runStore.ts';

interface ClusterWebUiOptions {
  readonly files: Pick<ClusterFiles, 'dir' | 'config'>;
  /** The role whose key is put into the URL. */
  readonly as: Extract<ClusterKey, 'viewer' | 'operator'>;
  /** The port to listen on. See `WebUiOptions` for the default. */
  readonly port?: number | undefined;
  /** Records a timeline, so that a browser that connects later can show earlier events. */
  readonly gatherer?: Pick<Gatherer, 'gather'>;
}

/**
 * Serves the web UI for a cluster, and returns its URL. The key is in the fragment, which browsers never send.
 * @throws FileError, or a system error if the port cannot be opened
 */
export const serveClusterWebUi = async (
  { clock, env, onExit }: Pick<Caller, 'clock' | 'env' | 'onExit'>,
  { files, as, port, gatherer }: ClusterWebUiOptions,
): Promise<string> => {
  const readSeed = (key: ClusterKey): string => readNkey(clusterPaths(files.dir).key(key)).seed;
  const { cluster: name, systemKey } = files.config;
  const websockets = listWebsocketAddresses(files);
  const recorder = gatherer === undefined ? undefined : recordTimeline(clock, gatherer);
  const isValidProof = (proof: string): boolean => {
    try {
      return [readSeed('viewer'), readSeed('operator')].some((seed) => keyProof(seed) === proof);
    } catch {
      // The keys of a temporary cluster are deleted with it.
      return false;
    }
  };
  const logs = (id: string, sinceMs: number): readonly LogLine[] =>
    readLogs(clusterPaths(files.dir).logs, id, Math.max(sinceMs, clock.now() - logWindowMs));
  const history = { isValidProof, timeline: () => recorder?.past(), logs };
  const cluster = { name, systemKey, websockets: () => websockets, past: history };
  const { url, close } = await serveConsole({
    clock,
    cluster,
    port,
    programs: createProgramHub({ clock, runs: createRunStore(env) }),
  });
  onExit(() => {
    recorder?.end();
    return close();
  });
  return `${url}/#${as}=${readSeed(as)}`;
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
    const view = await gatherer.gather({ elections: true, trees: true }).catch(() => undefined);
    if (view !== undefined) timeline.add(view);
    if (!isStopped) timer = clock.after(pollMs + pollMsPerNode * (view?.nodes.length ?? 0), poll);
  };
  let timer = clock.after(pollMs, poll);
  const end = (): void => {
    isStopped = true;
    clock.cancel(timer);
  };
  return { past: () => timeline.past, end };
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

/** A part of the server that checks and answers its requests itself. */
interface RequestHandler {
  handle(request: IncomingMessage, response: ServerResponse): Promise<unknown>;
}

interface WebUiOptions {
  readonly clock: Clock;
  /** This is undefined if the web UI runs without a cluster. */
  readonly cluster:
    | {
        readonly name: string;
        readonly systemKey: string;
        websockets(): readonly WebsocketAddress[];
        readonly past: ClusterHistory;
      }
    | undefined;
  /** A plain NATS server whose applications are shown instead of a cluster. */
  readonly server?: ServerLogin;
  /** The hub for inspected applications. */
  readonly programs: ProgramHub;
  /** The request handler for synced folders, if any are shown. */
  readonly folders?: RequestHandler;
  /** The default is `webUiPortDefault`, or any free port if that one is in use. */
  readonly port?: number | undefined;
}

interface WebUiServer {
  /** The base URL, such as `http://127.0.0.1:4290`. */
  readonly url: string;
  close(): Promise<void>;
}

/** @throws a system error if the port cannot be opened */
export const serveConsole = (options: WebUiOptions): Promise<WebUiServer> => {
  const { port } = options;
  return listen(options, port ?? webUiPortDefault).catch((error: unknown) => {
    if (port !== undefined || systemCodeOf(error) !== 'EADDRINUSE') throw error;
    return listen(options, 0);
  });
};

const listen = async (options: WebUiOptions, port: number): Promise<WebUiServer> => {
  const routes = createRoutes(options);
  const server = createServer(serveRoutes({ routes, checkRequest: checkHost, formatError: toHttpErrorResponse }));
  const limits = { clock: options.clock, connectionsMax, requestMsMax, responseMsMax: Number.POSITIVE_INFINITY };
  const connections = new Connections(server, limits);
  connections.watch(server);
  server.on('upgrade', (request, socket: Socket) => {
    connections.beginRequest(socket);
    void handleUpgrade(options, request, socket);
  });
  const close = async (): Promise<void> => {
    const programsClosed = options.programs.close();
    await connections.close();
    await programsClosed;
  };
  return { url: await listenOnPort(server, host, port), close };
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
    ...(cluster === undefined ? [] : createHistoryRoutes(cluster.past)),
    { path: '/about', handle: () => jsonResponse(200, describeServer(options)) },
    { matches: () => true, handle: serveStaticFile },
  ];
};

const delegateTo =
  (handler: RequestHandler) =>
  async ({ request, response }: RequestContext): Promise<undefined> => {
    await handler.handle(request, response);
  };

/** To a client without a cluster key, these routes look like missing files. */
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

const describeServer = ({ cluster, folders, server }: WebUiOptions): object => ({
  version,
  cluster: cluster?.name ?? null,
  systemKey: cluster?.systemKey ?? null,
  server: server && checkServers(server).servers.join(', '),
  inboxPrefix: server?.inboxPrefix,
  hasFolders: folders !== undefined,
});

/** The web UI loads nothing from other origins, and no other site may embed it in a frame. */
const securityHeaders = {
  'Content-Security-Policy':
    "default-src 'none'; script-src 'self'; worker-src 'self'; style-src 'self' 'unsafe-inline'; font-src 'self'; " +
    "img-src 'self' data: blob:; connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
  'Cross-Origin-Resource-Policy': 'same-origin',
  'Referrer-Policy': 'no-referrer',
  'X-Content-Type-Options': 'nosniff',
};

const notFoundResponse = errorResponse(404, 'NOT_FOUND', 'no such file in the web UI');

const serveStaticFile: Route['handle'] = async ({ path, request, response }) => {
  const file = await readStaticFile(path);
  if (file === undefined) return notFoundResponse;
  const cacheControl = file.isImmutable ? 'public, max-age=31536000, immutable' : 'no-cache';
  const headers = { 'Content-Type': file.type, 'Content-Length': file.body.length, 'Cache-Control': cacheControl };
  response.writeHead(200, { ...securityHeaders, ...headers });
  response.end(request.method === 'HEAD' ? undefined : file.body);
  return undefined;
};

/** The folder with the built web UI. */
const staticDir = fileURLToPath(new URL('../../visualizer/webUi', import.meta.url));

const contentTypes: Readonly<Record<string, string>> = {
  '.html': 'text/html; charset=utf-8',
  '.js': 'text/javascript; charset=utf-8',
  '.css': 'text/css; charset=utf-8',
  '.svg': 'image/svg+xml',
  '.woff2': 'font/woff2',
  '.txt': 'text/plain; charset=utf-8',
};

/** Matches the only paths that are served, which prevents path traversal. */
const staticPathPattern = /^\/(assets\/)?[A-Za-z0-9_-]+(\.[A-Za-z0-9_-]+)+$/;

interface StaticFile {
  readonly type: string;
  readonly body: Uint8Array;
  /** Whether the name contains a content hash, so that browsers may cache the file indefinitely. */
  readonly isImmutable: boolean;
}

/** Reads a static file. Returns undefined if there is no such file. */
const readStaticFile = async (path: string): Promise<StaticFile | undefined> => {
  const name = path === '/' ? '/index.html' : path;
  const type = contentTypes[extname(name)];
  if (type === undefined || !staticPathPattern.test(name)) return undefined;
  try {
    return { type, body: await readFile(join(staticDir, name)), isImmutable: name.startsWith('/assets/') };
  } catch {
    return undefined;
  }
};

// ── WebSocket proxy ─────────────────────────────────────────────────────────

const handleUpgrade = async (
  { cluster, clock, server }: WebUiOptions,
  request: IncomingMessage,
  socket: Socket,
): Promise<void> => {
  const { headers, url } = request;
  const isAllowed = url === '/nats' && hasLoopbackHost(headers) && isSameOrigin(headers);
  if (isAllowed && cluster !== undefined) return proxyWebSocket(request, socket, cluster.websockets(), clock);
  // The bridge requires no key, so it is restricted to the user who runs this server.
  if (isAllowed && server !== undefined && (await isOwnUser(socket)))
    return bridgeWebSocket(request, socket, server, clock);
  socket.end('HTTP/1.1 403 Forbidden\r\nConnection: close\r\nContent-Length: 0\r\n\r\n');
};

/** The WebSocket address of one nats-server. */
interface WebsocketAddress {
  readonly host: string;
  readonly port: number;
  /** Set if the server uses TLS. `ca` is a PEM certificate, or undefined for the system's trust store. */
  readonly tls?: { readonly ca: string | undefined };
}

/** Lists the cluster's main server, and then the server of each validator whose files are on this machine. */
const listWebsocketAddresses = ({ dir, config }: Pick<ClusterFiles, 'dir' | 'config'>): readonly WebsocketAddress[] => {
  const nodes = join(dir, 'nodes');
  const names = config.nats.servers !== undefined && existsSync(nodes) ? readdirSync(nodes).sort() : [];
  const validatorServers = names.flatMap((name) => readServerFile(join(nodes, name)) ?? []);
  const caFile = resolveTlsFiles(dir, config.nats.tls)?.caFile;
  const ca = caFile === undefined ? undefined : readFileSync(caFile, 'utf8');
  const addresses = [config.nats, ...validatorServers].flatMap(({ url, websocketPort: port }) => {
    if (port === undefined) return [];
    const { host } = hostAndPort(url);
    return [{ host, port, ...(url.startsWith('tls:') || config.nats.tls !== undefined ? { tls: { ca } } : {}) }];
  });
  return addresses.filter(
    (address, index) =>
      addresses.findIndex(({ host, port }) => host === address.host && port === address.port) === index,
  );
};

const connectMsMax = 2_000;
/** The RFC 6455 handshake headers that are forwarded. `Origin` is omitted, because it was already checked here. */
const forwardedHeaders = [
  'upgrade',
  'connection',
  'sec-websocket-key',
  'sec-websocket-version',
  'sec-websocket-protocol',
];

/**
 * Proxies the browser's WebSocket to one of the cluster's nats-servers, byte for byte. The browser then needs only one
 * address, and nats-server needs no origin list, which it cannot reload. Authentication stays end to end.
 */
const proxyWebSocket = async (
  request: IncomingMessage,
  client: Socket,
  servers: readonly WebsocketAddress[],
  clock: Clock,
): Promise<void> => {
  client.on('error', () => undefined);
  for (const address of servers) {
    const server = await connectToServer(address, clock);
    if (server === undefined) continue;
    if (client.destroyed) server.destroy();
    else pipeSockets(request, client, server, address);
    return;
  }
  client.end('HTTP/1.1 502 Bad Gateway\r\nConnection: close\r\nContent-Length: 0\r\n\r\n');
};

/** Resolves with undefined if the server is unreachable. */
const connectToServer = ({ host, port, tls }: WebsocketAddress, clock: Clock): Promise<Socket | undefined> =>
  new Promise((resolve) => {
    const onConnect = (): void => {
      clock.cancel(timeout);
      resolve(socket);
    };
    const serverNameOption = isIpAddress(host) ? {} : { servername: host };
    const socket =
      tls === undefined
        ? connect({ host, port }, onConnect)
        : connectTls({ host, port, ...serverNameOption, ...tls }, onConnect);
    const timeout = clock.after(connectMsMax, () => socket.destroy(new Error('no answer')));
    socket.on('error', () => {
      clock.cancel(timeout);
      resolve(undefined);
    });
  });

const pipeSockets = (
  { headers }: IncomingMessage,
  client: Socket,
  server: Socket,
  { host, port }: WebsocketAddress,
): void => {
  const headerLines = forwardedHeaders.flatMap((name) =>
    headers[name] === undefined ? [] : [`${name}: ${headers[name]}`],
  );
  server.write(`${['GET / HTTP/1.1', `host: ${host}:${port}`, ...headerLines].join('\r\n')}\r\n\r\n`);
  server.on('close', () => client.destroy());
  client.on('close', () => server.destroy());
  client.pipe(server).pipe(client);
};
