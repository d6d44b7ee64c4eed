/** Builds command lines that users can paste into a shell, and locates the CLI script for child processes. */
import { existsSync, realpathSync } from 'node:fs';
import { basename, delimiter, dirname, join, sep } from 'node:path';
import { fileURLToPath } from 'node:url';
import { controlCharacters } from '../protocol/text.ts';
import { resolveCompiledModule } from '../runtime/base/builtModule.ts';

/** Matches words that need no quoting. A leading `=` is excluded because zsh expands it. */
const safeWordPattern = /^(?!=)[A-Za-z0-9_@%+=:,./-]+$/;

const octalEscape = (text: string): string =>
  Array.from(Buffer.from(text), (byte) => `\\${byte.toString(8).padStart(3, '0')}`).join('');

/**
 * Quotes a word for a POSIX shell if needed. Control characters are written as `$'\033'`, so the result is safe to
 * print. A shell without that syntax, such as an older dash, misreads the word but cannot execute any part of it.
 */
export const shellQuote = (word: string): string => {
  if (safeWordPattern.test(word)) return word;
  const escapedWord = word.replaceAll("'", String.raw`'\''`);
  return `'${escapedWord.replace(controlCharacters, (character) => `'$'${octalEscape(character)}''`)}'`;
};

const localBin = `${sep}node_modules${sep}.bin${sep}`;

/**
 * Checks whether the script's folder is on PATH. npx does not count, because it extends PATH only while the script
 * runs.
 */
const isOnPath = (script: string, { npm_command: npmCommand, PATH = '' }: NodeJS.ProcessEnv): boolean =>
  npmCommand === undefined && PATH.split(delimiter).includes(dirname(script));

const isLinkToCli = (script: string): boolean => existsSync(script) && realpathSync(script) === cliMainFile;

/**
 * Checks whether `isochron` is on PATH. A node_modules/.bin directory does not count, because it is usually on PATH
 * only while an npm script runs.
 */
const isInstalled = ({ npm_command: npmCommand, PATH = '' }: NodeJS.ProcessEnv): boolean =>
  npmCommand === undefined &&
  PATH.split(delimiter).some(
    (dir) => dir !== '' && !`${dir}${sep}`.includes(localBin) && existsSync(join(dir, 'isochron')),
  );

/**
 * Returns the name by which the CLI was invoked: `isochron`, the name of a link on PATH, or `npx isochron` in a
 * checkout (`npm start` runs dist/cli/main.js, and npx runs a link in node_modules/.bin). A wrapper script hides its
 * own name, so an `isochron` on PATH is preferred to npx.
 */
export const cliProgramName = (script = process.argv[1] ?? '', env = process.env): string => {
  const name = basename(script);
  if (name === 'isochron' && (!script.includes(localBin) || isOnPath(script, env))) return name;
  if (isOnPath(script, env) && isLinkToCli(script)) return shellQuote(name);
  return isInstalled(env) ? 'isochron' : 'npx isochron';
};

/** Builds a complete command line, such as `npx isochron down --dir '/my lab'`. */
export const commandText = (words: readonly string[], script?: string): string =>
  [cliProgramName(script), ...words.map(shellQuote)].join(' ');

/** The systemctl actions for a node's service. The unit file is in docs/deploy.md. */
export type ServiceAction = 'restart' | 'stop' | 'start' | 'kill -s KILL' | 'status' | 'show -p Restart -p NRestarts';

export const serviceCommand = (action: ServiceAction, node: string): string =>
  `sudo systemctl ${action} isochron@${node}`;

export const journalCommand = (node: string): string => `journalctl -u isochron@${node} -o cat`;

/** Path of the built CLI. Processes always run `dist/`, because Node 20 cannot run TypeScript. */
export const cliMainFile = fileURLToPath(resolveCompiledModule(new URL('../cli/main.ts', import.meta.url)));
