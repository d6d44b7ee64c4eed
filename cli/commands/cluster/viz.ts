/**
 * `isochron viz` serves the web UI for a cluster, for applications that report to it, for a machine file or for synced
 * folders.
 */
import { statSync } from 'node:fs';
import { resolve } from 'node:path';
import { listApplications, tryFindCluster } from '../../../cluster/connect.ts';
import { ClusterUnavailableError, UsageError } from '../../../cluster/errors.ts';
import { clusterPaths, readClusterFiles, readNkey } from '../../../cluster/files/clusterFiles.ts';
import { type FoundCluster, InMemoryClusterError, NoClusterError } from '../../../cluster/findCluster.ts';
import { resolveServerLogin } from '../../../cluster/serverLogin.ts';
import { simulateMachine } from '../../../cluster/webUi/play.ts';
import { createProgramHub } from '../../../cluster/webUi/programs.ts';
import { createRunStore, serveClusterWebUi, serveConsole } from '../../../cluster/webUi/server.ts';
import { openFolderHub } from '../../../replication/index.ts';
import type { Arguments } from '../../arguments.ts';
import type { Context } from '../../command.ts';
import { type ExitCode, exitCodes } from '../../exitCodes.ts';
import { parseJsonOption } from '../../manifest/values.ts';
import { waitForAbort } from '../../terminal.ts';

export const run = async (context: Context, args: Arguments<'viz'>): Promise<ExitCode | undefined> => {
  const [file, ...others] = args.file;
  const { port, input } = args;
  const as = args.operator ? 'operator' : 'viewer';
  if (file !== undefined && statSync(resolve(context.cwd, file), { throwIfNoEntry: false })?.isDirectory())
    return printAndWait(context, await serveFolders(context, { given: [file, ...others], as, port }));
  if (others.length > 0) throw new UsageError('viz accepts either one machine file or several synced folders');
  for (const option of ['name', 'input'] as const)
    if (file === undefined && args[option] !== undefined)
      throw new UsageError(`--${option} requires a file that exports a machine`);
  const found = file === undefined ? findClusterIfAny(context, args.operator) : undefined;
  if (found instanceof NoClusterError) {
    const page = await serveWithoutCluster(context, { none: found, as, port }).catch((error: unknown) => {
      // NATS_URL may be set for other tools. The web UI then still shows the applications that report to it.
      if (as === 'operator' || !(error instanceof ClusterUnavailableError)) throw error;
      context.output.message(error.message);
      return serveApplications(context, { file, name: undefined, input: undefined, port });
    });
    return printAndWait(context, page);
  }
  const existingUrl = found !== undefined && port === undefined ? findWebUiUrl(found, as) : undefined;
  if (existingUrl !== undefined) {
    context.output.result({ console: existingUrl }, () => existingUrl);
    return exitCodes.ok;
  }
  const page =
    found === undefined
      ? await serveApplications(context, {
          file,
          name: args.name,
          input: input && parseJsonOption('--input', input),
          port,
        })
      : await serveClusterWebUi(context, { files: readClusterFiles(found.dir), as, port });
  return printAndWait(context, page);
};

/** Prints the URL of a web UI that this process serves, and waits until it is interrupted. */
const printAndWait = async ({ output, signal }: Context, page: string): Promise<undefined> => {
  output.result({ console: page }, () => page);
  output.message('Press Ctrl-C to stop the web UI.');
  await waitForAbort(signal);
};

/**
 * Finds the cluster, if there is one. Without a cluster, the web UI shows only applications.
 * @throws the errors of `findCluster` if operator rights were requested
 */
const findClusterIfAny = (context: Context, isRequired: boolean): FoundCluster | NoClusterError | undefined => {
  try {
    return tryFindCluster(context);
  } catch (error) {
    if (isRequired || !(error instanceof ClusterUnavailableError)) throw error;
    if (error instanceof InMemoryClusterError) context.output.message(error.message);
    return undefined;
  }
};

/**
 * Returns the URL of the web UI that `up` serves, with the current key for the requested role, or undefined if it
 * serves none.
 */
const findWebUiUrl = ({ dir, record }: FoundCluster, as: 'operator' | 'viewer'): string | undefined => {
  const page = record?.console;
  return page == null ? undefined : `${page.split('#', 1)[0]}#${as}=${readNkey(clusterPaths(dir).key(as)).seed}`;
};

interface MachineOptions {
  readonly file: string | undefined;
  readonly name: string | undefined;
  readonly input: unknown;
  readonly port: number | undefined;
}

const serveApplications = async (context: Context, { file, name, input, port }: MachineOptions): Promise<string> => {
  const { clock, env, random, onExit } = context;
  const programs = createProgramHub({ clock, runs: createRunStore(env) });
  const play =
    file === undefined ? undefined : await simulateMachine(programs, { clock, random }, { file, name, input });
  if (play !== undefined) onExit(play.end);
  const { url, close } = await serveConsole({ clock, cluster: undefined, programs, port });
  onExit(close);
  return play === undefined ? `${url}/` : `${url}/#view=programs&actor=${play.actor}`;
};

interface ServerOptions {
  /** The error from looking for a cluster, which contains the server URL. */
  readonly none: NoClusterError;
  readonly as: 'operator' | 'viewer';
  readonly port: number | undefined;
}

/**
 * Serves the web UI for applications on a server that has no cluster.
 * @throws what `listApplications` throws
 */
const serveWithoutCluster = async (
  context: Context,
  { none: noClusterError, as, port }: ServerOptions,
): Promise<string> => {
  const { clock, env, onExit } = context;
  await listApplications(context, noClusterError);
  const server = resolveServerLogin(context, noClusterError.url);
  const programs = createProgramHub({ clock, runs: createRunStore(env) });
  const { url, close } = await serveConsole({ clock, cluster: undefined, server, programs, port });
  onExit(close);
  return `${url}/#${as}=`;
};

interface FolderOptions {
  /** The synced folders, or paths inside them. */
  readonly given: readonly string[];
  readonly as: 'operator' | 'viewer';
  readonly port: number | undefined;
}

/** @throws FileError if a path is not in a synced folder */
const serveFolders = async (context: Context, { as, given: paths, port }: FolderOptions): Promise<string> => {
  const { clock, cwd, env, onExit, random } = context;
  const folders = await openFolderHub({ folders: paths.map((path) => resolve(cwd, path)), as, clock, random });
  const programs = createProgramHub({ clock, runs: createRunStore(env) });
  const { url, close } = await serveConsole({ clock, cluster: undefined, programs, folders, port });
  onExit(close);
  return `${url}/#${folders.login}`;
};
