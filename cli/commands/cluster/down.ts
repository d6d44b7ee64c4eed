/** `isochron down` stops a cluster that `up` runs on this machine. */

import { resolve } from 'node:path';
import { type ClusterRecord, ClusterRecords, isRecordedProcessAlive } from '../../../cluster/clusterRecords.ts';
import { ClusterUnavailableError } from '../../../cluster/errors.ts';
import { resolveRealDir } from '../../../cluster/files/clusterFiles.ts';
import { locateCluster } from '../../../cluster/findCluster.ts';
import type { Clock } from '../../../timing/clock.ts';
import { pollUntil } from '../../../timing/waiting.ts';
import type { Arguments } from '../../arguments.ts';
import type { Context } from '../../context.ts';
import { type ExitCode, WaitTimeoutError } from '../../exitCodes.ts';

const pollIntervalMs = 50;

export const down = async (context: Context, args: Arguments<'down'>): Promise<ExitCode | undefined> => {
  const { clock, output, signal } = context;
  const record = findRecord(context, args.dir);
  if (record === undefined) {
    const runningDirs = new ClusterRecords(context.env).live().map(({ dir }) => dir);
    output.result({ stopped: false, dir: null, pid: null }, () =>
      runningDirs.length === 0
        ? 'Nothing is running.'
        : `That cluster is not running. Running clusters: ${runningDirs.join(', ')}`,
    );
    return undefined;
  }
  const { dir, pid } = record;
  process.kill(pid, 'SIGTERM');
  await waitForExit(record, args.timeout, clock, signal);
  output.result({ stopped: true, dir, pid }, () => `Stopped the cluster in ${dir}.`);
  return undefined;
};

/** Finds the cluster to stop, even one that is still starting, so that `down` works right after `up -d`. */
const findRecord = (context: Context, dir: string | undefined): ClusterRecord | undefined => {
  const records = new ClusterRecords(context.env);
  if (dir !== undefined) return records.recordOf(resolveRealDir(resolve(context.cwd, dir)));
  try {
    return locateCluster(context).record;
  } catch (error) {
    if (error instanceof ClusterUnavailableError) return records.live()[0];
    throw error;
  }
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
  const hasExited = await pollUntil(clock, () => !isRecordedProcessAlive(record), {
    intervalMs: pollIntervalMs,
    timeoutMs,
    signal,
  });
  if (!hasExited) throw new WaitTimeoutError(`process ${record.pid} did not stop`, timeoutMs);
};
