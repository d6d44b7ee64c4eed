/** Checks that no port of any nats-server admits a peer without credentials. */
import { defaultRoutePort, defaultWebsocketPort, hostAndPort } from '../../cluster/files/servers/addresses.ts';
import { type LoginVerdict, probeAnonymousLogin, type ServerPort } from '../../cluster/host/servers/loginProbe.ts';
import type { Clock } from '../../timing/clock.ts';
import { formatCount } from '../render/text.ts';
import { type CheckResult, ok, warn } from './checkResult.ts';

export interface ServerListeners {
  readonly url: string;
  readonly websocketPort?: number | undefined;
  readonly routes?: { readonly port: number } | undefined;
}

/** Returns the listeners of a clustered server whose `server.json` is not on this machine. */
export const defaultListeners = (url: string, cluster: ServerListeners): ServerListeners => ({
  url,
  websocketPort: cluster.websocketPort && defaultWebsocketPort(url),
  routes: { port: defaultRoutePort(url) },
});

const listPorts = ({ routes, url, websocketPort }: ServerListeners): readonly ServerPort[] => {
  const address = { ...hostAndPort(url), hasTls: url.startsWith('tls:') };
  return [
    { ...address, kind: 'client' },
    ...(websocketPort === undefined ? [] : [{ ...address, kind: 'websocket', port: websocketPort } as const]),
    ...(routes === undefined ? [] : [{ ...address, kind: 'route', port: routes.port } as const]),
  ];
};

export const loginsCheck = async (servers: readonly ServerListeners[], clock: Clock): Promise<CheckResult> => {
  const ports = servers.flatMap(listPorts);
  const verdicts = await Promise.all(ports.map((port) => probeAnonymousLogin(port, clock)));
  // A server that is down may admit anyone once it is back. Its other ports may be turned off on purpose.
  const verdictAt = (index: number): LoginVerdict | undefined =>
    verdicts[index] === 'closed' && ports[index]?.kind === 'client' ? 'unknown' : verdicts[index];
  const portsWith = (verdict: LoginVerdict): readonly string[] =>
    ports.flatMap(({ host, kind, port }, index) => (verdictAt(index) === verdict ? `${host}:${port} (${kind})` : []));
  const openPorts = portsWith('admits');
  const untestedPorts = portsWith('unknown');
  if (openPorts.length > 0)
    return warn(
      'logins',
      `a server accepts connections without a key at ${openPorts.join(', ')}; restart its validator with this version, or run the server with the generated nats.conf`,
    );
  if (untestedPorts.length > 0)
    return warn(
      'logins',
      `could not test whether ${untestedPorts.join(', ')} requires a key; run isochron doctor on that machine`,
    );
  const testedPorts = `${formatCount(portsWith('rejects').length, 'port')} of ${formatCount(servers.length, 'server')}`;
  return ok('logins', `connections without a key are rejected on ${testedPorts}`);
};
