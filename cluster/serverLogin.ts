/**
 * Resolves how a command connects to NATS servers that do not belong to an Isochron cluster. Every command takes the
 * same options, and the environment variables have the names that the `nats` CLI uses.
 */
import { resolve } from 'node:path';
import { BusDeniedError, BusUnavailableError, TlsRequiredError } from '../bus/errors.ts';
import type { ServerLogin } from '../bus/nats/credentials.ts';
import type { BusTls } from '../bus/nats/servers.ts';
import { errorText } from '../protocol/errors.ts';
import { FileError, UsageError } from './errors.ts';
import { readText } from './files/read.ts';
import type { Caller } from './findCluster.ts';

export type CommandLogin = ServerLogin & { readonly domain?: string };

export const credentialEnvVars = [
  'NATS_CREDS',
  'NATS_NKEY',
  'NATS_USER',
  'NATS_PASSWORD',
  'NATS_TOKEN',
  'NATS_CA',
  'NATS_CERT',
  'NATS_KEY',
  'NATS_INBOX_PREFIX',
  'NATS_JS_DOMAIN',
];

type Settings = Pick<Caller, 'cwd' | 'env' | 'globals'>;

/**
 * Reads a `.creds` file (JWT and seed), or any file that contains an nkey seed.
 * @throws FileError
 */
const readCredentials = (file: string): Pick<ServerLogin, 'creds' | 'seed'> => {
  const text = readText(file);
  const [seed] = /\bSU[A-Z2-7]{56}\b/.exec(text) ?? [];
  if (seed === undefined) throw new FileError(file, '', 'expected a .creds file, or the seed of an nkey (SU…)');
  return /NATS USER JWT/.test(text) ? { creds: text } : { seed };
};

/** @throws FileError, UsageError */
const resolveTlsOptions = ({ cwd, env, globals: { login = {} } }: Settings): BusTls | undefined => {
  const pemFile = (name: string | undefined): string | undefined => {
    if (!name) return undefined;
    const file = resolve(cwd, name);
    if (!readText(file).includes('-----BEGIN ')) throw new FileError(file, '', 'expected a PEM file');
    return file;
  };
  const caFile = pemFile(login.tlsca ?? env.NATS_CA);
  const certFile = pemFile(login.tlscert ?? env.NATS_CERT);
  const keyFile = pemFile(login.tlskey ?? env.NATS_KEY);
  if (certFile !== undefined && keyFile !== undefined) return { ...(caFile && { caFile }), certFile, keyFile };
  if ((certFile ?? keyFile) !== undefined) throw new UsageError('--tlscert and --tlskey must be given together');
  return caFile === undefined ? undefined : { caFile };
};

/**
 * Returns the connection options for these servers. Options take precedence over the environment.
 * @throws FileError, UsageError
 */
export const resolveServerLogin = (settings: Settings, servers: string): CommandLogin => {
  const { cwd, env, globals } = settings;
  const { login = {} } = globals;
  const creds = login.creds ?? (env.NATS_CREDS || env.NATS_NKEY);
  const tls = resolveTlsOptions(settings);
  const inboxPrefix = login.inboxPrefix ?? env.NATS_INBOX_PREFIX;
  const domain = login.domain ?? env.NATS_JS_DOMAIN;
  const hasUrlLogin = servers.includes('@');
  return {
    servers,
    ...(creds && readCredentials(resolve(cwd, creds))),
    ...(!hasUrlLogin && env.NATS_USER && { user: env.NATS_USER, pass: env.NATS_PASSWORD ?? '' }),
    ...(!hasUrlLogin && env.NATS_TOKEN && { token: env.NATS_TOKEN }),
    ...(tls && { tls }),
    ...(login.insecure && { insecure: true }),
    ...(inboxPrefix && { inboxPrefix }),
    ...(domain && { domain }),
  };
};

/** Returns the message of a connection failure, followed by the command-line options that could fix it. */
export const loginFailureText = (error: unknown): string => {
  const text = errorText(error);
  if (error instanceof BusDeniedError) return `${text}; pass --creds FILE, or set NATS_USER and NATS_PASSWORD`;
  if (error instanceof TlsRequiredError) return `${text} (--insecure)`;
  if (/Permissions Violation for Subscription/.test(text)) return `${text}; pass the user's --inbox-prefix`;
  return error instanceof BusUnavailableError && /certificate/i.test(text)
    ? `${text}; check --tlsca, --tlscert and --tlskey`
    : text;
};
