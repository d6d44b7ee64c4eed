/**
 * The JSON events that nodes publish for clients in any language. NATS permissions, docs/subjects.md and
 * docs/asyncapi.yaml are derived from this table. Nodes never act on these events, because they are not signed.
 *
 * Events are ordinary broadcasts (`say`), so servers that still have the permissions of an earlier version pass them on.
 */
import { z } from 'zod';
import { allRoles, epochSchema, hex, nodeName, observerRoles, supervisingRoles } from './declaration.ts';
import type { Role } from './roles.ts';
import { exitReasonSchema } from './supervisor/verbs.ts';

export interface EventSpec {
  readonly summary: string;
  readonly payload: z.ZodObject;
  /** Roles that may publish the event. */
  readonly publishedBy: readonly Role[];
  /** Roles that may receive the event. */
  readonly readBy: readonly Role[];
  /** Whether the event is rare enough to be buffered while the publisher is disconnected. */
  readonly isBuffered?: true;
}

const commonFieldsSchema = z.object({
  id: z.string().describe('Identifies the change. Nodes that report the same change use the same ID.'),
  type: z.string().describe('The last token of the subject, such as `epochBegan`.'),
  node: nodeName.describe('The node that published the event.'),
  atMs: z.number().describe("When the node saw the change, in Unix ms on that node's system clock."),
});

const actorFieldsSchema = commonFieldsSchema.extend({
  actor: z.string().describe('The ID of the actor. In events from `host`, it is the name of a node or nats-server.'),
  incarnation: z.int().describe('Counts the starts of this actor since its supervisor started.'),
});

const clusterEventOptions = { publishedBy: ['validator'], readBy: allRoles } as const;
/** Actor IDs are visible only to the roles that may also read the supervision tree. */
const actorEventOptions = { publishedBy: supervisingRoles, readBy: observerRoles } as const;

export const events = {
  'event.epochBegan': {
    summary: 'A new epoch has begun.',
    payload: commonFieldsSchema.extend({
      epoch: epochSchema,
      epochStartMs: z.number().describe('Start of this epoch in cluster time, as Unix ms.'),
      epochDurationMs: z.int(),
      synchronized: z.boolean().describe('False if the validator is in holdover.'),
    }),
    ...clusterEventOptions,
  },
  'event.leaderChanged': {
    summary: 'A leader has started a new term.',
    payload: commonFieldsSchema.extend({
      leader: nodeName,
      term: epochSchema.describe('The election term. A higher term replaces a lower one.'),
    }),
    ...clusterEventOptions,
    isBuffered: true,
  },
  'event.membershipChanged': {
    summary: 'A new version of the membership has been accepted.',
    payload: commonFieldsSchema.extend({
      version: z.int().describe('The sequence number of the membership.'),
      added: z.array(nodeName).describe("The members that this validator's previous version lacked."),
      removed: z.array(nodeName).describe("The members that only this validator's previous version had."),
    }),
    ...clusterEventOptions,
    isBuffered: true,
  },
  'event.tokenRevoked': {
    summary: 'An admission token has been revoked.',
    payload: commonFieldsSchema.extend({ matId: hex(16).describe('The ID of the token.') }),
    ...clusterEventOptions,
  },
  'event.actorExited': {
    summary: 'A supervised actor or process has exited.',
    payload: actorFieldsSchema.extend({
      reason: exitReasonSchema.shape.type,
      code: z.string().optional().describe('The error code, if there is one. The message is only in the log.'),
      willRestart: z.boolean().describe('Whether its supervisor will start it again.'),
    }),
    ...actorEventOptions,
  },
  'event.actorRestarted': {
    summary: 'A supervised actor or process is running again.',
    payload: actorFieldsSchema,
    ...actorEventOptions,
  },
} as const satisfies Readonly<Record<string, EventSpec>>;

export type EventTopic = keyof typeof events;
export type EventPayload<Topic extends EventTopic> = z.infer<(typeof events)[Topic]['payload']>;
