/** Drains the partitions that are about to leave this process: all together when it stops, or else in partitionMoves.ts. */
import type { Move, Partition, Placement } from '../../../storage/actorStorage.ts';
import { type Deferred, deferred } from '../../../timing/promises.ts';
import { settlesWithin } from '../../../timing/waiting.ts';
import { drainPollMs } from '../../core/child/draining.ts';
import { Drain, type DrainLimits } from '../activation/drain.ts';
import type { KeyedActor, KeyedHost } from './keyedActor.ts';
import { PartitionMoves } from './partitionMoves.ts';

type OwnedPartitions = ReadonlyMap<Partition, { readonly active: ReadonlyMap<string, KeyedActor> }>;

export class PartitionDrains {
  /** Set once this process has joined the others. */
  placement: Placement | undefined;
  readonly moves: PartitionMoves;
  readonly #host: KeyedHost;
  readonly #partitions: OwnedPartitions;
  /** A drain outlives the removal of its partition. */
  readonly #drains = new WeakMap<Partition, Drain>();
  /** Set when this process is stopping. */
  #stopLimits: DrainLimits | undefined;
  /** Set while a stopping process must continue to serve the partitions that no other process would take over. */
  #releaseAllowed: Deferred<void> | undefined;

  constructor(host: KeyedHost, partitions: OwnedPartitions) {
    this.#host = host;
    this.#partitions = partitions;
    this.moves = new PartitionMoves(host, this.#drains);
  }

  find(partition: Partition): Drain | undefined {
    return this.#drains.get(partition);
  }

  #open(partition: Partition, active: ReadonlyMap<string, KeyedActor>): Drain {
    const { world, settings } = this.#host;
    const isForJobs = settings.runner !== undefined;
    const listActors = () => [...active.values()];
    const existing = this.find(partition);
    const drain =
      existing?.isOptional === false || existing?.isSealed
        ? existing
        : new Drain({ clock: world.clock, tasksMs: settings.tasksMs, listActors, isForJobs });
    this.#drains.set(partition, drain);
    if (this.#stopLimits !== undefined) drain.limit(this.#stopLimits);
    return drain;
  }

  /** Drains all partitions, because this process is stopping. Returns a promise for each one that has running tasks. */
  drainAll(limits: DrainLimits): readonly Promise<void>[] {
    if (this.#stopLimits === undefined) this.#releaseAllowed = deferred();
    this.#stopLimits = limits;
    return [...this.#partitions].flatMap(([partition, { active }]) => this.#open(partition, active).whenIdle() ?? []);
  }

  /** Lets a stopping process release its partitions, even if no other process will take them over. */
  allowRelease(): void {
    this.#releaseAllowed?.resolve();
    this.#releaseAllowed = undefined;
  }

  async finishTasks(partition: Partition, move: Move): Promise<boolean> {
    const active = this.#partitions.get(partition)?.active;
    if (active === undefined) return true;
    const isWanted = (): boolean =>
      this.#stopLimits === undefined && this.#partitions.has(partition) && move.isWanted();
    if (this.#stopLimits === undefined) return this.moves.prepare({ ...move, partition, active, isWanted });
    const drain = this.#open(partition, active);
    await drain.whenIdle();
    await Promise.all([...active.values()].flatMap((actor) => actor.whenDispatched() ?? []));
    while (this.#partitions.has(partition)) {
      const wait = drain.whenIdle() ?? this.#waitForSuccessor();
      if (wait === undefined) break;
      await wait;
    }
    drain.seal();
    return true;
  }

  /** Without a successor, the running work of other children could not reach the actors of a released partition. */
  #waitForSuccessor(): Promise<unknown> | undefined {
    if (this.#releaseAllowed === undefined || this.placement?.hasSuccessor === true) return undefined;
    return settlesWithin(this.#host.world.clock, drainPollMs, this.#releaseAllowed.promise);
  }

  /** Commits and passivates the actors of a partition that is no longer being served. */
  async release(partition: Partition, actors: readonly KeyedActor[]): Promise<void> {
    const { id, settings, reportInterrupted } = this.#host;
    const drain = this.find(partition);
    const isBusy = (actor: KeyedActor): boolean => (actor.tasks?.listRunning() ?? []).length > 0;
    const release = async (actor: KeyedActor): Promise<void> => {
      // A task that cannot be held may have started since `finishTasks`.
      if (isBusy(actor)) await drain?.whenIdle();
      if (isBusy(actor) && settings.tasksMs > 0) reportInterrupted(`${id}/${actor.token}`);
      await actor.drain();
    };
    drain?.seal();
    await Promise.all(actors.map(release));
  }
}
