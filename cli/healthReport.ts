/** Obtains a complete health report for `status` and `doctor`, from a cluster or from one local node. */

import { accessSync, constants, existsSync } from 'node:fs';
import { askService } from '../client/service.ts';
import { commandText, serviceCommand } from '../cluster/commandText.ts';
import { ClusterStoppedError, ClusterUnavailableError, messageOf } from '../cluster/errors.ts';
import type { NodeConfigJson } from '../cluster/files/configSchema.ts';
import { nodePaths } from '../cluster/files/nodeFiles.ts';
import { withFileErrors } from '../cluster/files/read.ts';
import { socketPathProblem } from '../cluster/service/listen.ts';
import { isNodeRunning } from '../cluster/status/localNode.ts';
import { IsochronError } from '../protocol/errors.ts';
import type { HealthReport } from '../protocol/health.ts';
import { healthTimeoutMs } from '../protocol/service/methods.ts';
import { pollUntil } from '../timing/waiting.ts';
import type { Context } from './context.ts';

/**
 * How long to wait for pending health checks. This is longer than the checks' grace periods, so they should all have a
 * result by then.
 */
const settleTimeoutMs = 12_000;
const pollIntervalMs = 500;

/** Polls while any check is still pending, so that a cluster that has just started gets no warnings. */
export const pollUntilSettled = async <T extends Pick<HealthReport, 'settling'>>(
  { clock, signal }: Pick<Context, 'clock' | 'signal'>,
  fetchReport: () => Promise<T>,
  isConclusive: (report: T) => boolean = () => false,
): Promise<T> => {
  let lastReport: T | undefined;
  const hasSettled = async (): Promise<boolean> => {
    lastReport = await fetchReport();
    return !lastReport.settling || isConclusive(lastReport);
  };
  await pollUntil(clock, hasSettled, { intervalMs: pollIntervalMs, timeoutMs: settleTimeoutMs, signal });
  // `lastReport` is set, because `pollUntil` always checks at least once.
  return lastReport as T;
};

/** Timeout for a health request. It includes the time that the node spends waiting for replies from its peers. */
const timeoutsMs = { validator: 12_000, device: healthTimeoutMs + 2_000 };

/**
 * Requests the health report from a local node through its service socket.
 * @throws ClusterStoppedError if the node is not running
 * @throws ClusterUnavailableError if it does not respond
 */
export const fetchNodeReport = async (dir: string, { cluster, name, role }: NodeConfigJson): Promise<HealthReport> => {
  // This is checked first, because connecting to a systemd-activated socket would start the node.
  if (!isNodeRunning(dir)) {
    // A store that this user cannot open looks unlocked, which is no proof that the node has stopped.
    const { store } = nodePaths(dir);
    if (existsSync(store)) withFileErrors(store, () => accessSync(store, constants.R_OK));
    const startCommand = `${serviceCommand('start', name)}, or ${commandText(['node', dir])}`;
    throw new ClusterStoppedError(`${name} is not running`, { cluster, start: startCommand });
  }
  const problem = socketPathProblem(nodePaths(dir).serviceSocket);
  if (problem !== undefined)
    throw new ClusterUnavailableError(`${name} cannot be queried, because it has no service.sock: ${problem}`);
  try {
    const { optionalComponents = [], ...report } = await askService(
      dir,
      'get_health',
      {},
      { timeoutMs: timeoutsMs[role] },
    );
    return { ...report, components: [...report.components, ...optionalComponents] };
  } catch (error) {
    if (!(error instanceof IsochronError)) throw error;
    throw new ClusterUnavailableError(
      `${name} is running but does not report its health: ${messageOf(error)}; if this persists, restart it: ${serviceCommand('restart', name)}`,
    );
  }
};

/** Commands that work with a node's directory. All others need the operator key, which a node does not have. */
const localCommands: ReadonlySet<string | undefined> = new Set(['status', 'doctor']);

/** Returns a function that formats a suggested command for a user on the node's own machine. */
export const nodeCommandFormatter =
  (dir: string) =>
  (words: readonly string[]): string =>
    localCommands.has(words[0])
      ? commandText([...words, '--dir', dir])
      : `${commandText(words)} (in the cluster directory)`;
