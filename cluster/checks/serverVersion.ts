/** Reports a nats-server that can lose acknowledged writes, in a cluster on several machines. */
import { isLoopback } from '../../bus/nats/servers.ts';
import { productionWarning } from '../../bus/nats/versions.ts';
import type { HealthCheck } from '../../protocol/health.ts';
import type { Clock } from '../../timing/clock.ts';
import { hostAndPort } from '../files/servers/addresses.ts';
import { probeServerInfo } from '../host/servers/serverInfo.ts';
import { upgradeAdvice } from '../install/findNatsServer.ts';
import { checkResultBuilders, type Monitor } from './monitor.ts';

const probeTimeoutMs = 2_000;
/** The version changes only when the server restarts, so it is read rarely. */
const versionAgeMaxMs = 60_000;

const { ok, problem } = checkResultBuilders('server version');

/** Returns no monitor for a loopback address, which other machines cannot use. */
export const serverVersionMonitors = (url: string, clock: Clock): readonly Monitor[] => {
  if (isLoopback(hostAndPort(url).host)) return [];
  let warning: string | undefined;
  let nextProbeMs = 0;
  const probe = async (): Promise<void> => {
    if (clock.elapsed() < nextProbeMs) return;
    // Other checks report a server that does not respond.
    const info = await probeServerInfo(url, clock, probeTimeoutMs);
    if (info === undefined) return;
    warning = productionWarning(info.version);
    nextProbeMs = clock.elapsed() + versionAgeMaxMs;
  };
  const advice = `on the server's machine, ${upgradeAdvice(process.env)}. Then restart the validators one at a time`;
  const check = (): HealthCheck => (warning === undefined ? ok() : problem('warning', warning, { advice }));
  return [{ probe, check }];
};
