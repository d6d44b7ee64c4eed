/** Decides which children drain together before a supervisor stops one of them (treeDrain.ts). */
import type { Child, ParentSupervisor } from './child.ts';
import { subtreeNamesOf } from './tree.ts';

export class StopDrain {
  readonly #supervisor: ParentSupervisor;
  readonly #children: ReadonlyMap<string, Child>;
  /** The stops that wait for the drain of the whole group. */
  readonly #groupStops: (() => void)[] = [];

  constructor(supervisor: ParentSupervisor, children: ReadonlyMap<string, Child>) {
    this.#supervisor = supervisor;
    this.#children = children;
  }

  /** Calls `stop` after the drain, unless the child has exited by then. */
  before(child: Child, stop: () => void): void {
    const { current } = child;
    const { drain } = this.#supervisor.directory;
    const stopIfRunning = (): void => {
      if (child.current === current && !this.#supervisor.hasExited) stop();
    };
    if (!this.#stopsAsGroup) {
      const listChildren = () => this.#listDurable((sibling) => sibling === child && child.current === current);
      drain.run({ listChildren }, stopIfRunning);
    } else if (this.#groupStops.push(stopIfRunning) === 1) {
      const listChildren = () => this.#listDurable((sibling) => this.#isCertainToStop(sibling));
      drain.run({ listChildren, blocks: (id) => this.#isDown(id) }, () => {
        for (const groupStop of this.#groupStops.splice(0)) groupStop();
      });
    }
  }

  /** Whether no child starts until all stops have ended. */
  get #stopsAsGroup(): boolean {
    const { phase, rules } = this.#supervisor.state;
    return phase === 'stopping' || rules.strategy === 'one_for_all' || rules.strategy === 'rest_for_one';
  }

  /** A drain cannot be undone, and a stop by command can be revoked while it waits for its turn. */
  #isCertainToStop({ name }: Child): boolean {
    const state = this.#supervisor.childState(name);
    return state?.status === 'stopping' || state?.recycle === true || this.#supervisor.state.phase === 'stopping';
  }

  /** Lists the keyed children, singletons and pools that are one of the chosen children, or below one. */
  #listDurable(isChosen: (sibling: Child) => boolean): readonly Child[] {
    const { directory } = this.#supervisor;
    const isIncluded = (child: Child | undefined): boolean =>
      child !== undefined &&
      (child.supervisor === this.#supervisor
        ? isChosen(child)
        : isIncluded(directory.children.get(child.supervisor.id)));
    return directory.listAwaitable().filter(isIncluded);
  }

  #isDown(id: string): boolean {
    const { idOf } = this.#supervisor.directory;
    return [...this.#children.values()].some(
      ({ current, definition }) =>
        current === undefined && subtreeNamesOf(definition).some((name) => idOf(name) === id),
    );
  }
}
