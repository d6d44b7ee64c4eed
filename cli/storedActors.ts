/** Resolves the argument that says where durable actors are stored: a NATS server URL, a database or a backup. */
import { resolve } from 'node:path';
import { loginFailureText, resolveServerLogin } from '../cluster/serverLogin.ts';
import { IsochronError } from '../protocol/errors.ts';
import { isServerUrl, type ServerOptions } from '../runtime/durable/admin/stores.ts';
import type { Context } from './context.ts';

/**
 * Returns a server URL with its connection options, or an absolute file path.
 * @throws FileError, UsageError
 */
export const resolveStoreLocation = (
  context: Context,
  text: string,
): { readonly place: string; readonly login?: ServerOptions } =>
  isServerUrl(text) ? { place: text, login: resolveServerLogin(context, text) } : { place: resolve(context.cwd, text) };

/** Rethrows a connection error with advice on which login options to pass. The error code is unchanged. */
export const throwWithLoginAdvice = (error: unknown): never => {
  if (error instanceof IsochronError) error.message = loginFailureText(error);
  throw error;
};
