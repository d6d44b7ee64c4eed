/**
 * Identifies the user behind a local TCP connection. The web UI server and inspected applications use ports that any
 * local user can reach, so each side checks that its peer belongs to the same user. Only Linux provides this
 * information. This module can also be loaded in browsers.
 */

/** The signature of `readFile` in `node:fs/promises`. */
type ReadText = (file: string, encoding: 'utf8') => Promise<string>;

interface LocalSocket {
  readonly port: number;
  /** The remote port is 0 for a listening socket. */
  readonly remotePort: number;
}

/** TCP states, as Linux writes them in its socket tables. */
const listenState = '0A';
const establishedState = '01';
const userIdColumn = 7;
/** The lookup is retried, because the kernel can omit a socket while the table is changing. */
const lookupAttemptsMax = 3;

/** Linux lists its sockets here. */
export const socketTablePaths = ['/proc/self/net/tcp', '/proc/self/net/tcp6'];

/**
 * Whether every socket with these ports belongs to this user or to root. Resolves with undefined if there is no such
 * socket or no socket table. Addresses are ignored, so another user cannot hide behind a socket with the same ports.
 */
export const isOwnSocket = async (readText: ReadText, socket: LocalSocket): Promise<boolean | undefined> => {
  for (let attempt = 0; attempt < lookupAttemptsMax; attempt++) {
    // A table that cannot be read counts as empty, because it is missing on other systems or without IPv6.
    const isOwn = isOwnSocketInTables(
      await Promise.all(socketTablePaths.map((file) => readText(file, 'utf8').catch(() => ''))),
      socket,
    );
    if (isOwn !== undefined) return isOwn;
  }
  return undefined;
};

/** Implements `isOwnSocket` for socket tables that have already been read. */
export const isOwnSocketInTables = (
  tables: readonly string[],
  { port, remotePort }: LocalSocket,
): boolean | undefined => {
  const ownUserId = process.getuid?.();
  const userIds = tables
    .flatMap((table) => table.split('\n').slice(1))
    // The columns are: number, local address, remote address, state, queues, timers, retransmits, user.
    .map((line) => line.trim().split(/\s+/))
    .filter(
      ([, local, remote, state]) =>
        parsePort(local) === port &&
        parsePort(remote) === remotePort &&
        state === (remotePort === 0 ? listenState : establishedState),
    )
    .map((row) => Number(row[userIdColumn]));
  return ownUserId === undefined || userIds.length === 0
    ? undefined
    : userIds.every((userId) => userId === ownUserId || userId === 0);
};

/** Extracts the port from a hexadecimal address such as `0100007F:10C2`. */
const parsePort = (address = ''): number => Number.parseInt(address.slice(address.indexOf(':') + 1), 16);
