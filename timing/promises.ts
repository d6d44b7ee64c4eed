/** Promise utilities that need no clock. */

/** Returns whether a value is a thenable, such as a promise from any library. */
export const isPromiseLike = (value: unknown): value is PromiseLike<unknown> =>
  typeof (value as { then?: unknown } | null | undefined)?.then === 'function';

/** Returns the promise, whose rejection then reaches only those who await it and does not end the process. */
export const markHandled = <T>(promise: Promise<T>): Promise<T> => {
  promise.catch(() => undefined);
  return promise;
};

/** A promise and its resolver, like `Promise.withResolvers`, which Node 20 lacks. */
export interface Deferred<T> {
  readonly promise: Promise<T>;
  resolve(value: T): void;
}

export const deferred = <T>(): Deferred<T> => {
  let resolve: (value: T) => void = () => undefined;
  const promise = new Promise<T>((settle) => {
    resolve = settle;
  });
  return { promise, resolve: (value) => resolve(value) };
};

/**
 * Coalesces concurrent calls of `run`. Runs never overlap, and all calls that arrive during one run share the next run,
 * so no caller gets a result that was computed before its call.
 */
export const coalesced = <T>(run: () => Promise<T>): (() => Promise<T>) => {
  let nextRun: Promise<T> | undefined;
  let previousRun: Promise<unknown> = Promise.resolve();
  return () => {
    if (nextRun !== undefined) return nextRun;
    const queuedRun = previousRun.then(() => {
      nextRun = undefined;
      return run();
    });
    nextRun = queuedRun;
    // Callers receive an error through `queuedRun`. The following run only needs to know that this one has ended.
    previousRun = queuedRun.catch(() => undefined);
    return queuedRun;
  };
};
