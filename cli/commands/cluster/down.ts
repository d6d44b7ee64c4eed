/** `isochron down` stops a cluster that `up` runs on this machine. */

import { resolve } from 'node:path';
import { type ClusterRecord, ClusterRecords } from '../../../cluster/clusterRecords.ts';
import { ClusterUnavailableError } from '../../../cluster/errors.ts';
import { resolveRealDir } from '../../../cluster/files/clusterFiles.ts';
import { locateCluster } from '../../../cluster/findCluster.ts';
import { findRecordedProcess } from '../../../cluster/processIdentity.ts';
import { IsochronError } from '../../../protocol/errors.ts';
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
  const hasExited = await pollUntil(clock, () => findRecordedProcess(record) === 'absent', {
    intervalMs: pollIntervalMs,
    timeoutMs,
    signal,
  });
  if (!hasExited) throw new WaitTimeoutError(`process ${record.pid} did not stop`, timeoutMs);
};
