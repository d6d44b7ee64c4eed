/**
 * One activation of a singleton, which is a period in which this process runs it. The machine may run inline, in a
 * thread or in a child process. Its exit is reported only after the last change is committed.
 *
 * The class is an adapter with two sides. The activation loop calls its `Runner` methods, such as `dispatch`. The
 * machine marks the end of each dispatch through its `SingletonTransaction` methods, and reports its lifecycle through
 * its `ChildHooks` methods, as it would to a supervisor.
 */
import type { AnyEventObject } from 'xstate';
import type { Bus } from '../../../bus/bus.ts';
import { randomId } from '../../../protocol/bytes.ts';
import { errorText } from '../../../protocol/errors.ts';
import type { Ownership } from '../../../storage/actorStorage.ts';
import { singletonNameOf } from '../../../storage/embedded/singletonStore.ts';
import type { Store } from '../../../storage/store.ts';
import { type Deferred, deferred } from '../../../timing/promises.ts';
import { Timeout } from '../../../timing/timeout.ts';
import { delay } from '../../../timing/waiting.ts';
import { whenStalled } from '../../clock/virtualClock.ts';
import type { ChildHandle, ChildHooks, ProgramContext } from '../../core/child/child.ts';
import { type ExitReason, isAbnormal } from '../../core/child/exitReason.ts';
import type { AnyDefinition } from '../../core/definition/define.ts';
import { StartDeclinedError, toExitReason, UnitStateError } from '../../core/errors.ts';
import type { DispatchResult } from '../../core/instance/dispatch.ts';
import { Instance } from '../../core/instance/instance.ts';
import type { SingletonTransaction } from '../../core/instance/transaction.ts';
import type { EventOutcome } from '../../core/messaging/deadLetterQueue.ts';
import type { DeadLetterReason } from '../../core/messaging/deadLetters.ts';
import type { RuntimeWorld } from '../../core/runtimeWorld.ts';
import { type ActorIncarnationOptions, createActorIncarnation, IsolatedChild } from '../../isolation/isolatedUnit.ts';
import { Activation, type Runner } from '../activation/activation.ts';
import { ActorRecord, type PendingRecord, type RecordOptions } from '../activation/actorRecord.ts';
import { type Awaitable, andThen } from '../activation/awaitable.ts';
import type { Batch } from '../activation/batch.ts';
import type { DeadLetterStore } from '../activation/deadLetters.ts';
import { isResentInternalEvent } from '../activation/outcomes.ts';
import { getPoisonMessageIsolator } from '../activation/quarantine.ts';
import { SenderSweep } from '../activation/senderSweep.ts';
import { WaitMonitor } from '../activation/waitMonitor.ts';
import { interruptedReason, stalledClockTimeoutMs } from '../keyed/draining.ts';
import type { HangWatchdog } from '../keyed/hangWatch.ts';
import { type KeyedRecord, RecordTooLargeError, toKeyedRecord } from '../record.ts';

export interface SingletonSettings {
  readonly definition: AnyDefinition;
  readonly limits: Pick<ActorIncarnationOptions, 'isolation' | 'heapMb' | 'hungAfterMs' | 'input'>;
  /** The number that tells this run of the supervised child from those before and after a restart. */
  readonly incarnation: number;
  readonly context: ProgramContext;
  /** The hooks of the supervisor. */
  readonly hooks: ChildHooks;
  /** How long a graceful stop waits for running tasks. */
  readonly tasksMs: number;
}

export interface SingletonActorOptions
  extends SingletonSettings,
    Pick<RecordOptions, 'entryBytesMax' | 'settledOriginsMax'> {
  readonly ownership: Ownership;
  readonly deadLetters: DeadLetterStore;
  readonly stored: KeyedRecord;
  readonly write: (pending: PendingRecord) => Awaitable<void>;
  /** Returns the parts of the World that differ for the machine, given the store of its record. */
  readonly createWorldOverrides: (store: Store) => Partial<RuntimeWorld>;
  /** Detects a dispatch of an inline machine that blocks the event loop. */
  readonly hangWatch?: HangWatchdog | undefined;
  readonly onStarted?: () => void;
  /** Called as soon as the machine accepts no more events. */
  readonly onEnding: () => void;
}

const outboxPollMs = 50;

export class SingletonActor implements Runner, SingletonTransaction, ChildHooks {
  readonly kind = 'singleton';
  readonly record: ActorRecord;
  /** Reports events that are held up for a long time, for example by a full store. */
  readonly waits: WaitMonitor;
  /** The machine is always running, so nothing has to wake it. */
  readonly dueMs = undefined;
  /** Resolves with the machine's exit reason, or with undefined if this process has lost ownership. */
  readonly ended: Promise<ExitReason | undefined>;
  /** The machine, once it has been created. */
  machine: ChildHandle | undefined;
  /** The outcome of the most recent dispatch. */
  lastOutcome: EventOutcome | undefined;
  /** Whether the machine has declined to start. */
  hasDeclinedToStart = false;
  readonly #options: SingletonActorOptions;
  readonly #activation: Activation<SingletonActor>;
  readonly #ended = deferred<ExitReason | undefined>();
  /** Resolves when the machine has started, and is undefined from then on. */
  #startup: Deferred<void> | undefined = deferred();
  #currentDispatch: { readonly id: string; readonly event: AnyEventObject } | undefined;
  #exitReason: ExitReason | undefined;
  #isEnding = false;
  #isStopping = false;
  /** Set during a graceful stop, and resolves when the running tasks have finished or timed out. */
  #tasksFinished: Deferred<void> | undefined;

  constructor(options: SingletonActorOptions) {
    const { context, hooks, definition, ownership, deadLetters, write, stored, entryBytesMax, settledOriginsMax } =
      options;
    const { id, world, reach: router } = context;
    const reportUndelivered = (event: AnyEventObject, reason: DeadLetterReason): void =>
      hooks.undelivered?.(event, reason);
    this.waits = new WaitMonitor(world, id, definition.name);
    const host = {
      waits: this.waits,
      world,
      router,
      deadLetters,
      reportUndelivered,
      definition,
      name: definition.name,
      poisonIsolator: getPoisonMessageIsolator(world.clock),
      senderSweep: new SenderSweep(world, id),
    };
    const onFailure = (error: unknown): void =>
      this.#ended.resolve(error instanceof RecordTooLargeError ? toExitReason(error) : undefined);
    this.#options = options;
    this.ended = this.#ended.promise;
    // A singleton's dead letters are stored like those of a keyed actor, with its name as the key.
    const token = singletonNameOf(id);
    this.#activation = new Activation<SingletonActor>({
      host,
      id,
      token,
      ownership,
      write: ({ record, erases }) => write({ record: record && toKeyedRecord(record), erases }),
      onFailure,
      onDelayed: (error) => world.log.warn('actor_not_stored', { unit: id, reason: errorText(error) }),
      load: () => this,
    });
    const recordOptions = {
      ...this.#activation.recordOptions(token),
      entryBytesMax,
      settledOriginsMax,
      isPermanent: true,
    };
    this.record = new ActorRecord(recordOptions, stored);
  }

  start(): void {
    const { definition, limits, incarnation, context, createWorldOverrides, hangWatch } = this.#options;
    const bus = withRepliesAfterCommit(context.world.bus, () => this.#waitForCommit());
    const { holders: outerHooks } = context.world;
    const dispatchHooks =
      hangWatch?.createDispatchHooks(outerHooks, singletonNameOf(context.id), () => this.#currentDispatch) ??
      outerHooks;
    const world = { ...context.world, bus, holders: dispatchHooks, ...createWorldOverrides(this.record.store) };
    const router = this.record.outbox.createRouter(() => this.#runningEffect);
    const createMachine = (): void => {
      try {
        this.machine = createActorIncarnation(definition, {
          ...limits,
          id: context.id,
          incarnation,
          context: { ...context, world, reach: router },
          hooks: this,
          transaction: this,
        });
        this.machine.start?.();
      } catch (error) {
        if (error instanceof StartDeclinedError) this.ignored();
        else this.exited(toExitReason(error));
      }
    };
    // A failure ends the activation, and is reported through `ended`.
    this.#activation.execute(createMachine).catch(() => undefined);
  }

  /** Resolves once everything that the machine has done is committed, which may include its final state. */
  async #waitForCommit(): Promise<void> {
    try {
      await this.#activation.whenCommitted();
    } catch (error) {
      if ((await this.ended)?.type !== 'normal') throw error;
    }
  }

  get hasFinished(): boolean {
    return this.#exitReason?.type === 'normal';
  }

  /**
   * Tells the outbox which effect is sending. Anything that an isolated machine sends during a dispatch counts as sent
   * by an action.
   */
  get #runningEffect(): string | undefined {
    return this.#runnableMachine?.effect;
  }

  /** The machine, unless it is only the stub of a singleton that has already finished. */
  get #runnableMachine(): Instance | IsolatedChild | undefined {
    const { machine } = this;
    return machine instanceof Instance || machine instanceof IsolatedChild ? machine : undefined;
  }

  /** Handles one event, and resolves once its effect is committed. @throws if the event must be delivered again */
  handle(batch: Batch): Promise<EventOutcome> {
    return this.#activation.handle(batch, { reply: ([outcome = false]) => outcome });
  }

  /** Stops the machine once its running tasks have finished. Events that it has not begun go to the next activation. */
  requestStop(): void {
    this.#isStopping = true;
    this.ending();
    if (this.#isRunningTask && this.#options.tasksMs > 0) void this.#stopAfterTasks();
    else if (this.#exitReason === undefined) this.machine?.stop();
  }

  /**
   * Whether an inline machine is running a task. The tasks of a machine in another thread or process are not visible
   * here.
   */
  get #isRunningTask(): boolean {
    return this.#exitReason === undefined && this.machine instanceof Instance && this.machine.hasTask;
  }

  async #stopAfterTasks(): Promise<void> {
    const { tasksMs, context } = this.#options;
    const { clock, log } = context.world;
    this.#tasksFinished ??= deferred();
    const { promise, resolve } = this.#tasksFinished;
    const timeout = new Timeout(clock);
    if (Number.isFinite(tasksMs)) timeout.start(tasksMs, resolve);
    const stopWatching = whenStalled(clock, stalledClockTimeoutMs, resolve);
    await Promise.race([promise, this.ended]);
    timeout.cancel();
    stopWatching();
    if (this.#isRunningTask) log.warn('task_interrupted', { unit: context.id, reason: interruptedReason });
    if (this.#exitReason === undefined) this.machine?.stop();
  }

  /** Ends the activation at once, without committing anything. */
  abort(): void {
    this.#activation.abort();
    this.ending();
    this.#ended.resolve(undefined);
  }

  /** Makes the activation loop wait until the machine has started or exited. */
  prepare(): Awaitable<void> {
    return this.#startup?.promise;
  }

  dispatch(event: AnyEventObject, id: string): Awaitable<DispatchResult> {
    const machine = this.#runnableMachine;
    if (machine instanceof Instance && this.#options.ownership.isHeld) machine.fireOverdue();
    // Check the lease explicitly: if the process was suspended, the lease may have expired before its timer could fire.
    if (this.#isEnding || !this.#options.ownership.isHeld || machine === undefined) throw this.#eventNotStartedError;
    this.#currentDispatch = { id, event };
    return andThen(machine.dispatch(event, isResentInternalEvent(id)), (result) => {
      this.#currentDispatch = undefined;
      if (result === undefined) throw this.#eventNotStartedError;
      this.lastOutcome = result.outcome;
      return result;
    });
  }

  get #eventNotStartedError(): Error {
    return new UnitStateError(this.#options.context.id, 'ended before it began this event');
  }

  /** There is nothing to stop, because a singleton's activation ends only after its machine has exited. */
  stop(): void {}

  kill(): void {
    this.ending();
    this.machine?.kill();
  }

  started(): void {
    this.#startup?.resolve();
    this.#startup = undefined;
    this.#options.onStarted?.();
  }

  /** This hook and the next two pass the machine's state changes on to the supervisor. */
  changed(state: string): void {
    this.#options.hooks.changed?.(state);
  }

  transitioned(...step: Parameters<Required<ChildHooks>['transitioned']>): void {
    this.#options.hooks.transitioned?.(...step);
  }

  recorded(...step: Parameters<Required<ChildHooks>['recorded']>): void {
    this.#options.hooks.recorded?.(...step);
  }

  /** Called if the machine declines to start, like `ignore` in OTP. */
  ignored(): void {
    this.hasDeclinedToStart = true;
    this.exited({ type: 'normal' });
  }

  /** Called after a successful dispatch. It commits the dispatch, together with the events that it has sent. */
  acceptDispatch(): void {
    this.record.acceptDispatch();
    this.#activation.flush();
    if (this.#tasksFinished !== undefined && !this.#isRunningTask) this.#tasksFinished.resolve();
  }

  discardDispatch(): void {
    this.record.discardDispatch();
  }

  /** Called when the current event has taken effect. */
  applied(): void {
    this.record.acceptDispatch();
  }

  /** Called when a machine in another thread or process has handled an event. */
  handled(): void {
    this.record.acceptDispatch();
  }

  /** Stores an emitted event with the state, for listeners in all processes. */
  storeEmitted(event: AnyEventObject): void {
    this.#activation.emit(this.record, event);
    // An isolated machine does not report the end of a dispatch that a timer or task started, so add the event to the
    // next commit now.
    if (this.machine?.inFlight !== undefined && this.#currentDispatch === undefined) this.record.acceptDispatch();
  }

  /** Stops accepting events, because the machine is about to exit. */
  ending(): void {
    if (!this.#isEnding) this.#options.onEnding();
    this.#isEnding = true;
  }

  /** Stores a dead letter that the machine has caused by itself, for example with a task or a timer that failed. */
  undelivered(event: AnyEventObject, reason: DeadLetterReason, cause?: string, stack?: string): void {
    const id = randomId(this.#options.context.world.random);
    this.#activation.addDeadLetter(this.record, { event, id, reason, error: cause, stack });
  }

  /** Receives the events that the machine had deferred when it exited. */
  returned(events: readonly AnyEventObject[]): void {
    if (events.length > 0) this.#options.hooks.returned?.(events);
  }

  exited(reason: ExitReason): void {
    if (this.#exitReason !== undefined) return;
    this.#exitReason = reason;
    if (isAbnormal(reason)) this.record.discardDispatch();
    else this.record.acceptDispatch();
    this.ending();
    this.#startup?.resolve();
    this.#activation.flush();
    void this.#finish(reason);
  }

  /** Commits what is left after the machine's exit, and then resolves `ended`. */
  async #finish(reason: ExitReason): Promise<void> {
    const activation = this.#activation;
    const { clock } = this.#options.ownership;
    // Wait for the outbox to drain, because no later activation will deliver the last events of a finished workflow.
    const isPermanentlyFinished = reason.type === 'normal' && this.#options.context.completion !== 'repeat';
    while (isPermanentlyFinished && this.record.hasUndelivered && !this.#isStopping && !activation.hasEnded)
      await delay(clock, outboxPollMs);
    const wasAborted = activation.hasEnded;
    await activation.drain();
    if (!wasAborted) this.#ended.resolve(reason);
  }
}

/** Wraps a bus so that each RPC reply waits for `waitForCommit`, and never describes state that may still be lost. */
const withRepliesAfterCommit = (bus: Bus, waitForCommit: () => Promise<void>): Bus => {
  const answer: Bus['answer'] = (verb, handler, customSubject) => {
    const replyAfterCommit = async (request: Parameters<typeof handler>[0]): Promise<unknown> => {
      const reply = await handler(request);
      await waitForCommit();
      return reply;
    };
    return bus.answer(verb, replyAfterCommit, customSubject);
  };
  const get = (_: Bus, name: string | symbol): unknown => {
    if (name === 'answer') return answer;
    const member: unknown = Reflect.get(bus, name);
    return typeof member === 'function' ? member.bind(bus) : member;
  };
  return new Proxy(bus, { get });
};
