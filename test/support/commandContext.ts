/**
 * A test context for calling a command as a function. It supplies the command's environment and captures its output.
 */

import { PassThrough } from 'node:stream';
import { type Arguments, type UntypedArguments, withDefaults } from '../../cli/arguments.ts';
import { runAndCaptureOutput } from '../../cli/commandLine.ts';
import { run as init } from '../../cli/commands/cluster/init.ts';
import type { Context } from '../../cli/context.ts';
import { type CommandName, specOf } from '../../cli/manifest.ts';
import { Output } from '../../cli/output.ts';
import type { GlobalOptions } from '../../cluster/findCluster.ts';
import { createClock } from '../../index.ts';
import { createRandom } from '../../runtime/world/random.ts';
import { TestTerminal } from './terminal.ts';

export interface CommandOptions {
  readonly globals?: Partial<GlobalOptions>;
  readonly cwd?: string;
  /** Whether the session is interactive. Default: true. */
  readonly isTerminal?: boolean;
  readonly json?: boolean;
}

export interface CommandContext {
  readonly context: Context;
  readonly terminal: TestTerminal;
  /** The text written to stderr. */
  readonly messages: string[];
  /** The user's keyboard input. */
  readonly stdin: PassThrough & { isTTY: boolean; isRaw: boolean };
  readonly controller: AbortController;
  /** Runs the exit handlers, as `main` does. */
  release(): Promise<void>;
}

export const commandContext = ({
  globals,
  cwd = '/',
  isTerminal = true,
  json = false,
}: CommandOptions = {}): CommandContext => {
  const terminal = new TestTerminal(100, 40);
  const messages: string[] = [];
  const stdin = Object.assign(new PassThrough(), {
    isTTY: isTerminal,
    isRaw: false,
    setRawMode: (raw: boolean) => {
      stdin.isRaw = raw;
    },
  });
  const controller = new AbortController();
  const releases: (() => void | Promise<void>)[] = [];
  const stdout = {
    isTTY: isTerminal,
    get columns() {
      return terminal.columns;
    },
    get rows() {
      return terminal.rows;
    },
    // A terminal translates a line feed into a carriage return and a line feed.
    write: (text: string) => terminal.write(text.replace(/\r?\n/g, '\r\n')),
  };
  const context: Context = {
    clock: createClock(),
    random: createRandom(),
    env: {},
    cwd,
    output: new Output({
      stdout,
      stderr: { write: (text) => messages.push(text) },
      json,
      quiet: false,
      env: { NO_COLOR: '1' },
    }),
    globals: { dir: undefined, nats: undefined, yes: false, ...globals },
    stdin,
    signal: controller.signal,
    onExit: (release) => void releases.push(release),
    runCommand: (argv) => runAndCaptureOutput(argv, context),
  };
  return {
    context,
    terminal,
    messages,
    stdin,
    controller,
    release: async () => {
      for (const release of releases.toReversed()) await release();
    },
  };
};

/** Returns the arguments that a command receives if the user specifies only `values`. */
export const argumentsOf = <Name extends CommandName>(name: Name, values: Partial<Arguments<Name>>): Arguments<Name> =>
  withDefaults(specOf(name), values as UntypedArguments) as Arguments<Name>;

/** Creates a cluster directory as `isochron init` does, but without the cost of starting a process. */
export const initCluster = async (
  dir: string,
  { nats, ...options }: Partial<Arguments<'init'>> & { readonly nats?: string } = {},
): Promise<void> => {
  const { context, release } = commandContext({ globals: { nats } });
  await init(context, argumentsOf('init', { dir, ...options }));
  await release();
};
