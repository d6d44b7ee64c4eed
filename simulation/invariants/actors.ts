/**
 * Invariants that the simulation checks for actors and their supervisors. An incarnation is one run of an actor, from a
 * start to its next exit.
 */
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
    const restartTimesBySupervisor = new Map<string, number[]>();
    return {
      handled: ({ node, actor, incarnation, context }) => {
        const { actions, state } = context as Partial<SupervisorContext>;
        if (actions === undefined || state === undefined) return;
        const { intensity, periodMs } = state.rules;
        const key = `${node}/${actor}/${incarnation}`;
        const newRestartTimes = actions
          .filter(({ type, next }) => type === 'report' && next === 'restart')
          .map(() => nowMs());
        if (newRestartTimes.length === 0) return;
        const recentRestarts = [...(restartTimesBySupervisor.get(key) ?? []), ...newRestartTimes].filter(
          (atMs) => nowMs() - atMs <= periodMs,
        );
        restartTimesBySupervisor.set(key, recentRestarts);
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
    const incarnationsByEvent = new WeakMap<object, Map<string, number>>();
    return {
      handled: ({ node, actor, incarnation, event }) => {
        // Skip XState's internal events, such as timers. All incarnations share those objects, so they would look like
        // duplicates.
        if (event.type.startsWith('xstate.')) return;
        const id = `${node}/${actor}`;
        const incarnations = incarnationsByEvent.get(event) ?? new Map<string, number>();
        incarnationsByEvent.set(event, incarnations);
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

interface MailboxTree {
  readonly id: string;
  readonly mailbox: number;
  readonly children: readonly MailboxTree[];
}

const fullestMailbox = (tree: MailboxTree): MailboxTree =>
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

/** No node exits on its own, for example because a failure has escalated to its root supervisor. */
export const nobodyGivesUp: Invariant = {
  promise: 'no node gives up',
  watch: ({ cluster }, reportViolation) => ({
    end: () => {
      for (const failure of cluster.failures) reportViolation(failure);
    },
  }),
};
