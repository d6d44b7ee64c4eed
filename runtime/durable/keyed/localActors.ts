/**
 * The keyed actors of the partitions that this process owns: it activates them on demand and when they are due.
 *
 * A *partition* is a group of keys that has one owner at a time. An actor is *due* when a timer, a task or an expiry
 * needs it to run, and its *token* is its escaped key. The storage layer reports ownership changes through the methods
 * of `PlacementListener`, such as `acquired`, `releasing` and `lost`.
 */
import type { Partition, PartitionOwner, Placement, PlacementListener } from '../../../storage/actorStorage.ts';
import { isQueuePosition } from '../../../storage/dueTimes.ts';
import type { FailureReporter } from '../../../storage/retry.ts';
import { type Deferred, deferred } from '../../../timing/promises.ts';
import { delay, settlesWithin } from '../../../timing/waiting.ts';
import { Fifo } from '../../base/fifo.ts';
import { UnitStateError } from '../../core/errors.ts';
import { evidenceClockOf } from '../activation/retryWindow.ts';
import { keyOf } from '../record.ts';
import { type BundledRequestHandler, decodeBundle, serveBundle } from './bundles.ts';
import { DeploymentPass } from './deploymentPass.ts';
import { type DrainLimits, drainPollMs } from './draining.ts';
import { DueScanner } from './dueScanner.ts';
import { DueTimes } from './dueTimes.ts';
import { KeyedActor, type KeyedHost } from './keyedActor.ts';
import { PartitionDrain } from './partitionDrain.ts';
import { RecordLoader } from './recordLoader.ts';
import { RetentionSweep } from './retention.ts';
import { type ExpediteRequest, encodeRefusal, type Request, serveForwarded, type WaiterFactory } from './rpc.ts';
import { createTaskStartPredicate } from './taskStartEvents.ts';

/**
 * Limits concurrent wake-ups. After a start, thousands of actors may be due at once, and their reads would time out.
 */
const concurrentWakesMax = 128;
/** An actor that is due while its partition is paused or being drained is checked again after this delay. */
const pausedRetryMs = 1_000;

/** One step of the wake-up queue. It never rejects. */
type WakeStep = () => Promise<void> | void;

interface OwnedActors {
  readonly active: Map<string, KeyedActor>;
  readonly dueTimes: DueTimes;
  readonly scanner: DueScanner;
  readonly loader: RecordLoader;
}

/** Keeps a stored due time until the actor's loaded record replaces it, because a load in progress may still fail. */
const noteDueTime = ({ active, dueTimes }: OwnedActors, token: string, dueMs: number): void => {
  const actor = active.get(token);
  if (actor === undefined) dueTimes.setIfEarlier(token, dueMs);
  else actor.noteDueTime(dueMs);
};

export class LocalActors implements PlacementListener {
  readonly #host: KeyedHost;
  readonly #reporter: FailureReporter;
  readonly #partitions = new Map<Partition, OwnedActors>();
  readonly #wakeQueue = new Fifo<WakeStep>();
  /** Whether an event of this type may start a task. */
  readonly #mayStartTask: (type: string) => boolean;
  /** The drains of the partitions that are about to move to another process. They outlive the partitions' removal. */
  readonly #drains = new WeakMap<Partition, PartitionDrain>();
  /** Set when this process is stopping. */
  #stopLimits: DrainLimits | undefined;
  /** Set while a stopping process must continue to serve the partitions that no other process would take over. */
  #releaseAllowed: Deferred<void> | undefined;
  #placement: Placement | undefined;
  #runningWakeCount = 0;
  #retentionSweep: RetentionSweep | undefined;
  #deploymentPass: DeploymentPass | undefined;
  /** When each partition was acquired, on the monotonic clock, because the wall clock may be corrected later. */
  readonly #acquiredElapsedMs = new WeakMap<Partition, number>();

  constructor(host: Omit<KeyedHost, 'onEnded' | 'deployedAtMsOf' | 'findDrain'>, reporter: FailureReporter) {
    this.#host = {
      ...host,
      onEnded: (actor, dueMs, storedDueMs) => this.#onActorEnded(actor, dueMs, storedDueMs),
      findDrain: (partition) => this.#drains.get(partition),
      deployedAtMsOf: (partition) =>
        Math.min(this.#acquiredAtMsOf(partition), partition.resumedRolloutMs ?? Number.POSITIVE_INFINITY),
    };
    this.#reporter = reporter;
    this.#mayStartTask = createTaskStartPredicate(host.definition.machine);
  }

  get active(): readonly KeyedActor[] {
    return [...this.#partitions.values()].flatMap(({ active }) => [...active.values()]);
  }

  /**
   * Serves a request for an actor of an owned partition: `handle` dispatches a batch of events, `look` reads the state,
   * `forget` deletes the actor, and `expedite` exempts it from a drain.
   * @throws synchronously if the partition is being released
   */
  serve(partition: Partition, request: Request, waiter?: WaiterFactory): Promise<unknown> {
    if (request.do === 'running') return Promise.resolve(this.#host.settings.runner?.listRunning() ?? []);
    if (request.do === 'expedite') return this.#expedite(partition, request);
    if (
      this.#drains.get(partition)?.rejectsTaskStarts === true &&
      request.do === 'handle' &&
      request.events.some(({ type }) => this.#mayStartTask(type))
    )
      throw new UnitStateError(this.#host.id, 'is handing this actor over to another process');
    // Confirm ownership before a read, or a deposed owner could return a stale state. Writes are fenced by their
    // commit.
    const ownershipCheck = request.do === 'look' ? partition.confirmed?.() : undefined;
    if (ownershipCheck !== undefined) return ownershipCheck.then(() => this.#run(partition, request));
    return this.#run(partition, request, waiter);
  }

  #run(partition: Partition, request: Request, waiter?: WaiterFactory): Promise<unknown> {
    const active = this.#partitions.get(partition)?.active.get(request.token);
    if (request.do === 'forget' && active?.activation.isCommitDelayed) {
      // Deletions bypass admission control, so this one could overtake a running write, which would revive the actor.
      const attempt = active.activation.delayedCommitAttempt;
      if (attempt !== undefined) return attempt.then(() => this.#run(partition, request, waiter));
      // A deletion must not wait behind a state for which the store has no space.
      active.abort();
    }
    const actor = this.#activate(partition, request.token, request.key);
    if (actor === undefined) throw new UnitStateError(this.#host.id, 'is not running this actor');
    if (request.do === 'handle') return actor.handle(request, waiter);
    if (request.do === 'forget') return actor.delete(request.sender);
    return actor.readView();
  }

  /** Serves a request, or a bundle of requests, that another process has forwarded. */
  requested(owner: PartitionOwner, data: Uint8Array, respond: (response?: Uint8Array) => void): void {
    const run = (request: Request, waiter?: WaiterFactory): Promise<unknown> => {
      const partition = owner.owned(request.token);
      if (partition === undefined) throw new UnitStateError(this.#host.id, 'is not running this actor');
      return this.serve(partition, request, waiter);
    };
    const bundledRequests = decodeBundle(data);
    if (bundledRequests === undefined) {
      void serveForwarded(data, respond, run);
      return;
    }
    // Reply to a bundle only after its commits. With an early reply, the sender would need a separate server
    // acknowledgement for each actor.
    const runAndAwaitCommit = (request: Request) => run(request);
    const serve: BundledRequestHandler = (requestData, reply) =>
      void serveForwarded(requestData, reply, runAndAwaitCommit);
    void serveBundle(bundledRequests, owner.processId, this.#host.world.clock, serve).then(respond);
  }

  /** Encodes the response that tells another process why an actor's stored state is unusable. */
  encodeRefusal(reason: string): Uint8Array {
    return encodeRefusal(reason);
  }

  /** Starts the work that needs to know about all partitions, once this process has joined the others. */
  start(placement: Placement): void {
    this.#placement = placement;
    this.#startRetentionSweep(placement);
    this.#startDeploymentPass(placement);
  }

  /**
   * Starts the background scan that applies a shortened retention period (`keepMs`) to actors that have already
   * finished.
   */
  #startRetentionSweep(placement: Placement): void {
    const { settings, world } = this.#host;
    const { keepMs = Number.POSITIVE_INFINITY } = settings;
    if (keepMs === Number.POSITIVE_INFINITY) return;
    this.#retentionSweep = new RetentionSweep({
      keepMs,
      clock: world.clock,
      reporter: this.#reporter,
      getRetention: () => placement.retention,
      scan: (visitor) => placement.records.scanOnce(visitor),
      onDue: (token, dueMs) => {
        const partition = placement.owned(token);
        const partitionActors = partition && this.#partitions.get(partition);
        if (partitionActors !== undefined) noteDueTime(partitionActors, token, dueMs);
      },
    });
    if (this.#partitions.size > 0) this.#retentionSweep.scheduleScan();
  }

  /** Starts the background pass that gives passivated actors their new schedules and migrated timers. */
  #startDeploymentPass(placement: Placement): void {
    const { id, definition, world } = this.#host;
    this.#deploymentPass = new DeploymentPass({
      id,
      definition,
      world,
      placement,
      reporter: this.#reporter,
      isOwnershipSettled: () =>
        this.#partitions.size > 0 && [...this.#partitions.keys()].every((partition) => this.#mayStartWork(partition)),
      update: (token) => this.#followDeployment(placement.owned(token), token),
    });
    this.#deploymentPass.onOwnershipChanged(this.#partitions.size > 0);
  }

  get deploymentStatus(): string | undefined {
    return this.#deploymentPass?.status;
  }

  /** Briefly activates an actor, so that it stores the migrated state and the schedules of the new definition. */
  async #followDeployment(partition: Partition | undefined, token: string): Promise<void> {
    const partitionActors = partition && this.#partitions.get(partition);
    const wasActive = partitionActors?.active.has(token) === true;
    const mayStart = partition !== undefined && this.#mayStartWork(partition);
    const actor = mayStart ? this.#activate(partition, token, keyOf(token)) : undefined;
    if (actor === undefined) throw new UnitStateError(this.#host.id, 'is not running this actor');
    await actor.followDeployment();
    if (!wasActive) actor.passivateIfIdle();
  }

  #acquiredAtMsOf(partition: Partition): number {
    const { clock } = partition;
    const elapsedMs = clock.elapsed();
    return Math.round(clock.now() - elapsedMs + (this.#acquiredElapsedMs.get(partition) ?? elapsedMs));
  }

  /** Starts serving a partition, and schedules the wake-ups of its stored actors. */
  acquired(partition: Partition): void {
    this.#acquiredElapsedMs.set(partition, partition.clock.elapsed());
    this.#deploymentPass?.onOwnershipChanged(true);
    this.#retentionSweep?.scheduleScan();
    // Start the clock that ages deduplication entries now, because it counts only the time since its first use.
    evidenceClockOf(partition);
    const dueTimes = new DueTimes(partition.clock, (token) => this.#enqueue(() => this.#wake(partition, token)));
    const scanner = new DueScanner(partition, this.#reporter, {
      onDue: (token, dueMs) => this.#onScanned(partition, token, dueMs),
      afterDueActors: (callback) => this.#enqueue(callback),
    });
    this.#partitions.set(partition, { active: new Map(), dueTimes, loader: new RecordLoader(partition), scanner });
    this.#host.settings.runner?.backlog.open(partition, {
      mayStart: () => this.#mayStartWork(partition),
      wake: (token) => this.#admit(partition, token),
    });
    scanner.scan();
  }

  #onScanned(partition: Partition, token: string, dueMs: number): void {
    const partitionActors = this.#partitions.get(partition);
    const backlog = isQueuePosition(dueMs) ? this.#host.settings.runner?.backlog : undefined;
    if (partitionActors === undefined) return;
    if (backlog === undefined) noteDueTime(partitionActors, token, dueMs - this.#host.settings.preloadMs);
    // An active actor enters the backlog by itself.
    else if (partitionActors.active.has(token)) noteDueTime(partitionActors, token, 0);
    else backlog.add(partition, token, dueMs);
  }

  /** Wakes an actor whose turn in the backlog has come. If that fails, it is retried like any actor that is due. */
  async #admit(partition: Partition, token: string): Promise<void> {
    const actor = this.#activate(partition, token, keyOf(token));
    actor?.noteDueTime(0);
    await actor?.wake();
    // Slow down after a failure, or an outage would turn the whole backlog into retries.
    if (actor?.activation.hasEnded && this.#partitions.has(partition)) await delay(partition.clock, pausedRetryMs);
  }

  #mayStartWork(partition: Partition): boolean {
    return partition.isHeld && !this.#drains.has(partition);
  }

  #openDrain(partition: Partition, { active }: OwnedActors): PartitionDrain {
    const { world, settings } = this.#host;
    const isJob = settings.runner !== undefined;
    const drain =
      this.#drains.get(partition) ??
      new PartitionDrain({
        clock: world.clock,
        tasksMs: settings.tasksMs,
        listActors: () => [...active.values()],
        isLegacyHandover: !isJob && this.#placement?.hasLegacyPeer === true,
      });
    this.#drains.set(partition, drain);
    // Jobs are expected to wait for their turn, so they need no open phase.
    drain.tasks.limit({ ...this.#stopLimits, ...(isJob && { closeAtMs: world.clock.elapsed() }) });
    return drain;
  }

  async #expedite(partition: Partition, { token, key, depth }: ExpediteRequest): Promise<void> {
    if (this.#drains.get(partition)?.expedite(token) === true)
      await this.#activate(partition, token, key)?.startHeldTasks();
    // Even an actor that is not being drained may depend on one that is.
    this.#partitions
      .get(partition)
      ?.active.get(token)
      ?.expediteReceivers(depth + 1);
  }

  /** Drains all partitions, because this process is stopping. Returns a promise for each one that has running tasks. */
  drainAll(limits: DrainLimits): readonly Promise<void>[] {
    if (this.#stopLimits === undefined) this.#releaseAllowed = deferred();
    this.#stopLimits = limits;
    return [...this.#partitions].flatMap(
      ([partition, actors]) => this.#openDrain(partition, actors).tasks.whenIdle() ?? [],
    );
  }

  /** Lets a stopping process release its partitions, even if no other process will take them over. */
  allowRelease(): void {
    this.#releaseAllowed?.resolve();
    this.#releaseAllowed = undefined;
  }

  /** Resolves when a partition's running tasks have finished or the time is up, so that it can be handed over. */
  async finishTasks(partition: Partition): Promise<void> {
    const partitionActors = this.#partitions.get(partition);
    if (partitionActors === undefined) return;
    const drain = this.#openDrain(partition, partitionActors);
    await drain.tasks.whenIdle();
    await Promise.all([...partitionActors.active.values()].flatMap((actor) => actor.whenDispatched() ?? []));
    while (this.#partitions.has(partition)) {
      const wait = drain.tasks.whenIdle() ?? this.#waitForSuccessor();
      if (wait === undefined) break;
      await wait;
    }
    drain.seal();
  }

  /** Without a successor, the running work of other children could not reach the actors of a released partition. */
  #waitForSuccessor(): Promise<unknown> | undefined {
    if (this.#releaseAllowed === undefined || this.#placement?.hasSuccessor === true) return undefined;
    return settlesWithin(this.#host.world.clock, drainPollMs, this.#releaseAllowed.promise);
  }

  /** Commits and passivates the actors of a partition that this process is handing over. */
  async releasing(partition: Partition): Promise<void> {
    const { id, settings } = this.#host;
    const drain = this.#drains.get(partition);
    const release = async (actor: KeyedActor): Promise<void> => {
      // A task that cannot be held may have started since `finishTasks`.
      if (actor.runningTasks.length > 0) await drain?.tasks.whenIdle();
      if (actor.runningTasks.length > 0 && settings.tasksMs > 0) this.#host.reportInterrupted(`${id}/${actor.token}`);
      await actor.drain();
    };
    drain?.seal();
    await Promise.all(this.#removePartition(partition).map(release));
  }

  /** Aborts the actors of a partition that this process no longer owns. */
  lost(partition: Partition): void {
    for (const actor of this.#removePartition(partition)) actor.abort();
    for (const actor of this.#releasingActors.get(partition) ?? []) actor.abort();
  }

  /** Pauses the actors of a partition whose ownership is in doubt, until `resumed` or `lost` is called. */
  paused(partition: Partition): void {
    this.#deploymentPass?.onOwnershipChanged(this.#partitions.size > 0);
    for (const actor of this.#partitions.get(partition)?.active.values() ?? []) actor.activation.pause();
  }

  resumed(partition: Partition): void {
    for (const actor of this.#partitions.get(partition)?.active.values() ?? []) actor.activation.resume();
    this.#host.settings.runner?.backlog.advance();
  }

  /** The actors of partitions that are being released. They are aborted if the partition is lost before that is done. */
  readonly #releasingActors = new WeakMap<Partition, readonly KeyedActor[]>();

  /** Stops serving a partition, and returns its active actors, which the caller must end. */
  #removePartition(partition: Partition): readonly KeyedActor[] {
    const partitionActors = this.#partitions.get(partition);
    if (partitionActors === undefined) return [];
    this.#partitions.delete(partition);
    if (this.#partitions.size === 0) this.#retentionSweep?.cancel();
    this.#deploymentPass?.onOwnershipChanged(this.#partitions.size > 0);
    partitionActors.dueTimes.close();
    partitionActors.scanner.close();
    this.#host.settings.runner?.backlog.close(partition);
    const actors = [...partitionActors.active.values()];
    this.#releasingActors.set(partition, actors);
    return actors;
  }

  #enqueue(step: WakeStep): void {
    this.#wakeQueue.put(step);
    if (this.#runningWakeCount < concurrentWakesMax) void this.#drainWakeQueue();
  }

  async #drainWakeQueue(): Promise<void> {
    this.#runningWakeCount++;
    for (let step = this.#wakeQueue.take(); step !== undefined; step = this.#wakeQueue.take()) await step();
    this.#runningWakeCount--;
  }

  async #wake(partition: Partition, token: string): Promise<void> {
    if (partition.isHeld && this.#drains.get(partition)?.tasks.isClosed !== true)
      await this.#activate(partition, token, keyOf(token))?.wake();
    else this.#partitions.get(partition)?.dueTimes.set(token, partition.clock.now() + pausedRetryMs);
  }

  /** Returns the actor in memory, and creates it if necessary. Returns undefined if the partition is not owned. */
  #activate(partition: Partition, token: string, key: string): KeyedActor | undefined {
    const partitionActors = this.#partitions.get(partition);
    const active = partitionActors?.active.get(token);
    if (partitionActors === undefined || active !== undefined) return active;
    const actor = new KeyedActor(
      this.#host,
      partition,
      partitionActors.loader,
      token,
      key,
      partitionActors.dueTimes.take(token),
    );
    partitionActors.active.set(token, actor);
    return actor;
  }

  #onActorEnded(actor: KeyedActor, dueMs: number | undefined, storedDueMs: number | undefined): void {
    const partitionActors = this.#partitions.get(actor.partition);
    if (partitionActors?.active.get(actor.token) !== actor) return;
    partitionActors.active.delete(actor.token);
    if (storedDueMs === undefined || !partitionActors.scanner.leaveToScan(actor.token, storedDueMs))
      partitionActors.dueTimes.set(actor.token, dueMs);
  }
}
