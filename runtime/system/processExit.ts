/**
 * Controls when and how the process of a system exits. By default, Node would exit when all actors are idle, even while
 * the application awaits `system.exited`, and the exit code would be 0 even if the tree had failed.
 */

import type { Timer } from '../../timing/clock.ts';
import { createClock } from '../clock/clock.ts';
import { exitAfterFailure } from './failureExit.ts';

/** The failed systems whose `exited` promise the application never accessed. They make the process exit with code 1. */
const unobservedFailures = new Set<ProcessLifetime>();
/** Systems that are up, and that affect the process's exit. */
const runningSystems = new Set<ProcessLifetime>();

/** Sets the exit code to 1, unless the application has set its own. */
const onExit = (): void => {
  process.exitCode ??= 1;
};

/** Runs when the event loop is empty. */
const onBeforeExit = (): void => {
  const keptAliveSystems = [...runningSystems].filter((lifetime) => lifetime.keepAliveIfRequested());
  if (keptAliveSystems.length === 0) for (const lifetime of runningSystems) lifetime.warnAboutExit();
};

const registerLifetime = (
  lifetimes: Set<ProcessLifetime>,
  lifetime: ProcessLifetime,
  event: 'exit' | 'beforeExit',
  listener: () => void,
): void => {
  if (lifetimes.size === 0) process.on(event, listener);
  lifetimes.add(lifetime);
};

/**
 * A promise that detects whether it is awaited. `await` and `Promise.race` call `then` with native functions, whereas a
 * plain `then` listener is user code. Derived promises detect this too.
 */
class AwaitTrackingPromise<T> extends Promise<T> {
  onAwaited: (() => void) | undefined;

  // biome-ignore lint/suspicious/noThenProperty: `await` calls this override
  override then<Fulfilled = T, Rejected = never>(
    onFulfilled?: ((value: T) => Fulfilled | PromiseLike<Fulfilled>) | null,
    onRejected?: ((reason: unknown) => Rejected | PromiseLike<Rejected>) | null,
  ): Promise<Fulfilled | Rejected> {
    if (isNativeResolver(onFulfilled)) this.onAwaited?.();
    const derivedPromise = super.then(onFulfilled, onRejected);
    if (derivedPromise instanceof AwaitTrackingPromise) derivedPromise.onAwaited = this.onAwaited;
    return derivedPromise;
  }

  /**
   * Overridden because the built-in `finally` passes native functions to `then`, which would be mistaken for an
   * `await`.
   */
  override finally(listener?: (() => void) | null): Promise<T> {
    return this.then(
      async (value) => {
        await listener?.();
        return value;
      },
      async (reason) => {
        await listener?.();
        throw reason;
      },
    );
  }
}

/** Returns whether a listener is a promise's native resolving function. Unlike bound functions, these have no name. */
const isNativeResolver = (listener: unknown): boolean =>
  typeof listener === 'function' && listener.name === '' && `${listener}`.endsWith('{ [native code] }');

/** The longest possible timer delay, for a timer that only keeps the process alive. */
const timerDelayMaxMs = 2 ** 31 - 1;

/** Manages how one system affects the lifetime and exit code of its process. */
export class ProcessLifetime {
  readonly #treeName: string | undefined;
  readonly #keepsProcessAlive: boolean;
  readonly #stop: () => Promise<unknown>;
  #hasExited = false;
  #isStopRequested = false;
  #isExitObserved = false;
  /** Whether `exited` is being awaited, which keeps the process alive. */
  #isAwaited = false;
  #keepAliveTimer: Timer | undefined;
  #hasWarned = false;

  /**
   * @param treeName the tree's name, or undefined if the system has a custom World and so does not belong to the process
   * @param stop stops the system before the failure of another system ends the process
   */
  constructor(treeName: string | undefined, staysUp: boolean, stop: () => Promise<unknown>) {
    this.#stop = stop;
    this.#treeName = treeName;
    this.#keepsProcessAlive = staysUp;
  }

  /**
   * Registers the system once it is up. One with a custom World is registered only when it must keep the process alive,
   * because simulations abandon their crashed systems, which the registry would retain forever.
   */
  markStarted(): void {
    if (this.#treeName !== undefined || this.#keepsProcessAlive) this.#register();
  }

  #register(): void {
    if (!this.#hasExited) registerLifetime(runningSystems, this, 'beforeExit', onBeforeExit);
  }

  /** Wraps `exited` for one caller. The process stays alive while the returned promise is being awaited. */
  trackExited<T>(exited: Promise<T>): Promise<T> {
    if (unobservedFailures.delete(this) && unobservedFailures.size === 0) process.off('exit', onExit);
    if (this.#hasExited) return exited;
    this.#isExitObserved = true;
    const trackingPromise = AwaitTrackingPromise.resolve(exited) as AwaitTrackingPromise<T>;
    trackingPromise.onAwaited = () => {
      this.#isAwaited = true;
      this.#register();
    };
    return trackingPromise;
  }

  /** Keeps the process alive if the application requested that. Returns true if the process is being kept alive. */
  keepAliveIfRequested(): boolean {
    if (this.#keepsProcessAlive || this.#isAwaited)
      this.#keepAliveTimer ??= createClock().after(timerDelayMaxMs, () => {});
    return this.#keepAliveTimer !== undefined;
  }

  /** Explains why the process is exiting although the system is still running. */
  warnAboutExit(): void {
    if (this.#hasWarned || this.#treeName === undefined) return;
    this.#hasWarned = true;
    process.stderr.write(
      `isochron: the process is exiting while the tree '${this.#treeName}' is running, because its actors are idle; createSystem({ staysUp: true }) keeps it alive\n`,
    );
  }

  /** An application that stops a failed system is shutting down or replacing it, and is not interrupted. */
  markStopRequested(): void {
    this.#isStopRequested = true;
  }

  /** Unregisters the system after its exit. @param failure why the tree failed, if it did */
  markExited(failure: string | undefined): void {
    this.#hasExited = true;
    if (this.#keepAliveTimer !== undefined) createClock().cancel(this.#keepAliveTimer);
    if (runningSystems.delete(this) && runningSystems.size === 0) process.off('beforeExit', onBeforeExit);
    if (failure === undefined || this.#treeName === undefined || this.#isExitObserved) return;
    registerLifetime(unobservedFailures, this, 'exit', onExit);
    exitAfterFailure({
      description: `the tree '${this.#treeName}' has failed: ${failure}`,
      isHandled: () => this.#isStopRequested || !unobservedFailures.has(this),
      stopOthers: () =>
        Promise.allSettled([...runningSystems].map((other) => other.#treeName !== undefined && other.#stop())),
    });
  }
}

/** How long the rest of the application gets to exit after its system has stopped. */
const exitGraceMs = 1_000;

/**
 * Forces the process to exit after a signal if some inline actors did not stop. Their timers and sockets could
 * otherwise keep it alive indefinitely.
 */
export const forceExitSoon = (unresponsiveIds: ReadonlySet<string>): void => {
  createClock().after(exitGraceMs, () => {
    if (hasRunningSystem()) return;
    process.stderr.write(
      `isochron: ${[...unresponsiveIds].join(', ')} ignored the signal to stop; the process is exiting anyway\n`,
    );
    process.exit();
  });
};

// ── Signals ────────────────────────────────────────────────────────────────────

/*
 * A handler such as `process.once('SIGTERM', () => void system.stop())` is consumed by the first signal. npm and
 * process managers forward signals that the terminal has already sent, so a second signal would kill the process in the
 * middle of its graceful shutdown.
 */

const shutdownSignals: ReadonlySet<string | symbol> = new Set(['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGBREAK']);

/**
 * The signals whose listeners were removed, which probably means that they were received: `process.once` removes a
 * listener just before calling it.
 */
const consumedSignals = new Set<string>();
let isInSignalHandler = false;
let signalTrackerCount = 0;

const ignoreSignal = (): void => {};

const onListenerRemoved = (event: string | symbol, listener: unknown): void => {
  if (!shutdownSignals.has(event) || listener === ignoreSignal) return;
  consumedSignals.add(event as string);
  isInSignalHandler = true;
  createClock().after(0, () => {
    isInSignalHandler = false;
  });
};

/** Tracks which signals the application handles, until the returned function is called. */
export const trackSignals = (): (() => void) => {
  if (signalTrackerCount++ === 0) process.on('removeListener', onListenerRemoved);
  let isReleased = false;
  return () => {
    if (isReleased) return;
    isReleased = true;
    signalTrackerCount--;
    if (signalTrackerCount === 0) process.off('removeListener', onListenerRemoved);
  };
};

/** Whether another system is running in this process. */
const hasRunningSystem = (): boolean => signalTrackerCount > 0;

/** Returns whether a signal listener that the application added with `process.once` is running now. */
export const isHandlingSignal = (): boolean => isInSignalHandler;

/** Ignores repetitions of the signals that the application has handled, until the returned function is called. */
export const ignoreRepeatedSignals = (): (() => void) => {
  const unhandledSignals = [...consumedSignals].filter((signal) => process.listenerCount(signal) === 0);
  for (const signal of unhandledSignals) process.on(signal, ignoreSignal);
  return () => {
    for (const signal of unhandledSignals) process.off(signal, ignoreSignal);
    consumedSignals.clear();
  };
};
