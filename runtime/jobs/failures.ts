/** The error with which a job fails, on its way out of a worker and in the job's stored state. */
import { type ErrorDetails, errorText, IsochronError } from '../../protocol/errors.ts';
import { isError, isPlainObject } from '../../protocol/valueTypes.ts';
import { copyThrown, encodeThrown } from '../core/state/values.ts';
import { redactedErrorText } from '../observability/log/redact.ts';

/** A job always fails with an `Error`. It gets the fields of any other object, and any other value as its cause. */
const toError = (thrown: unknown): Error => {
  if (isError(thrown)) return thrown;
  const value = copyThrown(thrown, 'transport');
  const hasCause = value !== undefined && typeof value !== 'string' && !isPlainObject(value);
  const error = new Error(errorText(thrown), hasCause ? { cause: value } : {});
  // Such a value has no stack, and the frames of this function would only mislead.
  error.stack = `${error.name}: ${error.message}`;
  return isPlainObject(value) ? Object.assign(error, value) : error;
};

/** Encodes what a job has thrown for its pool, which calls `decodeValue`. */
export const encodeJobError = (thrown: unknown): unknown => encodeThrown(toError(thrown), 'transport');

/** The error of a durable job. Releases up to 0.9 store and read only the fields other than `thrown`. */
export interface StoredFailure {
  /** The error itself. It is missing if the record had no space for it, and is hidden from HTTP and NATS callers. */
  readonly thrown?: Error | undefined;
  readonly message: string;
  /** Set only for an `IsochronError`. */
  readonly coded?: { readonly code: string; readonly status: number; readonly details: ErrorDetails };
  readonly more?: {
    readonly name: string;
    readonly stack: string | undefined;
    readonly code?: string;
    readonly cause?: StoredFailure | undefined;
  };
}

/** The nesting limit of the store allows this many causes in the released fields. */
const causesMax = 8;

const toReleasedFields = (error: unknown, depth = 0): StoredFailure => {
  const message = errorText(error);
  if (!isError(error)) return { message };
  const { name, stack, cause, code } = error as Error & { readonly code?: unknown };
  const hasCause = cause !== undefined && cause !== null && depth < causesMax;
  return {
    message,
    ...(error instanceof IsochronError && {
      coded: { code: error.code, status: error.status, details: error.details },
    }),
    more: {
      name,
      stack,
      ...(typeof code === 'string' && { code }),
      ...(hasCause && { cause: toReleasedFields(cause, depth + 1) }),
    },
  };
};

export const toStoredFailure = (error: unknown): StoredFailure => {
  const thrown = copyThrown(toError(error), 'storage') as Error;
  return { ...toReleasedFields(thrown), thrown };
};

export const errorOfFailure = ({ thrown, message, coded, more }: StoredFailure): Error => {
  if (thrown !== undefined) return thrown;
  const error =
    coded === undefined
      ? new Error(message)
      : new IsochronError(coded.code, coded.status, message, { details: coded.details });
  const { cause, ...details } = more ?? { stack: `${error.name}: ${error.message}` };
  const fields = { ...details, ...(cause && { cause: errorOfFailure(cause) }) };
  for (const [field, value] of Object.entries(fields))
    Object.defineProperty(error, field, { value, configurable: true, writable: true, enumerable: field === 'code' });
  return error;
};

/** Removes what callers over HTTP and NATS must not see. */
export const withoutInternals = ({ thrown: _, more, ...failure }: StoredFailure): StoredFailure =>
  more === undefined ? failure : { ...failure, more: { ...more, stack: undefined, cause: undefined } };

const summaryLengthMax = 1_000;

/** Returns only an error's name, its code and the start of its message, for a record that is almost full. */
export const summarizeFailure = (error: unknown): StoredFailure => {
  const { more } = toReleasedFields(error, causesMax);
  const shorten = (text: unknown): string => String(text).slice(0, summaryLengthMax);
  const details = more && {
    name: shorten(more.name),
    stack: undefined,
    ...(more.code && { code: shorten(more.code) }),
  };
  return { message: shorten(redactedErrorText(error)), ...(details && { more: details }) };
};
