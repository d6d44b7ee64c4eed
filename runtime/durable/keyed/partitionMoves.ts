/**
 * Moves partitions to a process that has joined. Unlike the handover of a stop, such a move is optional, so it interrupts
 * nothing. It first waits for a quiet moment, without holding any work. It then drains one partition at a time. If work
 * remains at the end of that drain, the held work starts, and the move is tried again later.
 */
import type { Move, Partition } from '../../../storage/actorStorage.ts';
import { delay, settlesWithin } from '../../../timing/waiting.ts';
import { drainPollMs, type RunningWork } from '../../core/child/draining.ts';
import { Drain } from '../activation/drain.ts';
import { keyOf } from '../record.ts';
import type { KeyedActor, KeyedHost } from './keyedActor.ts';

const pollMs = 250;
/** How long a move waits for a quiet moment before each of its drains. The last time repeats. */
const quietWaitsMs = [60_000, 120_000, 240_000];
/**
 * A held task waits for the slowest running one, and may then need as long itself. It is therefore held only if the
 * timeout of its state is this many times the longest duration that the move has seen.
 */
const timeoutFactor = 2.5;

interface PendingMove extends Move {
  readonly partition: Partition;
  readonly active: ReadonlyMap<string, KeyedActor>;
}

/** Follows the running work of a partition, and how long it takes. */
class WorkWatch {
  /** When each piece of running work was first seen. */
  running = new Map<RunningWork, { readonly actor: KeyedActor; readonly sinceMs: number }>();
  longestMs = 0;

  update(actors: Iterable<KeyedActor>, nowMs: number): void {
    const previous = this.running;
    this.running = new Map();
    for (const actor of actors)
      for (const work of actor.tasks?.listRunning() ?? [])
        this.running.set(work, previous.get(work) ?? { actor, sinceMs: nowMs });
    for (const { sinceMs } of previous.values()) this.longestMs = Math.max(this.longestMs, nowMs - sinceMs);
  }
}

export class PartitionMoves {
  readonly #host: KeyedHost;
  readonly #drains: WeakMap<Partition, Drain>;
  readonly #postponed = new Map<Partition, string>();
  #isDraining = false;

  /** @param drains where the actors find the drain of their partition */
  constructor(host: KeyedHost, drains: WeakMap<Partition, Drain>) {
    this.#host = host;
    this.#drains = drains;
  }

  /** Describes the moves that have been called off and are still due, if there are any. */
  get postponedText(): string | undefined {
    return [...this.#postponed.values()].join('; ') || undefined;
  }

  /** Resolves with true once the partition is idle and sealed, and with false if the move is no longer wanted. */
  async prepare(move: PendingMove): Promise<boolean> {
    const { clock } = this.#host.world;
    let leftovers: readonly RunningWork[] = [];
    for (let attempt = 0; move.isWanted(); attempt++) {
      const watch = new WorkWatch();
      const drainAtMs = clock.elapsed() + (quietWaitsMs.slice(0, attempt + 1).at(-1) ?? 0);
      // Work that has outlasted one drain would probably make the next one hold other work in vain.
      const isDue = (): boolean => clock.elapsed() >= drainAtMs && !leftovers.some((work) => watch.running.has(work));
      const mayDrain = (): boolean => !this.#isDraining && (isDue() || (attempt === 0 && this.#isUrgent(move)));
      while (move.isWanted() && !this.#isQuiet(move, watch) && !mayDrain()) await delay(clock, pollMs);
      if (!move.isWanted() || (await this.#drain(move, watch))) break;
      leftovers = [...watch.running.keys()];
    }
    this.#postponed.delete(move.partition);
    return this.#drains.get(move.partition)?.isSealed === true;
  }

  /** Holding queued jobs costs no throughput while others wait for a worker. A newer version may read more states. */
  #isUrgent({ partition, active }: PendingMove): boolean {
    const isSaturated = this.#host.settings.runner?.backlog.isSaturatedWithout(partition) === true;
    return isSaturated || [...active.values()].some(({ unreadable }) => unreadable !== undefined);
  }

  /** A paused partition could not commit its last changes, and a result must be committed before its actor may abort. */
  #isQuiet({ partition, active }: PendingMove, watch: WorkWatch): boolean {
    watch.update(active.values(), this.#host.world.clock.elapsed());
    const hasResult = ({ activation }: KeyedActor): boolean => activation.executions?.isEmpty === false;
    return watch.running.size === 0 && partition.isHeld && ![...active.values()].some(hasResult);
  }

  /** Holds new work until the partition is quiet. Returns false if it has called the move off instead. */
  async #drain(move: PendingMove, watch: WorkWatch): Promise<boolean> {
    const { partition, active } = move;
    const { world, settings } = this.#host;
    const { clock } = world;
    const deadlineMs = clock.elapsed() + settings.moveDrainMs;
    const drain = new Drain({
      clock,
      tasksMs: settings.moveDrainMs,
      listActors: () => [...active.values()],
      isForJobs: settings.runner !== undefined,
      getAdmissionMinMs: () => timeoutFactor * (watch.longestMs + pollMs),
    });
    drain.limit({ closeAtMs: clock.elapsed(), deadlineMs });
    this.#drains.set(partition, drain);
    const wasDraining = this.#isDraining;
    this.#isDraining = true;
    let isQuiet = this.#isQuiet(move, watch);
    while (!isQuiet && move.isWanted() && clock.elapsed() < deadlineMs) {
      await settlesWithin(clock, pollMs, drain.whenIdle() ?? delay(clock, drainPollMs));
      isQuiet = this.#isQuiet(move, watch);
    }
    this.#isDraining = wasDraining;
    drain.limit({ closeAtMs: 0, deadlineMs: 0 });
    // A stop has replaced the drain with its own.
    if (this.#drains.get(partition) !== drain) return false;
    if (isQuiet) drain.seal();
    else this.#callOff(move, watch);
    return isQuiet;
  }

  #callOff({ partition, active, name, isWanted }: PendingMove, watch: WorkWatch): void {
    const { id, world, settings } = this.#host;
    this.#drains.delete(partition);
    for (const actor of active.values()) actor.tasks?.review();
    settings.runner?.backlog.advance();
    const [example] = watch.running.values();
    if (example === undefined || !isWanted()) return;
    const work = `the ${settings.runner === undefined ? 'task of' : 'job'} '${keyOf(example.actor.token)}'`;
    const reason = `${work} was still running after a drain of ${settings.moveDrainMs / 1_000} s`;
    this.#postponed.set(partition, `shard ${name}, because ${reason}`);
    world.log.warn('move_postponed', { unit: id, shard: name, reason });
  }
}
