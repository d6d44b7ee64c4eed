/**
 * Opens a node's service for local applications: a Unix socket in the node directory and, if configured, a TCP port.
 * Failures here never stop the node.
 *
 * A Unix socket needs no free port, cannot be opened by browsers, and is protected by the directory permissions.
 * Requests go to the same handlers as on the bus, so the replies are identical. Trade-off: the path is limited to 107
 * bytes, and TCP-only clients need a port to be configured.
 */
import { existsSync, readFileSync } from 'node:fs';
import type { Server as HttpServer } from 'node:http';
import { createServer, type Server } from 'node:net';
import type { ServedNode } from '../../actors/service/methods.ts';
import type { NodeWorld } from '../../actors/world.ts';
import { toHex } from '../../protocol/bytes.ts';
import { healthTimeoutMs } from '../../protocol/service/methods.ts';
import { addressText, Connections, listenOnPort } from '../../runtime/observability/http.ts';
import type { System } from '../../runtime/system/system.ts';
import type { Random } from '../../runtime/world/world.ts';
import { sleepUnlessAborted } from '../../timing/waiting.ts';
import { messageOf } from '../errors.ts';
import { type NodeFiles, nodePaths } from '../files/nodeFiles.ts';
import { secretFile, writeFileAtomic } from '../files/write.ts';
import type { BearerToken } from './http.ts';
import { isPortTaken, listenOnFd, listenOnSocket, portRetryMs, serviceHostDefault } from './listen.ts';

const requestMsMax = 15_000;
/** This is longer than any reply takes. */
const responseMsMax = healthTimeoutMs + 1_000;
const tokenBytes = 32;
const tokenPattern = /^[0-9a-f]{64}$/;

export interface NodeServiceOptions {
  readonly files: Pick<NodeFiles, 'dir' | 'config'>;
  readonly world: NodeWorld;
  readonly system: Pick<System, 'facts' | 'memory'>;
  readonly askOwnNode: ServedNode['askOwnNode'];
  /** The environment variables, which tell whether `up` or systemd already listens on the service's addresses. */
  readonly env?: Readonly<Record<string, string | undefined>>;
}

/** `up` sets this variable when it holds the node's service addresses and proxies to the node's private socket. */
export const serviceProxiedEnvVar = 'ISOCHRON_SERVICE_HELD';
/** The first descriptor that systemd passes (sd_listen_fds(3)). */
const firstInheritedFd = 3;

/** Returns the sockets passed by systemd socket activation, which queue connections while the node starts. */
export const inheritedFds = ({ LISTEN_FDS, LISTEN_PID }: NonNullable<NodeServiceOptions['env']>): readonly number[] =>
  LISTEN_PID === String(process.pid)
    ? Array.from({ length: Number(LISTEN_FDS) || 0 }, (_, index) => firstInheritedFd + index)
    : [];

/**
 * Opens the service and returns a function that closes it. Addresses that cannot be opened are logged and skipped, and
 * a port in use is retried.
 */
export const serveNode = async (options: NodeServiceOptions): Promise<() => Promise<void>> => {
  const { env = {}, files, world } = options;
  const paths = nodePaths(files.dir);
  const listeners: Listener[] = [];
  const abortController = new AbortController();
  const openListener = async (
    address: string,
    listen: (server: Server) => Promise<string>,
    { isRetry = false } = {},
  ): Promise<string | undefined> => {
    try {
      const listener = createListener(options, loadOrCreateToken(paths.serviceToken, world.random));
      const url = await listen(listener.server);
      world.log.info('service_served', { url });
      listeners.push(listener);
      return url;
    } catch (error) {
      if (!isRetry) world.log.warn('service_unavailable', { url: address, reason: messageOf(error) });
      if (isPortTaken(error))
        void sleepUnlessAborted(world.clock, portRetryMs, abortController.signal).then(async () => {
          if (!abortController.signal.aborted) await openListener(address, listen, { isRetry: true });
        });
      return undefined;
    }
  };
  const isProxied = env[serviceProxiedEnvVar] !== undefined;
  const socketPath = isProxied ? paths.nodeSocket : paths.serviceSocket;
  const inheritedUrls = await Promise.all(
    inheritedFds(env).map((fd) => openListener(`descriptor ${fd}`, (server) => listenOnFd(server, fd))),
  );
  const isPort = (url: string | undefined): boolean => url?.startsWith('http:') === true;
  if (inheritedUrls.every((url) => url === undefined || isPort(url)))
    await openListener(socketPath, (server) => listenOnSocket(server, socketPath));
  if (files.config.service !== undefined && !isProxied && !inheritedUrls.some(isPort)) {
    const { host = serviceHostDefault, port } = files.config.service;
    await openListener(`http://${addressText(host, port)}`, (server) => listenOnPort(server, host, port));
  }
  return async () => {
    abortController.abort();
    await Promise.all(listeners.map(({ close }) => close()));
  };
};

interface Listener {
  readonly server: Server;
  close(): Promise<void>;
}

/** Creates a listener that hands its connections to an HTTP server, which is loaded on the first connection. */
const createListener = ({ world, system, askOwnNode }: NodeServiceOptions, token: BearerToken): Listener => {
  const { clock, log } = world;
  const node = { ...world, facts: system.facts, memory: system.memory, askOwnNode };
  const loadHttpServer = async (): Promise<HttpServer> => {
    const http = (await import('./http.ts')).createServiceServer({ node, clock, log, token });
    connections.watch(http);
    return http;
  };
  let http: Promise<HttpServer> | undefined;
  const server = createServer((socket) => {
    http ??= loadHttpServer();
    http.then(
      (httpServer) => httpServer.emit('connection', socket),
      () => socket.destroy(),
    );
  });
  const connections = new Connections(server, { clock, requestMsMax, responseMsMax });
  return { server, close: () => connections.close() };
};

/** Returns the node's bearer token, creating it if it is missing or was left incomplete by a crash. */
const loadOrCreateToken = (file: string, random: Random): BearerToken => {
  const storedToken = existsSync(file) ? readFileSync(file, 'utf8').trim() : '';
  if (tokenPattern.test(storedToken)) return { file, text: storedToken };
  const text = toHex(random.bytes(tokenBytes));
  // Applications keep copies of the token, so it must survive a power cut.
  writeFileAtomic(secretFile(file, `${text}\n`));
  return { file, text };
};
