/**
 * Types for declaring commands, and the context that a running command receives. The parser, help, docs/cli.md and shell
 * completion are all generated from the declarations. A command's code is loaded lazily, to keep startup fast.
 */
import { messageOf, UsageError } from '../cluster/errors.ts';
import type { Caller } from '../cluster/findCluster.ts';
import { readMac, senderMacProblem } from '../protocol/bytes.ts';
import { leadingZerosProblem, parseJson } from '../protocol/text.ts';
import type { ExitCode } from './exitCodes.ts';
import { loginOptions } from './loginOptions.ts';
import type { Output } from './output.ts';
import { parseDuration } from './times.ts';

/** All commands grouped by task, in the order in which help and docs list them. */
export const commandGroups = {
  'Getting started': ['up', 'tour', 'tree', 'status', 'ps', 'viz', 'kill'],
  'Cluster management': [
    'init',
    'down',
    'ls',
    'node',
    'doctor',
    'config',
    'upgrade',
    'check',
    'backup',
    'restore',
    'migrate',
    'accept-loss',
    'deputies',
  ],
  Membership: ['membership', 'join', 'replace', 'move', 'enrol'],
  'Monitoring and debugging': [
    'top',
    'epoch',
    'servers',
    'inspect',
    'logs',
    'tail',
    'explain',
    'dead-letters',
    'ledger',
  ],
  'Node and actor control': ['restart', 'stop', 'start', 'send'],
  'Tokens, keys and secret sharing': ['mat', 'delivery', 'keys'],
  'Folder sync': ['replicate', 'conflicts'],
  Radios: ['hardware', 'capture', 'pilots'],
  'Diagrams and simulation': ['export', 'sim', 'replay'],
  'Other commands': ['completion', 'update', 'version', 'complete'],
} as const;
export type CommandGroup = keyof typeof commandGroups;

/** The help for a command or subcommand. */
export interface HelpTopic {
  readonly name: string;
  /** One line without a final period. */
  readonly summary: string;
  /** Complete sentences that say what the command does, what it prints and when it fails. */
  readonly description: string;
  /** The shape of the output with `--json`. */
  readonly json?: string;
  readonly args?: readonly ArgumentSpec[];
  readonly options?: readonly OptionSpec[];
  /** Maps example command lines to what they do. */
  readonly examples?: Readonly<Record<string, string>>;
}

/** A subcommand such as `mat grant`. Its `args` are only displayed; the parent's `args` do the parsing. */
export interface SubcommandSpec extends HelpTopic {
  readonly alias?: string;
  readonly examples: Readonly<Record<string, string>>;
}

export interface CommandSpec extends HelpTopic {
  readonly group: CommandGroup;
  /** The subcommands, one of which is selected by the first argument. */
  readonly subcommands?: readonly SubcommandSpec[];
  /** Accepts options that belong to another subcommand, for compatibility with scripts written for 0.1 to 0.4. */
  readonly ignoresUnrelatedOptions?: true;
  /**
   * For a command that prints a list: the words that replace the argument `list`, so that `<command> list` works too.
   */
  readonly listMeans?: readonly string[];
  /** Set for long-running commands such as `up`, which exit 0 after a signal. Other commands exit 130. */
  readonly endsBySignal?: true;
  /** Omits the command from help and docs. */
  readonly hidden?: true;
  /** Runs the command and returns its exit code (undefined means 0). `exitCodeOf` maps a thrown error to a code. */
  readonly run: (context: Context, args: Arguments) => Promise<ExitCode | undefined>;
}

export const subcommandNamed = ({ subcommands }: CommandSpec, word: string | undefined): SubcommandSpec | undefined =>
  word === undefined ? undefined : subcommands?.find(({ name, alias }) => word === name || word === alias);

/** Returns the names and aliases of the subcommands. */
export const subcommandWords = (subcommands: readonly SubcommandSpec[]): readonly string[] =>
  subcommands.flatMap(({ name, alias }) => (alias === undefined ? [name] : [name, alias]));

/** Declares the first argument of a command that consists only of subcommands. */
export const actionArgument = (subcommands: readonly SubcommandSpec[]): ArgumentSpec => ({
  name: 'action',
  summary: 'the subcommand',
  required: true,
  value: { kind: 'choice', choices: subcommandWords(subcommands) },
});

export const takesOnlySubcommands = ({ args }: CommandSpec): boolean => args?.[0]?.name === 'action';

/** Returns the options of a command and of all its subcommands, each name once. */
export const allOptionsOf = ({ options = [], subcommands = [] }: CommandSpec): readonly OptionSpec[] =>
  [...options, ...subcommands.flatMap((subcommand) => subcommand.options ?? [])].filter(
    (option, index, all) => all.findIndex(({ name }) => name === option.name) === index,
  );

export type UngroupedSpec = Omit<CommandSpec, 'group'>;

export interface ArgumentSpec {
  /** The camelCase name, which is also its key in `Arguments`. */
  readonly name: string;
  readonly summary: string;
  /** How the value is parsed. The default is plain text. */
  readonly value?: ValueSpec;
  readonly required?: true;
  /** Collects all remaining words. Only the last argument can be variadic. Read it with `Arguments.list`. */
  readonly variadic?: true;
}

export interface OptionSpec {
  /** The kebab-case name without leading dashes, which is also its key in `Arguments`. */
  readonly name: string;
  /** The names that other commands use for the same thing, which are accepted too. */
  readonly aliases?: readonly string[];
  /** One letter, without the dash. */
  readonly short?: string;
  readonly summary: string;
  /** How the value is parsed. An option without a value is a flag. */
  readonly value?: ValueSpec;
  /** The default value, as it would be typed on the command line. */
  readonly default?: string;
  /** May be given several times; read it with `Arguments.list`. */
  readonly repeatable?: true;
}

export const globalOptions: readonly OptionSpec[] = [
  {
    name: 'dir',
    summary: 'cluster directory, or the name of a running cluster (ISOCHRON_DIR)',
    value: { kind: 'text', placeholder: 'dir', completes: 'directory' },
  },
  {
    name: 'nats',
    summary: 'NATS server URL (ISOCHRON_NATS, NATS_URL)',
    value: { kind: 'text', placeholder: 'url' },
  },
  ...loginOptions,
  { name: 'yes', summary: 'do not ask for confirmation' },
  { name: 'json', summary: 'print results as JSON, one object per line' },
  { name: 'quiet', summary: 'print only results and errors; init and up print nothing' },
];

// ── The context of a running command ────────────────────────────────────────

/** All of a command's external dependencies, so that tests can call commands as functions. */
export interface Context extends Caller {
  readonly output: Output;
  readonly stdin: NodeJS.ReadableStream & { readonly isTTY?: boolean; readonly fd?: number };
  /**
   * Aborts on the first SIGINT, SIGTERM or SIGHUP. `main` then exits with 130, unless the command sets `endsBySignal`
   * and handles the shutdown itself. A second signal terminates the process immediately.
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

/**
 * Parses the JSON value of an option.
 * @throws UsageError
 */
export const parseJsonOption = (source: string, text: string): unknown => {
  try {
    return parseJson(text);
  } catch (cause) {
    throw new UsageError(`${source}: ${messageOf(cause)}`, { cause });
  }
};

export type Value = string | number | boolean | readonly string[];

/** The parsed arguments and options, by name. */
export class Arguments {
  readonly #values: ReadonlyMap<string, Value>;

  constructor(values: ReadonlyMap<string, Value>) {
    this.#values = values;
  }

  /** Returns a text or choice value, or undefined if it is missing and has no default. */
  text(name: string): string | undefined {
    const value = this.#values.get(name);
    return typeof value === 'string' ? value : undefined;
  }

  /**
   * Returns a required argument.
   * @throws UsageError if it is missing
   */
  required(name: string): string {
    const text = this.text(name);
    if (text === undefined) throw new UsageError(`missing argument <${name}>`);
    return text;
  }

  flag(name: string): boolean {
    return this.#values.get(name) === true;
  }

  /** Returns a count, a duration in milliseconds, or a size in bytes. */
  number(name: string): number | undefined {
    const value = this.#values.get(name);
    return typeof value === 'number' ? value : undefined;
  }

  /**
   * Returns a unicast MAC address as plain hex.
   * @throws UsageError
   */
  mac(name: string): string | undefined {
    const text = this.text(name);
    const mac = text === undefined ? undefined : readMac(text);
    if (text !== undefined && (mac === undefined || senderMacProblem(mac) !== undefined))
      throw new UsageError(`--${name}: expected a unicast MAC address, such as 02:00:5e:10:00:01, got '${text}'`);
    return mac;
  }

  /** Returns the values of a variadic argument or repeatable option, or an empty list. */
  list(name: string): readonly string[] {
    const value = this.#values.get(name);
    return Array.isArray(value) ? value : [];
  }
}

/** How a value is parsed and checked; an invalid value is a usage error (exit 2). */
export type ValueSpec =
  | {
      readonly kind: 'text';
      readonly placeholder: string;
      readonly completes?: CompletionKind;
      /** Reserved words, which completion offers first. */
      readonly words?: readonly string[];
    }
  | { readonly kind: 'count'; readonly min: number; readonly max: number }
  /** A duration such as `500ms`, `30s`, `5m` or `2h`, parsed to milliseconds. */
  | { readonly kind: 'duration' }
  /** A size such as `500MB`, parsed to bytes. As in the configuration of nats-server, 1 KB is 1,024 bytes. */
  | { readonly kind: 'size' }
  | { readonly kind: 'choice'; readonly choices: readonly string[] };

/** What shell completion offers for a value. */
export type CompletionKind = 'cluster' | 'directory' | 'file' | 'node';

export const text = (placeholder: string, completes?: CompletionKind) =>
  ({ kind: 'text', placeholder, ...(completes === undefined ? {} : { completes }) }) as const;
export const countBetween = (min: number, max: number) => ({ kind: 'count', min, max }) as const;
export const choice = (...choices: readonly string[]) => ({ kind: 'choice', choices }) as const;
export const duration = { kind: 'duration' } as const;

/** Matches the placeholder of an option whose value is a network address, such as `<url>` or `<address:port>`. */
const addressPlaceholder = /\b(?:address|host|url)\b/;

/** Returns the parsed value, or what was expected instead. */
export const parseValue = (spec: ValueSpec | undefined, text: string): { value: Value } | { expected: string } => {
  switch (spec?.kind) {
    case 'count': {
      const value = /^\d{1,9}$/.test(text) ? Number(text) : Number.NaN;
      return value >= spec.min && value <= spec.max
        ? { value }
        : { expected: `a number from ${spec.min} to ${spec.max}` };
    }
    case 'duration': {
      const value = parseDuration(text);
      return value === undefined ? { expected: 'a duration such as 500ms, 30s, 5m or 2h' } : { value };
    }
    case 'size': {
      const [, number, unit = ''] = /^(\d{1,15}(?:\.\d+)?) ?(?:([KMGT])i?)?B?$/i.exec(text) ?? [];
      const value = Math.floor(Number(number) * 1_024 ** ['', 'K', 'M', 'G', 'T'].indexOf(unit.toUpperCase()));
      return Number.isSafeInteger(value) ? { value } : { expected: 'a size such as 500MB or 20GB' };
    }
    case 'choice':
      return spec.choices.includes(text) ? { value: text } : { expected: `one of ${spec.choices.join(', ')}` };
    default: {
      // An empty string often comes from an unset shell variable, and as a path it would mean the current directory.
      if (text === '') return { expected: 'at least one character' };
      const expected = addressPlaceholder.test(spec?.placeholder ?? '') ? leadingZerosProblem(text) : undefined;
      return expected === undefined ? { value: text } : { expected };
    }
  }
};
