/**
 * Connects a command to the user's applications that run with `ISOCHRON_INSPECT`, through their Unix sockets. An
 * in-memory message hub takes the place of the NATS server, so the command uses the same subjects and RPC methods.
 */
import type { Socket } from 'node:net';
import { discoveryPrefix } from '../bus/discovery.ts';
import { standaloneClusterName } from '../bus/findProcesses.ts';
import { linkHub } from '../bus/local/links.ts';
import { type ApplicationSocket, connectSocket, listSockets, socketDirectory } from '../bus/local/sockets.ts';
import { MemoryHub } from '../bus/memory.ts';
import { subjectsOf } from '../bus/subjects.ts';
import { sleepUnlessAborted } from '../timing/waiting.ts';
import { messageOf, UsageError } from './errors.ts';
import type { Caller } from './findCluster.ts';

/** How often a long-running command looks for applications that have started or restarted. */
const rescanIntervalMs = 500;

export interface LocalApplications {
  readonly hub: MemoryHub;
  /** The node names of the applications that were running when the command connected. */
  readonly names: readonly string[];
}

/**
 * Lists the inspectable applications that are running, by name.
 * @throws BusDeniedError if the socket directory is not private
 */
export const listLocalApplications = async (env: Caller['env']): Promise<readonly ApplicationSocket[]> => {
  const running: ApplicationSocket[] = [];
  for (const application of listSockets(socketDirectory(env))) {
    const socket = await connectSocket(application);
    socket?.destroy();
    if (socket !== undefined) running.push(application);
  }
  return running.sort((a, b) => a.name.localeCompare(b.name));
};

/**
 * Connects to all inspectable applications until the command exits. If there are none, it returns undefined, or with
 * `waitForFirst` waits until one starts or the command exits.
 * @throws UsageError if two applications have the same name; BusDeniedError if the socket directory is not private
 */
export const connectLocalApplications = async (
  caller: Pick<Caller, 'clock' | 'env' | 'onExit'>,
  { waitForFirst = false } = {},
): Promise<LocalApplications | undefined> => {
  const { clock, env } = caller;
  const hub = new MemoryHub({ clock });
  const links = new Map<string, ApplicationSocket & { readonly socket: Socket }>();
  const exitController = new AbortController();
  caller.onExit(() => {
    exitController.abort();
    for (const { socket } of links.values()) socket.destroy();
  });

  /** Connects newly started applications to the hub, and returns those whose name is already taken. */
  const scan = async (): Promise<readonly ApplicationSocket[]> => {
    const duplicates: ApplicationSocket[] = [];
    for (const application of listSockets(socketDirectory(env))) {
      const { name, path } = application;
      const socket = links.get(name)?.path === path ? undefined : await connectSocket(application);
      if (socket === undefined) continue;
      if (links.has(name)) duplicates.push(application);
      if (links.has(name) || exitController.signal.aborted) {
        socket.destroy();
        continue;
      }
      links.set(name, { ...application, socket });
      socket.on('close', () => links.delete(name));
      linkHub(hub, socket, [`${subjectsOf(standaloneClusterName, name).requestPrefix}>`, `${discoveryPrefix}>`]);
    }
    return duplicates;
  };
  const rescanWhile = async (shouldContinue: () => boolean): Promise<void> => {
    while (shouldContinue()) {
      await sleepUnlessAborted(clock, rescanIntervalMs, exitController.signal);
      if (exitController.signal.aborted) return;
      await scan();
    }
  };

  const [duplicate] = await scan();
  if (duplicate !== undefined)
    throw new UsageError(
      `the processes ${links.get(duplicate.name)?.pid} and ${duplicate.pid} are both named '${duplicate.name}'; stop one, or set ISOCHRON_INSPECT to the absolute path of a separate directory for one of them and for this command`,
    );
  if (waitForFirst) await rescanWhile(() => links.size === 0);
  if (links.size === 0) return undefined;
  rescanWhile(() => true).catch((error: unknown) => process.emitWarning(messageOf(error)));
  return { hub, names: [...links.keys()].sort() };
};
