/**
 * The base class of all user-facing errors. There is one subclass for each way in which a caller can react. Each has a
 * stable `code`, which also appears in NATS error headers and in CLI output.
 */

/** JSON-serialisable details of an error, such as the field, the offset or the limit. */
export type ErrorDetails = Readonly<Record<string, string | number | boolean | readonly string[]>>;

export interface IsochronErrorOptions {
  readonly cause?: unknown;
  readonly details?: ErrorDetails;
}

/** An error with a stable `code`. `status` is the HTTP-style number sent in `Nats-Service-Error-Code`. */
export class IsochronError extends Error {
  readonly code: string;
  readonly status: number;
  readonly details: ErrorDetails;

  constructor(code: string, status: number, message: string, options: IsochronErrorOptions = {}) {
    super(message, options.cause === undefined ? {} : { cause: options.cause });
    this.name = new.target.name;
    this.code = code;
    this.status = status;
    this.details = options.details ?? {};
  }
}

/** A `catch` handler that turns an `IsochronError` into undefined. Other errors are bugs and are rethrown. */
export const ignoreIsochronError = (error: unknown): undefined => {
  if (!(error instanceof IsochronError)) throw error;
};

/** Returns the message of any thrown value. */
export const errorText = (error: unknown): string => {
  if (error instanceof Error) return error.message;
  try {
    const text = String(error);
    if (text !== '[object Object]') return text;
    const { message } = error as { readonly message?: unknown };
    // Field values are left out, because a thrown response or request may contain credentials.
    return typeof message === 'string'
      ? message
      : `an object with the fields [${Object.keys(error as object).join(', ')}]`;
  } catch {
    // User code can throw anything, including an object without a prototype.
    return 'a value that cannot be converted to text';
  }
};
