/** `isochron up -d` starts the cluster in a background process, which reports its progress over an IPC channel. */

import { type ChildProcess, spawn } from 'node:child_process';
import { cliMainFile, commandText } from '../../../cluster/commandText.ts';
import { commandFor } from '../../../cluster/findCluster.ts';
import { deferred } from '../../../timing/promises.ts';
import { type Arguments, optionArguments } from '../../arguments.ts';
import type { Context } from '../../context.ts';
import { type ExitCode, exitCodes, WaitTimeoutError } from '../../exitCodes.ts';
import { detachTimeoutMsDefault } from '../../manifest/defaults.ts';
import { collectOptions } from '../../manifest/spec.ts';
import { specOf } from '../../manifest.ts';
import { nodesText, type ReadyLine, webUiLine } from './upReady.ts';

type StartedInfo = Pick<ReadyLine, 'dir' | 'nats'>;
type StartupMessage =
  | (StartedInfo & { readonly type: 'started' })
  | { readonly type: 'ready'; readonly line: ReadyLine };

/** `up -d` sets this variable for the background process. */
const detachedEnvVar = 'ISOCHRON_DETACHED';

type Env = Readonly<Record<string, string | undefined>>;

/** Whether `up -d` started this process. */
export const isDetached = (env: Env): boolean => env[detachedEnvVar] === '1' && process.send !== undefined;

/** Sends a message to the `up -d` that started this process, if there is one and it is still waiting. */
export const notifyParent = (env: Env, message: StartupMessage): void => {
  // The callback discards send errors, because the parent may exit at any time without affecting the cluster.
  if (isDetached(env) && process.connected) process.send?.(message, undefined, undefined, () => undefined);
};

type StartupOutcome =
  | { readonly message: StartupMessage }
  | { readonly exitCode: ExitCode }
  | 'timeout'
  | 'interrupted';

export const startDetached = async (context: Context, args: Arguments<'up'>): Promise<ExitCode> => {
  const { detach: _detach, wait, timeout: timeoutMs = detachTimeoutMsDefault, ...clusterArgs } = args;
  const child = spawnBackground(context, clusterArgs);
  const outcome = await waitForStartupOutcome(context, child, wait ? 'ready' : 'started', timeoutMs);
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
  { dir, ...options }: Omit<Arguments<'up'>, 'detach' | 'wait' | 'timeout'>,
): ChildProcess => {
  const args = [
    'up',
    ...(dir === undefined ? [] : [dir]),
    ...optionArguments(collectOptions(specOf('up')), options),
    ...(output.json ? ['--json'] : []),
    ...(output.quiet ? ['--quiet'] : []),
  ];
  const child = spawn(process.execPath, [cliMainFile, ...args], {
    cwd,
    detached: true,
    // The child's stderr is forwarded until this command returns. Its log is in logs/host.ndjson.
    stdio: ['ignore', 'ignore', 'pipe', 'ipc'],
    env: { ...env, [detachedEnvVar]: '1' },
  });
  child.stderr?.on('data', (chunk: Buffer) => process.stderr.write(chunk));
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
    const webUiText = line.console === null ? '' : `${webUiLine(line.console, output, vizCommand)}\n`;
    output.confirmation(line, () => `Ready: ${nodesText(line.nodes)}.\n${webUiText}${backgroundNotice(pid, line)}`);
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
