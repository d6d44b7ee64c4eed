/** `isochron down` stops a cluster that `up` runs on this machine. */

import { resolve } from 'node:path';
import { type ClusterRecord, ClusterRecords } from '../../../cluster/clusterRecords.ts';
import { ClusterUnavailableError } from '../../../cluster/errors.ts';
import { resolveRealDir } from '../../../cluster/files/clusterFiles.ts';
import { type FoundCluster, locateCluster, soleRecordOf } from '../../../cluster/findCluster.ts';
import { findRecordedProcess } from '../../../cluster/processIdentity.ts';
import { findHiddenCluster } from '../../../cluster/status/localNode.ts';
import { describeApplication } from '../../../cluster/target.ts';
import { IsochronError } from '../../../protocol/errors.ts';
import type { Clock } from '../../../timing/clock.ts';
import { pollUntil } from '../../../timing/waiting.ts';
import type { Arguments } from '../../arguments.ts';
import type { Context } from '../../context.ts';
import { type ExitCode, WaitTimeoutError } from '../../exitCodes.ts';

const pollIntervalMs = 50;
/** How long to wait for the nodes of a killed `up`, which exit by themselves. */
const orphanExitMs = 3_000;

export const down = async (context: Context, args: Arguments<'down'>): Promise<ExitCode | undefined> => {
  const { clock, output, signal } = context;
  const { dir: targetDir, record } = findTarget(context, args.dir);
  if (record === undefined) {
    if (targetDir !== undefined) await confirmStopped(context, targetDir, args.timeout);
    const runningDirs = new ClusterRecords(context.env).live().map(({ dir }) => dir);
    const { target } = context;
    const idleText =
      target?.kind === 'local'
        ? `No cluster is running, and down does not apply to ${describeApplication(target)}.`
        : 'Nothing is running.';
    output.result({ stopped: false, dir: null, pid: null }, () =>
      runningDirs.length === 0 ? idleText : `That cluster is not running. Running clusters: ${runningDirs.join(', ')}`,
    );
    return undefined;
  }
  const { dir, pid } = record;
  if (!new ClusterRecords(context.env).canSignal(record)) {
    const message = `the process of the cluster in ${dir} is not visible from here, so it was not stopped; run this command in the container or on the machine where the cluster was started`;
    throw new IsochronError('PROCESS_NOT_VISIBLE', 409, message, { details: { dir, pid } });
  }
  process.kill(pid, 'SIGTERM');
  await waitForExit(record, args.timeout, clock, signal);
  output.result({ stopped: true, dir, pid }, () => `Stopped the cluster in ${dir}.`);
  return undefined;
};

/** Finds the cluster to stop, even one that is still starting, so that `down` works right after `up -d`. */
const findTarget = (context: Context, dirOption: string | undefined): Partial<Pick<FoundCluster, 'dir' | 'record'>> => {
  const records = new ClusterRecords(context.env);
  if (dirOption !== undefined) {
    const dir = resolveRealDir(resolve(context.cwd, dirOption));
    return { dir, record: records.recordOf(dir) };
  }
  try {
    return locateCluster(context);
  } catch (error) {
    if (error instanceof ClusterUnavailableError) return { record: soleRecordOf(records.live()) };
    throw error;
  }
};

/**
 * Checks that no node runs in a cluster directory that has no record.
 * @throws IsochronError `PROCESS_NOT_VISIBLE`
 */
const confirmStopped = async ({ clock, signal }: Context, dir: string, timeoutMs: number): Promise<void> => {
  const options = { intervalMs: pollIntervalMs, timeoutMs: Math.min(timeoutMs, orphanExitMs), signal };
  if (await pollUntil(clock, () => findHiddenCluster(dir) === undefined, options)) return;
  const hiddenCluster = findHiddenCluster(dir);
  if (hiddenCluster !== undefined) throw hiddenCluster.toRefusal();
};

/**
 * Polls until the cluster's process has exited.
 * @throws WaitTimeoutError
 */
const waitForExit = async (
  record: ClusterRecord,
  timeoutMs: number,
  clock: Clock,
  signal: AbortSignal,
): Promise<void> => {
  const hasExited = await pollUntil(clock, () => findRecordedProcess(record) === 'absent', {
    intervalMs: pollIntervalMs,
    timeoutMs,
    signal,
  });
  if (!hasExited) throw new WaitTimeoutError(`process ${record.pid} did not stop`, timeoutMs);
};
