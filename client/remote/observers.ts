/** A set of observers in the style of XState, in which one observer's error disturbs no other. */
import type { Observer } from 'xstate';

export type Listener<T> = Observer<T> | ((value: T) => void);

/** Lets the platform report an error that has no handler, as XState does. */
const reportUnhandled = (error: unknown): void => void Promise.reject(error);

const withErrorReporting =
  <T>(callback: (value: T) => void) =>
  (value: T): void => {
    try {
      callback(value);
    } catch (error) {
      reportUnhandled(error);
    }
  };

interface SafeObserver<T> {
  readonly next: (value: T) => void;
  readonly error: (error: unknown) => void;
}

export class Observers<T> extends Set<SafeObserver<T>> {
  register(listener: Listener<T>): SafeObserver<T> {
    const userObserver: Observer<T> = typeof listener === 'function' ? { next: listener } : listener;
    const observer = {
      next: withErrorReporting((value: T) => userObserver.next?.(value)),
      error: withErrorReporting(userObserver.error?.bind(userObserver) ?? reportUnhandled),
    };
    this.add(observer);
    return observer;
  }

  next(value: T): void {
    for (const observer of [...this]) if (this.has(observer)) observer.next(value);
  }

  error(error: unknown): void {
    for (const observer of [...this]) if (this.has(observer)) observer.error(error);
  }
}
