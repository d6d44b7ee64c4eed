/**
 * Statechart of the presence service, a heartbeat-based failure detector. It announces this node to the other members
 * and tracks which of them are reachable.
 *
 * The status of each member is kept outside the context (actors/membership/peerTable.ts). With a thousand members,
 * every message would otherwise copy a thousand entries. The context holds only the list of connected members, which
 * other actors depend on.
 */
import { assign, setup } from 'xstate';
import { action, activity } from '../runtime/core/definition/placeholder.ts';
import { narrowEvent } from './assertedEvent.ts';

export type PresenceContext = { readonly connected: readonly string[] };

/** A verified presence heartbeat from another member. */
export type PresenceHeartbeatParams = {
  readonly from: string;
  /** The heartbeat's sequence number. */
  readonly count: number;
  /** The sender's longest event loop lag since its previous heartbeat. */
  readonly lateMs: number;
  /** Members from which the sender no longer receives heartbeats. */
  readonly missing: readonly string[];
};
export type PresenceEvent =
  /** The membership has changed and includes this node. */
  | { readonly type: 'member.joined' }
  /** The membership is unknown or does not include this node. */
  | { readonly type: 'member.left' }
  /** A verified heartbeat has arrived from another member. */
  | ({ readonly type: 'heartbeat.received' } & PresenceHeartbeatParams)
  /** A member has become reachable, or has timed out. */
  | { readonly type: 'connected.changed'; readonly connected: readonly string[] };

const presence = setup({
  types: {
    context: {} as PresenceContext,
    events: {} as PresenceEvent,
    tags: {} as 'connected',
  },
  actors: { sendHeartbeats: activity(), detectFailures: activity(), savePeerTable: activity() },
  actions: {
    trackMembers: action(),
    recordHeartbeat: action<PresenceHeartbeatParams>(),
    setConnected: assign((_, { connected }: PresenceContext) => ({ connected })),
  },
  guards: { hasConnectedPeers: ({ event }) => narrowEvent(event, 'connected.changed').connected.length > 0 },
});

const setConnected = {
  type: 'setConnected',
  params: ({ event }: { readonly event: PresenceContext }) => event,
} as const;

export const presenceMachine = presence.createMachine({
  id: 'presence',
  description: 'Detects which members are reachable, by exchanging heartbeats with them.',
  context: { connected: [] },
  initial: 'notMember',
  states: {
    notMember: {
      description: 'This node is not a member, so it sends no heartbeats.',
      on: { 'member.joined': 'monitoring' },
    },
    monitoring: {
      description: "Sends presence heartbeats. A validator also monitors the other members' heartbeats.",
      entry: 'trackMembers',
      exit: { type: 'setConnected', params: { connected: [] } },
      invoke: [
        { id: 'heartbeats', src: 'sendHeartbeats' },
        { id: 'failureDetector', src: 'detectFailures' },
        { id: 'persistence', src: 'savePeerTable' },
      ],
      on: {
        'member.joined': { actions: 'trackMembers' },
        'member.left': 'notMember',
        'connected.changed': [
          { guard: 'hasConnectedPeers', target: '.connected', actions: setConnected },
          { target: '.isolated', actions: setConnected },
        ],
        'heartbeat.received': { actions: { type: 'recordHeartbeat', params: ({ event }) => event } },
      },
      initial: 'isolated',
      states: {
        isolated: { description: 'No other member is reachable. Either they are down, or this node is disconnected.' },
        connected: { description: 'At least one other member is connected.', tags: 'connected' },
      },
    },
  },
});
