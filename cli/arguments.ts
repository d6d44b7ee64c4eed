/**
 * The parsed arguments of a command. The argument types are inferred from the command's declaration in the manifest, so
 * a misspelt argument name does not compile.
 */
import { UsageError } from '../cluster/errors.ts';
import type { Context } from './context.ts';
import type { ExitCode } from './exitCodes.ts';
import {
  type ArgumentSpec,
  type CommandSpec,
  collectOptions,
  type OptionSpec,
  type SubcommandSpec,
} from './manifest/spec.ts';
import { type ArgumentValue, parseValue, type ValueSpec } from './manifest/values.ts';
import type { CommandName, DeclaredCommand } from './manifest.ts';

/** The arguments and options of a command and its subcommands, by camelCase name: `--dry-run` is `args.dryRun`. */
export type Arguments<Name extends CommandName> = ArgumentsByCommand[Name];

/** Runs a command and returns its exit code (undefined means 0). `exitCodeOf` maps a thrown error to a code. */
export type Handler<Name extends CommandName> = (
  context: Context,
  args: Arguments<Name>,
) => Promise<ExitCode | undefined>;

type ArgumentsByCommand = {
  [Command in DeclaredCommand as Command['name']]: PositionalValues<ListItem<Command, 'args'>> &
    OptionValues<ListItem<Command | ListItem<Command, 'subcommands'>, 'options'>>;
};

/** The union of the items in the list `Spec[Key]`, or `never` if the declaration has no such list. */
type ListItem<Spec, Key extends string> = Spec extends Readonly<Record<Key, readonly (infer Item)[]>> ? Item : never;

type PositionalValues<Specs> = { readonly [Spec in Extract<Specs, ArgumentSpec> as Spec['name']]: DeclaredValue<Spec> };

/** The parsed options by camelCase name. An option that takes no value is a boolean flag. */
export type OptionValues<Specs> = {
  readonly [Spec in Extract<Specs, OptionSpec> as CamelCase<Spec['name']>]: Spec extends { value: ValueSpec }
    ? DeclaredValue<Spec>
    : boolean;
};

type DeclaredValue<Spec> = Spec extends { variadic: true } | { repeatable: true }
  ? readonly string[]
  : SingleValue<Spec> | UndefinedIfOptional<Spec>;

type SingleValue<Spec> = Spec extends { value: { kind: 'count' | 'duration' | 'size' } } ? number : TextValue<Spec>;

type TextValue<Spec> = Spec extends { value: { choices: readonly (infer Choice)[] } } ? Choice : string;

type UndefinedIfOptional<Spec> = Spec extends { required: true } | { default: string } ? never : undefined;

type CamelCase<Name extends string> = Name extends `${infer Word}-${infer Rest}`
  ? `${Word}${Capitalize<CamelCase<Rest>>}`
  : Name;

export const toCamelCase = (name: string): string =>
  name.replace(/-([a-z])/g, (_, letter: string) => letter.toUpperCase());

/** Parsed values by camelCase name, for code that handles all commands alike. */
export type UntypedArguments = Readonly<Record<string, ArgumentValue | undefined>>;

/** Creates a value parser whose error names the argument and says what was expected. */
export const createValueParser = (name: string, spec: ValueSpec | undefined) => (text: string) => {
  const result = parseValue(spec, text);
  if ('expected' in result) throw new UsageError(`${name}: expected ${result.expected}, got '${text}'`);
  return result.value;
};

/**
 * Checks the words after a subcommand against its declaration, so that a handler neither counts nor drops them.
 * @throws UsageError if a word is missing, surplus or invalid
 */
export const checkOperands = (command: string, { args = [], name }: SubcommandSpec, words: readonly string[]): void => {
  const path = `${command} ${name}`;
  const missing = args.slice(words.length).find(({ required }) => required);
  if (missing !== undefined)
    throw new UsageError(`${path}: missing required argument <${missing.name}>: ${missing.summary}`);
  for (const [index, word] of words.entries()) {
    const spec = args[index] ?? args.find(({ variadic }) => variadic);
    if (spec === undefined)
      throw new UsageError(`${path}: too many arguments, starting with '${word}'; see: isochron ${path} --help`);
    if (spec.mayBeEmpty !== true) createValueParser(`<${spec.name}>`, spec.value)(word);
  }
};

const defaultValue = (option: OptionSpec): ArgumentValue | undefined => {
  if (option.value === undefined) return false;
  if (option.repeatable === true) return [];
  if (option.default === undefined) return undefined;
  return createValueParser(`--${option.name}`, option.value)(option.default);
};

/** Fills in what the user omitted: the declared default, false for a flag, and an empty list for a list. */
export const withDefaults = (
  spec: Pick<CommandSpec, 'args' | 'options' | 'subcommands'>,
  explicitValues: UntypedArguments,
): UntypedArguments => {
  const values = { ...explicitValues };
  for (const option of collectOptions(spec)) values[toCamelCase(option.name)] ??= defaultValue(option);
  for (const { name, variadic } of spec.args ?? []) {
    if (variadic === true) values[name] ??= [];
  }
  return values;
};

/** Whether an option has a value other than its default. */
export const isGiven = (option: OptionSpec, args: UntypedArguments): boolean => {
  const value = args[toCamelCase(option.name)];
  return Array.isArray(value) ? value.length > 0 : value !== undefined && value !== defaultValue(option);
};

/**
 * Converts parsed options back to command-line arguments, for the process that carries on a command. The caller omits
 * the options that it has dealt with, so an option that is added to the command later is passed on too.
 */
export const optionArguments = (options: readonly OptionSpec[], args: UntypedArguments): readonly string[] =>
  options
    .filter((option) => isGiven(option, args))
    .flatMap(({ name, value }) => {
      if (value === undefined) return [`--${name}`];
      const unit = value.kind === 'duration' ? 'ms' : '';
      return [args[toCamelCase(name)]].flat().flatMap((item) => [`--${name}`, `${item}${unit}`]);
    });
