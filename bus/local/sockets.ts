/**
 * The Unix sockets through which tools inspect an application that runs without NATS. Each connection is linked to the
 * application's hub, its in-memory substitute for a nats-server. As with tmux, a user's sockets are in a directory that
 * only this user can enter. Both ends check that, because another user could have created it first.
 */
import { once } from 'node:events';
import { lstatSync, mkdirSync, readdirSync, rmSync } from 'node:fs';
import { connect, createServer, type Socket } from 'node:net';
import { isAbsolute, join, resolve } from 'node:path';
import { toHex } from '../../protocol/bytes.ts';
import { sha256Hex } from '../../protocol/crypto.ts';
import type { BusRandom } from '../bus.ts';
import { BusDeniedError } from '../errors.ts';
import { standaloneClusterName } from '../findProcesses.ts';
import type { MemoryHub } from '../memory.ts';
import { inboxRoot, subjectsOf } from '../subjects.ts';
import { linkHub } from './links.ts';

type Env = Readonly<Record<string, string | undefined>>;

/** A socket path is limited to 103 bytes on macOS, and the file name takes up to 53 of them. */
const directoryBytesMax = 50;
const ownerOnlyMode = 0o700;
const groupAndOthersMask = 0o077;
/** `<name>.<pid>.<random>.sock`. The random part separates two systems in one process, and reused process IDs. */
const socketNamePattern = /^([a-z0-9-]+)\.(\d+)\.[0-9a-f]{6}\.sock$/;

/**
 * Returns the directory for the sockets. If its path is too long for a socket, a short directory under /tmp is derived
 * from its hash.
 */
export const socketDirectory = ({ ISOCHRON_INSPECT: setting = '', TMPDIR: temporaryDirectory }: Env): string => {
  const name = `isochron-${process.geteuid?.()}`;
  const directory = isAbsolute(setting) ? resolve(setting) : resolve(temporaryDirectory || '/tmp', name);
  return Buffer.byteLength(directory) <= directoryBytesMax
    ? directory
    : `/tmp/${name}-${sha256Hex(directory).slice(0, 16)}`;
};

export interface ApplicationSocket {
  readonly path: string;
  /** The application's node name. */
  readonly name: string;
  readonly pid: number;
}

/** @throws BusDeniedError if other users have access to the directory */
export const listSockets = (directory: string): readonly ApplicationSocket[] => {
  const stats = lstatSync(directory, { throwIfNoEntry: false });
  if (stats === undefined) return [];
  if (!stats.isDirectory() || stats.uid !== process.geteuid?.() || (stats.mode & groupAndOthersMask) !== 0)
    throw new BusDeniedError(
      `${directory} must be a directory that only you can access; set ISOCHRON_INSPECT to the path of another one`,
    );
  return readdirSync(directory).flatMap((file) => {
    const [, name, pid] = socketNamePattern.exec(file) ?? [];
    return name === undefined ? [] : [{ path: join(directory, file), name, pid: Number(pid) }];
  });
};

const errorCodeOf = (error: unknown): string | undefined => (error as NodeJS.ErrnoException).code;

const hasExited = (pid: number): boolean => {
  try {
    process.kill(pid, 0);
    return false;
  } catch (error) {
    return errorCodeOf(error) === 'ESRCH';
  }
};

/** Connects to an application. Returns undefined if it is not listening. */
export const connectSocket = async ({ path }: ApplicationSocket): Promise<Socket | undefined> => {
  const socket = connect(path);
  return once(socket, 'connect').then(
    () => socket,
    () => undefined,
  );
};

/**
 * Deletes the socket of a killed process. A refused connection alone is no proof, because the process may be about to
 * listen. Neither is a missing PID, because the process may run in another PID namespace.
 */
const removeIfStale = async ({ path, pid }: ApplicationSocket): Promise<void> => {
  if (!hasExited(pid)) return;
  const socket = connect(path);
  try {
    await once(socket, 'connect');
  } catch (error) {
    if (errorCodeOf(error) === 'ECONNREFUSED') rmSync(path, { force: true });
  } finally {
    socket.destroy();
  }
};

interface ListenOptions {
  readonly name: string;
  readonly env: Env;
  readonly random: BusRandom;
}

/**
 * Lets the user's other processes send requests to an application's hub, until the returned function is called. Neither
 * the socket nor its connections keep the process alive.
 * @throws BusDeniedError, or a system error
 */
export const listenLocally = async (hub: MemoryHub, { name, env, random }: ListenOptions): Promise<() => void> => {
  if (process.platform === 'win32') throw new BusDeniedError('Windows is not supported');
  const directory = socketDirectory(env);
  mkdirSync(directory, { recursive: true, mode: ownerOnlyMode });
  // Stale sockets would otherwise accumulate while an application keeps crashing.
  for (const socket of listSockets(directory)) await removeIfStale(socket);

  const { live } = subjectsOf(standaloneClusterName, name);
  const connections = new Set<Socket>();
  const server = createServer((socket) => {
    connections.add(socket);
    socket.unref().on('close', () => connections.delete(socket));
    linkHub(hub, socket, [`${inboxRoot}>`, `${live}>`]);
  });
  server.listen({ path: join(directory, `${name}.${process.pid}.${toHex(random.bytes(3))}.sock`), exclusive: true });
  await once(server, 'listening');
  server.unref().on('error', (error) => process.emitWarning(error));
  return () => {
    server.close();
    for (const socket of connections) socket.destroySoon();
  };
};
