/** Actor references: typed handles with which an application reaches an actor, in any isolation and across restarts. */
import type { AnyEventObject, AnyStateMachine, EmittedFrom, EventFromLogic } from 'xstate';
import { IsochronError } from '../../protocol/errors.ts';
import { stateText } from '../../protocol/supervisor/withoutSchemas.ts';
import { DeadlineError, rejectOnAbort } from '../clock/timing.ts';
import { whenStalled } from '../clock/virtualClock.ts';
import { ActorEndedError, MachineStartError, UnitStateError } from '../core/errors.ts';
import { stateNodesOf } from '../core/machineNames.ts';
import { checkEvent, type Sent } from '../core/mailbox.ts';
import type { Recipient } from '../core/recipient.ts';
import type {
  AnyErrors,
  AnyReplies,
  Requestable,
  RequestError,
  RequestOptions,
  RequestOutcome,
} from '../core/replies.ts';
import { type MachineView, publicView, type View } from '../core/view.ts';
import { decodeView } from '../durable/keyed/remoteViews.ts';
import { checkRequest, decodeCallReply, requestKeyedActor, withView } from '../durable/requests.ts';
import { checkComplete } from '../isolation/serialization.ts';
import type { KeyedActorTarget } from '../supervisor/directory.ts';
import type { ExitReason } from '../supervisor/model.ts';
import type { Clock, Timer } from '../world/world.ts';
import type { Notice, NoticeListener } from './notices.ts';
import type { RunningTree } from './runningTree.ts';

/** The default timeout. It is long enough for a restart with backoff. */
const defaultTimeoutMs = 5_000;

/** The default timeout of a request that waits for a state. Other requests end when their retries do. */
const defaultUntilTimeoutMs = 20_000;

export interface WaitOptions {
  /** The timeout in milliseconds. Default: 5 000. */
  readonly withinMs?: number;
  /** Cancels the wait, which then rejects with the signal's reason. */
  readonly signal?: AbortSignal;
}

/** A reference to an actor by its id. It stays valid across restarts, and the actor need not exist yet. */
export interface ActorRef<M extends AnyStateMachine = AnyStateMachine, out Replies = AnyReplies, out Errors = AnyErrors>
  extends Recipient<M>,
    Requestable<M, Replies, Errors> {
  /**
   * Sends an event. Returns true if the event was handled or queued, and false if it became a dead letter or no state
   * handles it. With the overflow policy `backpressure`, the result may be a promise; await it to slow down to the
   * actor's pace.
   * @throws TypeError if `event` is not an event
   */
  send(event: EventFromLogic<M>): Sent;
  /**
   * Resolves with the actor's current state.
   * @throws UnitNotFoundError if there is no such actor; UnitStateError if it is not running; an error with the code
   * `NOT_CARRIED` if part of its context cannot be copied from its thread or process
   */
  snapshot(): Promise<View<M>>;
  /**
   * Calls `listener` after every event that the actor handles, across restarts. Returns a function that unsubscribes.
   */
  subscribe(listener: (view: View<M>) => void): () => void;
  /**
   * Resolves with the first state that satisfies `predicate`, starting with the current state. The wait continues
   * across restarts.
   * @throws DeadlineError on timeout; ActorEndedError if the actor exits permanently, is down, or has restarted and has
   * nothing left that could change its state; UnitNotFoundError if there is no such actor
   */
  waitFor(predicate: (view: View<M>) => boolean, options?: WaitOptions): Promise<View<M>>;
  /**
   * Sends an event and waits for a reply (the ask pattern). `reply` is called with the state after that event and with
   * each later state, until it returns a value other than `undefined`.
   * @throws DeadlineError on timeout; ActorEndedError if the actor exits before replying, even if it restarts;
   * UnitStateError if the event became a dead letter
   */
  ask<T>(event: EventFromLogic<M>, reply: (view: View<M>) => T | undefined, options?: WaitOptions): Promise<T>;
  /**
   * Calls `listener` for each event of this type that the machine emits, across restarts. `*` matches all types.
   * Returns a function that unsubscribes.
   *
   * The events of a keyed actor, or of a singleton on NATS, reach listeners in every process once their state is
   * committed. They arrive in order and at most once.
   */
  on<T extends EmittedFrom<M>['type'] | '*'>(type: T, listener: (event: EmittedOf<M, T>) => void): () => void;
  /**
   * Calls `listener` when the actor starts or exits, and for its dead letters. Returns a function that unsubscribes.
   */
  onNotice(listener: (notice: Notice<M>) => void): () => void;
}

type EmittedOf<M extends AnyStateMachine, T> = T extends '*' ? EmittedFrom<M> : Extract<EmittedFrom<M>, { type: T }>;

const notKeyedMessage =
  "is not a keyed actor: pass a key, as in `system.actor(order, 'A 7')`, or use `ask` for an actor without a key";

/**
 * Implements `ActorRef`. It is a class so that its methods are shared, because there may be as many references as
 * actors.
 */
class Ref<M extends AnyStateMachine> implements ActorRef<M> {
  readonly id: string;
  readonly #tree: RunningTree;

  constructor(tree: RunningTree, id: string) {
    this.#tree = tree;
    this.id = id;
  }

  send(event: EventFromLogic<M>): Sent {
    return this.#tree.send(this.id, event as AnyEventObject);
  }

  async request(event: AnyEventObject, options: object = {}): Promise<never> {
    const keyed = this.#tree.byKey(this.id);
    if (keyed === undefined) throw new UnitStateError(this.id, notKeyedMessage);
    // The types of the reply and the error come from the definition, and exist only for the compiler.
    return request(this.#tree, this.id, keyed, event, options) as Promise<never>;
  }

  async snapshot(): Promise<View<M>> {
    const view = publicView<M>(await this.#tree.look(this.id));
    checkComplete(view.context);
    return view;
  }

  subscribe(listener: (view: View<M>) => void): () => void {
    return this.#tree.watch(this.id, (_event, view) => listener(publicView(view)));
  }

  waitFor(predicate: (view: View<M>) => boolean, options?: WaitOptions): Promise<View<M>> {
    const found = (view: MachineView) => (predicate(publicView(view)) ? publicView<M>(view) : undefined);
    return withTimeout(this.#tree.clock, `waiting for '${this.id}'`, options, found, (check, signal) =>
      waitFor(this.#tree, this.id, check, signal),
    );
  }

  ask<T>(event: EventFromLogic<M>, reply: (view: View<M>) => T | undefined, options?: WaitOptions): Promise<T> {
    const found = (view: MachineView) => reply(publicView(view));
    return withTimeout(this.#tree.clock, `the reply from '${this.id}'`, options, found, (check, signal) =>
      ask(this.#tree, this.id, event as AnyEventObject, check, signal),
    );
  }

  on<T extends EmittedFrom<M>['type'] | '*'>(type: T, listener: (event: EmittedOf<M, T>) => void): () => void {
    const listen = (event: AnyEventObject): void => {
      if (type === '*' || type === event.type) listener(event as EmittedOf<M, T>);
    };
    return this.#tree.watch(this.id, listen, true);
  }

  onNotice(listener: (notice: Notice<M>) => void): () => void {
    return this.#tree.notices.hear(this.id, listener as NoticeListener);
  }
}

/** Returns a reference to the actor with this id. */
export const createActorRef = <M extends AnyStateMachine>(tree: RunningTree, id: string): ActorRef<M> =>
  new Ref<M>(tree, id);

// ── Requests ────────────────────────────────────────────────────────────────

const stoppedCodes: ReadonlySet<string> = new Set(['ACTOR_ENDED', 'NOT_FOUND', 'UNIT_STATE']);

/** @throws TypeError if the event or an option is invalid */
const request = (
  tree: RunningTree,
  id: string,
  keyed: KeyedActorTarget,
  event: AnyEventObject,
  options: RequestOptions,
): Promise<RequestOutcome> => {
  checkRequest(event, options);
  const { until, withinMs = until === undefined ? undefined : defaultUntilTimeoutMs } = options;
  if (withinMs === undefined) return requestKeyedActor(keyed, event, options);
  return requestWithin(tree, id, keyed, event, { ...options, withinMs });
};

const requestWithin = async (
  tree: RunningTree,
  id: string,
  keyed: KeyedActorTarget,
  event: AnyEventObject,
  options: RequestOptions & { readonly withinMs: number },
): Promise<RequestOutcome> => {
  const { until, withinMs } = options;
  const isReached = until === undefined ? undefined : toStatePredicate(keyed.actors.definition.machine, until);
  /** The last state that was seen after the event. */
  let last: MachineView | undefined;
  const found = (view: MachineView): MachineView | undefined => {
    last = view;
    return view.status === 'done' || isReached?.(publicView(view)) ? view : undefined;
  };
  const work = async (check: typeof found, signal: AbortSignal): Promise<RequestOutcome> => {
    const outcome = await requestKeyedActor(keyed, event, options);
    if (outcome.outcome !== 'handled' || isReached === undefined || signal.aborted) return outcome;
    const view = check(outcome.view as unknown as MachineView) ?? (await waitFor(tree, id, check, signal));
    return withView({ ...outcome }, () => view);
  };
  const result = withTimeout(tree.clock, `the request to '${id}'`, { withinMs }, found, work);
  if (until !== undefined) keyed.actors.finishBeforeStop(result);
  try {
    return await result;
  } catch (error) {
    // If this process has stopped during the wait, a retry in another one continues it.
    const hasStopped = error instanceof IsochronError && stoppedCodes.has(error.code) && tree.byKey(id) === undefined;
    if (error instanceof StalledClockError || !(error instanceof DeadlineError || hasStopped)) throw error;
    const view = last;
    return view === undefined ? { outcome: 'unknown' } : withView({ outcome: 'unknown' }, () => view);
  }
};

/** @throws TypeError if the machine has no such state, because the request would only time out */
const toStatePredicate = (
  machine: AnyStateMachine,
  until: string | ((view: View) => boolean),
): ((view: View) => boolean) => {
  if (typeof until === 'function') return until;
  if (until !== 'done' && !stateNodesOf(machine.root).some(({ path }) => path.join('.') === until))
    throw new TypeError(`\`until\` must be 'done' or a state of the machine, but is '${until}'`);
  return (view) => view.matches(until);
};

// ── Waiting ─────────────────────────────────────────────────────────────────

/** A test that awaits something without advancing its virtual clock fails after this many real milliseconds. */
const stalledClockTimeoutMs = 1_500;
/** A timeout of this length stands for none. */
const noTimeoutMs = 1e12;

/** The timeout could never expire, because a test does not advance its virtual clock. */
class StalledClockError extends DeadlineError {}

const currentStateSuffix = (view: MachineView | undefined): string =>
  view === undefined ? '' : `; its state is '${stateText(view.value)}'`;

/** Runs a wait with a timeout, whose error names the last state that was passed to `found`. */
const withTimeout = async <Found, T>(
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
const waitFor = <T>(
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
const ask = <T>(
  tree: RunningTree,
  id: string,
  event: AnyEventObject,
  reply: (view: MachineView) => T | undefined,
  abortSignal: AbortSignal,
): Promise<T> =>
  new Promise((resolve, reject) => {
    const wait = new PendingWait(resolve, reject, abortSignal);
    const keyed = tree.byKey(id);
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
      isReceived ||= keyed === undefined && type === event.type;
      if (isReceived) wait.try(() => reply(view));
    };
    wait.hold(tree.watch(id, check), tree.notices.hear(id, listen));
    /**
     * Sends the event to a keyed actor. The state that this event produced is checked first, because other callers may
     * have changed it by the time the acknowledgement arrives.
     */
    const askKeyed = async ({ actors, token, key }: KeyedActorTarget): Promise<void> => {
      checkEvent(event);
      const result = await actors.call(token, key, event);
      const { outcome, view, isViewLost } = result;
      if (outcome !== true) {
        const why = (decodeCallReply(result) as RequestError | undefined)?.code ?? outcome;
        throw new UnitStateError(id, `did not take the event${why ? `: ${why}` : ''}`);
      }
      if (isViewLost === true)
        throw new UnitStateError(id, 'handled the event, but the resulting state was lost in a failover');
      isReceived = true;
      if (view !== undefined) check(event, decodeView(view));
      if (!wait.isOver) check(event, await tree.look(id));
    };
    try {
      if (keyed === undefined) void tree.send(id, event);
      else askKeyed(keyed).catch((error: unknown) => wait.fail(error));
    } catch (error) {
      wait.fail(error);
    }
  });
