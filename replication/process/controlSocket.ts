/** The transport of the control API: one request line and one reply line on a Unix socket or named pipe. */

import { chmodSync, existsSync, lstatSync, realpathSync, rmSync, statSync } from 'node:fs';
import { connect, createServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { FileError, isAccessDenied } from '../../cluster/errors.ts';
import { utf8 } from '../../protocol/bytes.ts';
import type { Clock } from '../../timing/clock.ts';
import { every } from '../../timing/waiting.ts';
import { hashOf } from '../messages/content.ts';
import { privateDirName } from '../messages/paths.ts';
import { readReplicaConfig } from './regionFile.ts';

/** Maximum length of a socket path: 103 bytes on macOS and 107 on Linux. */
const socketPathBytesMax = 103;
const socketNameHashChars = 24;
const ownerOnlyMode = 0o600;
const isWindows = process.platform === 'win32';

/**
 * Returns the candidate socket paths. The first is inside the folder. The second is a fallback for when that path is
 * too long or the file system has no sockets (exFAT). It is in the temporary directory, and its name is derived from
 * the replica's secret key.
 */
const candidateSocketPaths = (folder: string): readonly string[] => {
  const { key } = readReplicaConfig(folder);
  const name = `isochron-${hashOf(utf8(`${key} ${realpathSync.native(folder)}`)).slice(0, socketNameHashChars)}`;
  if (isWindows) return [`\\\\.\\pipe\\${name}`];
  return [join(folder, privateDirName, 'socket'), join(tmpdir(), name)].filter(
    (path) => utf8(path).length <= socketPathBytesMax,
  );
};

/** While a request is being handled, the server sends spaces at this interval as a keepalive. */
const keepAliveMs = 1_000;
const replyTimeoutMs = 10_000;

/**
 * Listens until the signal aborts. The caller must hold the database lock, which proves that any existing socket is
 * stale.
 */
export const listenOnSocket = async (
  folder: string,
  handleLine: (line: string) => Promise<string>,
  { clock, signal }: { readonly clock: Clock; readonly signal: AbortSignal },
): Promise<void> => {
  const sockets = new Set<Socket>();
  const serve = (socket: Socket): void => {
    const closeController = new AbortController();
    sockets.add(socket);
    socket
      .on('error', () => socket.destroy())
      .on('close', () => {
        sockets.delete(socket);
        closeController.abort();
      });
    let line = '';
    socket.setEncoding('utf8').on('data', async (chunk: string) => {
      line += chunk;
      if (!line.endsWith('\n')) return;
      every(clock, keepAliveMs, () => void socket.write(' '), closeController.signal);
      socket.end(`${await handleLine(line)}\n`);
    });
  };
  signal.addEventListener('abort', () => sockets.forEach((socket) => void socket.destroy()), { once: true });
  let failure: unknown;
  for (const address of candidateSocketPaths(folder))
    try {
      return await listen(address, serve, signal);
    } catch (error) {
      failure = error;
    }
  throw failure;
};

const listen = (address: string, serve: (socket: Socket) => void, signal: AbortSignal): Promise<void> =>
  new Promise((resolve, reject) => {
    if (!isWindows) rmSync(address, { force: true });
    const server = createServer(serve).on('error', reject);
    server.listen(address, resolve);
    if (!isWindows && existsSync(address)) chmodSync(address, ownerOnlyMode);
    signal.addEventListener('abort', () => void server.close(), { once: true });
  });

/**
 * Sends a request line and returns the reply, or undefined if no replica is running.
 * @throws FileError if the replica does not respond
 */
export const requestOverSocket = async (folder: string, line: string): Promise<string | undefined> => {
  for (const address of candidateSocketPaths(folder).filter((path) => isTrustedSocket(path, folder))) {
    const socket = connect(address);
    const timeoutError = new FileError(folder, '', 'the process syncing this folder is not responding');
    socket.setTimeout(replyTimeoutMs, () => void socket.destroy(timeoutError));
    try {
      socket.write(`${line}\n`);
      let reply = '';
      for await (const chunk of socket.setEncoding('utf8')) reply += chunk;
      // An incomplete reply means that the replica stopped during the request.
      if (reply.endsWith('\n')) return reply;
    } catch (error) {
      // Any other error means that no replica is listening on this socket, so the next candidate is tried.
      if (error === timeoutError || isAccessDenied(error)) throw error;
    } finally {
      socket.destroy();
    }
  }
  return undefined;
};

/** Checks the socket's owner, because any user can create a socket in the temporary directory. */
const isTrustedSocket = (address: string, folder: string): boolean => {
  if (isWindows) return true;
  const owner = lstatSync(address, { throwIfNoEntry: false })?.uid;
  return owner !== undefined && [0, statSync(join(folder, privateDirName)).uid].includes(owner);
};
