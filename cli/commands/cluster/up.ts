/** `isochron up`: runs a whole cluster on this machine, in the foreground until it is stopped or in the background. */
import { resolve } from 'node:path';
import { commandText } from '../../../cluster/commandText.ts';
import { messageOf, UsageError } from '../../../cluster/errors.ts';
import { isClusterDir } from '../../../cluster/files/clusterFiles.ts';
import type { TemporaryCluster } from '../../../cluster/files/makeCluster.ts';
import { commandFor } from '../../../cluster/findCluster.ts';
import { type RunningCluster, waitForAgreement } from '../../../cluster/host/runningCluster.ts';
import { describeExit } from '../../../runtime/core/child/exitReason.ts';
import { StartFailedError } from '../../../runtime/core/errors.ts';
import { installCrashHandlers } from '../../../runtime/core/instance/strayErrors.ts';
import { deferred } from '../../../timing/promises.ts';
import type { Arguments } from '../../arguments.ts';
import type { Context } from '../../context.ts';
import { type ExitCode, reportError } from '../../exitCodes.ts';
import { defaultTemporaryCluster } from '../../manifest/defaults.ts';
import { clusterEndedError, type OpenedCluster, obtainServerBinary, openCluster } from './upCluster.ts';
import { isDetached, notifyParent, startDetached } from './upDetached.ts';
import { readyLine, readyMessage } from './upReady.ts';

/** If the nodes have not agreed on a leader and epoch after this long, `up` prints that it is still waiting. */
const slowStartMs = 20_000;

export const run = async (context: Context, args: Arguments<'up'>): Promise<ExitCode | undefined> => {
  const dir = args.dir ?? context.globals.dir ?? (context.env.ISOCHRON_DIR || undefined);
  const { for: runDurationMs, healthPort } = args;
  const temporaryOptions = temporaryClusterOptions(args, dir);
  const timeoutMs = args.timeout;
  if (args.detach) {
    // Obtain nats-server first, so that downloading it does not count towards the startup timeout.
    await obtainServerBinary(context, { isRequired: true });
    return startDetached(context, { ...args, dir });
  }
  if (timeoutMs !== undefined && !args.wait)
    throw new UsageError('--timeout needs -d: without it, up stays in the foreground and waits indefinitely');
  if (args.wait)
    throw new UsageError(
      '--wait needs -d: without it, up stays in the foreground and reports when the cluster is ready',
    );
  if (dir === undefined && isClusterDir(context.cwd))
    context.output.message(
      `Starting a temporary cluster. To run the cluster in this directory instead, use: ${commandText(['up', '.'])}`,
    );
  const source =
    dir === undefined ? { ...defaultTemporaryCluster, ...temporaryOptions } : { dir: resolve(context.cwd, dir) };
  // A background cluster needs a server, because other commands could not reach it otherwise.
  const needsServer = dir !== undefined || isDetached(context.env);
  const openedCluster = await openCluster(context, source, { healthPort, needsServer });
  return runUntilStopped(context, openedCluster, runDurationMs);
};

/**
 * Returns the options that the user passed for a temporary cluster.
 * @throws UsageError if they are combined with a cluster directory
 */
const temporaryClusterOptions = (args: Arguments<'up'>, dir: string | undefined): Partial<TemporaryCluster> => {
  const { preset, validators, devices } = args;
  const options = {
    ...(preset === undefined ? {} : { preset }),
    ...(validators === undefined ? {} : { validators }),
    ...(devices === undefined ? {} : { devices }),
  };
  const [option] = Object.keys(options);
  if (option !== undefined && dir !== undefined)
    throw new UsageError(
      `--${option} only applies to a temporary cluster and cannot be combined with a directory; got '${dir}'`,
    );
  return options;
};

/** Waits for a signal, for `--for` to elapse, or for the cluster to fail, and then stops the cluster. */
const runUntilStopped = async (
  context: Context,
  openedCluster: OpenedCluster,
  runDurationMs: number | undefined,
): Promise<undefined> => {
  const { cluster } = openedCluster;
  const { clock, output, signal } = context;
  const stopRequested = deferred<'stop'>();
  signal.addEventListener('abort', () => stopRequested.resolve('stop'), { once: true });
  if (signal.aborted) stopRequested.resolve('stop');
  // Report uncaught errors without exiting, because exiting would also stop all node and server processes.
  const reportUncaughtError = (error: unknown): void => {
    cluster.log.error('stray_error', {
      reason: messageOf(error),
      stack: error instanceof Error ? error.stack : undefined,
    });
    reportError(error, output);
  };
  installCrashHandlers(reportUncaughtError);
  const reportingAbort = new AbortController();
  void reportStartup(context, openedCluster, reportingAbort.signal)
    .catch((error: unknown) => {
      // Two errors are expected: the abort when the cluster stops, and a failed start, which `cluster.ended` reports.
      if (!reportingAbort.signal.aborted && !(error instanceof StartFailedError)) reportUncaughtError(error);
    })
    .finally(() => {
      if (runDurationMs !== undefined && !reportingAbort.signal.aborted)
        clock.after(runDurationMs, () => stopRequested.resolve('stop'));
    });
  const outcome = await Promise.race([stopRequested.promise, cluster.ended, cluster.failed]);
  reportingAbort.abort();
  if (output.interactive) output.message('Stopping …');
  const stopCause = signal.aborted ? 'signal' : 'time';
  cluster.log.info('stopping', { reason: outcome === 'stop' ? stopCause : describeExit(outcome) });
  await cluster.stop();
  if (outcome !== 'stop') throw clusterEndedError(outcome);
};

/** Reports when the cluster has started and when it is ready, and then shows the live table on a terminal. */
const reportStartup = async (
  context: Context,
  { cluster, health, webUiUrl, files }: OpenedCluster,
  signal: AbortSignal,
): Promise<void> => {
  const { clock, env, output } = context;
  if (output.interactive) output.message(`Starting ${cluster.nodes.join(', ')} …`);
  await cluster.started;
  for (const name of cluster.stopped ?? [])
    output.message(`${name} remains stopped; start it with: ${commandFor(context, cluster.dir, ['start', name])}`);
  cluster.log.info('started', { nodes: cluster.nodes.length });
  notifyParent(env, { type: 'started', dir: cluster.dir, nats: cluster.nats });
  const slowStartTimer = clock.after(slowStartMs, () =>
    output.message('The nodes do not agree on an epoch yet; still waiting.'),
  );
  const agreement = await waitForAgreement(cluster.bus, cluster.nodes, clock, signal).finally(() =>
    clock.cancel(slowStartTimer),
  );
  health.markAgreed();
  const { epoch, leader, term } = agreement;
  cluster.log.info('ready', { epoch, term, head: leader, health: health.url });
  const line = readyLine(cluster, webUiUrl);
  notifyParent(env, { type: 'ready', line });
  output.confirmation(line, () =>
    readyMessage(cluster, { agreement, health: health.url, webUiUrl, files }, output, (words) =>
      commandFor(context, cluster.dir, words),
    ),
  );
  if (output.interactive && !output.quiet) await showTable(context, cluster, signal);
};

/** Shows the live table. Its modules are loaded lazily, because only a terminal needs them. */
const showTable = async (
  { clock, output, onExit }: Context,
  cluster: RunningCluster,
  signal: AbortSignal,
): Promise<void> => {
  const [{ LiveTable }, { Gatherer }] = await Promise.all([
    import('../../render/liveTable.ts'),
    import('../../../cluster/status/gather.ts'),
  ]);
  if (signal.aborted) return;
  const gatherer = new Gatherer({ bus: cluster.bus, clock, host: () => cluster.tree() });
  const gather = () => gatherer.gather({ summarizesDevices: true });
  const table = new LiveTable({ out: output, paint: output.paint, clock, gather });
  output.write('\n');
  table.start();
  signal.addEventListener('abort', () => table.stop(), { once: true });
  onExit(() => table.stop());
};
