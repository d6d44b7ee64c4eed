/**
 * Protects an event or an input that is queued, stored or delivered again. Its sender can change it while it waits. A
 * schema or a handler can change its event in place before it throws, and the dead letter would then hold that event.
 */
import { isDeepStrictEqual } from 'node:util';
import type { AnyEventObject } from 'xstate';
import { isPlainObject } from '../../../protocol/valueTypes.ts';
import type { RequestOptions } from '../definition/replies.ts';
import { deepCopy } from '../machine/deepCopy.ts';
import { isData } from '../state/values.ts';
import { callerOf, hideCaller, withCaller } from './caller.ts';

const isCopied = (value: object): boolean => ArrayBuffer.isView(value) || isData(value);

const copyStorableFields = <T extends object>(source: T): T => {
  const copy = { ...source } as Record<string, unknown>;
  let copies: Map<unknown, unknown> | undefined;
  for (const name of Object.keys(copy)) {
    const value = copy[name];
    if (typeof value !== 'object' || value === null || !isCopied(value)) continue;
    copies ??= new Map();
    copy[name] = deepCopy(value, copies);
  }
  return copy as T;
};

/** Returns a deep copy of an event. A field that cannot be stored, such as a client or a stream, stays shared. */
export const copyQueuedEvent = (event: AnyEventObject): AnyEventObject => {
  try {
    return isPlainObject(event) ? withCaller(copyStorableFields(event), callerOf(event)) : event;
  } catch {
    // A getter has thrown, so the event is not plain data. Its handler gets the error if it reads that field.
    return event;
  }
};

/** Returns a deep copy of an event for a machine, with its caller hidden. */
export const copyEvent = (event: AnyEventObject): AnyEventObject => hideCaller(copyQueuedEvent(event));

/**
 * Returns a deep copy of the input of a task or a job. As in an event, a field that cannot be stored stays shared. An
 * input that has methods may be a client itself, so it is not copied.
 */
export const copyInput = (input: unknown): unknown => {
  if (typeof input !== 'object' || input === null) return input;
  if (!isPlainObject(input)) return isCopied(input) ? deepCopy(input) : input;
  if (Object.values(input).some((field) => typeof field === 'function')) return input;
  return Object.setPrototypeOf(copyStorableFields(input), Object.getPrototypeOf(input) as object | null);
};

/** Copies the event and the input of a request that may have to wait. */
export const copyRequest = (event: AnyEventObject, options: RequestOptions | undefined) =>
  [
    copyQueuedEvent(event),
    options?.input === undefined ? options : { ...options, input: copyInput(options.input) },
  ] as const;

/**
 * Returns an input as it was when `copyInput` made `preserved`. The original is preferred while it is unchanged, because
 * the application may recognise it by identity.
 */
export const unchangedInput = (original: unknown, preserved: unknown): unknown =>
  isDeepStrictEqual(original, preserved) ? original : copyInput(preserved);

/**
 * Returns a function that resets an event's fields to their current values. Unlike a copy, this suits a timer's event,
 * which the runtime and the machine may both recognise by identity.
 */
export const prepareReset = (event: AnyEventObject): (() => void) => {
  const copy = copyEvent(event);
  return () => {
    for (const name of Object.keys(event)) if (!Object.hasOwn(copy, name)) Reflect.deleteProperty(event, name);
    for (const name of Object.keys(copy)) Reflect.set(event, name, copy[name]);
  };
};
