/** Writes the systemd unit of a command, and reads the command back from a unit of this or an earlier release. */

import { cliMainFile } from '../../cluster/commandText.ts';
import { plain, splitLines } from '../../protocol/text.ts';
import { upgradeUnitArguments } from './legacyUnits.ts';

/** Characters that must be escaped in a unit file. systemd discards a line that contains a Unicode noncharacter. */
const unprintablePattern = /[\p{Cc}\p{Noncharacter_Code_Point}]/gu;

const hexEscape = (text: string): string => Buffer.from(text).toString('hex').replace(/../g, '\\x$&');

/** Quotes a word according to systemd.syntax(7). `%` is escaped because it starts a specifier. */
const quoteSystemdValue = (word: string): string =>
  `"${word.replace(/["\\]/g, '\\$&').replace(unprintablePattern, hexEscape).replaceAll('%', '%%')}"`;

/**
 * Quotes a command argument and escapes `$`. systemd expands `$` in arguments, but not in the executable's path or in
 * `Environment=`.
 */
const quoteSystemdArgument = (word: string): string => quoteSystemdValue(word.replaceAll('$', '$$$$'));

interface Unit {
  readonly description: string;
  /** The name under which Node.js is found on the PATH in `env`. */
  readonly node: string;
  readonly env: Readonly<Record<string, string>>;
  /** The command-line arguments after `isochron`. */
  readonly words: readonly string[];
}

/** `Description=` supports no quoting, and a trailing backslash would continue the line. */
const formatDescription = (text: string): string =>
  plain(text)
    .replace(unprintablePattern, '?')
    .replace(/\\\s*$/, '?')
    .replaceAll('%', '%%');

const launcher = '/usr/bin/env';

/** The unit has no `WorkingDirectory=`, because systemd does not start a service once that directory is gone. */
export const renderUnitFile = ({ description, node, env, words }: Unit): string =>
  [
    '[Unit]',
    `Description=${formatDescription(description)}`,
    '',
    '[Service]',
    ...Object.entries(env).map(([name, value]) => `Environment=${quoteSystemdValue(`${name}=${value}`)}`),
    `ExecStart=${[launcher, node, cliMainFile, ...words].map(quoteSystemdArgument).join(' ')}`,
    'SyslogIdentifier=isochron',
    'Restart=on-failure',
    'RestartSec=5',
    '',
    '[Install]',
    'WantedBy=default.target',
    '',
  ].join('\n');

const unquoteArgument = (text: string): string =>
  text.replace(/(?:\\x[0-9a-f]{2})+|\\.|%%|\$\$/gs, (sequence) =>
    sequence.startsWith('\\x') ? Buffer.from(sequence.replaceAll('\\x', ''), 'hex').toString() : sequence.slice(1),
  );

export interface ParsedUnit extends Pick<Unit, 'words'> {
  readonly variableNames: readonly string[];
  readonly workingDirectory: string | undefined;
}

/**
 * Returns undefined for a unit that this CLI has not written. Releases up to 0.9 started Node.js by its path, and set a
 * working directory to which the arguments may be relative.
 */
export const parseUnitFile = (text: string): ParsedUnit | undefined => {
  const lines = splitLines(text);
  const setting = (name: string): string | undefined =>
    lines.find((line) => line.startsWith(`${name}=`))?.slice(name.length + 1);
  const command = [...(setting('ExecStart') ?? '').matchAll(/"((?:[^"\\]|\\.)*)"|(\S+)/gs)].map(
    ([, quoted, bare = '']) => unquoteArgument(quoted ?? bare),
  );
  const [, script, ...words] = command[0] === launcher ? command.slice(1) : command;
  if (script?.endsWith('/cli/main.js') !== true) return undefined;
  const variableNames = lines.flatMap((line) => /^Environment="?(\w+)=/.exec(line)?.[1] ?? []);
  const workingDirectory = setting('WorkingDirectory')?.replaceAll('%%', '%');
  return { words: upgradeUnitArguments(words), variableNames, workingDirectory };
};
