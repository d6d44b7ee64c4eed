/** Connects the process of the `isochron` command to `runCommandLine`, and exits with its code. */
import { cliProgramName } from '../cluster/commandText.ts';
import { messageOf, systemCodeOf } from '../cluster/errors.ts';
import { IsochronError } from '../protocol/errors.ts';
import { runCommandLine } from './commandLine.ts';
import { exitCodes, reportError } from './exitCodes.ts';
import type { Output } from './output.ts';

/**
 * Detects `nohup` from the `_` variable, in which shells record the launched program. The signal state cannot be used,
 * because Node.js resets an ignored SIGHUP.
 */
const isUnderNohup = ({ _: launcher = '' }: NodeJS.ProcessEnv): boolean => /(^|\/)nohup$/.test(launcher);

/**
 * The first SIGINT or SIGTERM stops the command gracefully, and the second exits immediately. SIGHUP also stops it
 * gracefully, so that closing the terminal does not leave a temporary cluster's private keys behind. SIGHUP may arrive
 * twice (from the kernel and the shell), and is ignored under `nohup`.
 */
const installSignalHandlers = (controller: AbortController, runsUntilSignal: boolean): void => {
  const stopOrExit = (): void => {
    if (controller.signal.aborted) process.exit(exitCodes.interrupted);
    controller.abort();
  };
  process.on('SIGINT', () => {
    // The terminal has just echoed `^C`, so start a new line.
    if (!runsUntilSignal && process.stdin.isTTY && process.stderr.isTTY) process.stderr.write('\n');
    stopOrExit();
  });
  process.on('SIGTERM', stopOrExit);
  process.on('SIGHUP', isUnderNohup(process.env) ? () => undefined : () => controller.abort());
};

/**
 * When the reader closes the pipe, a command that only streams (`isochron logs | head`) ends with success. Every other
 * command finishes its work and returns its own exit code. Any other write error, such as a full disk, is a failure.
 * Commands with `runsUntilSignal` keep running even then, because a cluster matters more than its output.
 */
const handleBrokenPipe = (runsUntilSignal: boolean, output: Output): void => {
  // The error cannot be reported, because stderr itself has failed.
  process.stderr.on('error', () => undefined);
  let isReported = false;
  process.stdout.on('error', (error) => {
    const isPipeClosed = systemCodeOf(error) === 'EPIPE';
    const text = `stdout: cannot be written: ${messageOf(error)}`;
    if (!isPipeClosed && !isReported) reportError(new IsochronError('OUTPUT_LOST', 503, text), output);
    isReported = true;
    if (isPipeClosed && output.isStreaming) process.exit(exitCodes.ok);
    if (!isPipeClosed && !runsUntilSignal) process.exit(exitCodes.unavailable);
  });
};

export const runProcess = async (): Promise<never> => {
  const controller = new AbortController();
  const exitCode = await runCommandLine(process.argv.slice(2), {
    program: cliProgramName(),
    env: process.env,
    cwd: process.cwd(),
    stdin: process.stdin,
    stdout: process.stdout,
    stderr: process.stderr,
    signal: controller.signal,
    onOutput: (output, runsUntilSignal) => handleBrokenPipe(runsUntilSignal, output),
    onCommandStart: (runsUntilSignal) => installSignalHandlers(controller, runsUntilSignal),
  });
  // Exit explicitly. With `process.exitCode`, a socket or timer that a library left open would keep the process alive.
  process.exit(exitCode);
};
