/**
 * The base class of all user-facing errors. There is one subclass for each way in which a caller can react. Each has a
 * stable `code`, which also appears in NATS error headers and in CLI output.
 */
import { isError } from './valueTypes.ts';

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

/** How many members of an `AggregateError` are named, and how many levels of causes are searched for a text. */
const relatedErrorsMax = 3;

/** Describes an error whose message is empty, as Node.js throws it if each address of a host refuses a connection. */
const describeErrorWithoutMessage = (error: object, depth: number): string => {
  const { name, code, cause, errors } = error as Readonly<Record<string, unknown>>;
  const related = Array.isArray(errors) && errors.length > 0 ? errors : cause === undefined ? [] : [cause];
  if (related.length === 0 || depth === relatedErrorsMax) return [name || 'Error', code ?? []].flat().join(' ');
  const texts = related.slice(0, relatedErrorsMax).map((member) => describeThrown(member, depth + 1));
  return [...texts, ...(related.length > texts.length ? [`${related.length - texts.length} more`] : [])].join('; ');
};

const describeThrown = (error: unknown, depth: number): string => {
  const text = isError(error) ? undefined : String(error);
  if (text !== undefined && text !== '[object Object]') return text.trim() === '' ? 'a value without any text' : text;
  const { message } = error as { readonly message?: unknown };
  // Field values are left out, because a thrown response or request may contain credentials.
  if (text !== undefined && typeof message !== 'string')
    return `an object with the fields [${Object.keys(error as object).join(', ')}]`;
  const messageText = String(message ?? '');
  return messageText.trim() === '' ? describeErrorWithoutMessage(error as object, depth) : messageText;
};

/** Returns the message of any thrown value. The result is never empty. */
export const errorText = (error: unknown): string => {
  try {
    return describeThrown(error, 0);
  } catch {
    // User code can throw anything, including an object without a prototype.
    return 'a value that cannot be converted to text';
  }
};
