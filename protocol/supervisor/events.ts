/** The JSON events about supervised actors, which applications publish too. protocol/events.ts lists all events. */

import { type EventTable, eventFieldsSchema, observerRoles, supervisingRoles } from '../declaration.ts';
import * as z from '../lazyZod.ts';
import { exitReasonSchema } from './verbs.ts';

const actorFieldsSchema = eventFieldsSchema.extend({
  actor: z.string().describe('The ID of the actor. In events from `host`, it is the name of a node or nats-server.'),
  incarnation: z.int().describe('Counts the starts of this actor since its supervisor started.'),
});

/** Actor IDs are visible only to the roles that may also read the supervision tree. */
const actorEventOptions = { publishedBy: supervisingRoles, readBy: observerRoles } as const;

export const actorEvents = {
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
} as const satisfies EventTable;
