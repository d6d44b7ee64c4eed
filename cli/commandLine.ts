/**
 * Parses a command line with commander, runs the command, and turns any error into one line and an exit code. The
 * caller injects all process state, so that tests can run command lines in-process.
 */

import { Readable } from 'node:stream';
import { Argument, Command, CommanderError, Option } from 'commander';
import { UsageError } from '../cluster/errors.ts';
import { toSingleLine } from '../protocol/text.ts';
import { version } from '../runtime/version.ts';
import {
  checkOperands,
  createValueParser,
  type OptionValues,
  toCamelCase,
  type UntypedArguments,
  withDefaults,
} from './arguments.ts';
import type { CommandOutput, Context } from './context.ts';
import { type ExitCode, exitCodeOf, exitCodes, reportError } from './exitCodes.ts';
import { runHandler } from './handlers.ts';
import { argumentText, formatHelp, optionFlags } from './help.ts';
import { globalOptions } from './manifest/globalOptions.ts';
import { scopes } from './manifest/scopes.ts';
import {
  type CommandSpec,
  collectOptions,
  findSubcommand,
  type OptionSpec,
  subcommandNames,
  takesOnlySubcommands,
} from './manifest/spec.ts';
import type { ArgumentValue } from './manifest/values.ts';
import { type ManifestEntry, manifest } from './manifest.ts';
import { checkDeclaredModes, checkSingleDirectory } from './modes.ts';
import { Output, type OutputSink } from './output.ts';
import { commandsMeaning } from './synonyms.ts';
import { isService } from './systemd/isService.ts';
import { upgradeUnitArguments } from './systemd/legacyUnits.ts';
import { unknownOptionText } from './unknownOption.ts';

interface ProcessEnvironment extends Pick<Context, 'env' | 'cwd' | 'stdin' | 'signal'> {
  readonly stdout: OutputSink;
  readonly stderr: OutputSink;
  /** The name by which the CLI was invoked, for use in suggested commands. Default: `isochron`. */
  readonly program?: string;
  /** Called before anything is written to the output. */
  readonly onOutput?: (output: Output, runsUntilSignal: boolean) => void;
  /** Called before a command runs. From then on, the caller should abort `signal` on an interrupt. */
  readonly onCommandStart?: (runsUntilSignal: boolean) => void;
}

/** Resolves with the exit code once all output has been written. */
export const runCommandLine = async (words: readonly string[], environment: ProcessEnvironment): Promise<ExitCode> => {
  const argv = isService(environment) ? upgradeUnitArguments(words) : words;
  const { stdout, stderr, env, onOutput, program } = environment;
  const createOutput = (json: boolean, quiet: boolean): Output =>
    new Output({ stdout, stderr, json, quiet, env, program });
  try {
    const { globals, request } = parseCommandLine(argv);
    const output = createOutput(globals.json, globals.quiet);
    const runsCommand = !('text' in request);
    onOutput?.(output, runsCommand && request.spec.runsUntilSignal === true);
    if (!runsCommand) output.write(request.text);
    const code = runsCommand ? await executeCommand({ ...request, argv }, globals, output, environment) : exitCodes.ok;
    // Flushing ensures that a stream error is handled before the process exits.
    await output.writeAndFlush('');
    return code;
  } catch (error) {
    reportError(error, createOutput(argv.includes('--json'), false), env);
    return exitCodeOf(error);
  }
};

/** Runs a command line without a terminal, and collects its output. */
export const runAndCaptureOutput = async (
  argv: readonly string[],
  { env, cwd, signal }: Pick<ProcessEnvironment, 'env' | 'cwd' | 'signal'>,
): Promise<CommandOutput> => {
  const text = { stdout: '', stderr: '' };
  const createSink = (name: keyof typeof text): OutputSink => ({
    write: (part, onWritten) => {
      text[name] += part;
      onWritten?.();
    },
  });
  const streams = { stdin: Readable.from([]), stdout: createSink('stdout'), stderr: createSink('stderr') };
  // A derived signal prevents abort listeners from accumulating on the caller's signal.
  const code = await runCommandLine(argv, { env, cwd, signal: AbortSignal.any([signal]), ...streams });
  return { code, ...text };
};

// ── Parse ───────────────────────────────────────────────────────────────────

export interface ParsedCommand {
  readonly spec: ManifestEntry;
  readonly args: UntypedArguments;
}

type GlobalArguments = OptionValues<(typeof globalOptions)[number]>;

interface Invocation {
  readonly globals: GlobalArguments;
  /** The command to run, or the help or version text to print. */
  readonly request: ParsedCommand | { readonly text: string };
}

/**
 * Parses the arguments that follow `node` and the script name.
 * @throws UsageError, with a suggestion if a name was mistyped
 */
export const parseCommandLine = (argv: readonly string[]): Invocation => {
  checkMangledArguments(argv);
  let text = '';
  let call: ParsedCommand | undefined;
  const program = new Command('isochron')
    .description(
      'Isochron is a fault-tolerant actor runtime and a cluster built on it.\nRun `isochron up` to start a local cluster, or `isochron help <command>` for details.',
    )
    .version(version, '-V, --version', 'print the version')
    .helpCommand(false)
    .showSuggestionAfterError()
    .configureHelp({ formatHelp, subcommandTerm: (command) => command.name() })
    .exitOverride()
    .configureOutput({
      writeOut: (part) => {
        text += part;
      },
      writeErr: () => undefined,
      outputError: () => undefined,
    });
  const globalValues = addOptions(program, globalOptions);
  for (const spec of manifest) {
    const command = buildCommand(spec, (parsedCommand) => {
      call = parsedCommand;
    });
    program.addCommand(command.copyInheritedSettings(program), { hidden: spec.hidden === true });
    // Commander would count the operands of the longest subcommand. `resolveSubcommand` counts those of the chosen one.
    command.allowExcessArguments(takesOnlySubcommands(spec));
  }
  try {
    program.parse([...moveStdinArgumentLast(expandHelpCommand(argv))], { from: 'user' });
  } catch (error) {
    if (!(error instanceof CommanderError)) throw error;
    if (error.exitCode !== 0) throw new UsageError(commanderMessageText(error, program.args), { cause: error });
  }
  const globals = withDefaults({ options: globalOptions }, globalValues);
  return { globals: globals as GlobalArguments, request: call ?? { text } };
};

const optionNames = new Set([...globalOptions, ...manifest.flatMap(collectOptions)].map(({ name }) => name));

/**
 * Detects arguments that a terminal or word processor has mangled.
 * @throws UsageError
 */
const checkMangledArguments = (argv: readonly string[]): void => {
  for (const word of argv) {
    if (word.includes('\ufffd')) throw new UsageError(`'${word}' is not valid UTF-8; set the terminal to UTF-8`);
    const [, name = ''] = /^[\u2010-\u2015\u2212]-?([a-z-]+)/.exec(word) ?? [];
    if (optionNames.has(name)) throw new UsageError(`'${word}' begins with a long dash; type --${name}`);
  }
};

/** Turns `help ps` into `ps --help`, and `help pss` into `pss`, which fails with a suggestion. */
const expandHelpCommand = (argv: readonly string[]): readonly string[] => {
  const [first = '--help', ...names] = argv;
  if (first !== 'help') return [first, ...names];
  const [name] = names;
  const isUnknown = name !== undefined && !name.startsWith('-') && !manifest.some((spec) => spec.name === name);
  return isUnknown ? [name] : [...names, '--help'];
};

/**
 * Moves an argument such as `-?type=ci8&rate=20e6` (stdin and its format) after `--`, so that it is not parsed as an
 * option.
 */
const moveStdinArgumentLast = (argv: readonly string[]): readonly string[] => {
  const input = argv.find((word) => /^-\?./.test(word));
  return input === undefined || argv.includes('--') ? argv : [...argv.filter((word) => word !== input), '--', input];
};

/**
 * Puts a message such as `error: unknown command 'pss'\n(Did you mean ps?)` on one line. A suggestion by meaning replaces
 * the one by spelling.
 */
const commanderMessageText = (
  { code, message }: CommanderError,
  [command = '', subcommand]: readonly string[],
): string => {
  if (code === 'commander.unknownOption') return unknownOptionText(message, command, subcommand);
  const suggestions = code === 'commander.unknownCommand' ? commandsMeaning(command) : [];
  if (suggestions.length > 0) return `unknown command '${command}' (Did you mean ${suggestions.join(', or ')}?)`;
  return toSingleLine(message.replace(/^error: /, ''));
};

const buildCommand = (spec: ManifestEntry, onParsed: (call: ParsedCommand) => void): Command => {
  const { args = [] } = spec;
  const command = new Command(spec.name).summary(spec.summary).helpGroup(`${spec.group}:`);
  for (const argumentSpec of args) {
    const { name, value, variadic } = argumentSpec;
    // `resolveSubcommand` validates the subcommand, with a more helpful message than commander's.
    const argument = name === 'action' ? new Argument('[action]') : new Argument(argumentText(argumentSpec));
    if (variadic !== true && name !== 'action') argument.argParser(createValueParser(`<${name}>`, value));
    command.addArgument(argument);
  }
  const values = addOptions(command, collectOptions(spec));
  if (spec.hidden === true) command.allowUnknownOption();
  return command.action(() => {
    for (const [index, { name }] of args.entries()) values[name] = command.processedArgs[index];
    if (takesOnlySubcommands(spec)) values.action = resolveSubcommand(spec, command.args, values);
    onParsed({ spec, args: withDefaults(spec, values) });
  });
};

/**
 * Returns the name of the subcommand that the first word selects.
 * @throws UsageError if the subcommand is missing or unknown, or if it does not accept the options or operands
 */
const resolveSubcommand = (
  spec: CommandSpec,
  [word, ...operands]: readonly string[],
  values: UntypedArguments,
): string => {
  const { name: command, subcommands = [] } = spec;
  const subcommand = findSubcommand(spec, word);
  if (subcommand === undefined) {
    const expected = `expected one of ${subcommandNames(subcommands).join(', ')}`;
    const problem = word === undefined ? `missing required subcommand: ${expected}` : `${expected}, got '${word}'`;
    throw new UsageError(`${command}: ${problem}; see: isochron ${command} --help`);
  }
  for (const { name } of collectOptions(spec)) {
    const acceptingSubcommands = subcommands.filter(({ options = [] }) =>
      options.some((option) => option.name === name),
    );
    if (values[toCamelCase(name)] === undefined || acceptingSubcommands.includes(subcommand)) continue;
    const names = acceptingSubcommands.map((owner) => owner.name).join(', ');
    throw new UsageError(`--${name} applies to ${command} ${names}, not to ${command} ${word}`);
  }
  checkOperands(command, subcommand, operands);
  return subcommand.name;
};

/**
 * Declares the options, and returns the object that receives their values by camelCase name during parsing. Commander's
 * own values are not used, because it keeps only the last one, also between `--x` and `--no-x`.
 */
const addOptions = (command: Command, specs: readonly OptionSpec[]): Record<string, ArgumentValue | undefined> => {
  const values: Record<string, ArgumentValue | undefined> = {};
  for (const spec of specs) {
    const key = toCamelCase(spec.name);
    const oppositeName = spec.name.startsWith('no-') ? spec.name.slice('no-'.length) : `no-${spec.name}`;
    command.addOption(new Option(optionFlags(spec), spec.summary));
    command.on(`option:${spec.name}`, (text: string) => {
      if (values[toCamelCase(oppositeName)] !== undefined)
        throw new UsageError(`--${spec.name} contradicts --${oppositeName}; remove one of them`);
      const value = spec.value === undefined || createValueParser(`--${spec.name}`, spec.value)(text);
      values[key] = combineValues(spec, values[key], value);
    });
  }
  return values;
};

/**
 * Adds a value to those that an option has already received.
 * @throws UsageError if one of the values would be lost
 */
const combineValues = (spec: OptionSpec, previous: ArgumentValue | undefined, value: ArgumentValue): ArgumentValue => {
  if (spec.repeatable === true) return [...(Array.isArray(previous) ? previous : []), String(value)];
  if (previous === undefined || previous === value) return value;
  if (spec.value?.kind === 'text' && spec.value.isCommaList === true) return `${previous},${value}`;
  // The values are not quoted, because a URL may contain a password.
  throw new UsageError(`--${spec.name} takes one value, but was repeated with a different one`);
};

// ── Run ─────────────────────────────────────────────────────────────────────

const toGlobalOptions = (globals: GlobalArguments): Context['globals'] => {
  const { dir, nats, yes, creds, tlsca, tlscert, tlskey, insecure, jsDomain, inboxPrefix } = globals;
  return { dir, nats, yes, login: { creds, tlsca, tlscert, tlskey, insecure, domain: jsDomain, inboxPrefix } };
};

const executeCommand = async (
  { spec, args, argv }: ParsedCommand & { readonly argv: readonly string[] },
  globals: GlobalArguments,
  output: Output,
  { env, cwd, stdin, signal, onCommandStart }: ProcessEnvironment,
): Promise<ExitCode> => {
  const [{ createClock }, { createRandom }] = await Promise.all([
    import('../runtime/clock/clock.ts'),
    import('../runtime/world/random.ts'),
  ]);
  const runsUntilSignal = spec.runsUntilSignal === true;
  onCommandStart?.(runsUntilSignal);
  const cleanups: (() => void | Promise<void>)[] = [];
  const context: Context = {
    clock: createClock(),
    random: createRandom(),
    env,
    cwd,
    output,
    globals: toGlobalOptions(globals),
    stdin,
    signal,
    onExit: (cleanup) => void cleanups.push(cleanup),
    runCommand: (argv) => runAndCaptureOutput(argv, { env, cwd, signal }),
  };
  const run = async (): Promise<ExitCode> => {
    const { name } = spec;
    if (scopes[name].refusesServer && globals.nats !== undefined)
      throw new UsageError(`--nats does not apply to ${name}`);
    checkSingleDirectory(context, name, args);
    const target =
      scopes[name].targets === 'none'
        ? undefined
        : await (await import('./commandTarget.ts')).resolveCommandTarget(context, { name, args, argv });
    checkDeclaredModes({ ...context, target }, name, args);
    return (await runHandler(name, { ...context, target }, args)) ?? exitCodes.ok;
  };
  try {
    const completion = run();
    if (runsUntilSignal) return await completion;
    const code = await Promise.race([completion, waitForInterrupt(signal)]);
    return signal.aborted ? exitCodes.interrupted : code;
  } catch (error) {
    if (signal.aborted && (!runsUntilSignal || error === signal.reason)) return exitCodes.interrupted;
    reportError(error, output, env);
    return exitCodeOf(error);
  } finally {
    await runCleanups(cleanups);
  }
};

const waitForInterrupt = (signal: AbortSignal): Promise<ExitCode> =>
  new Promise((resolve) => signal.addEventListener('abort', () => resolve(exitCodes.interrupted), { once: true }));

const runCleanups = async (cleanups: readonly (() => void | Promise<void>)[]): Promise<void> => {
  for (const cleanup of cleanups.toReversed()) {
    try {
      await cleanup();
    } catch {
      // Cleanup errors are ignored, because the command has finished and process exit releases everything else.
    }
  }
};
