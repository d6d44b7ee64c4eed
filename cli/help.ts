/** Renders `--help` for the whole CLI, a command or a subcommand. Commander does the layout and wrapping. */

import { Argument, Command, Help, Option } from 'commander';
import { loginOptions } from './loginOptions.ts';
import { scopeText } from './manifest/scopes.ts';
import {
  type ArgumentSpec,
  type CommandSpec,
  findSubcommand,
  type HelpTopic,
  type OptionSpec,
  takesOnlySubcommands,
} from './manifest/spec.ts';
import type { ValueSpec } from './manifest/values.ts';
import { manifest } from './manifest.ts';

/** Replaces commander's `formatHelp`. */
export const formatHelp = (command: Command, helper: Help): string => {
  const spec = manifest.find(({ name }) => name === command.name());
  if (spec === undefined) return `${moveSectionToEnd(formatDefaultHelp(command, helper), 'Options:')}\n`;
  const subcommand = findSubcommand(spec, command.args[0]);
  const displayedCommand =
    subcommand === undefined ? commandHelp(spec) : buildHelpCommand(`${spec.name} ${subcommand.name}`, subcommand);
  displayedCommand.parent = command.parent;
  const { examples = {}, json } = subcommand ?? spec;
  const exampleLines = Object.entries(examples).map(([line, purpose]) => `  ${line}\n      ${purpose}`);
  const jsonLines = json === undefined ? [] : helper.boxWrap(json, (helper.helpWidth ?? 80) - 2).split('\n');
  const hasSubcommandHelp = subcommand === undefined && spec.subcommands !== undefined;
  const scope = subcommand === undefined ? scopeText(spec.name) : undefined;
  const sections = [
    formatDefaultHelp(displayedCommand, helper).trimEnd(),
    ...(scope === undefined ? [] : [helper.boxWrap(scope, helper.helpWidth ?? 80)]),
    ...(json === undefined ? [] : [['JSON output (--json):', ...jsonLines].join('\n  ')]),
    ...(exampleLines.length === 0 ? [] : [['Examples:', ...exampleLines].join('\n')]),
    ...(hasSubcommandHelp ? [`For the options of a subcommand, run: isochron ${spec.name} <subcommand> --help`] : []),
    'For global options such as --dir, --nats and --json, run: isochron --help',
  ];
  return `${sections.join('\n\n')}\n`;
};

const formatDefaultHelp = (command: Command, helper: Help): string =>
  Help.prototype.formatHelp.call(helper, command, helper);

/** Moves the block with this heading to the end, so that global options appear below the list of commands. */
const moveSectionToEnd = (text: string, heading: string): string => {
  const blocks = text.trimEnd().split('\n\n');
  const isTargetSection = (block: string): boolean => block.startsWith(heading);
  return [...blocks.filter((block) => !isTargetSection(block)), ...blocks.filter(isTargetSection)].join('\n\n');
};

/** Builds a commander command that is only displayed, never used for parsing. */
const buildHelpCommand = (name: string, { args = [], description, options = [] }: HelpTopic): Command => {
  const command = new Command(name).description(description).helpCommand(false).helpOption(false);
  for (const spec of args) command.addArgument(new Argument(argumentText(spec), spec.summary));
  for (const spec of options) {
    const option = new Option(optionFlags(spec), spec.summary);
    command.addOption(spec.default === undefined ? option : option.default(spec.default, spec.default));
  }
  return command.usage(['[options]', ...args.map(argumentText)].join(' '));
};

const commandHelp = (spec: CommandSpec): Command => {
  // Folder sync often uses a NATS server of the user's own, so its help repeats the global options for logging in.
  const options = [...(spec.options ?? []), ...(spec.name === 'replicate' ? loginOptions : [])];
  const command = takesOnlySubcommands(spec)
    ? buildHelpCommand(spec.name, { ...spec, args: [] }).usage('<subcommand> [options]')
    : buildHelpCommand(spec.name, { ...spec, options });
  for (const { name, summary } of spec.subcommands ?? [])
    command.addCommand(new Command(name).summary(summary).helpGroup('Subcommands:'));
  return command;
};

/** Formats an argument as `<dir>`, `[dir]` or `[ids...]`. */
export const argumentText = ({ name, required, variadic }: ArgumentSpec): string => {
  const text = variadic === true ? `${name}...` : name;
  return required === true ? `<${text}>` : `[${text}]`;
};

/** Formats an option as `-d, --detach` or `--for <time>`. */
export const optionFlags = ({ name, short, value }: OptionSpec): string =>
  `${short === undefined ? '' : `-${short}, `}--${name}${value === undefined ? '' : ` <${valuePlaceholder(value)}>`}`;

const valuePlaceholder = (value: ValueSpec): string => {
  switch (value.kind) {
    case 'text':
      return value.placeholder;
    case 'choice':
      return value.choices.join('|');
    case 'count':
      return 'n';
    case 'duration':
      return 'time';
    case 'size':
      return 'size';
  }
};
