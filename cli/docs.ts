/** Generates docs/cli.md from the manifest. */

import { exitCodes } from './exitCodes.ts';
import { argumentText, optionFlags } from './help.ts';
import { globalOptions } from './manifest/globalOptions.ts';
import { commandGroups } from './manifest/groups.ts';
import { scopeText } from './manifest/scopes.ts';
import { type HelpTopic, type OptionSpec, takesOnlySubcommands } from './manifest/spec.ts';
import { type ManifestEntry, manifest } from './manifest.ts';

const exitCodeDescriptions: Readonly<Record<keyof typeof exitCodes, string>> = {
  ok: 'success',
  failure: 'the command failed, or you declined a confirmation; stderr gives the reason',
  usage: 'invalid argument or file; nothing was started',
  inactive: 'the cluster, node or actor is not active',
  notFound: 'no such node or actor',
  timeout: 'timeout',
  unavailable: 'unavailable: no server, no cluster, port in use or disk full',
  denied: 'permission denied',
  interrupted: 'interrupted by a signal (`up` and `node`: 0 after a clean stop)',
};

/** Escapes `|`, which would end a Markdown table cell. */
const escapeCell = (text: string): string => text.replaceAll('|', '\\|');

/** Escapes `<name>`, which Markdown would treat as an HTML tag. */
const escapeProse = (text: string): string => text.replaceAll('<', '\\<');

const optionRow = (option: OptionSpec): string => {
  const defaultNote = option.default === undefined ? '' : ` (default: ${option.default})`;
  return `| \`${escapeCell(optionFlags(option))}\` | ${escapeCell(option.summary)}${defaultNote} |`;
};

const usageText = (path: string, { args = [], options = [] }: HelpTopic): string =>
  ['isochron', path, ...(options.length > 0 ? ['[options]'] : []), ...args.map(argumentText)].join(' ');

const topicLines = (usageLine: string, topic: HelpTopic): readonly string[] => {
  const { args = [], description, examples = {}, json, options = [], summary } = topic;
  const exampleLines = Object.entries(examples).map(([command, purpose]) => `${command}  # ${purpose}`);
  const rows = [
    ...args.map((argument) => `| \`${escapeCell(argumentText(argument))}\` | ${escapeCell(argument.summary)} |`),
    ...options.map(optionRow),
  ];
  return [
    `\`${usageLine}\`: ${escapeProse(summary)}.`,
    '',
    escapeProse(description),
    '',
    ...(rows.length === 0 ? [] : ['| Argument or option | Description |', '|---|---|', ...rows, '']),
    ...(json === undefined ? [] : [`JSON output: ${escapeProse(json)}`, '']),
    ...(exampleLines.length === 0 ? [] : ['```sh', ...exampleLines, '```', '']),
  ];
};

const commandSection = (spec: ManifestEntry): readonly string[] => [
  `### ${spec.name}`,
  '',
  ...[scopeText(spec.name) ?? []].flat().flatMap((text) => [text, '']),
  ...(takesOnlySubcommands(spec)
    ? topicLines(`isochron ${spec.name} <subcommand>`, { ...spec, args: [] })
    : topicLines(usageText(spec.name, spec), spec)),
  ...(spec.subcommands ?? []).flatMap((subcommand) => {
    const path = `${spec.name} ${subcommand.name}`;
    return [`#### ${path}`, '', ...topicLines(usageText(path, subcommand), subcommand)];
  }),
];

const targetSection = [
  '## Targets',
  '',
  'A command addresses a cluster, the applications on a NATS server, or [local applications](web-ui.md#inspect-a-supervised-application). The first row that matches selects the target:',
  '',
  '| Selection | Target |',
  '|---|---|',
  '| `--dir` | The cluster or node in that directory |',
  '| `--nats` | The cluster that uses that server, or else the applications on it |',
  '| `ISOCHRON_INSPECT`, if a local application is running | The local applications |',
  '| `ISOCHRON_DIR`, then `ISOCHRON_NATS` | As with the corresponding option |',
  '| The current directory | The cluster or node that contains it |',
  '| A running cluster | That cluster. If several are running, the command lists them. |',
  '| `NATS_URL` | The applications on that server |',
  '| None | The local applications |',
  '',
  'A cluster and local applications can run side by side, and `isochron ls` lists both. If only one of them has the ID on the command line, the command addresses that one, as in `isochron inspect shop/poller`. This does not apply if you select a target with `--dir`, `--nats` or their variables. With `ISOCHRON_INSPECT` set, only commands that cannot change anything fall back to the cluster.',
  '',
  "A command exits 2 if several running clusters match a name or URL, or if `--nats` matches no running cluster and no application responds there. A command warns if it addresses something other than what `ISOCHRON_INSPECT` or `NATS_URL` specifies. If a command does not apply to the selected application, it reports that and exits 2. It exits 6 if it needs a cluster and finds only an application, or if `stop`, `start`, `restart`, `kill` or `explain` is given a whole process of an application. Most commands need the operator's key, so in a node's directory they print the command line to run instead.",
  '',
  'An ID in an application is `PROCESS/ACTOR`. You can omit the process if only one process runs the actor. For keyed actors, you can also omit it if the processes share them. If several applications use the name, `stop --delete` and `dead-letters --discard` exit 2, and other commands use the application whose process name sorts first and print a warning.',
  '',
  'JSON in an option is rejected if parsing would round one of its integers, such as a 64-bit ID. Write such a number as a string.',
  '',
];

export const renderCliReference = (): string =>
  [
    '# CLI reference',
    '',
    'This page is generated from the same declarations as `--help` and shell completion (`npm run docs`).',
    '',
    'Results go to stdout and messages to stderr. If the reader closes the pipe, as `head` does, a command still finishes its work and returns its usual exit code. Streams such as `logs` and `tail` end with exit 0 instead. Flags override environment variables (`ISOCHRON_DIR`, `ISOCHRON_NATS`, `NATS_URL`, `ISOCHRON_LOG_LEVEL`, `ISOCHRON_HARDWARE`), which override configuration files ([configuration](configuration.md)).',
    '',
    'A command that needs confirmation asks whenever stdin is a terminal, even if its output is redirected. Without a terminal it proceeds, unless the next line of stdin is `n` or `no` and arrives within half a second (on Linux, within a minute if another command is piped directly into this one). Scripts should pass `--yes`, which leaves stdin unread. Commands that can expose or destroy a secret or stored data require it.',
    '',
    'A command exits 2 if one of its options has no effect in combination with the others, as with `--dry-run` on a subcommand that has no preview.',
    '',
    "Control characters in names are printed as `\\u001b`, and in suggested commands as `$'\\033'`, which bash and zsh understand. An IPv4 address with a part such as `010` is rejected, because some programs read that part as octal.",
    '',
    ...targetSection,
    '## Global options',
    '',
    '| Option | Description |',
    '|---|---|',
    ...globalOptions.map(optionRow),
    '',
    '## Exit codes',
    '',
    '| Code | Meaning |',
    '|---|---|',
    ...Object.entries(exitCodes).map(
      ([name, code]) => `| ${code} | ${exitCodeDescriptions[name as keyof typeof exitCodes]} |`,
    ),
    '',
    ...Object.keys(commandGroups).flatMap((group) => [
      `## ${group}`,
      '',
      ...manifest.filter((spec) => spec.group === group && spec.hidden !== true).flatMap(commandSection),
    ]),
  ]
    .join('\n')
    .trimEnd()
    .concat('\n');
