/** The transitions of watched actors, queued so that a step can check them in order and miss none. */
import type { LiveStep } from '../../cluster/logs/liveStream.ts';
import { liveEnvelopeSchema } from '../../protocol/supervisor/verbs.ts';
import { deferred } from '../../timing/promises.ts';

export interface ObservedTransition {
  /** The actor id, such as `validator-1/election`. */
  readonly id: string;
  readonly atMs: number;
  /**
   * The event that caused the transition. It is undefined for the first observed state, and for the state after a
   * restart.
   */
  readonly event: { readonly type: string; readonly [field: string]: unknown } | undefined;
  /** The top-level state before and after the event; empty for a parallel machine. */
  readonly from: string;
  readonly to: string;
  /** The innermost state before and after the event. A parallel state counts as innermost. */
  readonly fromLeaf: string;
  readonly toLeaf: string;
  readonly tags: readonly string[];
  /** The actor's context. It is empty if the node omitted it to save bandwidth. */
  readonly context: Readonly<Record<string, unknown>>;
  readonly hasFailed: boolean;
}

/** Converts a state value such as `{ attached: { measuring: 'armed' } }` to `['attached', 'measuring', 'armed']`. */
const toStatePath = (value: unknown): readonly string[] => {
  if (typeof value === 'string') return [value];
  const [firstRegion, ...otherRegions] = Object.entries(value ?? {});
  if (firstRegion === undefined || otherRegions.length > 0) return [];
  const [key, childValue] = firstRegion;
  return [key, ...toStatePath(childValue)];
};

export class TransitionQueue {
  readonly #transitions: ObservedTransition[] = [];
  readonly #statePathsById = new Map<string, readonly string[]>();
  #nextArrival = deferred<void>();

  add({ id, envelope }: LiveStep): void {
    const { atMs = 0, event, snapshot } = liveEnvelopeSchema.safeParse(envelope).data ?? {};
    if (snapshot === undefined) return;
    const newPath = toStatePath(snapshot.value);
    const oldPath = this.#statePathsById.get(id) ?? newPath;
    this.#statePathsById.set(id, newPath);
    this.#transitions.push({
      id,
      atMs,
      event,
      from: oldPath[0] ?? '',
      to: newPath[0] ?? '',
      fromLeaf: oldPath.at(-1) ?? '',
      toLeaf: newPath.at(-1) ?? '',
      tags: snapshot.tags ?? [],
      context: { ...(snapshot.context as object | undefined) },
      hasFailed: snapshot.status === 'error',
    });
    this.#nextArrival.resolve();
  }

  /** Removes and returns the oldest transition, waiting for one if the queue is empty. */
  async next(): Promise<ObservedTransition> {
    for (;;) {
      const oldestTransition = this.#transitions.shift();
      if (oldestTransition !== undefined) return oldestTransition;
      this.#nextArrival = deferred();
      await this.#nextArrival.promise;
    }
  }
}

/** Returns the text to print for a transition, or undefined to leave it out. */
export type DescribeTransition = (transition: ObservedTransition) => string | undefined;

export const describeTopLevelChange: DescribeTransition = ({ from, to }) =>
  from === to ? undefined : `${from} → ${to}`;

/** A radio measurement may fail in any epoch. Without an explanation, that would look like a fault in the tour. */
const agreementFailedNote = ' (no radio key this time; the existing keys stay valid)';

export const describeLeafChange: DescribeTransition = ({ fromLeaf, toLeaf }) => {
  if (fromLeaf === toLeaf) return undefined;
  return `${fromLeaf} → ${toLeaf}${[fromLeaf, toLeaf].includes('agreementFailed') ? agreementFailedNote : ''}`;
};
