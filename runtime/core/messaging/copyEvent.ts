/**
 * Protects an event that may be stored or delivered again. A schema or a handler can change its event in place before it
 * throws, and the dead letter would otherwise hold the changed event.
 */
import type { AnyEventObject } from 'xstate';
import { isPlainObject } from '../../../protocol/valueTypes.ts';
import { deepCopy } from '../machine/deepCopy.ts';
import { isStorable } from '../state/values.ts';
import { callerOf, hideCaller, withCaller } from './caller.ts';

/**
 * Returns a deep copy of an event, with its caller hidden. A field that cannot be stored, such as a client or a stream,
 * stays shared.
 */
export const copyEvent = (event: AnyEventObject): AnyEventObject => {
  if (!isPlainObject(event)) return hideCaller(event);
  const copy = { ...event };
  let copies: Map<unknown, unknown> | undefined;
  for (const name of Object.keys(copy)) {
    const value: unknown = copy[name];
    if (typeof value !== 'object' || value === null || !isStorable(value)) continue;
    copies ??= new Map();
    copy[name] = deepCopy(value, copies);
  }
  return hideCaller(withCaller(copy, callerOf(event)));
};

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
