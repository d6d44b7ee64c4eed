/** Statechart of the beacon sender. While this node is the leader, it broadcasts the cluster time in signed beacons. */
import { assign, setup } from 'xstate';
import type { Beacon } from '../protocol/messages.ts';
import { activity } from '../runtime/core/placeholder.ts';
import { narrowEvent } from './assertedEvent.ts';

export type BeaconContext = {
  readonly term: number;
  readonly sent: number;
  readonly last: Beacon | null;
  /** Version of the newest feature configuration that this node created as leader, or 0 if there is none. */
  readonly configVersion: number;
};
export type BeaconEvent =
  | { readonly type: 'leadership.won'; readonly term: number }
  | { readonly type: 'leadership.lost' }
  | { readonly type: 'beacon.sent'; readonly beacon: Beacon }
  /** The feature configuration was rotated for this epoch. The next beacon carries the new one. */
  | { readonly type: 'config.rotated'; readonly version: number };
type BroadcastInput = { readonly term: number };

const beacon = setup({
  types: {
    context: {} as BeaconContext,
    events: {} as BeaconEvent,
    tags: {} as 'broadcasting',
  },
  actors: { broadcastBeacons: activity<BroadcastInput>() },
  actions: {
    adoptTerm: assign(({ event }) => ({ term: narrowEvent(event, 'leadership.won').term, sent: 0 })),
    countBeacon: assign(({ context, event }) => ({
      sent: context.sent + 1,
      last: narrowEvent(event, 'beacon.sent').beacon,
    })),
    recordConfigVersion: assign(({ event }) => ({ configVersion: narrowEvent(event, 'config.rotated').version })),
  },
  guards: { isDifferentTerm: ({ context, event }) => narrowEvent(event, 'leadership.won').term !== context.term },
});

export const beaconMachine = beacon.createMachine({
  id: 'beacon',
  context: { term: 0, sent: 0, last: null, configVersion: 0 },
  initial: 'standby',
  states: {
    standby: {
      description: 'This node is not the leader, so it sends no beacons.',
      on: { 'leadership.won': { target: 'broadcasting', actions: 'adoptTerm' } },
    },
    broadcasting: {
      description:
        'Broadcasts a signed beacon immediately and then every beaconInterval. Beacons are numbered per term.',
      tags: 'broadcasting',
      invoke: { id: 'broadcast', src: 'broadcastBeacons', input: ({ context }) => ({ term: context.term }) },
      on: {
        'beacon.sent': { actions: 'countBeacon' },
        'config.rotated': { actions: 'recordConfigVersion' },
        'leadership.lost': 'standby',
        'leadership.won': { guard: 'isDifferentTerm', target: 'broadcasting', reenter: true, actions: 'adoptTerm' },
      },
    },
  },
});
