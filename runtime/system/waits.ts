/** Waits for an actor's state, with a timeout and across restarts. */

import type { AnyEventObject } from 'xstate';
import { IsochronError } from '../../protocol/errors.ts';
import { stateText } from '../../protocol/supervisor/withoutSchemas.ts';
import type { Clock } from '../../timing/clock.ts';
import { Timeout } from '../../timing/timeout.ts';
import { DeadlineError, rejectOnAbort } from '../../timing/waiting.ts';
import { bindToCurrentContext } from '../base/asyncContext.ts';
import { areTimersFake } from '../clock/realTimers.ts';
import { whenStalled } from '../clock/virtualClock.ts';
import type { ExitReason } from '../core/child/exitReason.ts';
import { ActorEndedError, MachineStartError, UnitStateError } from '../core/errors.ts';
import { hasLifeEnded, type Life, lifeOf } from '../core/machine/life.ts';
import type { MachineView } from '../core/machine/view.ts';
import type { WaitOptions } from '../core/messaging/actorRef.ts';
import { exposeCaller } from '../core/messaging/caller.ts';
import { checkEvent } from '../core/messaging/mailbox.ts';
import type { Notice } from '../core/messaging/notices.ts';
import type { Observer } from '../core/runtimeWorld.ts';
import { eventFor } from '../supervisor/destination.ts';
import { ActorDeletedError, AwaitedLife } from './lives.ts';
import type { RunningTree } from './runningTree.ts';

/** The default timeout. It is long enough for a restart with backoff. */
const defaultTimeoutMs = 5_000;

/** A test that awaits something without advancing its virtual clock fails after this many real milliseconds. */
const stalledClockTimeoutMs = 1_500;
/** A timeout of at least this length means that the caller wants no timeout. */
const noTimeoutMs = 1e12;

/**
 * Thrown when a wait would hang forever, because its timeout runs on a virtual clock that the test is not advancing.
 */
export class StalledClockError extends DeadlineError {}

const currentStateSuffix = (view: MachineView | undefined): string =>
  view === undefined ? '' : `; its state is '${stateText(view.value)}'`;

/** Runs a wait with a timeout, whose error names the last state that was passed to `matchView`. */
export const withTimeout = async <Match, T>(
  clock: Clock,
  operation: string,
  { withinMs = defaultTimeoutMs, signal }: WaitOptions = {},
  matchView: (view: MachineView) => Match,
  work: (matchView: (view: MachineView) => Match, signal: AbortSignal) => Promise<T>,
): Promise<T> => {
  let lastView: MachineView | undefined;
  let stopWatching: (() => void) | undefined;
  const checkView = bindToCurrentContext((view: MachineView): Match => {
    lastView = view;
    return matchView(view);
  });
  const timeoutError = (): Error => new DeadlineError(operation, withinMs, currentStateSuffix(lastView));
  const controller = new AbortController();
  const onStalled = (): void => {
    const hint = areTimersFake()
      ? '. The fake timers are not moving: send the missing event, or advance them first'
      : '. The virtual clock is not moving: send the missing event, or call `await clock.advance(ms)` first';
    controller.abort(new StalledClockError(operation, stalledClockTimeoutMs, currentStateSuffix(lastView) + hint));
  };
  const cancel = (): void => controller.abort(signal?.reason);
  signal?.throwIfAborted();
  const timer = clock.after(withinMs, () => controller.abort(timeoutError()));
  signal?.addEventListener('abort', cancel, { once: true });
  try {
    if (withinMs < noTimeoutMs) stopWatching = whenStalled(clock, stalledClockTimeoutMs, onStalled);
    return await Promise.race([work(checkView, controller.signal), rejectOnAbort(controller.signal)]);
  } finally {
    clock.cancel(timer);
    stopWatching?.();
    signal?.removeEventListener('abort', cancel);
  }
};

/** A pending wait. It settles its promise once and then releases all its subscriptions. */
class PendingWait<T> {
  readonly #resolve: (result: T) => void;
  readonly #reject: (error: unknown) => void;
  readonly #cleanups: (() => void)[] = [];
  isSettled = false;

  constructor(resolve: (result: T) => void, reject: (error: unknown) => void, abortSignal: AbortSignal) {
    this.#resolve = resolve;
    this.#reject = reject;
    abortSignal.addEventListener('abort', () => this.#release(), { once: true });
  }

  addCleanups(...cleanups: readonly (() => void)[]): void {
    this.#cleanups.push(...cleanups);
  }

  /**
   * Resolves if `findResult` returns a value. If the caller's code throws, the wait rejects, because observers must not
   * throw.
   */
  resolveIfMatched(findResult: () => T | undefined): void {
    try {
      const result = findResult();
      if (result === undefined) return;
      this.#resolve(result);
      this.#release();
    } catch (error) {
      this.fail(error);
    }
  }

  fail(error: unknown): void {
    this.#reject(error);
    this.#release();
  }

  #release(): void {
    this.isSettled = true;
    for (const release of this.#cleanups.splice(0)) release();
  }
}

/**
 * How long a restarted actor may stay idle before a wait fails. The actor is not idle while it has a task, a delay or a
 * message pending.
 */
const idleTimeoutMs = 250;
/** The retry delay for reading a keyed actor that crashes on start. It is long, because each read repeats the crash. */
const startRetryMs = 10_000;

/**
 * Waits until `matchView` returns a value for the current or a later state, across restarts. A view may be lazy.
 * @param knownLife the life of a keyed actor to which the wait belongs, if the caller has seen it already
 */
export const waitFor = <T>(
  tree: RunningTree,
  id: string,
  matchView: (view: MachineView) => T | undefined,
  abortSignal: AbortSignal,
  knownLife?: Life,
): Promise<T> =>
  new Promise((resolve, reject) => {
    const { clock, notices } = tree;
    const wait = new PendingWait(resolve, reject, abortSignal);
    const life = new AwaitedLife(tree, id, wait, knownLife);
    const hostId = tree.hostIdOf(id);
    /** A keyed actor's states that arrive before the first read has told which life the wait belongs to. */
    let earlyViews: MachineView[] | undefined = hostId !== id && knownLife === undefined ? [] : undefined;
    /** Why the actor last exited, if it has restarted during the wait. */
    let lastExit: ExitReason | undefined;
    const idleTimer = new Timeout(clock);
    const failIfIdle = async (reason: ExitReason): Promise<void> => {
      // If the actor cannot be queried, for example during another restart, it does not count as idle.
      const isIdle = await tree.rests(id).catch(() => false);
      if (isIdle) wait.fail(new ActorEndedError(id, reason));
      else if (!wait.isSettled) startIdleTimer(reason);
    };
    const startIdleTimer = (reason: ExitReason): void => idleTimer.start(idleTimeoutMs, () => void failIfIdle(reason));
    const checkView = (view: MachineView): void => {
      if (wait.isSettled || !life.includes(view)) return;
      wait.resolveIfMatched(() => matchView(view));
      if (!wait.isSettled && view.status === 'done' && tree.byKey(id) !== undefined)
        wait.fail(new ActorEndedError(id, { type: 'normal' }, currentStateSuffix(view)));
      if (!wait.isSettled && lastExit !== undefined) startIdleTimer(lastExit);
    };
    const checkEarlyViews = (currentLife: Life): void => {
      const views = earlyViews ?? [];
      earlyViews = undefined;
      for (const view of views) if (!hasLifeEnded(lifeOf(view), currentLife)) checkView(view);
    };
    const checkCurrent = async (): Promise<void> => {
      try {
        const view = await tree.look(id);
        checkEarlyViews(lifeOf(view));
        checkView(view);
        // A finished actor will never show another state.
        if (view.status === 'done' && view === tree.finalViewOf(id))
          wait.fail(new ActorEndedError(id, { type: 'normal' }, currentStateSuffix(view)));
      } catch (error) {
        checkEarlyViews(undefined);
        if (wait.isSettled) return;
        life.failIfEnded();
        if (tree.byKey(id) !== undefined) {
          // The keyed actor is temporarily unreadable, so retry. If its machine fails to start, retry only rarely: a
          // request with `input` may still create the actor, and the subscription then reports its state.
          const timer = clock.after(error instanceof MachineStartError ? startRetryMs : idleTimeoutMs, recheck);
          wait.addCleanups(() => clock.cancel(timer));
          return;
        }
        // Compare the code, because errors from a thread or process lose their class.
        if (!(error instanceof IsochronError && error.code === 'UNIT_STATE')) return wait.fail(error);
        // The actor is not running. `downFor` returns its exit reason only if it will not restart.
        const exitReason = tree.downFor(id);
        if (exitReason !== undefined) wait.fail(new ActorEndedError(id, exitReason));
      }
    };
    const recheck = (): void => void checkCurrent().catch((error: unknown) => wait.fail(error));
    const onNotice = (notice: Notice): void => {
      if (notice.type === 'started') recheck();
      if (notice.type !== 'ended' || notice.withSupervisor) return;
      if (notice.restarts) lastExit = notice.reason;
      else if (tree.finalViewOf(id) !== undefined) recheck();
      else wait.fail(new ActorEndedError(id, notice.reason));
    };
    const observer: Observer = (_event, view) => (earlyViews === undefined ? checkView(view) : earlyViews.push(view));
    wait.addCleanups(
      tree.watch(id, Object.assign(observer, { acceptsLazyView: true, onAbsent: life.failIfEnded })),
      tree.whenGone(recheck),
      notices.hear(id, onNotice),
      () => idleTimer.cancel(),
    );
    // Another process may have changed a keyed actor while its child was down in this one.
    if (hostId !== id) wait.addCleanups(notices.hear(hostId, ({ type }) => type === 'started' && recheck()));
    recheck();
  });

/**
 * Sends an event and waits for the first later state that yields a reply. The wait fails if the actor exits after
 * it received the event, even if it restarts, because events are never redelivered.
 */
export const ask = <T>(
  tree: RunningTree,
  id: string,
  givenEvent: AnyEventObject,
  reply: (view: MachineView) => T | undefined,
  abortSignal: AbortSignal,
): Promise<T> =>
  new Promise((resolve, reject) => {
    const wait = new PendingWait(resolve, reject, abortSignal);
    const destination = tree.resolve(id);
    checkEvent(givenEvent);
    // Concurrent calls may pass the same object, so each recognises its dispatch and its dead letter by its copy.
    const event = destination === undefined ? givenEvent : eventFor(destination, exposeCaller(givenEvent));
    const life = new AwaitedLife(tree, id, wait);
    let isReceived = false;
    const onNotice = (notice: Notice): void => {
      if (notice.type === 'deadLetter' && notice.event === event) {
        // After a crash, wait for the exit notice, which has the actual error.
        if (notice.reason === 'crashed') isReceived = true;
        else wait.fail(new UnitStateError(id, `did not accept the event: ${notice.reason}`));
      }
      if (notice.type === 'ended' && (isReceived || !notice.restarts))
        wait.fail(new ActorEndedError(id, notice.reason));
    };
    const checkView = ({ type }: AnyEventObject, view: MachineView, sentEvent = event): void => {
      // A destination without `sendAndRead` cannot confirm delivery, so assume that the first dispatched event of the
      // same type is the one that was sent, unless it is known to be another sender's.
      const isOfOtherSender = sentEvent !== event && sentEvent.type === type;
      isReceived ||= destination?.sendAndRead === undefined && type === event.type && !isOfOtherSender;
      if (isReceived && life.includes(view)) wait.resolveIfMatched(() => reply(view));
    };
    const observer: Observer = (observed, view, _taken, _isEmitted, sentEvent) => checkView(observed, view, sentEvent);
    wait.addCleanups(
      tree.watch(id, Object.assign(observer, { onAbsent: life.failIfEnded })),
      tree.notices.hear(id, onNotice),
    );
    /**
     * Looks for the reply in the state that the event produced, and then in the current state. The two differ if other
     * events were handled in between.
     */
    const checkResult = async (view: MachineView): Promise<void> => {
      if (lifeOf(view) === null) throw new ActorDeletedError(id);
      isReceived = true;
      checkView(event, view);
      if (!wait.isSettled) checkView(event, await tree.look(id));
    };
    try {
      if (destination === undefined) void tree.send(id, event);
      else if (destination.sendAndRead === undefined) void destination.send(event);
      else
        destination
          .sendAndRead(event, abortSignal)
          .then(checkResult)
          .catch((error: unknown) => wait.fail(error));
    } catch (error) {
      wait.fail(error);
    }
  });
