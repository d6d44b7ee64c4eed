/** Installs a command as a systemd user service, so that it keeps running and starts at boot. */
import { execFile } from 'node:child_process';
import { mkdirSync } from 'node:fs';
import { homedir } from 'node:os';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { cliMainFile } from '../../cluster/commandText.ts';
import { messageOf, UsageError } from '../../cluster/errors.ts';
import { secretFile, writeFileAtomic } from '../../cluster/files/write.ts';
import { credentialEnvVars } from '../../cluster/serverLogin.ts';

/** Variables that the command may need. A service does not inherit the environment of the shell. */
const forwardedEnvNames = [
  'ISOCHRON_DIR',
  'ISOCHRON_NATS',
  'NATS_SERVER_BIN',
  'NATS_URL',
  'NODE_EXTRA_CA_CERTS',
  'PATH',
  'XDG_CACHE_HOME',
  ...credentialEnvVars,
];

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

/**
 * Formats a path for `WorkingDirectory=`, which does not support quoting.
 * @throws UsageError if the path contains a control character
 */
const formatWorkingDirectory = (path: string): string => {
  if (path.search(unprintablePattern) >= 0)
    throw new UsageError(
      `--systemd: the current directory ${path} has a line break or another control character in its name, which a systemd unit file cannot contain; run the command from another directory`,
    );
  // Append `/` after a trailing space, which systemd would strip, or a backslash, which would continue the line.
  return path.replaceAll('%', '%%').replace(/[ \\]$/, '$&/');
};

interface Service {
  readonly cwd: string;
  readonly env: Readonly<Record<string, string | undefined>>;
  /** The command-line arguments after `isochron`. */
  readonly words: readonly string[];
}

export const renderUnitFile = ({ cwd, env, words: args }: Service): string => {
  const environmentLines = forwardedEnvNames.flatMap((name) =>
    env[name] ? [`Environment=${quoteSystemdValue(`${name}=${env[name]}`)}`] : [],
  );
  return [
    '[Service]',
    `WorkingDirectory=${formatWorkingDirectory(cwd)}`,
    ...environmentLines,
    `ExecStart=${[quoteSystemdValue(process.execPath), ...[cliMainFile, ...args].map(quoteSystemdArgument)].join(' ')}`,
    'Restart=on-failure',
    'RestartSec=5',
    '',
    '[Install]',
    'WantedBy=default.target',
    '',
  ].join('\n');
};

/**
 * Installs and starts the service, and returns the unit name.
 * @throws UsageError if systemd rejects it
 */
export const runAsService = async (name: string, service: Service): Promise<string> => {
  const unit = `isochron-${name}`;
  const file = join(service.env.XDG_CONFIG_HOME || join(homedir(), '.config'), 'systemd', 'user', `${unit}.service`);
  mkdirSync(dirname(file), { recursive: true });
  // Only the owner may read the unit file, because a server URL may contain a password.
  writeFileAtomic(secretFile(file, renderUnitFile(service)));
  const run = promisify(execFile);
  try {
    await run('systemctl', ['--user', 'daemon-reload']);
    await run('systemctl', ['--user', 'enable', unit]);
    await run('systemctl', ['--user', 'restart', unit]);
    // Without lingering, the service would stop when the user logs out.
    await run('loginctl', ['enable-linger']);
  } catch (cause) {
    throw new UsageError(
      `--systemd: ${file} was written, but systemd rejected it: ${messageOf(cause).trim().replaceAll('\n', ': ')}`,
      { cause },
    );
  }
  return unit;
};
