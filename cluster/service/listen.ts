/** Opens the sockets and ports on which a node's local service listens. */
import { rmSync } from 'node:fs';
import type { AddressInfo, Server } from 'node:net';
import { addressText } from '../../runtime/observability/http.ts';
import { systemCodeOf } from '../errors.ts';

export const serviceHostDefault = '127.0.0.1';

/** Checks whether another process has the port, perhaps a previous run of this node that is still shutting down. */
export const isPortTaken = (error: unknown): boolean => systemCodeOf(error) === 'EADDRINUSE';
/** Delay before retrying a port that is in use. */
export const portRetryMs = 5_000;

/**
 * The size of `sockaddr_un.sun_path` without its terminator. Linux would truncate a longer path and listen on the wrong
 * one.
 */
const socketPathBytesMax = process.platform === 'darwin' ? 103 : 107;

/** Returns why no socket can be created at this path, or undefined if one can. */
export const socketPathProblem = (path: string): string | undefined => {
  const bytes = Buffer.byteLength(path);
  if (bytes <= socketPathBytesMax) return undefined;
  return `expected a path of at most ${socketPathBytesMax} bytes, got ${bytes}; move the directory, or set service.port in isochron.json`;
};

/**
 * Listens on a Unix socket. A stale socket is replaced, which is safe because only one process can hold a node's store.
 */
export const listenOnSocket = (server: Server, path: string): Promise<string> =>
  new Promise((resolve, reject) => {
    const problem = socketPathProblem(path);
    if (problem !== undefined) return reject(new Error(problem));
    rmSync(path, { force: true });
    server.on('error', reject);
    // The socket is writable by all, because the permissions of its directory control who may connect.
    server.listen({ path, writableAll: true }, () => resolve(path));
  });

/** Listens on a port or socket that was opened by another process and passed as a file descriptor. */
export const listenOnFd = (server: Server, fd: number): Promise<string> =>
  new Promise((resolve, reject) => {
    server.on('error', reject);
    server.listen({ fd }, () => {
      // A Unix socket has no port.
      const boundAddress = server.address() as AddressInfo | null;
      resolve(
        boundAddress?.port === undefined
          ? `descriptor ${fd}`
          : `http://${addressText(boundAddress.address, boundAddress.port)}`,
      );
    });
  });
