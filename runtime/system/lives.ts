/**
 * Tells waits and subscribers when their keyed actor has been deleted. What observers receive may come from an outdated
 * replica, so a deletion is confirmed by reading the store.
 */
import { isBrokerFailure } from '../../storage/broker.ts';
import { isStoreError } from '../../storage/errors.ts';
import { retry } from '../../storage/retry.ts';
import { ActorEndedError } from '../core/errors.ts';
import { hasLifeEnded, type Life, lifeOf, unnumberedLife } from '../core/machine/life.ts';
import type { MachineView } from '../core/machine/view.ts';
import type { Observer } from '../core/runtimeWorld.ts';
import type { RunningTree } from './runningTree.ts';

export class ActorDeletedError extends ActorEndedError {
  constructor(id: string) {
    super(id, { type: 'normal' }, '; it has been deleted or has expired');
  }
}

const isOutage = (error: unknown): boolean =>
  isBrokerFailure(error, 'timeout', 'unavailable') || isStoreError(error, 'STORE_FAILED');

/** Passes on the life that is stored under a key, unless it is no longer wanted. */
const readLife = (tree: RunningTree, id: string, isWanted: () => boolean, onLife: (life: Life) => void): void => {
  const read = async () => lifeOf(await tree.destination(id).peek());
  retry(read, { clock: tree.clock, isWanted, isTransient: isOutage }).then(
    (life) => isWanted() && onLife(life),
    // The actor is damaged or its child is down. Its observers are told again after a deletion or the child's start.
    () => {},
  );
};

interface Wait {
  readonly isSettled: boolean;
  fail(error: unknown): void;
}

/** The life to which a wait belongs: the current one, or the next one if the key has no actor. */
export class AwaitedLife {
  readonly #tree: RunningTree;
  readonly #id: string;
  readonly #wait: Wait;
  #life: Life;

  constructor(tree: RunningTree, id: string, wait: Wait, life?: Life) {
    this.#tree = tree;
    this.#id = id;
    this.#wait = wait;
    this.#life = life;
  }

  /** Returns whether a view shows this life. The first view of an existing actor decides which life that is. */
  includes(view: MachineView): boolean {
    const life = lifeOf(view);
    this.#life ??= life;
    if (!hasLifeEnded(this.#life, life)) return true;
    this.failIfEnded();
    return false;
  }

  readonly failIfEnded = (): void => {
    if (typeof this.#life !== 'number') return;
    const isWanted = (): boolean => !this.#wait.isSettled;
    readLife(this.#tree, this.#id, isWanted, (life) => {
      if (hasLifeEnded(this.#life, life)) this.#wait.fail(new ActorDeletedError(this.#id));
    });
  };
}

/** Reports the states of a keyed actor, and the end of each life. Returns a function that unsubscribes. */
export const watchLives = (
  tree: RunningTree,
  id: string,
  onView: (view: MachineView) => unknown,
  onDeleted: () => unknown,
): (() => void) => {
  /** It is undefined until the first read or state. */
  let knownLife: Life;
  /** Counts the reads and states. Each one outdates the reads that began before it. */
  let observedCount = 0;
  const reportDeletion = tree.watching.guard(id, onDeleted);
  const noteLife = (life: Life): void => {
    const hasEnded = hasLifeEnded(knownLife, life);
    knownLife = life;
    if (hasEnded) reportDeletion();
  };
  const read = (): void => {
    const count = ++observedCount;
    readLife(tree, id, () => count === observedCount, noteLife);
  };
  const observer: Observer = (_event, view) => {
    const count = ++observedCount;
    noteLife(lifeOf(view));
    // The deletion's callback may have unsubscribed.
    return count === observedCount && onView(view);
  };
  const onAbsent = (): void => {
    if (knownLife === null) return;
    // If the first read has not ended yet, the actor may have existed when the subscription began.
    knownLife ??= unnumberedLife;
    read();
  };
  const unwatch = tree.watch(id, Object.assign(observer, { onAbsent }));
  read();
  return () => {
    observedCount++;
    unwatch();
  };
};
