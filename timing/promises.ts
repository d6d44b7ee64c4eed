/** Promise utilities that need no clock. */

/** Returns whether a value is a thenable, such as a promise from any library. */
export const isPromiseLike = (value: unknown): value is PromiseLike<unknown> =>
  typeof (value as { then?: unknown } | null | undefined)?.then === 'function';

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

/** Returns a function whose calls share runs. Each call gets the result of a run that starts after it, and runs never overlap. */
export const coalesced = <T>(run: () => Promise<T>): (() => Promise<T>) => {
  let next: Promise<T> | undefined;
  let previous: Promise<unknown> = Promise.resolve();
  return () => {
    if (next !== undefined) return next;
    const started = previous.then(() => {
      next = undefined;
      return run();
    });
    next = started;
    // The callers receive the error through `started`.
    previous = started.catch(() => undefined);
    return started;
  };
};
