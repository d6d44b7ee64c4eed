/** Types for declaring commands with their subcommands, arguments and options. */

import { choice, type ValueSpec } from './values.ts';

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

export interface CommandSpec extends HelpTopic {
  /** The subcommands, one of which is selected by the first argument. */
  readonly subcommands?: readonly SubcommandSpec[];
  /** Set for long-running commands such as `up`, which exit 0 after a signal. Other commands exit 130. */
  readonly runsUntilSignal?: true;
  /** Omits the command from help and docs. */
  readonly hidden?: true;
}

/** A subcommand such as `mat grant`. `checkOperands` enforces its `args`, whose values the parent's `args` receive. */
export interface SubcommandSpec extends HelpTopic {
  readonly examples: Readonly<Record<string, string>>;
}

export interface ArgumentSpec {
  /** The camelCase name, which is also its key in `Arguments`. */
  readonly name: string;
  readonly summary: string;
  /** How the value is parsed. The default is plain text. */
  readonly value?: ValueSpec;
  readonly required?: true;
  /** Collects all remaining words. Only the last argument can be variadic. */
  readonly variadic?: true;
  /** Lets an operand of a subcommand be the empty string. */
  readonly mayBeEmpty?: true;
}

export interface OptionSpec {
  /** The kebab-case name without leading dashes. Its key in `Arguments` is the camelCase form. */
  readonly name: string;
  /** One letter, without the dash. */
  readonly short?: string;
  readonly summary: string;
  /** How the value is parsed. An option without a value is a flag. */
  readonly value?: ValueSpec;
  /** The default value, as it would be typed on the command line. */
  readonly default?: string;
  /** May be given several times. The command receives a list. */
  readonly repeatable?: true;
}

export const findSubcommand = ({ subcommands }: CommandSpec, word: string | undefined): SubcommandSpec | undefined =>
  subcommands?.find(({ name }) => name === word);

export const subcommandNames = (subcommands: readonly SubcommandSpec[]): readonly string[] =>
  subcommands.map(({ name }) => name);

/** Declares the first argument of a command that consists only of subcommands. */
export const actionArgument = <Subcommand extends SubcommandSpec>(subcommands: readonly Subcommand[]) =>
  ({
    name: 'action',
    summary: 'the subcommand',
    required: true,
    value: choice<Subcommand['name']>(...subcommandNames(subcommands)),
  }) as const;

export const takesOnlySubcommands = ({ args }: CommandSpec): boolean => args?.[0]?.name === 'action';

/** Returns the options of a command and of all its subcommands, each name once. */
export const collectOptions = ({
  options = [],
  subcommands = [],
}: Pick<CommandSpec, 'options' | 'subcommands'>): readonly OptionSpec[] =>
  [...options, ...subcommands.flatMap((subcommand) => subcommand.options ?? [])].filter(
    (option, index, options) => options.findIndex(({ name }) => name === option.name) === index,
  );
