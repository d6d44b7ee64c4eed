/**
 * The error classes of the bus. An error gets a class if callers handle it differently or several files throw it; other
 * errors are a plain `IsochronError` with their own code. A remote error keeps its code and status.
 *
 * A verb is an RPC method. A request to `any` goes to any ready validator, which is a node that can become the leader.
 */
import { type ErrorDetails, IsochronError } from '../protocol/errors.ts';
import type { FrameHeaders } from './bus.ts';

/** No reply arrived in time. The request may or may not have been handled. */
export class AskTimeoutError extends IsochronError {
  constructor(to: string, verb: string, timeoutMs: number) {
    const responder = to === 'any' ? 'the selected validator' : to;
    const problem = to === '' ? 'nobody answered' : `${responder} did not answer`;
    super('ASK_TIMEOUT', 504, `${problem} ${verb} within ${timeoutMs} ms`, {
      details: { to, verb, timeoutMs },
    });
  }
}

/** The subject has no subscriber, because the node is down or no validator is ready. */
export class NoRespondersError extends IsochronError {
  constructor(to: string, verb: string) {
    const unreachableText = to === '' ? 'no process answers' : `${to} is unreachable, or does not answer`;
    const reasonText = to === 'any' ? 'no validator is ready to answer' : unreachableText;
    super('NO_RESPONDERS', 503, `${reasonText} ${verb}`, { details: { to, verb } });
  }
}

/** The server is unreachable, or this bus is closed. */
export class BusUnavailableError extends IsochronError {
  constructor(message: string, options: { readonly cause?: unknown; readonly server?: string } = {}) {
    super('BUS_UNAVAILABLE', 503, message, {
      cause: options.cause,
      details: options.server === undefined ? {} : { server: options.server },
    });
  }
}

/** The server's permissions forbid the operation, or the server rejected the credentials. */
export class BusDeniedError extends IsochronError {
  constructor(message: string, options: { readonly cause?: unknown; readonly subject?: string } = {}) {
    super('BUS_DENIED', 403, message, {
      cause: options.cause,
      details: options.subject === undefined ? {} : { subject: options.subject },
    });
  }
}

/** The payload exceeds the server's `max_payload`. Nothing was sent. */
export class PayloadTooLargeError extends IsochronError {
  constructor(subject: string, bytes: number, limit: number) {
    super('PAYLOAD_TOO_LARGE', 413, `message for ${subject} is too large: ${bytes} bytes (limit: ${limit})`, {
      details: { subject, bytes, limit },
    });
  }
}

/** The remote node replied with an error. */
export class RemoteError extends IsochronError {
  constructor(code: string, status: number, message: string, details: ErrorDetails = {}) {
    super(code, status, message, { details });
  }
}

/** The RPC method is not declared, or this node does not serve it. */
export class UnknownVerbError extends IsochronError {
  /** @param advice where to send the request instead */
  constructor(verb: string, advice?: string) {
    const message = advice === undefined ? `unknown verb ${verb}` : `${verb} cannot be served here: ${advice}`;
    super('UNKNOWN_VERB', 404, message, { details: { verb } });
  }
}

/** The request does not match its RPC method's schema. `details.field` is the first invalid field. */
export class BadRequestError extends IsochronError {
  constructor(field: string, message: string, cause?: unknown) {
    super('BAD_REQUEST', 400, `${field}: ${message}`, { cause, details: { field } });
  }
}

/** The name of a node, topic, verb or actor cannot be used in a subject. */
export class BusNameError extends IsochronError {
  constructor(field: string, value: string, expected: string) {
    super('NAME_INVALID', 400, `${field}: expected ${expected}, got ${JSON.stringify(value.slice(0, 80))}`, {
      details: { field },
    });
  }
}

/** A bus option is invalid. */
export class BusOptionError extends IsochronError {
  constructor(field: string, expected: string) {
    super('BUS_OPTION_INVALID', 400, `${field}: expected ${expected}`, { details: { field } });
  }
}

/** Connecting to a server on another machine requires TLS. */
export class TlsRequiredError extends IsochronError {
  constructor(server: string) {
    super('TLS_REQUIRED', 400, `${server} is not on this machine: use tls:// or configure certificates`, {
      details: { server },
    });
  }
}

/** There is no nats-server binary on this machine. */
export class NatsServerMissingError extends IsochronError {
  /**
   * @param command the shell command that installs nats-server on this platform
   * @param notes why nats-server was not downloaded automatically, or how to enable the download
   */
  constructor(searchedPaths: readonly string[], command: string, notes: readonly string[]) {
    const remedy = `to install it yourself, run \`${command}\`, or set NATS_SERVER_BIN`;
    super('NATS_SERVER_MISSING', 503, `nats-server not found: ${[...notes, remedy].join('; ')}`, {
      details: { looked: searchedPaths },
    });
  }
}

/** A hint for port conflicts. Debian's package starts a server as soon as it is installed. */
export const debianServerHint =
  "Debian's nats-server package runs its own server on port 4222; stop it with: sudo systemctl disable --now nats-server";

/** Another process is listening on this port. */
export class PortInUseError extends IsochronError {
  constructor(address: string) {
    const hint = address.endsWith(':4222') ? `. ${debianServerHint}` : '';
    super('PORT_IN_USE', 503, `port in use: ${address}${hint}`, { details: { address } });
  }
}

/** The nats-server exited before it accepted connections. */
export class NatsServerFailedError extends IsochronError {
  constructor(reason: string, options: { readonly cause?: unknown } = {}) {
    super('NATS_SERVER_FAILED', 503, `nats-server did not start: ${reason}`, { cause: options.cause });
  }
}

/** A reply does not match its RPC method's schema, because of a version mismatch or a bug in the remote node. */
export class ReplyInvalidError extends IsochronError {
  constructor(to: string, verb: string, field: string, message: string) {
    super('REPLY_INVALID', 502, `the reply from ${to} to ${verb} has an invalid ${field}: ${message}`, {
      details: { to, verb, field },
    });
  }
}

/** This process has lost a lease, and must stop the work that the lease protects. */
export class LeaseLostError extends IsochronError {
  constructor(name: string, cause?: unknown) {
    super('LEASE_LOST', 409, `this process no longer holds the lease on '${name}'`, {
      cause,
      details: { name },
    });
  }
}

// ── Errors in replies ───────────────────────────────────────────────────────

// An error reply has the headers of NATS ADR-32, and the body `{"error":{"code","message","details"}}` in the request's
// format.

export const errorCodeHeader = 'Nats-Service-Error-Code';
const errorHeader = 'Nats-Service-Error';
/** Longer error messages are truncated, to keep replies small. */
const messageCharsMax = 1_000;
const internalErrorStatus = 500;

interface ErrorReply {
  readonly headers: readonly (readonly [string, string])[];
  readonly body: {
    readonly error: { readonly code: string; readonly message: string; readonly details: ErrorDetails };
  };
}

/**
 * Builds an error reply. An `IsochronError` is sent unchanged. Any other error becomes `INTERNAL`, and its text is not
 * sent.
 */
export const errorReply = (error: unknown): ErrorReply => {
  const isIsochronError = error instanceof IsochronError;
  const code = isIsochronError ? error.code : 'INTERNAL';
  const message = isIsochronError ? error.message.slice(0, messageCharsMax) : 'internal error';
  const headers = [
    [errorCodeHeader, String(isIsochronError ? error.status : internalErrorStatus)],
    [errorHeader, sanitizeHeaderValue(message)],
  ] as const;
  return { headers, body: { error: { code, message, details: isIsochronError ? error.details : {} } } };
};

/** Sanitises a header value, which must be one line of printable ASCII (NATS ADR-4). */
const sanitizeHeaderValue = (text: string): string => text.replace(/[^\x20-\x7e]+/g, ' ').trim();

type ErrorFields = { readonly [field in 'code' | 'message' | 'details']?: unknown };

/** Parses an error reply. `payload` comes from another node and is not trusted. */
export const readErrorReply = (status: string, headers: FrameHeaders, payload: unknown): RemoteError => {
  const { code, message, details } = (payload as { readonly error?: ErrorFields | null } | null)?.error ?? {};
  const statusCode = Number(status);
  return new RemoteError(
    typeof code === 'string' ? code : 'REMOTE_ERROR',
    Number.isInteger(statusCode) ? statusCode : internalErrorStatus,
    typeof message === 'string' ? message : headers.get(errorHeader, 'insensitive') || 'remote error',
    typeof details === 'object' && details !== null && !Array.isArray(details) ? (details as ErrorDetails) : {},
  );
};
