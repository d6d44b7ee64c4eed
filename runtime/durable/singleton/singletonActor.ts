/**
 * One activation of a singleton, which is a period in which this process runs it. It connects the activation loop and
 * the machine (singletonMachine.ts) to the supervisor. The singleton exits when its machine finishes, stops or cannot
 * start, and only after the last change is committed.
 */
import type { AnyEventObject } from 'xstate';
import type { Bus } from '../../../bus/bus.ts';
import { errorText } from '../../../protocol/errors.ts';
import type { EventReport } from '../../../protocol/supervisor/verbs.ts';
import type { Ownership } from '../../../storage/actorStorage.ts';
import { singletonNameOf } from '../../../storage/embedded/singletonStore.ts';
import type { Store } from '../../../storage/store.ts';
import { deferred } from '../../../timing/promises.ts';
import { Timeout } from '../../../timing/timeout.ts';
import { delay } from '../../../timing/waiting.ts';
import { whenStalled } from '../../clock/virtualClock.ts';
import { type ChildHandle, type ChildHooks, type ProgramContext, reportFailedEvent } from '../../core/child/child.ts';
import { type DrainRequest, stalledClockTimeoutMs } from '../../core/child/draining.ts';
import { type ExitReason, isAbnormal } from '../../core/child/exitReason.ts';
import type { AnyDefinition } from '../../core/definition/define.ts';
import { StateTooLargeError, toExitReason } from '../../core/errors.ts';
import { type DispatchResult, toReport } from '../../core/instance/dispatch.ts';
import { type EventOutcome, externalEnvelope, ignored, isHandled } from '../../core/messaging/envelope.ts';
import type { RuntimeWorld } from '../../core/runtimeWorld.ts';
import { type ActorIncarnationOptions, createActorIncarnation } from '../../isolation/isolatedUnit.ts';
import type { Backoff } from '../../options/backoff.ts';
import { hasBroker } from '../../world/world.ts';
import { Activation, type ActivationHost } from '../activation/activation.ts';
import { ActorRecord, type PendingRecord, type RecordOptions } from '../activation/actorRecord.ts';
import type { Awaitable } from '../activation/awaitable.ts';
import type { Batch } from '../activation/batch.ts';
import { receiveBatch } from '../activation/batch.ts';
import type { DeadLetterStore } from '../activation/deadLetters.ts';
import { Drain, graceMsOf, interruptedReason } from '../activation/drain.ts';
import type { HangWatchdog } from '../activation/hangWatch.ts';
import { getPoisonMessageIsolator } from '../activation/quarantine.ts';
import { planRecovery, type Recovery } from '../activation/recovery.ts';
import { Restarts } from '../activation/restarts.ts';
import { SenderSweep } from '../activation/senderSweep.ts';
import { StoredMachine } from '../activation/storedMachine.ts';
import { getTimeSlices } from '../activation/timeSlices.ts';
import { WaitMonitor } from '../activation/waitMonitor.ts';
import { type KeyedRecord, toKeyedRecord } from '../record.ts';
import { HeldObservations } from './heldObservations.ts';
import { isProcessDeath, type MachineOwner, SingletonMachine } from './singletonMachine.ts';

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
  /** The delay before a crashed machine restarts. Undefined for a `temporary` singleton, which a crash ends. */
  readonly backoff: Backoff | undefined;
}

export interface SingletonActorOptions
  extends SingletonSettings,
    Pick<RecordOptions, 'bytesMax' | 'entryBytesMax' | 'settledOriginsMax'> {
  readonly ownership: Ownership;
  readonly deadLetters: DeadLetterStore;
  /** Whether the previous run may have ended with the death of its process. */
  readonly mayFollowDeath: boolean;
  /** Returns the last committed record. */
  readonly read: () => KeyedRecord;
  readonly write: (pending: PendingRecord) => Awaitable<void>;
  /** Returns the parts of the World that differ for the machine, given the store of its record. */
  readonly createWorldOverrides: (store: Store) => Partial<RuntimeWorld>;
  /** Detects a dispatch of an inline machine that blocks the event loop. */
  readonly hangWatch?: HangWatchdog | undefined;
  readonly onStarted?: () => void;
  /** Called as soon as the singleton accepts no more events. */
  readonly onEnding: () => void;
}

export interface ReportedOutcome {
  readonly outcome: EventOutcome;
  readonly report: EventReport | undefined;
}

const outboxPollMs = 50;

export class SingletonActor implements MachineOwner {
  readonly id: string;
  readonly hooks: ChildHooks;
  readonly activation: Activation<SingletonMachine>;
  /** Reports events that are held up for a long time, for example by a full store. */
  readonly waits: WaitMonitor;
  /** Resolves with the machine's exit reason, or with undefined if this process has lost ownership. */
  readonly ended: Promise<ExitReason | undefined>;
  /** The outcome of the most recent dispatch. */
  lastOutcome: EventOutcome | undefined;
  /** Whether the machine has declined to start. */
  hasDeclinedToStart = false;
  readonly #options: SingletonActorOptions;
  readonly #ownership: Ownership;
  readonly #ended = deferred<ExitReason | undefined>();
  readonly #restarts = new Restarts();
  readonly #observations: HeldObservations;
  #committedState: string | undefined;
  /** Whether the machine is still in the state that this activation has loaded. */
  #isInLoadedState = true;
  #runner: SingletonMachine;
  #mayFollowDeath: boolean;
  /** How many threads or processes of an isolated machine have died. */
  #deathCount = 0;
  #hasStarted = false;
  #exitReason: ExitReason | undefined;
  #isEnding = false;
  #isStopping = false;
  /** Set during a graceful stop. */
  #drain: Drain | undefined;

  constructor(options: SingletonActorOptions) {
    const { context, hooks, definition, deadLetters, write } = options;
    const { id, world, reach: router } = context;
    this.id = id;
    this.hooks = hooks;
    this.waits = new WaitMonitor(world, id, definition.name);
    this.ended = this.#ended.promise;
    this.#options = options;
    this.#mayFollowDeath = options.mayFollowDeath;
    this.#ownership = withMachineProcesses(options.ownership, () => this.#deathCount);
    const host: ActivationHost = {
      waits: this.waits,
      world,
      router,
      deadLetters,
      reportUndelivered: ({ event, reason, stack, isStored }) =>
        reportFailedEvent(hooks, externalEnvelope(event), { reason, stack, isStored }),
      definition,
      name: definition.name,
      poisonIsolator: getPoisonMessageIsolator(world.clock),
      senderSweep: new SenderSweep(world, id),
      timeSlices: getTimeSlices(world.clock),
    };
    this.activation = new Activation<SingletonMachine>({
      host,
      id,
      // A singleton's dead letters are stored like those of a keyed actor, with its name as the key.
      token: singletonNameOf(id),
      ownership: this.#ownership,
      write: ({ record, erases }) => write({ record: record && toKeyedRecord(record), erases }),
      onFailure: (error) => this.#end(error instanceof StateTooLargeError ? toExitReason(error) : undefined),
      onDelayed: (error) => world.log.warn('actor_not_stored', { unit: id, reason: errorText(error) }),
      load: () => this.#load(),
    });
    this.#observations = new HeldObservations({
      clock: world.clock,
      whenCommitted: () => this.activation.whenCommitted(),
    });
    this.#runner = this.#createRunner();
  }

  #createRunner(): SingletonMachine {
    const { read, bytesMax, entryBytesMax, settledOriginsMax } = this.#options;
    const options = this.activation.recordOptions(singletonNameOf(this.id));
    const record = new ActorRecord(
      { ...options, bytesMax, entryBytesMax, settledOriginsMax, isPermanent: true, observations: this.#observations },
      read(),
    );
    return new SingletonMachine(this, record, new Timeout(this.#ownership.clock));
  }

  /** The activation loads the record a second time if a commit was too large, and has then discarded the runner. */
  #load(): SingletonMachine {
    if (!this.#runner.isDiscarded) return this.#runner;
    this.#observations.discard();
    this.#runner = this.#createRunner();
    if (this.#isStopping) this.#stopMachine();
    else this.start();
    return this.#runner;
  }

  get record(): ActorRecord {
    return this.#runner.record;
  }

  /** The current or last run of the machine. */
  get machine(): ChildHandle | undefined {
    return this.#runner.machine;
  }

  /** The event that is being dispatched, as its sender passed it. */
  get currentEvent(): AnyEventObject | undefined {
    return this.#runner.currentDispatch?.event;
  }

  /** The last committed state, as text. */
  get state(): string {
    return this.#committedState ?? (this.#hasStarted ? '' : 'starting');
  }

  get acceptsEvents(): boolean {
    return !this.#isEnding && this.#ownership.isHeld;
  }

  get hasFinished(): boolean {
    return this.#exitReason?.type === 'normal';
  }

  /** Whether the machine has crashed, and has not started again yet. */
  get isRestarting(): boolean {
    return this.#hasStarted && !this.#isEnding && !this.#runner.isRunning;
  }

  start(): void {
    // A failure ends the activation, and is reported through `ended`.
    this.activation.executeForActor((runner) => runner.start()).catch(() => undefined);
  }

  createMachine(runner: SingletonMachine): ChildHandle {
    const { definition, limits, incarnation, context, createWorldOverrides, hangWatch } = this.#options;
    const { id } = this;
    const { record } = runner;
    const bus = withRepliesAfterCommit(context.world.bus, () => this.#waitForCommit());
    const { holders: outerHooks } = context.world;
    const holders =
      hangWatch?.createDispatchHooks(outerHooks, singletonNameOf(id), () => runner.currentDispatch) ?? outerHooks;
    const world = { ...context.world, bus, holders, ...createWorldOverrides(record.store) };
    // `reset` applies only to the first start, after which the stored state is that of the new run.
    const completion = this.#hasStarted && context.completion === 'reset' ? 'keep' : context.completion;
    return createActorIncarnation(definition, {
      ...limits,
      id,
      incarnation,
      context: {
        world,
        reach: record.outbox.createRouter(() => this.#runner.effect),
        ...(completion && { completion }),
      },
      hooks: runner,
      transaction: runner,
    });
  }

  planRecovery(runner: SingletonMachine): Recovery<SingletonMachine> | undefined {
    if (!this.#mayFollowDeath) return undefined;
    const { definition, context } = this.#options;
    const ownership = this.#ownership;
    const stored = new StoredMachine(runner.record, definition, this.id, ownership.clock);
    this.#mayFollowDeath = false;
    // A state that this definition cannot read runs no work, and must stay unchanged.
    if (stored.mismatchReason !== undefined) return undefined;
    return planRecovery({
      activation: this.activation,
      runner,
      stored,
      ownership,
      poisonIsolator: getPoisonMessageIsolator(context.world.clock),
      token: singletonNameOf(this.id),
      startMachine: () => runner.startMachine(),
    });
  }

  /** Resolves once everything that the machine has done is committed, which may include its final state. */
  async #waitForCommit(): Promise<void> {
    try {
      await this.activation.whenCommitted();
    } catch (error) {
      if ((await this.ended)?.type !== 'normal') throw error;
    }
  }

  /** Handles one event, and resolves once its effect is committed. @throws if the event must be delivered again */
  handle(batch: Batch): Promise<EventOutcome> {
    return this.activation.handle(receiveBatch(batch), { reply: ([outcome = ignored]) => outcome });
  }

  /**
   * Like `handle`, but also finds out what the event did.
   * @param beforeCommit may add to the event's commit. If that is too large, it is called again without a record.
   */
  handleAndReport(
    batch: Batch,
    beforeCommit?: (result: ReportedOutcome, record: ActorRecord | undefined) => void,
  ): Promise<ReportedOutcome> {
    let dispatch: DispatchResult | undefined;
    const onDispatched = (result: DispatchResult): void => {
      dispatch = result;
    };
    const reply = ([outcome = ignored]: readonly EventOutcome[], runner: SingletonMachine | undefined) => {
      const result = { outcome, report: toReport(outcome, dispatch) };
      beforeCommit?.(result, runner?.record);
      return result;
    };
    return this.activation.handle(receiveBatch({ ...batch, onDispatched }), { reply });
  }

  /** On NATS, the listeners may be in any process. */
  get storesEmitted(): boolean {
    return hasBroker(this.#options.context.world);
  }

  /** The loaded state needs no commit, and the children that start next may read its facts. */
  afterCommit(announce: () => void, survivesRollback?: boolean): void {
    if (this.#isInLoadedState) announce();
    else this.#observations.add(announce, survivesRollback);
  }

  onStateCommitted(state: string): void {
    this.#committedState = state;
    this.hooks.changed?.(state);
  }

  onMachineStarted(): void {
    this.#isInLoadedState = false;
    const isRestart = this.#hasStarted;
    this.#hasStarted = true;
    if (isRestart) this.hooks.restarted?.();
    else this.#options.onStarted?.();
  }

  onDispatched(result?: DispatchResult): void {
    this.#isInLoadedState = false;
    if (result !== undefined) this.lastOutcome = result.outcome;
    if (isHandled(result?.outcome)) this.#restarts.reset();
    this.#drain?.recheck();
  }

  onMachineExited(reason: ExitReason | 'ignored', cause: 'start' | 'work'): number | undefined {
    const { definition, context, backoff } = this.#options;
    const exitReason: ExitReason = reason === 'ignored' ? { type: 'normal' } : reason;
    this.hasDeclinedToStart = reason === 'ignored';
    if (isProcessDeath(exitReason, this.machine)) {
      this.#deathCount++;
      this.#mayFollowDeath = true;
    }
    if (!isAbnormal(exitReason) || cause === 'start' || backoff === undefined || this.#isEnding) {
      void this.#finish(exitReason);
      return undefined;
    }
    this.hooks.crashed?.(exitReason);
    return this.#restarts.onCrashed({ name: definition.name, world: context.world }, this.id, exitReason, backoff);
  }

  get admissionMs(): number | undefined {
    return this.#drain?.admissionMs;
  }

  /** See `ChildHandle.drain`. @param graceMs how long new tasks may still start */
  drain(request: DrainRequest, graceMs = graceMsOf(this.#options.tasksMs)): Promise<void> | undefined {
    const { tasksMs, context } = this.#options;
    const { clock } = context.world;
    this.#drain ??= new Drain({ clock, tasksMs, listActors: () => [this.#runner] });
    this.#drain.limit({ ...request, closeAtMs: clock.elapsed() + graceMs });
    return this.#drain.whenIdle();
  }

  /** Stops the machine once its running tasks have finished. Events that it has not begun go to the next activation. */
  requestStop(): void {
    this.#isStopping = true;
    this.#stopAcceptingEvents();
    void this.#stopAfterTasks();
  }

  async #stopAfterTasks(): Promise<void> {
    const { tasksMs, context } = this.#options;
    const { clock, log } = context.world;
    const tasksFinished = this.drain({ deadlineMs: clock.elapsed() + tasksMs }, 0);
    if (tasksFinished !== undefined) {
      const stopWatching = whenStalled(clock, stalledClockTimeoutMs, () => this.drain({ deadlineMs: clock.elapsed() }));
      await Promise.race([tasksFinished, this.ended]);
      stopWatching();
    }
    this.#drain?.seal();
    if (this.#runner.tasks?.listRunning().some(({ limitMs }) => limitMs > 0) && tasksMs > 0) {
      log.warn('task_interrupted', { unit: context.id, reason: interruptedReason });
      // The task has had its time, so it must not get the supervisor's timeout as well by ignoring its signal.
      const killTimer = clock.after(graceMsOf(tasksMs), () => this.machine?.kill());
      void this.ended.then(() => clock.cancel(killTimer));
    }
    this.#stopMachine();
  }

  #stopMachine(): void {
    this.#runner.stop();
    if (this.#runner.isAlive) this.machine?.stop();
    else void this.#finish({ type: 'shutdown' });
  }

  /** Ends the activation at once, without committing anything. */
  abort(): void {
    this.activation.abort();
    this.#end(undefined);
  }

  #stopAcceptingEvents(): void {
    if (!this.#isEnding) this.#options.onEnding();
    this.#isEnding = true;
  }

  #end(reason: ExitReason | undefined): void {
    this.#stopAcceptingEvents();
    this.#observations.discard();
    this.#ended.resolve(reason);
  }

  /** Commits what is left after the machine's exit, and then resolves `ended`. */
  async #finish(reason: ExitReason): Promise<void> {
    if (this.#exitReason !== undefined) return;
    const { activation } = this;
    this.#exitReason = reason;
    this.#stopAcceptingEvents();
    activation.flush();
    // Wait for the outbox to drain, because no later activation will deliver the last events of a finished workflow.
    const isPermanentlyFinished = reason.type === 'normal' && this.#options.context.completion !== 'repeat';
    while (isPermanentlyFinished && this.record.hasUndelivered && !this.#isStopping && !activation.hasEnded)
      await delay(this.#ownership.clock, outboxPollMs);
    const wasAborted = activation.hasEnded;
    await activation.drain();
    if (wasAborted) return;
    // A final dispatch that has changed nothing has had no commit to release its observations.
    this.#observations.prepareRelease()();
    this.#end(reason);
  }
}

/** Makes each thread or process of an isolated machine count as a process of its own in crash marks. */
const withMachineProcesses = (ownership: Ownership, deathCount: () => number): Ownership => {
  const processId = (): string => ownership.processId + (deathCount() === 0 ? '' : `.${deathCount()}`);
  return Object.create(ownership, {
    processId: { get: processId },
    hasDied: { value: (otherId: string) => otherId !== processId() },
  });
};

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
