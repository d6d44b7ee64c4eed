/**
 * Handles stray errors: uncaught exceptions and unhandled rejections. If an actor caused the error, only that actor
 * exits and the process survives. All other errors reach Node and the application's handlers unchanged.
 *
 * Node's behaviour depends on which listeners are registered, so this file adds and removes its own carefully (see
 * test/runtime/core/instance/attribution.integration.test.ts).
 */

import { createClock } from '../../clock/clock.ts';
import { currentAttributionTarget } from './attribution.ts';

const rejectionEvent = 'unhandledRejection';

/** The number of running systems. They share one set of listeners, so that an actor crashes only once. */
let systemCount = 0;

/**
 * Routes uncaught exceptions and unhandled rejections to the actors that caused them, until the returned function is
 * called.
 */
export const attributeUncaughtErrors = (): (() => void) => {
  if (systemCount++ === 0) {
    process.on('uncaughtExceptionMonitor', onUncaught);
    process.on('newListener', onListenersChanged).on('removeListener', onListenersChanged);
    updateRejectionListener();
  }
  let isReleased = false;
  return () => {
    if (isReleased) return;
    isReleased = true;
    if (--systemCount > 0) return;
    process.off('uncaughtExceptionMonitor', onUncaught);
    process.off('newListener', onListenersChanged).off('removeListener', onListenersChanged);
    updateRejectionListener();
  };
};

/** Like `attributeUncaughtErrors`, but also passes errors that no actor caused to `onUnattributed`. */
export const installCrashHandlers = (onUnattributed: (error: unknown) => void): (() => void) => {
  const release = attributeUncaughtErrors();
  const onUncaughtError = (error: unknown): void => {
    if (currentAttributionTarget() === undefined) onUnattributed(error);
  };
  process.on('uncaughtException', onUncaughtError).on(rejectionEvent, onUncaughtError);
  return () => {
    process.off('uncaughtException', onUncaughtError).off(rejectionEvent, onUncaughtError);
    release();
  };
};

// ── Uncaught errors ─────────────────────────────────────────────────────────

/** Node calls this for every uncaught error, then ends the process unless there is an `uncaughtException` listener. */
const onUncaught = (error: unknown, origin: NodeJS.UncaughtExceptionOrigin): void => {
  const culpritActor = currentAttributionTarget();
  const isRejection = origin === rejectionEvent;
  if (culpritActor === undefined) {
    if (isRejection && usesRejectingContext && process.listenerCount('uncaughtException') === 0) printRejectionHint();
    return;
  }
  // An empty one-time listener stops Node from terminating the process for this error.
  if (!process.hasUncaughtExceptionCaptureCallback()) process.once('uncaughtException', () => {});
  culpritActor.crash(unwrapRejectionReason(error), isRejection);
};

/**
 * From this major version on, Node attributes a rejection to the code that rejects a promise, not the code that created
 * it.
 */
const rejectionContextMinNodeVersion = 24;
const usesRejectingContext = Number.parseInt(process.versions.node, 10) >= rejectionContextMinNodeVersion;

/** Prints a hint before Node prints the error and terminates the process. */
const printRejectionHint = (): void => {
  process.stderr.write(
    'isochron: an unhandled rejection is terminating the process. If an actor did not await a promise from a shared client, see docs/isolation.md#forgotten-promises\n',
  );
};

/**
 * Returns the original rejection reason. If that reason is not an error, Node wraps its text in an error of its own.
 */
const unwrapRejectionReason = (error: unknown): unknown =>
  (error as { readonly code?: unknown } | null)?.code === 'ERR_UNHANDLED_REJECTION'
    ? (/with the reason "(.*)"\.$/s.exec((error as Error).message)?.[1] ?? error)
    : error;

// ── Coexisting with other rejection listeners ───────────────────────────────

/*
 * Without a rejection listener, Node raises rejections as uncaught errors, which `onUncaught` receives. As soon as
 * there is a listener, only listeners receive them. This file therefore listens only while other code does.
 *
 * If no actor caused a rejection, the other code must not see this file's two listeners. `onRejected` runs first and
 * removes both, and `updateRejectionListener` runs last and adds them again.
 */

const onRejected = (reason: unknown): void => {
  const culpritActor = currentAttributionTarget();
  if (culpritActor === undefined) stopListening();
  else culpritActor.crash(reason, /* isRejection */ true);
};

const updateRejectionListener = (): void => {
  stopListening();
  if (systemCount === 0 || (process.listenerCount(rejectionEvent) === 0 && !areRejectionsNonFatal())) return;
  process.prependListener(rejectionEvent, onRejected).on(rejectionEvent, updateRejectionListener);
};

const isOwnListener = (listener: unknown): boolean => listener === onRejected || listener === updateRejectionListener;

const stopListening = (): void => {
  for (const listener of process.listeners(rejectionEvent).filter(isOwnListener)) process.off(rejectionEvent, listener);
};

/**
 * Updates this file's listeners when other code adds or removes one. The update is deferred, because Node calls this
 * before it adds the listener.
 */
const onListenersChanged = (event: string | symbol, listener: unknown): void => {
  if (event === rejectionEvent && !isOwnListener(listener)) createClock().soon(updateRejectionListener);
};

/**
 * Returns whether `--unhandled-rejections` is `warn` or `none`, the modes in which adding a rejection listener does not
 * change Node's behaviour. `warn-with-error-code` is excluded because a listener does change it. In that mode, an
 * actor's rejection only prints a warning, unless the application has its own listener.
 */
const areRejectionsNonFatal = (): boolean => {
  const options = [process.env.NODE_OPTIONS, ...process.execArgv].join(' ');
  const mode = /.*--unhandled[-_]rejections[= ]([\w-]+)/s.exec(options)?.[1];
  return mode === 'warn' || mode === 'none';
};
