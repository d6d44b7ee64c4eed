/**
 * The JSON events that nodes publish for clients in any language. NATS permissions, docs/subjects.md and
 * docs/asyncapi.yaml are derived from this table. Nodes never act on these events, because they are not signed.
 *
 * Events are ordinary broadcasts (`say`), so they need no permissions of their own.
 *
 * An epoch is a numbered interval of cluster time. A validator is a node that can become the leader, and it is in
 * holdover while it advances epochs on its own clock. `matId` is the ID of an admission token.
 */
import { z } from 'zod';
import { allRoles, type EventTable, epochSchema, eventFieldsSchema, hex, nodeName } from './declaration.ts';
import { actorEvents } from './supervisor/events.ts';

const clusterEventOptions = { publishedBy: ['validator'], readBy: allRoles } as const;

export const events = {
  'event.epochBegan': {
    summary: 'A new epoch has begun.',
    payload: eventFieldsSchema.extend({
      epoch: epochSchema,
      epochStartMs: z.number().describe('Start of this epoch in cluster time, as Unix ms.'),
      epochDurationMs: z.int(),
      synchronized: z.boolean().describe('False if the validator is in holdover.'),
    }),
    ...clusterEventOptions,
  },
  'event.leaderChanged': {
    summary: 'A leader has started a new term.',
    payload: eventFieldsSchema.extend({
      leader: nodeName,
      term: epochSchema.describe('The election term. A higher term replaces a lower one.'),
    }),
    ...clusterEventOptions,
    isBuffered: true,
  },
  'event.membershipChanged': {
    summary: 'A new version of the membership has been accepted.',
    payload: eventFieldsSchema.extend({
      version: z.int().describe('The sequence number of the membership.'),
      added: z.array(nodeName).describe("The members that this validator's previous version lacked."),
      removed: z.array(nodeName).describe("The members that only this validator's previous version had."),
    }),
    ...clusterEventOptions,
    isBuffered: true,
  },
  'event.tokenRevoked': {
    summary: 'An admission token has been revoked.',
    payload: eventFieldsSchema.extend({ matId: hex(16).describe('The ID of the token.') }),
    ...clusterEventOptions,
  },
  ...actorEvents,
} as const satisfies EventTable;

export type EventTopic = keyof typeof events;
export type EventPayload<Topic extends EventTopic> = z.infer<(typeof events)[Topic]['payload']>;
