/** A supervision tree that can be started and stopped, together with its job pools, RPC methods and metrics. */

import { deferred } from '../../timing/promises.ts';
import { runInEmptyContext } from '../base/asyncContext.ts';
import type { ExitReason } from '../core/child/exitReason.ts';
import type { JobDefinition, Pool } from '../core/definition/job.ts';
import { StartFailedError } from '../core/errors.ts';
import { idPartOf } from '../durable/record.ts';
import { createPoolHandle } from '../jobs/poolHandle.ts';
import { type ChildMetrics, registerChildGauges } from '../observability/metrics/metricsActor.ts';
import { childStatusOf } from '../supervisor/views.ts';
import { createDurableRouter } from './durableRouter.ts';
import { createActorRef } from './ref.ts';
import { RunningTree, type TreeOptions } from './runningTree.ts';
import { type ProcessInfo, serveSystemMethods } from './systemVerbs.ts';
import { waitingForPool } from './waitingPool.ts';

export interface SystemOptions extends TreeOptions, ProcessInfo {
  /** Called when the whole tree has exited, after `stop` or an escalation. See also `System.exited`. */
  readonly onExit: (reason: ExitReason) => void;
}

export class System extends RunningTree {
  readonly #options: SystemOptions;
  readonly #cleanups: (() => void)[] = [];
  readonly #startupOutcome = deferred<ExitReason | undefined>();
  readonly #started: Promise<void>;
  readonly #exited = deferred<ExitReason>();
  #phase: 'new' | 'started' | 'ended' = 'new';

  constructor(options: SystemOptions) {
    super(options, {
      started: () => this.#startupOutcome.resolve(undefined),
      exited: (reason) => this.#onTreeExited(reason),
    });
    this.#options = options;
    this.directory.pool = (job, poolName) => this.pool(job, poolName);
    this.directory.request = (id, event, requestOptions) => createActorRef(this, id).request(event, requestOptions);
    this.directory.durableRouter = createDurableRouter({
      directory: this.directory,
      waits: this.siblingWaits,
      clock: this.clock,
      pool: (job, poolName = job.name) => this.#createPoolHandle(job, poolName, /* isCallerDurable */ true),
      isStopping: () => this.isStopping,
    });
    this.#started = this.#startupOutcome.promise.then((exitReason) => {
      if (exitReason !== undefined) throw new StartFailedError(exitReason);
    });
    // Prevent an unhandled rejection. A caller may ignore this promise, because `onExit` reports the same failure.
    this.#started.catch(() => {});
  }

  // ── Lifecycle ─────────────────────────────────────────────────────────────

  /**
   * Serves the RPC methods and starts the tree. Resolves when every child is up. If the tree exits first, `onExit`
   * is called too, so a caller that uses `onExit` may ignore the rejection.
   * @throws StartFailedError with the tree's exit reason
   */
  start(): Promise<void> {
    if (this.#phase === 'new') {
      this.#phase = 'started';
      const { world } = this.#options;
      this.#cleanups.push(
        registerChildGauges(world.metrics, () => this.#collectChildMetrics()),
        ...serveSystemMethods(this, world, this.#options),
      );
      this.root.start();
    }
    return this.#started;
  }

  /** Resolves with the exit reason when the whole tree has exited. */
  get exited(): Promise<ExitReason> {
    return this.#exited.promise;
  }

  /**
   * Lets the durable work finish, stops the children in reverse order, and then calls `onExit`.
   * @param withinMs the time after which the caller will kill the system
   */
  stop(withinMs?: number): void {
    if (withinMs !== undefined) this.directory.drain.limitTo(withinMs);
    if (this.isStopping) return;
    this.isStopping = true;
    if (this.#phase === 'new') this.#onTreeExited({ type: 'shutdown' });
    // The supervisors are not told yet, so they still restart a child that the draining work needs.
    else this.directory.drain.run({ listChildren: () => this.directory.listAwaitable() }, () => this.root.stop());
  }

  /** Kills all children immediately, and then calls `onExit`. */
  kill(): void {
    this.root.kill();
  }

  /** The inline actors that had to be killed. Their leftover timers and sockets may keep the process alive. */
  get unresponsive(): ReadonlySet<string> {
    return this.directory.unresponsive;
  }

  /**
   * Cleans up after the tree has exited. `onExit` runs later and outside any actor's context, so that its errors are
   * not attributed to the last actor.
   */
  #onTreeExited(reason: ExitReason): void {
    if (this.#phase === 'ended') return;
    const { world, onExit } = this.#options;
    this.#phase = 'ended';
    this.watching.close();
    this.siblingWaits.close();
    // Wake the callers that are waiting for a child to start, because none will start now.
    this.directory.onSubtreeExited();
    for (const release of this.#cleanups.splice(0)) release();
    this.#startupOutcome.resolve(reason);
    this.#exited.resolve(reason);
    runInEmptyContext(() => world.clock.soon(() => onExit(reason)));
  }

  /** Returns the pool that runs a job. */
  pool<Input, Output>(job: JobDefinition<Input, Output>, poolName = job.name): Pool<Input, Output> {
    return this.#createPoolHandle(job, poolName, /* isCallerDurable */ false);
  }

  #createPoolHandle<Input, Output>(
    { name }: JobDefinition<Input, Output>,
    poolName: string,
    isCallerDurable: boolean,
  ): Pool<Input, Output> {
    const id = poolName.includes('/') ? poolName : this.idOf(poolName);
    // If the pool's child is removed later, callers should see that it has stopped rather than that it is unknown.
    const wasPresent = this.has(id);
    // A durable caller may get its handle while the pool's supervisor is down, and must wait for each restart.
    const isKnown = (): boolean => wasPresent || (isCallerDurable && this.directory.awaitableIds.has(id));
    const findPool = () => (!this.has(id) && isKnown() ? undefined : this.child(id).current?.unit);
    const pool = createPoolHandle<Input, Output>(id, findPool, (job) =>
      createActorRef(this, `${id}/${idPartOf(name, job)}`),
    );
    return isCallerDurable ? waitingForPool(pool, this.directory, this.siblingWaits, this.clock) : pool;
  }

  /** Yields the current metric values of each child. */
  *#collectChildMetrics(): Iterable<ChildMetrics> {
    for (const child of this.directory.children.values()) {
      const state = child.supervisor.state.children.get(child.name);
      const { restarts = 0 } = state ?? {};
      const status = state === undefined ? 'stopped' : childStatusOf(state);
      const { depth, oldestAgeMs } = child.mailbox;
      const inFlightCount = child.current?.unit?.view().mailbox ?? 0;
      yield {
        id: child.id,
        status,
        restarts,
        mailbox: depth + inFlightCount,
        oldestMs: oldestAgeMs,
        deadLetters: child.deadLetters,
      };
    }
  }
}
