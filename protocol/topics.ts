/**
 * All one-way messages. They are declared separately from the RPC methods because actors in worker threads load this
 * table, and the RPC schemas would slow their startup.
 *
 * `say` is a broadcast, and `tell` goes to one node. `radio` names the signed binary message that the topic carries. A
 * validator is a node that can become the leader, and the tokens are those that admit devices to the cluster.
 */
import type { Topics } from './declaration.ts';

export const topics = {
  'beacon.beacon': { summary: 'The signed cluster time, sent by the leader.', mode: 'say', radio: 'beacon' },
  'election.coordinator': {
    summary: 'Announces that a validator has become the leader.',
    mode: 'say',
    radio: 'coordinator',
  },
  'election.heartbeat': { summary: "The leader's heartbeat.", mode: 'say', radio: 'heartbeat' },
  'election.election': {
    summary: 'Announces that a validator is a candidate for leader.',
    mode: 'tell',
    radio: 'election',
  },
  'election.answer': {
    summary: 'A higher-priority validator answers a candidate and takes over the election.',
    mode: 'tell',
    radio: 'answer',
  },
  'resync.request': { summary: 'Requests the cluster time, with a nonce.', mode: 'tell', radio: 'sync_request' },
  'resync.reply': {
    summary: 'The cluster time, with the request nonce as proof of freshness.',
    mode: 'tell',
    radio: 'sync_reply',
  },

  'gossip.revoked': { summary: 'Tokens that were just revoked.', mode: 'say', radio: 'gossip' },
  'gossip.digest': {
    summary: "A hash of the sender's revocation list. A receiver with a different hash sends its own revocations.",
    mode: 'tell',
    radio: 'gossip_digest',
  },
  'gossip.known': {
    summary: "The reply to `gossip.digest`, with a hash of the replying validator's revocations.",
    mode: 'tell',
    radio: 'gossip_digest',
  },
  'gossip.entries': { summary: 'Revocations that the receiver may be missing.', mode: 'tell', radio: 'gossip' },

  'presence.here': {
    summary: "A member's heartbeat, with its event-loop lag and the members it has recently lost contact with.",
    mode: 'say',
    radio: 'presence',
  },
} as const satisfies Topics;

export type Topic = keyof typeof topics;
