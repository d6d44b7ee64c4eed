/** The context that a running command receives. */

import type { TargetCaller } from '../cluster/target.ts';
import type { ExitCode } from './exitCodes.ts';
import type { Output } from './output.ts';

/** All of a command's external dependencies, so that tests can call commands as functions. */
export interface Context extends TargetCaller {
  readonly output: Output;
  readonly stdin: NodeJS.ReadableStream & { readonly isTTY?: boolean; readonly fd?: number };
  /**
   * Aborts on the first SIGINT, SIGTERM or SIGHUP. `main` then exits with 130, unless the command sets
   * `runsUntilSignal` and handles the shutdown itself. A second signal terminates the process immediately.
   */
  readonly signal: AbortSignal;
  /** Runs another command line in this process, without a terminal, and collects its output. */
  runCommand(argv: readonly string[]): Promise<CommandOutput>;
}

export interface CommandOutput {
  readonly code: ExitCode;
  readonly stdout: string;
  readonly stderr: string;
}

/** The timeout for interactive requests. A healthy node responds within milliseconds. */
export const interactiveTimeout = { timeoutMs: 2_000 };
