/** Helpers that local HTTP servers use to authorise, parse and reject requests. */
import type { IncomingHttpHeaders } from 'node:http';
import type { z } from 'zod';
import { BadRequestError, errorReply } from '../../bus/errors.ts';
import { isLoopback } from '../../bus/nats/servers.ts';
import { fromUtf8 } from '../../protocol/bytes.ts';
import { IsochronError } from '../../protocol/errors.ts';
import { type HttpResponse, jsonResponse } from '../../runtime/observability/http.ts';
import { HttpMethodError } from '../../runtime/observability/httpRoutes.ts';
import { rewordZodMessage } from '../files/read.ts';

// ── Identifying the caller ──

/**
 * Checks that the `Host` header is a loopback name. A foreign name that points here (DNS rebinding) would give any web
 * page same-origin access. The port may differ, for example behind an SSH tunnel.
 */
export const hasLoopbackHost = ({ host }: IncomingHttpHeaders): boolean => {
  const url = `http://${host}`;
  return host !== undefined && URL.canParse(url) && isLoopback(new URL(url).hostname);
};

/**
 * Checks that the request does not come from another site. Non-browser clients send no `Origin`, but browsers also omit
 * it for images, so `Sec-Fetch-Site` is checked too.
 */
export const isSameOrigin = ({ origin, host, 'sec-fetch-site': fetchSite = 'none' }: IncomingHttpHeaders): boolean =>
  origin === undefined ? fetchSite === 'none' || fetchSite === 'same-origin' : origin === `http://${host}`;

// ── Parsing the body ──

/**
 * Parses and validates a JSON body.
 * @throws BadRequestError that identifies the field
 */
export const parseValidatedJson = <T>(schema: z.ZodType<T>, body: Uint8Array): T =>
  validate(schema, parseJsonBody(body));

/** @throws BadRequestError that identifies the field */
export const validate = <T>(schema: z.ZodType<T>, value: unknown): T => {
  const parseResult = schema.safeParse(value);
  if (parseResult.success) return parseResult.data;
  const issue = parseResult.error.issues[0];
  throw new BadRequestError(
    issue?.path.join('.') || 'body',
    rewordZodMessage(issue?.message ?? 'invalid'),
    parseResult.error,
  );
};

/** @throws BadRequestError */
export const parseJsonBody = (body: Uint8Array): unknown => {
  if (body.length === 0) return {};
  try {
    return JSON.parse(fromUtf8(body));
  } catch (cause) {
    throw new BadRequestError('body', 'expected JSON', cause);
  }
};

// ── Errors returned before a request reaches an actor ──

/** The bearer token is missing or wrong. */
export class TokenError extends IsochronError {
  constructor(file: string) {
    super('TOKEN_REQUIRED', 401, `expected the header 'Authorization: Bearer <token>' with the token in ${file}`, {
      details: { file },
    });
  }
}

/** The request comes from a web page, which must not be able to call the node. */
export class OriginError extends IsochronError {
  constructor(header: 'Host' | 'Origin', expected: string) {
    super('ORIGIN_DENIED', 403, `${header}: ${expected}`, { details: { header } });
  }
}

/** A caller who may be another user of this machine tried to access this user's inspected applications. */
export class ForeignUserError extends IsochronError {
  constructor() {
    super(
      'USER_DENIED',
      403,
      'only the user who started this web UI can register or view applications; if that is you, use the whole address that it printed',
    );
  }
}

const unauthorizedStatus = 401;

/**
 * Converts an error to an HTTP reply with the required headers. Status 401 must name a scheme: `Bearer`, or `Isochron`
 * for holders' signed requests.
 */
export const toHttpErrorResponse = (error: unknown): HttpResponse => {
  const status = error instanceof IsochronError ? error.status : 500;
  return jsonResponse(status, errorReply(error).body, {
    ...(status === unauthorizedStatus
      ? { 'WWW-Authenticate': error instanceof TokenError ? 'Bearer' : 'Isochron' }
      : {}),
    ...(error instanceof HttpMethodError ? { Allow: String(error.details.expected) } : {}),
  });
};
