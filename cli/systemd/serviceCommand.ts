/**
 * Makes a command independent of the shell in which it was typed. A service has neither that shell's environment nor its
 * working directory, and it outlives the installed version of Node.js.
 */
import { existsSync, realpathSync } from 'node:fs';
import { basename, delimiter, dirname, isAbsolute, join, resolve } from 'node:path';
import { credentialEnvVars } from '../../cluster/serverLogin.ts';
import type { Context } from '../context.ts';
import { loginArguments } from '../loginOptions.ts';
import { serviceEnvVar } from './isService.ts';

/** Variables that the command may need. */
const forwardedEnvNames = [
  'ISOCHRON_DIR',
  'ISOCHRON_NATS',
  'NATS_SERVER_BIN',
  'NATS_URL',
  'NODE_EXTRA_CA_CERTS',
  'XDG_CACHE_HOME',
  'XDG_STATE_HOME',
  ...credentialEnvVars,
];

/** The forwarded variables whose value can be a relative path. */
const pathEnvPattern = /^(ISOCHRON_DIR|NODE_EXTRA_CA_CERTS|NATS_(SERVER_BIN|CREDS|NKEY|CA|CERT|KEY))$/;

/** A value that is not a path here, such as the name of a running cluster, stays as it is. */
const absoluteIfPath = (cwd: string, value: string): string =>
  existsSync(resolve(cwd, value)) ? resolve(cwd, value) : value;

/**
 * Chooses the name and the PATH with which the service looks up Node.js. `process.execPath` has its links resolved, and
 * Homebrew and snap delete that path after an update.
 */
const locateNode = (path: string): { readonly node: string; readonly path: string } => {
  const { execPath } = process;
  const directories = path.split(delimiter).filter(isAbsolute);
  const firstNode = directories.map((directory) => join(directory, 'node')).find(existsSync);
  const isOnPath = firstNode !== undefined && realpathSync(firstNode) === realpathSync(execPath);
  // If `node` is another version or a launcher, it takes over only when the running binary is gone. Otherwise that
  // binary is the fallback, because some version managers put a link on PATH that lasts for one shell session.
  const searched = isOnPath ? [...directories, dirname(execPath)] : [dirname(execPath), ...directories];
  return { node: isOnPath ? 'node' : basename(execPath), path: [...new Set(searched)].join(delimiter) };
};

/** Returns the program that runs the CLI, and the service's environment. */
export const serviceCommandOf = ({ cwd, env }: Pick<Context, 'cwd' | 'env'>) => {
  const { node, path } = locateNode(env.PATH || '/usr/local/bin:/usr/bin:/bin');
  const variables: Record<string, string> = { [serviceEnvVar]: '1', PATH: path };
  for (const name of forwardedEnvNames) {
    const value = env[name];
    if (value) variables[name] = pathEnvPattern.test(name) ? absoluteIfPath(cwd, value) : value;
  }
  return { node, env: variables };
};

/** Converts the global options that select a server and its credentials back to command-line arguments. */
export const connectionArguments = ({ cwd, globals }: Pick<Context, 'cwd' | 'globals'>): readonly string[] => [
  ...(globals.dir === undefined ? [] : ['--dir', absoluteIfPath(cwd, globals.dir)]),
  ...(globals.nats === undefined ? [] : ['--nats', globals.nats]),
  ...loginArguments(globals, cwd),
];

/** Converts the global options that control the output back to command-line arguments. */
export const outputArguments = ({ output }: Pick<Context, 'output'>): readonly string[] => [
  ...(output.json ? ['--json'] : []),
  ...(output.quiet ? ['--quiet'] : []),
];
