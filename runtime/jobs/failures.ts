/** Converts the errors of jobs to plain data, which can be stored or sent to another thread or process. */
import type { SerializedError } from '../isolation/messages.ts';
import { deserializeError, serializeError } from '../isolation/serialization.ts';

/**
 * A serialised job error. Its name, message, stack, code and cause are preserved, but its class and other fields are
 * not.
 */
export interface SerializedFailure extends SerializedError {
  /** Further details, if the thrown value was an `Error`. */
  readonly more?: {
    readonly name: string;
    readonly stack: string | undefined;
    readonly code?: string;
    readonly cause?: SerializedFailure | undefined;
  };
}

/** Longer chains of causes are truncated, which also ends cycles. */
const causesMax = 8;

export const serializeFailure = (error: unknown, depth = 0): SerializedFailure => {
  const serializedError = serializeError(error);
  if (!(error instanceof Error)) return serializedError;
  const { name, stack, cause } = error;
  const { code } = error as { readonly code?: unknown };
  const details = {
    name,
    stack,
    ...(typeof code === 'string' && { code }),
    ...(cause !== undefined && cause !== null && depth < causesMax && { cause: serializeFailure(cause, depth + 1) }),
  };
  return { ...serializedError, more: details };
};

export const deserializeFailure = (failure: SerializedFailure): Error => {
  const error = deserializeError(failure);
  // A thrown value that was not an error has no stack, and the frames of this function would only mislead.
  const { cause, ...details } = failure.more ?? { stack: `${error.name}: ${error.message}` };
  const fields = { ...details, ...(cause && { cause: deserializeFailure(cause) }) };
  for (const [field, value] of Object.entries(fields))
    Object.defineProperty(error, field, { value, configurable: true, writable: true, enumerable: field === 'code' });
  return error;
};

const summaryLengthMax = 1_000;

/** Returns only an error's name, its code and the start of its message, so that the size is bounded. */
export const summarizeFailure = (error: unknown): SerializedFailure => {
  const { message, more } = serializeFailure(error);
  const shorten = (text: unknown): string => String(text).slice(0, summaryLengthMax);
  const details = more && {
    name: shorten(more.name),
    stack: undefined,
    ...(more.code && { code: shorten(more.code) }),
  };
  return { message: shorten(message), ...(details && { more: details }) };
};
