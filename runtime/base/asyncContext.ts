/**
 * The rule for async contexts, in which applications keep a request's tenant, user or transaction with
 * `AsyncLocalStorage`: **actors and jobs run in an empty context, and a listener runs in the context that registered
 * it.** Only the trace is passed on, explicitly.
 *
 * Node.js gives a callback the context of the code that scheduled it. In a queue that many callers share, that is an
 * arbitrary caller. Restoring the sender's context would not be enough, because one caller's event also resumes the
 * work of others, and no context can follow an event into a thread or a store.
 */
import { AsyncResource } from 'node:async_hooks';
import { isPromiseLike } from '../../timing/promises.ts';

/** The properties that an `AsyncResource` needs for itself. */
const ownStatePattern = /^(?:(?:trigger_)?async_id_symbol|destroyed)$/;

/**
 * Node.js has no API for leaving every context, and this module may be loaded during a request. A resource keeps the
 * context that it has captured in symbol properties, so those are deleted. Bun and Deno keep it in a private field, so
 * there the result is the context in which this module was loaded.
 */
const createEmptyContext = (): AsyncResource => {
  const resource = new AsyncResource('IsochronRoot');
  for (const key of Object.getOwnPropertySymbols(resource))
    if (!ownStatePattern.test(key.description ?? '')) Reflect.deleteProperty(resource, key);
  return resource;
};

const emptyContext = createEmptyContext();

/** Before Node.js 24, `enterWith` changes the current resource permanently, so each call gets one of its own. */
const runInNewResource = <T>(run: () => T): T => new AsyncResource('IsochronDispatch').runInAsyncScope(run);

/** Calls `run` outside the contexts of all callers, actors and traces. */
export const runInEmptyContext = <T>(run: () => T): T => emptyContext.runInAsyncScope(runInNewResource<T>, null, run);

/** Returns a function that calls `listener` in the current context, from any caller. */
export const bindToCurrentContext = <Args extends unknown[], T>(
  listener: (...args: Args) => T,
): ((...args: Args) => T) => {
  const resource = new AsyncResource('IsochronListener');
  return (...args) => resource.runInAsyncScope(listener, undefined, ...args);
};

/**
 * Like `bindToCurrentContext`, but passes the listener's error or rejection to `onError`. It would otherwise end the
 * process, because no actor owns that context.
 */
export const guardListener = <Args extends unknown[]>(
  listener: (...args: Args) => unknown,
  onError: (error: unknown, ...args: Args) => void,
): ((...args: Args) => void) =>
  bindToCurrentContext((...args: Args) => {
    try {
      const result = listener(...args);
      if (isPromiseLike(result)) result.then(undefined, (error: unknown) => onError(error, ...args));
    } catch (error) {
      onError(error, ...args);
    }
  });
