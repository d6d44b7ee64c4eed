/** Checks a version of nats-server against the table in bus/nats/versions.ts, for `doctor` and `init`. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { isLoopback } from '../../bus/nats/servers.ts';
import {
  isAtLeast,
  listServerProblems,
  productionWarning,
  type ServerProblem,
  serverVersionMin,
  suggestedServerVersion,
  versionWithout,
} from '../../bus/nats/versions.ts';
import { messageOf } from '../../cluster/errors.ts';
import { hostAndPort } from '../../cluster/files/servers/addresses.ts';
import type { WebsocketListener } from '../../cluster/files/servers/websocketListeners.ts';
import { findNatsServer } from '../../cluster/install/findNatsServer.ts';
import type { Env } from '../../runtime/base/userDirectories.ts';
import { type CheckResult, fail, ok, warn } from './checkResult.ts';

/** With this many servers or more, JetStream data is replicated by quorum. */
const replicatedServersMin = 3;
const versionTimeoutMs = 5_000;

/** How a cluster uses nats-server. */
export interface ServerUse {
  /** The number of servers in the cluster, or 0 if none of them runs on this machine. */
  readonly serverCount: number;
  /** Set for an application, whose server Isochron never starts. */
  readonly isApplication?: true;
  /** Whether other machines use the servers, which makes the cluster a production setup. */
  readonly isNetworked?: boolean;
  readonly websockets?: readonly WebsocketListener[];
}

/** @throws if this machine has no working nats-server */
export const inspectLocalServer = async (env: Env) => {
  const binary = findNatsServer(env);
  const { stdout } = await promisify(execFile)(binary, ['--version'], { timeout: versionTimeoutMs });
  return { binary, version: /v(\d+\.\d+\.\d+)/.exec(stdout)?.[1] };
};

/** Checks this machine's nats-server. The first result is about the binary itself. */
export const localServerChecks = async (
  env: Env,
  { serverCount, isApplication, isNetworked, websockets = [] }: ServerUse,
): Promise<readonly CheckResult[]> => {
  if (isApplication) return [ok('nats-server', 'not needed here: Isochron starts no server for an application')];
  if (serverCount === 0) return [ok('nats-server', "not needed here: the cluster's servers run on other machines")];
  try {
    const { binary, version } = await inspectLocalServer(env);
    if (version === undefined) return [warn('nats-server', `${binary} does not report its version`)];
    return [serverVersionCheck(binary, version, serverCount, isNetworked), ...websocketChecks(version, websockets)];
  } catch (error) {
    return [fail('nats-server', messageOf(error))];
  }
};

const installAdvice = (versionMin: string): string =>
  `install ${suggestedServerVersion} (recommended), or at least ${versionMin}`;

const describeProblems = (problems: readonly ServerProblem[]): string =>
  `${problems.map(({ risk }) => risk).join(', and ')}; ${installAdvice(versionWithout(problems))}`;

export const isNetworkUrl = (url: string): boolean => !isLoopback(hostAndPort(url).host);

export const serverVersionCheck = (
  binary: string,
  version: string,
  serverCount = 1,
  isNetworked = false,
): CheckResult => {
  const server = `${binary} v${version}`;
  if (!isAtLeast(version, serverVersionMin))
    return fail('nats-server', `${server}; ${installAdvice(serverVersionMin)}`);
  const warning = isNetworked ? productionWarning(version) : undefined;
  if (warning !== undefined) return warn('nats-server', `${server}: ${warning}`);
  const problems = listServerProblems(version, 'replicated');
  if (problems.length === 0) return ok('nats-server', `${server} (supports any number of servers)`);
  if (serverCount >= replicatedServersMin)
    return warn('nats-server', `${server}, which is too old for three or more servers: ${describeProblems(problems)}`);
  const advice = `for three, ${installAdvice(versionWithout(problems))}`;
  return ok('nats-server', `${server} (supports one or two servers; ${advice})`);
};

/** Warns if other machines can reach a WebSocket port of a server that lacks its security fixes. */
export const websocketChecks = (version: string, websockets: readonly WebsocketListener[]): readonly CheckResult[] => {
  const addresses = websockets.filter(({ host }) => !isLoopback(host)).map(({ host, port }) => `${host}:${port}`);
  const problems = listServerProblems(version, 'publicWebsocket');
  if (addresses.length === 0 || problems.length === 0) return [];
  const exposure = `nats-server v${version} accepts WebSocket connections at ${addresses.join(', ')}`;
  const alternative = 'or turn the port off (docs/deploy.md#do-without-the-websocket-port)';
  return [warn('websocket', `${exposure}: ${describeProblems(problems)}, ${alternative}`)];
};
