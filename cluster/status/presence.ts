/**
 * Determines which members are online. The validators (the observers) report the state of every member as they see it,
 * and the majority decides.
 */

import { askVerb } from '../../bus/askVerb.ts';
import type { Bus } from '../../bus/bus.ts';
import { askTimeoutDefaultMs } from '../../bus/requester.ts';
import { type PeerState, type PresenceStatus, peerStates } from '../../protocol/membership/verbs.ts';
import type { MemberRole } from '../../protocol/roles.ts';
import { settleRequest } from './gather.ts';

/** The maximum number of nodes to query. A sample is enough, because each reply lists every member. */
const observersMax = 32;

/** One member as seen by the others. */
export interface MemberPresence {
  readonly name: string;
  readonly role: MemberRole;
  /** The state that most observers report, or `here` (online) if only the member itself replied. */
  readonly state: PeerState;
  /**
   * When any observer last received a message from this member, in Unix ms on the observer's clock, or null if no
   * observer has received one.
   */
  readonly heardMs: number | null;
  /** The state reported by each observer, by observer name. */
  readonly seenBy: Readonly<Record<string, PeerState>>;
}

interface PresenceView {
  readonly cluster: string;
  readonly members: readonly MemberPresence[];
  readonly observers: readonly string[];
  /** The observers that did not reply. */
  readonly silent: readonly string[];
}

interface PresenceOptions {
  readonly bus: Pick<Bus, 'ask' | 'cluster'>;
  /** The cluster members. Clients run no node and are skipped. */
  readonly members: readonly { readonly name: string; readonly role: MemberRole }[];
  readonly timeoutMs?: number;
}

/**
 * Asks the validators for their view of the members and merges the replies.
 * @throws BusUnavailableError if the server cannot be reached
 */
export const gatherPresence = async ({
  bus,
  members,
  timeoutMs = askTimeoutDefaultMs,
}: PresenceOptions): Promise<PresenceView> => {
  const nodes = members.filter(({ role }) => role !== 'client');
  const validators = nodes.filter(({ role }) => role === 'validator');
  const replies = await Promise.all(
    validators.slice(0, observersMax).map(async ({ name }) => {
      // An unreachable node provides no view.
      const { value: status } = await settleRequest(askVerb(bus, name, 'presence.status', {}, { timeoutMs }));
      return { name, status };
    }),
  );
  return { cluster: bus.cluster, ...mergePresence(nodes, replies) };
};

/** Merges the views of all observers. */
export const mergePresence = (
  members: PresenceOptions['members'],
  replies: readonly { readonly name: string; readonly status: PresenceStatus | undefined }[],
): Omit<PresenceView, 'cluster'> => {
  const observers = replies.filter(({ status }) => status !== undefined).map(({ name }) => name);
  const unresponsiveObservers = replies.filter(({ status }) => status === undefined).map(({ name }) => name);
  const statesByMember = new Map(members.map(({ name }) => [name, new Map<string, PeerState>()]));
  const lastSeenMs = new Map<string, number>();
  for (const { name: observer, status } of replies) {
    for (const { heardMs: lastMessageMs, name, state } of status?.members ?? []) {
      statesByMember.get(name)?.set(observer, state);
      lastSeenMs.set(name, Math.max(lastSeenMs.get(name) ?? 0, lastMessageMs ?? 0));
    }
  }
  const presences = members.map(({ name, role }): MemberPresence => {
    const views = statesByMember.get(name) ?? new Map<string, PeerState>();
    const state = majorityState([...views.values()], observers.includes(name));
    return { name, role, state, heardMs: lastSeenMs.get(name) || null, seenBy: Object.fromEntries(views) };
  });
  return { members: presences, observers, silent: unresponsiveObservers };
};

/** Returns the state that most observers report, ignoring `unknown`. The healthier state wins a tie. */
const majorityState = (states: readonly PeerState[], hasReplied: boolean): PeerState => {
  const countVotes = (state: PeerState): number => states.filter((reportedState) => reportedState === state).length;
  const candidates = peerStates.filter((state) => state !== 'unknown' && countVotes(state) > 0);
  if (candidates.length === 0) return hasReplied ? 'here' : 'unknown';
  return candidates.reduce((winner, state) => (countVotes(state) > countVotes(winner) ? state : winner));
};
