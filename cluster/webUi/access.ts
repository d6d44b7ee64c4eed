/**
 * Controls access to the web UI's server. Any local user can connect to its port, so the address that it prints begins
 * with a random token, as in `http://127.0.0.1:4290/<token>/`. The token exists only in this process. The page uses
 * relative URLs, so all of its requests carry it. A cookie would not do, because browsers send cookies to every port.
 *
 * Linux also reveals who owns a connection. There, the same user needs no token for machine files and `isochron/inspect`.
 * Everything that has a role needs the token, or else a viewer's old tab would gain the rights of the next server.
 *
 * Another site cannot supply the token, so only requests without it need the checks of `Host` and `Origin`. A proxy that
 * rewrites `Host` or ends TLS would fail those checks.
 */
import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import type { IncomingMessage } from 'node:http';
import { isLoopback } from '../../bus/nats/servers.ts';
import { toHex, utf8 } from '../../protocol/bytes.ts';
import { equalBytes } from '../../protocol/crypto.ts';
import { isOwnSocket, socketTablePaths } from '../../runtime/inspect/socketUsers.ts';
import type { Route } from '../../runtime/observability/httpRoutes.ts';
import { createRandom } from '../../runtime/world/random.ts';

const tokenBytes = 16;
const tokenPrefixPattern = /^\/([0-9a-f]{32})(?=[/?]|$)/;

const requestsWithToken = new WeakSet<IncomingMessage>();

export const createAccessToken = (): string => toHex(createRandom().bytes(tokenBytes));

/**
 * Removes the token from a request's URL, and remembers whether it was right. The token of an earlier server is removed
 * too, so that an open tab can still load the page, and learn that its token has ended.
 */
export const takeAccessToken = (request: IncomingMessage, token: string): void => {
  const [prefix, presentedToken] = tokenPrefixPattern.exec(request.url ?? '') ?? [];
  if (prefix === undefined || presentedToken === undefined) return;
  if (request.url?.[prefix.length] === '/') request.url = request.url.slice(prefix.length);
  if (equalBytes(utf8(presentedToken), utf8(token))) requestsWithToken.add(request);
};

/** The page's relative URLs need the slash after the token. The redirect is relative too, so it keeps a proxy's prefix. */
export const finalSlashRoute: Route = {
  matches: ({ path }) => tokenPrefixPattern.exec(path)?.[0] === path,
  handle: ({ path, response }) => void response.writeHead(302, { Location: `.${path}/` }).end(),
};

/** Whether a URL names this machine. The names below `localhost` are reserved for it (RFC 6761). */
export const isLocalUrl = (url: string): boolean =>
  URL.canParse(url) && isLoopback(new URL(url).hostname.replace(/^.+\.localhost$/, 'localhost'));

export const hasAccessToken = (request: IncomingMessage): boolean => requestsWithToken.has(request);

/** Whether a request has the token, or is known to come from this user or root. */
export const isOwnUser = async (request: IncomingMessage): Promise<boolean> => {
  if (hasAccessToken(request)) return true;
  const { remotePort = 0, localPort = 0 } = request.socket;
  return (await isOwnSocket(readFile, { port: remotePort, remotePort: localPort })) === true;
};

/**
 * Whether an application may report its actors. Applications know only the port, so a system that cannot identify users
 * admits all of them. Reporting reveals nothing about other applications.
 */
export const mayReport = async (request: IncomingMessage): Promise<boolean> =>
  !socketTablePaths.some((path) => existsSync(path)) || isOwnUser(request);
