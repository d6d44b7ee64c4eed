/**
 * `isochron viz` serves the web UI for a cluster, for applications that report to it, for a machine file or for synced
 * folders.
 */
import { closeSync, existsSync, openSync, readSync, statSync } from 'node:fs';
import { resolve } from 'node:path';
import { commandText } from '../../../cluster/commandText.ts';
import { ClusterUnavailableError, messageOf, UsageError } from '../../../cluster/errors.ts';
import { readClusterFiles } from '../../../cluster/files/clusterFiles.ts';
import { withFileErrors } from '../../../cluster/files/read.ts';
import { findCluster } from '../../../cluster/findCluster.ts';
import { connectLocalApplications } from '../../../cluster/localApplications.ts';
import { listApplications } from '../../../cluster/serverApplications.ts';
import { resolveServerLogin } from '../../../cluster/serverLogin.ts';
import { isApplication, targetOf } from '../../../cluster/target.ts';
import { simulateMachine } from '../../../cluster/webUi/machineSimulation.ts';
import { createPersistentHub, serveClusterWebUi, serveUntilExit } from '../../../cluster/webUi/server.ts';
import { localUpstream, serverUpstream, type Upstream } from '../../../cluster/webUi/upstream.ts';
import { openFolderHub } from '../../../replication/index.ts';
import type { Arguments } from '../../arguments.ts';
import type { Context } from '../../context.ts';
import { type ExitCode, exitCodes } from '../../exitCodes.ts';
import { parseJsonOption } from '../../manifest/values.ts';
import { checkMode } from '../../modes.ts';
import { waitForAbort } from '../../terminal.ts';
import { currentWebUiUrl } from './webUiUrl.ts';

export const run = async (context: Context, args: Arguments<'viz'>): Promise<ExitCode | undefined> => {
  const [file, ...otherPaths] = args.file;
  const { port, input } = args;
  const role = args.operator ? 'operator' : 'viewer';
  if (file !== undefined && statSync(resolve(context.cwd, file), { throwIfNoEntry: false })?.isDirectory()) {
    checkMode('viz', args, { text: 'on synced folders', refuses: ['name', 'input'] });
    const paths = args.file.map((path) => resolve(context.cwd, path));
    const folders = await openFolderHub({ folders: paths, role, clock: context.clock });
    return printAndWait(context, await serveUntilExit(context, { role, port, folders }));
  }
  if (otherPaths.length > 0) throw new UsageError('viz accepts either one machine file or several synced folders');
  for (const option of ['name', 'input'] as const)
    if (file === undefined && args[option] !== undefined)
      throw new UsageError(`--${option} requires a file that exports a machine`);
  if (file === undefined) return showRunningActors(context, { role, port });
  if (!existsSync(resolve(context.cwd, file))) await rejectBuiltInName(file);
  rejectDatabase(resolve(context.cwd, file));
  const machine = { file, name: args.name, input: input && parseJsonOption('--input', input) };
  return printAndWait(context, await serveApplications(context, { ...machine, port }));
};

/** @throws UsageError for a built-in machine, which cannot run without its node */
const rejectBuiltInName = async (name: string): Promise<void> => {
  const { allMachines } = await import('../../allMachines.ts');
  if (Object.hasOwn(allMachines, name))
    throw new UsageError(
      `'${name}' is a built-in machine, which runs only in a cluster; watch it there with isochron viz, or draw it with: isochron export ${name} --svg`,
    );
};

/** Every SQLite file starts with these bytes. */
const sqliteMagic = 'SQLite format 3';

/** @throws UsageError if the file is an application's store, which contains no statecharts */
const rejectDatabase = (file: string): void => {
  if (!statSync(file, { throwIfNoEntry: false })?.isFile()) return;
  const header = Buffer.alloc(sqliteMagic.length);
  const descriptor = withFileErrors(file, () => openSync(file, 'r'));
  try {
    readSync(descriptor, header);
  } finally {
    closeSync(descriptor);
  }
  if (header.toString() === sqliteMagic)
    throw new UsageError(
      `${file} is a database; start its application with ISOCHRON_INSPECT=1, and then run: ${commandText(['viz'])}`,
    );
};

interface AccessOptions {
  readonly role: 'operator' | 'viewer';
  readonly port: number | undefined;
}

/**
 * Serves the web UI for a cluster or for applications that use the actor runtime. If neither is running, it serves the
 * inspector, to which any XState application can report.
 */
const showRunningActors = async (context: Context, access: AccessOptions): Promise<ExitCode | undefined> => {
  const { role, port } = access;
  const target = await targetOf(context);
  try {
    if (!isApplication(target)) return await showCluster(context, access);
    if (target.kind === 'nats') await listApplications(context, target);
    const upstream =
      target.kind === 'nats' ? serverUpstream(resolveServerLogin(context, target.url)) : localUpstream(target.hub);
    return await printAndWait(context, await serveUntilExit(context, { ...access, getUpstream: () => upstream }));
  } catch (error) {
    if (!(error instanceof ClusterUnavailableError)) throw error;
    const hint = target.kind === 'cluster' ? target.hint : undefined;
    if (hint !== undefined) error.message += ` (${hint})`;
    if (role === 'operator') throw error;
    context.output.message(error.message);
    const isNothingSelected = hint !== undefined || (target.kind === 'nats' && !target.isSelected);
    const webUiUrl = isNothingSelected
      ? await serveWhileAwaitingApplications(context, port)
      : await serveApplications(context, { port });
    return printAndWait(context, webUiUrl);
  }
};

/**
 * Serves the XState inspector immediately. Applications that use the actor runtime are added to the web UI once one of
 * them starts.
 */
const serveWhileAwaitingApplications = async (context: Context, port: number | undefined): Promise<string> => {
  const { output } = context;
  let upstream: Upstream | undefined;
  const url = await serveUntilExit(context, { port, getUpstream: () => upstream });
  connectLocalApplications(context, { waitForFirst: true }).then(
    (applications) => {
      if (applications === undefined) return;
      upstream = localUpstream(applications.hub);
      output.message(`The application '${applications.names[0]}' has started. Reload the web UI to see it.`);
    },
    (error: unknown) => output.message(messageOf(error)),
  );
  return url;
};

const showCluster = async (context: Context, { role, port }: AccessOptions): Promise<ExitCode | undefined> => {
  const cluster = findCluster(context);
  // The web UI of `up` is read-only, so an operator always gets a separate one.
  const existingUrl = port === undefined && role === 'viewer' ? currentWebUiUrl(cluster.record) : undefined;
  if (existingUrl === undefined)
    return printAndWait(
      context,
      await serveClusterWebUi(context, {
        files: readClusterFiles(cluster.dir),
        role,
        port,
        locate: () => findCluster({ ...context, globals: { ...context.globals, dir: cluster.dir } }),
      }),
    );
  context.output.result({ console: existingUrl }, () => existingUrl);
  return exitCodes.ok;
};

/** Prints the URL of a web UI that this process serves, and waits until it is interrupted. */
const printAndWait = async ({ output, signal }: Context, webUiUrl: string): Promise<undefined> => {
  output.result({ console: webUiUrl }, () => webUiUrl);
  output.message('Press Ctrl-C to stop the web UI.');
  await waitForAbort(signal);
};

interface MachineOptions {
  readonly file?: string;
  readonly name?: string | undefined;
  readonly input?: unknown;
  readonly port: number | undefined;
}

const serveApplications = async (context: Context, { file, name, input, port }: MachineOptions): Promise<string> => {
  const { clock, random, onExit } = context;
  const programHub = createPersistentHub(context);
  const simulation =
    file === undefined ? undefined : await simulateMachine(programHub, { clock, random }, { file, name, input });
  if (simulation !== undefined) onExit(simulation.end);
  const url = await serveUntilExit(context, { port }, programHub);
  return simulation === undefined ? url : `${url}#view=programs&actor=${simulation.actor}`;
};
