/** Waits for an actor's state, with a timeout and across restarts. */
import type { AnyEventObject } from 'xstate';
import { IsochronError } from '../../protocol/errors.ts';
import { stateText } from '../../protocol/supervisor/withoutSchemas.ts';
import type { Clock, Timer } from '../../timing/clock.ts';
import { DeadlineError, rejectOnAbort } from '../../timing/waiting.ts';
import { whenStalled } from '../clock/virtualClock.ts';
import { ActorEndedError, MachineStartError, UnitStateError } from '../core/errors.ts';
import { checkEvent } from '../core/mailbox.ts';
import type { MachineView } from '../core/view.ts';
import type { ExitReason } from '../supervisor/model.ts';
import type { Notice } from './notices.ts';
import type { RunningTree } from './runningTree.ts';

/** The default timeout. It is long enough for a restart with backoff. */
const defaultTimeoutMs = 5_000;

export interface WaitOptions {
  /** The timeout in milliseconds. Default: 5 000. */
  readonly withinMs?: number;
  /** Cancels the wait, which then rejects with the signal's reason. */
  readonly signal?: AbortSignal;
}

/** A test that awaits something without advancing its virtual clock fails after this many real milliseconds. */
const stalledClockTimeoutMs = 1_500;
/** A timeout of this length stands for none. */
const noTimeoutMs = 1e12;

/** The timeout could never expire, because a test does not advance its virtual clock. */
export class StalledClockError extends DeadlineError {}

const currentStateSuffix = (view: MachineView | undefined): string =>
  view === undefined ? '' : `; its state is '${stateText(view.value)}'`;

/** Runs a wait with a timeout, whose error names the last state that was passed to `found`. */
export const withTimeout = async <Found, T>(
  clock: Clock,
  what: string,
  { withinMs = defaultTimeoutMs, signal }: WaitOptions = {},
  found: (view: MachineView) => Found,
  work: (found: (view: MachineView) => Found, signal: AbortSignal) => Promise<T>,
): Promise<T> => {
  let last: MachineView | undefined;
  let stopWatching: (() => void) | undefined;
  const check = (view: MachineView): Found => {
    last = view;
    return found(view);
  };
  const timeout = (): Error => new DeadlineError(what, withinMs, currentStateSuffix(last));
  const controller = new AbortController();
  const stall = (): void => {
    const hint = '. The virtual clock is not moving: send the missing event, or call `await clock.advance(ms)` first';
    controller.abort(new StalledClockError(what, stalledClockTimeoutMs, currentStateSuffix(last) + hint));
  };
  const cancel = (): void => controller.abort(signal?.reason);
  signal?.throwIfAborted();
  const timer = clock.after(withinMs, () => controller.abort(timeout()));
  signal?.addEventListener('abort', cancel, { once: true });
  try {
    if (withinMs < noTimeoutMs) stopWatching = whenStalled(clock, stalledClockTimeoutMs, stall);
    return await Promise.race([work(check, controller.signal), rejectOnAbort(controller.signal)]);
  } finally {
    clock.cancel(timer);
    stopWatching?.();
    signal?.removeEventListener('abort', cancel);
  }
};

/** A pending wait. It settles its promise once and then releases all its subscriptions. */
class PendingWait<T> {
  readonly #resolve: (found: T) => void;
  readonly #reject: (error: unknown) => void;
  readonly #cleanups: (() => void)[] = [];
  isOver = false;

  constructor(resolve: (found: T) => void, reject: (error: unknown) => void, abortSignal: AbortSignal) {
    this.#resolve = resolve;
    this.#reject = reject;
    abortSignal.addEventListener('abort', () => this.#end(), { once: true });
  }

  hold(...releases: readonly (() => void)[]): void {
    this.#cleanups.push(...releases);
  }

  /**
   * Resolves if `find` returns a value. If the caller's code throws, the wait rejects, because observers must not
   * throw.
   */
  try(find: () => T | undefined): void {
    try {
      const found = find();
      if (found === undefined) return;
      this.#resolve(found);
      this.#end();
    } catch (error) {
      this.fail(error);
    }
  }

  fail(error: unknown): void {
    this.#reject(error);
    this.#end();
  }

  #end(): void {
    this.isOver = true;
    for (const release of this.#cleanups.splice(0)) release();
  }
}

/**
 * How long a restarted actor may stay idle before a wait fails. The actor is not idle while it has a task, a delay or a
 * message pending.
 */
const idleTimeoutMs = 250;
/** How long a wait pauses before it starts a keyed actor again whose machine has crashed at its start. */
const startRetryMs = 10_000;

/** Waits until `found` returns a value for the current or a later state, across restarts. */
export const waitFor = <T>(
  tree: RunningTree,
  id: string,
  found: (view: MachineView) => T | undefined,
  abortSignal: AbortSignal,
): Promise<T> =>
  new Promise((resolve, reject) => {
    const { clock, notices } = tree;
    const wait = new PendingWait(resolve, reject, abortSignal);
    /** The exit reason of the incarnation in which the wait began. */
    let firstExit: ExitReason | undefined;
    let idleTimer: Timer | undefined;
    const cancelIdleTimer = (): void => {
      if (idleTimer !== undefined) clock.cancel(idleTimer);
    };
    const failIfIdle = async (reason: ExitReason): Promise<void> => {
      if (await tree.rests(id).catch(() => false)) wait.fail(new ActorEndedError(id, reason));
      else if (!wait.isOver) startIdleTimer(reason);
    };
    const startIdleTimer = (reason: ExitReason): void => {
      cancelIdleTimer();
      idleTimer = clock.after(idleTimeoutMs, () => void failIfIdle(reason));
    };
    const check = (view: MachineView): void => {
      wait.try(() => found(view));
      if (view.status === 'done' && tree.byKey(id) !== undefined)
        wait.fail(new ActorEndedError(id, { type: 'normal' }, currentStateSuffix(view)));
      if (!wait.isOver && firstExit !== undefined) startIdleTimer(firstExit);
    };
    const checkCurrent = async (): Promise<void> => {
      try {
        const view = await tree.look(id);
        check(view);
        // A finished actor will never show another state.
        if (view.status === 'done' && view === tree.finalViewOf(id))
          wait.fail(new ActorEndedError(id, { type: 'normal' }, currentStateSuffix(view)));
      } catch (error) {
        if (wait.isOver) return;
        if (tree.byKey(id) !== undefined) {
          // The state of the keyed actor cannot be read at the moment. If its machine cannot start, a request with
          // `input` may still create it, which the subscription reports without another crash.
          const timer = clock.after(error instanceof MachineStartError ? startRetryMs : idleTimeoutMs, recheck);
          wait.hold(() => clock.cancel(timer));
          return;
        }
        // Compare the code, because errors from a thread or process lose their class.
        if (!(error instanceof IsochronError && error.code === 'UNIT_STATE')) return wait.fail(error);
        const down = tree.downFor(id);
        if (down !== undefined) wait.fail(new ActorEndedError(id, down));
      }
    };
    const recheck = (): void => void checkCurrent().catch((error: unknown) => wait.fail(error));
    const listen = (notice: Notice): void => {
      if (notice.type === 'started') recheck();
      if (notice.type !== 'ended' || notice.withSupervisor) return;
      if (notice.restarts) firstExit = notice.reason;
      else if (tree.finalViewOf(id) !== undefined) recheck();
      else wait.fail(new ActorEndedError(id, notice.reason));
    };
    wait.hold(
      tree.watch(id, (_event, view) => check(view)),
      tree.whenGone(recheck),
      notices.hear(id, listen),
      cancelIdleTimer,
    );
    recheck();
  });

/**
 * Sends an event and waits for the first later state that yields a reply. The wait fails if the incarnation that
 * received the event exits, even if it restarts, because events are never redelivered.
 */
export const ask = <T>(
  tree: RunningTree,
  id: string,
  event: AnyEventObject,
  reply: (view: MachineView) => T | undefined,
  abortSignal: AbortSignal,
): Promise<T> =>
  new Promise((resolve, reject) => {
    const wait = new PendingWait(resolve, reject, abortSignal);
    const destination = tree.resolve(id);
    let isReceived = false;
    const listen = (notice: Notice): void => {
      if (notice.type === 'deadLetter' && notice.event === event) {
        // An exit notice with the reason follows.
        if (notice.reason === 'crashed') isReceived = true;
        else wait.fail(new UnitStateError(id, `did not accept the event: ${notice.reason}`));
      }
      if (notice.type === 'ended' && (isReceived || !notice.restarts))
        wait.fail(new ActorEndedError(id, notice.reason));
    };
    const check = ({ type }: AnyEventObject, view: MachineView): void => {
      isReceived ||= destination?.sendAndRead === undefined && type === event.type;
      if (isReceived) wait.try(() => reply(view));
    };
    wait.hold(tree.watch(id, check), tree.notices.hear(id, listen));
    /** The state that the event produced comes first, because other callers may have changed it since. */
    const checkResult = async (view: MachineView | undefined): Promise<void> => {
      isReceived = true;
      if (view !== undefined) check(event, view);
      if (!wait.isOver) check(event, await tree.look(id));
    };
    try {
      checkEvent(event);
      if (destination?.sendAndRead === undefined) void tree.send(id, event);
      else
        destination
          .sendAndRead(event, abortSignal)
          .then(checkResult)
          .catch((error: unknown) => wait.fail(error));
    } catch (error) {
      wait.fail(error);
    }
  });
