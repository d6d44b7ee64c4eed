/** Refuses promises where nothing awaits them. A promise would count as true, or as an object without fields. */
import { isPromiseLike } from '../../../timing/promises.ts';

export const isAsyncFunction = (value: unknown): boolean =>
  typeof value === 'function' && Reflect.get(value, Symbol.toStringTag) === 'AsyncFunction';

export const mustBeSynchronous =
  'must be synchronous, because nothing awaits its promise. Do asynchronous work in a task, or before the call';

/** @throws TypeError if the result of the function that `label` describes is a promise */
export const requireSynchronous = <T>(label: string, result: T): T => {
  if (isPromiseLike(result)) throw new TypeError(`${label} ${mustBeSynchronous}`);
  return result;
};

/**
 * Returns a function of the same name that throws instead of returning a promise.
 * @throws TypeError at once if `compute` is `async`
 */
export const toSynchronous = <Args extends unknown[], T>(label: string, compute: (...args: Args) => T) => {
  if (isAsyncFunction(compute)) throw new TypeError(`${label} ${mustBeSynchronous}`);
  const wrapper = (...args: Args): T => requireSynchronous(label, compute(...args));
  return Object.defineProperty(wrapper, 'name', { value: compute.name });
};
