/** Reports the startup and readiness of `up` to the user, to scripts, and to a waiting `up -d` parent process. */

import { type ChildProcess, spawn } from 'node:child_process';
import { resolve } from 'node:path';
import { cliMainFile, commandText } from '../../../cluster/commandText.ts';
import type { TemporaryCluster } from '../../../cluster/files/makeCluster.ts';
import type { LoadedCluster } from '../../../cluster/files/readCluster.ts';
import { commandFor } from '../../../cluster/findCluster.ts';
import type { Agreement, RunningCluster } from '../../../cluster/host/runningCluster.ts';
import { deferred } from '../../../timing/promises.ts';
import type { Context } from '../../command.ts';
import { type ExitCode, exitCodes, WaitTimeoutError } from '../../exitCodes.ts';
import { detachTimeoutMsDefault } from '../../manifest/defaults.ts';
import type { Output } from '../../output.ts';
import { count } from '../../render/text.ts';

type ReadyLine = ReturnType<typeof readyLine>;

/** The only line that `up --json` prints. `console` includes the viewer key, so that scripts can open the web UI. */
export const readyLine = ({ dir, nats, nodes }: RunningCluster, page: string | null) =>
  ({ ready: true, dir, nats, console: page, nodes }) as const;

export interface Readiness {
  readonly agreement: Agreement;
  readonly health: string;
  readonly page: string | null;
  readonly whole: LoadedCluster;
}

/** @param commandOf formats arguments as a command line for another terminal */
export const readyMessage = (
  cluster: RunningCluster,
  { agreement, health, page, whole }: Readiness,
  { interactive, paint }: Pick<Output, 'interactive' | 'paint'>,
  commandOf: (words: readonly string[]) => string,
): string => {
  const { epoch, head, term } = agreement;
  return [
    `${paint('green', 'Ready')}: ${nodesText(cluster.nodes)} agree on epoch ${epoch}; ${head} leads (term ${term}).`,
    `Cluster ${cluster.cluster} in ${cluster.dir}; Ctrl-C stops it.`,
    `${cluster.nats === null ? 'In-memory bus' : `NATS at ${cluster.nats}`}, health at ${health}`,
    ...folderAndRadioLines(cluster, whole),
    ...(page === null ? [] : [webUiLine(page, { interactive, paint }, commandOf(['viz']))]),
    'Next, in another terminal:',
    ...nextCommands(cluster, head, commandOf).map((command) => `  ${paint('bold', command)}`),
  ].join('\n');
};

/** Lists the synced folders. It also points out simulated radios, because a simulated channel is not secret. */
const folderAndRadioLines = ({ nats }: RunningCluster, { nodes }: LoadedCluster): readonly string[] => {
  const isSimulated = nodes.some(({ config }) => config.hardware?.source.startsWith('sim:'));
  const folders = nodes.flatMap(({ config, dir }) => (config.folder ? resolve(dir, config.folder.path) : []));
  return [
    ...(isSimulated ? ['The radios are simulated.'] : []),
    // Folders are synced through JetStream, which an in-memory cluster lacks.
    ...(folders.length > 0 && nats !== null ? [`Synced folders: ${folders.join(', ')}`] : []),
  ];
};

/**
 * Suggests commands to run next. For an in-memory cluster, which other commands cannot reach, it suggests creating a
 * regular one.
 */
const nextCommands = (
  { nats }: RunningCluster,
  head: string,
  commandOf: (words: readonly string[]) => string,
): readonly string[] =>
  nats === null
    ? [['doctor'], ['init', 'my-cluster'], ['config']].map((words) => commandText(words))
    : [['ps'], ['top'], ['kill', head]].map(commandOf);

/**
 * Formats the web UI address. The key is included only on a terminal, because a service's output is stored in the
 * system journal.
 */
export const webUiLine = (
  page: string,
  { interactive, paint }: Pick<Output, 'interactive' | 'paint'>,
  vizCommand: string,
): string =>
  interactive
    ? `Web UI: ${paint('bold', page)}`
    : `Web UI: ${page.split('#', 1)[0]} (for the full URL with the access key, run: ${vizCommand})`;

/** Returns text such as `2 validators and 1 device`. */
const nodesText = (nodes: readonly string[]): string => {
  const validators = nodes.filter((name) => name.startsWith('validator-')).length;
  return `${count(validators, 'validator')} and ${count(nodes.length - validators, 'device')}`;
};

// ── The background process reports to `up -d` ───────────────────────────────

type StartedInfo = Pick<ReadyLine, 'dir' | 'nats'>;
type StartupMessage =
  | (StartedInfo & { readonly type: 'started' })
  | { readonly type: 'ready'; readonly line: ReadyLine };

/** `up -d` sets this variable for the background process. */
const detachedVariable = 'ISOCHRON_DETACHED';

type Env = Readonly<Record<string, string | undefined>>;

/** Whether `up -d` started this process. */
export const isDetached = (env: Env): boolean => env[detachedVariable] === '1' && process.send !== undefined;

/** Sends a message to the `up -d` that started this process, if there is one and it is still waiting. */
export const notifyParent = (env: Env, message: StartupMessage): void => {
  if (isDetached(env) && process.connected) process.send?.(message, undefined, undefined, () => undefined);
};

// ── `up -d` ─────────────────────────────────────────────────────────────────

interface DetachOptions {
  /** The directory as the user typed it. */
  readonly dir: string | undefined;
  readonly temporary: Partial<TemporaryCluster>;
  readonly wait: boolean;
  readonly timeoutMs: number | undefined;
  readonly forMs: number | undefined;
  readonly healthPort: number | undefined;
}

type StartupOutcome =
  | { readonly message: StartupMessage }
  | { readonly exitCode: ExitCode }
  | 'timeout'
  | 'interrupted';

export const upDetached = async (context: Context, options: DetachOptions): Promise<ExitCode> => {
  const child = spawnBackground(context, options);
  const { timeoutMs = detachTimeoutMsDefault } = options;
  const outcome = await waitForStartupOutcome(context, child, options.wait ? 'ready' : 'started', timeoutMs);
  if (typeof outcome === 'object' && 'message' in outcome) {
    reportDetachedStart(context, child, outcome.message);
    child.disconnect();
    child.unref();
    return exitCodes.ok;
  }
  if (typeof outcome === 'object') return outcome.exitCode;
  child.kill('SIGTERM');
  if (outcome === 'interrupted') return exitCodes.interrupted;
  context.output.message('Stopping the cluster. To give it more time, use --timeout.');
  throw new WaitTimeoutError('the cluster was not ready', timeoutMs);
};

const spawnBackground = (
  { cwd, env, output }: Context,
  { dir, temporary, forMs, healthPort }: DetachOptions,
): ChildProcess => {
  const args = [
    'up',
    ...(dir === undefined ? [] : [dir]),
    ...Object.entries(temporary).flatMap(([option, value]) => [`--${option}`, String(value)]),
    ...(forMs === undefined ? [] : ['--for', `${forMs}ms`]),
    ...(healthPort === undefined ? [] : ['--health-port', String(healthPort)]),
    ...(output.json ? ['--json'] : []),
    ...(output.quiet ? ['--quiet'] : []),
  ];
  const child = spawn(process.execPath, [cliMainFile, ...args], {
    cwd,
    detached: true,
    // The child's stderr is forwarded until this command returns. Its log is in logs/host.ndjson.
    stdio: ['ignore', 'ignore', 'pipe', 'ipc'],
    env: { ...env, [detachedVariable]: '1' },
  });
  child.stderr?.on('data', (part: Buffer) => process.stderr.write(part));
  return child;
};

const waitForStartupOutcome = async (
  { clock, signal }: Context,
  child: ChildProcess,
  awaitedType: StartupMessage['type'],
  timeoutMs: number,
): Promise<StartupOutcome> => {
  const outcome = deferred<StartupOutcome>();
  child.on('message', (message: StartupMessage) => {
    if (message.type === awaitedType) outcome.resolve({ message });
  });
  // This waits for `close` instead of `exit`, because the error message may still be in the stderr pipe.
  child.once('close', (code) => outcome.resolve({ exitCode: (code ?? exitCodes.failure) as ExitCode }));
  child.once('error', () => outcome.resolve({ exitCode: exitCodes.failure }));
  signal.addEventListener('abort', () => outcome.resolve('interrupted'), { once: true });
  const timer = clock.after(timeoutMs, () => outcome.resolve('timeout'));
  const result = await outcome.promise;
  clock.cancel(timer);
  return result;
};

const reportDetachedStart = (context: Context, child: ChildProcess, message: StartupMessage): void => {
  const { output } = context;
  const { pid } = child;
  if (message.type === 'ready') {
    const { line } = message;
    const vizCommand = commandFor(context, line.dir, ['viz']);
    const page = line.console === null ? '' : `${webUiLine(line.console, output, vizCommand)}\n`;
    output.confirmation(line, () => `Ready: ${nodesText(line.nodes)}.\n${page}${backgroundNotice(pid, line)}`);
  } else {
    const { dir, nats } = message;
    output.confirmation({ started: true, dir, nats, pid }, () => `Started.\n${backgroundNotice(pid, message)}`);
  }
};

const backgroundNotice = (pid: number | undefined, { dir, nats }: StartedInfo): string =>
  [
    `Running in the background as process ${pid}${nats === null ? '' : `, NATS at ${nats}`}. Stop it with:`,
    `  ${commandText(['down', '--dir', dir])}`,
  ].join('\n');
