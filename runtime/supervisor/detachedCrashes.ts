/**
 * Remembers the crashes that a child's own entry in the tree cannot show, because the entry does not outlive the crash.
 * A temporary child is removed, the children of a supervisor that escalates are replaced, and a restart for a sibling
 * replaces the last exit.
 */
import type { DetachedCrash } from '../../protocol/supervisor/verbs.ts';
import { type ExitReason, stackOf } from '../core/child/exitReason.ts';
import { childNameOf, type SupervisorDefinition } from './tree.ts';

interface Crash {
  readonly id: string;
  readonly name: string;
  readonly actor: string;
  readonly supervisorId: string;
  readonly supervisorDefinition: SupervisorDefinition;
  readonly reason: ExitReason;
  readonly detail: string;
  readonly isShown: () => boolean;
  /** Monotonic time. */
  readonly atMs: number;
}

const crashesMax = 20;

export class DetachedCrashes {
  #crashes: readonly Crash[] = [];

  add(crash: Crash): void {
    this.#crashes = [...this.#crashes.filter(({ id }) => id !== crash.id), crash].slice(-crashesMax);
  }

  findStack(id: string): string | undefined {
    return stackOf(this.#crashes.find((crash) => crash.id === id)?.reason);
  }

  /** Lists the latest crash of each child, oldest first. `nowMs` is monotonic time. */
  list(nowMs: number): DetachedCrash[] {
    const detached = this.#crashes.filter(({ isShown }) => !isShown());
    return detached.map(({ id, name, actor, supervisorId, supervisorDefinition, reason, detail, atMs }) => {
      const position = supervisorDefinition.children.findIndex((child) => childNameOf(child) === name);
      const exit = { type: reason.type, detail };
      return { id, actor, supervisorId, ...(position >= 0 && { position }), exit, agoMs: Math.round(nowMs - atMs) };
    });
  }
}
