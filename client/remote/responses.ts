/**
 * Distinguishes the responses of `httpHandler` from those of a proxy or a middleware. It uses the shape of the body,
 * because a page on another origin could not read a custom header.
 */
import type { WireOutcome, WireView } from '../../protocol/keyed/messages.ts';

/** The server rejected a request. `code` and `status` are those of its error response. */
export class HttpError extends Error {
  override readonly name = 'HttpError';
  readonly status: number;
  readonly code: string;
  readonly details: Readonly<Record<string, unknown>>;
  /** Whether the response has the format of `httpHandler`. Otherwise, it came from a proxy or a middleware. */
  readonly isFromHandler: boolean;
  /** The delay that the response's `Retry-After` header asks for, in milliseconds, or 0. */
  readonly retryAfterMs: number;

  /** @internal */
  constructor(status: number, body: unknown, headers?: Headers) {
    const { code, message, details } = (body as { readonly error?: Partial<HttpError> } | undefined)?.error ?? {};
    super(message ?? `the response with status ${status} did not come from \`httpHandler\`; check the URL`);
    this.status = status;
    this.code = code ?? 'UNEXPECTED_RESPONSE';
    this.details = details ?? {};
    const hasDetails = typeof details === 'object' && details !== null && !Array.isArray(details);
    this.isFromHandler = typeof code === 'string' && typeof message === 'string' && hasDetails;
    this.retryAfterMs = parseRetryAfter(headers?.get('retry-after') ?? '');
  }
}

/**
 * Converts a `Retry-After` header, which is a number of seconds or a date, to milliseconds (RFC 9110, section 10.2.3).
 */
const parseRetryAfter = (text: string): number => {
  const delayMs = /^\d+(\.\d+)?$/.test(text) ? Number(text) * 1_000 : Date.parse(text) - Date.now();
  return delayMs > 0 ? delayMs : 0;
};

/**
 * Reads a response as JSON. The result is undefined for another format, such as a proxy's error page.
 * @throws if the connection is lost
 */
export const readJsonBody = async (response: Response): Promise<unknown> => {
  const text = await response.text();
  if (!response.headers.get('content-type')?.startsWith('application/json')) return undefined;
  try {
    return JSON.parse(text);
  } catch {
    // An error page may wrongly claim to be JSON. Ignore its body, so that the caller can still use its status and
    // headers.
    return undefined;
  }
};

export const isOutcome = (body: unknown): body is WireOutcome =>
  ['handled', 'refused', 'failed', 'unknown'].includes((body as Partial<WireOutcome> | undefined)?.outcome ?? '');

export const isView = (body: unknown): body is WireView => Array.isArray((body as Partial<WireView> | undefined)?.tags);
