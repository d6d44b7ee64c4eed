/** Calls a node on this machine through its Unix socket (docs/client.md). This works even while NATS is unreachable. */
import { readFileSync } from 'node:fs';
import type { IncomingMessage } from 'node:http';
import type { z } from 'zod';
import { RemoteError } from '../bus/errors.ts';
import { nodePaths } from '../cluster/files/nodeFiles.ts';
import { toBase64, toHex } from '../protocol/bytes.ts';
import { serviceOptions } from '../protocol/libraryOptions.ts';
import { refuseUnknownOptions } from '../protocol/optionNames.ts';
import {
  httpMethodOf,
  type ServiceMethodName,
  type ServiceReply,
  serviceMethods,
  servicePath,
} from '../protocol/service/methods.ts';
import { isBytes } from '../protocol/valueTypes.ts';
import { createClock } from '../runtime/clock/clock.ts';
import { deadline } from '../timing/waiting.ts';
import { NoServiceError, ReplyError } from './errors.ts';

/** The default timeout exceeds the node's own deadline, so that the caller receives the node's more specific error. */
const defaultTimeoutMs = 15_000;

/** Lets byte fields be passed as `Uint8Array`, such as the keys that a `Client` returns. */
type WithBytes<T> = { readonly [K in keyof T]: T[K] extends string | undefined ? T[K] | Uint8Array : T[K] };
export type ServiceCall<M extends ServiceMethodName> = WithBytes<z.input<(typeof serviceMethods)[M]['request']>>;

/** Serialises a request. Tokens are sent as base64 and all other bytes as hex. */
const encodeRequest = (request: object): string => {
  const asText = (name: string, bytes: Uint8Array) => (name === 'token' ? toBase64(bytes) : toHex(bytes));
  const fields = Object.entries(request).map(([name, value]) => [name, isBytes(value) ? asText(name, value) : value]);
  return JSON.stringify(Object.fromEntries(fields));
};

export interface ServiceOptions {
  /** Request timeout in milliseconds. Default: 15,000. */
  readonly timeoutMs?: number;
  /** Cancels the call. */
  readonly signal?: AbortSignal;
}

/**
 * Calls a method of a node on this machine.
 *
 * ```js
 * const { epoch } = await askService('lab/nodes/validator-1', 'get_current_epoch', {});
 * ```
 * @param directory the node directory
 * @throws NoServiceError, RemoteError, ReplyError, DeadlineError
 */
export const askService = async <M extends ServiceMethodName>(
  directory: string,
  method: M,
  request: ServiceCall<M>,
  options: ServiceOptions = {},
): Promise<ServiceReply<M>> => {
  refuseUnknownOptions('askService', options, serviceOptions);
  const { timeoutMs = defaultTimeoutMs, signal } = options;
  const body = httpMethodOf(serviceMethods[method]) === 'GET' ? undefined : encodeRequest(request);
  const deadlineOptions = { what: method, ...(signal === undefined ? {} : { signal }) };
  const sendRequest = (deadlineSignal: AbortSignal) => send(directory, servicePath(method), body, deadlineSignal);
  const { status, text } = await deadline(createClock(), timeoutMs, sendRequest, deadlineOptions);
  const reply: unknown = JSON.parse(text);
  if (status !== 200) throw remoteError(status, reply as ErrorBody);
  const parseResult = serviceMethods[method].reply.safeParse(reply);
  if (!parseResult.success)
    throw new ReplyError(method, parseResult.error.issues[0]?.message ?? 'invalid', parseResult.error);
  return parseResult.data as ServiceReply<M>;
};

type ErrorBody = { readonly error: Pick<RemoteError, 'code' | 'message' | 'details'> };
const remoteError = (status: number, { error }: ErrorBody): RemoteError =>
  new RemoteError(error.code, status, error.message, error.details);

/** @throws NoServiceError */
const send = async (
  directory: string,
  path: string,
  body: string | undefined,
  signal: AbortSignal,
): Promise<{ readonly status: number; readonly text: string }> => {
  const { request } = await import('node:http');
  const { serviceSocket: socketPath, serviceToken } = nodePaths(directory);
  try {
    const headers = { Authorization: `Bearer ${readFileSync(serviceToken, 'utf8').trim()}` };
    const method = body === undefined ? 'GET' : 'POST';
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      request({ socketPath, path, method, headers, signal }, resolve).once('error', reject).end(body);
    });
    const parts: string[] = [];
    for await (const part of response.setEncoding('utf8')) parts.push(part);
    return { status: response.statusCode ?? 0, text: parts.join('') };
  } catch (cause) {
    throw new NoServiceError(directory, cause);
  }
};
