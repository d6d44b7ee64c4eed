/** Invariants of actors and their supervisors. */
import { defaultMailbox } from '../../runtime/core/messaging/mailbox.ts';
import type { Invariant, OutsideView } from './invariant.ts';

/** The part of a supervisor's context that `restartBudget` reads. */
interface SupervisorContext {
  readonly actions: readonly { readonly type: string; readonly next?: string }[];
  readonly state: { readonly rules: { readonly intensity: number; readonly periodMs: number } };
}

/**
 * As in OTP, a supervisor escalates instead of restarting its children more than `intensity` times within `periodMs`.
 */
export const restartBudget: Invariant = {
  promise: 'a supervisor never exceeds its restart budget',
  watch: ({ nowMs }, reportViolation) => {
    const restarts = new Map<string, number[]>();
    return {
      handled: ({ node, actor, incarnation, context }) => {
        const { actions, state } = context as Partial<SupervisorContext>;
        if (actions === undefined || state === undefined) return;
        const { intensity, periodMs } = state.rules;
        const key = `${node}/${actor}/${incarnation}`;
        const restartsNow = actions
          .filter(({ type, next }) => type === 'report' && next === 'restart')
          .map(() => nowMs());
        if (restartsNow.length === 0) return;
        const recentRestarts = [...(restarts.get(key) ?? []), ...restartsNow].filter(
          (atMs) => nowMs() - atMs <= periodMs,
        );
        restarts.set(key, recentRestarts);
        if (recentRestarts.length > intensity)
          reportViolation(`${actor} restarted ${recentRestarts.length} times in ${periodMs} ms`, node);
      },
    };
  },
};

/** A restarted actor never receives a message that its previous incarnation handled or crashed on. */
export const oneIncarnation: Invariant = {
  promise: 'no message is handled by two incarnations',
  watch: (_run, reportViolation) => {
    const handledBy = new WeakMap<object, Map<string, number>>();
    return {
      handled: ({ node, actor, incarnation, event }) => {
        // Statechart timer events are not messages, and their event objects are shared by all incarnations.
        if (event.type.startsWith('xstate.')) return;
        const id = `${node}/${actor}`;
        const incarnations = handledBy.get(event) ?? new Map<string, number>();
        handledBy.set(event, incarnations);
        const previousIncarnation = incarnations.get(id);
        incarnations.set(id, incarnation);
        if (previousIncarnation !== undefined && previousIncarnation !== incarnation)
          reportViolation(
            `${actor} handled '${event.type}' in incarnations ${previousIncarnation} and ${incarnation}`,
            node,
          );
      },
    };
  },
};

interface Tree {
  readonly id: string;
  readonly mailbox: number;
  readonly children: readonly Tree[];
}

const fullestMailbox = (tree: Tree): Tree =>
  tree.children.map(fullestMailbox).reduce((max, child) => (child.mailbox > max.mailbox ? child : max), tree);

/** A flood of messages cannot exhaust a node's memory. */
export const boundedMailboxes: Invariant<OutsideView> = {
  promise: 'every mailbox is bounded',
  watch: ({ cluster }, reportViolation) => ({
    look: () => {
      for (const node of cluster.nodes) {
        const tree = cluster.tree(node);
        const fullestActor = tree && fullestMailbox(tree);
        if (fullestActor !== undefined && fullestActor.mailbox > defaultMailbox.capacity)
          reportViolation(`${fullestActor.mailbox} messages are queued for ${fullestActor.id}`, node);
      }
    },
  }),
};

export const nobodyGivesUp: Invariant = {
  promise: 'no node gives up',
  watch: ({ cluster }, reportViolation) => ({
    end: () => {
      for (const failure of cluster.failures) reportViolation(failure);
    },
  }),
};
