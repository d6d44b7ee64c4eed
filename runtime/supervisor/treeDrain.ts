/**
 * The first phase of every graceful stop: the durable tasks and jobs of all children that will stop finish together,
 * while each child still serves calls. No order of stopping the children could achieve this, because they may call each
 * other in both directions.
 */
import type { Clock } from '../../timing/clock.ts';
import { deferred } from '../../timing/promises.ts';
import { settlesWithin } from '../../timing/waiting.ts';
import { runInEmptyContext } from '../base/asyncContext.ts';
import { whenStalled } from '../clock/virtualClock.ts';
import type { ChildHandle } from '../core/child/child.ts';
import { DrainGroup, type DrainRequest, drainPollMs, stalledClockTimeoutMs } from '../core/child/draining.ts';
import type { Shutdown } from './model.ts';
import type { ChildDefinition } from './tree.ts';

/** The share of the shutdown time for accepted events and running tasks. The rest is for releasing the actors. */
const drainFraction = 0.8;

/** Returns how long a child with this shutdown timeout waits for running tasks. */
export const taskTimeoutMsOf = (shutdown: Shutdown): number =>
  typeof shutdown === 'number' ? drainFraction * shutdown : { kill: 0, infinity: Number.POSITIVE_INFINITY }[shutdown];

interface DrainedChild {
  readonly current: { readonly unit: ChildHandle | undefined } | undefined;
  readonly baseDefinition: ChildDefinition;
}

const isPool = ({ baseDefinition: { kind, definition } }: DrainedChild): boolean =>
  kind === 'program' && definition.isPool === true;

interface DrainScope extends Pick<DrainRequest, 'blocks'> {
  /** It is called repeatedly, because a child may restart meanwhile. */
  readonly listChildren: () => readonly DrainedChild[];
}

export class TreeDrain {
  readonly #clock: Clock;
  readonly #group = new DrainGroup();
  /** A nested supervisor does not wait for these a second time. */
  readonly #drainedUnits = new WeakSet<ChildHandle>();
  #deadlineMs = Number.POSITIVE_INFINITY;
  /** How long the tasks of a child without a `shutdown` option may take, if that exceeds the default. */
  #tasksMs = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Gives the drains as much time as lets the system stop gracefully within this time. */
  limitTo(withinMs: number): void {
    this.#tasksMs = Math.max(this.#tasksMs, taskTimeoutMsOf(withinMs));
    this.#deadlineMs = Math.min(this.#deadlineMs, this.#clock.elapsed() + taskTimeoutMsOf(withinMs));
  }

  /** Calls `onDrained` when no child has running work. If none has any now, that happens synchronously. */
  run(scope: DrainScope, onDrained: () => void): void {
    if (this.#listUnits(scope).length === 0) onDrained();
    else void runInEmptyContext(() => this.#run(scope, onDrained));
  }

  #listUnits({ listChildren }: DrainScope): readonly { readonly unit: ChildHandle; readonly tasksMs: number }[] {
    // Pools come first, so that the other children see their running jobs from the start.
    const children = listChildren().toSorted((a, b) => Number(isPool(b)) - Number(isPool(a)));
    return children.flatMap(({ current, baseDefinition }) => {
      const tasksMs = baseDefinition.options.shutdown === undefined ? this.#tasksMs : 0;
      return current?.unit === undefined || this.#drainedUnits.has(current.unit) ? [] : { unit: current.unit, tasksMs };
    });
  }

  async #run(scope: DrainScope, onDrained: () => void): Promise<void> {
    const clock = this.#clock;
    const stalled = deferred<void>();
    let stalledAtMs = Number.POSITIVE_INFINITY;
    const stopWatching = whenStalled(clock, stalledClockTimeoutMs, () => {
      stalledAtMs = clock.elapsed();
      stalled.resolve();
    });
    for (;;) {
      const deadlineMs = Math.min(this.#deadlineMs, stalledAtMs);
      const request = { deadlineMs, group: this.#group, ...(scope.blocks && { blocks: scope.blocks }) };
      const work = this.#listUnits(scope).flatMap(({ unit, tasksMs }) => unit.drain?.({ ...request, tasksMs }) ?? []);
      if (work.length === 0 || clock.elapsed() >= deadlineMs) break;
      await settlesWithin(clock, drainPollMs, Promise.race([Promise.all(work), stalled.promise]));
    }
    stopWatching();
    for (const { unit } of this.#listUnits(scope)) this.#drainedUnits.add(unit);
    onDrained();
  }
}
