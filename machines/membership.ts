/**
 * Statechart of cluster membership. It holds the signed snapshot that lists the members and their keys, and replaces it
 * when a newer snapshot arrives.
 */
import { assign, setup } from 'xstate';
import type { MembershipError, Snapshot } from '../protocol/membership/types.ts';
import { action, activity, task } from '../runtime/core/definition/placeholder.ts';
import { narrowEvent } from './assertedEvent.ts';

/** `reason` explains why there is no valid snapshot, and is otherwise null. */
export type MembershipContext = { readonly snapshot: Snapshot | null; readonly reason: string | null };
export type MembershipEvent =
  /** An operator requests another verification of the stored membership. */
  | { readonly type: 'operator.verify' }
  /** Another machine is running under this node's name and has replaced it. */
  | { readonly type: 'name.taken'; readonly reason: string }
  /** A newer snapshot was verified and stored. `isMember` is true if it lists this node. */
  | { readonly type: 'snapshot.accepted'; readonly snapshot: Snapshot; readonly isMember: boolean };
export type RejectionParams = { readonly reason: string };
type SnapshotParams = { readonly snapshot: Snapshot };

type ErrorEvent = { readonly error: Pick<MembershipError, 'code'> };

const membership = setup({
  types: {
    context: {} as MembershipContext,
    events: {} as MembershipEvent,
    tags: {} as 'confirmed',
  },
  actors: {
    verifySnapshot: task<Snapshot>(),
    /** Periodically compares the snapshot with those of other members, and adopts newer ones. */
    syncWithMembers: activity(),
  },
  actions: {
    reportRejection: action<RejectionParams>(),
    adoptSnapshot: assign((_, { snapshot }: SnapshotParams) => ({ snapshot, reason: null })),
    rejectSnapshot: assign((_, { reason }: RejectionParams) => ({ snapshot: null, reason })),
  },
  guards: {
    isMember: ({ event }) => narrowEvent(event, 'snapshot.accepted').isMember,
    isReplaced: ({ event }) => (event as unknown as ErrorEvent).error.code === 'MEMBERSHIP_NAME_TAKEN',
  },
});

const rejectionReason = ({ event }: { event: { readonly error: unknown } }): RejectionParams => ({
  reason: (event.error as MembershipError).message,
});

const removalReason = ({ event }: { event: SnapshotParams }): RejectionParams => ({
  reason: `members: snapshot ${event.snapshot.seq} does not list this node with these keys`,
});

const rejectionActions = [
  { type: 'rejectSnapshot', params: rejectionReason },
  { type: 'reportRejection', params: rejectionReason },
] as const;

export const membershipMachine = membership.createMachine({
  id: 'membership',
  description:
    "Holds the signed snapshot that lists the cluster's members and their keys, and replaces it when a newer one arrives.",
  context: { snapshot: null, reason: null },
  initial: 'verifying',
  invoke: { id: 'memberSync', src: 'syncWithMembers' },
  on: {
    'name.taken': {
      target: '.replaced',
      actions: [
        { type: 'rejectSnapshot', params: ({ event }) => event },
        { type: 'reportRejection', params: ({ event }) => event },
      ],
    },
    'snapshot.accepted': [
      {
        guard: 'isMember',
        target: '.confirmed',
        actions: { type: 'adoptSnapshot', params: ({ event }) => event },
      },
      {
        target: '.unconfigured',
        actions: [
          { type: 'rejectSnapshot', params: removalReason },
          { type: 'reportRejection', params: removalReason },
        ],
      },
    ],
  },
  states: {
    verifying: {
      description: "Verifies the envelope, the administrator's proof and every member.",
      invoke: {
        id: 'verification',
        src: 'verifySnapshot',
        onDone: {
          target: 'confirmed',
          actions: { type: 'adoptSnapshot', params: ({ event }) => ({ snapshot: event.output }) },
        },
        onError: [
          { guard: 'isReplaced', target: 'replaced', actions: rejectionActions },
          { target: 'unconfigured', actions: rejectionActions },
        ],
      },
    },
    confirmed: {
      description: "The membership is verified. All signatures are checked against the members' keys.",
      tags: 'confirmed',
    },
    replaced: {
      description: "Another machine has taken over this node's name. No other actor runs here.",
      // A newer snapshot does not end this state. It is still stored, and determines which machine keeps the name.
      on: { 'operator.verify': 'verifying', 'snapshot.accepted': {} },
    },
    unconfigured: {
      description: 'There is no valid membership that lists this node, so all messages are ignored.',
      on: { 'operator.verify': 'verifying' },
    },
  },
});
