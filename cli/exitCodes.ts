/** Exit codes, which scripts rely on, and error reporting. Codes 3 and 4 follow the Linux Standard Base. */
import { ClusterEndedError, messageOf, systemCodeOf } from '../cluster/errors.ts';
import { IsochronError } from '../protocol/errors.ts';
import type { Output } from './output.ts';

export const exitCodes = {
  ok: 0,
  failure: 1,
  usage: 2,
  inactive: 3,
  notFound: 4,
  timeout: 5,
  unavailable: 6,
  denied: 7,
  interrupted: 130,
} as const;

export type ExitCode = (typeof exitCodes)[keyof typeof exitCodes];

export const exitCodeOf = (error: unknown): ExitCode => {
  if (error instanceof ClusterEndedError)
    return Object.values(exitCodes).find((code) => code === error.details.exitCode) ?? exitCodes.failure;
  if (error instanceof IsochronError)
    return exitCodeByErrorCode[error.code] ?? exitCodeByStatus[error.status] ?? exitCodes.failure;
  return exitCodeBySystemCode[systemCodeOf(error)] ?? exitCodes.failure;
};

/** Exit codes for specific error codes. They override the default mapping from an error's HTTP status. */
const exitCodeByErrorCode: Readonly<Record<string, ExitCode>> = {
  // The target actor or node is not running.
  UNIT_STATE: exitCodes.inactive,
  STORE_LOCKED: exitCodes.failure,
  // Invalid files and arguments.
  STORE_UNREADABLE: exitCodes.usage,
  CAPTURE_UNKNOWN_FORMAT: exitCodes.usage,
  CAPTURE_EMPTY: exitCodes.usage,
  SIGMF_INVALID: exitCodes.usage,
  SAMPLES_DAMAGED: exitCodes.usage,
  SAMPLES_TRUNCATED: exitCodes.usage,
  NO_SUCH_SOURCE: exitCodes.usage,
  NO_SUCH_CHANNEL: exitCodes.usage,
  RATE_UNKNOWN: exitCodes.usage,
  OPTION_INVALID: exitCodes.usage,
};

const exitCodeBySystemCode: Readonly<Record<string, ExitCode>> = {
  ENOSPC: exitCodes.unavailable,
  EDQUOT: exitCodes.unavailable,
  EADDRINUSE: exitCodes.unavailable,
  ECONNREFUSED: exitCodes.unavailable,
  ECONNRESET: exitCodes.unavailable,
  EHOSTUNREACH: exitCodes.unavailable,
  ETIMEDOUT: exitCodes.timeout,
  EACCES: exitCodes.denied,
  EPERM: exitCodes.denied,
  EROFS: exitCodes.denied,
  ENOENT: exitCodes.usage,
  ENOTDIR: exitCodes.usage,
  EISDIR: exitCodes.usage,
};

const exitCodeByStatus: Readonly<Record<number, ExitCode>> = {
  400: exitCodes.usage,
  401: exitCodes.denied,
  403: exitCodes.denied,
  404: exitCodes.notFound,
  408: exitCodes.timeout,
  413: exitCodes.usage,
  415: exitCodes.usage,
  422: exitCodes.usage,
  503: exitCodes.unavailable,
  504: exitCodes.timeout,
  507: exitCodes.unavailable,
};

/** Prints an error as one line. If ISOCHRON_DEBUG is set, it also prints the stack. */
export const reportError = (
  error: unknown,
  output: Output,
  env: Readonly<Record<string, string | undefined>> = process.env,
): void => {
  const isochronError = error instanceof IsochronError ? error : undefined;
  const code = isochronError?.code ?? (systemCodeOf(error) || 'INTERNAL');
  output.error(code, messageOf(error), isochronError?.details ?? {});
  if (env.ISOCHRON_DEBUG && error instanceof Error) output.message(error.stack ?? '');
};

/** A command timed out while waiting. It exits with code 5. */
export class WaitTimeoutError extends IsochronError {
  constructor(problem: string, waitedMs: number) {
    super('WAIT_TIMEOUT', 504, `${problem} within ${waitedMs} ms`, { details: { waitedMs } });
  }
}
